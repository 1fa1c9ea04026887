//! Retries, cancels, moves and deletes jobs.

use std::collections::BTreeMap;
use std::future::IntoFuture as _;
use std::time::{Duration, SystemTime};

use awa_driver::Error;
use awa_driver::core::attempt::{Effects, Outcome, OwnEnd};
use awa_driver::core::ops::{
    Cancel, CancelOutcome, DeadLetterFailed, DeadLetterOutcome, DeleteCompleted, DeleteOutcome,
    DiscardFailed, DiscardOutcome, Finished, MoveJob, MoveOutcome, Reschedule, RescheduleOutcome,
    RetryFailed, RetryFailedOutcome,
};
use awa_driver::core::{Asked, Field, JobId, QueueName, TerminalFilter, UserError};
use serde::Serialize;

use super::moves::destination;
use super::{Client, OnJobs};
use crate::attempt::Attempt;
use crate::job::time::instant;

/// # Retrying, cancelling and moving jobs
impl Client {
    /// Cancels jobs, including running jobs, and returns the outcome for each:
    ///
    /// - [`CancelOutcome::Cancelled`]: the job was waiting.
    /// - [`CancelOutcome::Stopped`]: its worker ended the attempt. The handler is signalled through
    ///   [`Attempt::cancelled`](crate::Attempt::cancelled) and has `grace` to return before it is
    ///   aborted.
    /// - [`CancelOutcome::Forced`]: its worker did not end the attempt within 10 s after the grace
    ///   period (at least 21 s in total), because it is dead or frozen. The handler's result is
    ///   rejected.
    /// - [`CancelOutcome::AlreadyEnded`]: the job had already finished, or its handler succeeded in
    ///   the meantime. Also returned if this call cancelled the job but the `COMMIT` was not
    ///   acknowledged.
    /// - [`CancelOutcome::Running`], [`CancelOutcome::KeptMoving`]: other sessions held the job's
    ///   locks for too long.
    ///
    /// If the attempt fails or is released during cancellation, the job is cancelled instead of
    /// retried. If this call fails or is dropped, workers still carry out the cancellations already
    /// requested. A job holds its unique key until its attempt ends, so enqueuing that key returns
    /// the job being cancelled.
    ///
    /// To cancel in your own transaction, use [`OnJobs::tx`]:
    /// `client.cancel(&[job], grace).tx(&transaction).await?`.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn cancel<'a>(
        &'a self,
        jobs: &'a [JobId],
        grace: Duration,
    ) -> OnJobs<'a, BTreeMap<JobId, CancelOutcome>> {
        let asked = jobs.iter().map(|job| (*job, Asked::Cancel { grace: grace.into() }));
        OnJobs::new(self, asked, self.cancel_alone(jobs, grace))
    }

    /// Cancels an `available`, `scheduled` or `retryable` job. For any other job, the outcome
    /// reports its state. Use [`Client::cancel`] to cancel running jobs too.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn cancel_waiting(&self, job: JobId) -> Result<CancelOutcome, Error> {
        let outcome = self.run_settled(Cancel::new(job)).await?;
        self.await_standby_unless(super::cancel::has_written(outcome)).await?;
        Ok(outcome)
    }

    /// Reschedules a `scheduled` or `retryable` job for `run_at` (see
    /// [`Job::run_at`](crate::Job::run_at)), or for now if `None`. Its attempts and errors are
    /// unchanged. If the job is in a [durable sleep](crate::Attempt::sleep), that ends at the new time. A job that
    /// waits for a signal or for other jobs is left alone.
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
        self.await_standby_unless(matches!(outcome, RescheduleOutcome::Rescheduled(_))).await?;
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
        let end = Finished { progress: attempt.last_progress(), ..end };
        let effects =
            Some(Box::new(Effects { logs: attempt.logs_to_store(), ..Effects::default() }));
        let mut plan = Outcome { end, claimed_at: attempt.claimed_at(), effects }.into_finish();
        while let Some(close) = plan.next() {
            let did = self.run_settled(close).await?;
            plan.take(did);
        }
        let handed_back = !plan.into_outcome().closed.is_empty();
        if handed_back {
            attempt.shared().note(OwnEnd::HandedBack);
        }
        self.await_standby_unless(handed_back).await?;
        Ok(handed_back)
    }

    /// Removes a completed job from listings and counts. The job does not run again, and its data
    /// remains on disk until its slot is pruned.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn delete_completed(&self, job: JobId) -> Result<DeleteOutcome, Error> {
        let outcome = self.run_settled(DeleteCompleted::new(job)).await?;
        self.await_standby_unless(outcome == DeleteOutcome::Deleted).await?;
        Ok(outcome)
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

    pub(crate) async fn run_discard(
        &self,
        mut scan: DiscardFailed,
        on_progress: &mut (dyn FnMut(u64) + Send),
    ) -> Result<DiscardOutcome, Error> {
        while let Some(piece) = scan.next() {
            let did = self.run_settled(piece).await?;
            scan.take(did)?;
            on_progress(scan.matched().unsigned_abs());
        }
        let done = scan.outcome();
        self.await_standby_unless(!done.discarded.is_empty()).await?;
        Ok(done)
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
        let mut done = scan.outcome();
        self.await_standby_unless(!done.retried.is_empty()).await?;
        self.name_replayed(&mut done).await;
        Ok(done)
    }

    /// Moves failed jobs to the dead letters, whether or not their queue
    /// [keeps them](Client::keep_dead_letters). Jobs in any other state are left alone.
    ///
    /// The jobs stay `failed` and the counts don't change. From now on, they are retained for
    /// [`Maintenance::dead_letter_retention`](crate::Maintenance::dead_letter_retention), counted
    /// from their failure. The call is idempotent. [`Client::jobs`] takes a selection.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn dead_letter(&self, jobs: &[JobId]) -> Result<DeadLetterOutcome, Error> {
        let (mut all, mut next) =
            (DeadLetterOutcome::default(), Some(DeadLetterFailed::jobs(jobs.to_vec())));
        while let Some(page) = next {
            let done;
            (done, next) = self.run_settled(page).await?;
            all.moved.extend(done.moved);
            all.matched += done.matched;
        }
        self.await_standby_unless(!all.moved.is_empty()).await?;
        Ok(all)
    }

    /// Retries a failed or cancelled job with new `args`. The queue, priority, maximum attempts,
    /// metadata, tags, deadline and errors are unchanged. `retried` is empty if the job is in any
    /// other state.
    ///
    /// # Errors
    /// Fails if `args` cannot be serialized, are not valid `jsonb`, or are too large.
    pub async fn retry_with<A: Serialize + ?Sized>(
        &self,
        job: JobId,
        args: &A,
    ) -> Result<RetryFailedOutcome, Error> {
        let args = serde_json::to_string(args)
            .map_err(|error| UserError::NotJson { field: Field::Args, why: error.to_string() })?;
        self.run_retry(RetryFailed::with_args(job, args)?, &mut |_| ()).await
    }

    /// Moves a waiting job to another queue or priority; `None` keeps the current value.
    ///
    /// The job keeps its id, attempts, errors and run time. It goes to the back of its new lane,
    /// and keeps its shard number if the new queue has enough shards.
    ///
    /// # Errors
    /// Fails if the queue is not declared or the priority is out of range.
    pub async fn move_job(
        &self,
        job: JobId,
        queue: Option<&str>,
        priority: Option<i64>,
    ) -> Result<MoveOutcome, Error> {
        let Some(row) = self.load(job).await? else { return Ok(MoveOutcome::NotFound) };
        let queue = QueueName::existing(queue.unwrap_or(&row.queue))?;
        let from = (row.priority, row.shard);
        let to = destination(&queue, &self.find_open_lanes(&queue).await?, from, priority)?;
        let outcome = self.run_settled(MoveJob::new(job, to)).await?;
        self.wake(vec![to]);
        self.await_standby_unless(outcome == MoveOutcome::Moved).await?;
        Ok(outcome)
    }
}
