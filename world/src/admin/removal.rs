//! Removed queues. Their marks share the table of queues, because every table adds to the cost of cloning a World.

use std::collections::BTreeMap;

use awa_core::{QueueName, Reply};

use crate::lock::{Key, SessionId};
use crate::rows::QueueRow;
use crate::{Done, World};

impl World {
    pub(crate) fn find_open_lanes(&self, s: SessionId, queue: &QueueName) -> Reply {
        let is_open = self.removal(s, queue).is_none();
        Reply::LanesFound(if is_open { self.lanes_of(&self.view(s), queue) } else { Vec::new() })
    }

    pub(crate) fn reopen_queue(&mut self, s: SessionId, queue: &QueueName) -> Done<Reply> {
        let Some(mark) = self.removal(s, queue) else {
            return Ok(Reply::Tried { locked: true });
        };
        let Reply::Counted(Some(c)) = self.read_counts(s, queue)? else {
            return Ok(Reply::Tried { locked: false });
        };
        let kept =
            c.available + c.scheduled + c.retryable + c.running + c.waiting_external + c.failed;
        let is_open =
            kept > 0 || c.completed + c.cancelled + c.pruned_other + c.pruned_failed > mark;
        if is_open && self.lock(s, Key::Queue(queue.clone())).is_ok() {
            self.set_removal(s, queue, None);
        }
        Ok(Reply::Tried { locked: is_open })
    }

    pub(crate) fn mark_removed(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        finished: Option<i64>,
    ) -> Done<Reply> {
        self.lock(s, Key::Queue(queue.clone()))?;
        self.set_removal(s, queue, finished);
        Ok(Reply::Executed)
    }

    pub(crate) fn read_removals(&self, s: SessionId) -> Reply {
        let view = self.view(s);
        let queues = self.tables.queues.seen(&view);
        let marks: BTreeMap<_, _> =
            queues.filter_map(|q| Some((q.queue.clone(), q.removed_with?))).collect();
        Reply::RemovalsRead(marks.into_iter().collect())
    }

    /// Under the lock on the queue.
    fn set_removal(&mut self, s: SessionId, queue: &QueueName, mark: Option<i64>) {
        if self.removal(s, queue) != mark {
            let (view, by) = (self.view(s), self.xid(s));
            for row in self.tables.queues.take(&view, by, |q| q.queue == *queue) {
                self.tables.queues.insert(by, QueueRow { removed_with: mark, ..row });
            }
        }
    }

    fn removal(&self, s: SessionId, queue: &QueueName) -> Option<i64> {
        self.tables.queues.seen(&self.view(s)).find(|q| q.queue == *queue)?.removed_with
    }
}
