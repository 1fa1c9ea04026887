//! The state of limited queues: flows, groups, ordering keys and attempts.

mod groups;
mod halts;
mod lanes;
mod limits;
pub(super) mod parking;
pub(super) mod sha256;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use awa_core::flow::{
    Flow, FlowAttempt, FlowChanges, FlowRead, Group, Limits, NO_HEAD, Order, OrderKey, OrderRead,
};
use awa_core::promise::blocking_parent;
use awa_core::{JobId, LaneId, LaneSeq, QueueName, ReceiptId, Reply, Window};

use super::attempt::CLAIMS;
use super::flow::parking::{keys_of, placement};
use super::job::ready_of;
use super::lock::{Key, Rel, SessionId};
use super::rows::FlowRow;
use super::table::View;
use super::{Done, Mutation, World};

/// What the steps of a limited claim pass on within its transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Notes {
    /// The group and the ordering key of each job that the last `FindWaiting` found.
    arrived: Vec<(String, Option<String>)>,
    /// Those of each attempt that the last `CheckAttempts` found closed.
    released: Vec<(String, Option<String>)>,
    /// The receipts of `ClaimInPlace`, and then of `ServeJobs`.
    receipts: Vec<ReceiptId>,
}

impl Notes {
    fn keys(&self) -> impl Iterator<Item = &(String, Option<String>)> {
        self.arrived.iter().chain(&self.released)
    }
}

impl World {
    pub(super) fn lane_ids(&self, view: &View, queue: &QueueName) -> BTreeSet<LaneId> {
        self.lanes_of(view, queue).iter().map(|lane| lane.lane).collect()
    }

    pub(super) fn flow(&self, view: &View, queue: &QueueName) -> Option<Flow> {
        self.flow_rows(view, queue).find_map(|row| match row {
            FlowRow::Flow(flow) => Some(flow.clone()),
            _ => None,
        })
    }

    fn groups<'a>(
        &'a self,
        view: &'a View,
        queue: &'a QueueName,
    ) -> impl Iterator<Item = &'a Group> {
        self.flow_rows(view, queue).filter_map(|row| match row {
            FlowRow::Group(group) => Some(group),
            _ => None,
        })
    }

    fn orders<'a>(
        &'a self,
        view: &'a View,
        queue: &'a QueueName,
    ) -> impl Iterator<Item = &'a Order> {
        self.flow_rows(view, queue).filter_map(|row| match row {
            FlowRow::Order(order) => Some(order),
            _ => None,
        })
    }

    pub(super) fn order(&self, view: &View, queue: &QueueName, key: &OrderKey) -> Option<Order> {
        self.orders(view, queue).find(|order| order.key == *key).cloned()
    }

    pub(super) fn lock_lanes(&mut self, s: SessionId, queue: &QueueName) -> Done<Reply> {
        let view = self.view(s);
        if self.mutation != Mutation::QueueNotLocked {
            self.lane_ids(&view, queue)
                .into_iter()
                .try_for_each(|lane| self.lock(s, Key::Lane(lane)))?;
        }
        Ok(Reply::LanesFound(self.lanes_of(&view, queue)))
    }

    pub(super) fn read_flow(&self, s: SessionId, queue: &QueueName) -> Reply {
        let view = self.view(s);
        let is_paused =
            self.lane_ids(&view, queue).first().is_some_and(|lane| self.has_pause(&view, *lane));
        let (paused, requests) = (is_paused || self.is_copy(&view), self.has_requests(&view));
        let (settings, flow) = (self.settings(&view, queue), self.flow(&view, queue));
        let read =
            FlowRead::new(self.now, LaneSeq(self.last_position), paused, requests, settings, flow);
        Reply::FlowRead(Box::new(read))
    }

    pub(super) fn check_attempts(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        (receipts, from): (&[ReceiptId], Option<ReceiptId>),
    ) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        let view = self.view(s);
        let open = self.open_claims(&view, |_| true);
        let trusts = |receipt| {
            self.mutation == Mutation::ReportedReceiptTrusted && receipts.contains(receipt)
        };
        let is_asked =
            |receipt| receipts.contains(receipt) || from.is_some_and(|from| *receipt >= from);
        let attempts = self.flow_rows(&view, queue).filter_map(|row| match row {
            FlowRow::Attempt(attempt) if is_asked(&attempt.receipt) => Some((
                attempt.clone(),
                open.contains_key(&attempt.receipt) && !trusts(&attempt.receipt),
            )),
            _ => None,
        });
        let attempts = Vec::from_iter(attempts);
        let closed = attempts.iter().filter(|(_, is_open)| !is_open);
        let keys = closed.map(|(attempt, _)| (attempt.group.clone(), attempt.order.clone()));
        self.txn(s).flow_notes.released = keys.collect();
        Ok(Reply::AttemptsChecked(attempts))
    }

    pub(super) fn find_running(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        keys: &Limits,
    ) -> Done<Reply> {
        self.read(s, CLAIMS)?;
        self.read(s, &[Rel::Ready])?;
        let view = self.view(s);
        let (lanes, bodies) = (self.lane_ids(&view, queue), self.bodies(&view));
        let adopts = self.mutation != Mutation::AttemptsNotAdopted;
        let open = self.open_claims(&view, |claim| adopts && lanes.contains(&claim.lane));
        let attempts = open.into_iter().map(|(receipt, (claim, place))| {
            let taken = &claim.jobs[place];
            let args = ready_of(&bodies, claim.ready, claim.lane, taken.seq)
                .map_or("null", |row| &row.body.args);
            let (group, order) = keys_of(args, keys);
            (FlowAttempt::new(receipt, taken.job, group, order), true)
        });
        Ok(Reply::AttemptsChecked(attempts.collect()))
    }

    pub(super) fn list_groups(
        &self,
        s: SessionId,
        queue: &QueueName,
        from: &str,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let names =
            self.groups(&view, queue).map(|group| &group.name).filter(|name| name.as_str() >= from);
        Reply::GroupsListed(names.take(limit.max(0) as usize).cloned().collect())
    }

    pub(super) fn list_idle_groups(
        &self,
        s: SessionId,
        queue: &QueueName,
        times: RangeInclusive<i64>,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let mut idle: Vec<_> = self
            .groups(&view, queue)
            .filter(|group| group.expires.is_some_and(|at| times.contains(&at)))
            .collect();
        idle.sort_by_key(|group| group.expires);
        Reply::GroupsListed(
            idle.iter().take(limit.max(0) as usize).map(|group| group.name.clone()).collect(),
        )
    }

    pub(super) fn list_orders(
        &self,
        s: SessionId,
        queue: &QueueName,
        from: &OrderKey,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let keys = self.orders(&view, queue).map(|order| &order.key).filter(|key| *key >= from);
        Reply::OrdersListed(keys.take(limit.max(0) as usize).cloned().collect())
    }

    pub(super) fn read_orders(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        keys: Option<&[OrderKey]>,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let noted = self.txn(s).flow_notes.keys().cloned();
        let noted = noted.filter_map(|(group, order)| Some(OrderKey::new(group, order?)));
        let noted = Vec::from_iter(BTreeSet::from_iter(noted));
        let keys = keys.unwrap_or(&noted);
        let view = self.view(s);
        let lanes = self.lane_ids(&view, queue);
        let mut waiting: BTreeSet<JobId> = self
            .tables
            .deferred
            .seen(&view)
            .filter(|d| lanes.contains(&d.lane))
            .map(|d| d.job)
            .collect();
        if self.mutation != Mutation::ReturningHeadUnseen {
            let unclaimed =
                lanes.iter().flat_map(|lane| self.unclaimed(&view, *lane, &Window::default()));
            waiting.extend(unclaimed.filter(|row| !row.rejoins).map(|row| row.job));
        }
        let halts = self.halts(&view, queue);
        let mut orders = Vec::new();
        for key in keys {
            let halt = halts.get(key).map(|(halt, _)| *halt);
            let stored = self.order(&view, queue, key);
            let is_new = stored.is_none();
            let without_jobs = halt.map(|_| Order::new(key.clone(), NO_HEAD, 0, 0));
            let Some(order) = stored.or(without_jobs) else { continue };
            let has_other_key = self.parked(&view, queue).any(|(d, at)| {
                d.job == order.head
                    && (at.group != key.group || at.order.as_ref() != Some(&key.name))
            });
            let is_deferred =
                self.tables.deferred.seen(&view).any(|d| d.job == order.head && d.parked.is_none());
            let awaits_parent =
                is_deferred && blocking_parent(&self.parents(&view, order.head)).is_some();
            let has_left = has_other_key || awaits_parent || !waiting.contains(&order.head);
            let successors = self.parked(&view, queue).filter(|(d, at)| {
                let is_behind = at.group == key.group
                    && at.order.as_ref() == Some(&key.name)
                    && at.priority.is_none();
                has_left && is_behind && at.number > order.cursor && !self.skips(s, d.job)
            });
            let successor =
                successors.min_by_key(|(_, at)| at.number).map(|job| placement(job, self.now));
            let mut read = OrderRead::new(order, has_left, successor);
            read.halt = halt.filter(|_| self.mutation != Mutation::HaltUnseen);
            read.is_new = is_new;
            orders.push(read);
        }
        orders.sort_by(|a, b| a.order.key.cmp(&b.order.key));
        Ok(Reply::OrdersRead(orders))
    }

    pub(super) fn store_flow(&mut self, s: SessionId, changes: &FlowChanges) -> Reply {
        let FlowChanges { queue, groups, orders, .. } = changes;
        let mut flow = changes.flow.clone();
        let mut attempts = changes.adopted.clone();
        for (job, receipt) in changes.started.iter().zip(self.txn(s).flow_notes.receipts.clone()) {
            flow.attempts_from = flow.attempts_from.min(receipt);
            attempts.push(FlowAttempt::new(receipt, job.job, job.group.clone(), job.order.clone()));
        }
        let names: BTreeSet<_> =
            groups.iter().map(|group| &group.name).chain(&changes.idle_groups).collect();
        let keys: BTreeSet<_> =
            orders.iter().map(|order| &order.key).chain(&changes.ended_orders).collect();
        let is_old = |row: &FlowRow| match row {
            FlowRow::Flow(_) => true,
            FlowRow::Group(group) => names.contains(&group.name),
            FlowRow::Order(order) => keys.contains(&order.key),
            FlowRow::Attempt(attempt) => changes.released.contains(&attempt.receipt),
            FlowRow::Settings(_)
            | FlowRow::Declared(_)
            | FlowRow::Override(..)
            | FlowRow::Halt(..)
            | FlowRow::Pause(..) => false,
        };
        let new = groups
            .iter()
            .cloned()
            .map(FlowRow::Group)
            .chain(orders.iter().cloned().map(FlowRow::Order));
        let new =
            new.chain(attempts.into_iter().map(FlowRow::Attempt)).chain([FlowRow::Flow(flow)]);
        self.replace_rows(s, queue, is_old, new);
        Reply::Executed
    }

    pub(super) fn clear_flow(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        removed_at: Option<i64>,
    ) -> Done<Reply> {
        if removed_at.is_some() {
            self.lock(s, Key::Limits(queue.clone()))?;
        }
        let is_careless = self.mutation == Mutation::NewLimitsCleared && removed_at.is_some();
        let is_old = |row: &FlowRow| match row {
            FlowRow::Group(_) | FlowRow::Order(_) | FlowRow::Attempt(_) => true,
            FlowRow::Flow(_) => removed_at.is_some(),
            FlowRow::Settings(settings) => is_careless || removed_at == Some(settings.version),
            FlowRow::Declared(_)
            | FlowRow::Override(..)
            | FlowRow::Pause(..)
            | FlowRow::Halt(..) => false,
        };
        let spent = self.replace_rows(s, queue, is_old, []).into_iter().filter_map(|row| {
            let FlowRow::Group(old) = row else { return None };
            let mut group = Group::default();
            (group.name, group.bucket) = (old.name, old.bucket);
            (group.bucket.level > 0 && removed_at.is_none()).then_some(FlowRow::Group(group))
        });
        self.replace_rows(s, queue, |_| false, spent);
        Ok(Reply::Executed)
    }
}
