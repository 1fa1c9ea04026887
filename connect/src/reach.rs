//! Remembers the server that answered last, and logs outages without repeating itself.

use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::time::Instant;

use crate::repeats::Repeats;

/// The activity of reaching any server. Other activities are the names of servers.
const ANY_SERVER: &str = "";

/// Shared by all connections of a client.
#[derive(Clone, Debug, Default)]
pub struct Reach(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    last: Option<String>,
    /// When the current outage began.
    outage: Option<Instant>,
    failures: Repeats,
}

impl State {
    /// Returns whether there was an outage.
    fn end_outage(&mut self) -> bool {
        let Some(since) = self.outage.take() else { return false };
        let after = since.elapsed();
        let failures = self.failures.succeeded(ANY_SERVER);
        tracing::warn!(server = self.last, ?after, failures, "PostgreSQL is reachable again");
        true
    }
}

impl Reach {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The server that answered last. Trying it first saves each new connection the wait for a dead one.
    pub(crate) fn last(&self) -> Option<String> {
        self.state().last.clone()
    }

    /// Whether no server could be reached at the last attempt.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.state().outage.is_some()
    }

    /// `address` is the one of the server's addresses that answered.
    pub(crate) fn handle_connected(&self, server: String, address: &str) {
        let mut state = self.state();
        state.last = Some(server);
        let skipped = state.failures.succeeded(address);
        if !state.end_outage() && skipped > 0 {
            tracing::warn!(server = address, failures = skipped, "this server is reachable again");
        }
    }

    /// Ends an outage, for a driver that doesn't name its server.
    pub fn handle_reached(&self) {
        self.state().end_outage();
    }

    /// Logs that one of several servers is skipped.
    pub(crate) fn handle_skipped(&self, server: &str, why: &str, message: &str) {
        if let Some(failures) = self.state().failures.record(server, why) {
            tracing::warn!(server, why, failures, "{message}");
        }
    }

    /// Begins or continues an outage.
    pub fn handle_failed(&self, error: &dyn Display) {
        let (mut state, error) = (self.state(), format!("{error:#}"));
        let lasted = state.outage.get_or_insert_with(Instant::now).elapsed();
        if let Some(failures) = state.failures.record(ANY_SERVER, &error) {
            tracing::warn!(%error, ?lasted, failures, "PostgreSQL can't be reached");
        }
    }
}
