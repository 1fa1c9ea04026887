//! Enqueues jobs with unique keys.
//!
//! Producers of one key wait for one another: only when the first one's transaction has ended is it
//! known whether its job exists. A producer whose key is held by a committed job blocks no other producer.
//! The token of a call that may be repeated is held in the same way, by all jobs of the call.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::vec::Vec;

use crate::enqueue::append::{distinct, within_bounds};
use crate::fault::{Field, UserError};
use crate::ids::{JobId, LaneId, Xid};
use crate::keys::types::{
    JobKey, JobsDigest, KeptToken, KeyedNewJob, ToldJob, UniqueEnqueue, Until,
};
use crate::operation::books::{balance, len};
use crate::operation::{End, Ended, Operation, Transaction, exchange, unexpected};
use crate::reply::Reply;
use crate::step::ask::EnqueueUnique;

/// A holder of a `Started` or `InTurn` key yields it to a job that is due more than this much earlier. Less would turn the
/// differences between the start times of transactions into extra jobs.
pub const YIELDS_AFTER_MS: u32 = 1_000;

/// The result of enqueuing a job with a unique key or idempotency token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EnqueueOutcome {
    /// The job was enqueued with this id.
    New(JobId),
    /// Nothing was enqueued, because this job holds the key.
    Exists(JobId),
    /// Nothing was enqueued, because an earlier call with the same token returned this id.
    Repeated(JobId),
}

impl EnqueueOutcome {
    /// Returns the job id, whether or not the job is new.
    #[must_use]
    pub const fn id(self) -> JobId {
        match self {
            Self::New(job) | Self::Exists(job) | Self::Repeated(job) => job,
        }
    }
}

/// The jobs of a handler's enqueue that would be lost as duplicates of its own job, because they have other args.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Successors {
    /// The handler's job.
    pub of: JobId,
    /// Their indexes in the enqueue.
    pub indexes: Vec<usize>,
}

impl Successors {
    /// Checks the outcomes of all jobs of the enqueue.
    ///
    /// # Errors
    /// The handler's job has absorbed a successor.
    pub fn check(&self, outcomes: &[EnqueueOutcome]) -> Result<(), UserError> {
        let is_absorbed = |index: &usize| outcomes[*index].id() == self.of;
        if self.indexes.iter().any(is_absorbed) {
            return Err(UserError::OwnKey { job: self.of });
        }
        Ok(())
    }
}

/// Enqueues jobs of which some have unique keys, in one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueueKeyed {
    jobs: Vec<KeyedNewJob>,
    wait_ms: u32,
    token: Option<(JobKey, JobsDigest)>,
    shares: bool,
    successors: Option<Successors>,
}

/// The result of [`EnqueueKeyed`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueuedKeyed {
    /// For each job, in the order given, whether it is new.
    pub jobs: Vec<EnqueueOutcome>,
    /// The lanes that have new jobs, ascending.
    pub lanes: Vec<LaneId>,
    /// The transaction that the new jobs belong to; `None`: there are none.
    pub xid: Option<Xid>,
}

impl EnqueueKeyed {
    /// These jobs, in this order in each lane. Of several with one key and period, the first is enqueued. Waits up to `wait_ms` for
    /// each key that another open transaction has taken. If that is 50 or more, a job whose key is [`Until::Started`] or
    /// [`Until::InTurn`] waits 200 ms, and is then stored as a spare.
    ///
    /// # Errors
    /// More than [`ENQUEUE_ROWS_MAX`](crate::limits::ENQUEUE_ROWS_MAX) jobs.
    pub fn new(jobs: Vec<KeyedNewJob>, wait_ms: u32) -> Result<Self, UserError> {
        within_bounds(&jobs)?;
        Ok(Self { jobs, wait_ms, token: None, shares: true, successors: None })
    }

    /// Declares that the transaction contains nothing but this enqueue. It then has no changes that a waiting job could miss,
    /// and takes no lock on keys that are held.
    #[must_use]
    pub fn alone(self) -> Self {
        Self { shares: false, ..self }
    }

    /// Stores nothing if the `successors` fail their check. This needs its own transaction, and a second round trip.
    #[doc(hidden)]
    #[must_use]
    pub fn checking(self, successors: Option<Successors>) -> Self {
        Self { successors, ..self }
    }

    /// Enqueues the jobs only once for `token`, within [`TOKEN_LASTS`](crate::limits::TOKEN_LASTS): after that, the same call
    /// returns the ids of the first one. `of` is a digest of the jobs.
    ///
    /// # Errors
    /// There are no jobs.
    pub fn once(self, token: JobKey, of: JobsDigest) -> Result<Self, UserError> {
        if self.jobs.is_empty() {
            return Err(UserError::Empty { field: Field::Jobs });
        }
        Ok(Self { token: Some((token, of)), ..self })
    }
}

/// Whether a job is stored instead of an earlier job of the same call and key.
fn supersedes(job: &KeyedNewJob, earlier: &KeyedNewJob) -> bool {
    match job.key {
        Some((_, Until::Replaced)) => true,
        Some((_, Until::Started | Until::InTurn)) => {
            job.key == earlier.key && job.run_at < earlier.run_at
        }
        Some((_, Until::Done | Until::For(_) | Until::Forever)) | None => false,
    }
}

/// Selects one candidate for each key, which is the first job unless another supersedes it, and all jobs without a key. Also
/// returns, for each job, the index of its candidate and whether it is that candidate.
///
/// A key with a period has a candidate for each run time, because only the database knows the current period.
fn select(jobs: Vec<KeyedNewJob>) -> (Vec<KeyedNewJob>, Vec<(usize, bool)>) {
    let mut candidates = Vec::new();
    let mut places: Vec<(usize, bool)> = Vec::with_capacity(jobs.len());
    let mut by_key: BTreeMap<_, usize> = BTreeMap::new();
    for job in jobs {
        let Some((key, until)) = job.key else {
            places.push((candidates.len(), true));
            candidates.push(job);
            continue;
        };
        let time = job.run_at.filter(|_| matches!(until, Until::For(_)));
        match by_key.entry((key, time)) {
            Entry::Vacant(entry) => {
                entry.insert(places.len());
                places.push((candidates.len(), true));
                candidates.push(job);
            }
            Entry::Occupied(mut entry) if supersedes(&job, &candidates[places[*entry.get()].0]) => {
                let replaced = entry.insert(places.len());
                let (place, _) = places[replaced];
                places[replaced] = (place, false);
                places.push((place, true));
                candidates[place] = job;
            }
            Entry::Occupied(entry) => places.push((places[*entry.get()].0, false)),
        }
    }
    (candidates, places)
}

impl Operation for EnqueueKeyed {
    /// The error: the token has enqueued other jobs, or a successor is a duplicate, and nothing was done.
    type Outcome = Result<EnqueuedKeyed, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { jobs, wait_ms, token, shares, successors } = self;
        if jobs.is_empty() {
            return Ok(Ok(EnqueuedKeyed { jobs: Vec::new(), lanes: Vec::new(), xid: None }));
        }
        let (jobs, places) = select(jobs);
        let ready_in: Vec<_> =
            jobs.iter().map(|job| job.run_at.is_none().then_some(job.job.lane)).collect();
        let told = || places.iter().map(|(place, _)| ToldJob::New(*place)).collect();
        let kept = token.map(|(token, of)| KeptToken { token, of, told: told() });
        let commits = successors.is_none();
        let reply =
            exchange(tx, EnqueueUnique { jobs, token: kept, wait_ms, shares }, commits).await?;
        let (stored, xid) = match (reply, token) {
            (UniqueEnqueue::Done { jobs, xid }, _) => (jobs, xid),
            (UniqueEnqueue::Repeated { of: known, jobs }, Some((_, of))) => {
                return Ok(repeated(of, known, jobs));
            }
            (reply @ (UniqueEnqueue::Repeated { .. } | UniqueEnqueue::WrongIsolation(_)), _) => {
                return Err(unexpected("EnqueueUnique", Some(&Reply::UniqueEnqueued(reply))).into());
            }
        };
        balance("ids of enqueued jobs", len(&ready_in), len(&stored))?;
        let lanes =
            ready_in.iter().zip(&stored).filter_map(|(lane, (_, is_new))| lane.filter(|_| *is_new));
        let jobs = places.iter().map(|(place, is_candidate)| match stored[*place] {
            (job, true) if *is_candidate => EnqueueOutcome::New(job),
            (job, _) => EnqueueOutcome::Exists(job),
        });
        let jobs = Vec::from_iter(jobs);
        if let Some(successors) = successors {
            successors.check(&jobs).map_err(|error| End::With(Err(error)))?;
        }
        Ok(Ok(EnqueuedKeyed { jobs, lanes: distinct(lanes.collect()), xid }))
    }
}

/// The outcome of a call whose token is known.
fn repeated(
    of: JobsDigest,
    known: JobsDigest,
    jobs: Vec<JobId>,
) -> Result<EnqueuedKeyed, UserError> {
    if known != of {
        return Err(UserError::TokenReused);
    }
    let jobs = jobs.into_iter().map(EnqueueOutcome::Repeated).collect();
    Ok(EnqueuedKeyed { jobs, lanes: Vec::new(), xid: None })
}
