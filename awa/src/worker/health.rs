//! Tells whether a worker is alive and ready, without asking the database.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::RunningWorker;
use crate::client::Supply;

/// A live view of a worker's health. It is cheap to query, and can be cloned into a web server.
///
/// Kubernetes restarts a container whose liveness probe fails. A worker that temporarily cannot
/// reach its database recovers by itself, and a restart would only cost attempts.
/// [`Health::is_live`] is therefore false only if the worker will never run another job, while
/// [`Health::is_ready`] is false whenever it cannot run jobs now.
///
/// ```no_run
/// # struct Response(u16, String);
/// # fn routes(worker: &awa::RunningWorker) {
/// let health = worker.health();
/// let response = |is_ok: bool| Response(if is_ok { 200 } else { 503 }, health.to_string());
/// let livez = || response(health.is_live());
/// let readyz = || response(health.is_ready());
/// # let _ = (livez, readyz);
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Health {
    /// When the server confirmed the last heartbeat. Closed when no more are sent.
    confirmed: watch::Receiver<Instant>,
    /// How long the worker claims jobs after that.
    lease: Duration,
    drain: watch::Receiver<Option<Instant>>,
    /// The tasks that claim jobs and that store how they ended.
    tasks: [AbortHandle; 2],
    pool: Arc<Supply>,
}

impl RunningWorker {
    /// Returns a handle for liveness and readiness probes.
    #[must_use]
    pub fn health(&self) -> Health {
        Health {
            confirmed: self.confirmed.clone(),
            lease: self.client.heartbeats().lease.into(),
            drain: self.drain.subscribe(),
            tasks: [self.claimer.abort_handle(), self.flusher.abort_handle()],
            pool: Arc::clone(self.client.supply()),
        }
    }
}

impl Health {
    /// Whether the worker is running or shutting down gracefully, even if the database is
    /// unreachable. It is `false` after the worker itself panics or its [`RunningWorker`] is
    /// dropped; restart the process then.
    #[must_use]
    pub fn is_live(&self) -> bool {
        let runs = self.confirmed.has_changed().is_ok()
            && !self.tasks.iter().any(AbortHandle::is_finished);
        runs || self.is_stopping()
    }

    /// Whether the worker is claiming jobs: it is live, is not shutting down, had a heartbeat
    /// confirmed in the last 20 s, has not been failing to get a connection for that long, and no
    /// connection limit has left its pool empty.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.is_live()
            && !self.is_stopping()
            && self.last_heartbeat() < self.lease
            && !self.pool.is_starved()
            && self.pool.failing_for().is_none_or(|time| time < self.lease)
    }

    /// Whether shutdown has been requested.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.drain.borrow().is_some()
    }

    /// The time since the database last confirmed a heartbeat. Heartbeats are sent every 5 s.
    #[must_use]
    pub fn last_heartbeat(&self) -> Duration {
        self.confirmed.borrow().elapsed()
    }
}

/// One line for a person.
impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match (self.is_live(), self.is_stopping(), self.is_ready()) {
            (false, ..) => "the worker has stopped by itself",
            (true, true, _) => "shutting down",
            (true, false, true) => "ready",
            (true, false, false) if self.pool.is_starved() => {
                "waiting for the database; it refuses connections, perhaps at a connection limit"
            }
            (true, false, false) => "waiting for the database",
        };
        write!(f, "{state}; last heartbeat {} s ago", self.last_heartbeat().as_secs())
    }
}
