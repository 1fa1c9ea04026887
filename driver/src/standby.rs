//! Finds out whether commits wait for a synchronous standby, so that only such servers pay for detecting cancelled waits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_core::Reply;
use awa_sqlgen::Sql;
use tokio::time::Instant;

use crate::checkout::Checkout;
use crate::error::{ClientError, Error};
use crate::executor::Executor;
use crate::flush::{Close, Flush, Flushed};
use crate::interface::{BoxFuture, Connection, Driver, Era, TextRow};

static HAS_STANDBY: AtomicBool = AtomicBool::new(false);

/// A standby can become synchronous at any time, so a [`Recheck`] is due this often.
const RECHECK_AFTER: Duration = Duration::from_secs(30);
const CHECKING: &str = "check for a synchronous standby";

/// Whether any client of this process has found a synchronous standby. Intended for `awa-sqlx`, whose adapter has no client.
#[must_use]
pub fn has_standby() -> bool {
    HAS_STANDBY.load(Ordering::Relaxed)
}

/// Keeps [`has_standby`] up to date for a client that uses only its callers' connections.
#[derive(Debug)]
pub(crate) struct Recheck(Mutex<Instant>);

impl Recheck {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(Instant::now()))
    }

    fn checked_at(&self) -> MutexGuard<'_, Instant> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Only the sqlx adapter needs to know, and it does not pipeline.
    pub(crate) async fn run_if_due(&self, on: &mut impl Executor) -> Result<(), Error> {
        if on.pipelines() || has_standby() || self.checked_at().elapsed() < RECHECK_AFTER {
            return Ok(());
        }
        let rows = on.send_script(Sql::find_standby()).await;
        let rows = rows.map_err(|error| Error::postgres(CHECKING, error))?;
        // This caller's `synchronous_commit` says nothing about the others.
        HAS_STANDBY.fetch_or(rows.first().is_some_and(|row| row.is_true(2)), Ordering::Relaxed);
        *self.checked_at() = Instant::now();
        Ok(())
    }
}

/// The settings of a session that matter to cancelled waits.
#[derive(Clone, Copy, Debug)]
pub struct Replication {
    /// Whether commits wait for a synchronous standby.
    pub has_standby: bool,
    /// Whether `client_min_messages` hides the warning of a cancelled wait.
    pub hides_warnings: bool,
}

impl Checkout<'_> {
    /// Checks whether commits wait for a synchronous standby. Fails if `driver` would then miss a cancelled wait.
    #[doc(hidden)]
    pub async fn find_standby(&mut self, driver: &dyn Driver) -> Result<Replication, Error> {
        let rows = self.query(CHECKING, Sql::find_standby()).await?;
        let is_true = |column| rows.first().is_some_and(|row| row.is_true(column));
        let found = Replication { has_standby: is_true(0), hides_warnings: is_true(1) };
        if !found.has_standby {
            return Ok(found);
        }
        HAS_STANDBY.store(true, Ordering::Relaxed);
        driver.detects_cancelled_waits().map_err(Error::undetected_waits)?;
        if found.hides_warnings {
            tracing::error!(
                remedy = "set client_min_messages = warning for Awa's role",
                "client_min_messages hides cancelled waits for the synchronous standby, so each commit takes extra round trips to detect them"
            );
        }
        Ok(found)
    }
}

/// Makes a connection enable warnings before it commits a change. The setting ends with the transaction, because
/// the session may be shared with the application, or with other clients of a pooler.
#[must_use]
pub fn showing_warnings<'a>(connection: Box<dyn Connection + 'a>) -> Box<dyn Connection + 'a> {
    Box::new(ShowingWarnings(connection))
}

struct ShowingWarnings<'a>(Box<dyn Connection + 'a>);

impl ShowingWarnings<'_> {
    async fn commit(&mut self, flush: Flush<'_>) -> Result<Flushed, Error> {
        let mut replies = Vec::new();
        if !flush.steps.is_empty() {
            let flushed = self.0.flush(Flush { close: Close::Later, ..flush }).await?;
            if matches!(flushed.replies.last(), Some(Reply::Refused(_))) {
                return Ok(flushed);
            }
            replies = flushed.replies;
        }
        let shown = self.0.query(Sql::show_warnings()).await;
        shown.map_err(|error| Error::postgres("enable warnings", error))?;
        let committed = self.0.flush(Flush { steps: &[], begins: false, ..flush }).await?;
        Ok(Flushed::new(replies, committed.is_open))
    }
}

#[warn(clippy::missing_trait_methods)]
impl Connection for ShowingWarnings<'_> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        if flush.commits_writes() { Box::pin(self.commit(flush)) } else { self.0.flush(flush) }
    }

    fn query<'a>(
        &'a mut self,
        script: &'a str,
    ) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        self.0.query(script)
    }

    fn discard(&mut self) {
        self.0.discard();
    }

    fn era(&self) -> Option<Era> {
        self.0.era()
    }

    fn is_reusable(&self) -> bool {
        self.0.is_reusable()
    }

    fn is_watched(&self) -> bool {
        self.0.is_watched()
    }

    fn is_postgres(&self) -> bool {
        self.0.is_postgres()
    }
}
