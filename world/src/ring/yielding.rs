//! The readers that truncations yield to, and the stored state of yielding.

use std::sync::Arc;

use awa_core::{Readers, Reply, YieldState};

use crate::lock::{Key, SessionId};
use crate::{Done, World};

impl World {
    /// Sets the holds, dumps and standbys that truncations find from now on. They take no locks here.
    pub fn set_readers(&mut self, readers: Readers) {
        self.readers = Some(Arc::new(readers));
    }

    fn yield_state(&self, s: SessionId) -> Option<YieldState> {
        self.tables.yields.one(&self.view(s), |_| true)
    }

    pub(crate) fn find_readers(&self, s: SessionId) -> Reply {
        let mut readers = self.readers.as_deref().cloned().unwrap_or_default();
        readers.has_state = self.yield_state(s).is_some();
        Reply::ReadersFound(readers)
    }

    pub(crate) fn read_yields(&self, s: SessionId) -> Reply {
        let (xmin, state) = (self.view(s).snapshot.xmin, self.yield_state(s).unwrap_or_default());
        Reply::YieldsRead { now: self.now, xmin, bytes: 0, state }
    }

    pub(crate) fn store_yields(&mut self, s: SessionId, state: YieldState) -> Done<Reply> {
        self.lock(s, Key::Yields)?;
        let (by, view) = (self.xid(s), self.view(s));
        self.tables.yields.take(&view, by, |_| true);
        if state != YieldState::default() {
            self.tables.yields.insert(by, state);
        }
        Ok(Reply::Marked)
    }

    pub(crate) fn count_truncation(&mut self, s: SessionId) -> Done<Reply> {
        if self.is_copy(&self.view(s)) {
            return Ok(Reply::Marked);
        }
        self.lock(s, Key::Truncations)?;
        let (by, view) = (self.xid(s), self.view(s));
        let before: i64 = self.tables.truncations.take(&view, by, |_| true).into_iter().sum();
        self.tables.truncations.insert(by, before + awa_core::TRUNCATION_STEP);
        Ok(Reply::Marked)
    }
}
