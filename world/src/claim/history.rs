//! The identity of the server's history.

use awa_core::{HistoryId, Instant, Refusal, Reply};

use crate::lock::SessionId;
use crate::{Done, Mutation, Stop, World};

/// What the identity is computed from. Transactions don't isolate the marker: an early or a stray marker is as good as any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct History {
    /// The server's start time.
    started: u8,
    /// The value of the unlogged row.
    marker: Option<u8>,
    /// Values allocated so far; a random value never repeats.
    values: u8,
    /// The transaction and the file in which the row was written.
    origin: u8,
}

/// An event that undoes committed transactions.
#[derive(Clone, Copy, Debug)]
pub enum Rewind {
    /// A lagging standby is promoted.
    Failover,
    /// A backend crashes, and recovery finds only part of the log. The server keeps its start time.
    Crash,
    /// A dump is restored on the same server.
    Restore,
}

impl World {
    pub(crate) fn read_history(&mut self, s: SessionId, creates: bool) -> Reply {
        if creates && self.history.marker.is_none() {
            self.xid(s);
            self.history.values = self.history.values.wrapping_add(1);
            self.history.marker = Some(self.history.values);
        }
        Reply::HistoryRead(self.history_id())
    }

    pub(crate) fn confirm_claim(
        &self,
        history: Option<HistoryId>,
        expires: Option<Instant>,
    ) -> Done<Reply> {
        let has_changed = history.is_some() && history != self.history_id();
        if has_changed || expires.is_some_and(|expires| self.now > expires) {
            return Err(Stop::Refused(Refusal::Conflict));
        }
        Ok(Reply::ClaimConfirmed(self.now))
    }

    #[doc(hidden)]
    pub fn history_id(&self) -> Option<HistoryId> {
        let History { started, marker, origin, .. } = self.history;
        let parts = match self.mutation {
            Mutation::HistoryConstant => [0; 3],
            Mutation::HistoryByStartTime => [started, 0, 0],
            Mutation::HistoryWithoutOrigin => [started, marker?, 0],
            _ => [started, marker?, origin],
        };
        Some(HistoryId::new(parts.into_iter().fold(0, |id, part| id << 8 | i64::from(part))))
    }

    /// Promotes `standby`, an earlier clone of this World. Its open transactions are rolled back, and the clock keeps its time.
    pub fn fail_over(&mut self, standby: &Self) {
        let now = self.now;
        self.rewind(standby, Rewind::Failover);
        self.now = now;
        while let Some(session) = self.sessions.keys().next().copied() {
            self.rollback(session);
        }
    }

    /// Moves the rows to another server.
    pub(crate) fn change_server(&mut self) {
        self.history = History { started: self.history.started + 1, marker: None, ..self.history };
    }

    /// Replaces the database by an earlier state.
    #[doc(hidden)]
    pub fn rewind(&mut self, to: &Self, by: Rewind) {
        let was = self.history;
        self.clone_from(to);
        self.history = match by {
            Rewind::Failover => {
                History { started: was.started.wrapping_add(1), marker: None, ..was }
            }
            Rewind::Crash => History { marker: None, ..was },
            Rewind::Restore => History { marker: to.history.marker, origin: was.origin + 1, ..was },
        };
    }
}
