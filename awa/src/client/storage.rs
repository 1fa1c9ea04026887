//! Maintains an installation by hand: retention, rings, counters and copies.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::PoisonError;
use std::time::Duration;

use awa_driver::core::ask::{
    ExpectCopies, FindOverdue, MeasureBacklog, MeasureWaiting, ObserveRing, PrepareRepair,
    ReadRetention,
};
use awa_driver::core::limits::{YIELD_AGE_MAX, YIELD_BYTES_MAX};
use awa_driver::core::ops::{
    ChangeRetention, FindRollups, MeasureRing, PAST_DEADLINE, Promote, Promoted, Prune,
    PruneOutcome, PrunePreview, PruneReport, PruneRun, Rebuild, RebuildOutcome, Rescue, RescueOne,
    Rescued, ReviewYield, RollupOutcome, RollupPlan, RollupTick, Rotate, RotateOutcome, Yielding,
};
use awa_driver::core::rules::Floor;
use awa_driver::core::{
    BatchId, Clearance, Instant, Miscount, Operation, OverdueAttempt, Refusal, Ring, RingView,
    Segment, ShortRetention, Slot, SlotLoad, StoredRetention, WaitingJobs, Yield,
};
use awa_driver::hold::Hold;
use awa_driver::{Error, OperationCell};
use tokio::sync::{oneshot, watch};

use super::copies::Loss;
use super::hold::{PruningHold, keep};
use super::{Client, TRIES};
use crate::maintenance::settings::{Maintenance, other_history};

const FEEDBACK_POLL: Duration = Duration::from_millis(250);

/// Exact retentions for one manual prune. Each `Some` applies whatever is [stored](Client::retention).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PruneRetention {
    /// For failed jobs. Default: the stored retention, and at least 72 hours.
    pub failed: Option<Duration>,
    /// For dead letters and retained completed jobs. Default: the stored retention, and at least 14 days.
    pub dead_letter: Option<Duration>,
    /// For completed and cancelled jobs, unless the ring has no free slot. Default: the stored retention, or else 24 hours, or
    /// `failed` if that is shorter.
    pub completed: Option<Duration>,
}

/// The retentions that the caller of a manual prune has asked for.
#[derive(Clone, Copy)]
struct Asked {
    given: PruneRetention,
    /// Caps the default retention of completed and cancelled jobs.
    completed_cap: Option<Duration>,
}

impl Asked {
    const fn of_each(given: PruneRetention) -> Self {
        Self { given, completed_cap: given.failed }
    }

    /// With a `retention`, the prune keeps only the failures in `ring`, and the jobs that have a stored retention.
    fn of_failures(ring: Ring, retention: Option<Duration>) -> Self {
        let none = PruneRetention::default();
        let given = match ring {
            Ring::Queue | Ring::Lease | Ring::Claim => PruneRetention { failed: retention, ..none },
            Ring::DeadLetter => PruneRetention { dead_letter: retention, ..none },
        };
        Self { given, completed_cap: retention.map(|_| Duration::ZERO) }
    }
}

impl PruneRetention {
    const fn failures_in(self, ring: Ring) -> Option<Duration> {
        match ring {
            Ring::Queue | Ring::Lease | Ring::Claim => self.failed,
            Ring::DeadLetter => self.dead_letter,
        }
    }
}

fn warn_overridden(reader: &Yield) {
    let (hours, gib) = (YIELD_AGE_MAX.whole_secs() / 3600, YIELD_BYTES_MAX >> 30);
    tracing::warn!(
        target: "awa::client::yielding",
        cause = reader.cause(),
        "pruning no longer yields to {reader}: it has waited {hours} h, or the rings have grown by {gib} GiB. \
         A dump may now fail; run long dumps under `awa hold-pruning`"
    );
}

/// # Storage and maintenance
///
/// For operators' tools and for tests. A [`Worker`](crate::Worker) runs all maintenance by itself.
impl Client {
    /// Returns the stored retention.
    ///
    /// Each process that starts with a non-default retention in its [`Maintenance`](crate::Maintenance) raises the stored
    /// value to its own. Automatic pruning uses the longer of the stored value and the leader's setting.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn retention(&self) -> Result<StoredRetention, Error> {
        self.run_settled(ReadRetention).await
    }

    /// Warns if dead letters expire before other failed jobs, unless this client has just logged the same warning.
    pub(crate) fn warn_of_short_retention(&self, stored: StoredRetention) {
        let current = ShortRetention::stored(stored);
        let logged = std::mem::replace(
            &mut *self.shared.short_retention.lock().unwrap_or_else(PoisonError::into_inner),
            current,
        );
        if let Some(warning) = current
            && current != logged
        {
            tracing::warn!(target: "awa::maintenance::retention", "{warning}");
        }
    }

    /// Replaces the stored retention of failed jobs, in whole seconds, and returns the new values.
    /// `None` removes it, and anything from 292,000 years up to `Duration::MAX` means for ever.
    ///
    /// A process with a longer setting still applies it while it leads, and raises the stored value
    /// when it restarts. To shorten the retention, change your workers first.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn set_failed_retention(
        &self,
        retention: Option<Duration>,
    ) -> Result<StoredRetention, Error> {
        self.run_settled(ChangeRetention::set_failed(retention)).await
    }

    /// Like [`Client::set_failed_retention`], for dead letters and retained completed jobs. Without a value, they are
    /// kept for 14 days, or as long as failed jobs if that is longer. A value applies even if it is the shorter one;
    /// the maintenance leader then logs a warning.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn set_dead_letter_retention(
        &self,
        retention: Option<Duration>,
    ) -> Result<StoredRetention, Error> {
        self.run_settled(ChangeRetention::set_dead_letter(retention)).await
    }

    /// Like [`Client::set_failed_retention`], for completed and cancelled jobs. The ring keeps them for
    /// less if it needs the space.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn set_completed_retention(
        &self,
        retention: Option<Duration>,
    ) -> Result<StoredRetention, Error> {
        self.run_settled(ChangeRetention::set_completed(retention)).await
    }

    /// Like [`Client::prune`], with the longer of the stored and the default retention of failures. Unless the ring has no free
    /// slot, it keeps completed and cancelled jobs for their stored retention, or else for 24 hours.
    ///
    /// # Errors
    /// See [`Client::prune_oldest`].
    pub async fn prune_expired(
        &self,
        ring: Ring,
        slot: Option<Slot>,
    ) -> Result<PruneOutcome, Error> {
        Ok(self.prune_with_report(ring, slot, None).await?.outcome)
    }

    /// Like [`Client::explain_prune`], for [`Client::prune_expired`].
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn explain_prune_expired(
        &self,
        ring: Ring,
        slot: Option<Slot>,
    ) -> Result<String, Error> {
        Ok(self.preview_prune(ring, slot, None).await?.steps)
    }

    /// Returns the plan that a prune would execute now, without taking locks. Without a
    /// `retention`, it uses that of [`Client::prune_expired`].
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn preview_prune(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        retention: Option<Duration>,
    ) -> Result<PrunePreview, Error> {
        self.preview_manual_prune(ring, slot, Asked::of_failures(ring, retention)).await
    }

    /// Like [`Client::preview_prune`], for [`Client::prune_with_retention`].
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn preview_prune_with_retention(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        retention: PruneRetention,
    ) -> Result<PrunePreview, Error> {
        self.preview_manual_prune(ring, slot, Asked::of_each(retention)).await
    }

    async fn preview_manual_prune(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        asked: Asked,
    ) -> Result<PrunePreview, Error> {
        let (run, _) = Box::pin(self.manual_prune(ring, slot, asked)).await?;
        self.run_settled(run.preview()).await
    }

    /// Returns the current state of a ring.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn ring(&self, ring: Ring) -> Result<RingView, Error> {
        self.run_settled(ObserveRing { ring }).await
    }

    /// Returns the current state of a ring and the contents of its slots.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn measure_ring(
        &self,
        ring: Ring,
        failed_retention: Duration,
    ) -> Result<(RingView, Vec<SlotLoad>), Error> {
        self.run_settled(MeasureRing::new(ring, Floor::new(failed_retention.into()))).await
    }

    /// The jobs of a slot of the queue ring that no worker has claimed, which keep it from being pruned.
    pub(crate) async fn waiting_in(&self, slot: Slot) -> Result<Option<WaitingJobs>, Error> {
        self.run_settled(MeasureWaiting { slot }).await
    }

    /// Like [`Client::waiting_in`], but counts all the jobs.
    pub(crate) async fn backlog_in(&self, slot: Slot) -> Result<Option<WaitingJobs>, Error> {
        Ok(self.run_settled((PrepareRepair, MeasureBacklog { slot })).await?.1)
    }

    /// Returns the time on the database clock, which determines when jobs are due.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn database_time(&self) -> Result<Instant, Error> {
        Ok(self.ring(Ring::Queue).await?.now)
    }

    /// Recomputes the counters of finished jobs from the stored rows and marks them as trusted.
    /// Returns and logs the corrections.
    ///
    /// # Errors
    /// Fails with [`Error::as_fault`] if the stored rows are inconsistent, and with
    /// [`Error::as_refusal`] if it yields to a backup, as [`Client::prune`] does.
    pub async fn rebuild_counts(&self) -> Result<RebuildOutcome, Error> {
        let (done, _) = self.run_yielding(Rebuild).await?;
        log_corrected(&done.miscounts);
        self.confirm_truncation().await?;
        Ok(done)
    }

    /// Makes up to `limit` due `scheduled` or `retryable` jobs `available`, and returns how many.
    /// If more are due, lanes share the limit equally, and each lane's oldest jobs come first.
    ///
    /// # Errors
    /// Fails if `limit` is out of range.
    pub async fn promote_due(&self, limit: i64) -> Result<usize, Error> {
        Ok(self.promote_piece(Promote::new(limit)?).await?.jobs.len())
    }

    pub(crate) async fn promote_piece(&self, promote: Promote) -> Result<Promoted, Error> {
        let promoted = self.run_settled(promote).await?;
        self.wake(promoted.jobs.iter().map(|(_, lane)| *lane).collect());
        Ok(promoted)
    }

    /// Fails up to `limit` attempts that are past their deadline.
    ///
    /// # Errors
    /// Fails if `limit` is out of range.
    pub async fn rescue_overdue(&self, limit: i64) -> Result<Rescued, Error> {
        match self.run_settled(Rescue::new(limit)?).await {
            Err(error) if error.is_invalid_data() => self.rescue_one_by_one(limit, None).await,
            done => done,
        }
    }

    /// Rescues attempts one by one, after the server refused to rescue them together for their
    /// data: only the job at fault fails, and the others are rescued (H87). Limited to `ripe`
    /// claims; `None`: all.
    pub(crate) async fn rescue_one_by_one(
        &self,
        limit: i64,
        ripe: Option<&BTreeSet<BatchId>>,
    ) -> Result<Rescued, Error> {
        let overdue = self.run_settled(FindOverdue { limit, except: Vec::new() }).await?;
        self.rescue_each(overdue, ripe, PAST_DEADLINE, RescueOne::new).await
    }

    /// Rescues these attempts one by one, with `error` as the reason.
    pub(crate) async fn rescue_each(
        &self,
        attempts: Vec<OverdueAttempt>,
        ripe: Option<&BTreeSet<BatchId>>,
        error: &str,
        rescue: fn(&OverdueAttempt, &str) -> RescueOne,
    ) -> Result<Rescued, Error> {
        let mut all = Rescued::default();
        for overdue in attempts {
            let claim = overdue.receipt.batch;
            if !overdue.fenced {
                all.held.insert(claim);
                continue;
            }
            all.free.insert(claim);
            if ripe.is_some_and(|ripe| !ripe.contains(&claim)) {
                continue;
            }
            let one = match self.run_settled(rescue(&overdue, error)).await {
                Err(refused) if refused.is_invalid_data() => {
                    let why = format!("{refused:#}");
                    let for_good = rescue(&overdue, error).for_good(error, &why);
                    self.run_settled(for_good).await?
                }
                done => done?,
            };
            all.found += one.found;
            all.closed.extend(one.closed);
            all.failed.extend(one.failed);
        }
        Ok(all)
    }

    /// Seals a ring's open slot and opens the next free slot.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn rotate(&self, ring: Ring) -> Result<RotateOutcome, Error> {
        self.run_settled(Rotate::ring(ring)).await
    }

    /// Rotates only if `from` is still open: two that decided on one observation rotate once.
    pub(crate) async fn rotate_away_from(
        &self,
        ring: Ring,
        from: Segment,
    ) -> Result<RotateOutcome, Error> {
        self.run_settled(Rotate::away_from(ring, from)).await
    }

    /// Prunes the oldest sealed slot of the job ring. Failed jobs younger than `failed_retention`
    /// are carried to the open slot, as are those that a repair needs. Zero disables the retention floor.
    /// The argument is exact: to
    /// respect the stored retention, use [`Client::prune_expired`].
    ///
    /// # Errors
    /// Fails with [`Error::as_fault`] if the stored rows are inconsistent.
    pub async fn prune_oldest(&self, failed_retention: Duration) -> Result<PruneOutcome, Error> {
        self.prune(Ring::Queue, None, failed_retention).await
    }

    /// Prunes the given slot of a ring, or its oldest sealed slot. Incorrect counters for the slot
    /// are fixed, logged and reported in the outcome. Completed jobs that their queue retains are
    /// first moved to dead-letter storage. A slot with waiting jobs stays unless the ring has no free
    /// slot; the jobs are then moved to the open slot, in order. An aborted move leaves dead rows there. Once those
    /// exceed their [budget](PruneReport::over_budget), only a prune that names its `slot` tries another move.
    ///
    /// A slot whose completed or cancelled jobs are inside their [stored retention](Client::set_completed_retention) stays too,
    /// unless the ring has no free slot. [`Client::prune_with_retention`] overrides that.
    ///
    /// A prune yields to [holds](Client::hold_pruning), `pg_dump` and standbys, and waits up to 12 s
    /// for a standby's feedback. It then returns [`PruneOutcome::Blocked`];
    /// [`Client::prune_with_report`] gives the reason.
    ///
    /// # Errors
    /// See [`Client::prune_oldest`].
    pub async fn prune(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        failed_retention: Duration,
    ) -> Result<PruneOutcome, Error> {
        Ok(self.prune_with_report(ring, slot, Some(failed_retention)).await?.outcome)
    }

    /// Prunes a slot as maintenance does: by the longer of `own` and the stored retention. `other` is this
    /// process's retention in the other ring that has history.
    pub(crate) async fn prune_by_policy(
        &self,
        (ring, slot): (Ring, Slot),
        [own, other]: [Duration; 2],
        takes_waiting: bool,
    ) -> Result<PruneReport, Error> {
        let prune = Prune::slot(ring, slot, Floor::new(own.into())).with_stored_retention();
        let prune = prune.beside(Floor::new(other.into()));
        let prune = if takes_waiting { prune.with_backlog().with_receipts() } else { prune };
        self.run_prune(PruneRun::new(prune).within_budget()).await
    }

    /// Runs a prune's transactions, one after another.
    async fn run_prune(&self, mut run: PruneRun) -> Result<PruneReport, Error> {
        let report = loop {
            let (next, yielded_to) = match run.if_move_is_refused() {
                None => self.run_yielding(run).await?,
                Some(blocked) => match Box::pin(self.run_settled(run)).await {
                    Err(error) if error.as_refusal().is_some() => break blocked,
                    next => (next?, None),
                },
            };
            match next {
                ControlFlow::Continue(next) => run = next,
                ControlFlow::Break(mut report) => {
                    report.yielded_to = yielded_to;
                    break report;
                }
            }
        };
        if let PruneOutcome::Pruned { miscounts, .. } = &report.outcome {
            log_corrected(miscounts);
            self.confirm_truncation().await?;
        }
        if let (PruneOutcome::SkippedActive { slot, .. }, Some(waste)) =
            (&report.outcome, report.over_budget)
        {
            tracing::warn!(target: "awa::client::operate", "cannot move the waiting jobs out of {slot}, because {waste}");
        }
        Ok(report)
    }

    /// Describes the steps that a prune would take now, without running them or taking locks.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn explain_prune(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        failed_retention: Duration,
    ) -> Result<String, Error> {
        Ok(self.preview_prune(ring, slot, Some(failed_retention)).await?.steps)
    }

    /// Rolls up a bounded number of pending counter deltas from sealed slots, skipping slots that
    /// another session has locked. It yields to backups as [`Client::prune`] does.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn rollup(&self) -> Result<Vec<RollupOutcome>, Error> {
        let slots = match self.run_settled(FindRollups).await? {
            RollupPlan::Deferred { pinned_by } => {
                return Ok(vec![RollupOutcome::Deferred { pinned_by }]);
            }
            RollupPlan::Slots(slots) => slots,
        };
        let mut tick = RollupTick::new(slots);
        while let Some(rollup) = tick.next_rollup() {
            let (outcome, yielded_to) = self.run_yielding(rollup).await?;
            tick.take(outcome);
            if let Some(reader) = yielded_to {
                tracing::debug!(cause = reader.cause(), "the rollup yields to {reader}");
                break;
            }
        }
        let outcomes = tick.into_outcomes();
        if outcomes.iter().any(|outcome| matches!(outcome, RollupOutcome::Folded { .. })) {
            self.confirm_truncation().await?;
        }
        Ok(outcomes)
    }

    /// Waits for the synchronous standby, which a truncation doesn't do under its locks. A leader need not wait, because it
    /// repeats whatever a failover undoes.
    async fn confirm_truncation(&self) -> Result<(), Error> {
        if self.leader.is_some() { Ok(()) } else { Box::pin(self.await_standby()).await }
    }

    /// Like [`Client::prune`], or like [`Client::prune_expired`] if `failed_retention` is `None`,
    /// and also reports whether the prune yielded to a backup.
    ///
    /// # Errors
    /// See [`Client::prune_oldest`].
    pub async fn prune_with_report(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        failed_retention: Option<Duration>,
    ) -> Result<PruneReport, Error> {
        self.run_manual_prune(ring, slot, Asked::of_failures(ring, failed_retention)).await
    }

    /// Like [`Client::prune_with_report`], and can override each stored retention, as the flags of `awa prune` do.
    ///
    /// # Errors
    /// See [`Client::prune_oldest`].
    pub async fn prune_with_retention(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        retention: PruneRetention,
    ) -> Result<PruneReport, Error> {
        self.run_manual_prune(ring, slot, Asked::of_each(retention)).await
    }

    async fn run_manual_prune(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        asked: Asked,
    ) -> Result<PruneReport, Error> {
        let (run, kept_for) = Box::pin(self.manual_prune(ring, slot, asked)).await?;
        let mut report = self.run_prune(run).await?;
        let is_retained = matches!(report.outcome, PruneOutcome::Retained { .. });
        report.retained_for = is_retained.then_some(kept_for);
        Ok(report)
    }

    /// Where no retention of failures is given, the prune uses the longer of the stored and the default one. Also returns the retention
    /// that can keep the whole slot.
    async fn manual_prune(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        Asked { given, completed_cap }: Asked,
    ) -> Result<(PruneRun, Duration), Error> {
        let mut own = Maintenance::default();
        own.failed_retention = given.failed.unwrap_or(own.failed_retention);
        let has_history = matches!(ring, Ring::Queue | Ring::DeadLetter);
        let stored = if has_history { self.retention().await? } else { StoredRetention::default() };
        let floor = |ring| {
            let exact = given.failures_in(ring);
            exact.map_or_else(|| own.floor(ring, stored), |exact| Floor::new(exact.into()))
        };
        let mut prune = match slot {
            Some(slot) => Prune::slot(ring, slot, floor(ring)),
            None => Prune::oldest(ring, floor(ring)),
        };
        if given.failures_in(ring).is_none() {
            prune = prune.with_stored_retention();
        }
        let default = own.completed_retention.min(completed_cap.unwrap_or(Duration::MAX));
        let completed = given.completed.or(stored.completed).unwrap_or(default);
        if ring == Ring::Queue && !completed.is_zero() {
            let (view, loads) = self.run_settled(MeasureRing::new(ring, floor(ring))).await?;
            prune = prune.retaining_completed(completed.into(), &view, &loads);
        }
        let run = PruneRun::new(prune.beside(floor(other_history(ring))).with_backlog_if_full());
        let kept_for: Duration =
            if ring == Ring::Queue { completed } else { floor(ring).span().into() };
        Ok((if slot.is_some() { run } else { run.within_budget() }, kept_for))
    }

    /// Runs an operation that truncates. If it yields, returns its outcome for a lock timeout with
    /// the reason, or an error if it has no such outcome.
    pub(super) async fn run_yielding<O: Operation + Clone>(
        &self,
        operation: O,
    ) -> Result<(O::Outcome, Option<Yield>), Error> {
        let mut clearance = Clearance::default();
        for _ in 0..TRIES {
            let yielding = Yielding::new(operation.clone(), clearance);
            // Boxed, since it would add many kilobytes to the future of every caller.
            let blocked = match Box::pin(self.run_settled(yielding)).await? {
                Ok(outcome) => return Ok((outcome, None)),
                Err(blocked) => blocked,
            };
            clearance = match (self.review_yield().await?, blocked) {
                (Ok(clearance), _) => clearance,
                (Err(reason), Some(blocked)) => return Ok((blocked, Some(reason))),
                (Err(reason), None) => return Err(Error::yielded(&reason)),
            };
            clearance.overridden().iter().for_each(warn_overridden);
        }
        let doing = format!("yielded to short-lived dumps or standbys {TRIES} times");
        Err(Error::refused(doing, Refusal::LockTimeout))
    }

    /// Waits for feedback that is due, except in the leader, which has other rings to maintain.
    async fn review_yield(&self) -> Result<Result<Clearance, Yield>, Error> {
        loop {
            let verdict = self.run_settled(ReviewYield::default()).await?;
            if self.leader.is_some() || !verdict.as_ref().is_err_and(Yield::awaits_feedback) {
                return Ok(verdict);
            }
            tokio::time::sleep(FEEDBACK_POLL).await;
        }
    }

    /// Returns the job ring's oldest sealed slot if rolled-back prunes have left twice its size in
    /// dead rows, beyond what earlier slots' prunes can explain, with their bytes. Each further failure would add to them, so check this before
    /// pruning unattended, as `awa prune` does. It is an estimate from the server's statistics.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn failed_prunes(&self) -> Result<Option<(Slot, i64)>, Error> {
        self.checkout().await?.failed_prunes().await
    }

    /// Prevents all truncation for at most `limit`, so that a dump that starts afterwards is
    /// complete. Jobs are enqueued and run as usual, and the rings grow meanwhile.
    ///
    /// The hold uses one extra connection, and needs only a reader's privileges. To dump a standby,
    /// first call [`PruningHold::wait_for_standby`].
    ///
    /// ```no_run
    /// # async fn back_up(client: awa::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let hold = client.hold_pruning(std::time::Duration::from_secs(3600)).await?;
    /// // Run the dump.
    /// hold.release().await?; // Fails if the hold did not last.
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn hold_pruning(&self, limit: Duration) -> Result<PruningHold, Error> {
        let hold = Hold::begin(&**self.driver(), self.sql()).await?;
        let ((held, released), (report, ended)) = (oneshot::channel(), watch::channel(None));
        self.process()
            .spawn(async move { report.send_replace(Some(keep(hold, limit, released).await)) });
        Ok(PruningHold { client: self.clone(), held, ended })
    }

    /// Allows a copied or restored database to run the jobs that it contains. Connected workers
    /// start immediately. Returns `false` if the database is not an
    /// unaccepted copy.
    ///
    /// It first advances any of Awa's sequences that are behind their rows, as after logical replication. That needs the
    /// `maintainer` grants, and every open write transaction must end within 3 s.
    ///
    /// With those grants, it also removes a safety margin from the sequences, which would slow claims, even if
    /// the copy was already accepted.
    ///
    /// If production's data are restored elsewhere, its waiting jobs must not run there, too: mails would go out twice. So workers of a copy
    /// claim nothing and its schedules enqueue nothing before somebody accepts it.
    ///
    /// A dump that was restored and a database that logical replication has filled are copies. So is one made by `create database .. template`, or that was renamed:
    /// if it has no unfinished jobs, it is accepted when a program connects. A copy of the server's files or disk can't be told from a failover, and runs all jobs.
    ///
    /// # Errors
    /// Fails with [`UserError::IncompleteCopy`](crate::UserError::IncompleteCopy) if jobs may be missing from the copy, and with
    /// [`UserError::SequencesBehind`](crate::UserError::SequencesBehind) if it could not advance the sequences. A copy then stays on hold.
    pub async fn accept_copy(&self) -> Result<bool, Error> {
        Box::pin(self.accept_if_copy(Loss::Rejected)).await
    }

    /// Like [`Client::accept_copy`], but also accepts an [incomplete](Client::is_incomplete_copy) copy. Call
    /// [`Client::rebuild_counts`] afterwards, so that the counts match the jobs that were restored.
    ///
    /// # Errors
    /// Fails if it could not advance the sequences, or on a database error.
    pub async fn accept_copy_with_loss(&self) -> Result<bool, Error> {
        Box::pin(self.accept_if_copy(Loss::Accepted)).await
    }

    /// Whether this is an unaccepted copy from a dump during which Awa pruned, so that jobs may be
    /// missing.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn is_incomplete_copy(&self) -> Result<bool, Error> {
        self.is_incomplete().await
    }

    /// Pre-approves copies of this installation that are made from now on and first used within a
    /// day. Call it before moving the database to another server. The approval covers every such
    /// copy, including copies of copies, unless [`Client::accept_copy`] would reject it.
    ///
    /// Returns when the approval expires, by the database clock, or `None` if this database is
    /// itself an unaccepted copy.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn accept_copies_in_advance(&self) -> Result<Option<Instant>, Error> {
        self.run_settled(ExpectCopies).await
    }

    /// Runs one `awa-core` operation in its own transaction.
    ///
    /// # Errors
    /// See [`Checkout::run`](awa_driver::Checkout::run).
    pub async fn run<O: Operation>(
        &self,
        operation: O,
    ) -> Result<Result<O::Outcome, Refusal>, Error> {
        let mut cell = OperationCell::once(operation);
        let ran = self.run_any(cell.any()).await;
        cell.ran(ran)
    }
}

/// Logs counters that were wrong until now. Nothing that Awa does makes them wrong.
fn log_corrected(miscounts: &[Miscount]) {
    for miscount in miscounts {
        tracing::error!(target: "awa::client::operate", "corrected: {miscount}");
    }
}
