//! Has queues keep dead letters and completed jobs, and retries jobs with other args.

use awa_driver::Error;
use awa_driver::core::ask::KeepDeadLetters;
use awa_driver::core::ops::{DeadLetterFailed, DeadLetterOutcome, RetryFailed, RetryFailedOutcome};
use awa_driver::core::{Field, JobId, QueueName, UserError};
use serde::Serialize;

use crate::client::Client;

/// Operate: keep the failed jobs of a queue apart and for longer, and its completed ones, too.
impl Client {
    /// Turns dead-letter storage on or off for `queue`.
    ///
    /// When it is on, permanently failed jobs are stored outside the job ring for
    /// [`Maintenance::dead_letter_retention`](crate::Maintenance::dead_letter_retention). They are
    /// still ordinary `failed` jobs for counting, listing, retrying and discarding.
    ///
    /// Use this for queues with many failures, which would otherwise be copied each time their slot
    /// is pruned. Existing failures, and any that workers of release `3714838` write to the job
    /// ring, move to dead-letter storage when their slot is pruned.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn keep_dead_letters(&self, queue: &str, on: bool) -> Result<(), Error> {
        self.keep(queue, on, false).await
    }

    /// Turns long-term retention of completed jobs on or off for `queue`, for audits or for looking
    /// up old jobs.
    ///
    /// When it is on, completed jobs and their args are retained as long as dead letters, instead
    /// of for about [`Maintenance::completed_retention`](crate::Maintenance::completed_retention).
    /// They are counted, listed, loaded and deleted as usual. Turning this on also turns on dead
    /// letters; turning it off leaves dead letters on.
    ///
    /// Each job is copied once, about a day after it completes. Excluding args, that costs about 10
    /// µs of server time, 320 bytes of WAL and 200 bytes of disk per job. At 100 jobs per second,
    /// 14 days hold 120 million jobs; for much higher rates, have handlers write to your own table
    /// ([`Attempt::begin`](crate::Attempt::begin)). A maintenance leader running release `3714838`
    /// ignores this setting.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn keep_completed(&self, queue: &str, on: bool) -> Result<(), Error> {
        self.keep(queue, on, true).await
    }

    async fn keep(&self, queue: &str, on: bool, completed: bool) -> Result<(), Error> {
        let queue = QueueName::existing(queue)?;
        self.lanes(&queue).await?;
        self.run_settled(KeepDeadLetters { queue, on, completed }).await
    }

    /// Moves failed jobs to the dead letters, whether or not their queue
    /// [keeps them](Client::keep_dead_letters). Jobs in any other state are left alone.
    ///
    /// The jobs stay `failed` and the counts don't change. From now on, they are retained for
    /// [`Maintenance::dead_letter_retention`](crate::Maintenance::dead_letter_retention), counted
    /// from their failure. The call is idempotent. [`Client::dead_letter_failed`] takes a filter.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn dead_letter(&self, jobs: &[JobId]) -> Result<DeadLetterOutcome, Error> {
        self.run_dead_letter(DeadLetterFailed::jobs(jobs.to_vec()), &mut |_| ()).await
    }

    pub(super) async fn run_dead_letter(
        &self,
        first: DeadLetterFailed,
        on_progress: &mut (dyn FnMut(u64) + Send),
    ) -> Result<DeadLetterOutcome, Error> {
        let (mut all, mut next) = (DeadLetterOutcome::default(), Some(first));
        while let Some(page) = next {
            let done;
            (done, next) = self.run_settled(page).await?;
            all.moved.extend(done.moved);
            all.matched += done.matched;
            on_progress(all.matched.unsigned_abs());
        }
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
}
