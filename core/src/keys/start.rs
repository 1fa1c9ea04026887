//! Decides whether a claimed job with a unique key may start.
//!
//! A producer that finds a waiting job stores nothing, so that job must not start before the producer commits. Producers can keep
//! a key locked without a gap, so after [`producer_waits`] deferrals the job starts anyway and leaves a successor to wait instead.

use alloc::vec;
use alloc::vec::Vec;

use super::enqueue::{EnqueueKeyed, EnqueueOutcome};
use super::spare::SPARE_TIMEOUT_MIN_MS;
use crate::attempt::identity::ClaimId;
use crate::fault::Fault;
use crate::ids::JobId;
use crate::job::{NewJob, Receipt};
use crate::keys::types::{JobKey, KeyedNewJob, Until};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{AwaitProducers, FindLostClaims, RegisterJob, TakeTurn};

/// How many times in a row a job is deferred for its key's producers before it starts with a successor. It doubles along a chain of
/// successors, so that one forgotten transaction does not start a job every few seconds.
#[must_use]
pub const fn producer_waits(predecessors: u32) -> u32 {
    match predecessors {
        0 => 2,
        1 => 4,
        2 => 8,
        _ => 16,
    }
}

/// Why a job is deferred until the producers of its key have committed.
pub const AWAITS_PRODUCERS: &str = "a transaction that enqueued its unique key is still open";

/// Lets an attempt start. A refusal means that a producer of its key is still open.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StartKeyed {
    key: JobKey,
    until: Until,
    of: Receipt,
    wait_ms: u32,
    claim: Option<ClaimId>,
    successor: Option<NewJob>,
    is_tracked: bool,
}

/// The result of [`StartKeyed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum KeyedStart {
    /// The handler may run.
    Run {
        /// The job that was enqueued to see the changes of open producers.
        successor: Option<JobId>,
    },
    /// Another attempt with the key is running, or this attempt has ended.
    OutOfTurn,
    /// A newer job has replaced this one.
    Replaced {
        /// That job, or `None` if it has ended and its key is deleted.
        by: Option<JobId>,
    },
}

impl StartKeyed {
    /// Waits up to `wait_ms` for the producers of `key`, which the job holds as `until` says.
    #[must_use]
    pub const fn new(key: JobKey, until: Until, of: Receipt, wait_ms: u32) -> Self {
        Self { key, until, of, wait_ms, claim: None, successor: None, is_tracked: false }
    }

    /// Gives the attempt a turn or a successor only if this claim exists. After a failover, its receipt may belong to another attempt.
    #[must_use]
    pub fn in_claim(self, claim: ClaimId) -> Self {
        Self { claim: Some(claim), ..self }
    }

    /// Enqueues `successor` with the same key instead of waiting for producers that rely on this job.
    #[must_use]
    pub fn with_successor(self, successor: NewJob) -> Self {
        Self { successor: Some(successor), ..self }
    }

    /// Gives the successor a handle if it `is_tracked`, for the producers that will track its key.
    #[must_use]
    pub fn tracking(self, is_tracked: bool) -> Self {
        Self { is_tracked, ..self }
    }
}

impl Operation for StartKeyed {
    type Outcome = KeyedStart;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<KeyedStart> {
        let Self { key, until, of, wait_ms, claim, successor, is_tracked } = self;
        let (coalesces, takes_turns) = match until {
            Until::Started => (true, false),
            Until::InTurn => (true, true),
            Until::Replaced => (false, true),
            Until::Done | Until::For(_) | Until::Forever => (false, false),
        };
        let replaced = until == Until::Replaced;
        let turn = takes_turns.then_some(TakeTurn { key, of, replaced, wait_ms });
        let lost = claim
            .filter(|_| takes_turns || successor.is_some())
            .map(|claim| FindLostClaims { claims: vec![claim] });
        let is_lost = |lost: Option<Vec<ClaimId>>| lost.is_some_and(|lost| !lost.is_empty());
        let decide = |turn| match turn {
            None | Some((true, _)) => KeyedStart::Run { successor: None },
            Some((false, by)) if replaced && by != Some(of.job) => KeyedStart::Replaced { by },
            Some((false, _)) => KeyedStart::OutOfTurn,
        };
        let Some(job) = successor.filter(|_| coalesces) else {
            let producers = coalesces.then_some(AwaitProducers { key, job: of.job, wait_ms });
            let (_, lost, turn) = tx.last((producers, lost, turn)).await?;
            return Ok(if is_lost(lost) { KeyedStart::OutOfTurn } else { decide(turn) });
        };

        let (lost, turn) = tx.ask((lost, turn)).await?;
        if is_lost(lost) {
            return Err(End::With(KeyedStart::OutOfTurn));
        }
        // If a newer job has the key, the producers rely on that job.
        if turn.is_some_and(|(taken, newest)| !taken || newest != Some(of.job)) {
            return Ok(decide(turn));
        }
        let job = KeyedNewJob { job, run_at: None, key: Some((key, until)) };
        let successor = enqueue_copy(tx, job, wait_ms, is_tracked).await?;
        Ok(KeyedStart::Run { successor })
    }
}

/// Enqueues a worker's copy of a job, unless another job holds its key.
pub(super) async fn enqueue_copy<T: Transaction, O>(
    tx: &mut T,
    job: KeyedNewJob,
    wait_ms: u32,
    is_tracked: bool,
) -> Result<Option<JobId>, End<O>> {
    let rejected = |error| {
        let step = "enqueue a successor".into();
        let reply = alloc::format!("{error}");
        Fault::UnexpectedReply { step, reply }
    };
    // A spare would not wait for the key's producers.
    let wait_ms = wait_ms.min(SPARE_TIMEOUT_MIN_MS - 1);
    let enqueue = EnqueueKeyed::new(vec![job], wait_ms).map_err(rejected)?.alone();
    let enqueued = match enqueue.run(tx).await {
        Ok(enqueued) | Err(End::With(enqueued)) => enqueued.map_err(rejected)?,
        Err(End::Stop(stop)) => return Err(End::Stop(stop)),
    };
    let successor = enqueued.jobs.iter().find_map(|outcome| match outcome {
        EnqueueOutcome::New(job) => Some(*job),
        EnqueueOutcome::Exists(_) | EnqueueOutcome::Repeated(_) => None,
    });
    tx.ask(successor.filter(|_| is_tracked).map(|job| RegisterJob { job })).await?;
    Ok(successor)
}
