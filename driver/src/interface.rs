//! The traits that connect `Client` and `Worker` to a database.

use std::any::Any;
use std::pin::Pin;
use std::time::Duration;

pub use awa_connect::TextRow;
use awa_sqlgen::Sql;

use crate::checkout::Checkout;
use crate::connect::Connector;
use crate::error::{ClientError, Error};
use crate::flush::{Flush, Flushed};
use crate::listen::Notification;

/// A boxed future, which keeps these traits object-safe.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A source of connections to one database. A driver that wraps another should forward every method.
pub trait Driver: Any + Send + Sync {
    /// Borrows a pooled connection, which returns to the pool when it is dropped.
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>>;

    /// Opens a connection outside the pool, so that handlers cannot starve heartbeats or the leader
    /// election, or other calls while the pool is exhausted. Heartbeats call this on a runtime of
    /// their own. `answer_within` matters only to [watched](Connection::is_watched) connections.
    fn connect(&self, answer_within: Duration)
    -> BoxFuture<'_, Result<Box<dyn Connection>, Error>>;

    /// Opens a connection outside the pool that has executed [`Sql::listen`]. With `None`, the
    /// default, workers find jobs by polling.
    fn listen<'a>(
        &'a self,
        _sql: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns `Ok` if a commit whose wait for the synchronous standby is cancelled fails with
    /// [`ClientError::of_cancelled_wait`]. A client calls this when it finds that the server has such a standby.
    ///
    /// # Errors
    /// By default, a driver can't detect that. The client then fails with this error as the remedy.
    fn detects_cancelled_waits(&self) -> Result<(), &'static str> {
        Err("use Client::connect, or a driver that implements Driver::detects_cancelled_waits")
    }

    /// The size of the pool, if only Awa borrows from it. [`Driver::acquire`] must then limit its own wait, and
    /// report a refused connection only if the pool has no other. With `None`, the default, handlers may hold
    /// every connection, so a waiting call soon opens a connection outside the pool.
    fn exclusive_pool_size(&self) -> Option<usize> {
        None
    }

    /// The connector that opens the driver's connections, if it uses one. That connector then logs outages,
    /// and shares what it knows of failovers with a worker's direct URL.
    fn connector(&self) -> Option<&Connector> {
        None
    }

    /// Whether one of this driver's connections is known to lead through a pooler or a proxy. This affects
    /// only the advice in logs and in the doctor's findings.
    fn is_behind_pooler<'a>(
        &'a self,
        _connection: &'a mut Checkout<'_>,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async { Ok(false) })
    }

    /// Whether the database is PostgreSQL, and not a model that runs only steps.
    fn is_postgres(&self) -> bool {
        true
    }
}

/// Hints for choosing a pooled connection. A driver may ignore them.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Need {
    /// How long to wait for a busy connection before opening another.
    pub patience: Duration,
    /// Whether it will claim or poll. Such statements are expensive to plan on a new connection.
    pub is_for_claims: bool,
}

/// A connection that runs one transaction at a time.
pub trait Connection: Send {
    /// Runs part of a transaction. On PostgreSQL, call [`Flush::send`].
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>>;

    /// Sends `script`, which may have several statements, as one simple query. Returns all their rows.
    fn query<'a>(&'a mut self, script: &'a str)
    -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>>;

    /// Makes sure that the connection is closed on drop instead of reused: a call was abandoned, so
    /// a transaction may be open.
    fn discard(&mut self);

    /// The connection's era, if the driver sees every reconnection. With `None`, the default, each
    /// claim verifies that there has been no failover.
    fn era(&self) -> Option<Era> {
        None
    }

    /// Whether a connection outside the pool is still worth using. One that fails is replaced anyway.
    fn is_reusable(&self) -> bool {
        true
    }

    /// Whether the connection detects an unresponsive server itself. If not, calls time out.
    fn is_watched(&self) -> bool {
        false
    }

    /// See [`Driver::is_postgres`].
    fn is_postgres(&self) -> bool {
        true
    }
}

/// A connection that receives notifications.
pub trait Subscription: Send {
    /// Waits for the next notification, and fails if the connection is lost. Must be cancellation safe.
    fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>>;

    /// Executes `UNLISTEN *`, or [`Sql::listen`] again. Workers stop listening while notifications are frequent.
    fn set_listening(&mut self, listens: bool) -> BoxFuture<'_, Result<(), Error>>;

    /// Whether notifications were dropped since the last call.
    fn has_missed(&self) -> bool {
        false
    }
}

/// A period in which no new connection was made. An open connection spans no failover and no
/// restore, so two sessions of one era saw the same history; a new connection may lead to another
/// history, in which the sequence has gone back (`docs/internals/claim-protocol.md`, B12).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Era(u64);

impl Era {
    /// The era after the driver has made this many connections.
    #[must_use]
    pub const fn new(connections: u64) -> Self {
        Self(connections)
    }
}
