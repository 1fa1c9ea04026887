//! The rows of a limited queue that one claim has read, as it changes them.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::group::KnownGroup;
use super::heads::{HeadChanges, Heads};
use super::{Inputs, count, missing};
use crate::fault::Fault;
use crate::flow::{Arrival, Flow, FlowAttempt, FlowChanges, Limit, Limits, Placement, Room};
use crate::ids::ReceiptId;
use crate::job::Lane;
use crate::names::QueueName;
use crate::step::ask::EndHalts;
use crate::time::Instant;

pub(super) struct QueueState<'a> {
    pub(super) flow: Flow,
    /// `None` while the queue drains.
    pub(super) limits: Option<&'a Limits>,
    lanes: &'a [Lane],
    /// By name.
    pub(super) groups: Vec<KnownGroup<'a>>,
    /// Groups after this due time and turn may not have been read, so no later group may be served.
    pub(super) horizon: Option<(i64, i64)>,
    pub(super) heads: Heads,
}

impl<'a> QueueState<'a> {
    pub(super) fn load(inputs: &'a Inputs) -> Self {
        let limits = inputs.limits.as_ref();
        let mut flow = inputs.flow.clone();
        // Due times only change to the clock or later, so the cursor can follow the first group.
        let listed = inputs.groups.iter().filter(|read| read.is_listed);
        flow.due_from = listed.filter_map(|read| read.group.due).fold(flow.clock, i64::min);
        let last = inputs.groups.iter().find(|read| read.ends_list).map(|read| &read.group);
        let horizon = last.and_then(|group| Some((group.due?, group.turn)));

        let groups = inputs.groups.iter().map(|read| KnownGroup::load(read, limits, &flow));
        let mut groups = Vec::from_iter(groups);
        groups.sort_by(|a, b| a.row.name.cmp(&b.row.name));
        let of_lines = inputs.groups.iter().flat_map(|read| &read.orders);
        let heads = Heads::load(of_lines, &inputs.orders);
        Self { flow, limits, lanes: &inputs.lanes, groups, horizon, heads }
    }

    /// The index in `groups` of the group with this name.
    pub(super) fn find_group(&self, name: &str) -> Result<usize, Fault> {
        let found = self.groups.binary_search_by(|group| group.row.name.as_str().cmp(name));
        found.or(Err(missing("rows read of a group")))
    }

    pub(super) fn queue_limit(&self) -> Limit {
        self.limits.map_or_else(Limit::default, Limits::queue_limit)
    }

    /// Whether the queue's own limit lets another job start.
    pub(super) fn is_below_limit(&self) -> bool {
        self.queue_limit().admits(self.flow.running, self.flow.bucket, self.flow.clock)
    }

    /// Whether it lets another job be prefetched.
    pub(super) fn allows_prefetching(&self) -> bool {
        let limit = self.queue_limit();
        limit.max_rate().is_none() && limit.has_spare_capacity(self.flow.running)
    }

    /// Whether it lets a job start in this room.
    pub(super) fn admits(&self, room: Room) -> bool {
        self.is_below_limit() && (room.places > 0 || (room.ahead > 0 && self.allows_prefetching()))
    }

    /// Counts an attempt that began before the limits applied. The first of an ordering key becomes its head.
    pub(super) fn adopt(&mut self, attempt: &FlowAttempt) -> Result<(), Fault> {
        if let Some(key) = attempt.order_key() {
            self.heads.begin(key, attempt.job, self.flow.counter);
        }
        self.flow.attempts_from = self.flow.attempts_from.min(attempt.receipt);
        self.count_attempt(attempt, 1)
    }

    /// Frees the capacity of a closed attempt.
    pub(super) fn release(&mut self, attempt: &FlowAttempt) -> Result<(), Fault> {
        self.count_attempt(attempt, -1)
    }

    fn count_attempt(&mut self, attempt: &FlowAttempt, change: i64) -> Result<(), Fault> {
        let group = self.find_group(&attempt.group)?;
        count("attempts of a limited queue", &mut self.flow.running, change)?;
        count("attempts of a group", &mut self.groups[group].row.running, change)?;
        attempt.order_key().map_or(Ok(()), |key| self.heads.count_attempts(&key, change))
    }

    /// Counts the attempt of a job that has left the line of this group, and charges it to the rates unless it has expired.
    pub(super) fn start(&mut self, group: usize, job: &Arrival) -> Result<(), Fault> {
        let clock = self.flow.clock;
        let queue_rate = self.queue_limit().max_rate();
        let charge = i64::from(!job.is_expired);
        self.flow.running += 1;
        self.flow.bucket.add(queue_rate, clock, charge);
        let group = &mut self.groups[group];
        group.row.running += 1;
        group.row.bucket.add(group.limit.max_rate(), clock, charge);
        job.order_key().map_or(Ok(()), |key| self.heads.count_attempts(&key, 1))
    }

    /// Returns the rate that those of the `released` attempts have spent which are `unused`.
    pub(super) fn refund(
        &mut self,
        released: &[FlowAttempt],
        unused: &BTreeMap<ReceiptId, Instant>,
    ) -> Result<(), Fault> {
        let mut of_queue = Vec::new();
        let mut of_groups: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
        for attempt in released {
            let Some(claimed_at) = unused.get(&attempt.receipt) else { continue };
            let age = self.flow.read_at.since(*claimed_at).us();
            of_queue.push(age);
            of_groups.entry(&attempt.group).or_default().push(age);
        }
        let clock = self.flow.clock;
        for (name, mut ages) in of_groups {
            let at = self.find_group(name)?;
            let group = &mut self.groups[at];
            ages.sort_unstable();
            group.row.bucket.refund(group.limit.max_rate(), clock, &ages);
        }
        let queue_rate = self.queue_limit().max_rate();
        of_queue.sort_unstable();
        self.flow.bucket.refund(queue_rate, clock, &of_queue);
        Ok(())
    }

    /// Puts a job at the end of its line, or behind the head of its ordering key.
    pub(super) fn place(&mut self, arrival: Arrival) -> Result<Placement, Fault> {
        let number = self.flow.next_number();
        let may_run =
            arrival.order_key().is_none_or(|key| self.heads.offer(key, arrival.job, number - 1));
        if !may_run {
            return Ok(Placement::new(arrival, None, number));
        }
        let lane = self.lanes.iter().find(|lane| lane.lane == arrival.lane);
        let priority = lane.ok_or_else(|| missing("locked lanes of a parked job"))?.priority;
        let at = self.find_group(&arrival.group)?;
        let placement = Placement::new(arrival, Some(priority), number);
        self.groups[at].join(priority, placement.clone());
        // Groups that become due now take their turns in the order of their first jobs.
        self.groups[at].schedule(&mut self.flow);
        Ok(placement)
    }

    pub(super) fn schedule_groups(&mut self) {
        for group in &mut self.groups {
            group.schedule(&mut self.flow);
        }
    }

    /// The groups that could start a job if more of their lines had been read.
    pub(super) fn groups_to_read(&self) -> Vec<String> {
        let clock = self.flow.clock;
        let due = self.groups.iter().filter(|group| group.row.due.is_some_and(|due| due <= clock));
        due.filter(|group| group.needs_reading()).map(|group| group.row.name.clone()).collect()
    }

    /// The jobs that have joined a line from their lanes, and have not started.
    pub(super) fn unstarted_new_jobs(&self) -> impl Iterator<Item = Placement> {
        self.groups.iter().flat_map(KnownGroup::new_jobs).cloned()
    }

    /// Takes those jobs out of their lines again, so that they stay in their lanes.
    pub(super) fn withdraw_new_jobs(&mut self) -> Vec<Arrival> {
        let withdrawn = self.groups.iter_mut().flat_map(KnownGroup::withdraw_new_jobs).collect();
        self.schedule_groups();
        withdrawn
    }

    /// The halts that retried heads end.
    pub(super) fn ended_halts(&self, queue: &QueueName) -> Option<EndHalts> {
        let heads = &self.heads.retried;
        (!heads.is_empty()).then(|| EndHalts { queue: queue.clone(), heads: heads.clone() })
    }

    /// What to store; `None` if only time has passed.
    pub(super) fn into_changes(
        self,
        inputs: &Inputs,
        started: &[Placement],
    ) -> Option<FlowChanges> {
        let mut flow = self.flow;
        let mut groups = Vec::new();
        let mut expired = Vec::new();
        for group in self.groups {
            if group.has_expired(flow.clock) {
                expired.push(group.row.name);
            } else if group.must_be_stored() {
                groups.push(group.row);
            }
        }
        let HeadChanges { changed, ended, growth } = self.heads.into_changes();
        flow.heads += growth;

        let rows = groups.len() + expired.len() + changed.len() + ended.len();
        let attempts = inputs.adopted.len() + inputs.released.len() + started.len();
        if rows + attempts == 0 && flow.has_only_aged_since(&inputs.stored) {
            return None;
        }
        flow.revision += 1;
        let queue = inputs.queue.clone();
        let adopted = inputs.adopted.clone();
        let released = inputs.released.iter().map(|attempt| attempt.receipt).collect();
        let mut changes =
            FlowChanges::new(queue, flow, groups, expired, changed, ended, adopted, released);
        changes.started = started.iter().map(|job| job.arrival.clone()).collect();
        changes.started.sort_by_key(|job| job.position.is_none());
        Some(changes)
    }
}
