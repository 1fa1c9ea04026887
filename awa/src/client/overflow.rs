//! Connections outside the pool, for calls that handlers would otherwise starve.
//!
//! Handlers may hold every connection of a shared pool while they wait for Awa, as with
//! `attempt.begin` followed by `attempt.step`. They cannot hold the connections of Awa's own pool,
//! but they can fill it with calls that wait for another handler's locks.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use awa_driver::{BoxFuture, ClientError, Connection, Error, Flush, Flushed, Need, TextRow};
use tokio::sync::OwnedMutexGuard;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Client;
use super::supply::suggests_limit;

/// How long a call waits for a shared pool before it opens an overflow connection.
const OPEN_AFTER: Duration = Duration::from_millis(250);
/// How long it waits before it also queues for an overflow connection that is in use. This lets a
/// pool finish testing a free connection, which it would close if the call were withdrawn.
const QUEUE_AFTER: Duration = Duration::from_millis(50);
/// How long calls prefer an overflow connection to the pool. Then it is closed.
const LIFETIME: Duration = Duration::from_secs(10);

const TESTING: &str = "test a new connection";
const OPENING: &str = "getting a connection outside the exhausted pool";
const CONNECTING: &str = "connecting to the database or its pooler";

/// Whose calls a client makes. Each has its own overflow connection, because the application's
/// calls may wait for locks indefinitely, and maintenance may take minutes.
#[derive(Clone, Debug)]
pub(super) enum Caller {
    Application,
    Worker(Arc<Slots>),
    Maintenance(Arc<Slots>),
}

/// What the clones of a client share.
#[derive(Default)]
pub(super) struct Overflow {
    /// Only workers and maintenance keep these alive, so a producer stays within its pool.
    slots: Mutex<Weak<Slots>>,
    /// The application's operations that are running on a connection.
    application_calls: AtomicUsize,
}

impl Overflow {
    fn slots(&self) -> MutexGuard<'_, Weak<Slots>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn enable(&self) -> Arc<Slots> {
        let mut known = self.slots();
        let slots = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&slots);
        slots
    }
}

#[derive(Default)]
pub(super) struct Slots {
    application: Slot,
    worker: Slot,
    maintenance: Slot,
}

impl std::fmt::Debug for Slots {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Slots").finish_non_exhaustive()
    }
}

type Slot = Arc<tokio::sync::Mutex<Option<Open>>>;

struct Open {
    connection: Box<dyn Connection>,
    /// Empties the slot after [`LIFETIME`].
    _closer: JoinSet<()>,
}

/// Counts an operation of the application until it is dropped.
pub(super) struct Counted<'a>(&'a AtomicUsize);

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

type Acquired<'a> = Result<Box<dyn Connection + 'a>, Error>;

impl Client {
    /// The same client for a worker's claims and outcomes, and for the calls of its attempts.
    pub(crate) fn for_worker(self) -> Self {
        Self { caller: Caller::Worker(self.shared.overflow.enable()), ..self }
    }

    /// The same client for maintenance tasks.
    pub(crate) fn for_maintenance(self) -> Self {
        Self { caller: Caller::Maintenance(self.shared.overflow.enable()), ..self }
    }

    pub(super) fn count_call(&self) -> Option<Counted<'_>> {
        let calls = &self.shared.overflow.application_calls;
        matches!(self.caller, Caller::Application).then(|| {
            calls.fetch_add(1, Ordering::Relaxed);
            Counted(calls)
        })
    }

    /// Takes a pooled connection, or this caller's overflow connection if the pool has none.
    pub(super) fn pooled_or_overflow(&self, need: Need) -> BoxFuture<'_, Acquired<'_>> {
        match self.slot() {
            Some(slot) => Box::pin(self.first_free(need, slot)),
            None => self.driver().acquire(need),
        }
    }

    fn slot(&self) -> Option<Slot> {
        Some(match &self.caller {
            _ if !self.driver().is_postgres() => return None,
            Caller::Application if !self.shares_pool() => return None,
            Caller::Application => Arc::clone(&self.shared.overflow.slots().upgrade()?.application),
            Caller::Worker(slots) => Arc::clone(&slots.worker),
            Caller::Maintenance(slots) => Arc::clone(&slots.maintenance),
        })
    }

    async fn first_free(&self, need: Need, slot: Slot) -> Acquired<'_> {
        let answer_within = self.options().answer_within;
        let delay = match Arc::clone(&slot).try_lock_owned().map(Lent) {
            Ok(lent) if lent.is_reusable() => return Ok(Box::new(lent)),
            Ok(_) if !self.shares_pool() => answer_within,
            Ok(_) => OPEN_AFTER,
            Err(_) => QUEUE_AFTER,
        };
        let mut pooled = self.driver().acquire(need);
        let mut overflow = pin!(async {
            sleep(delay).await;
            while !self.may_be_held_by_handlers() {
                sleep(OPEN_AFTER).await;
            }
            self.lend(slot).await.inspect_err(|error| {
                // A pool that cannot reach its server makes calls wait too.
                let is_full = error.is_connection_limit();
                self.log_failed(if is_full { OPENING } else { CONNECTING }, error);
                if suggests_limit(error) {
                    self.supply().handle_refused(answer_within);
                }
            })
        });
        let error = tokio::select! {
            biased;
            pooled = &mut pooled => match pooled {
                Err(error) if error.is_connection() && self.shares_pool() => error,
                pooled => return pooled,
            },
            lent = &mut overflow => return match lent {
                Ok(lent) => Ok(Box::new(lent)),
                Err(error) if suggests_limit(&error) => self.wait_at_limit(pooled).await,
                Err(_) => pooled.await,
            },
        };
        // A shared pool may time out sooner than a connection can be opened.
        match timeout(answer_within, overflow).await {
            Ok(Ok(lent)) => Ok(Box::new(lent)),
            Ok(Err(_)) | Err(_) => Err(error),
        }
    }

    /// A pool may retry a refused connection for a long time, so starvation is reported before it gives up.
    async fn wait_at_limit<'a>(&self, mut pooled: BoxFuture<'a, Acquired<'a>>) -> Acquired<'a> {
        let grace = self.options().answer_within;
        if let Ok(acquired) = timeout(grace, &mut pooled).await {
            return acquired;
        }
        self.supply().handle_refused(grace);
        pooled.await
    }

    /// An exclusive pool also makes calls wait in an outage, where another connection would not help.
    fn may_be_held_by_handlers(&self) -> bool {
        let calls = self.shared.overflow.application_calls.load(Ordering::Relaxed);
        self.driver().exclusive_pool_size().is_none_or(|size| calls >= size)
    }

    /// Waits for the slot, and connects if necessary.
    async fn lend(&self, slot: Slot) -> Result<Lent, Error> {
        let expiring = Arc::downgrade(&slot);
        let mut lent = Lent(slot.lock_owned().await);
        if !lent.is_reusable() {
            lent.discard();
            let within = self.options().answer_within;
            let mut connection = self.driver().connect(within).await?;
            // A full pooler accepts a connection, and makes its first query wait.
            let tested = timeout(within, connection.query(";")).await;
            let tested = tested.map_err(|_| Error::overdue(TESTING, within))?;
            tested.map_err(|error| Error::postgres(TESTING, error))?;
            tracing::info!("the pool is exhausted: opened a temporary connection outside it");
            let _closer = self.process().spawn_owned(async move {
                sleep(LIFETIME).await;
                if let Some(slot) = expiring.upgrade() {
                    *slot.lock().await = None;
                }
            });
            *lent.0 = Some(Open { connection, _closer });
        }
        Ok(lent)
    }
}

/// An overflow connection in use. It has no era, because a driver may count the eras of pooled
/// connections separately.
struct Lent(OwnedMutexGuard<Option<Open>>);

impl Lent {
    fn connection(&mut self) -> Result<&mut Box<dyn Connection>, ClientError> {
        let discarded = || ClientError::of_client(true, "the connection was discarded");
        self.0.as_mut().map(|open| &mut open.connection).ok_or_else(discarded)
    }
}

impl Connection for Lent {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(async move {
            self.connection().map_err(|error| Error::postgres("flush", error))?.flush(flush).await
        })
    }

    fn query<'a>(
        &'a mut self,
        script: &'a str,
    ) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        Box::pin(async { self.connection()?.query(script).await })
    }

    fn discard(&mut self) {
        if let Some(mut open) = self.0.take() {
            open.connection.discard();
        }
    }

    fn is_reusable(&self) -> bool {
        self.0.as_ref().is_some_and(|open| open.connection.is_reusable())
    }

    fn is_watched(&self) -> bool {
        self.0.as_ref().is_some_and(|open| open.connection.is_watched())
    }
}
