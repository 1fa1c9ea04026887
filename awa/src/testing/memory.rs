//! A driver for the in-memory model of the database.

mod transaction;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::listen::{Notification, Notified};
use awa_driver::{BoxFuture, ClientError, Connection, Driver, Error, Need, Sql, Subscription};
use awa_world::{Patience, SessionId, World};
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use transaction::Link;
pub use transaction::MemoryTransaction;

/// Time after which the server ends one of Awa's own transactions whose client has gone silent.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// An in-memory database and its [`Driver`], from [`driver`](super::driver). Clones share the database.
#[derive(Clone)]
pub struct Memory(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// Notified when a transaction ends.
    released: Notify,
}

struct State {
    world: World,
    /// When the clock last caught up with tokio's. `None`: it stands still.
    synced_at: Option<Instant>,
    open: BTreeMap<SessionId, Open>,
    transactions: u64,
    /// A failover ends all connections.
    failovers: u64,
    listeners: Vec<mpsc::UnboundedSender<Notified>>,
}

/// An open transaction.
struct Open {
    /// Tells it from other transactions with the same session id.
    number: u64,
    /// When it times out unless its client is heard from.
    expires_at: Option<Instant>,
}

impl Memory {
    pub(super) fn new(mut world: World, has_running_clock: bool) -> Self {
        world.patience = Patience::Patient;
        let state = State {
            world,
            synced_at: has_running_clock.then(Instant::now),
            open: BTreeMap::new(),
            transactions: 0,
            failovers: 0,
            listeners: Vec::new(),
        };
        Self(Arc::new(Shared { state: Mutex::new(state), released: Notify::new() }))
    }

    /// Begins a transaction for [`Enqueue::tx`](crate::Enqueue::tx). In a handler, pass `&memory` to
    /// [`Attempt::begin`](crate::Attempt::begin) instead.
    pub async fn transaction(&self) -> MemoryTransaction {
        MemoryTransaction::begin(self).await
    }

    /// Lends the model, for example to clone it, check its invariants or set its clock.
    pub fn with_world<T>(&self, use_world: impl FnOnce(&mut World) -> T) -> T {
        use_world(&mut self.state().world)
    }

    /// Fails over to `standby`, an earlier clone of the model. Later commits and all connections are lost.
    pub fn fail_over(&self, standby: &World) {
        let mut state = self.state();
        state.world.fail_over(standby);
        state.open.clear();
        state.listeners.clear();
        state.failovers += 1;
        self.0.released.notify_waiters();
    }

    /// Locks the state, after moving the clock and ending transactions that have timed out.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.0.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if let Some(synced_at) = state.synced_at {
            let passed = Duration::from_micros(now.duration_since(synced_at).as_micros() as u64);
            state.world.now = state.world.now.after(passed.into());
            state.synced_at = Some(synced_at + passed);
        }
        let State { world, open, .. } = &mut *state;
        let before = open.len();
        open.retain(|session, open| {
            let is_alive = open.expires_at.is_none_or(|at| now < at);
            if !is_alive {
                world.crash(*session);
            }
            is_alive
        });
        if open.len() < before {
            self.0.released.notify_waiters();
        }
        state
    }
}

impl Driver for Memory {
    fn acquire(&self, _: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async { Ok(Box::new(Link::new(self, Some(IDLE_TIMEOUT))) as _) })
    }

    fn connect(&self, _: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(async { Ok(Box::new(Link::new(self, Some(IDLE_TIMEOUT))) as _) })
    }

    fn listen<'a>(
        &'a self,
        _: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        let (sender, notified) = mpsc::unbounded_channel();
        self.state().listeners.push(sender);
        Box::pin(async { Ok(Some(Box::new(Listener(notified)) as _)) })
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Memory").finish_non_exhaustive()
    }
}

struct Listener(mpsc::UnboundedReceiver<Notified>);

impl Subscription for Listener {
    fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>> {
        Box::pin(async {
            let lost = || Error::postgres("listen for new jobs", closed());
            self.0.recv().await.map(Notification::from).ok_or_else(lost)
        })
    }

    /// Notifications are cheap here, so they keep coming.
    fn set_listening(&mut self, _: bool) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
}

fn closed() -> ClientError {
    ClientError::of_client(true, "the database closed the connection")
}
