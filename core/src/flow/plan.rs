//! The decisions of one limited claim: what is released, where jobs are parked, and which groups are served.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::{
    Arrival, Flow, FlowAttempt, FlowChanges, Group, GroupRead, Limit, Limits, Order, OrderKey,
    OrderRead, Placement, RateBucket, Served, Take,
};
use crate::fault::Fault;
use crate::ids::{Priority, ReceiptId};
use crate::job::{ClaimedJob, Lane};
use crate::names::QueueName;
use crate::time::{Instant, Span};

/// How long an idle group's row is kept. Looking up a missing row reads all its dead versions.
const IDLE_KEPT_US: i64 = 60_000_000;
/// Every eighth serving of a group begins with the priority that has waited longest (H10).
const AGING_EVERY: i64 = 8;

/// A group as it was read, and as the claim has changed it.
struct Entry {
    read: GroupRead,
    now: Group,
}

/// The part of a queue's state that one claim has loaded.
pub(crate) struct Plan {
    pub(crate) flow: Flow,
    /// `None` while the queue drains.
    limits: Option<Limits>,
    lanes: Vec<Lane>,
    groups: BTreeMap<String, Entry>,
    /// Groups that are due after this time and turn may not have been loaded.
    horizon: Option<(i64, i64)>,
    stored_orders: BTreeMap<OrderKey, OrderRead>,
    orders: BTreeMap<OrderKey, Order>,
    attempts: Vec<FlowAttempt>,
    released: Vec<ReceiptId>,
    placements: Vec<Placement>,
}

/// How many more jobs a limit admits.
fn room(limit: Limit, running: i64, bucket: RateBucket, clock: i64) -> i64 {
    let free = limit.max_running().map_or(i64::MAX, |max| i64::from(max) - running);
    free.min(bucket.room(limit.max_rate(), clock)).max(0)
}

pub(crate) fn order_key(group: &str, order: Option<&String>) -> Option<OrderKey> {
    order.map(|name| OrderKey::new(group.into(), name.clone()))
}

/// Applies a change to a count, which must stay non-negative.
fn count(what: &'static str, count: &mut i64, change: i64) -> Result<(), Fault> {
    *count += change;
    if *count < 0 { Err(Fault::Negative { what, value: *count }) } else { Ok(()) }
}

fn missing(what: &'static str) -> Fault {
    Fault::Unbalanced { what, expected: 1, found: 0 }
}

impl Plan {
    /// `listed` is how many groups were requested by due time.
    pub(crate) fn new(
        (mut flow, limits, lanes): (Flow, Option<Limits>, Vec<Lane>),
        (now, groups, listed): (Instant, Vec<GroupRead>, i64),
        orders: Vec<OrderRead>,
    ) -> Self {
        (flow.clock, flow.read_at) = (flow.clock_at(now), now);
        let places = groups.iter().filter(|read| read.is_listed);
        let places: Vec<_> =
            places.filter_map(|read| Some((read.group.due?, read.group.turn))).collect();
        // Due times only change to the clock or later, so the cursor can follow the first group.
        flow.due_from = places.iter().map(|(due, _)| *due).fold(flow.clock, i64::min);
        let horizon = places.iter().copied().max().filter(|_| places.len() as i64 >= listed);
        let entry =
            |read: GroupRead| (read.group.name.clone(), Entry { now: read.group.clone(), read });
        let (attempts, released, placements) = Default::default();
        let mut plan = Self {
            flow,
            limits,
            lanes,
            groups: groups.into_iter().map(entry).collect(),
            horizon,
            orders: BTreeMap::new(),
            stored_orders: BTreeMap::new(),
            attempts,
            released,
            placements,
        };
        plan.add_orders(orders);
        plan
    }

    pub(crate) fn has_order(&self, key: &OrderKey) -> bool {
        self.orders.contains_key(key)
    }

    pub(crate) fn add_orders(&mut self, orders: Vec<OrderRead>) {
        for read in orders {
            self.orders.insert(read.order.key.clone(), read.order.clone());
            self.stored_orders.insert(read.order.key.clone(), read);
        }
    }

    fn group(&mut self, name: &str) -> Result<&mut Group, Fault> {
        self.groups
            .get_mut(name)
            .map(|entry| &mut entry.now)
            .ok_or_else(|| missing("rows read of a group"))
    }

    fn queue_limit(&self) -> Limit {
        self.limits.as_ref().map_or_else(Limit::default, Limits::queue_limit)
    }

    /// A group's limit, and when its pause ends on the queue's clock. Neither applies while the queue has no groups.
    fn rules(&self, read: &GroupRead) -> (Limit, i64) {
        let Some(limits) = self.limits.as_ref().filter(|limits| limits.group_arg().is_some())
        else {
            return (Limit::default(), 0);
        };
        let left = read.paused_until.map_or(Span::ZERO, |until| until.since(self.flow.read_at));
        (read.limit.or(limits.group_limit()), self.flow.clock.saturating_add(left.us()))
    }

    fn count_attempt(&mut self, attempt: &FlowAttempt, change: i64) -> Result<(), Fault> {
        count("attempts of a limited queue", &mut self.flow.running, change)?;
        count("attempts of a group", &mut self.group(&attempt.group)?.running, change)?;
        let Some(key) = order_key(&attempt.group, attempt.order.as_ref()) else { return Ok(()) };
        let order =
            self.orders.get_mut(&key).ok_or_else(|| missing("rows read of an ordering key"))?;
        count("attempts of an ordering key", &mut order.running, change)
    }

    /// Counts an open attempt.
    fn begin(&mut self, attempt: FlowAttempt) -> Result<(), Fault> {
        self.count_attempt(&attempt, 1)?;
        self.flow.attempts_from = self.flow.attempts_from.min(attempt.receipt);
        self.attempts.push(attempt);
        Ok(())
    }

    /// Counts an attempt that began before the keys applied. The first of an ordering key becomes its head.
    pub(crate) fn adopt(&mut self, attempt: FlowAttempt) -> Result<(), Fault> {
        if let Some(key) = order_key(&attempt.group, attempt.order.as_ref()) {
            let order = Order::new(key.clone(), attempt.job, 0, self.flow.counter);
            self.orders.entry(key).or_insert(order);
        }
        self.begin(attempt)
    }

    /// Frees the capacity of a closed attempt.
    pub(crate) fn release(&mut self, attempt: &FlowAttempt) -> Result<(), Fault> {
        self.released.push(attempt.receipt);
        self.count_attempt(attempt, -1)
    }

    /// Replaces each head that neither runs nor waits with its successor. Call it after releasing.
    pub(crate) fn advance_orders(&mut self) -> Result<(), Fault> {
        let has_ended =
            |key: &OrderKey| self.orders.get(key).is_some_and(|order| order.running == 0);
        let ended =
            self.stored_orders.iter().filter(|(key, read)| read.head_has_left && has_ended(key));
        let ended: Vec<_> = ended.map(|(key, read)| (key.clone(), read.successor)).collect();
        for (key, successor) in ended {
            let Some((job, lane, number)) = successor else {
                self.orders.remove(&key);
                continue;
            };
            self.orders.insert(key.clone(), Order::new(key.clone(), job, 0, number));
            // It gets a new number, because its line's cursor may have passed the old one.
            self.place(Arrival::new(job, lane, None, key.group, Some(key.name)))?;
        }
        Ok(())
    }

    /// Parks a job at the end of its line, or behind the head of its ordering key.
    pub(crate) fn place(&mut self, arrival: Arrival) -> Result<(), Fault> {
        let before = self.flow.counter;
        self.flow.counter += 1;
        let is_behind = order_key(&arrival.group, arrival.order.as_ref()).is_some_and(|key| {
            let order = Order::new(key.clone(), arrival.job, 0, before);
            self.orders.entry(key).or_insert(order).head != arrival.job
        });
        let lane = self.lanes.iter().find(|lane| lane.lane == arrival.lane);
        let priority = lane.ok_or_else(|| missing("locked lanes of a parked job"))?.priority;
        if !is_behind {
            let line = &mut self.group(&arrival.group)?.lines[priority.0 as usize - 1];
            if line.waiting == 0 {
                line.cursor = before;
            }
            line.waiting += 1;
        }
        let name = arrival.group.clone();
        self.placements.push(Placement::new(arrival, (!is_behind).then_some(priority), before + 1));
        self.schedule(&name, false);
        Ok(())
    }

    /// The jobs to park, and the parked jobs to move.
    pub(crate) fn take_placements(&mut self) -> (Vec<Placement>, Vec<Placement>) {
        core::mem::take(&mut self.placements)
            .into_iter()
            .partition(|place| place.arrival.position.is_some())
    }

    /// Sets when a group is due. One that could already be served keeps its place, unless it `was_served`.
    fn schedule(&mut self, name: &str, was_served: bool) {
        let Some(Entry { read, now: group }) = self.groups.get(name) else { return };
        let (clock, (limit, resumes_at)) = (self.flow.clock, self.rules(read));
        let expires = read.group.expires.filter(|_| !was_served).unwrap_or(clock + IDLE_KEPT_US);
        let expires =
            group.is_idle().then(|| expires.max(group.bucket.empties_at(limit.max_rate())));
        let due = if group.waiting() == 0
            || limit.max_running().is_some_and(|max| group.running >= max.into())
        {
            None
        } else {
            let opens = clock.max(resumes_at).max(group.bucket.opens_at(limit.max_rate()));
            Some(
                group
                    .due
                    .filter(|due| opens == clock && *due <= clock && !was_served)
                    .unwrap_or(opens),
            )
        };
        let moves = due != group.due || was_served;
        self.flow.counter += i64::from(moves);
        let turn = if moves { self.flow.counter } else { group.turn };
        self.groups.entry(name.into()).and_modify(|Entry { now, .. }| {
            (now.due, now.turn, now.expires) = (due, turn, expires)
        });
    }

    /// Divides up to `rows` jobs among the due groups, one at a time and in their order.
    pub(crate) fn allot(&mut self, rows: i64) -> Vec<Take> {
        for name in Vec::from_iter(self.groups.keys().cloned()) {
            self.schedule(&name, false);
        }
        let clock = self.flow.clock;
        let mut left =
            rows.min(room(self.queue_limit(), self.flow.running, self.flow.bucket, clock));
        let last = self.horizon.unwrap_or((clock, i64::MAX)).min((clock, i64::MAX));
        let mut due: Vec<(&Group, i64, i64)> = Vec::new();
        for Entry { read, now: group } in self.groups.values() {
            if group.due.is_some_and(|due| (due, group.turn) <= last) {
                let room = room(self.rules(read).0, group.running, group.bucket, clock);
                due.push((group, room.min(group.waiting()), 0));
            }
        }
        due.sort_by_key(|(group, ..)| (group.due, group.turn));
        let mut hungry: Vec<_> = due.iter_mut().filter(|(_, wanted, _)| *wanted > 0).collect();
        while left > 0 && !hungry.is_empty() {
            let round = hungry.len().min(left as usize);
            hungry[..round].iter_mut().for_each(|(_, _, share)| *share += 1);
            left -= round as i64;
            hungry.retain(|(_, wanted, share)| share < wanted);
        }
        due.into_iter().flat_map(|(group, _, share)| takes(group, share)).collect()
    }

    /// Counts the jobs that `takes` produced, and sends their groups to the back.
    pub(crate) fn serve(
        &mut self,
        takes: &[Take],
        served: Served,
    ) -> Result<Vec<ClaimedJob>, Fault> {
        let mut taken = alloc::vec![0; takes.len()];
        for (take, found) in
            takes.iter().zip(&served.found).filter(|(take, found)| **found < take.jobs)
        {
            self.group(&take.group)?.lines[take.priority.0 as usize - 1].waiting = *found;
        }
        let mut jobs = Vec::with_capacity(served.jobs.len());
        for job in served.jobs {
            let take = takes.get(job.take).ok_or_else(|| missing("requests for a served job"))?;
            taken[job.take] += 1;
            let line = &mut self.group(&take.group)?.lines[take.priority.0 as usize - 1];
            line.cursor = line.cursor.max(job.number);
            count("parked jobs of a line", &mut line.waiting, -1)?;
            let receipt = job.job.receipt;
            self.begin(FlowAttempt::new(receipt.id(), receipt.job, take.group.clone(), job.order))?;
            jobs.push(job.job);
        }
        let (clock, rate) = (self.flow.clock, self.queue_limit().max_rate());
        self.flow.bucket.add(rate, clock, jobs.len() as i64);
        // A group's requests are adjacent.
        for of_group in
            Vec::from_iter(takes.iter().zip(taken)).chunk_by(|a, b| a.0.group == b.0.group)
        {
            let (name, jobs) = (&of_group[0].0.group, of_group.iter().map(|(_, jobs)| jobs).sum());
            let rate = self.groups.get(name).and_then(|entry| self.rules(&entry.read).0.max_rate());
            let group = self.group(name)?;
            group.bucket.add(rate, clock, jobs);
            group.servings += i64::from(jobs > 0);
            self.schedule(name, jobs > 0);
        }
        Ok(jobs)
    }

    /// Whether the limits are removed and no parked job remains.
    pub(crate) fn is_drained(&self) -> bool {
        let is_empty = self.groups.get("").is_some_and(|entry| entry.now.waiting() == 0);
        self.limits.is_none() && self.flow.rekey_after.is_none() && is_empty
    }

    /// How long it takes until a claim can serve a job; `None` if that needs a release or an arrival.
    pub(crate) fn next_due(&self) -> Option<Span> {
        let limit = self.queue_limit();
        if limit.max_running().is_some_and(|max| self.flow.running >= max.into()) {
            return None;
        }
        let waiting = self.groups.values().filter(|entry| entry.now.waiting() > 0);
        let due = waiting
            .filter_map(|entry| entry.now.due)
            .chain(self.horizon.map(|(due, _)| due))
            .min()?;
        let due = due.max(self.flow.bucket.opens_at(limit.max_rate())).max(self.flow.clock);
        Some(Span::from_us((due - self.flow.clock) as u64))
    }

    /// What to store; `None` if only time has passed since `stored`.
    pub(crate) fn into_changes(self, queue: QueueName, stored: &Flow) -> Option<FlowChanges> {
        let Self { mut flow, groups, stored_orders, orders, attempts, released, .. } = self;
        let (mut changed, mut idle) = (Vec::new(), Vec::new());
        for (name, Entry { read, now }) in groups {
            if now.expires.is_some_and(|at| at <= flow.clock) {
                idle.push(name);
            } else if now != read.group && (read.is_stored || !now.is_idle()) {
                changed.push(now);
            }
        }
        let ended: Vec<_> =
            stored_orders.keys().filter(|key| !orders.contains_key(key)).cloned().collect();
        let is_new =
            |order: &Order| stored_orders.get(&order.key).is_none_or(|read| read.order != *order);
        let orders: Vec<_> = orders.into_values().filter(is_new).collect();
        let Flow { clock, read_at, checked_at, due_from, expires_from, attempts_from, .. } =
            *stored;
        let timeless = Flow {
            clock,
            read_at,
            checked_at,
            due_from,
            expires_from,
            attempts_from,
            ..flow.clone()
        };
        // A clock that was set back must be stored, or the queue's would stand still.
        let is_unchanged = timeless == *stored && flow.read_at >= read_at;
        let rows = changed.len()
            + idle.len()
            + orders.len()
            + ended.len()
            + attempts.len()
            + released.len();
        flow.revision += 1;
        (rows > 0 || !is_unchanged).then(|| {
            FlowChanges::new(queue, flow, changed, idle, orders, ended, attempts, released)
        })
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
