//! A connection pool for one installation.

mod bypass;
mod shortage;

use std::ops::{Deref, DerefMut};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_core::limits::CONNECTIONS_MAX;
use awa_core::{Field, UserError, in_range};
use awa_sqlgen::Sql;
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::checkout::Checkout;
use crate::connect::Connector;
use crate::error::Error;
use crate::interface::{BoxFuture, Connection, Driver, Era, Need, Subscription};
use crate::listen;
use crate::session::{Exclusive, Session};
pub use shortage::Starvation;
use shortage::{Census, Shortage};

/// Maximum wait for a session while all are in use.
const FREE_WITHIN: Duration = Duration::from_secs(30);

/// How sessions are made and watched.
#[derive(Clone, Copy, Debug)]
pub struct SessionOptions {
    /// Maximum number of connections, 1 to [`CONNECTIONS_MAX`].
    pub connections: usize,
    /// Treat every connection as if it went through a transaction pooler.
    pub behind_pooler: bool,
    /// Time without an answer after which another connection asks whether the server still works on it.
    pub answer_within: Duration,
}

/// A bounded pool of sessions. Each is used by one caller at a time; a broken or interrupted one is not reused.
///
/// A connection counts against the limit from the start of connecting until the server has closed
/// it, even if its caller's future is dropped.
pub struct Sessions {
    connector: Connector,
    sql: Sql,
    options: SessionOptions,
    shared: Arc<Shared>,
    permits: Arc<Semaphore>,
    shortage: Shortage,
    starvation: Starvation,
    census: Census,
    /// Connections made outside the pool.
    dedicated: AtomicU64,
}

/// What a session is taken for. One that has served claims keeps that purpose, because each
/// connection must plan their statements.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Other,
    Claims,
}

/// State that connection attempts need after their callers have gone.
#[derive(Default)]
struct Shared {
    idle: Mutex<Vec<(Session, Purpose)>>,
    /// A session came back.
    returned: Notify,
    /// Connections made so far.
    made: AtomicU64,
}

impl Shared {
    fn idle(&self) -> MutexGuard<'_, Vec<(Session, Purpose)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn put(&self, session: Session, purpose: Purpose) {
        self.idle().push((session, purpose));
        self.returned.notify_one();
    }
}

/// `None` would mean that the semaphore was closed, which never happens.
type Permit = Option<OwnedSemaphorePermit>;

type Connecting = Pin<Box<dyn Future<Output = Result<Session, Error>> + Send>>;

/// A connection attempt that continues in the background if it is dropped. Otherwise callers with a
/// timeout shorter than the connection time would start one backend after another and use none.
struct Attempt<'a> {
    shared: &'a Arc<Shared>,
    connecting: Option<Connecting>,
    permit: &'a mut Permit,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        // A future that panicked must not be polled again.
        let Some(connecting) = self.connecting.take().filter(|_| !std::thread::panicking()) else {
            return;
        };
        let shared = Arc::clone(self.shared);
        in_background(self.permit.take(), async move {
            match connecting.await {
                Ok(session) => shared.put(session, Purpose::Other),
                Err(error) => tracing::debug!(%error, "an abandoned connection attempt failed"),
            }
        });
    }
}

/// Holds `permit` until `work` has ended. Outside a runtime, both are dropped at once.
fn in_background(permit: Permit, work: impl Future<Output = ()> + Send + 'static) {
    if let Ok(runtime) = Handle::try_current() {
        runtime.spawn(async move {
            work.await;
            drop(permit);
        });
    }
}

impl Sessions {
    /// Creates an empty pool, without connecting.
    ///
    /// # Errors
    /// The number of connections is out of range.
    pub fn new(connector: Connector, sql: Sql, options: SessionOptions) -> Result<Self, UserError> {
        // Numbers too large for `i64` become its largest, which is out of range as well.
        let asked = i64::try_from(options.connections).unwrap_or(i64::MAX);
        in_range(Field::Connections, asked, 1, CONNECTIONS_MAX.into())?;
        let permits = Arc::new(Semaphore::new(options.connections));
        let (shortage, starvation) = (Shortage::default(), Starvation::default());
        let (shared, dedicated, census) = Default::default();
        Ok(Self {
            connector,
            sql,
            options,
            shared,
            permits,
            shortage,
            starvation,
            census,
            dedicated,
        })
    }

    /// The statements of the installation.
    #[must_use]
    pub fn sql(&self) -> &Sql {
        &self.sql
    }

    /// The maximum number of connections.
    #[doc(hidden)]
    #[must_use]
    pub const fn size(&self) -> usize {
        self.options.connections
    }

    /// Makes the connections.
    #[must_use]
    pub fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Takes a session for one caller until it is dropped. Waits up to 30 s while all are in use.
    ///
    /// If others use all sessions that there are, one of theirs may come back within `patience`: it is taken then,
    /// and no connection is made. A new one costs the server a process, which plans all of its statements anew.
    ///
    /// If a new connection is refused, the caller waits for one of the pool's existing connections.
    ///
    /// # Errors
    /// No session became free in time, or a new connection was needed and failed.
    pub async fn take(&self, patience: Duration) -> Result<Taken<'_>, Error> {
        self.take_for(Purpose::Other, patience).await
    }

    async fn take_for(&self, purpose: Purpose, patience: Duration) -> Result<Taken<'_>, Error> {
        let deadline = Instant::now() + FREE_WITHIN;
        let ((mut session, served), permit) = loop {
            let permit = timeout_at(deadline, Arc::clone(&self.permits).acquire_owned()).await;
            let mut permit =
                permit.map_err(|_| Error::overdue("wait for a free connection", FREE_WITHIN))?.ok();
            if let Some(idle) = self.idle_within(purpose, patience).await {
                break (idle, permit);
            }
            let connecting = self.census.connecting();
            let grown = self.grow(&mut permit).await.inspect(|_| self.census.handle_taken());
            drop(connecting);
            match grown {
                Ok(session) => break ((session, purpose), permit),
                Err(error) if error.is_connection_refused() => {
                    self.fall_back(permit, error, deadline).await?;
                }
                Err(error) => return Err(error),
            }
        };
        self.starvation.set(false);
        session.era = session.era.map(|_| Era::new(self.shared.made.load(Ordering::Acquire)));
        Ok(Taken { home: self, session: Some(session), purpose: purpose.max(served), permit })
    }

    /// Opens a session. If the future is dropped, the attempt takes the permit with it.
    async fn grow(&self, permit: &mut Permit) -> Result<Session, Error> {
        let (connector, sql, options) = (self.connector.clone(), self.sql.clone(), self.options);
        let shared = Arc::clone(&self.shared);
        let mut attempt = Attempt { shared: &self.shared, connecting: None, permit };
        let connecting = attempt.connecting.insert(Box::pin(async move {
            let link = connector.connect().await?;
            shared.made.fetch_add(1, Ordering::AcqRel);
            Session::watched(link, connector, sql, options).await
        }));
        let connected = connecting.await;
        attempt.connecting = None;
        connected
    }

    /// An idle session, or one that comes back within `patience`.
    async fn idle_within(
        &self,
        purpose: Purpose,
        patience: Duration,
    ) -> Option<(Session, Purpose)> {
        let deadline = Instant::now() + patience;
        loop {
            // Before the look, so that no session comes back unnoticed after it.
            let mut returned = pin!(self.shared.returned.notified());
            returned.as_mut().enable();
            let idle = self.idle(purpose);
            let others = self.options.connections - self.permits.available_permits() - 1;
            if idle.is_some() || others == 0 || Instant::now() >= deadline {
                return idle;
            }
            // If the time is over, this looks once more.
            let _ = timeout_at(deadline, returned).await;
        }
    }

    /// The idle session that was last used for `purpose`, or else any. After a failover, sessions to the old server are dropped.
    fn idle(&self, purpose: Purpose) -> Option<(Session, Purpose)> {
        let mut idle = self.shared.idle();
        loop {
            let last = idle.len().checked_sub(1)?;
            let preferred = idle.iter().rposition(|(_, served)| *served == purpose);
            let (session, served) = idle.remove(preferred.unwrap_or(last));
            if session.is_reusable() {
                self.census.handle_taken();
                return Some((session, served));
            }
        }
    }
}

impl Driver for Sessions {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        let purpose = if need.is_for_claims { Purpose::Claims } else { Purpose::Other };
        Box::pin(async move {
            Ok(Box::new(Exclusive(self.take_for(purpose, need.patience).await?)) as _)
        })
    }

    fn detects_cancelled_waits(&self) -> Result<(), &'static str> {
        if self.connector().0.is_for_engine() { Ok(()) } else { Err("use Client::connect") }
    }

    fn exclusive_pool_size(&self) -> Option<usize> {
        Some(self.size())
    }

    fn connector(&self) -> Option<&Connector> {
        Some(&self.connector)
    }

    fn is_behind_pooler<'a>(
        &'a self,
        connection: &'a mut Checkout<'_>,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(std::future::ready(Ok(connection.era().is_none())))
    }

    /// At a connection limit, a spare connection of the pool makes way, and failing that the listener.
    fn connect(
        &self,
        answer_within: Duration,
    ) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(async move {
            let mut link = self.connector.connect().await;
            if link.as_ref().is_err_and(Error::may_be_connection_limit) && self.close_spare().await
            {
                link = self.connector.connect().await;
            }
            if link.as_ref().is_err_and(Error::may_be_connection_limit) {
                self.connector.request_room();
            }
            let (connector, sql) = (self.connector.clone(), self.sql.clone());
            let options = SessionOptions { answer_within, ..self.options };
            let mut session = Session::watched(link?, connector, sql, options).await?;
            let era = Era::new(self.dedicated.fetch_add(1, Ordering::Relaxed));
            (session.era, session.is_dedicated) = (session.era.and(Some(era)), true);
            Ok(Box::new(Exclusive(Box::new(session))) as _)
        })
    }

    fn listen<'a>(
        &'a self,
        sql: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        Box::pin(listen::subscribe(&self.connector, sql, self.options))
    }
}

impl std::fmt::Debug for Sessions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sessions").field("schema", self.sql.schema()).finish_non_exhaustive()
    }
}

/// A session that returns to the pool when it is dropped.
pub struct Taken<'a> {
    home: &'a Sessions,
    session: Option<Session>,
    purpose: Purpose,
    permit: Permit,
}

impl Taken<'_> {
    /// The era in which this session was taken. `None` behind a pooler: server connections can't be
    /// told apart there, so nothing may be remembered from one transaction to the next.
    #[must_use]
    pub fn era(&self) -> Option<Era> {
        self.session.as_ref()?.era
    }
}

impl Deref for Taken<'_> {
    type Target = Session;
    #[allow(clippy::expect_used)]
    fn deref(&self) -> &Session {
        self.session.as_ref().expect("a session is taken away only by drop")
    }
}

impl DerefMut for Taken<'_> {
    #[allow(clippy::expect_used)]
    fn deref_mut(&mut self) -> &mut Session {
        self.session.as_mut().expect("a session is taken away only by drop")
    }
}

impl Drop for Taken<'_> {
    fn drop(&mut self) {
        let Some(session) = self.session.take() else { return };
        if session.is_read_only {
            // The other idle connections lead to the same server.
            self.home.shared.idle().clear();
        }
        if session.is_reusable() {
            self.home.shared.put(session, self.purpose);
        } else if session.is_interrupted() {
            in_background(self.permit.take(), session.close());
        }
        self.home.census.handle_returned();
    }
}

#[cfg(test)]
mod tests {
    use awa_core::SchemaName;

    use super::*;

    /// The number is checked before connecting: nothing listens at this address.
    #[test]
    fn a_number_of_connections_is_taken_as_it_is_or_refused() {
        let of = |max| {
            let connector = Connector::from_text("host=/nowhere user=ada").unwrap();
            let sql = Sql::new(SchemaName::new("awa").unwrap());
            let answer_within = Duration::from_secs(5);
            let options = SessionOptions { connections: max, behind_pooler: false, answer_within };
            Sessions::new(connector, sql, options).map(|s| s.permits.available_permits())
        };
        for max in [1, 8, 262_143] {
            assert_eq!(of(max), Ok(max));
        }
        for (max, value) in [(0, 0), (262_144, 262_144), (usize::MAX, i64::MAX)] {
            let field = Field::Connections;
            assert_eq!(of(max), Err(UserError::OutOfRange { field, value, min: 1, max: 262_143 }));
        }
    }
}
