//! Queues, lanes, enqueues, and claims.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use awa_core::flow::PARKED_AT;
use awa_core::limits::{ATTEMPTS_MAX, PRIORITY_MAX};
use awa_core::reply::{Claimed, Polled};
use awa_core::{
    Attempt, ClaimedJob, DueTime, Instant, JobId, JobState, LaneId, LaneSeq, NewJob, Priority,
    QueueName, Receipt, Reply, Ring, RunLease, Segment, Shard, Slot, SlotState, Span, Window,
    WorkerId, Xid,
};

use super::json::Json;
use super::lock::{Key, Mode, Rel, SessionId};
use super::rows::{Body, Claim, Deferred, Evidence, HeldKey, LaneRow, QueueRow, Ready, Taken};
use super::table::{Ranges, View};
use super::{Applied, Done, Mutation, Raised, Stop, World};

/// One act of a producer (docs/internals/claim-protocol.md, section 3): id, position, row.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Stage {
    /// Read which segment is open. The answer may be stale when the row is inserted. `CursorRead`.
    ReadCursor,
    /// Get a transaction id. `OwnXid`.
    AssignXid,
    /// Draw a position. `PositionRead`.
    DrawPosition,
    /// Draw a position under a savepoint, whose id is younger than the transaction's and in no
    /// snapshot's list, and then undo or release the savepoint. `PositionRead`.
    Savepoint {
        /// Undone: the savepoint's id is finished at once; released: with the transaction.
        undone: bool,
    },
    /// Insert a job at a position that was drawn, under a segment that was read. `Enqueued`.
    Insert(NewJob, Segment, LaneSeq),
}

pub(super) fn stored(text: &str) -> Done<String> {
    let json = Json::parse(text).ok_or_else(|| Stop::Raised(Raised::BadJson(text.to_owned())))?;
    Ok(json.to_string())
}

impl World {
    pub(crate) fn declare_queue(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        shards: i16,
    ) -> Done<Reply> {
        self.lock(s, Key::Queue(queue.clone()))?;
        let view = self.view(s);
        let known = self.lanes_of(&view, queue);
        let row = self.tables.queues.seen(&view).find(|q| q.queue == *queue).cloned();
        if row.as_ref().is_none_or(|q| q.shards < shards) {
            let by = self.xid(s);
            let view = self.view(s);
            self.tables.queues.take(&view, by, |q| q.queue == *queue);
            let removed_with = row.and_then(|q| q.removed_with);
            self.tables.queues.insert(by, QueueRow { queue: queue.clone(), shards, removed_with });
        }
        for (priority, shard) in (1..=PRIORITY_MAX)
            .flat_map(|p| (0..shards).map(move |shard| (Priority(p), Shard(shard))))
        {
            if !known.iter().any(|l| (l.priority, l.shard) == (priority, shard)) {
                let by = self.xid(s);
                self.last_lane += 1;
                let (lane, queue) = (LaneId(self.last_lane), queue.clone());
                self.tables.lanes.insert(by, LaneRow { lane, queue, priority, shard });
            }
        }
        Ok(Reply::LanesFound(self.lanes_of(&self.view(s), queue)))
    }

    pub(super) fn body(
        &self,
        job: &NewJob,
        run_at: Instant,
        key: Option<HeldKey>,
    ) -> Done<Arc<Body>> {
        Ok(Arc::new(Body {
            kind: job.kind.as_str().to_owned(),
            args: stored(&job.args)?,
            max_attempts: job.max_attempts,
            run_at,
            created_at: self.now,
            payload: job.payload.as_deref().map(stored).transpose()?,
            key,
        }))
    }

    pub(crate) fn enqueue_ready(&mut self, s: SessionId, jobs: &[NewJob]) -> Done<Reply> {
        let jobs = self.enqueue(s, None, jobs.iter().map(|job| (job, None)))?;
        Ok(Reply::Enqueued { jobs, xid: self.own(s) })
    }

    /// Enqueues into the open segment, or into one that was read before. Each job with the key that it has to take again if it is
    /// retried.
    pub(crate) fn enqueue<'a>(
        &mut self,
        s: SessionId,
        to: Option<Segment>,
        jobs: impl Iterator<Item = (&'a NewJob, Option<HeldKey>)>,
    ) -> Done<Vec<JobId>> {
        let jobs: Vec<_> = jobs.collect();
        if jobs.is_empty() {
            return Ok(Vec::new());
        }
        let at = to.unwrap_or_else(|| self.open(&self.view(s), Ring::Queue));
        self.write(s, &[Rel::Ready], at.slot)?;
        let body = |(job, key): &(&NewJob, _)| self.body(job, self.now, *key);
        let bodies = jobs.iter().map(body).collect::<Done<Vec<_>>>()?;
        let by = self.xid(s);
        let insert = |((job, _), body): (&(&NewJob, _), Arc<Body>)| {
            let seq = self.txn(s).reserved.take().unwrap_or_else(|| self.draw_position());
            self.append(by, at, (job.lane, seq), (Attempt(0), RunLease(0)), JobId(seq.0), body);
            JobId(seq.0)
        };
        let ids: Vec<JobId> = jobs.iter().zip(bodies).map(insert).collect();
        self.txn(s).enqueued += ids.len() as i64;
        Ok(ids)
    }

    pub(crate) fn append(
        &mut self,
        by: Xid,
        at: Segment,
        (lane, seq): (LaneId, LaneSeq),
        (attempt, run_lease): (Attempt, RunLease),
        job: JobId,
        body: Arc<Body>,
    ) {
        self.append_row(by, Ready { lane, seq, at, job, attempt, run_lease, rejoins: false, body });
    }

    pub(crate) fn append_row(&mut self, by: Xid, row: Ready) {
        if row.at != self.open_segment && self.mutation != Mutation::StrayUncounted {
            self.strays += 1;
        }
        self.tables.ready.insert(by, row);
    }

    /// Runs one act of a producer, so that others can be interleaved. Mutation B2 assigns the
    /// transaction id at the insert, after the position, as with a plain `DEFAULT nextval(..)`.
    ///
    /// # Panics
    /// As [`World::apply`] does.
    pub fn micro_enqueue(&mut self, s: SessionId, stage: &Stage) -> Applied {
        let ran = self.producer_acts(s, stage);
        self.answer(s, ran)
    }

    fn producer_acts(&mut self, s: SessionId, stage: &Stage) -> Done<Reply> {
        self.usable(s);
        self.keep_snapshot(s);
        match stage {
            Stage::ReadCursor => Ok(Reply::CursorRead(self.open(&self.view(s), Ring::Queue))),
            Stage::AssignXid if self.mutation == Mutation::XidAfterPosition => {
                Ok(Reply::OwnXid(None))
            }
            Stage::AssignXid => Ok(Reply::OwnXid(Some(self.xid(s)))),
            Stage::DrawPosition => Ok(self.drawn()),
            Stage::Savepoint { undone } => {
                self.savepoint(s, *undone);
                Ok(self.drawn())
            }
            Stage::Insert(job, at, seq) => {
                self.write(s, &[Rel::Ready], at.slot)?;
                let body = self.body(job, self.now, None)?;
                let (by, id) = (self.xid(s), JobId(seq.0));
                self.append(by, *at, (job.lane, *seq), (Attempt(0), RunLease(0)), id, body);
                self.txn(s).enqueued += 1;
                Ok(Reply::Enqueued { jobs: vec![id], xid: Some(by) })
            }
        }
    }

    fn drawn(&mut self) -> Reply {
        Reply::PositionRead {
            last: self.draw_position(),
            open: self.opening(),
            paused: false,
            requests: false,
        }
    }

    pub(crate) fn enqueue_deferred(
        &mut self,
        s: SessionId,
        jobs: &[(NewJob, Instant)],
    ) -> Done<Reply> {
        let jobs = jobs.iter().map(|(job, run_at)| (job, *run_at, None));
        let jobs = self.defer(s, jobs)?;
        Ok(Reply::Enqueued { jobs, xid: self.own(s) })
    }

    pub(crate) fn enqueue_scheduled(
        &mut self,
        s: SessionId,
        jobs: &[(NewJob, DueTime)],
    ) -> Done<Reply> {
        let later = jobs.iter().map(|(job, due)| Some((job.clone(), due.later_than(self.now)?)));
        match later.collect::<Option<Vec<_>>>() {
            Some(jobs) => self.enqueue_deferred(s, &jobs),
            None => Ok(Reply::Enqueued { jobs: Vec::new(), xid: None }),
        }
    }

    /// Enqueues jobs for later, each with its key, as [`World::enqueue`] does.
    pub(crate) fn defer<'a>(
        &mut self,
        s: SessionId,
        jobs: impl Iterator<Item = (&'a NewJob, Instant, Option<HeldKey>)>,
    ) -> Done<Vec<JobId>> {
        let mut ids = Vec::new();
        for (new, run_at, key) in jobs {
            let body = self.body(new, run_at, key)?;
            let (by, job, lane) = (self.xid(s), JobId(self.draw_position().0), new.lane);
            let (state, attempt, run_lease) = (JobState::Scheduled, Attempt(0), RunLease(0));
            let (attempted_at, parked) = (None, None);
            self.tables.deferred.insert(
                by,
                Deferred {
                    run_at,
                    job,
                    lane,
                    state,
                    attempt,
                    run_lease,
                    attempted_at,
                    body,
                    parked,
                },
            );
            ids.push(job);
        }
        self.txn(s).enqueued += ids.len() as i64;
        Ok(ids)
    }

    /// Promotes due jobs. Skips rows that another session has locked.
    pub(crate) fn promote(&mut self, s: SessionId, from: Instant, limit: i64) -> Done<Reply> {
        let view = self.view(s);
        let at = self.open(&self.view(s), Ring::Queue);
        let due =
            self.tables.deferred.seen(&view).filter(|d| (from..=self.now).contains(&d.run_at));
        let is_free = |d: &Deferred| !self.locks.held_by_other(s, &Key::Deferred(d.job));
        let rows = share_between_lanes(due.collect(), limit.max(0) as usize, is_free);
        let mut promoted = Vec::new();
        if !rows.is_empty() {
            self.write(s, &[Rel::Ready], at.slot)?;
        }
        for d in rows {
            self.lock(s, Key::Deferred(d.job))?;
            let by = self.xid(s);
            self.tables.deferred.take(&view, by, |row| row.job == d.job);
            let seq = self.draw_position();
            let body = Arc::new(Body { run_at: d.run_at, ..(*d.body).clone() });
            self.append(by, at, (d.lane, seq), (d.attempt, d.run_lease), d.job, body);
            promoted.push((d.job, d.lane));
        }
        Ok(Reply::Promoted(promoted))
    }

    pub(crate) fn promote_from(&mut self, s: SessionId, from: Instant, limit: i64) -> Done<Reply> {
        let view = self.view(s);
        let due =
            self.tables.deferred.seen(&view).filter(|d| (from..=self.now).contains(&d.run_at));
        if due.count() as i64 > limit {
            return Ok(Reply::Promoted(Vec::new()));
        }
        self.promote(s, from, limit)
    }

    pub(crate) fn next_due(&self, s: SessionId) -> Reply {
        let view = self.view(s);
        let due =
            self.tables.deferred.seen(&view).map(|d| d.run_at).min().filter(|due| *due < PARKED_AT);
        let requests =
            self.has_requests(&view) || self.has_wake_ups(&view) || self.has_reviews(&view);
        Reply::NextDue { now: self.clock(), due, requests }
    }

    pub(crate) fn lock_lane(&mut self, s: SessionId, lane: LaneId) -> Done<Reply> {
        self.keep_for_claim(s);
        self.lock(s, Key::Lane(lane))?;
        Ok(Reply::Locked)
    }

    pub(crate) fn read_position(&mut self, s: SessionId, lane: LaneId) -> Reply {
        let view = self.view(s);
        let paused = self.is_paused(&view, lane) || self.is_copy(&view);
        let requests = self.has_requests(&view);
        self.txn(s).paused = paused;
        Reply::PositionRead {
            last: LaneSeq(self.last_position),
            open: self.opening(),
            paused,
            requests,
        }
    }

    pub(crate) fn try_lane(&mut self, s: SessionId, lane: LaneId) -> Reply {
        let taken = self.locks.take(s, Key::Lane(lane), Mode::Exclusive);
        Reply::Tried { locked: taken.is_ok() }
    }

    /// Whether a claim may search the lane: its transaction has locked it, and did not find it paused.
    fn may_claim(&mut self, s: SessionId, lane: LaneId) -> bool {
        let careless = [Mutation::LaneLockForgotten, Mutation::BusyLaneClaimed];
        let has_lane = careless.contains(&self.mutation) || self.locks.has(s, &Key::Lane(lane));
        has_lane && (!self.txn(s).paused || self.mutation == Mutation::PauseUnseen)
    }

    /// Claims look into every slot; mutation B11 leaves the pruned ones out.
    fn looks_into(&self, view: &View, slot: Slot) -> bool {
        let key = (Ring::Queue, slot, SlotState::Pruned);
        self.mutation != Mutation::ClaimSkipsPruned
            || !self.tables.slots.seen(view).any(|s| (s.ring, s.slot, s.state) == key)
    }

    /// The rows that a claim with that window would find, in lane order.
    pub(crate) fn unclaimed<'a>(
        &'a self,
        view: &'a View,
        lane: LaneId,
        window: &Window,
    ) -> Vec<&'a Ready> {
        let (low, spent) = (window.low(&view.snapshot), self.spent(view, lane));
        let rows = self.tables.ready.seen(view).filter(|r| r.lane == lane && r.seq > low);
        rows.filter(|r| !spent.has(r.seq.0) && self.looks_into(view, r.at.slot)).collect()
    }

    pub(crate) fn poll(&mut self, s: SessionId, lanes: &[(LaneId, Window)]) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let view = self.view(s);
        let holds = |lane, window| !self.unclaimed(&view, lane, window).is_empty();
        let (mut holding, mut paused) = (BTreeSet::new(), BTreeSet::new());
        for (lane, window) in lanes {
            if self.is_paused(&view, *lane) {
                paused.insert(*lane);
            } else if holds(*lane, window) {
                holding.insert(*lane);
            }
        }
        let [holding, paused] = [holding, paused].map(|lanes| lanes.into_iter().collect());
        Ok(Reply::Polled(Polled { seen: view.snapshot, holding, paused }))
    }

    /// How far the evidence that a claim without a low bound reads covers the lane without a gap.
    fn known_floor(&self, view: &View, lane: LaneId) -> LaneSeq {
        /// The newest rows, whose `spent_to` tells the claim which others to skip.
        const NEWEST: usize = 8;
        let last_seq = |e: &Evidence| e.ranges.iter().last().map_or(0, |(_, to)| to - 1);
        let mut rows: Vec<_> = self.tables.evidence.seen(view).filter(|e| e.lane == lane).collect();
        rows.sort_by_key(|e| Reverse(last_seq(e)));
        let start = rows.iter().take(NEWEST).map(|e| e.spent_to.0).fold(0, i64::max);
        rows.retain(|e| last_seq(e) > start);
        let floor = rows.iter().map(|e| e.spent_to.0).fold(start, i64::max);
        let ranges = rows.iter().flat_map(|e| e.ranges.iter());
        let spent = Ranges::of(ranges.chain([(0, floor.saturating_add(1))]));
        LaneSeq(spent.iter().next().map_or(floor, |(_, to)| to - 1))
    }

    /// The rows that a claim takes, and whether a bound may have left others.
    fn within(&self, mut rows: Vec<&Ready>, (limit, bytes_max): (u16, i64)) -> (Vec<Ready>, bool) {
        if self.mutation == Mutation::YoungestFirst {
            rows.reverse();
        }
        let more = usize::from(self.mutation == Mutation::LimitForgotten);
        let limit = usize::from(limit) + more;
        let (mut taken, mut bytes) = (Vec::new(), 0);
        for row in rows {
            let payload = row.body.payload.as_ref().map_or(0, |payload| payload.len());
            bytes += (row.body.args.len() + payload) as i64;
            let fits = taken.is_empty() || bytes <= bytes_max;
            if !fits || taken.len() == limit {
                return (taken, true);
            }
            taken.push(row.clone());
        }
        let full = taken.len() == limit;
        (taken, full)
    }

    pub(crate) fn claim(
        &mut self,
        s: SessionId,
        (lane, window): (LaneId, &Window),
        bounds: (u16, i64),
        deadline: Option<Span>,
        worker: Option<WorkerId>,
    ) -> Done<Reply> {
        let only = window.only();
        match only {
            Some(open) => {
                let slot = open.segment.slot;
                self.hold(s, &[Rel::Ready, Rel::Evidence], slot, Mode::AccessShare)?;
            }
            None => self.read(s, &[Rel::Ready, Rel::Evidence])?,
        }
        let view = self.view_of_claim(s);
        let rotated = self.mutation != Mutation::RotationUnseen
            && only.is_some_and(|open| open != self.opening());
        let moved = rotated || !self.may_claim(s, lane);
        let mut rows = self.unclaimed(&view, lane, window);
        rows.retain(|r| !moved && only.is_none_or(|open| open.segment.slot == r.at.slot));
        let (rows, bounded) = self.within(rows, bounds);
        if let Some(row) = rows.iter().find(|r| r.attempt.0 == ATTEMPTS_MAX) {
            return Err(Stop::Raised(Raised::OutOfRange(row.job)));
        }
        let mut groups: BTreeMap<Segment, Vec<Ready>> = BTreeMap::new();
        for row in &rows {
            groups.entry(row.at).or_default().push(row.clone());
        }
        let slot = self.open(&view, Ring::Claim).slot;
        for at in groups.keys() {
            self.write(s, &[Rel::Evidence], at.slot)?;
            self.write(s, &[Rel::Claims], slot)?;
        }
        let (low, mut settled) = (window.low(&view.snapshot), window.settled(&view.snapshot));
        let mut last = rows.last().map(|r| r.seq);
        if self.mutation == Mutation::YoungestFirst {
            (settled, last) = (low, last.map(|_| low));
        }
        let spent_to = match (last.filter(|_| bounded), self.mutation) {
            (_, Mutation::SpentPastSettled) => last.unwrap_or(settled),
            (Some(last), _) => last.min(settled),
            (None, _) => settled,
        };
        let is_new_window = low == LaneSeq(0) && only.is_none();
        let spent_to =
            if is_new_window { spent_to.max(self.known_floor(&view, lane)) } else { spent_to };
        let (claimed_at, deadline_at) = (self.now, deadline.map(|span| self.now.after(span)));
        let mut receipts = BTreeMap::new();
        for (at, group) in groups {
            let by = self.xid(s);
            let batch = self.next_batch();
            let jobs: Vec<Taken> = group.iter().map(taken).collect();
            let (n, ranges) = (jobs.len() as i32, covered(&group, low, settled));
            let evidence = Evidence { at, lane, n, batch: Some(batch), ranges, spent_to };
            self.tables.evidence.insert(by, evidence);
            #[rustfmt::skip]
            let claim = Claim {
                slot, batch, ready: at, lane, claimed_at, deadline_at, jobs, worker, carried: None,
            };
            for (place, job) in claim.jobs.iter().enumerate() {
                receipts.insert(job.seq, claim.receipt(place));
            }
            self.tables.claims.insert(by, claim);
        }
        let jobs: Vec<ClaimedJob> = rows.iter().map(|r| claimed_job(r, receipts[&r.seq])).collect();
        Ok(Reply::Claimed(Claimed {
            seen: view.snapshot,
            bounded: bounded && self.mutation != Mutation::FrontierForgotten,
            moved,
            last,
            attempted_at: claimed_at,
            deadline_at,
            jobs,
        }))
    }
}

/// Evidence for one group of a claim: one range from where the claim looked up to its last settled position.
/// Later positions are covered exactly, since producers that drew those between may still commit.
fn covered(group: &[Ready], low: LaneSeq, settled: LaneSeq) -> Ranges {
    let last = group.iter().map(|r| r.seq.0).filter(|p| *p <= settled.0).max();
    let whole = last.map(|last| (low.0 + 1, last + 1));
    Ranges::of(whole.into_iter().chain(group.iter().map(|r| (r.seq.0, r.seq.0 + 1))))
}

pub(super) fn taken(r: &Ready) -> Taken {
    let (run_lease, attempt) = (RunLease(r.run_lease.0 + 1), Attempt(r.attempt.0 + 1));
    Taken { seq: r.seq, job: r.job, run_lease, attempt }
}

pub(super) fn claimed_job(r: &Ready, receipt: Receipt) -> ClaimedJob {
    ClaimedJob {
        receipt,
        kind: r.body.kind.clone(),
        args: r.body.args.clone(),
        attempt: taken(r).attempt,
        max_attempts: r.body.max_attempts,
        run_at: r.body.run_at,
        created_at: r.body.created_at,
        payload: r.body.payload.clone(),
    }
}

/// Chooses up to `limit` free jobs of `due`, which is in order of run time: an equal share of each
/// lane, then the oldest other jobs. A locked job uses up a place in its lane's share.
fn share_between_lanes(
    due: Vec<&Deferred>,
    limit: usize,
    is_free: impl Fn(&Deferred) -> bool,
) -> Vec<Deferred> {
    let mut lanes: Vec<LaneId> = Vec::new();
    for job in &due {
        if lanes.len() < limit && !lanes.contains(&job.lane) {
            lanes.push(job.lane);
        }
    }
    let of_lane = |lane| due.iter().filter(move |job| job.lane == lane).take(limit / lanes.len());
    let shares = lanes.iter().copied().flat_map(of_lane);
    let mut chosen = BTreeSet::new();
    for job in shares.chain(&due).filter(|job| is_free(job)) {
        if chosen.len() < limit {
            chosen.insert(job.job);
        }
    }
    due.into_iter().filter(|job| chosen.contains(&job.job)).cloned().collect()
}
