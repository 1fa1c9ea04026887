//! Halted ordering keys.

use std::collections::BTreeMap;

use awa_core::flow::{Halt, HaltedKey, Limits, OrderKey};
use awa_core::{Instant, JobId, LaneId, QueueName, ReceiptId, Reply, UserError, Window};

use super::lanes::arrival;
use crate::lock::{Key, SessionId};
use crate::rows::{FlowRow, Ready};
use crate::table::View;
use crate::{Done, World};

impl World {
    /// Each halted key of a queue with its reason, of which a failure is the stronger, and the time of its first halt.
    pub(crate) fn halts(
        &self,
        view: &View,
        queue: &QueueName,
    ) -> BTreeMap<OrderKey, (Halt, Instant)> {
        let mut halts = BTreeMap::new();
        for row in self.flow_rows(view, queue) {
            let FlowRow::Halt(key, halt, at) = row else { continue };
            let (reason, since) = halts.entry(key.clone()).or_insert((*halt, *at));
            *reason = (*halt).max(*reason);
            *since = (*at).min(*since);
        }
        halts
    }

    /// Applies a change to an ordering key, if its name suits the queue.
    fn change_key(
        &mut self,
        s: SessionId,
        (queue, group, name): (&QueueName, Option<&str>, &str),
        change: impl FnOnce(&mut Self, OrderKey) -> bool,
    ) -> Done<Reply> {
        let limits = self.limits(&self.view(s), queue).unwrap_or_default();
        let rejection = match (group, limits.group_arg(), limits.order_arg()) {
            (Some(_), None, _) => UserError::NotGrouped { queue: queue.to_string() },
            (_, _, None) => UserError::NotOrdered { queue: queue.to_string() },
            (None, Some(_), _) => UserError::KeyNeedsGroup { queue: queue.to_string() },
            _ => {
                self.lock(s, Key::Limits(queue.clone()))?;
                let key = OrderKey::new(group.unwrap_or_default().to_owned(), name.to_owned());
                return Ok(Reply::LimitsChanged(Ok(change(self, key))));
            }
        };
        Ok(Reply::LimitsChanged(Err(rejection)))
    }

    fn add_halt(&mut self, s: SessionId, queue: &QueueName, key: OrderKey, halt: Halt) {
        let is_same =
            |row: &FlowRow| matches!(row, FlowRow::Halt(of, by, _) if (of, *by) == (&key, halt));
        let exists = self.flow_rows(&self.view(s), queue).any(is_same);
        let row = (!exists).then_some(FlowRow::Halt(key, halt, self.now));
        self.replace_rows(s, queue, |_| false, row);
    }

    pub(crate) fn pause_key(
        &mut self,
        s: SessionId,
        named: (&QueueName, Option<&str>, &str),
    ) -> Done<Reply> {
        self.change_key(s, named, |world, key| {
            world.add_halt(s, named.0, key, Halt::Paused);
            true
        })
    }

    pub(crate) fn resume_key(
        &mut self,
        s: SessionId,
        named: (&QueueName, Option<&str>, &str),
    ) -> Done<Reply> {
        self.change_key(s, named, |world, key| {
            let is_own = |row: &FlowRow| matches!(row, FlowRow::Halt(of, ..) if *of == key);
            !world.replace_rows(s, named.0, is_own, []).is_empty()
        })
    }

    /// Halts the ordering key whose head has failed in this attempt, if its queue asks for that.
    pub(crate) fn halt_key_of(&mut self, s: SessionId, lane: LaneId, receipt: ReceiptId) {
        let view = self.view(s);
        let Some(lane) = self.tables.lanes.one(&view, |row| row.lane == lane) else { return };
        if !self.limits(&view, &lane.queue).is_some_and(|it| it.halts_on_failure()) {
            return;
        }
        let epoch = self.settings(&view, &lane.queue).map(|it| it.epoch);
        if self.flow(&view, &lane.queue).map(|it| it.epoch) != epoch {
            return;
        }
        let failed = self.flow_rows(&view, &lane.queue).find_map(|row| match row {
            FlowRow::Attempt(of) if of.receipt == receipt => Some((of.order_key()?, of.job)),
            _ => None,
        });
        if let Some((key, job)) = failed
            && self.order(&view, &lane.queue, &key).is_some_and(|order| order.head == job)
        {
            self.add_halt(s, &lane.queue, key, Halt::Failed(job));
        }
    }

    /// Halts the ordering key of a job that fails in its lane, if its queue asks for that. One with others ahead of it pauses the key.
    pub(crate) fn halt_key_of_unclaimed(&mut self, s: SessionId, row: &Ready) {
        let view = self.view(s);
        let Some(lane) = self.tables.lanes.one(&view, |of| of.lane == row.lane) else { return };
        let limits = self.limits(&view, &lane.queue).filter(Limits::halts_on_failure);
        let key_of = |row: &Ready| arrival(row, limits.as_ref()?).order_key();
        let Some(key) = key_of(row) else { return };
        let is_ahead = |other: &Ready| other.seq < row.seq && key_of(other).as_ref() == Some(&key);
        let is_first = self.lanes_of(&view, &lane.queue).iter().all(|of| {
            !self.unclaimed(&view, of.lane, &Window::default()).into_iter().any(is_ahead)
        });
        let head = self.order(&view, &lane.queue, &key).map(|order| order.head);
        let is_head = head.map_or(is_first, |head| head == row.job);
        let halt = if is_head { Halt::Failed(row.job) } else { Halt::Paused };
        self.add_halt(s, &lane.queue, key, halt);
    }

    pub(crate) fn end_halts(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        heads: &[(OrderKey, JobId)],
    ) -> Done<Reply> {
        // This stands for the lock of a row that an operator is deleting too.
        self.lock(s, Key::Limits(queue.clone()))?;
        let has_ended = |row: &FlowRow| matches!(row, FlowRow::Halt(key, Halt::Failed(job), _) if heads.contains(&(key.clone(), *job)));
        self.replace_rows(s, queue, has_ended, []);
        Ok(Reply::Executed)
    }

    pub(crate) fn list_halts(&self, s: SessionId, queue: &QueueName, limit: i64) -> Reply {
        let view = self.view(s);
        let limits = self.limits(&view, queue).unwrap_or_default();
        let mut keys = Vec::new();
        for (key, (halt, since)) in self.halts(&view, queue) {
            let behind = self.parked(&view, queue).filter(|(_, at)| {
                at.group == key.group
                    && at.order.as_ref() == Some(&key.name)
                    && at.priority.is_none()
            });
            let waiting = behind.count() as i64;
            let group = limits.group_arg().map(|_| key.group);
            let halted = HaltedKey::new(group, key.name, halt, since, waiting);
            keys.extend(limits.order_arg().map(|_| halted));
        }
        keys.sort_by_key(|key| (key.halt == Halt::Paused, key.since));
        keys.truncate(limit.max(0) as usize);
        Reply::HaltsListed(keys)
    }
}
