//! Decides which jobs a limited claim starts.

use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::mem;

use super::{Entry, Plan, count, missing, room};
use crate::fault::Fault;
use crate::flow::{Arrival, Fairness, FlowAttempt, Group, Limits, Placement, Served, Take};
use crate::ids::{LaneSeq, Priority};
use crate::job::ClaimedJob;
use crate::operation::books::{balance, len};

/// Every eighth serving of a group begins with the priority that has waited longest (H10).
pub const AGING_EVERY: i64 = 8;

/// What becomes of the jobs that a claim has found.
#[derive(Default)]
pub(crate) struct Allotment {
    /// The groups that get a share, in their order.
    groups: Vec<String>,
    /// Parked jobs to claim.
    pub(crate) takes: Vec<Take>,
    /// New jobs to claim where they are.
    pub(crate) in_place: Vec<Placement>,
    /// New jobs to park.
    pub(crate) parked: Vec<Placement>,
    /// Parked jobs that get another place.
    pub(crate) reparked: Vec<Placement>,
    /// The first of the new jobs that stay in their lanes.
    pub(crate) left_from: Option<LaneSeq>,
}

impl Plan {
    /// How many of `rows` jobs the queue's own limit admits.
    fn queue_room(&self, rows: i64) -> i64 {
        rows.min(room(self.queue_limit(), self.flow.running, self.flow.bucket, self.flow.clock))
    }

    /// Decides which of the new and the parked jobs start, up to `rows`. `has_more`: the lanes hold jobs beyond `arrivals`.
    pub(crate) fn allot(
        &mut self,
        rows: i64,
        arrivals: Vec<Arrival>,
        has_more: bool,
    ) -> Result<Allotment, Fault> {
        let parks = self.limits.as_ref().is_none_or(Limits::has_keys);
        let (mut allotment, mut left) = (Allotment::default(), Vec::new());
        let has_room = self.queue_room(rows) > 0;
        for arrival in arrivals {
            if parks || has_room || arrival.position.is_none() {
                self.place(arrival)?;
            } else {
                // Placing it would only make a claim write that starts nothing.
                left.push(arrival);
            }
        }
        let mut lines: BTreeMap<(String, Option<Priority>), Vec<Placement>> = BTreeMap::new();
        for job in mem::take(&mut self.placements) {
            match job.arrival.position {
                Some(_) => lines.entry((job.arrival.group.clone(), job.priority)).or_default(),
                None => &mut allotment.reparked,
            }
            .push(job);
        }
        for (name, share) in self.shares(rows) {
            for take in takes(self.group(&name)?, share) {
                let new = lines.entry((name.clone(), Some(take.priority))).or_default();
                self.split(take, new, &mut allotment)?;
            }
            allotment.groups.push(name);
        }
        allotment.parked = lines.into_values().flatten().collect();
        allotment.parked.sort_by_key(|job| job.number);
        if !parks {
            for job in mem::take(&mut allotment.parked) {
                let priority = job.priority.ok_or_else(|| missing("lines of an unordered job"))?;
                self.group(&job.arrival.group)?.lines[priority.0 as usize - 1].waiting -= 1;
                left.push(job.arrival);
            }
            self.has_backlog = has_more || !left.is_empty();
        }
        allotment.left_from = left.iter().filter_map(|job| Some(job.position?.lane_seq)).min();
        Ok(allotment)
    }

    /// Fills a request from the jobs that were parked in its line, and then from the `new` ones at its end.
    fn split(
        &mut self,
        mut take: Take,
        new: &mut Vec<Placement>,
        allotment: &mut Allotment,
    ) -> Result<(), Fault> {
        let line = &mut self.group(&take.group)?.lines[take.priority.0 as usize - 1];
        let parked = line.waiting - len(new);
        let in_place = (take.jobs - parked).max(0);
        for job in new.drain(..in_place as usize) {
            line.waiting -= 1;
            if parked == 0 {
                line.cursor = job.number;
            }
            allotment.in_place.push(job);
        }
        take.jobs -= in_place;
        allotment.takes.extend((take.jobs > 0).then_some(take));
        Ok(())
    }

    /// Divides up to `rows` jobs among the due groups, one at a time.
    fn shares(&mut self, rows: i64) -> Vec<(String, i64)> {
        for name in Vec::from_iter(self.groups.keys().cloned()) {
            self.schedule(&name, false);
        }
        let clock = self.flow.clock;
        let last = self.horizon.unwrap_or((clock, i64::MAX)).min((clock, i64::MAX));
        let mut due: Vec<(&Group, i64, i64)> = Vec::new();
        for Entry { read, now: group } in self.groups.values() {
            let wanted = room(self.rules(read).0, group.running, group.bucket, clock);
            let wanted = wanted.min(group.waiting());
            if wanted > 0 && group.due.is_some_and(|due| (due, group.turn) <= last) {
                due.push((group, wanted, 0));
            }
        }
        due.sort_by_key(|(group, ..)| (group.due, group.turn));
        let load = |group: &Group| match self.limits.as_ref().map(Limits::fairness) {
            Some(Fairness::Running) => group.running,
            Some(Fairness::Turn) | None => 0,
        };
        let loads = due.iter().enumerate().map(|(at, (group, ..))| Reverse((load(group), at)));
        let mut hungry = BinaryHeap::from_iter(loads);
        for _ in 0..self.queue_room(rows) {
            let Some(Reverse((load, at))) = hungry.pop() else { break };
            let (_, wanted, share) = &mut due[at];
            *share += 1;
            hungry.extend((share < wanted).then_some(Reverse((load + 1, at))));
        }
        let served = due.into_iter().filter(|(.., share)| *share > 0);
        served.map(|(group, _, share)| (group.name.clone(), share)).collect()
    }

    /// Counts the jobs that were claimed, and sends their groups to the back. Returns the jobs by arrival.
    pub(crate) fn serve(
        &mut self,
        Allotment { groups, takes, in_place, .. }: Allotment,
        claimed: Vec<ClaimedJob>,
        served: Served,
    ) -> Result<Vec<ClaimedJob>, Fault> {
        balance("jobs claimed under their lanes' locks", len(&in_place), len(&claimed))?;
        let mut jobs: Vec<_> = (in_place.into_iter().zip(claimed))
            .map(|(at, job)| (at.number, at.arrival.group, at.arrival.order, job))
            .collect();
        for (take, found) in
            takes.iter().zip(served.found).filter(|(take, found)| *found < take.jobs)
        {
            self.group(&take.group)?.lines[take.priority.0 as usize - 1].waiting = found;
        }
        for job in served.jobs {
            let take = takes.get(job.take).ok_or_else(|| missing("requests for a served job"))?;
            let line = &mut self.group(&take.group)?.lines[take.priority.0 as usize - 1];
            line.cursor = line.cursor.max(job.number);
            count("parked jobs of a line", &mut line.waiting, -1)?;
            jobs.push((job.number, take.group.clone(), job.order, job.job));
        }
        jobs.sort_by_key(|(number, ..)| *number);
        let mut starts: BTreeMap<&str, i64> = BTreeMap::new();
        for (_, group, order, ClaimedJob { receipt, .. }) in &jobs {
            *starts.entry(group).or_default() += 1;
            self.begin(FlowAttempt::new(receipt.id(), receipt.job, group.clone(), order.clone()))?;
        }
        let (clock, rate) = (self.flow.clock, self.queue_limit().max_rate());
        self.flow.bucket.add(rate, clock, len(&jobs));
        for name in &groups {
            let (starts, rate) = (starts.get(&**name).copied(), self.group_limit(name).max_rate());
            let group = self.group(name)?;
            group.bucket.add(rate, clock, starts.unwrap_or(0));
            group.servings += i64::from(starts.is_some());
            self.schedule(name, starts.is_some());
        }
        Ok(jobs.into_iter().map(|(.., job)| job).collect())
    }
}

/// Spreads a group's share over its lines.
fn takes(group: &Group, mut share: i64) -> Vec<Take> {
    let mut lines: Vec<_> = (1..).map(Priority).zip(group.lines).collect();
    if (group.servings + 1) % AGING_EVERY == 0 {
        lines.sort_by_key(|(_, line)| line.cursor);
    }
    let mut takes = Vec::new();
    for (priority, line) in lines {
        let jobs = share.min(line.waiting);
        share -= jobs;
        takes
            .extend((jobs > 0).then(|| Take::new(group.name.clone(), priority, line.cursor, jobs)));
    }
    takes
}
