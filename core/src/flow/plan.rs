//! The decisions of one limited claim: what is released, where jobs wait, and when groups are due.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::{
    Arrival, Flow, FlowAttempt, FlowChanges, Group, GroupRead, Limit, Limits, Order, OrderKey,
    OrderRead, Placement, RateBucket, Take,
};
use crate::fault::Fault;
use crate::ids::{Priority, ReceiptId};
use crate::job::Lane;
use crate::maps::map_of;
use crate::names::QueueName;
use crate::time::{Instant, Span};

pub(crate) mod serving;

pub(crate) use serving::Allotment;

/// How long an idle group's row is kept. Looking up a missing row reads all its dead versions.
pub const IDLE_KEPT_US: i64 = 60_000_000;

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
    /// Whether jobs stay in the lanes until there is room for them.
    has_backlog: bool,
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
            groups: map_of(groups.into_iter().map(entry)),
            horizon,
            orders: BTreeMap::new(),
            stored_orders: BTreeMap::new(),
            attempts,
            released,
            placements,
            has_backlog: false,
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

    fn group_limit(&self, name: &str) -> Limit {
        self.groups.get(name).map_or_else(Limit::default, |entry| self.rules(&entry.read).0)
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

    /// Returns the rate that released attempts spent without reaching a handler, given when each was claimed.
    pub(crate) fn refund(&mut self, unused: &[(&FlowAttempt, Instant)]) -> Result<(), Fault> {
        let (clock, now) = (self.flow.clock, self.flow.read_at);
        let ages = unused.iter().map(|(attempt, at)| (now.since(*at).us(), &*attempt.group));
        let mut ages = Vec::from_iter(ages);
        ages.sort_unstable();
        let mut of_groups: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
        ages.iter().for_each(|(age, name)| of_groups.entry(name).or_default().push(*age));
        for (name, ages) in of_groups {
            let rate = self.group_limit(name).max_rate();
            self.group(name)?.bucket.refund(rate, clock, &ages);
        }
        let (rate, ages) = (self.queue_limit().max_rate(), ages.iter().map(|(age, _)| *age));
        self.flow.bucket.refund(rate, clock, &Vec::from_iter(ages));
        Ok(())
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

    /// Puts a job at the end of its line, or behind the head of its ordering key.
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

    /// Adds groups that the claim has not loaded yet, and returns a request for the first job of every line.
    pub(crate) fn lines_with(&mut self, groups: Vec<GroupRead>) -> Vec<Take> {
        for read in groups {
            let (name, now) = (read.group.name.clone(), read.group.clone());
            self.groups.entry(name).or_insert(Entry { read, now });
        }
        let lines = self.groups.values().flat_map(|Entry { now: group, .. }| {
            let lines = (1..).map(Priority).zip(group.lines).filter(|(_, line)| line.waiting > 0);
            lines.map(|(priority, line)| Take::new(group.name.clone(), priority, line.cursor, 1))
        });
        lines.collect()
    }

    /// Records that cancellations or moves have emptied a line.
    pub(crate) fn forget_line(&mut self, line: &Take) -> Result<(), Fault> {
        self.group(&line.group)?.lines[line.priority.0 as usize - 1].waiting = 0;
        self.schedule(&line.group, false);
        Ok(())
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
            .chain(self.has_backlog.then_some(self.flow.clock))
            .min()?;
        let due = due.max(self.flow.bucket.opens_at(limit.max_rate())).max(self.flow.clock);
        Some(Span::from_us((due - self.flow.clock) as u64))
    }

    /// Whether no job is likely to wait for the release of an attempt: at most half of each concurrency limit is in use.
    pub(crate) fn is_slack(&self) -> bool {
        let has_slack = |limit: Limit, running: i64| {
            limit.max_running().is_none_or(|max| 2 * running <= max.into())
        };
        let mut groups = self.groups.values();
        self.limits.as_ref().is_some_and(|limits| limits.order_arg().is_none())
            && has_slack(self.queue_limit(), self.flow.running)
            && groups.all(|Entry { read, now }| has_slack(self.rules(read).0, now.running))
    }

    /// Whether no job can be waiting for a release: the queue parks none, and uses at most a quarter of its concurrency limit.
    pub(crate) fn is_far_below_limit(&self) -> bool {
        self.limits.as_ref().is_some_and(|limits| !limits.has_keys())
            && self
                .queue_limit()
                .max_running()
                .is_none_or(|max| 4 * self.flow.running <= max.into())
            && self.next_due().is_none()
    }

    /// Whether the queue has no keys, and nothing is left over from earlier settings.
    pub(crate) fn is_routine(&self) -> bool {
        self.limits.as_ref().is_some_and(|limits| !limits.has_keys())
            && self.flow.rekey_after.is_none()
            && self.flow.review_from.is_none()
            && self.groups.values().all(|entry| entry.now.waiting() == 0)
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
        let change = orders.len() as i64 - stored_orders.len() as i64;
        flow.heads = flow.heads.map(|heads| heads + change);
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
