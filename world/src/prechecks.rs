//! The cheap checks that precede searches for jobs and for maintenance.

use std::hash::{DefaultHasher, Hash, Hasher};

use awa_core::ops::DueWork;
use awa_core::reply::Polled;
use awa_core::{Instant, LaneId, LaneSeq, Opening, Reply, Ring, Slot, Span};

use super::lock::{Mode, Rel, SessionId};
use super::{Done, Mutation, World};

impl World {
    pub(super) fn check_work(
        &self,
        s: SessionId,
        from: Instant,
        within: Span,
        promises: bool,
    ) -> Reply {
        let view = self.view(s);
        let range = from..=self.now.after(within);
        let times = self.tables.deferred.seen(&view).map(|d| d.run_at);
        Reply::WorkChecked(DueWork {
            now: self.clock(),
            due: times.filter(|at| range.contains(at)).min(),
            requests: self.has_requests(&view),
            wake_ups: promises && self.has_wake_ups(&view) || self.has_watched_wake_ups(&view),
            reviews: promises && self.has_reviews(&view),
        })
    }

    pub(super) fn poll_open(
        &mut self,
        s: SessionId,
        lanes: &[(LaneId, Option<LaneSeq>)],
        expected: Option<Opening>,
        sample_from: LaneSeq,
    ) -> Done<Reply> {
        let slot = expected.map_or(Slot(0), |open| open.segment.slot);
        self.hold(s, &[Rel::Ready, Rel::Evidence], slot, Mode::AccessShare)?;
        let view = self.view(s);
        let mut polled =
            Polled { seen: view.snapshot.clone(), holding: Vec::new(), paused: Vec::new() };
        for &(lane, floor) in lanes {
            if self.is_paused(&view, lane) {
                polled.paused.push(lane);
            } else if let Some(mut floor) = floor {
                if self.mutation == Mutation::PollFromNewestSample {
                    floor = LaneSeq(sample_from.0 - 1);
                }
                let spent = self.spent(&view, lane);
                let mut rows =
                    self.tables.ready.seen(&view).filter(|r| (r.lane, r.at.slot) == (lane, slot));
                polled
                    .holding
                    .extend(rows.any(|r| r.seq > floor && !spent.has(r.seq.0)).then_some(lane));
            }
        }
        polled.holding.sort();
        polled.paused.sort();
        let position = LaneSeq(self.last_position);
        let open = match expected {
            Some(expected) if self.mutation == Mutation::PollMissesRotation => expected,
            Some(_) | None => self.opening(),
        };
        let is_due = position >= sample_from || expected != Some(open);
        let is_wrong = self.mutation == Mutation::PollSamplesXmax;
        let xid = is_due.then(|| if is_wrong { view.snapshot.xmax } else { self.xid(s) });
        Ok(Reply::OpenPolled { polled, position, open, xid })
    }

    pub(super) fn check_rescues(&mut self, s: SessionId, silent_after: Span) -> Done<Reply> {
        self.read(s, &[Rel::Claims])?;
        let view = self.view(s);
        let is_overdue =
            self.tables.claims.seen(&view).any(|c| c.deadline_at.is_some_and(|at| at <= self.now));
        let may_be_due = is_overdue
            || self.find_silent(s, silent_after) != Reply::SilentFound(Vec::new())
            || self.find_due_cancels(s, 1) != Reply::CancelsFound(Vec::new());
        Ok(Reply::RescuesChecked { may_be_due })
    }

    pub(super) fn check_rings(&self, s: SessionId) -> Reply {
        let view = self.view(s);
        let mut digest = DefaultHasher::new();
        self.tables.slots.seen(&view).for_each(|slot| slot.hash(&mut digest));
        self.read_retention(s).hash(&mut digest);
        let bytes = |ring| self.load_of(&view, ring, self.open(&view, ring).slot, None).bytes;
        let open_bytes = Ring::ALL.map(bytes).into();
        Reply::RingsChecked { now: self.clock(), digest: digest.finish().cast_signed(), open_bytes }
    }
}
