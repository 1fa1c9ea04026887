//! Which windows an actor trusts: by its connection, or behind a pooler by the identity of the server's history.

use awa_core::{HistoryId, LaneId, Window};

use super::{Actor, LANES};
use crate::world::World;

impl Actor {
    /// The era in which the actor uses and learns windows.
    pub(super) fn era(&self) -> Option<u8> {
        (!self.is_pooled || self.history.is_some()).then_some(self.connection)
    }

    /// Remembers the identity that the actor read. Each new identity begins an era.
    pub(super) fn identifies(&mut self, history: Option<HistoryId>) {
        if history != self.history {
            (self.history, self.connection) = (history, self.connection + 1);
        }
    }

    /// The windows that a claim or a poll would accept now.
    pub(super) fn trusted(&self, world: &World) -> Vec<(LaneId, Window)> {
        let is_valid = self.history.is_none_or(|history| world.history_id() == Some(history));
        if is_valid { self.known(&LANES) } else { Vec::new() }
    }
}
