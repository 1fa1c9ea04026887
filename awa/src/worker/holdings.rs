//! Tracks the attempts that a worker holds, and reconciles them with the server's as
//! `awa_core::runtime::reconciler` decides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use awa_driver::Error;
use awa_driver::core::ops::{ClaimOutcome, CompareAttempts, ReleaseOrphans};
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::heartbeat::HeartbeatTimes;
use awa_driver::core::runtime::reconciler::{ClaimTicket, Reconciler, ReconcilerAction};
use awa_driver::core::runtime::scheduler::QueueNo;
use awa_driver::core::{AttemptId, ClaimId, Receipt, Refusal, WorkerId};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::attempt::Attempt;
use crate::catch_panic::operate;
use crate::client::Client;
use crate::clock::HostClock;
use crate::worker::run::Event;
use crate::worker::stalls::OpenAttempts;
use awa_driver::core::attempt::OwnEnd;

/// The most attempts released in one transaction, which takes a lock for each claim.
const RELEASE_ROWS_MAX: usize = 512;

/// The attempts of one worker. Clones share them.
#[derive(Clone)]
pub(crate) struct Holdings(Arc<Shared>);

struct Shared {
    reconciler: Mutex<Reconciler>,
    clock: HostClock,
    /// Notified when the reconciler's next wake changes.
    rescheduled: Notify,
    /// Held claims that the server does not have.
    lost: watch::Sender<BTreeSet<ClaimId>>,
    /// Events to send once the outcomes of these attempts are no longer kept.
    reports: Mutex<Reports>,
    limited: Mutex<LimitedAttempts>,
    /// Notified when an attempt of a limited queue closes.
    closed: Notify,
    open: OpenAttempts,
}

type Reports = BTreeMap<AttemptId, Vec<(UnboundedSender<Event>, Event)>>;

/// The attempts of limited queues, whose capacity the worker's next claim releases.
#[derive(Default)]
struct LimitedAttempts {
    open: BTreeMap<AttemptId, LimitedAttempt>,
    closed: Vec<LimitedAttempt>,
}

/// An attempt of a limited queue.
pub(crate) struct LimitedAttempt {
    pub(crate) id: AttemptId,
    pub(crate) queue: QueueNo,
    /// False once it is known to reach no handler.
    pub(crate) is_used: bool,
}

/// A claim in flight. If it is dropped, the worker holds none of its jobs.
pub(crate) struct PendingClaim {
    holdings: Holdings,
    ticket: Option<ClaimTicket>,
}

impl PendingClaim {
    /// Holds the jobs of the claim's outcome.
    pub(crate) fn hold(mut self, outcome: &Result<ClaimOutcome, Refusal>) {
        if let Ok(ClaimOutcome::Claimed { jobs, attempted_at, .. }) = outcome {
            self.end(jobs.iter().map(|job| AttemptId::new(job.receipt, *attempted_at)));
        }
    }

    /// Holds the jobs of a limited claim, and reports them to [`Holdings::closed`] later.
    pub(crate) fn hold_limited(mut self, queue: QueueNo, attempts: Vec<AttemptId>) {
        let open = attempts.iter().map(|&id| (id, LimitedAttempt { id, queue, is_used: true }));
        self.holdings.limited().open.extend(open);
        self.end(attempts);
    }

    fn end(&mut self, attempts: impl IntoIterator<Item = AttemptId>) {
        if let Some(ticket) = self.ticket.take() {
            let now = self.holdings.0.clock.now();
            self.holdings.update(|reconciler| reconciler.handle_claimed(ticket, attempts, now));
        }
    }
}

impl Drop for PendingClaim {
    fn drop(&mut self) {
        self.end([]);
    }
}

impl Holdings {
    pub(crate) fn new(times: HeartbeatTimes) -> Self {
        Self(Arc::new(Shared {
            reconciler: Mutex::new(Reconciler::new(times)),
            clock: HostClock::start(),
            rescheduled: Notify::new(),
            lost: watch::Sender::default(),
            reports: Mutex::default(),
            limited: Mutex::default(),
            closed: Notify::new(),
            open: OpenAttempts::default(),
        }))
    }

    pub(crate) fn open_attempts(&self) -> &OpenAttempts {
        &self.0.open
    }

    fn limited(&self) -> MutexGuard<'_, LimitedAttempts> {
        self.0.limited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for attempts of limited queues to close. Cancel-safe.
    pub(crate) async fn closed(&self) -> Vec<LimitedAttempt> {
        self.0.closed.notified().await;
        self.take_closed()
    }

    pub(crate) fn take_closed(&self) -> Vec<LimitedAttempt> {
        std::mem::take(&mut self.limited().closed)
    }

    pub(crate) fn is_limited(&self, id: AttemptId) -> bool {
        self.limited().open.contains_key(&id)
    }

    /// The attempt ends without reaching a handler, so it spends no rate.
    pub(crate) fn note_unused(&self, id: AttemptId) {
        self.limited().open.entry(id).and_modify(|attempt| attempt.is_used = false);
    }

    fn update<T>(&self, change: impl FnOnce(&mut Reconciler) -> T) -> T {
        let mut reconciler = self.0.reconciler.lock().unwrap_or_else(PoisonError::into_inner);
        let wake = reconciler.next_wake();
        let result = change(&mut reconciler);
        if reconciler.next_wake() != wake {
            self.0.rescheduled.notify_one();
        }
        result
    }

    /// Call before sending a claim.
    pub(crate) fn begin_claim(&self) -> PendingClaim {
        PendingClaim { holdings: self.clone(), ticket: Some(self.update(Reconciler::begin_claim)) }
    }

    /// Sends an event once the attempt's outcome is committed, stale or rejected.
    pub(crate) fn report_when_settled(
        &self,
        id: AttemptId,
        to: UnboundedSender<Event>,
        event: Event,
    ) {
        self.reports().entry(id).or_default().push((to, event));
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.0.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The outcomes of these attempts are committed or stale.
    pub(crate) fn settle(&self, attempts: impl IntoIterator<Item = AttemptId>) {
        let mut reports = self.reports();
        let limited = &mut *self.limited();
        self.update(|reconciler| {
            for id in attempts {
                reconciler.handle_settled(&id);
                for (to, event) in reports.remove(&id).into_iter().flatten() {
                    drop(to.send(event));
                }
                limited.closed.extend(limited.open.remove(&id));
            }
        });
        if !limited.closed.is_empty() {
            self.0.closed.notify_one();
        }
    }

    /// The server rejects the outcome for this receipt.
    pub(crate) fn reject(&self, receipt: Receipt) {
        let id = self.reports().keys().find(|id| id.receipt == receipt).copied();
        for (to, event) in id.and_then(|id| self.reports().remove(&id)).into_iter().flatten() {
            drop(to.send(event));
        }
        self.limited().open.retain(|id, _| id.receipt != receipt);
        self.update(|reconciler| reconciler.handle_rejected(receipt));
    }

    /// A claim may have committed without a response.
    pub(crate) fn handle_claim_unknown(&self) {
        self.update(Reconciler::handle_claim_unknown);
    }

    /// The reconciler's time.
    pub(super) fn now(&self) -> Tick {
        self.0.clock.now()
    }

    /// A pooler may deliver a claim that got no response `until` then.
    pub(super) fn handle_claim_undecided(&self, until: Tick) {
        self.update(|reconciler| reconciler.handle_claim_undecided(until));
    }

    /// When the last such claim expires or expired.
    pub(super) fn undecided_until(&self) -> Option<Instant> {
        let until = self.update(|reconciler| reconciler.undecided_until());
        (until > Tick(0)).then(|| self.0.clock.at(Some(until)))
    }

    /// The worker may now be connected to another server history.
    pub(crate) fn handle_reconnected(&self) {
        self.update(Reconciler::handle_reconnected);
    }

    /// Whether the server was found not to have this claim.
    pub(crate) fn is_lost(&self, claim: ClaimId) -> bool {
        self.0.lost.borrow().contains(&claim)
    }

    /// Resolves when the attempt's handler must stop because its claim is lost.
    pub(crate) async fn lost(&self, attempt: &Attempt) {
        let (claim, mut lost) = (attempt.claimed().attempt_id().claim(), self.0.lost.subscribe());
        // A handler may continue after storing its own outcome, and its claim may then be pruned.
        let is_open = || match attempt.shared().own_end() {
            OwnEnd::None | OwnEnd::Dropped | OwnEnd::Refused => true,
            OwnEnd::HandedBack | OwnEnd::Committing | OwnEnd::Committed => false,
        };
        // The sender is in `self`, so this does not fail.
        let _ = lost.wait_for(|lost| lost.contains(&claim) && is_open()).await;
        tracing::warn!("the database has lost this attempt's claim: its handler is stopped");
    }

    /// Reconciles until the heartbeats end.
    pub(super) async fn reconcile(
        self,
        client: Client,
        worker: WorkerId,
        mut heartbeats: watch::Receiver<Instant>,
    ) {
        let clock = self.0.clock;
        loop {
            if let Some(action) = self.update(|reconciler| reconciler.poll(clock.now())) {
                let acted = operate("reconcile attempts", self.act(&client, worker, action)).await;
                if let Err(error) = acted {
                    client.log_failed("reconciling the worker's attempts", &error);
                    self.update(|reconciler| reconciler.handle_failed(clock.now()));
                }
                continue;
            }
            let wake = clock.at(self.update(|reconciler| reconciler.next_wake()));
            tokio::select! {
                biased;
                beat = heartbeats.changed() => if beat.is_err() { return },
                () = self.0.rescheduled.notified() => {}
                () = tokio::time::sleep_until(wake) => {}
            }
        }
    }

    async fn act(
        &self,
        client: &Client,
        worker: WorkerId,
        action: ReconcilerAction,
    ) -> Result<(), Error> {
        match action {
            ReconcilerAction::Compare(claims) => {
                let compared = client.run_settled(CompareAttempts::new(worker, claims)).await?;
                let lost = self.update(|reconciler| reconciler.handle_compared(compared));
                // Each notification wakes every running handler's task.
                self.0.lost.send_if_modified(|known| {
                    *known = lost;
                    !known.is_empty()
                });
            }
            ReconcilerAction::Release(orphans) => {
                release(client, &orphans).await?;
                self.update(Reconciler::handle_released);
            }
            other => unreachable!("`awa` pins the engine's version, which has no {other:?}"),
        }
        Ok(())
    }

    /// Releases all open attempts of a worker that has stopped and holds none. Once its row is
    /// removed, only their deadlines would end them.
    pub(super) async fn release_all(&self, client: &Client, worker: WorkerId) -> Result<(), Error> {
        if !self.update(|reconciler| reconciler.may_have_claimed()) {
            return Ok(());
        }
        let compared = client.run_settled(CompareAttempts::new(worker, Vec::new())).await?;
        release(client, &compared.open).await
    }

    /// Like [`Holdings::release_all`], but leaves the attempts that the worker still holds to the rescue.
    pub(super) async fn release_unheld(
        &self,
        client: &Client,
        worker: WorkerId,
    ) -> Result<(), Error> {
        let mut open = client.run_settled(CompareAttempts::new(worker, Vec::new())).await?.open;
        self.update(|reconciler| open.retain(|attempt| !reconciler.holds(attempt)));
        release(client, &open).await
    }
}

async fn release(client: &Client, orphans: &[AttemptId]) -> Result<(), Error> {
    for orphans in orphans.chunks(RELEASE_ROWS_MAX) {
        let jobs = client.run_settled(ReleaseOrphans::new(orphans.to_vec())).await?.len();
        if jobs > 0 {
            tracing::warn!(
                jobs,
                "released jobs that were running without a handler: a failover lost their outcomes, or their claim got no response"
            );
        }
    }
    Ok(())
}
