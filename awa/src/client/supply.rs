//! Tracks whether a client gets connections. It sees only the results of the driver's calls, so it works on every driver.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::{Error, Reach};
use tokio::sync::Notify;
use tokio::time::Instant;

/// Shared by a client's clones and its workers' health probes. It keeps no connection open.
#[derive(Debug, Default)]
pub(crate) struct Supply {
    shortage: Mutex<Shortage>,
    /// Notified when a connection limit keeps out a required connection.
    pub(crate) room_requested: Notify,
    /// Logs the outages of a driver that has no connector.
    pub(super) reach: Reach,
}

/// What has happened since a call last got a connection.
#[derive(Debug, Default)]
struct Shortage {
    /// When a worker or maintenance first got none, for any reason.
    failed_at: Option<Instant>,
    /// When a connection was first refused as at a limit.
    refused_at: Option<Instant>,
    is_starved: bool,
    has_logged_outage: bool,
}

impl Supply {
    fn shortage(&self) -> MutexGuard<'_, Shortage> {
        self.shortage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a connection limit leaves no connection for any call.
    pub(crate) fn is_starved(&self) -> bool {
        self.shortage().is_starved
    }

    /// How long workers and maintenance have been failing to get a connection.
    pub(crate) fn failing_for(&self) -> Option<Duration> {
        self.shortage().failed_at.map(|at| at.elapsed())
    }

    pub(super) fn handle_acquired(&self) {
        let ended = std::mem::take(&mut *self.shortage());
        if ended.has_logged_outage {
            self.reach.handle_reached();
        }
    }

    pub(super) fn handle_failed(&self) {
        self.shortage().failed_at.get_or_insert_with(Instant::now);
    }

    /// Logs an outage once the pool has been failing for `grace`. Until then, its other connections may still work.
    pub(super) fn handle_unreachable(&self, error: &Error, grace: Duration) {
        if self.failing_for().is_some_and(|time| time >= grace) {
            self.reach.handle_failed(error);
            self.shortage().has_logged_outage = true;
        }
    }

    /// The client is starved once refusals have lasted for `grace`, in which a busy connection could have become free.
    pub(super) fn handle_refused(&self, grace: Duration) {
        let mut shortage = self.shortage();
        if shortage.refused_at.get_or_insert_with(Instant::now).elapsed() >= grace {
            shortage.is_starved = true;
            drop(shortage);
            self.room_requested.notify_waiters();
        }
    }
}

/// Whether an error from connecting suggests a connection limit rather than an outage.
pub(super) fn suggests_limit(error: &Error) -> bool {
    // Client libraries report an unreachable server as a lost connection.
    error.is_connection_limit() || (error.may_be_connection_limit() && !error.is_connection_lost())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_busy_pool_at_a_limit_is_not_starved() {
        let grace = Duration::from_secs(5);
        let supply = Supply::default();
        for is_served in [true, true, false] {
            supply.handle_refused(grace);
            tokio::time::advance(grace).await;
            if is_served {
                supply.handle_acquired();
            }
            supply.handle_refused(grace);
            assert_eq!(supply.is_starved(), !is_served);
        }
    }
}
