//! Reads the groups of a limited queue, with the first jobs of their lines.

use std::collections::BTreeMap;

use awa_core::flow::{DUE_AHEAD_US, Group, GroupRead, Limit, Limits, Rate};
use awa_core::{Priority, QueueName, Reply};

use super::parking::placement;
use crate::lock::SessionId;
use crate::table::View;
use crate::{Mutation, World};

/// The most jobs that one claim can start under a limit, beside so many running jobs.
pub(super) fn most_starts(limit: Limit, running: i64, rows: i64) -> i64 {
    let free = limit.max_running().map(|max| i64::from(max) - running);
    let burst = limit.max_rate().map(Rate::max_burst).map(i64::from);
    free.into_iter().chain(burst).fold(rows, i64::min).max(0)
}

pub(super) const fn without_rate(limit: Limit) -> Limit {
    Limit::new(limit.max_running(), None)
}

impl World {
    pub(crate) fn read_groups(
        &mut self,
        s: SessionId,
        queue: &QueueName,
        names: Option<&[String]>,
        (mut listed, mut rows): (i64, i64),
    ) -> Reply {
        let notes = self.txn(s).flow_notes.clone();
        let view = self.view(s);
        let flow = self.flow(&view, queue);
        let limits = self.settings(&view, queue).and_then(|it| it.limits).unwrap_or_default();
        let mut asked = BTreeMap::new();
        if let Some(names) = names {
            asked.extend(names.iter().map(|name| (name, None)));
        } else {
            asked.extend(notes.keys().map(|(name, _)| (name, None)));
            let running =
                flow.as_ref().map_or(0, |flow| flow.running) - notes.released.len() as i64;
            let surplus = rows - most_starts(limits.queue_limit(), running, rows);
            listed -= surplus;
            rows -= surplus;
        }

        let clock = flow.as_ref().map_or(0, |flow| flow.clock_at(self.now));
        let soon = flow.map_or(0, |flow| flow.due_from)..=clock + DUE_AHEAD_US;
        let stored =
            BTreeMap::from_iter(self.groups(&view, queue).map(|group| (&group.name, group)));
        let is_due_soon = |group: &&&Group| group.due.is_some_and(|due| soon.contains(&due));
        let mut due = Vec::from_iter(stored.values().filter(is_due_soon));
        due.sort_by_key(|group| (group.due, group.turn));
        asked.extend(due.into_iter().zip(1..=listed).map(|(group, nth)| (&group.name, Some(nth))));

        let mut groups = Vec::new();
        for (name, nth) in asked {
            let mut read = self.read_group(&view, queue, name, stored.get(name).copied());
            read.is_listed = nth.is_some();
            read.ends_list = nth == Some(listed);
            groups.push(read);
        }
        guess_shares(&mut groups, &limits, clock, (listed, rows));
        groups.iter_mut().for_each(|read| self.read_lines(s, queue, read));
        Reply::GroupsRead { now: self.now, groups }
    }

    fn read_group(
        &self,
        view: &View,
        queue: &QueueName,
        name: &str,
        stored: Option<&Group>,
    ) -> GroupRead {
        let mut group = stored.cloned().unwrap_or_default();
        name.clone_into(&mut group.name);
        let until = self.group_paused_until(view, queue, name);
        let until = until.filter(|_| self.mutation != Mutation::GroupPauseUnseen);
        GroupRead::new(group, stored.is_some(), false, self.group_limit(view, queue, name), until)
    }

    fn read_lines(&self, s: SessionId, queue: &QueueName, read: &mut GroupRead) {
        let view = self.view(s);
        for (priority, line) in (1..).map(Priority).zip(read.group.lines) {
            let jobs = line.waiting.min(read.line_max) as usize;
            if jobs == 0 {
                continue;
            }
            let mut found = Vec::from_iter(self.parked(&view, queue).filter(|(d, at)| {
                at.group == read.group.name
                    && at.priority == Some(priority)
                    && at.number > line.cursor
                    && !self.skips(s, d.job)
            }));
            found.sort_by_key(|(_, at)| at.number);
            read.parked.extend(found.into_iter().take(jobs).map(|job| placement(job, self.now)));
        }
        let keys = read.parked.iter().filter_map(|job| job.arrival.order_key());
        read.orders = keys.filter_map(|key| self.order(&view, queue, &key)).collect();
    }
}

/// Sets how many jobs to read of each line: twice the share of a group if `rows` are divided evenly among the first due groups.
fn guess_shares(groups: &mut [GroupRead], limits: &Limits, clock: i64, (listed, rows): (i64, i64)) {
    let is_due = |read: &GroupRead| !read.is_listed || read.group.due <= Some(clock);
    let mut due =
        Vec::from_iter(groups.iter_mut().filter(|it| it.group.waiting() > 0 && is_due(it)));
    due.sort_by_key(|read| (read.group.due.is_none(), read.group.due, read.group.turn));
    due.truncate(listed.max(rows) as usize);
    for read in &mut due {
        let limit = read.limit.or(limits.group_limit());
        let limit = if listed > 0 { limit } else { without_rate(limit) };
        read.line_max = most_starts(limit, 0, read.group.waiting());
    }
    // What the smaller groups cannot use goes to the others.
    due.sort_by_key(|read| read.line_max);
    let mut left = rows;
    let mut share = 0;
    for (read, groups) in due.iter().zip((1..=due.len() as i64).rev()) {
        share = share.max((left + groups - 1) / groups);
        left -= read.line_max;
    }
    for read in due {
        read.line_max = read.line_max.min(2 * share);
    }
}
