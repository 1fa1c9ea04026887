//! The stored retention.

use std::time::Duration;

use awa_core::{Reply, Span, Step, StoredRetention};

use crate::lock::SessionId;
use crate::rows::Retention;
use crate::{Done, World};

impl Retention {
    /// The key of the row that PostgreSQL keeps in a table of this name.
    pub(crate) const COMPLETED: &str = "completed_retention";
}

impl World {
    fn retention_of(&self, s: SessionId, jobs: &str) -> Option<Span> {
        self.tables.retentions.one(&self.view(s), |r| r.jobs == jobs).map(|r| r.span)
    }

    pub(crate) fn read_retention(&self, s: SessionId) -> Reply {
        let of = |jobs| self.retention_of(s, jobs).map(Duration::from);
        let mut stored = StoredRetention::default();
        (stored.failed, stored.dead_letter) = (of("failed"), of("dead_letter"));
        stored.completed = of(Retention::COMPLETED);
        Reply::RetentionRead(stored)
    }

    pub(crate) fn retain_completed(
        &mut self,
        s: SessionId,
        span: Option<Span>,
        only_raises: bool,
    ) -> Reply {
        let stored = self.retention_of(s, Retention::COMPLETED);
        let wanted = if only_raises { span.max(stored) } else { span };
        self.store_retention(s, Retention::COMPLETED, wanted, false)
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
