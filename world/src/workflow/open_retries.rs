//! The roots of unfinished downstream retries.

use std::collections::BTreeSet;

use awa_core::limits::PROMISES_KEPT_FOR;
use awa_core::{JobId, Reply};

use crate::lock::{Key, SessionId};
use crate::rows::OpenRetry;
use crate::{Done, World};

impl World {
    pub(crate) fn open_retry(&mut self, s: SessionId, selection: i64, roots: &[JobId]) -> Reply {
        if !roots.is_empty() {
            let by = self.xid(s);
            let row = OpenRetry { selection, opened_at: self.now, roots: roots.to_vec() };
            self.tables.open_retries.insert(by, row);
        }
        Reply::Executed
    }

    pub(crate) fn read_open_retries(
        &self,
        s: SessionId,
        selection: i64,
        after: JobId,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let cutoff = self.now.before(PROMISES_KEPT_FOR);
        let rows = self.tables.open_retries.seen(&view);
        let open = rows.filter(|row| row.selection == selection && row.opened_at > cutoff);
        let roots = BTreeSet::from_iter(open.flat_map(|row| &row.roots).copied());
        let later = roots.into_iter().filter(|root| *root > after);
        Reply::JobsFound(later.take(limit.max(0) as usize).collect())
    }

    pub(crate) fn close_retries(
        &mut self,
        s: SessionId,
        selection: i64,
        roots: &[JobId],
    ) -> Done<Reply> {
        let view = self.view(s);
        let cutoff = self.now.before(PROMISES_KEPT_FOR);
        let is_closed = |row: &OpenRetry| {
            row.selection == selection && roots.contains(&row.roots[0]) || row.opened_at <= cutoff
        };
        let closed = self.tables.open_retries.seen(&view).filter(|row| is_closed(row));
        let keys = Vec::from_iter(closed.map(|row| Key::OpenRetry(row.selection, row.roots[0])));
        if keys.is_empty() {
            return Ok(Reply::Executed);
        }
        for key in keys {
            self.lock(s, key)?;
        }
        let by = self.xid(s);
        let view = self.view(s);
        self.tables.open_retries.take(&view, by, is_closed);
        Ok(Reply::Executed)
    }
}
