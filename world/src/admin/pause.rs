//! Pauses of queues.

use awa_core::{Instant, LaneId, Pause, QueueName, Reply, Span};

use crate::lock::{Key, SessionId};
use crate::rows::FlowRow;
use crate::table::View;
use crate::{Done, Mutation, World};

impl World {
    /// Whether plain claims of the lane take nothing.
    pub(crate) fn is_paused(&self, view: &View, lane: LaneId) -> bool {
        let mut limited =
            self.tables.flows.seen(view).filter(|(_, row)| matches!(row, FlowRow::Settings(_)));
        let is_limited = limited.any(|(queue, _)| self.lane_ids(view, queue).contains(&lane));
        (is_limited && self.mutation != Mutation::LimitsUnseen) || self.has_pause(view, lane)
    }

    pub(crate) fn has_pause(&self, view: &View, lane: LaneId) -> bool {
        let queue = self.tables.lanes.seen(view).find(|l| l.lane == lane).map(|l| &l.queue);
        let covers = |p: &Pause| queue.is_some_and(|queue| p.covers(queue.as_str()));
        let mut pauses = self.tables.pauses.seen(view).filter(|p| self.holds(p));
        pauses.any(|p| p.queue.is_none() || covers(p))
    }

    fn holds(&self, pause: &Pause) -> bool {
        pause.until.is_none_or(|until| until > self.now)
    }

    pub(crate) fn pause(
        &mut self,
        s: SessionId,
        (queue, until): (&Option<QueueName>, Option<Instant>),
        (by, reason): (&str, &str),
    ) -> Done<Reply> {
        self.lock(s, Key::Pause(queue.clone()))?;
        let (view, ends) = (self.view(s), |until: Option<Instant>| until.unwrap_or(Instant::LAST));
        let known = self.tables.pauses.one(&view, |p| p.queue == *queue);
        if known.is_none_or(|p| ends(p.until) < ends(until)) {
            let xid = self.xid(s);
            self.tables.pauses.take(&view, xid, |p| p.queue == *queue);
            let (queue, paused_at) = (queue.clone(), self.now);
            let (by, reason) = (by.to_owned(), reason.to_owned());
            self.tables.pauses.insert(xid, Pause { queue, paused_at, until, by, reason });
        }
        Ok(Reply::Marked)
    }

    pub(crate) fn pause_for(
        &mut self,
        s: SessionId,
        by: &str,
        pauses: &[(QueueName, Span, String)],
    ) -> Done<Reply> {
        let (view, paused_at) = (self.view(s), self.now);
        let mut longer = Vec::new();
        for (queue, span, reason) in pauses {
            let (queue, end) = (Some(queue.clone()), paused_at.after(*span));
            let known = self.tables.pauses.one(&view, |p| p.queue == queue);
            if known.as_ref().is_none_or(|p| p.until.is_some_and(|until| until < end)) {
                let (until, by, reason) = (Some(end), by.to_owned(), reason.clone());
                let new = Pause { queue, paused_at, until, by, reason };
                longer.push(known.filter(|p| self.holds(p)).map_or(new, |p| Pause { until, ..p }));
            }
        }
        // A step that waits runs again from its start, so it takes all its locks before it writes.
        for pause in &longer {
            self.lock(s, Key::Pause(pause.queue.clone()))?;
        }
        for pause in longer {
            let xid = self.xid(s);
            self.tables.pauses.take(&view, xid, |p| p.queue == pause.queue);
            self.tables.pauses.insert(xid, pause);
        }
        Ok(Reply::Executed)
    }

    pub(crate) fn resume(&mut self, s: SessionId, queue: &Option<QueueName>) -> Done<Reply> {
        self.lock(s, Key::Pause(queue.clone()))?;
        let view = self.view(s);
        let mut ended = Vec::new();
        if self.tables.pauses.one(&view, |p| p.queue == *queue).is_some() {
            let xid = self.xid(s);
            ended = self.tables.pauses.take(&view, xid, |p| p.queue == *queue);
        }
        ended.retain(|p| self.holds(p));
        Ok(Reply::PausesRead(ended))
    }

    pub(crate) fn read_pauses(&self, s: SessionId) -> Reply {
        let view = self.view(s);
        let held = self.tables.pauses.seen(&view).filter(|p| self.holds(p));
        let mut pauses: Vec<Pause> = held.cloned().collect();
        pauses.sort();
        if self.is_copy(&view) {
            let reason = "this database is a copy, so no jobs run until you run `awa accept-copy`";
            let (by, reason) = ("awa".to_owned(), reason.to_owned());
            let at = pauses.partition_point(|p| p.queue.is_none());
            pauses.insert(at, Pause { queue: None, paused_at: self.now, until: None, by, reason });
        }
        Reply::PausesRead(pauses)
    }
}
