//! Polls for promises, with one query for all of a client's waiters.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::promise::{Handle, Promise};
use awa_driver::core::{UserError, limits};
use tokio::time::{Instant, sleep_until, timeout_at};

/// A waiter's pauses grow from the first to the longest.
const PAUSE_FIRST: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// The result of one query for all waiters.
type Found = Result<Vec<Promise>, Error>;

#[derive(Debug, Default)]
pub(crate) struct Polls {
    waiters: Mutex<Waiters>,
    /// Held by the waiter that is polling for all.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Waiters {
    next: u64,
    /// Each waiter's handle, and the reply that it has not taken yet: the promise, if it exists.
    all: BTreeMap<u64, (Handle, Option<Option<Promise>>)>,
}

/// Deregisters a waiter when its future is dropped.
struct Waiter<'a>(&'a Polls, u64);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.waiters().all.remove(&self.1);
    }
}

impl Waiter<'_> {
    fn take(&self) -> Option<Option<Promise>> {
        self.0.waiters().all.get_mut(&self.1)?.1.take()
    }

    /// A reply that is newer than the last one. Polls unless another waiter has done so meanwhile.
    async fn next<F: Future<Output = Found>>(
        &self,
        read: &impl Fn(Vec<Handle>) -> F,
    ) -> Result<Option<Promise>, Error> {
        let _turn = self.0.turn.lock().await;
        if let Some(reply) = self.take() {
            return Ok(reply);
        }
        let asked: Vec<_> =
            self.0.waiters().all.iter().map(|(id, (handle, _))| (*id, *handle)).collect();
        let handles = asked.iter().map(|(_, handle)| *handle).collect();
        let found = read(handles).await?;
        let found: BTreeMap<_, _> = found.iter().map(|promise| (promise.handle, promise)).collect();
        let mut waiters = self.0.waiters();
        for (id, handle) in asked {
            if let Some((_, reply)) = waiters.all.get_mut(&id) {
                *reply = Some(found.get(&Some(handle)).map(|promise| (*promise).clone()));
            }
        }
        drop(waiters);
        Ok(self.take().flatten())
    }
}

impl Polls {
    fn waiters(&self) -> MutexGuard<'_, Waiters> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn register(&self, handle: Handle) -> Waiter<'_> {
        let mut waiters = self.waiters();
        waiters.next += 1;
        let id = waiters.next;
        waiters.all.insert(id, (handle, None));
        Waiter(self, id)
    }

    /// Returns the promise once it is settled, or as last seen after `timeout`. Until it has been
    /// seen once, a query may outlast the timeout.
    pub(crate) async fn wait<F: Future<Output = Found>>(
        &self,
        read: impl Fn(Vec<Handle>) -> F,
        handle: Handle,
        timeout: Duration,
    ) -> Result<Promise, Error> {
        // Longer timeouts would overflow the clock, and make no difference.
        let until = Instant::now() + timeout.min(limits::DELAY_MAX);
        let (waiter, mut pause, mut seen) = (self.register(handle), PAUSE_FIRST, None);
        loop {
            let reply = match &seen {
                None => waiter.next(&read).await,
                Some(last) => match timeout_at(until + PAUSE_MAX, waiter.next(&read)).await {
                    Ok(reply) => reply,
                    Err(_) => return Ok(Promise::clone(last)),
                },
            };
            let is_over = Instant::now() >= until;
            match reply {
                Ok(None) => return Err(UserError::UnknownHandle { handle }.into()),
                Ok(Some(promise)) if is_over || promise.outcome.is_some() => return Ok(promise),
                Ok(Some(promise)) => seen = Some(promise),
                Err(error) if error.is_connection() && !is_over => {
                    tracing::debug!(error = %format_args!("{error:#}"), "polling for a result failed: retrying");
                }
                Err(error) => return Err(error),
            }
            sleep_until(until.min(Instant::now() + pause)).await;
            pause = (pause * 3 / 2).min(PAUSE_MAX);
        }
    }
}
