//! Reads jobs, counts and rings, and operates on them.

use std::collections::BTreeSet;
use std::future::IntoFuture as _;
use std::time::{Duration, SystemTime};

use awa_driver::Error;
use awa_driver::core::ask::{FindOverdue, ListJobs, LoadJob, MeasureWaiting, ObserveRing};
use awa_driver::core::ops::{
    Cancel, CancelOutcome, CountQueue, DeleteCompleted, DeleteOutcome, ExplainPrune, FindRollups,
    Finish, Finished, KeepCompleted, MeasureRing, PAST_DEADLINE, Promote, Promoted, Prune,
    PruneOutcome, Rebuild, RebuildOutcome, Reschedule, RescheduleOutcome, Rescue, RescueOne,
    Rescued, RetryFailed, RetryFailedOutcome, RollupOutcome, RollupPlan, RollupTick, Rotate,
    RotateOutcome,
};
use awa_driver::core::rules::Floor;
use awa_driver::core::{
    Asked, BatchId, BelowZero, Field, Instant, JobFilter, JobId, JobRow, Kind, ListFilter,
    Miscount, OverdueAttempt, QueueCounts, QueueName, Ring, RingView, Segment, Slot, SlotLoad,
    TerminalFilter, UnreadableJob, UserError, WaitingJobs, in_range,
};

use crate::attempt::Attempt;
use crate::client::{Client, OnJobs, PruneReport};
use crate::job::time::instant;
use awa_driver::core::attempt::OwnEnd;

/// Watch: counts, lists and rings.
impl Client {
    /// Returns a queue's exact job counts, from a single snapshot.
    ///
    /// # Errors
    /// Fails if the queue is not declared. If a count is negative, [`Error::as_fault`] returns
    /// [`Fault::CountsBelowZero`](awa_driver::core::Fault::CountsBelowZero), which contains the
    /// other counts.
    pub async fn counts(&self, queue: &str) -> Result<QueueCounts, Error> {
        let queue = QueueName::existing(queue)?;
        let counts = self.run_settled(CountQueue { queue: queue.clone() }).await?;
        counts.ok_or_else(|| UserError::UnknownQueue { queue: queue.as_str().to_owned() }.into())
    }

    /// Loads a job with its args, or returns `None` if it is not stored.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn load(&self, job: JobId) -> Result<Option<JobRow>, Error> {
        self.run_settled(LoadJob { job }).await
    }

    /// Lists one page of jobs, ordered by id, without their args. An unreadable job appears as an
    /// `Err` item that explains how to fix it.
    ///
    /// # Errors
    /// Fails if the filter's queue is not declared, its limit is 0, or its error text is invalid.
    pub async fn list(
        &self,
        filter: ListFilter,
    ) -> Result<Vec<Result<JobRow, UnreadableJob>>, Error> {
        self.check_list(&filter).await?;
        self.run_settled(ListJobs { filter }).await
    }

    pub(super) async fn check_list(&self, filter: &ListFilter) -> Result<(), Error> {
        in_range(Field::Limit, filter.limit.into(), 1, u16::MAX.into())?;
        self.check(&filter.jobs).await
    }

    /// Checks that the filter's queue is declared, and that its text can be searched for.
    pub(crate) async fn check(&self, jobs: &JobFilter) -> Result<(), Error> {
        jobs.check()?;
        if let Some(queue) = &jobs.queue {
            self.lanes(queue).await?;
        }
        Ok(())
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

    /// Returns the time on the database clock, which determines when jobs are due.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn database_time(&self) -> Result<Instant, Error> {
        Ok(self.ring(Ring::Queue).await?.now)
    }
}

/// Repair: cancel jobs, and retry or discard those that failed.
impl Client {
    /// Cancels an `available`, `scheduled` or `retryable` job. For any other job, the outcome
    /// reports its state. Use [`Client::cancel`] to cancel running jobs too.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn cancel_waiting(&self, job: JobId) -> Result<CancelOutcome, Error> {
        self.run_settled(Cancel::new(job)).await
    }

    /// Reschedules a `scheduled` or `retryable` job for `run_at` (see
    /// [`Job::run_at`](crate::Job::run_at)), or for now if `None`. Its attempts and errors are
    /// unchanged.
    ///
    /// # Errors
    /// Fails if `run_at` is after the year 9999.
    pub async fn reschedule(
        &self,
        job: JobId,
        run_at: Option<SystemTime>,
    ) -> Result<RescheduleOutcome, Error> {
        let run_at = run_at.map(instant).transpose()?;
        let outcome = self.run_settled(Reschedule::new(job, run_at)?).await?;
        if let (RescheduleOutcome::Rescheduled(lane), None) = (outcome, run_at) {
            self.wake(vec![lane]);
        }
        Ok(outcome)
    }

    /// Releases a running job back to its queue without counting the attempt, as a shutdown does.
    /// Use it when a handler must stop early for reasons unrelated to the job. The handler's result
    /// is then ignored.
    ///
    /// Returns `false` if the attempt had already ended, for example by a rescue; the handler's
    /// result is then rejected as stale.
    ///
    /// # Errors
    /// Fails on a database error. It is safe to retry if the outcome is unknown.
    pub async fn hand_back(&self, attempt: &Attempt, why: &str) -> Result<bool, Error> {
        let end = Finished::handed_back(attempt.claimed(), why);
        let plan = Finish::new(vec![Finished { progress: attempt.last_progress(), ..end }]);
        let mut plan = plan.of_claims([attempt.claimed().attempt_id().claim()]);
        while let Some(close) = plan.next() {
            let did = self.run_settled(close).await?;
            plan.take(did);
        }
        let handed_back = !plan.into_outcome().closed.is_empty();
        if handed_back {
            attempt.shared().note(OwnEnd::HandedBack);
        }
        Ok(handed_back)
    }

    /// Removes a completed job from listings and counts. The job does not run again, and its data
    /// remains on disk until its slot is pruned.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn delete_completed(&self, job: JobId) -> Result<DeleteOutcome, Error> {
        self.run_settled(DeleteCompleted::new(job)).await
    }

    /// Retries a failed or cancelled job. `retried` is empty if the job is in any other state.
    ///
    /// To retry in your own transaction, use [`OnJobs::tx`]:
    /// `client.retry(job).tx(&transaction).await?`.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn retry(&self, job: JobId) -> OnJobs<'_, RetryFailedOutcome> {
        OnJobs::new(
            self,
            [(job, Asked::Retry)],
            self.retry_failed(TerminalFilter::Jobs(vec![job])).into_future(),
        )
    }

    /// Retries all failed jobs of a kind, across all queues.
    ///
    /// # Errors
    /// Fails on a database error. Some jobs may already have been retried; call it again for the
    /// rest.
    pub async fn retry_failed_by_kind(&self, kind: &str) -> Result<RetryFailedOutcome, Error> {
        self.retry_failed(TerminalFilter::Failed(JobFilter::of_kind(Kind::existing(kind)?))).await
    }

    /// Retries all failed jobs in a queue. The outcome also reports how many failed jobs have been
    /// pruned and so cannot be retried.
    ///
    /// # Errors
    /// Fails if the queue is not declared. After any other error, some jobs may already have been
    /// retried; call it again for the rest.
    pub async fn retry_failed_by_queue(&self, queue: &str) -> Result<RetryFailedOutcome, Error> {
        self.retry_failed(TerminalFilter::Failed(JobFilter::of_queue(QueueName::existing(queue)?)))
            .await
    }

    /// Runs all pieces of a retry, and calls `on_progress` after each with the number of jobs that matched so far.
    pub(crate) async fn run_retry(
        &self,
        mut scan: RetryFailed,
        on_progress: &mut (dyn FnMut(u64) + Send),
    ) -> Result<RetryFailedOutcome, Error> {
        let run = async {
            while let Some(piece) = scan.next() {
                let did = self.run_settled(piece).await?;
                scan.take(did)?;
                on_progress(scan.matched().unsigned_abs());
            }
            Ok::<(), Error>(())
        };
        let ended = run.await;
        self.wake(scan.lanes());
        ended?;
        let done = scan.outcome();
        if let Some(BelowZero(count)) = done.pruned_failed_wrong {
            tracing::error!(
                count,
                "the count of failures that were pruned is below zero: somebody changed it"
            );
        }
        Ok(done)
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
        Ok(done)
    }
}

/// Maintenance by hand, for tools and tests. A [`Worker`](crate::Worker) does all of it by itself.
impl Client {
    /// Makes up to `limit` due `scheduled` or `retryable` jobs `available`, and returns how many.
    /// If more are due, lanes share the limit equally, and each lane's oldest jobs come first.
    ///
    /// # Errors
    /// Fails if `limit` is out of range.
    pub async fn promote_due(&self, limit: i64) -> Result<usize, Error> {
        Ok(self.promote_piece(limit).await?.jobs.len())
    }

    pub(crate) async fn promote_piece(&self, limit: i64) -> Result<Promoted, Error> {
        let promoted = self.run_settled(Promote::new(limit)?).await?;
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
                    let for_good = RescueOne::for_good(&overdue, error, &why);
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
    /// are carried to the open slot; zero disables the retention floor. The argument is exact: to
    /// respect the stored retention, use [`Client::prune_expired`].
    ///
    /// # Errors
    /// Fails with [`Error::as_fault`] if the stored rows are inconsistent.
    pub async fn prune_oldest(&self, failed_retention: Duration) -> Result<PruneOutcome, Error> {
        self.prune(Ring::Queue, None, failed_retention).await
    }

    /// Prunes the given slot of a ring, or its oldest sealed slot. Incorrect counters for the slot
    /// are fixed, logged and reported in the outcome. Completed jobs that their queue retains are
    /// first moved to dead-letter storage.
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
        Ok(self.run_prune(prune_of(ring, slot, failed_retention)).await?.outcome)
    }

    /// Prunes a slot as maintenance does: by the longer of `own` and the stored retention.
    pub(crate) async fn prune_by_policy(
        &self,
        (ring, slot): (Ring, Slot),
        own: Duration,
        takes_waiting: bool,
    ) -> Result<PruneReport, Error> {
        let prune = prune_of(ring, Some(slot), own).with_stored_retention();
        self.run_prune(if takes_waiting { prune.with_waiting().with_receipts() } else { prune })
            .await
    }

    pub(super) async fn run_prune(&self, prune: Prune) -> Result<PruneReport, Error> {
        let mut report = self.prune_yielding(prune.clone()).await?;
        if let PruneOutcome::Retained { slot, jobs } = report.outcome
            && Ring::of_history(slot) == Ring::Queue
        {
            match self.move_completed(slot, jobs).await {
                Ok(()) => report = self.prune_yielding(prune).await?,
                Err(error) if error.as_refusal().is_some() => {
                    report.outcome = PruneOutcome::Blocked { slot };
                }
                Err(error) => return Err(error),
            }
        }
        if let PruneOutcome::Pruned { miscounts, .. } = &report.outcome {
            log_corrected(miscounts);
        }
        Ok(report)
    }

    /// Moves this many completed jobs that are to be kept out of a slot, some thousand at a time, or all if there are fewer.
    async fn move_completed(&self, slot: Slot, mut jobs: i64) -> Result<(), Error> {
        while jobs > 0 {
            let moved = self.run_settled(KeepCompleted { slot }).await?;
            jobs = if moved > 0 { jobs - moved } else { 0 };
        }
        Ok(())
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
        self.run_settled(ExplainPrune::new(prune_of(ring, slot, failed_retention))).await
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
        Ok(tick.into_outcomes())
    }
}

/// Logs counters that were wrong until now. Nothing that Awa does makes them wrong.
fn log_corrected(miscounts: &[Miscount]) {
    for miscount in miscounts {
        tracing::error!("corrected: {miscount}");
    }
}

pub(super) fn prune_of(ring: Ring, slot: Option<Slot>, failed_retention: Duration) -> Prune {
    let floor = Floor::new(failed_retention.into());
    match slot {
        Some(slot) => Prune::slot(ring, slot, floor),
        None => Prune::oldest(ring, floor),
    }
}
