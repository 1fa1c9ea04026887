//! Enqueues jobs. Every call builds a validated `request`, which `send` assigns to lanes, stores and
//! announces.

mod own_key;
mod pending;
pub(crate) mod request;
pub(crate) mod send;

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{FindHolders, FreeKeys};
use awa_driver::core::ops::{CancelOutcome, EnqueueOutcome};
use awa_driver::core::spare::twin;
use awa_driver::core::{Field, JobId, Kind, QueueName, UserError};
pub use pending::Enqueue;
use request::Untracked;
use send::Sender;

use crate::client::Client;
use crate::job::Job;
use crate::job::digest::key_digest;

/// # Enqueueing jobs
///
/// See also [`Client::track`] and [`Client::batch`].
impl Client {
    /// Enqueues a job and notifies workers. `job` is a [`Job`] or any [`JobArgs`](crate::JobArgs)
    /// type. The job is committed when the future resolves. To enqueue in your own transaction, use
    /// [`Enqueue::tx`].
    ///
    /// Concurrent calls on a client and its clones share transactions, which makes them several
    /// times cheaper. Each call gets its own result, and no call is delayed to fill a batch. A
    /// unique key that an open transaction holds can delay calls with other keys, once and briefly.
    ///
    /// If another job holds the same unique key ([`Job::key`]), nothing is stored and that job's id
    /// is returned. Use [`Client::enqueue_keyed`] to distinguish the two cases.
    ///
    /// A running job can still hold its key. If its handler enqueues that key with other args, for example for the
    /// next page, the call fails with [`UserError::OwnKey`]. Put the page in the key, or continue
    /// in the same job with [`Attempt::set_checkpoint`](crate::Attempt::set_checkpoint) and
    /// [`Failure::snooze`](crate::Failure::snooze).
    ///
    /// If the future is dropped early, for example by a timeout, the job may or may not be
    /// enqueued.
    ///
    /// # Errors
    /// Fails if the job is invalid or its queue is not declared. See also
    /// [`Error::is_outcome_unknown`].
    pub fn enqueue(&self, job: impl Into<Job>) -> Enqueue<'_, JobId> {
        // One job has one outcome: the operation has checked that.
        Enqueue::new(self, [job], |outcomes| match outcomes.first() {
            Some(outcome) => Ok(outcome.id()),
            None => Err(UserError::Empty { field: Field::Jobs }),
        })
    }

    /// Enqueues jobs atomically and returns their ids in input order. Jobs in the same lane are
    /// claimed in that order. A batch of up to 16 small, immediately due jobs may share a
    /// transaction with other calls. Unique keys work as in [`Client::enqueue`].
    ///
    /// # Errors
    /// See [`Client::enqueue`].
    pub fn enqueue_many<J: Into<Job>>(
        &self,
        jobs: impl IntoIterator<Item = J>,
    ) -> Enqueue<'_, Vec<JobId>> {
        let ids = |outcomes: Vec<EnqueueOutcome>| {
            Ok(outcomes.into_iter().map(EnqueueOutcome::id).collect())
        };
        Enqueue::new(self, jobs, ids)
    }

    /// Enqueues the jobs whose unique keys ([`Job::key`]) are free, and reports for each job
    /// whether it is new or which job holds its key. The new jobs are stored atomically. If several
    /// jobs in the call share a key and a [period](crate::Until::For), the first is enqueued.
    ///
    /// If another open transaction is enqueuing the same key, this call waits up to 10 s for it to
    /// end. Different keys never block each other.
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. A timeout on a key is reported by [`Error::as_refusal`].
    ///
    /// # In your own transaction
    /// The transaction ([`Enqueue::tx`]) must be READ COMMITTED. Keep it short: it blocks other
    /// producers of the same new keys, each for up to 5 s. With
    /// [`Until::Started`](crate::Until::Started) and [`Until::InTurn`](crate::Until::InTurn), an
    /// attempt of the key starts after you commit, so a handler sees your changes. With other modes,
    /// a job that already exists may run before the commit.
    ///
    /// The call is one statement, so it is also atomic on a connection with no open transaction.
    ///
    /// At a stricter isolation level, the call does nothing and fails with [`Error::as_isolation`].
    /// After a 5 s wait for a key, or a deadlock, it fails with [`Error::as_refusal`]; roll back
    /// and retry.
    pub fn enqueue_keyed<J: Into<Job>>(
        &self,
        jobs: impl IntoIterator<Item = J>,
    ) -> Enqueue<'_, Vec<EnqueueOutcome>> {
        Enqueue::new(self, jobs, Ok).keyed(None)
    }

    /// Like [`Client::enqueue_keyed`], but idempotent for `token`.
    ///
    /// For 24 hours, repeating the call enqueues nothing and returns the original ids as
    /// [`EnqueueOutcome::Repeated`]. This makes it safe to retry after
    /// [`Error::is_outcome_unknown`]. Retry until a call succeeds: a failed retry does not show
    /// whether the first call committed.
    ///
    /// The SQL function `awa.enqueue_once` does the same for one job. A call can be repeated across
    /// Rust and SQL, unless its args contain numbers in exponent notation, such as floats from 1e16
    /// up. That case enqueues nothing and fails with
    /// [`UserError::TokenReused`](crate::UserError::TokenReused).
    ///
    /// ```no_run
    /// # async fn bill(client: awa::Client, order: u64) -> Result<(), Box<dyn std::error::Error>> {
    /// let token = format!("bill order {order}"); // or random, if only this process retries
    /// let jobs = vec![awa::Job::new("bill", &order), awa::Job::new("pack", &order)];
    /// let outcomes = loop {
    ///     match client.enqueue_once(&token, jobs.clone()).await {
    ///         Err(error) if error.is_connection() || error.as_refusal().is_some() => {
    ///             tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    ///         }
    ///         result => break result?,
    ///     }
    /// };
    /// # let _ = outcomes;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Same as [`Client::enqueue_keyed`]. Fails with
    /// [`UserError::TokenReused`](crate::UserError::TokenReused) if the token was used for jobs
    /// with different kinds, queues, args or unique keys. Also fails if `jobs` is empty, or if the
    /// token is empty, exceeds 1,000 bytes or contains a control character.
    ///
    /// # In your own transaction
    /// If your `COMMIT` is not acknowledged, repeat the whole transaction with this call first.
    /// [`EnqueueOutcome::Repeated`] means that the original transaction committed, so skip your other
    /// writes and commit. Unlike a rollback, that waits until a synchronous standby has the original.
    pub fn enqueue_once<J: Into<Job>>(
        &self,
        token: &str,
        jobs: impl IntoIterator<Item = J>,
    ) -> Enqueue<'_, Vec<EnqueueOutcome>> {
        Enqueue::new(self, jobs, Ok).keyed(Some(token))
    }

    /// Bulk-loads immediately due jobs with `COPY`. Returns the number of jobs, not their ids.
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. Also rejects jobs that have a run time or a unique key, which
    /// need [`Client::enqueue_many`].
    pub async fn copy(&self, jobs: Vec<Job>) -> Result<u64, Error> {
        Sender::alone(self).copy(Untracked::new(self, jobs)?).await
    }

    /// Finds the newest job of `kind` with this unique key, if that job still holds the key or is
    /// running. If there is none, finds the key's shared [spare job](crate::Until#started-and-inturn), or the
    /// job of its next [period](crate::Until::For).
    ///
    /// # Errors
    /// Fails if the kind is empty or too long.
    pub async fn find_by_key(&self, kind: &str, key: &str) -> Result<Option<JobId>, Error> {
        Ok(self.holders_of_key(kind, key).await?.first().copied())
    }

    /// The key's holder, followed by its shared spare or the jobs of its later periods.
    pub(crate) async fn holders_of_key(&self, kind: &str, key: &str) -> Result<Vec<JobId>, Error> {
        let key = key_digest(&Kind::existing(kind)?, key);
        let mut holders = self.run_settled(FindHolders { keys: vec![key, twin(key)] }).await?;
        holders.sort_by_key(|(held, _)| *held != key);
        // A retried spare can hold both, and the job of the current period has two rows.
        holders.dedup_by_key(|(_, job)| *job);
        Ok(holders.into_iter().map(|(_, job)| job).collect())
    }

    /// Cancels the job that [`Client::find_by_key`] finds and the key's other unfinished jobs: its
    /// [spares](crate::Until#started-and-inturn), jobs that have given up the key, and those of later periods. Returns
    /// the first job's outcome, or that of a job which may still run. Returns `None` if the key has no job.
    ///
    /// Only holders are indexed. So if the key has no holder, or is `Started` or `InTurn`, this reads all unfinished jobs.
    ///
    /// # Errors
    /// See [`Client::find_by_key`] and [`Client::cancel`]. Also fails if the key is empty or too long.
    pub async fn cancel_by_key(
        &self,
        kind: &str,
        key: &str,
        grace: Duration,
    ) -> Result<Option<(JobId, CancelOutcome)>, Error> {
        let jobs = self.jobs_of_key(kind, key).await?;
        let Some(job) = jobs.first() else {
            self.await_standby().await?;
            return Ok(None);
        };
        let mut outcomes = self.cancel(&jobs, grace).await?;
        let may_run = |job: &&JobId| {
            matches!(outcomes.get(job), Some(CancelOutcome::Running | CancelOutcome::KeptMoving))
        };
        let reported = jobs.iter().find(may_run).unwrap_or(job);
        Ok(outcomes.remove_entry(reported))
    }

    /// Releases a unique key held with [`Until::For`](crate::Until::For) or
    /// [`Until::Forever`](crate::Until::Forever). The key becomes free as soon as its job has
    /// finished. Returns that job, or `None` if the key is not held in either mode. Later periods are
    /// released too.
    ///
    /// # Errors
    /// Same as [`Client::find_by_key`]. Fails with [`Error::as_refusal`] if another open
    /// transaction is enqueuing the key.
    pub async fn free_key(&self, kind: &str, key: &str) -> Result<Option<JobId>, Error> {
        let keys = vec![key_digest(&Kind::existing(kind)?, key)];
        let freed = self.run_settled(FreeKeys { keys }).await?;
        self.await_standby_unless(!freed.is_empty()).await?;
        Ok(freed.first().map(|(_, job)| *job))
    }

    /// Notifies workers that a queue has new jobs. Call it after committing a transaction that
    /// enqueued through the SQL functions.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn notify_workers(&self, queue: &str) -> Result<(), Error> {
        self.notify_queues(&[QueueName::existing(queue)?]).await
    }

    /// Like [`Client::notify_workers`], with one transaction for all queues. Intended for the `awa` command.
    #[doc(hidden)]
    pub async fn notify_queues(&self, queues: &[QueueName]) -> Result<(), Error> {
        let mut lanes = Vec::new();
        for queue in queues {
            let of_queue = self.lanes(queue).await?;
            lanes.extend(of_queue.iter().map(|l| l.lane));
        }
        self.wake(lanes);
        self.flush_notifications().await;
        Ok(())
    }

    /// Waits until workers have been notified of every committed job enqueued through this client.
    /// Call it before a short-lived process exits; otherwise workers find the jobs at their next
    /// poll, within 2 s.
    pub async fn flush_notifications(&self) {
        self.send_pending_notifications().await;
    }
}
