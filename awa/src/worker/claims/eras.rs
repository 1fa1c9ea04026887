//! Determines which of a worker's windows are valid on a session, and how its claims check that
//! (docs/internals/claim-protocol.md, section 9).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::ask::{ReadHistory, WaitBriefly};
use awa_driver::core::ops::Confirmation;
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::confirmer::Confirmer;
use awa_driver::core::{HistoryId, Refusal, Span};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Checkout, Error};
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::worker::copies::Copies;
use crate::worker::holdings::Holdings;

/// How long a worker goes without windows before it asks for the identity again.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// How long a reading of the identity waits for a task that may change it. Reading earlier is safe, but may cost a claim.
const SETTLED_WITHIN: Duration = Duration::from_secs(5);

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
#[derive(Clone)]
pub(super) struct KnownHistory {
    known: Arc<Mutex<Known>>,
    /// Held while the identity is read. Concurrent readers could each add a marker, which changes the identity.
    reading: Arc<tokio::sync::Mutex<()>>,
    copies: Copies,
    confirmer: Arc<Mutex<Confirmer>>,
    holdings: Holdings,
}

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
    pub(super) fn new(copies: Copies, holdings: Holdings, deadline: Option<Span>) -> Self {
        let confirmer = Arc::new(Mutex::new(Confirmer::new(deadline)));
        Self { known: Arc::default(), reading: Arc::default(), copies, confirmer, holdings }
    }

    fn confirmer(&self) -> MutexGuard<'_, Confirmer> {
        self.confirmer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Call just before sending a claim.
    pub(super) fn begin_claim(&self, era: Option<Era>) -> Sending<'_> {
        let sent = self.holdings.now();
        let history = era.and_then(Era::history);
        let confirmation = history.and_then(|history| self.confirmer().confirmation(history, sent));
        Sending { known: self, history, confirmation, sent }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A session for a claim or a poll, and its era.
    pub(super) async fn checkout<'a>(
        &self,
        client: &'a Client,
    ) -> Result<(Checkout<'a>, Option<Era>), Error> {
        let mut session = client.checkout_for_claims().await?;
        // In a new installation, the check for a copy adds a row that changes the identity. It may need this connection.
        if session.era().is_none() && *self.known() == Known::Unread && !self.copies.has_looked() {
            drop(session);
            if timeout(SETTLED_WITHIN, self.copies.looked()).await.is_err() {
                tracing::debug!("the check for a copy is slow; claims begin without it");
            }
            session = client.checkout_for_claims().await?;
        }
        let era = self.era(&mut session).await?;
        Ok((session, era))
    }

    /// The era of `session`. Behind a pooler, reads the identity in a transaction of its own if necessary.
    async fn era(&self, session: &mut Checkout<'_>) -> Result<Option<Era>, Error> {
        if let Some(era) = session.era() {
            return Ok(Some(Era::Connection(era)));
        }
        // The timeout keeps a reader with a dead connection from stalling the others.
        let _reading = timeout(SETTLED_WITHIN, self.reading.lock()).await;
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
            Ok(Ok(((), None))) => {
                "the server is a standby, or the table history_marker is not UNLOGGED".to_owned()
            }
            Ok(Err(refusal)) => refusal.to_string(),
            Err(error) if error.sqlstate().is_some_and(|code| UNAVAILABLE.contains(code)) => {
                format!("{error:#}")
            }
            Err(error) => return Err(error),
        };
        tracing::warn!(%reason, "cannot use the table history_marker to detect failovers, so claims behind the pooler are slower; if this persists, check that the table exists and is unlogged, and apply `awa grants worker`");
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

    /// Forgets the identity of `era`, which has ended. Returns false if it was already forgotten, as after a concurrent claim.
    pub(super) fn forget_era(&self, era: Option<Era>) -> bool {
        let mut known = self.known();
        let is_current = era.and_then(Era::history).map(Known::Identity) == Some(*known);
        if is_current {
            *known = Known::Unread;
        }
        is_current
    }
}

/// A claim in flight.
pub(super) struct Sending<'a> {
    known: &'a KnownHistory,
    history: Option<HistoryId>,
    confirmation: Option<Confirmation>,
    sent: Tick,
}

impl Sending<'_> {
    pub(super) const fn confirmation(&self) -> Option<Confirmation> {
        self.confirmation
    }

    /// Learns from the claim's result, in which `clock` finds the server's time. If confirmations are unavailable, returns a
    /// conflict, so that the claim is repeated without one.
    pub(super) fn end<O>(
        self,
        result: Result<Result<O, Refusal>, Error>,
        clock: impl FnOnce(&O) -> Option<awa_driver::core::Instant>,
    ) -> Result<Result<O, Refusal>, Error> {
        let Some(history) = self.history else { return result };
        let now = self.known.holdings.now();
        match &result {
            Ok(Ok(outcome)) => {
                if let Some(clock) = clock(outcome) {
                    self.known.confirmer().handle_claimed(history, clock, now);
                }
            }
            _ if self.confirmation.is_none() => {}
            Ok(Err(Refusal::Conflict)) => self.known.confirmer().handle_refused(now),
            Err(error) if error.is_outcome_unknown() => {
                self.known.holdings.handle_claim_undecided(Confirmer::decided_by(self.sent));
            }
            Err(error) if error.sqlstate().is_some_and(|code| UNAVAILABLE.contains(code)) => {
                tracing::warn!(error = %format_args!("{error:#}"), "cannot call the function confirm_claim, so each claim takes an extra round trip; run `awa migrate` if it is missing, or apply `awa grants worker`");
                self.known.confirmer().handle_unavailable(now);
                return Ok(Err(Refusal::Conflict));
            }
            Ok(Err(_)) | Err(_) => {}
        }
        result
    }
}
