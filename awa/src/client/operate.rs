//! Retries, cancels and deletes jobs.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::attempt::{Effects, Outcome, OwnEnd};
use awa_driver::core::ops::{
    Cancel, CancelOutcome, DeleteCompleted, DeleteOutcome, Finished, RetryFailedOutcome,
};
use awa_driver::core::{Asked, JobId, JobState};

use super::{Client, OnJobs};
use crate::attempt::Attempt;
use crate::jobs::{Outcomes, Selection};

/// # Retrying and cancelling jobs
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
    /// The retry of another job never revives a job that this call cancels, or that a failure had already cancelled.
    /// Pending requests to retry the jobs are withdrawn, even for a job that has already ended.
    /// The attached children of such a job are then cancelled, as if the retry had come first.
    ///
    /// To cancel in your own transaction, use [`OnJobs::tx`]:
    /// `client.cancel(&[job], grace).tx(&transaction).await?`.
    ///
    /// # Errors
    /// Fails on a database error.
    #[inline]
    pub fn cancel<'a>(
        &'a self,
        jobs: &'a [JobId],
        grace: Duration,
    ) -> OnJobs<'a, BTreeMap<JobId, CancelOutcome>> {
        let asked = jobs.iter().map(|job| (*job, Asked::Cancel { grace: grace.into() }));
        OnJobs::new(self, asked, self.cancel_alone(jobs, grace))
    }

    /// Cancels an `available`, `scheduled` or `retryable` job. For any other job, the outcome
    /// reports its state. Use [`Client::cancel`] to cancel running jobs too. Like it, this
    /// withdraws pending requests to retry the job, whatever its state, and passes the cancellation
    /// on to the job's attached children.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn cancel_waiting(&self, job: JobId) -> Result<CancelOutcome, Error> {
        self.begin_cancel(&[job]).await?;
        let outcome = self.run_settled(Cancel::new(job)).await?;
        if outcome == super::cancel::ALREADY_FAILED {
            self.keep_failed(vec![job], Duration::ZERO).await?;
        }
        self.await_standby_unless(super::cancel::has_written(outcome)).await?;
        Ok(outcome)
    }

    /// Releases a running job back to its queue without counting the attempt, as a shutdown does.
    /// Use it when a handler must stop early for reasons unrelated to the job. The handler's result
    /// is then ignored. Unlike a shutdown, this also releases a job that has only one attempt.
    ///
    /// No further [`Attempt::step`] or [`Attempt::try_step`] of the attempt begins, even if this call fails or is dropped.
    /// In that case, the next step snoozes the job instead.
    ///
    /// Returns `false` if the attempt had already ended, for example by a rescue; the handler's
    /// result is then rejected as stale.
    ///
    /// # Errors
    /// Fails on a database error. It is safe to retry if the outcome is unknown.
    pub async fn hand_back(&self, attempt: &Attempt, why: &str) -> Result<bool, Error> {
        self.release_attempt(attempt, why, true).await
    }

    /// `is_doubtful` says whether the handler may have had an effect outside its steps.
    pub(crate) async fn release_attempt(
        &self,
        attempt: &Attempt,
        why: &str,
        is_doubtful: bool,
    ) -> Result<bool, Error> {
        let end = Finished::handed_back(attempt.claimed(), why);
        let end = Finished { progress: attempt.last_progress(), ..end };
        let effects = Some(Box::new(Effects {
            doubt: attempt.begin_release(is_doubtful),
            logs: attempt.logs_to_store(),
            ..Effects::default()
        }));
        let claimed_at = attempt.claimed_at();
        let mut plan = Outcome { end, claimed_at, effects, is_followed: false }.into_finish();
        while let Some(close) = plan.next() {
            let did = self.run_settled(close).await?;
            plan.take(did);
        }
        attempt.end_release();
        let handed_back = !plan.into_outcome().closed.is_empty();
        if handed_back {
            attempt.shared().note(OwnEnd::HandedBack);
        }
        self.await_standby_unless(handed_back).await?;
        Ok(handed_back)
    }

    /// Removes a completed job from listings and counts, and erases its data as [`Jobs::discard`](crate::Jobs::discard) does. Its result
    /// stays only if a job that can still run needs it.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn delete_completed(&self, job: JobId) -> Result<DeleteOutcome, Error> {
        let outcome = self.run_settled(DeleteCompleted::new(job)).await?;
        self.await_standby_unless(outcome == DeleteOutcome::Deleted).await?;
        Ok(outcome)
    }

    /// Retries a failed or cancelled job, and [what its failure has stopped](crate::admin::Jobs::retry). `retried` is empty if the
    /// job is in any other state. The id of a batch stands for its failed members.
    ///
    /// To request the retry in your own transaction, use [`OnJobs::tx`]:
    /// `client.retry(job).tx(&transaction).await?`.
    ///
    /// # Errors
    /// Fails on a database error.
    #[inline]
    pub fn retry(&self, job: JobId) -> OnJobs<'_, RetryFailedOutcome> {
        OnJobs::new(self, [(job, Asked::Retry)], self.retry_selected(Selection::ids([job])))
    }

    /// Retries the failed jobs of a kind, in all queues. Each gets all its attempts again. For other conditions or a preview,
    /// use [`Client::jobs`]. [Abandoned](Client::abandoned) children are skipped.
    ///
    /// # Errors
    /// Fails on an invalid kind or a database error.
    pub async fn retry_failed_by_kind(&self, kind: &str) -> Result<RetryFailedOutcome, Error> {
        self.retry_selected(Selection::all().kind(kind).state(JobState::Failed)).await
    }

    /// Retries the failed jobs of a queue, as [`Client::retry_failed_by_kind`] does for a kind. The outcome also reports how
    /// many of the queue's failures [have been pruned](RetryFailedOutcome::pruned_failed_count).
    ///
    /// # Errors
    /// Fails if the queue is not declared, or on a database error.
    pub async fn retry_failed_by_queue(&self, queue: &str) -> Result<RetryFailedOutcome, Error> {
        self.retry_selected(Selection::all().queue(queue).state(JobState::Failed)).await
    }

    async fn retry_selected(&self, selection: Selection) -> Result<RetryFailedOutcome, Error> {
        Ok(Outcomes::of(self.jobs(selection).retry()).await?.retry())
    }
}
