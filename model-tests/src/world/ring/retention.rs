//! The stored retention.

use awa_core::{Reply, Span, Step, StoredRetention};

use crate::world::lock::SessionId;
use crate::world::rows::Retention;
use crate::world::{Done, World};

impl World {
    pub(crate) fn read_retention(&self, s: SessionId) -> Reply {
        let view = self.view(s);
        let of = |jobs| {
            let row = self.tables.retentions.one(&view, |r| r.jobs == jobs);
            row.map(|r| r.span.into())
        };
        let mut stored = StoredRetention::default();
        (stored.failed, stored.dead_letter) = (of("failed"), of("dead_letter"));
        stored.completed = of("completed");
        Reply::RetentionRead(stored)
    }

    pub(crate) fn lock_retention(&mut self, s: SessionId, step: &Step) -> Done<Reply> {
        self.txn(s).bounded = true;
        self.lock_tables(s, step)?;
        Ok(Reply::Locked)
    }

    pub(crate) fn store_retention(
        &mut self,
        s: SessionId,
        jobs: &'static str,
        span: Option<Span>,
        only_raises: bool,
    ) -> Reply {
        let view = self.view(s);
        let is_it = |r: &Retention| r.jobs == jobs;
        let was = self.tables.retentions.one(&view, is_it).map(|r| r.span);
        let is = if only_raises { span.max(was) } else { span };
        if span.is_some() || is != was {
            let by = self.xid(s);
            self.tables.retentions.take(&view, by, is_it);
            if let Some(span) = is {
                self.tables.retentions.insert(by, Retention { jobs, span });
            }
        }
        Reply::Marked
    }
}
