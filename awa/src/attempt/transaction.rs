//! Transactions in which a handler stores its own rows together with the end of its attempt.

use std::fmt;
use std::ops::{Deref, DerefMut};

use awa_driver::core::attempt::OwnEnd;
use awa_driver::core::ops::{CommitAttempt, EnqueueOutcome};
use awa_driver::core::{JobId, UserError};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Begin, Begun, Error};

use super::context::{Attempt, Shared};
use crate::client::Client;
use crate::job::Job;

impl Attempt {
    /// Begins a transaction whose [`commit`](AttemptTransaction::commit) atomically stores the
    /// handler's own writes, any follow-up jobs, and the job's completion.
    ///
    /// Pass `&mut connection` for tokio-postgres, `&mut **connection` for deadpool-postgres, or
    /// `awa_sqlx::Sqlx(&pool)` or `Sqlx(&mut connection)` for `sqlx`. The connection must be to the
    /// job's database, and its role needs `worker` privileges ([`crate::grants_script`]). The
    /// transaction is READ COMMITTED and keeps the connection's settings.
    ///
    /// ```no_run
    /// # fn register(worker: awa::Worker, url: &'static str) -> awa::Worker {
    /// worker.handler_of("pay", move |attempt, order: i64| async move {
    ///     let mut postgres = awa::connect(url).await?; // or a connection of your pool
    ///     let mut transaction = attempt.begin(&mut postgres).await?;
    ///     transaction.execute("update orders set is_paid = true where id = $1", &[&order]).await?;
    ///     transaction.enqueue(awa::Job::new("send_receipt", &order)).await?;
    ///     transaction.commit().await?;
    ///     Ok(())
    /// })
    /// # }
    /// ```
    ///
    /// If handlers reuse a tokio-postgres connection, keep an [`awa::Prepared`](crate::Prepared)
    /// with it and pass `(&mut connection, &mut prepared)`. Awa's statements are then planned once
    /// per connection, which saves most of their cost. This does not work behind a transaction
    /// pooler.
    ///
    /// # Errors
    /// Fails on a database error, if the connection is already in a transaction, or if only one
    /// of the connection and the worker's client is in memory.
    pub async fn begin<C: Begin>(
        &self,
        connection: C,
    ) -> Result<AttemptTransaction<C::Transaction>, Error> {
        if self.shared().own_end() == OwnEnd::Dropped {
            // The handler tries again: the last transaction counts.
            self.shared().note(OwnEnd::None);
        }
        let mut transaction = connection.begin().await?;
        self.client().embedded().admit(&mut transaction.executor())?;
        let undecided = Undecided { attempt: self.clone(), is_rolled_back: false };
        Ok(AttemptTransaction { transaction, undecided })
    }
}

/// A handler's transaction that also completes its job. See [`Attempt::begin`].
///
/// Use it like your client library's own transaction: `transaction.execute(..)` with
/// tokio-postgres, or `query.execute(&mut *transaction)` with `sqlx`. Dropping it rolls it back and
/// fails the attempt, even if the handler returns `Ok`, because the handler's writes would be
/// missing. To succeed without them, call [`AttemptTransaction::rollback`].
///
/// Do not execute `COMMIT` or `ROLLBACK` as SQL. That would separate your writes from the job's
/// completion, so the server closes the connection at [`AttemptTransaction::commit`].
#[must_use = "it is rolled back unless it is committed"]
pub struct AttemptTransaction<T> {
    transaction: T,
    undecided: Undecided,
}

/// Remembers that a transaction ended without its handler's rows.
struct Undecided {
    attempt: Attempt,
    /// The handler wanted it so.
    is_rolled_back: bool,
}

impl Undecided {
    fn client(&self) -> &Client {
        self.attempt.client()
    }
}

impl Drop for Undecided {
    fn drop(&mut self) {
        let shared = self.attempt.shared();
        if !self.is_rolled_back && shared.own_end() == OwnEnd::None {
            shared.note(OwnEnd::Dropped);
        }
    }
}

impl<T: Begun> Deref for AttemptTransaction<T> {
    type Target = T::Client;

    fn deref(&self) -> &T::Client {
        self.transaction.client()
    }
}

impl<T: Begun> DerefMut for AttemptTransaction<T> {
    fn deref_mut(&mut self) -> &mut T::Client {
        self.transaction.client_mut()
    }
}

impl<T> fmt::Debug for AttemptTransaction<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AttemptTransaction").field("job", &self.undecided.attempt.job()).finish()
    }
}

impl<T: Begun> AttemptTransaction<T> {
    /// Enqueues a follow-up job, which exists once the transaction commits. See
    /// [`Client::enqueue`].
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. Also fails if the job has a unique key that the current job
    /// still holds; use [`Until::Started`](crate::Until::Started) for jobs that re-enqueue their
    /// own key.
    pub async fn enqueue(&mut self, job: impl Into<Job>) -> Result<JobId, Error> {
        let id = self.undecided.client().enqueue(job).tx(self.transaction.executor()).await?;
        self.check_own_key(&[id])?;
        Ok(id)
    }

    /// Enqueues several follow-up jobs.
    ///
    /// # Errors
    /// See [`AttemptTransaction::enqueue`].
    pub async fn enqueue_many<J: Into<Job>>(
        &mut self,
        jobs: impl IntoIterator<Item = J>,
    ) -> Result<Vec<JobId>, Error> {
        let ids =
            self.undecided.client().enqueue_many(jobs).tx(self.transaction.executor()).await?;
        self.check_own_key(&ids)?;
        Ok(ids)
    }

    /// Enqueues follow-up jobs with unique keys and reports which are new, like
    /// [`Client::enqueue_keyed`].
    ///
    /// # Errors
    /// See [`Client::enqueue_keyed`] and [`AttemptTransaction::enqueue`].
    pub async fn enqueue_keyed<J: Into<Job>>(
        &mut self,
        jobs: impl IntoIterator<Item = J>,
    ) -> Result<Vec<EnqueueOutcome>, Error> {
        let outcomes =
            self.undecided.client().enqueue_keyed(jobs).tx(self.transaction.executor()).await?;
        self.check_own_key(&outcomes.iter().map(|outcome| outcome.id()).collect::<Vec<_>>())?;
        Ok(outcomes)
    }

    /// Refuses jobs that exist because the handler's own job, which ends now, has their key.
    fn check_own_key(&self, ids: &[JobId]) -> Result<(), UserError> {
        let job = self.undecided.attempt.job();
        if ids.contains(&job) { Err(UserError::OwnKey { job }) } else { Ok(()) }
    }

    /// Rolls back. The handler's return value then determines the attempt's outcome.
    ///
    /// # Errors
    /// Fails if the connection is lost, which also rolls the transaction back.
    pub async fn rollback(mut self) -> Result<(), Error> {
        self.undecided.is_rolled_back = true;
        self.transaction.rollback().await
    }

    /// Commits the handler's writes and follow-up jobs, and completes the job.
    ///
    /// Deferred constraints are checked first. Jobs from the same claim cannot store their outcomes
    /// until this commit finishes, so the server closes the connection if the `COMMIT` does not
    /// arrive within 2 s. Do not block the handler's thread during this call.
    ///
    /// A successful commit ends the attempt. The handler should then return; its result is ignored,
    /// although an error is logged.
    ///
    /// # Errors
    /// See [`CommitError`].
    pub async fn commit(self) -> Result<(), CommitError> {
        let Self { mut transaction, undecided } = self;
        let attempt = &undecided.attempt;
        let shared = attempt.shared();
        let embedded = undecided.client().embedded();
        let worker = attempt.worker().id();
        let job = attempt.claimed();
        let end = CommitAttempt::new(job, Some(worker)).claimed_at(job.claimed_at);
        let end = end.leaving_logs(attempt.logs_to_store());
        let settlement = attempt.journal().settlement(job.receipt, job.payload().is_tracked());
        let settles = settlement.is_some();
        let ended = if attempt.journal().suspension().is_some() {
            Ok(Ok(false))
        } else {
            embedded.end(transaction.executor(), end.settling(settlement)).await
        };
        let error = match ended {
            Ok(Ok(true)) => {
                // If the handler is stopped now, nobody knows whether this is committed.
                shared.note(OwnEnd::Committing);
                return match transaction.commit().await {
                    Ok(()) => {
                        shared.note(OwnEnd::Committed);
                        if settles {
                            attempt.worker().wake_ups.request();
                        }
                        Ok(())
                    }
                    Err(error) if error.is_outcome_unknown() => Err(CommitError::Unknown(error)),
                    Err(error) => {
                        shared.note(OwnEnd::None);
                        Err(CommitError::Failed(error))
                    }
                };
            }
            Ok(Ok(false)) => refused(shared),
            // Another database, without Awa.
            Err(error) if error.as_user_error().is_some() => refused(shared),
            Ok(Err(refusal)) => CommitError::Failed(Error::refused("end an attempt", refusal)),
            Err(error) => CommitError::Failed(error),
        };
        if let Err(error) = transaction.rollback().await {
            tracing::debug!(%error, "rollback failed after a rejected commit");
        }
        Err(error)
    }
}

/// Notes that the attempt can't end by this transaction.
fn refused(shared: &Shared) -> CommitError {
    if shared.own_end() == OwnEnd::None {
        shared.note(OwnEnd::Refused);
    }
    CommitError::Ended
}

/// The error from [`AttemptTransaction::commit`]. Return it from the handler with `?`, or begin
/// another transaction.
#[derive(Clone, Debug)]
pub enum CommitError {
    /// The attempt had already ended, and nothing was stored.
    ///
    /// It passed its deadline, was force-cancelled, was ended or suspended by the handler itself, was lost in a
    /// failover, or its worker stopped sending heartbeats. The job may run again, or may already
    /// have done so. This error also occurs if the connection is to a different database; the job
    /// is then retried even if the handler returns `Ok`.
    Ended,
    /// `COMMIT` was cancelled or lost its connection, so either everything or nothing was stored.
    ///
    /// If nothing was stored, the attempt fails even if the handler returns `Ok`. To find out
    /// immediately, repeat the work in a new transaction: its commit returns [`CommitError::Ended`]
    /// if the first one succeeded.
    Unknown(Error),
    /// Nothing was stored, for example because a deferred constraint was violated. The attempt
    /// continues.
    Failed(Error),
}

impl fmt::Display for CommitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ended => f.write_str(
                "nothing was stored: the attempt had ended already, so return from the handler; or the connection leads to another database than the job's: use that one",
            ),
            Self::Unknown(error) if error.sqlstate() == Some(&SqlState::QUERY_CANCELED) => f.write_str(
                "COMMIT was cancelled: the handler's rows and the success of its job are either both stored, or neither is",
            ),
            Self::Unknown(_) => f.write_str(
                "the connection was lost at COMMIT: either all is stored, the handler's rows and the success of its job, or nothing",
            ),
            Self::Failed(error) if error.sqlstate() == Some(&SqlState::ADMIN_SHUTDOWN) => f.write_str(
                "the success of the job was not stored, because the server closed the connection: if the handler sent COMMIT or ROLLBACK as text, call commit() or rollback() instead",
            ),
            Self::Failed(_) => f.write_str(
                "nothing was stored, neither the handler's rows nor the success of its job",
            ),
        }
    }
}

impl std::error::Error for CommitError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Ended => None,
            Self::Unknown(error) | Self::Failed(error) => Some(error),
        }
    }
}
