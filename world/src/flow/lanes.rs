//! Finds, polls and claims the jobs in the lanes of limited queues.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::flow::{Arrival, Arrivals, DUE_AHEAD_US, Limits, PAGE};
use awa_core::limits::ATTEMPTS_MAX;
use awa_core::reply::Polled;
use awa_core::{
    ClaimedJob, Instant, LaneId, LaneSeq, Priority, QueueName, ReadyRef, Reply, Ring, Segment,
    Span, Window, WorkerId,
};

use super::groups::{most_starts, without_rate};
use super::parking::{is_expired, is_last_attempt, keys_of};
use crate::lane::{claimed_job, taken};
use crate::lock::{Mode, Rel, SessionId};
use crate::rows::{Claim, Evidence, Ready};
use crate::table::{Ranges, View};
use crate::{Done, Mutation, World};

/// When attempts begin, their deadline and their worker.
pub(crate) type Attempts = (Instant, Option<Span>, Option<WorkerId>);

pub(super) fn arrival(row: &Ready, keys: &Limits) -> Arrival {
    let at = ReadyRef { slot: row.at.slot, lane: row.lane, lane_seq: row.seq };
    let (group, order) = keys_of(&row.body.args, keys);
    Arrival::new(row.job, row.lane, Some(at), group, order)
}

impl World {
    pub(crate) fn find_waiting(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        window: &Window,
        rows: i64,
        past_burst: bool,
    ) -> Done<Reply> {
        let only = window.only();
        match only {
            Some(open) => {
                self.hold(s, &[Rel::Ready, Rel::Evidence], open.segment.slot, Mode::AccessShare)?;
            }
            None => self.read(s, &[Rel::Ready, Rel::Evidence])?,
        }
        let view = self.view(s);
        let (lanes, settings) = (self.lanes_of(&view, queue), self.settings(&view, queue));
        let keys = settings.and_then(|settings| Some((settings.epoch, settings.limits?)));
        let (snapshot, epoch) = (view.snapshot.clone(), keys.as_ref().map(|(epoch, _)| *epoch));
        let mut found = Arrivals::new(snapshot, lanes.len() as i64, epoch, None, Vec::new());
        self.txn(s).flow_notes.arrived.clear();
        found.open = Some(self.opening());
        let Some((_, limits)) = keys.filter(|_| only.is_none() || only == found.open) else {
            return Ok(Reply::ArrivalsFound(found));
        };
        let limit =
            if past_burst { without_rate(limits.queue_limit()) } else { limits.queue_limit() };
        let of_priority = (!limits.has_keys()).then(|| most_starts(limit, 0, rows));
        let mut lines: BTreeMap<Option<Priority>, Vec<&Ready>> = BTreeMap::new();
        for lane in &lanes {
            let mut rows = self.unclaimed(&view, lane.lane, window);
            rows.retain(|row| only.is_none_or(|open| open.segment.slot == row.at.slot));
            lines.entry(of_priority.map(|_| lane.priority)).or_default().extend(rows);
        }
        let (mut taken, mut left) = (Vec::new(), Vec::new());
        for mut line in lines.into_values() {
            if self.mutation != Mutation::LanesNotMerged {
                line.sort_by_key(|row| row.seq);
            }
            left.extend(line.split_off(line.len().min(of_priority.unwrap_or(PAGE) as usize)));
            taken.extend(line);
        }
        if of_priority.is_some() {
            taken.sort_by_key(|row| row.seq);
        }
        found.left_from = left.iter().map(|row| row.seq).min();
        found.unreadable =
            taken.iter().filter(|row| row.attempt.0 == ATTEMPTS_MAX).map(|row| row.lane).min();
        for row in taken {
            let mut job = arrival(row, &limits);
            job.is_last_attempt = is_last_attempt(row.attempt, &row.body);
            job.is_expired = is_expired(row.run_lease, &row.body, self.now);
            found.has_rejoining |= row.rejoins && job.order.is_some();
            found.jobs.push(job);
        }
        let keys = found.jobs.iter().map(|job| (job.group.clone(), job.order.clone()));
        self.txn(s).flow_notes.arrived = keys.collect();
        Ok(Reply::ArrivalsFound(found))
    }

    pub(crate) fn list_in_lanes(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        keys: &Limits,
        after: LaneSeq,
        limit: i64,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let view = self.view(s);
        let mut rows = Vec::new();
        for lane in self.lanes_of(&view, queue) {
            rows.extend(self.unclaimed(&view, lane.lane, &Window::default()));
        }
        rows.retain(|row| row.seq > after);
        rows.sort_by_key(|row| row.seq);
        rows.truncate(limit as usize);
        Ok(Reply::InLanesListed(rows.into_iter().map(|row| arrival(row, keys)).collect()))
    }

    pub(crate) fn claim_in_place(
        &mut self,
        s: SessionId,
        (jobs, settled): (&[ReadyRef], LaneSeq),
        attempts: Attempts,
    ) -> Done<Reply> {
        let view = self.view(s);
        let asked: BTreeMap<_, _> = jobs.iter().map(|at| (at.lane, at.lane_seq)).zip(0..).collect();
        let mut parts: BTreeMap<(Segment, LaneId), Vec<Ready>> = BTreeMap::new();
        for row in self.tables.ready.seen(&view).filter(|r| asked.contains_key(&(r.lane, r.seq))) {
            parts.entry((row.at, row.lane)).or_default().push(row.clone());
        }
        for (at, _) in parts.keys() {
            self.write(s, &[Rel::Evidence], at.slot)?;
            self.write(s, &[Rel::Claims], self.open(&view, Ring::Claim).slot)?;
        }
        let mut claimed: BTreeMap<usize, ClaimedJob> = BTreeMap::new();
        for rows in parts.into_values() {
            let last = rows.last().map_or(settled, |row| row.seq);
            let spent_to = match self.mutation {
                Mutation::SpentPastSettled => last,
                _ => last.min(settled),
            };
            let places = rows.iter().map(|row| asked[&(row.lane, row.seq)]);
            claimed.extend(places.zip(self.begin_attempts(s, &rows, spent_to, attempts)));
        }
        self.txn(s).flow_notes.receipts.extend(claimed.values().map(|job| job.receipt.id()));
        Ok(Reply::ClaimedInPlace(claimed.into_values().collect()))
    }

    /// Writes the evidence and the receipts for rows of one segment and lane.
    pub(crate) fn begin_attempts(
        &mut self,
        s: SessionId,
        rows: &[Ready],
        spent_to: LaneSeq,
        (claimed_at, deadline, worker): Attempts,
    ) -> Vec<ClaimedJob> {
        let Some(&Ready { at, lane, .. }) = rows.first() else { return Vec::new() };
        let slot = self.open(&self.view(s), Ring::Claim).slot;
        let (by, batch, n) = (self.xid(s), self.next_batch(), rows.len() as i32);
        let ranges = Ranges::of(rows.iter().map(|row| (row.seq.0, row.seq.0 + 1)));
        self.tables
            .evidence
            .insert(by, Evidence { at, lane, n, batch: Some(batch), ranges, spent_to });
        let (jobs, deadline_at) =
            (rows.iter().map(taken).collect(), deadline.map(|span| claimed_at.after(span)));
        #[rustfmt::skip]
        let claim = Claim {
            slot, batch, ready: at, lane, claimed_at, deadline_at, jobs, worker, carried: None,
        };
        let jobs =
            rows.iter().enumerate().map(|(place, row)| claimed_job(row, claim.receipt(place)));
        let jobs = jobs.collect();
        self.tables.claims.insert(by, claim);
        jobs
    }

    pub(crate) fn poll_limited(&mut self, s: SessionId, lanes: &[(LaneId, Window)]) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let view = self.view(s);
        let (mut holding, mut paused) = (BTreeSet::new(), BTreeSet::new());
        let mut lowest: BTreeMap<&QueueName, LaneId> = BTreeMap::new();
        for (lane, window) in lanes {
            if self.has_pause(&view, *lane) {
                paused.insert(*lane);
                continue;
            }
            holding.extend((!self.unclaimed(&view, *lane, window).is_empty()).then_some(*lane));
            if let Some(row) = self.tables.lanes.seen(&view).find(|row| row.lane == *lane) {
                let first = lowest.entry(&row.queue).or_insert(*lane);
                *first = (*first).min(*lane);
            }
        }
        lowest.retain(|queue, _| !self.is_at_rest(&view, queue));
        holding.extend(lowest.into_values());
        let [holding, paused] = [holding, paused].map(|lanes| lanes.into_iter().collect());
        Ok(Reply::Polled(Polled { seen: view.snapshot, holding, paused }))
    }

    /// Whether a claim would have nothing to do without new jobs.
    fn is_at_rest(&self, view: &View, queue: &QueueName) -> bool {
        let Some((settings, flow)) = self.settings(view, queue).zip(self.flow(view, queue)) else {
            return false;
        };
        let now = flow.clock + self.now.since(flow.read_at).us();
        let has_group_work = self.groups(view, queue).any(|group| {
            group.due.is_some_and(|due| due <= now + DUE_AHEAD_US)
                || group.expires.is_some_and(|at| at <= now)
        });
        settings.limits.is_some()
            && (flow.epoch, flow.version) == (settings.epoch, settings.version)
            && (flow.rekey_after, flow.review_from) == (None, None)
            && (flow.running, flow.heads) == (0, 0)
            && flow.read_at <= self.now
            && !has_group_work
    }
}
