//! Queues that keep dead letters.

use std::collections::BTreeSet;
use std::sync::Arc;

use awa_core::{
    JobFilter, JobId, JobState, LaneId, LaneSeq, QueueName, Reply, Ring, Segment, Slot,
    TerminalFilter, TerminalRef,
};

use crate::job::hydrate;
use crate::lock::{Mode, Rel, SessionId};
use crate::rows::{Body, Compact, DeadQueue, Done as DoneRow, Tombstone};
use crate::table::View;
use crate::{Done, Mutation, World};

impl World {
    pub(crate) fn keep_dead_letters(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        on: bool,
        completed: bool,
    ) -> Reply {
        let view = self.view(s);
        let was = self.tables.dead_queues.one(&view, |q| q.queue == *queue);
        let kept = |completed| Some(DeadQueue { queue: queue.clone(), completed });
        let is = match (on, completed) {
            (true, true) => kept(true),
            (true, false) => was.clone().or_else(|| kept(false)),
            (false, true) => was.as_ref().and_then(|_| kept(false)),
            (false, false) => None,
        };
        if was != is {
            let by = self.xid(s);
            self.tables.dead_queues.take(&view, by, |q| q.queue == *queue);
            if let Some(is) = is {
                self.tables.dead_queues.insert(by, is);
            }
        }
        Reply::Marked
    }

    /// The lanes whose queues keep their completed jobs.
    pub(crate) fn keeping(&self, view: &View) -> BTreeSet<LaneId> {
        let queues = self.tables.dead_queues.seen(view).filter(|q| q.completed);
        queues.flat_map(|q| self.lanes_of(view, &q.queue)).map(|l| l.lane).collect()
    }

    /// Moves completed jobs of such queues to the dead letters, in whole rows until there are `limit` jobs.
    pub(crate) fn move_completed(&mut self, s: SessionId, from: Slot, limit: i64) -> Done<Reply> {
        self.hold(s, &[Rel::Ready], from, Mode::AccessShare)?;
        self.write(s, &[Rel::Compact, Rel::Hidden, Rel::Done, Rel::Deltas], from)?;
        let view = self.view(s);
        let at = self.open(&view, Ring::DeadLetter);
        self.write(s, &[Rel::Done, Rel::Deltas], at.slot)?;
        let lanes = self.keeping(&view);
        let mut jobs = 0;
        let mut batches: Vec<Compact> = Vec::new();
        for c in self.tables.compact.seen(&view) {
            if c.at.slot == from && lanes.contains(&c.lane) && jobs < limit {
                jobs += c.jobs.len() as i64;
                batches.push(c.clone());
            }
        }
        let general = self.tables.done.seen(&view).filter(|d| {
            d.at.slot == from && d.state == JobState::Completed && lanes.contains(&d.lane)
        });
        let general: Vec<DoneRow> = general.take(limit.max(0) as usize).cloned().collect();
        if batches.is_empty() && general.is_empty() {
            return Ok(Reply::Carried { rows: 0, deltas: 0 });
        }
        let by = self.xid(s);
        let mut kept = Vec::new();
        for c in batches {
            let of_row = |t: &Tombstone| t.at == c.at && t.lane == c.lane && c.has(t.seq);
            let hidden = self.tables.hidden.take(&view, by, of_row);
            let shown = c.jobs.iter().filter(|(t, _)| hidden.iter().all(|h| h.seq != t.seq));
            kept.extend(shown.map(|(taken, began)| c.history_of(taken, *began)));
            if self.mutation != Mutation::KeptCompletedStay {
                self.tables.compact.take(&view, by, |row| *row == c);
            }
        }
        for d in &general {
            self.tables.done.take(&view, by, |row| row == d);
            self.delta(by, d, -1);
        }
        kept.extend(general);
        let rows = kept.len() as i64;
        for d in kept {
            let body = hydrate(&self.bodies(&view), &d);
            let kind = body.as_ref().map_or_else(|| d.kind.clone(), |body| body.kind.clone());
            self.put_done(s, DoneRow { at, body, kind, payload: None, ..d })?;
        }
        Ok(Reply::Carried { rows, deltas: rows })
    }

    pub(crate) fn match_failed(
        &mut self,
        s: SessionId,
        (jobs, filter): (Option<&[JobId]>, &JobFilter),
        after: Option<JobId>,
        limit: i64,
    ) -> Done<Reply> {
        self.match_rows(s, &TerminalFilter::Failed(filter.clone()), limit, |d| {
            Ring::of_history(d.at.slot) == Ring::Queue
                && jobs.is_none_or(|jobs| jobs.contains(&d.job))
                && after.is_none_or(|after| d.job > after)
        })
    }

    pub(crate) fn move_failed(&mut self, s: SessionId, rows: &[TerminalRef]) -> Done<Reply> {
        let found = self.take_terminal(s, rows, |w, view, d| {
            (d.state, Ring::of_history(d.at.slot)) == (JobState::Failed, Ring::Queue)
                && hydrate(&w.bodies(view), d).is_some()
        })?;
        let view = self.view(s);
        let at = self.open(&view, Ring::DeadLetter);
        self.write(s, &[Rel::Done, Rel::Deltas], at.slot)?;
        let moved = found.iter().map(|d| (d.job, d.lane)).collect();
        for d in found {
            let is_wide = self.mutation != Mutation::DeadLetterNarrow;
            let body = hydrate(&self.bodies(&view), &d).filter(|_| is_wide);
            if self.mutation != Mutation::MovedFailureStays {
                self.remove_done(s, &d);
            }
            self.put_done(s, DoneRow { at, body, payload: None, ..d })?;
        }
        Ok(Reply::Moved(moved))
    }

    /// The segment for the history of a job that ends now: its ready row's, or the open one for dead letters.
    pub(crate) fn history_of(
        &self,
        view: &View,
        (ready, lane): (Segment, LaneId),
        fails: bool,
    ) -> Segment {
        let queue = self.tables.lanes.seen(view).find(|l| l.lane == lane).map(|l| &l.queue);
        let mut keep = self.tables.dead_queues.seen(view);
        let keeps = fails && keep.any(|q| Some(&q.queue) == queue);
        if keeps { self.open(view, Ring::DeadLetter) } else { ready }
    }

    /// The row of history of an attempt's job. It is narrow beside the ready row, and wide elsewhere.
    pub(crate) fn history_row(
        &self,
        view: &View,
        (ready, lane, seq): (Segment, LaneId, LaneSeq),
        (body, payload): (&Arc<Body>, Option<String>),
        row: DoneRow,
    ) -> DoneRow {
        let at = self.history_of(view, (ready, lane), row.state == JobState::Failed);
        if at == ready || self.mutation == Mutation::DeadLetterNarrow {
            return DoneRow { at, lane, seq, payload, ..row };
        }
        let body = Some(Arc::new(Body { payload, ..(**body).clone() }));
        DoneRow { at, lane, seq, body, ..row }
    }
}
