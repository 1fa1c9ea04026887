//! Sequences that went back or ahead, and their repair (H73).

use std::collections::BTreeSet;
use std::sync::Arc;

use awa_core::sequences::{Behind, Requeued, Witness};
use awa_core::{BatchId, Generation, JobId, LaneId, LaneSeq, Reply, Ring, Segment, Slot};

use super::lock::{Mode, Rel, SessionId};
use super::rows::{Body, Evidence, KeyRow, Ready};
use super::table::View;
use super::{Done, World};

const fn rounded_up(value: i64, step: i64) -> i64 {
    (value + step - 1) / step * step
}

impl World {
    /// Switches over to a server that has all rows but unused sequences, as logical replication
    /// leaves it. Workers must forget their windows. Combine it with [`World::mark_as_copy`] to
    /// model the acceptance of the copy too.
    ///
    /// PostgreSQL rejects a position that repeats within one lane and slot, and the World doesn't.
    /// Rotate the queue ring first.
    pub fn set_sequences_back(&mut self) {
        (self.last_position, self.last_batch, self.last_lane, self.last_request) = (0, 0, 0, 0);
        (self.open_segment, self.strays) =
            (Segment { slot: Slot(0), generation: Generation(0) }, 0);
        self.change_server();
    }

    /// Adds a margin to the sequences that claims use, as tools for logical replication do.
    #[doc(hidden)]
    pub fn add_sequence_margin(&mut self, margin: i64) {
        let Segment { slot, generation } = self.open_segment;
        let open = generation.0 * 1024 + i64::from(slot.0) + margin;
        self.open_segment =
            Segment { slot: Slot((open % 1024) as i32), generation: Generation(open / 1024) };
        self.strays += margin;
        self.last_position += margin;
        self.last_batch = self.last_batch.max(4096) + margin;
    }

    pub(super) fn next_batch(&mut self) -> BatchId {
        self.last_batch += 4096;
        BatchId(rounded_up(self.last_batch, 4096))
    }

    pub(super) fn realign_sequences(&mut self, s: SessionId) -> Done<Reply> {
        let open = self.open(&self.view(s), Ring::Queue);
        let offset = self.last_batch % 4096;
        if self.open_segment != open || offset != 0 {
            self.lock_ring(s, Ring::Queue)?;
            self.open_segment = open;
            self.strays += 1;
        }
        if offset != 0 {
            self.last_batch += (1 << 30) - offset;
        }
        Ok(Reply::Executed)
    }

    /// Finds the sequences that are behind their rows, and advances them if asked to.
    pub(super) fn find_behind(&mut self, s: SessionId, advances: bool) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence, Rel::Done, Rel::Claims])?;
        let (view, t) = (self.view(s), &self.tables);
        let spent =
            |e: &Evidence| e.ranges.iter().map(|(_, to)| to - 1).fold(e.spent_to.0, i64::max);
        let positions = (t.ready.seen(&view).map(|r| r.seq.0))
            .chain(t.evidence.seen(&view).map(spent))
            .chain(t.done.seen(&view).map(|d| d.job.0))
            .chain(t.deferred.seen(&view).map(|d| d.job.0))
            .chain(t.promises.seen(&view).map(|row| row.promise.job.0));
        let batches = t.claims.seen(&view).map(|c| c.batch.0);
        let lanes = t.lanes.seen(&view).map(|l| l.lane.0);
        let requests = t.requests.seen(&view).map(|r| r.id.0);
        let requests = requests.chain(t.settled.seen(&view).map(|r| r.id.0));
        // Each margin is a multiple of its sequence's increment.
        let sequences = [
            ("position_seq", &mut self.last_position, positions.max(), 1, 1 << 20),
            ("lease_claim_receipt_id_seq", &mut self.last_batch, batches.max(), 4096, 1 << 22),
            ("queue_lanes_lane_id_seq", &mut self.last_lane, lanes.max(), 1, 0),
            ("requests_request_id_seq", &mut self.last_request, requests.max(), 1, 1 << 20),
        ];
        let mut behind = Vec::new();
        for (name, last, needed, step, margin) in sequences {
            let drawn = rounded_up(*last, step);
            let Some(needed) = needed.filter(|needed| drawn < *needed) else { continue };
            behind.push(Behind::new(name.to_owned(), drawn, needed));
            if advances {
                *last = needed + margin;
            }
        }
        Ok(Reply::BehindFound(behind))
    }

    pub(super) fn restore_open_segment(&mut self, s: SessionId) -> Reply {
        let open = self.open(&self.view(s), Ring::Queue);
        if self.open_segment != open {
            self.xid(s);
            (self.open_segment, self.strays) = (open, self.strays + 1);
        }
        Reply::Executed
    }

    pub(super) fn draw_witness(&mut self, s: SessionId) -> Reply {
        Reply::WitnessDrawn(Witness::new(self.xid(s)))
    }

    /// An id that was never allocated here belongs to another server, and counts as settled.
    pub(super) fn check_witness(&self, s: SessionId, witness: Witness) -> Reply {
        let seen = self.view(s).snapshot;
        Reply::WitnessChecked { settled: seen.xmin >= witness.xid() || seen.xmax < witness.xid() }
    }

    /// The lane's rows in the slot whose positions count as spent, and how many more they are than
    /// the slot's own evidence accounts for.
    fn covered_rows(&self, view: &View, slot: Slot, lane: LaneId) -> (Vec<Ready>, i64) {
        let spent = self.spent(view, lane);
        let rows = self.tables.ready.seen(view).filter(|r| (r.at.slot, r.lane) == (slot, lane));
        let rows: Vec<Ready> = rows.filter(|r| spent.has(r.seq.0)).cloned().collect();
        let own = self.tables.evidence.seen(view).filter(|e| (e.at.slot, e.lane) == (slot, lane));
        let surplus = rows.len() as i64 - own.map(Evidence::spent).sum::<i64>();
        (rows, surplus)
    }

    fn read_slot_and_evidence(&mut self, s: SessionId, slot: Slot) -> Done<()> {
        self.hold(s, &[Rel::Ready], slot, Mode::AccessShare)?;
        self.read(s, &[Rel::Evidence])
    }

    pub(super) fn find_passed_over(&mut self, s: SessionId, slot: Slot) -> Done<Reply> {
        self.read_slot_and_evidence(s, slot)?;
        let view = self.view(s);
        let rows = self.tables.ready.seen(&view).filter(|r| r.at.slot == slot);
        let lanes: BTreeSet<LaneId> = rows.map(|r| r.lane).collect();
        let counts = lanes.into_iter().map(|lane| (lane, self.covered_rows(&view, slot, lane).1));
        Ok(Reply::PassedOverFound(counts.filter(|(_, jobs)| *jobs > 0).collect()))
    }

    pub(super) fn check_passed_over(
        &mut self,
        s: SessionId,
        slot: Slot,
        at: LaneSeq,
    ) -> Done<Reply> {
        self.read_slot_and_evidence(s, slot)?;
        let view = self.view(s);
        let is_covered_here = |lane| {
            let mut own = self.tables.evidence.seen(&view);
            own.any(|e| {
                (e.at.slot, e.lane) == (slot, lane) && (e.spent_to >= at || e.ranges.has(at.0))
            })
        };
        let mut rows = self.tables.ready.seen(&view).filter(|r| (r.at.slot, r.seq) == (slot, at));
        let passed_over =
            rows.any(|r| self.spent(&view, r.lane).has(at.0) && !is_covered_here(r.lane));
        Ok(Reply::PassedOverChecked { passed_over })
    }

    /// Whether anything shows that the row was claimed or cancelled.
    fn has_trace(&self, view: &View, row: &Ready) -> bool {
        let t = &self.tables;
        let is_here = |at: Segment, lane| (at.slot, lane) == (row.at.slot, row.lane);
        let is_later = |job, run_lease, body: &Body| {
            job == row.job && run_lease > row.run_lease && body.created_at == row.body.created_at
        };
        t.compact.seen(view).any(|c| is_here(c.at, c.lane) && c.has(row.seq))
            || t.claims
                .seen(view)
                .any(|c| is_here(c.ready, c.lane) && c.jobs.iter().any(|j| j.seq == row.seq))
            || t.tombstones.seen(view).any(|x| is_here(x.at, x.lane) && x.seq == row.seq)
            || t.done.seen(view).any(|d| match &d.body {
                None => is_here(d.at, d.lane) && d.seq == row.seq,
                Some(body) => is_later(d.job, d.run_lease, body),
            })
            || t.ready.seen(view).any(|r| has_moved(r) && is_later(r.job, r.run_lease, &r.body))
            || t.deferred.seen(view).any(|d| is_later(d.job, d.run_lease, &d.body))
    }

    pub(super) fn requeue_passed_over(
        &mut self,
        s: SessionId,
        slot: Slot,
        lane: LaneId,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence, Rel::Done, Rel::Claims])?;
        self.hold(s, &[Rel::Compact], slot, Mode::AccessShare)?;
        self.write(s, &[Rel::Tombstones, Rel::Evidence], slot)?;
        let view = self.view(s);
        let (mut rows, surplus) = self.covered_rows(&view, slot, lane);
        rows.retain(|row| !self.has_trace(&view, row));
        if rows.is_empty() || rows.len() as i64 != surplus {
            return Ok(Reply::JobsRequeued(Vec::new()));
        }
        let open = self.open(&view, Ring::Queue);
        self.write(s, &[Rel::Ready], open.slot)?;
        self.spend(s, &rows);
        let (by, view) = (self.xid(s), self.view(s));
        let mut requeued = Vec::new();
        for row in &rows {
            let (was, seq) = (row.job, self.draw_position());
            let now = if has_moved(row) { was } else { JobId(seq.0) };
            self.append(
                by,
                open,
                (lane, seq),
                (row.attempt, row.run_lease),
                now,
                Arc::clone(&row.body),
            );
            let is_its = |k: &KeyRow| now != was && (k.job, k.lane) == (Some(was), Some(lane));
            for key in self.tables.keys.take(&view, by, is_its) {
                self.tables.keys.insert(by, KeyRow { job: Some(now), ..key });
            }
            requeued.push(Requeued { was, now, lane });
        }
        Ok(Reply::JobsRequeued(requeued))
    }
}

/// A job's id is its first position.
fn has_moved(row: &Ready) -> bool {
    row.job.0 != row.seq.0
}
