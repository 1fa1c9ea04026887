//! Determines which of a worker's windows are valid on a session (docs/internals/claim-protocol.md, section 9).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::HistoryId;
use awa_driver::core::ask::{ReadHistory, WaitBriefly};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Checkout, Error};
use tokio::time::Instant;

/// How long a worker goes without windows before it asks for the identity again.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Errors after a restore of an older schema, or of one without its privileges.
const UNAVAILABLE: [SqlState; 3] =
    [SqlState::UNDEFINED_FUNCTION, SqlState::UNDEFINED_TABLE, SqlState::INSUFFICIENT_PRIVILEGE];

/// The evidence that two transactions see the same history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Era {
    /// No direct connection was opened in between.
    Connection(awa_driver::Era),
    /// Both verify this identity, because a pooler hides new server connections.
    History(HistoryId),
}

impl Era {
    /// The identity that a claim or a poll must verify.
    pub(super) const fn history(self) -> Option<HistoryId> {
        match self {
            Self::Connection(_) => None,
            Self::History(history) => Some(history),
        }
    }
}

/// The identity that the worker last read. It may be stale, which the next claim or poll detects.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownHistory(Arc<Mutex<Known>>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Known {
    #[default]
    Unread,
    Identity(HistoryId),
    Unavailable {
        until: Instant,
    },
}

impl KnownHistory {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The era of `session`. Behind a pooler, reads the identity in a transaction of its own if necessary.
    pub(super) async fn era(&self, session: &mut Checkout<'_>) -> Result<Option<Era>, Error> {
        if let Some(era) = session.era() {
            return Ok(Some(Era::Connection(era)));
        }
        let known = *self.known();
        match known {
            Known::Identity(history) => return Ok(Some(Era::History(history))),
            Known::Unavailable { until } if Instant::now() < until => return Ok(None),
            Known::Unread | Known::Unavailable { .. } => {}
        }
        let reason = match session.run((WaitBriefly, ReadHistory { creates: true })).await {
            Ok(Ok(((), Some(history)))) => {
                *self.known() = Known::Identity(history);
                return Ok(Some(Era::History(history)));
            }
            Ok(Ok(((), None))) => "the server is a standby, or history_marker is logged".to_owned(),
            Ok(Err(refusal)) => refusal.to_string(),
            Err(error) if error.sqlstate().is_some_and(|code| UNAVAILABLE.contains(code)) => {
                format!("{error:#}")
            }
            Err(error) => return Err(error),
        };
        tracing::warn!(%reason, "cannot identify the server's history; claims behind the pooler are slower");
        *self.known() = Known::Unavailable { until: Instant::now() + RETRY_AFTER };
        Ok(None)
    }

    /// Reads the identity again before the next claim or poll. Windows survive if it is unchanged.
    pub(super) fn forget(&self) {
        let mut known = self.known();
        if matches!(*known, Known::Identity(_)) {
            *known = Known::Unread;
        }
    }
}
