//! Runs operations and queries on a connection of any driver.

use std::sync::Arc;
use std::time::Duration;

use awa_core::ops::{End, Ended, Leading, Lost, Stop};
use awa_core::{Fault, Operation, Refusal, Reply, Step, Transaction, UserError};
use awa_sqlgen::Sql;
use tokio::time::timeout;

use crate::any_operation::{AnyOperation, OperationCell};
use crate::error::{ClientError, Error};
use crate::flush::{Close, Flush, Flushed, Shortcuts};
use crate::interface::{BoxFuture, Connection, Era, TextRow};
use crate::leadership::Leader;

/// How long an unwatched connection may take to respond, as multiples of `answer_within`: usually,
/// and for work on a whole slot.
const PATIENCE: u32 = 5;
const LONG_PATIENCE: u32 = 180;
/// The slowest upload that is not mistaken for a lost connection.
const UPLOAD_BYTES_PER_S: usize = 100 << 10;

pub(crate) type Ran<O> = Result<Result<<O as Operation>::Outcome, Refusal>, Error>;

/// The kind of transaction that an operation runs in.
#[derive(Clone, Copy, Debug)]
pub enum RunAs {
    /// See [`Checkout::run`].
    Plain,
    /// See [`Checkout::run_read_only`].
    ReadOnly,
    /// See [`Checkout::run_leading`].
    Leading(Leader),
}

/// A connection in use for one installation. If a call is dropped, the connection is discarded.
pub struct Checkout<'a> {
    connection: Box<dyn Connection + 'a>,
    sql: Sql,
    pub(crate) answer_within: Duration,
    /// Whether a statement may be running, or a transaction be open.
    is_busy: bool,
    needs_writable: bool,
    shortcuts: Option<Arc<Shortcuts>>,
}

impl<'a> Checkout<'a> {
    /// Uses `connection` for the installation of `sql`. Timeouts are multiples of `answer_within`.
    #[must_use]
    pub fn new(connection: Box<dyn Connection + 'a>, sql: &Sql, answer_within: Duration) -> Self {
        Self {
            connection,
            sql: sql.clone(),
            answer_within,
            is_busy: false,
            needs_writable: false,
            shortcuts: None,
        }
    }

    /// Shares what it learns with other checkouts of the same driver and installation.
    #[doc(hidden)]
    pub fn share(&mut self, shortcuts: &Arc<Shortcuts>) {
        self.shortcuts = Some(Arc::clone(shortcuts));
    }

    /// Makes even operations that write nothing fail on a read-only server, for callers that act on what they read.
    #[doc(hidden)]
    pub const fn require_writable(&mut self) {
        self.needs_writable = true;
    }

    /// The installation's statements.
    #[must_use]
    pub fn sql(&self) -> &Sql {
        &self.sql
    }

    /// See [`Connection::era`].
    #[must_use]
    pub fn era(&self) -> Option<Era> {
        self.connection.era()
    }

    /// Whether the last call ended cleanly and the connection is not known to be lost.
    #[must_use]
    pub fn is_reusable(&self) -> bool {
        !self.is_busy && self.connection.is_reusable()
    }

    /// Runs an operation in its own transaction. After a refusal it was rolled back and can be retried.
    ///
    /// # Errors
    /// Nothing has changed, unless [`Error::is_outcome_unknown`]. A heartbeat, a promotion or a group of workflow steps
    /// may also have been stored if its BEGIN was cancelled; these are safe to repeat.
    pub async fn run<O: Operation>(&mut self, operation: O) -> Ran<O> {
        self.drive(operation, RunAs::Plain).await
    }

    /// Like [`Checkout::run`], if `leader` holds the lease when the transaction begins.
    ///
    /// # Errors
    /// Also fails with [`Error::is_not_leading`].
    pub async fn run_leading<O: Operation>(&mut self, leader: Leader, operation: O) -> Ran<O> {
        self.drive(operation, RunAs::Leading(leader)).await
    }

    /// Like [`Checkout::run`], in a `READ ONLY` transaction.
    ///
    /// # Errors
    /// Also fails if the operation writes.
    pub async fn run_read_only<O: Operation>(&mut self, operation: O) -> Ran<O> {
        self.drive(operation, RunAs::ReadOnly).await
    }

    /// Like [`Checkout::run`], but a refusal is an error.
    pub(crate) async fn run_once<O: Operation>(
        &mut self,
        operation: O,
    ) -> Result<O::Outcome, Error> {
        self.run(operation).await?.map_err(|refusal| Error::refused("run an operation", refusal))
    }

    async fn drive<O: Operation>(&mut self, operation: O, run_as: RunAs) -> Ran<O> {
        let mut cell = OperationCell::once(operation);
        let ran = self.run_any(cell.any(), run_as).await;
        cell.ran(ran)
    }

    /// The one runner of all operations.
    #[doc(hidden)]
    pub fn run_any<'x>(
        &'x mut self,
        operation: AnyOperation<'x>,
        run_as: RunAs,
    ) -> BoxFuture<'x, Result<Result<(), Refusal>, Error>> {
        Box::pin(async move {
            match run_as {
                RunAs::Plain => self.transact(operation, false).await,
                RunAs::ReadOnly => self.transact(operation, true).await,
                RunAs::Leading(leader) => {
                    let ran = self.transact(Leading::new(leader.0, operation), false).await?;
                    ran.transpose().ok_or_else(Error::not_leading)
                }
            }
        })
    }

    async fn transact<O: Operation>(&mut self, operation: O, is_read_only: bool) -> Ran<O> {
        let mut running = Running::new(self, is_read_only)?;
        let ended = operation.run(&mut running).await;
        let at = running.close(ended.is_ok()).await?;
        outcome(ended, &at)
    }

    /// Sends a script of queries that are not steps, and returns their rows. Rolls back after an error.
    ///
    /// # Errors
    /// Fails on a database error, or if the database is in memory.
    pub async fn query(&mut self, doing: &str, script: &str) -> Result<Vec<TextRow>, Error> {
        if !self.is_postgres() {
            return Err(UserError::InMemory.into());
        }
        self.begin_call()?;
        let rows = self.send_query(script).await;
        self.is_busy = match &rows {
            Ok(_) => false,
            Err(error) if error.server().is_none() => true,
            Err(_) => self.send_query("rollback").await.is_err(),
        };
        rows.map_err(|error| Error::postgres(doing, error))
    }

    pub(crate) fn is_postgres(&self) -> bool {
        self.connection.is_postgres()
    }

    async fn send_query(&mut self, script: &str) -> Result<Vec<TextRow>, ClientError> {
        let limit = self.limit(false, 0);
        within(limit, self.connection.query(script)).await?
    }

    fn begin_call(&mut self) -> Result<(), Error> {
        if std::mem::replace(&mut self.is_busy, true) {
            let lost = ClientError::of_client(true, "its previous call did not finish");
            return Err(Error::postgres("use a connection", lost));
        }
        Ok(())
    }

    fn limit(&self, is_long: bool, upload_bytes: usize) -> Option<Duration> {
        // A time too long to represent means no limit.
        let patience =
            self.answer_within.checked_mul(if is_long { LONG_PATIENCE } else { PATIENCE })?;
        let upload = Duration::from_secs((upload_bytes / UPLOAD_BYTES_PER_S) as u64);
        patience.checked_add(upload).filter(|_| !self.connection.is_watched())
    }
}

impl Drop for Checkout<'_> {
    fn drop(&mut self) {
        if self.is_busy {
            self.connection.discard();
        }
    }
}

async fn within<T>(
    limit: Option<Duration>,
    exchange: impl Future<Output = T>,
) -> Result<T, ClientError> {
    let Some(limit) = limit else { return Ok(exchange.await) };
    let silent = |_| ClientError::of_client(true, format!("no response within {limit:?}"));
    timeout(limit, exchange).await.map_err(silent)
}

/// The transaction of an operation.
struct Running<'a, 'c> {
    checkout: &'a mut Checkout<'c>,
    traits: crate::flush::Traits,
    has_begun: bool,
    is_open: bool,
    /// The last step that was sent.
    at: String,
    error: Option<Error>,
    /// Whether an exchange was abandoned or a COPY failed, so that nothing more can be sent.
    is_unusable: bool,
    /// Whether a lock was not granted in time.
    has_timed_out: bool,
}

impl<'a, 'c> Running<'a, 'c> {
    fn new(checkout: &'a mut Checkout<'c>, is_read_only: bool) -> Result<Self, Error> {
        checkout.begin_call()?;
        let mut traits = crate::flush::Traits::new(is_read_only);
        traits.needs_writable = checkout.needs_writable;
        let at = String::from("begin");
        let (has_begun, is_open, is_unusable, has_timed_out) = (false, false, false, false);
        Ok(Self {
            checkout,
            traits,
            has_begun,
            is_open,
            at,
            error: None,
            is_unusable,
            has_timed_out,
        })
    }

    async fn send(&mut self, steps: &[Step], close: Close) -> Result<Vec<Reply>, Error> {
        self.traits.note(steps);
        let begins = !std::mem::replace(&mut self.has_begun, true);
        let upload_bytes = steps.iter().map(Step::upload_bytes).sum();
        let limit = self.checkout.limit(self.traits.is_long, upload_bytes);
        let Checkout { connection, sql, shortcuts, .. } = &mut *self.checkout;
        let shortcuts = Some(&**shortcuts.get_or_insert_default());
        let flush = Flush { sql, steps, begins, close, traits: self.traits, shortcuts };
        self.is_open = true;
        let sent = within(limit, connection.flush(flush)).await;
        // After an early error in COPY, tokio-postgres gives each response to the wrong request.
        let copies = steps.iter().any(|step| matches!(step, Step::CopyReady { .. }));
        self.is_unusable = match &sent {
            Ok(Ok(flushed)) => copies && matches!(flushed.replies.last(), Some(Reply::Refused(_))),
            Ok(Err(_)) => copies,
            Err(_) => true,
        };
        if matches!(&sent, Ok(Err(error)) if error.is_cancelled_wait()) {
            self.is_open = false;
        }
        let Flushed { replies, is_open } = sent.map_err(|silence| flush.lost(silence))??;
        self.is_open = is_open;
        self.has_timed_out |= replies.last() == Some(&Reply::Refused(Refusal::LockTimeout));
        Ok(replies)
    }

    /// Ends the transaction, and returns its last step.
    async fn close(mut self, commits: bool) -> Result<String, Error> {
        if self.error.is_none() && self.is_open && !self.is_unusable {
            let close = if commits { Close::Commit } else { Close::Rollback };
            self.error = self.send(&[], close).await.err();
        }
        // Outside a transaction this only causes a warning.
        if self.is_open
            && !self.is_unusable
            && let Err(error) = self.send(&[], Close::Rollback).await
        {
            tracing::debug!(%error, "rollback failed after an error");
        }
        // If the server has become a standby, a new connection may reach the primary.
        let is_standby =
            self.error.as_ref().is_some_and(Error::is_read_only) && !self.traits.is_read_only;
        let is_watched = self.checkout.connection.is_watched();
        self.checkout.is_busy = self.is_open || self.is_unusable || (is_standby && !is_watched);
        // A watched connection does this itself.
        if self.has_timed_out && self.traits.may_write && !is_watched && !self.checkout.is_busy {
            Box::pin(self.checkout.end_stalled(self.traits.refused())).await;
        }
        self.error.map_or(Ok(self.at), Err)
    }
}

impl Transaction for Running<'_, '_> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        if let Some(step) = steps.last() {
            self.at = step.to_string();
        }
        // A busy pooler may run a claim long after the client has given up. Its jobs would then wait for a rescue.
        let is_claim = |step: &Step| matches!(step, Step::ClaimReady { .. });
        let expires = matches!(steps.last(), Some(Step::ConfirmClaim { expires: Some(_), .. }));
        let may_be_late = self.checkout.era().is_none() && !expires;
        let commits = commits && !(may_be_late && steps.iter().any(is_claim));
        tracing::trace!(commits, steps = steps.len(), last = self.at, "flush");
        self.send(&steps, if commits { Close::Commit } else { Close::Later }).await.map_err(|e| {
            self.error = Some(e);
            Lost
        })
    }
}

/// The outcome of an operation whose last step was `at`.
pub(crate) fn outcome<O>(ended: Ended<O>, at: &str) -> Result<Result<O, Refusal>, Error> {
    let fault = match ended {
        Ok(outcome) | Err(End::With(outcome)) => return Ok(Ok(outcome)),
        Err(End::Stop(Stop::Refused(refusal))) => return Ok(Err(refusal)),
        Err(End::Stop(Stop::Fault(fault))) => fault,
        Err(End::Stop(Stop::Lost)) => {
            Fault::UnexpectedReply { step: at.to_owned(), reply: "nothing".to_owned() }
        }
    };
    tracing::error!(%fault, after = at, "storage invariant violated, so the operation failed; run `awa doctor`");
    Err(Error::fault(at, fault))
}

pub(crate) fn unexpected(doing: &str, reply: impl Into<String>) -> Error {
    Error::fault(doing, Fault::UnexpectedReply { step: doing.to_owned(), reply: reply.into() })
}

pub(crate) fn number<N: std::str::FromStr>(row: &TextRow, column: usize) -> Result<N, Error> {
    let text = row.get(column).unwrap_or_default();
    text.parse().map_err(|_| unexpected("read a row", format!("{text:?} is not a number")))
}
