//! Jobs that get another time, lane or position.

use std::collections::BTreeSet;
use std::sync::Arc;

use awa_core::{Instant, JobId, LaneId, LaneSeq, Reply, Ring, Window};

use crate::lock::{Key, Rel, SessionId};
use crate::rows::{Body, Deferred, Ready};
use crate::{Done, Mutation, World};

impl World {
    /// Takes a deferred job away, unless it is parked.
    fn take_deferred(&mut self, s: SessionId, job: JobId) -> Option<Deferred> {
        let view = self.view(s);
        self.tables.deferred.one(&view, |d| d.job == job && d.parked.is_none())?;
        let by = self.xid(s);
        self.tables.deferred.take(&view, by, |d| d.job == job).pop()
    }

    pub(crate) fn promote_job(&mut self, s: SessionId, job: JobId) -> Done<Reply> {
        self.lock(s, Key::Deferred(job))?;
        let at = self.open(&self.view(s), Ring::Queue);
        self.write(s, &[Rel::Ready], at.slot)?;
        let Some(d) = self.take_deferred(s, job) else { return Ok(Reply::Moved(Vec::new())) };
        let (by, seq) = (self.xid(s), self.draw_position());
        let body = Arc::new(Body { run_at: d.run_at.min(self.now), ..(*d.body).clone() });
        self.append(by, at, (d.lane, seq), (d.attempt, d.run_lease), job, body);
        Ok(Reply::Moved(vec![(job, d.lane)]))
    }

    pub(crate) fn change_deferred(
        &mut self,
        s: SessionId,
        job: JobId,
        run_at: Option<Instant>,
        to: Option<LaneId>,
    ) -> Done<Reply> {
        self.lock(s, Key::Deferred(job))?;
        let Some(d) = self.take_deferred(s, job) else { return Ok(Reply::Moved(Vec::new())) };
        let (run_at, lane) = (run_at.unwrap_or(d.run_at), to.unwrap_or(d.lane));
        let (by, body) = (self.xid(s), Arc::new(Body { run_at, ..(*d.body).clone() }));
        self.tables.deferred.insert(by, Deferred { run_at, lane, body, ..d });
        Ok(Reply::Moved(vec![(job, lane)]))
    }

    pub(crate) fn move_positions(
        &mut self,
        s: SessionId,
        (from, to): (LaneId, LaneId),
        positions: &[LaneSeq],
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let view = self.view(s);
        let open = self.open(&view, Ring::Queue);
        let waiting = self.unclaimed(&view, from, &Window::default()).into_iter();
        let positions = BTreeSet::from_iter(positions);
        let taken: Vec<Ready> = waiting.filter(|r| positions.contains(&r.seq)).cloned().collect();
        for row in &taken {
            self.write(s, &[Rel::Tombstones, Rel::Evidence], row.at.slot)?;
            self.write(s, &[Rel::Ready], open.slot)?;
        }
        if self.mutation != Mutation::MoveLeavesJobBehind {
            self.spend(s, &taken);
        }
        let mut moved = Vec::new();
        for row in taken {
            let keeps = self.mutation == Mutation::MoveKeepsPosition;
            let (by, seq) = (self.xid(s), if keeps { row.seq } else { self.draw_position() });
            moved.push((row.job, to));
            self.append_row(by, Ready { at: open, lane: to, seq, ..row });
        }
        moved.sort();
        Ok(Reply::Moved(moved))
    }
}
