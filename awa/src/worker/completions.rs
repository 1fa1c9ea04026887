//! Stores how attempts ended, in batches.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::attempt::Outcome;
use awa_driver::core::ops::{Finished, Path};
use awa_driver::core::runtime::batcher::{
    Batcher, BatcherAction, BatcherConfig, Flush, FlushFailure, Settled,
};
use awa_driver::core::{AttemptId, BatchId, ClaimId, Refusal, map_of};
use awa_driver::{Error, LockHolder};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::attempt::WorkerContext;
use crate::catch_panic::operate;
use crate::client::Client;
use crate::clock::HostClock;
use crate::worker::WorkerStats;
use crate::worker::heartbeat::HeldLease;
use crate::worker::holdings::Holdings;

/// Minimum time between two warnings that ends wait for other sessions' locks.
const WARN_EVERY: Duration = Duration::from_secs(30);

/// Why a flush was not stored whole.
enum Trouble {
    Failed(Error),
    /// A lock timed out: the sessions that hold fences of these claims or, if there are none, the
    /// session that holds a table, if it still does.
    Blocked(BTreeMap<BatchId, LockHolder>, Option<LockHolder>),
}

/// Sends ends to the flushers. Ends that may have to wait for a table that others don't need have a
/// channel of their own: while it is full, handlers whose attempts succeeded don't wait.
#[derive(Clone)]
pub(crate) struct Ends {
    pub(crate) general: mpsc::Sender<Outcome>,
    pub(crate) others: mpsc::Sender<Outcome>,
}

impl Ends {
    pub(crate) fn is_full(&self) -> bool {
        self.general.capacity() == 0 || self.others.capacity() == 0
    }

    /// Waits while the flushers are full. `false`: the worker was dropped.
    pub(crate) async fn send(&self, outcome: Outcome) -> bool {
        let way = if outcome.path() == Path::General { &self.general } else { &self.others };
        way.send(outcome).await.is_ok()
    }
}

/// The receiving end of one of the channels of [`Ends`].
struct Inbox {
    receiver: mpsc::Receiver<Outcome>,
    /// Ends that the batcher had no room for: nothing more is received until it takes them.
    waiting: VecDeque<Outcome>,
    bulk: Vec<Outcome>,
    is_open: bool,
}

impl Inbox {
    fn new(receiver: mpsc::Receiver<Outcome>) -> Self {
        Self { receiver, waiting: VecDeque::new(), bulk: Vec::new(), is_open: true }
    }

    fn is_ready(&self) -> bool {
        self.is_open && self.waiting.is_empty()
    }

    /// Receives ends. Cancel-safe: nothing is lost if the future is dropped.
    async fn receive(&mut self) {
        self.is_open = self.receiver.recv_many(&mut self.bulk, 512).await > 0;
        self.waiting.extend(self.bulk.drain(..));
    }
}

pub(crate) fn start(
    worker: &Arc<WorkerContext>,
    config: BatcherConfig,
    lease: HeldLease,
    stats: Arc<watch::Sender<WorkerStats>>,
) -> (Ends, JoinHandle<()>) {
    let (general, receives_general) = mpsc::channel(config.kept_max.get());
    let (others, receives_others) = mpsc::channel(config.kept_max.get());
    let inboxes = [receives_general, receives_others].map(Inbox::new);
    let flusher = Flusher {
        client: worker.client.patient(),
        batcher: Batcher::new(config),
        flying: JoinSet::new(),
        clock: HostClock::start(),
        stats,
        worker: Arc::clone(worker),
        holdings: lease.holdings().clone(),
        warned_at: None,
    };
    let flush = async move {
        flusher.run(inboxes).await;
        // Heartbeats went on while there were ends to store.
        drop(lease);
    };
    (Ends { general, others }, worker.client.process().spawn(flush))
}

struct Flusher {
    client: Client,
    batcher: Batcher,
    flying: JoinSet<(Flush, Option<Trouble>)>,
    clock: HostClock,
    stats: Arc<watch::Sender<WorkerStats>>,
    worker: Arc<WorkerContext>,
    holdings: Holdings,
    /// When it was last logged that ends wait for locks.
    warned_at: Option<tokio::time::Instant>,
}

impl Flusher {
    async fn run(mut self, [mut general, mut others]: [Inbox; 2]) {
        loop {
            if self.act() {
                return;
            }
            let wake = self.clock.at(self.batcher.next_wake());
            tokio::select! {
                biased;
                Some(joined) = self.flying.join_next() => match joined {
                    Ok((flush, trouble)) => self.landed(flush, trouble),
                    // The attempts of that flush are rescued.
                    Err(error) => tracing::error!(%error, "a task storing attempt outcomes panicked or was aborted; its attempts will be rescued"),
                },
                () = general.receive(), if general.is_ready() => {}
                () = others.receive(), if others.is_ready() => {}
                () = tokio::time::sleep_until(wake) => {}
            }
            self.take_in(&mut general);
            self.take_in(&mut others);
            // The ends of all claimed jobs are here.
            if self.stats.borrow().unstored() == self.batcher.kept() as u64 {
                self.batcher.handle_idle();
            }
            if !general.is_open && !others.is_open {
                self.batcher.drain();
            }
        }
    }

    fn take_in(&mut self, inbox: &mut Inbox) {
        let now = self.clock.now();
        while let Some(outcome) = inbox.waiting.pop_front() {
            if let Some(outcome) = outcome.offer(&mut self.batcher, now) {
                inbox.waiting.push_front(outcome);
                return;
            }
        }
    }

    /// Carries out the batcher's actions. True when it is drained.
    fn act(&mut self) -> bool {
        while let Some(action) = self.batcher.poll(self.clock.now()) {
            match action {
                BatcherAction::Flush(mut flush) => {
                    let client = self.client.clone();
                    self.client.process().spawn_in(&mut self.flying, async move {
                        let stored = store(&client, &mut flush).await;
                        (flush, stored.err())
                    });
                }
                BatcherAction::Rejected(end) => {
                    tracing::error!(receipt = %end.receipt.id(), "an attempt outcome cannot be stored; the job will be rescued after the attempt's deadline");
                    self.holdings.reject(end.receipt);
                    self.stats.send_modify(|s| s.rejected += 1);
                }
                BatcherAction::Drained => return true,
            }
        }
        false
    }

    fn landed(&mut self, flush: Flush, trouble: Option<Trouble>) {
        let attempts = flush.ends().len();
        let failure = trouble.as_ref().map(Trouble::failure);
        let (claims, appends_wake_ups) = (flush.claims(), flush.appends_wake_ups());
        let results = flush.plain_results();
        let settled = self.batcher.handle_flushed(flush, failure, self.clock.now());
        let attempts = attempts - settled.stored.len() - settled.stale.len();
        // A stale outcome may have been stored by an earlier flush whose response was lost.
        if appends_wake_ups && !(settled.stored.is_empty() && settled.stale.is_empty()) {
            match results {
                Some(jobs) => self.worker.wake_ups.handle_results(jobs),
                None => self.worker.wake_ups.request(),
            }
        }
        self.forget(&settled, &claims);
        self.count(&settled);
        match trouble {
            Some(Trouble::Blocked(holders, of_table)) => {
                self.warn_blocked(attempts, &holders, of_table.as_ref());
            }
            Some(Trouble::Failed(error)) => {
                self.client.log_failed("storing attempt outcomes", &error);
            }
            None => {}
        }
    }

    /// Logs which session keeps ends from being stored, at most once per [`WARN_EVERY`].
    fn warn_blocked(
        &mut self,
        attempts: usize,
        holders: &BTreeMap<BatchId, LockHolder>,
        of_table: Option<&LockHolder>,
    ) {
        let now = tokio::time::Instant::now();
        if self.warned_at.is_some_and(|at| now < at + WARN_EVERY) {
            return;
        }
        self.warned_at = Some(now);
        match (holders.first_key_value(), of_table) {
            (Some((claim, holder)), _) => tracing::warn!(
                attempts, %claim, %holder,
                "storing attempt outcomes is blocked: another session holds a lock; retrying until it is released"
            ),
            (None, Some(holder)) => tracing::warn!(
                attempts, %holder,
                "storing attempt outcomes is blocked: another session has locked a table; retrying until it is released"
            ),
            (None, None) => tracing::warn!(
                attempts,
                "storing attempt outcomes is blocked: a lock timed out; retrying until it is released"
            ),
        }
    }

    /// Drops what the worker keeps of the settled attempts of a flush with these `claims`.
    fn forget(&self, Settled { stored, stale }: &Settled, claims: &BTreeSet<ClaimId>) {
        let times = map_of(claims.iter().map(|id| (id.batch, id.claimed_at)));
        let id = |end: &Finished| AttemptId::new(end.receipt, times[&end.receipt.batch]);
        let ends = || stored.iter().chain(stale);
        ends()
            .filter(|end| end.progress.is_some())
            .for_each(|end| self.worker.progress.forget(id(end)));
        self.holdings.settle(ends().map(id));
    }

    fn count(&self, Settled { stored, stale }: &Settled) {
        for Finished { receipt, .. } in stale {
            let (job, receipt) = (receipt.job.0, receipt.id());
            tracing::warn!(
                job, %receipt,
                "ignored a stale attempt outcome: it was already stored, the attempt was already closed \
                 (deadline, unresponsive worker or cancellation), or a failover lost its claim"
            );
        }
        self.stats.send_modify(|stats| {
            stats.stale += stale.len() as u64;
            stored.iter().for_each(|end| stats.count(end));
        });
    }
}

impl Trouble {
    fn failure(&self) -> FlushFailure {
        match self {
            Self::Blocked(holders, _) => FlushFailure::Blocked(holders.keys().copied().collect()),
            // A bug that one end triggers must not keep the others from being stored.
            Self::Failed(error) if error.is_invalid_data() || error.is_bug() => {
                FlushFailure::Content
            }
            Self::Failed(_) => FlushFailure::Transient,
        }
    }
}

/// Runs the transactions of a flush, up to the first that fails.
#[expect(clippy::result_large_err, reason = "it is returned once per flush")]
async fn store(client: &Client, flush: &mut Flush) -> Result<(), Trouble> {
    while let Some(close) = flush.next() {
        match operate("store attempt outcomes", client.run(close)).await {
            Ok(Ok(did)) => flush.take(did),
            Ok(Err(
                Refusal::LockTimeout | Refusal::LaneBusy | Refusal::QueuePaused | Refusal::Conflict,
            )) => {
                let claims = flush.ends().map(|end| end.receipt.batch).collect();
                let holders = operate("find lock holders", blocked_by(client, claims)).await;
                return Err(holders.unwrap_or_else(Trouble::Failed));
            }
            Err(error) => return Err(Trouble::Failed(error)),
        }
    }
    Ok(())
}

async fn blocked_by(client: &Client, claims: BTreeSet<BatchId>) -> Result<Trouble, Error> {
    let claims: Vec<_> = claims.into_iter().collect();
    let mut session = client.checkout().await?;
    let holders = session.fence_holders(&claims).await?;
    let of_table = if holders.is_empty() { session.table_holder(None).await? } else { None };
    Ok(Trouble::Blocked(holders, of_table))
}
