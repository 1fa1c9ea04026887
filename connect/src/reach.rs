//! Remembers the server that answered last, and logs the start and the end of each outage once.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::error::Error;

/// An outage is logged again after this time.
const REMIND_EVERY: Duration = Duration::from_secs(60);

/// Shared by all connections of a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reach(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    last: Option<String>,
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Outage {
    since: Instant,
    told_at: Instant,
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
    pub(crate) fn is_lost(&self) -> bool {
        self.state().outage.is_some()
    }

    pub(crate) fn handle_connected(&self, server: String) {
        let mut state = self.state();
        state.last = Some(server);
        if let Some(outage) = state.outage.take() {
            let after = outage.since.elapsed();
            tracing::warn!(server = state.last, ?after, "PostgreSQL answers again");
        }
    }

    pub(crate) fn handle_failed(&self, error: &Error) {
        let now = Instant::now();
        let mut state = self.state();
        let outage = state.outage.get_or_insert(Outage { since: now, told_at: now });
        if outage.since == now || now - outage.told_at >= REMIND_EVERY {
            outage.told_at = now;
            let lasted = now - outage.since;
            tracing::warn!(error = %format_args!("{error:#}"), ?lasted, "PostgreSQL can't be reached: trying on");
        }
    }
}
