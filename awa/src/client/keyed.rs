//! Enqueues jobs with unique keys.

use std::time::Duration;

use awa_driver::core::ask::{FindHolders, FreeKeys};
use awa_driver::core::ops::{CancelOutcome, EnqueueKeyed, EnqueueOutcome, EnqueuedKeyed};
use awa_driver::core::{
    Field, JobId, JobKey, JobsDigest, KeyedNewJob, Kind, Refusal, UserError, check_name, limits,
};
use awa_driver::{Error, Executor};
use tokio::time::Instant;

use super::Client;
use super::enqueue::{OwnTransaction, has_lost_lanes};
use super::handed::Enqueue;
use crate::job::digest::{jobs_digest, key_digest, token_digest};
use crate::job::{Job, JobParts};

/// How long an enqueue waits for others that enqueue the same keys.
const WAIT: Duration = Duration::from_secs(10);
/// The same for one key, in a caller's transaction.
const WAIT_WITHIN_MS: u32 = 5_000;
/// Milliseconds for which one try waits for a key and keeps its connection.
const WAIT_CONNECTED_MS: u32 = 50;

/// The token of a call that may be repeated, and a digest of its jobs.
type Token = (JobKey, JobsDigest);

/// Names jobs in the error text of an enqueue that waited for too long: by the unique key and the kind, if there is only one.
fn named(token: Option<&str>, jobs: &[JobParts]) -> String {
    let mut names = Vec::from_iter(token.map(|token| format!("the token {token:?}")));
    let mut keys = jobs.iter().filter_map(JobParts::key_and_kind);
    if let Some((key, kind)) = keys.next() {
        names.push(if keys.any(|other| other != (key, kind)) {
            "several unique keys".to_owned()
        } else {
            format!("the unique key {key:?} of kind {kind:?}")
        });
    }
    names.join(" and ")
}

/// The error of an enqueue that waited for too long, or had to give way. `then`: how to go on.
fn busy(names: &str, refusal: Refusal, then: &str) -> Error {
    let why = match refusal {
        Refusal::Conflict => "it was in the way of another transaction",
        Refusal::LockTimeout | Refusal::LaneBusy | Refusal::QueuePaused => {
            "another transaction, perhaps your own, has enqueued the same and is still open"
        }
    };
    let doing = match names {
        "" => "enqueue jobs".to_owned(),
        _ => format!("enqueue jobs with {names} ({why}; {then})"),
    };
    Error::refused(doing, refusal)
}

/// Enqueue jobs with unique keys, or with a token.
impl Client {
    /// Enqueues the jobs whose unique keys ([`Job::key`]) are free, and reports for each job
    /// whether it is new or which job holds its key. The new jobs are stored atomically. If several
    /// jobs in the call share a key, the first is enqueued.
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
        Enqueue::new(self, jobs, Ok).telling_keys()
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
    /// [`EnqueueOutcome::Repeated`] means that the original transaction committed, so roll the new
    /// one back.
    pub fn enqueue_once<J: Into<Job>>(
        &self,
        token: &str,
        jobs: impl IntoIterator<Item = J>,
    ) -> Enqueue<'_, Vec<EnqueueOutcome>> {
        Enqueue::new(self, jobs, Ok).once(token)
    }

    pub(super) async fn enqueue_keyed_alone(
        &self,
        token: Option<&str>,
        jobs: Vec<JobParts>,
    ) -> Result<Vec<EnqueueOutcome>, Error> {
        let names = named(token, &jobs);
        let token = token.map(|token| token_of(token, &jobs)).transpose()?;
        let own = |jobs| self.keyed::<OwnTransaction>(token, jobs, None, WAIT_CONNECTED_MS);
        let enqueue = own(jobs.clone()).await?;
        let done = match self.run_patiently(enqueue, &names).await {
            Err(error) if has_lost_lanes(&error) => {
                self.renew_lanes().await?;
                let enqueue = own(jobs).await?;
                self.run_patiently(enqueue, &names).await?
            }
            ended => ended?,
        };
        self.wake(done.lanes);
        Ok(done.jobs)
    }

    /// Tries again while another transaction has locked a key. Between tries the connection is free, because that
    /// transaction's task may need one.
    async fn run_patiently(
        &self,
        enqueue: EnqueueKeyed,
        names: &str,
    ) -> Result<EnqueuedKeyed, Error> {
        let began = Instant::now();
        loop {
            match self.run(enqueue.clone().alone()).await? {
                Ok(done) => return Ok(done?),
                Err(refusal) if began.elapsed() >= WAIT => {
                    return Err(busy(names, refusal, "try again once it has ended"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(WAIT_CONNECTED_MS.into())).await,
            }
        }
    }

    pub(super) async fn enqueue_keyed_within(
        &self,
        transaction: &mut impl Executor,
        token: Option<&str>,
        jobs: Vec<JobParts>,
    ) -> Result<Vec<EnqueueOutcome>, Error> {
        let names = named(token, &jobs);
        let token = token.map(|token| token_of(token, &jobs)).transpose()?;
        let enqueue = self.keyed(token, jobs, Some(&mut *transaction), WAIT_WITHIN_MS).await?;
        let done = self.embedded().drive(&mut *transaction, enqueue).await;
        if done.as_ref().is_err_and(has_lost_lanes) {
            // The caller's transaction is lost. The next one uses the lanes that exist now.
            if let Err(error) = self.renew_lanes().await {
                tracing::debug!(error = %format_args!("{error:#}"), "lanes can't be looked up again");
            }
        }
        let done = done.map_err(|error| match error.as_refusal() {
            Some(refusal) => busy(&names, refusal, "roll your transaction back, and try again"),
            None => error,
        });
        let EnqueuedKeyed { jobs, lanes, xid } = done??;
        if let Some(xid) = xid {
            self.wake_on_commit(xid, lanes);
        }
        Ok(jobs)
    }

    /// Finds the newest job of `kind` with this unique key, if that job still holds the key or is
    /// running.
    ///
    /// # Errors
    /// Fails if the kind is empty or too long.
    pub async fn find_by_key(&self, kind: &str, key: &str) -> Result<Option<JobId>, Error> {
        let keys = vec![key_digest(&Kind::existing(kind)?, key)];
        let holders = self.run_settled(FindHolders { keys }).await?;
        Ok(holders.first().map(|(_, job)| *job))
    }

    /// Finds a job with [`Client::find_by_key`] and cancels it with [`Client::cancel`]. Returns
    /// `None` if there is no such job.
    ///
    /// # Errors
    /// See [`Client::find_by_key`] and [`Client::cancel`].
    pub async fn cancel_by_key(
        &self,
        kind: &str,
        key: &str,
        grace: Duration,
    ) -> Result<Option<(JobId, CancelOutcome)>, Error> {
        let Some(job) = self.find_by_key(kind, key).await? else { return Ok(None) };
        Ok(self.cancel(&[job], grace).await?.pop_first())
    }

    /// Releases a unique key held with [`Until::For`](crate::Until::For) or
    /// [`Until::Forever`](crate::Until::Forever). The key becomes free as soon as its job has
    /// finished. Returns that job, or `None` if the key is not held in either mode.
    ///
    /// # Errors
    /// Same as [`Client::find_by_key`]. Fails with [`Error::as_refusal`] if another open
    /// transaction is enqueuing the key.
    pub async fn free_key(&self, kind: &str, key: &str) -> Result<Option<JobId>, Error> {
        let keys = vec![key_digest(&Kind::existing(kind)?, key)];
        let freed = self.run_settled(FreeKeys { keys }).await?;
        Ok(freed.first().map(|(_, job)| *job))
    }

    async fn keyed<E: Executor>(
        &self,
        token: Option<Token>,
        jobs: Vec<JobParts>,
        mut within: Option<&mut E>,
        wait_ms: u32,
    ) -> Result<EnqueueKeyed, Error> {
        let clock = self.clock_for(&jobs, within.as_deref_mut()).await?;
        let mut placed = Vec::with_capacity(jobs.len());
        for job in jobs {
            let key = job.held_key()?;
            let (job, run_at) = self.place(job, clock, within.as_deref_mut()).await?;
            placed.push(KeyedNewJob { job, run_at, key });
        }
        let enqueue = EnqueueKeyed::new(placed, wait_ms)?;
        Ok(match token {
            Some((token, of)) => enqueue.once(token, of)?,
            None => enqueue,
        })
    }
}

fn token_of(token: &str, jobs: &[JobParts]) -> Result<Token, UserError> {
    check_name(token, Field::Token, limits::KEY_BYTES_MAX)?;
    Ok((token_digest(token), jobs_digest(jobs)?))
}
