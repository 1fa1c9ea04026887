//! The settings of limited queues, and what operators read about them.

use std::collections::BTreeMap;

use awa_core::flow::{
    GroupStatus, Limit, LimitedQueue, Limits, NO_HEAD, OrderKey, ParkedJob, Settings,
};
use awa_core::{Instant, JobId, QueueName, ReceiptId, Reply, Span, UserError};

use crate::lock::{Key, SessionId};
use crate::rows::FlowRow;
use crate::table::View;
use crate::{Done, World};

impl World {
    /// A queue's rows in all tables for limits.
    pub(crate) fn flow_rows<'a>(
        &'a self,
        view: &'a View,
        queue: &'a QueueName,
    ) -> impl Iterator<Item = &'a FlowRow> {
        self.tables.flows.seen(view).filter(move |(of, _)| of == queue).map(|(_, row)| row)
    }

    /// Deletes a queue's rows that are `old`, and inserts the `new` ones. Returns those that it deleted.
    pub(crate) fn replace_rows(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        old: impl Fn(&FlowRow) -> bool,
        new: impl IntoIterator<Item = FlowRow>,
    ) -> Vec<FlowRow> {
        let (by, view) = (self.xid(s), self.view(s));
        let deleted = self.tables.flows.take(&view, by, |(of, row)| of == queue && old(row));
        new.into_iter().for_each(|row| self.tables.flows.insert(by, (queue.clone(), row)));
        deleted.into_iter().map(|(_, row)| row).collect()
    }

    pub(crate) fn settings(&self, view: &View, queue: &QueueName) -> Option<Settings> {
        self.flow_rows(view, queue).find_map(|row| match row {
            FlowRow::Settings(settings) => Some(settings.clone()),
            _ => None,
        })
    }

    pub(crate) fn limits(&self, view: &View, queue: &QueueName) -> Option<Limits> {
        self.settings(view, queue)?.limits
    }

    pub(crate) fn group_limit(&self, view: &View, queue: &QueueName, name: &str) -> Limit {
        let own = self.flow_rows(view, queue).find_map(|row| match row {
            FlowRow::Override(group, limit) if group == name => Some(*limit),
            _ => None,
        });
        own.unwrap_or_default()
    }

    pub(crate) fn group_paused_until(
        &self,
        view: &View,
        queue: &QueueName,
        name: &str,
    ) -> Option<Instant> {
        let ends = self.flow_rows(view, queue).filter_map(|row| match row {
            FlowRow::Pause(group, until) if group == name && *until > self.now => Some(*until),
            _ => None,
        });
        ends.max()
    }

    fn store_settings(&mut self, s: SessionId, queue: &QueueName, settings: Settings) {
        self.replace_rows(
            s,
            queue,
            |row| matches!(row, FlowRow::Settings(_)),
            [FlowRow::Settings(settings)],
        );
    }

    pub(crate) fn set_limits(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        new: Option<&Limits>,
    ) -> Done<Reply> {
        self.lock(s, Key::Limits(queue.clone()))?;
        let view = self.view(s);
        let old = self.settings(&view, queue).unwrap_or_else(|| Settings::new(None, 0, 0));
        let keys = |limits: &Limits| {
            (limits.group_arg().map(str::to_owned), limits.order_arg().map(str::to_owned))
        };
        let has_new_keys = old.limits.as_ref().map(keys) != new.map(keys);
        let was_ordered = old.limits.as_ref().is_some_and(|limits| limits.order_arg().is_some());
        let has_heads = self.flow_rows(&view, queue).any(|row| matches!(row, FlowRow::Order(_)));
        let grouping = old.limits.as_ref().and_then(Limits::group_arg);
        let is_regrouped = new.and_then(Limits::group_arg) != grouping;
        let is_paused =
            |row: &FlowRow| matches!(row, FlowRow::Pause(_, until) if *until > self.now);
        let ends_pauses =
            grouping.is_some() && is_regrouped && self.flow_rows(&view, queue).any(is_paused);
        match new {
            None if old.limits.is_none() => return Ok(Reply::LimitsChanged(Ok(false))),
            None | Some(_)
                if has_new_keys && was_ordered && !self.halts(&view, queue).is_empty() =>
            {
                let queue = queue.to_string();
                return Ok(Reply::LimitsChanged(Err(UserError::HasHaltedKeys { queue })));
            }
            Some(_) if has_new_keys && was_ordered && has_heads => {
                return Ok(Reply::LimitsChanged(Err(UserError::HasOrderedJobs {
                    queue: queue.to_string(),
                })));
            }
            None | Some(_) if ends_pauses => {
                let queue = queue.to_string();
                return Ok(Reply::LimitsChanged(Err(UserError::HasPausedGroups { queue })));
            }
            None | Some(_) => {}
        }
        if !was_ordered && new.and_then(Limits::order_arg).is_some() {
            self.replace_rows(s, queue, |row| matches!(row, FlowRow::Halt(..)), []);
        }
        if new.is_none() || is_regrouped {
            self.replace_rows(
                s,
                queue,
                |row| matches!(row, FlowRow::Override(..) | FlowRow::Pause(..)),
                [],
            );
        }
        self.store_settings(
            s,
            queue,
            Settings::new(new.cloned(), old.epoch + i64::from(has_new_keys), old.version + 1),
        );
        Ok(Reply::LimitsChanged(Ok(true)))
    }

    pub(crate) fn lock_limits(&mut self, s: SessionId, queue: &QueueName) -> Done<Reply> {
        self.lock(s, Key::Queue(queue.clone()))?;
        if self.settings(&self.view(s), queue).is_some() {
            self.lock(s, Key::Limits(queue.clone()))?;
        }
        Ok(Reply::Locked)
    }

    pub(crate) fn read_declared_limits(&self, s: SessionId, queue: &QueueName) -> Reply {
        Reply::DeclaredLimitsRead(self.flow_rows(&self.view(s), queue).find_map(|row| match row {
            FlowRow::Declared(limits) => Some(Box::new(limits.clone())),
            _ => None,
        }))
    }

    pub(crate) fn store_declared_limits(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        limits: &Limits,
    ) -> Reply {
        let is_old = |row: &FlowRow| matches!(row, FlowRow::Declared(_));
        self.replace_rows(s, queue, is_old, [FlowRow::Declared(limits.clone())]);
        Reply::Executed
    }

    /// Applies a change to a group, if the queue has groups. One that `unblocks` raises the version of the settings.
    fn change_group(
        &mut self,
        s: SessionId,
        (queue, unblocks): (&QueueName, bool),
        change: impl FnOnce(&mut Self) -> bool,
    ) -> Done<Reply> {
        if unblocks {
            self.lock(s, Key::Limits(queue.clone()))?;
        }
        let is_grouped =
            |settings: &Settings| settings.limits.as_ref().is_some_and(|l| l.group_arg().is_some());
        let Some(mut settings) = self.settings(&self.view(s), queue).filter(is_grouped) else {
            return Ok(Reply::LimitsChanged(Err(UserError::NotGrouped {
                queue: queue.to_string(),
            })));
        };
        if unblocks && self.mutation != crate::Mutation::GroupsNotReviewed {
            settings.version += 1;
            self.store_settings(s, queue, settings);
        }
        Ok(Reply::LimitsChanged(Ok(change(self))))
    }

    pub(crate) fn set_group_limit(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        name: &str,
        limit: Limit,
    ) -> Done<Reply> {
        self.change_group(s, (queue, true), |world| {
            let new =
                (limit != Limit::default()).then(|| FlowRow::Override(name.to_owned(), limit));
            let is_old =
                |row: &FlowRow| matches!(row, FlowRow::Override(group, _) if group == name);
            !world.replace_rows(s, queue, is_old, new).is_empty() || limit != Limit::default()
        })
    }

    fn append_pause(&mut self, s: SessionId, queue: &QueueName, name: &str, until: Instant) {
        // Deleting expired pauses never waits. Their row locks aren't modelled, so only a lone session does it.
        let (now, is_free) = (self.now, self.sessions.len() == 1);
        let is_over =
            |row: &FlowRow| is_free && matches!(row, FlowRow::Pause(_, end) if *end < now);
        self.replace_rows(s, queue, is_over, [FlowRow::Pause(name.to_owned(), until)]);
    }

    pub(crate) fn pause_group(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        name: &str,
        span: Option<Span>,
    ) -> Done<Reply> {
        self.change_group(s, (queue, false), |world| {
            world.append_pause(s, queue, name, world.now.after(span.unwrap_or(Span::FOREVER)));
            true
        })
    }

    pub(crate) fn resume_group(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        name: &str,
    ) -> Done<Reply> {
        self.change_group(s, (queue, true), |world| {
            let was_paused = world.group_paused_until(&world.view(s), queue, name).is_some();
            world.replace_rows(
                s,
                queue,
                |row| matches!(row, FlowRow::Pause(group, _) if group == name),
                [],
            );
            was_paused
        })
    }

    pub(crate) fn end_group_pauses(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        groups: &[String],
    ) -> Reply {
        let is_ended =
            |row: &FlowRow| matches!(row, FlowRow::Pause(group, _) if groups.contains(group));
        self.replace_rows(s, queue, is_ended, []);
        Reply::Executed
    }

    pub(crate) fn pause_groups_of(
        &mut self,
        s: SessionId,
        attempts: &[(ReceiptId, Span)],
    ) -> Reply {
        let (view, mut pauses) = (self.view(s), BTreeMap::new());
        for (queue, row) in self.tables.flows.seen(&view) {
            if let FlowRow::Attempt(attempt) = row
                && let Some((_, span)) =
                    attempts.iter().find(|(receipt, _)| *receipt == attempt.receipt)
                && self.limits(&view, queue).is_some_and(|limits| limits.group_arg().is_some())
            {
                let until =
                    pauses.entry((queue.clone(), attempt.group.clone())).or_insert(self.now);
                *until = self.now.after(*span).max(*until);
            }
        }
        pauses
            .into_iter()
            .for_each(|((queue, name), until)| self.append_pause(s, &queue, &name, until));
        Reply::Executed
    }

    pub(crate) fn read_limits(&self, s: SessionId) -> Reply {
        let view = self.view(s);
        let queues = self.tables.flows.seen(&view).filter_map(|(queue, row)| match row {
            FlowRow::Settings(settings) => {
                let active_at = self.flow(&view, queue).map(|flow| flow.read_at);
                Some(LimitedQueue::new(queue.clone(), settings.limits.clone(), active_at))
            }
            _ => None,
        });
        Reply::LimitsRead(queues.collect())
    }

    pub(crate) fn count_groups(&self, s: SessionId, queue: &QueueName, limit: i64) -> Reply {
        let view = self.view(s);
        let mut counts: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
        self.parked(&view, queue).for_each(|(_, at)| counts.entry(&at.group).or_default().0 += 1);
        for row in self.flow_rows(&view, queue) {
            match row {
                FlowRow::Attempt(attempt) => counts.entry(&attempt.group).or_default().1 += 1,
                FlowRow::Pause(_, until) if *until <= self.now => {}
                FlowRow::Override(name, _) | FlowRow::Pause(name, _) => {
                    _ = counts.entry(name).or_default()
                }
                FlowRow::Settings(_)
                | FlowRow::Declared(_)
                | FlowRow::Flow(_)
                | FlowRow::Group(_)
                | FlowRow::Halt(..)
                | FlowRow::Order(_) => {}
            }
        }
        let status = |(name, (waiting, running)): (&str, (i64, i64))| {
            let (limit, until) =
                (self.group_limit(&view, queue, name), self.group_paused_until(&view, queue, name));
            GroupStatus::new(name.to_owned(), waiting, running, limit, until)
        };
        let mut groups: Vec<_> = counts.into_iter().map(status).collect();
        groups.sort_by_key(|group| (group.paused_until.is_none(), -group.waiting));
        groups.truncate(limit.max(0) as usize);
        Reply::GroupsCounted(groups)
    }

    pub(crate) fn read_parked(&self, s: SessionId, job: JobId) -> Reply {
        let view = self.view(s);
        let at = self.tables.deferred.one(&view, |d| d.job == job).and_then(|d| d.parked);
        Reply::ParkedRead(at.map(|at| {
            let key = at
                .order
                .clone()
                .filter(|_| at.priority.is_none())
                .map(|name| OrderKey::new(at.group.clone(), name));
            let order = key.as_ref().and_then(|key| self.order(&view, &at.queue, key));
            let head = order.map(|order| order.head).filter(|head| *head != NO_HEAD);
            let mut parked = ParkedJob::new(at.queue.clone(), at.group.clone(), head);
            parked.halt = key.and_then(|key| Some(self.halts(&view, &at.queue).get(&key)?.0));
            parked
        }))
    }
}
