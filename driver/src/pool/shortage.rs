//! Lets a pool work with fewer connections than its size while the server or a proxy refuses more.
//!
//! After a refusal, the pool withholds the permits that have no connection behind them. Callers then
//! queue for the existing connections, as in a smaller pool, until the permits are returned.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, timeout_at};

use super::{Permit, Sessions, in_background};
use crate::error::Error;

/// Time after a refusal until the pool may grow again.
const SHRINK_FOR: Duration = Duration::from_secs(5);
/// Minimum time between two warnings.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Reports whether a pool is starved: it has no connection, and is refused one as at a connection limit.
#[derive(Clone, Debug, Default)]
pub struct Starvation(Arc<AtomicBool>);

impl Starvation {
    /// Whether the pool was starved when a caller last asked it for a connection.
    #[must_use]
    pub fn is_starved(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn set(&self, is_starved: bool) {
        self.0.store(is_starved, Ordering::Relaxed);
    }
}

#[derive(Default)]
struct State {
    withheld: Vec<OwnedSemaphorePermit>,
    warned_at: Option<Instant>,
}

/// The permits that a pool withholds.
#[derive(Clone, Default)]
pub(super) struct Shortage(Arc<Mutex<State>>);

impl Shortage {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts the sessions that callers hold, and the connection attempts that they are waiting for.
#[derive(Default)]
pub(super) struct Census {
    taken: AtomicUsize,
    connecting: watch::Sender<usize>,
}

/// Counts a connection attempt until it is dropped.
pub(super) struct Counted<'a>(&'a Census);

impl Census {
    pub(super) fn connecting(&self) -> Counted<'_> {
        self.connecting.send_modify(|attempts| *attempts += 1);
        Counted(self)
    }

    pub(super) fn handle_taken(&self) {
        self.taken.fetch_add(1, Ordering::AcqRel);
    }

    pub(super) fn handle_returned(&self) {
        self.taken.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.connecting.send_modify(|attempts| *attempts -= 1);
    }
}

/// Returns the withheld permits when it is dropped, also with its runtime.
struct Regrow(Shortage);

impl Drop for Regrow {
    fn drop(&mut self) {
        self.0.state().withheld.clear();
    }
}

impl Sessions {
    /// Returns a handle that reports whether this pool is starved. It keeps no connection open.
    #[must_use]
    pub fn starvation(&self) -> &Starvation {
        &self.starvation
    }

    /// Handles a connection that the server refused to the holder of `own`.
    ///
    /// # Errors
    /// `refusal`, if the pool has no other connection to wait for.
    pub(super) async fn fall_back(
        &self,
        own: Permit,
        refusal: Error,
        deadline: Instant,
    ) -> Result<(), Error> {
        // Another caller's attempt may have got the last connection.
        let mut attempts = self.census.connecting.subscribe();
        let decided = attempts.wait_for(|attempts| *attempts == 0 || self.has_connection());
        let is_in_time = timeout_at(deadline, decided).await.is_ok();
        if is_in_time && self.has_connection() {
            self.shrink(own, &refusal);
            return Ok(());
        }
        if refusal.may_be_connection_limit() {
            self.starvation.set(true);
            self.connector.request_room();
        } else {
            // An outage. Waiting callers learn its cause, and the pool has its full size afterwards.
            self.shortage.state().withheld.clear();
        }
        Err(refusal)
    }

    fn has_connection(&self) -> bool {
        // Under this lock, a session that is being taken or returned is counted at least once.
        let idle = self.shared.idle();
        !idle.is_empty() || self.census.taken.load(Ordering::Acquire) > 0
    }

    fn shrink(&self, own: Permit, refusal: &Error) {
        let mut state = self.shortage.state();
        let withheld: usize = state.withheld.iter().map(OwnedSemaphorePermit::num_permits).sum();
        let (idle, free) = (self.shared.idle().len(), self.permits.available_permits());
        let in_use = self.options.connections - withheld - free - 1;
        if free + in_use == 0 {
            // The last permit is needed for the idle connection.
            return;
        }
        // One permit always remains, even if the last connection has just been lost.
        let spare = u32::try_from(free.saturating_sub(idle.max(usize::from(in_use == 0))))
            .unwrap_or(u32::MAX);
        state.withheld.extend(own);
        state.withheld.extend(Arc::clone(&self.permits).try_acquire_many_owned(spare).ok());
        if state.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            state.warned_at = Some(Instant::now());
            tracing::warn!(
                size = self.options.connections,
                error = %format_args!("{refusal:#}"),
                "the pool cannot grow, so calls wait for one of its existing connections; check the connection limits of the server, role and pooler, or reduce the pool size"
            );
        }
        drop(state);
        if withheld == 0 {
            let regrow = Regrow(self.shortage.clone());
            in_background(None, async move {
                tokio::time::sleep(SHRINK_FOR).await;
                drop(regrow);
            });
        }
    }

    /// Closes an idle connection, but never the last, so that a more important one can take its
    /// place on the server. Returns whether it closed one.
    pub(super) async fn close_spare(&self) -> bool {
        let Ok(_permit) = self.permits.try_acquire() else { return false };
        let spare = {
            let mut idle = self.shared.idle();
            (idle.len() > 1).then(|| idle.remove(0))
        };
        let Some((spare, _)) = spare else { return false };
        spare.close().await;
        true
    }
}
