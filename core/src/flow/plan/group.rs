//! A group that a claim has read: its lines of jobs, and when it is due.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::flow::{Arrival, Flow, Group, GroupRead, Limit, Limits, Placement};
use crate::ids::Priority;
use crate::limits::PRIORITY_MAX;
use crate::operation::books::len;
use crate::time::Span;

/// How long an idle group's row is kept. Looking up a missing row reads all its dead versions.
const IDLE_KEPT_US: i64 = 60_000_000;

/// Every eighth serving of a group begins with the priority that has waited longest (H10).
const AGING_EVERY: i64 = 8;

const LINES: usize = PRIORITY_MAX as usize;

pub(super) struct KnownGroup<'a> {
    read: &'a GroupRead,
    /// Its row, as the claim has changed it.
    pub(super) row: Group,
    pub(super) limit: Limit,
    /// When its pause ends, on the queue's clock.
    resumes_at: i64,
    lines: [KnownLine; LINES],
}

/// The three parts of a line, from front to back.
#[derive(Default)]
struct KnownLine {
    read: VecDeque<Placement>,
    /// At most this many parked jobs follow.
    unread: i64,
    /// The jobs that this claim has placed.
    placed: VecDeque<Placement>,
}

/// The order in which one serving visits a group's lines.
pub(super) type LineOrder = [usize; LINES];

const fn line_of(priority: Priority) -> usize {
    priority.0 as usize - 1
}

impl<'a> KnownGroup<'a> {
    /// Also corrects the length of each line that the read has found to be shorter than its count.
    pub(super) fn load(read: &'a GroupRead, limits: Option<&Limits>, flow: &Flow) -> Self {
        let mut row = read.group.clone();
        let mut lines: [KnownLine; LINES] = Default::default();
        for priority in (1..=PRIORITY_MAX).map(Priority) {
            let line = &mut lines[line_of(priority)];
            let waiting = &mut row.lines[line_of(priority)].waiting;
            line.read.extend(read.first_jobs(priority).cloned());
            let found = line.read.len() as i64;
            if found < read.line_max {
                *waiting = found;
            }
            line.unread = *waiting - found;
        }

        // Overrides and pauses don't apply while the queue has no groups.
        let Some(limits) = limits.filter(|limits| limits.group_arg().is_some()) else {
            return Self { read, row, limit: Limit::default(), resumes_at: 0, lines };
        };
        let paused_for = read.paused_until.map_or(Span::ZERO, |until| until.since(flow.read_at));
        let resumes_at = flow.clock.saturating_add(paused_for.us());
        Self { read, row, limit: read.limit.or(limits.group_limit()), resumes_at, lines }
    }

    /// Puts a job at the end of a line.
    pub(super) fn join(&mut self, priority: Priority, job: Placement) {
        let line = &mut self.row.lines[line_of(priority)];
        if line.waiting == 0 {
            line.cursor = job.number - 1;
        }
        line.waiting += 1;
        self.lines[line_of(priority)].placed.push_back(job);
    }

    /// Whether a job waits, and the group's own limit lets it start.
    pub(super) fn wants_to_start(&self, clock: i64) -> bool {
        self.row.waiting() > 0 && self.limit.admits(self.row.running, self.row.bucket, clock)
    }

    pub(super) fn line_order(&self) -> LineOrder {
        let mut order = core::array::from_fn(|line| line);
        if (self.row.servings + 1) % AGING_EVERY == 0 {
            order.sort_by_key(|line| self.row.lines[*line].cursor);
        }
        order
    }

    fn next_line(&self, order: LineOrder) -> Option<usize> {
        order.into_iter().find(|line| self.row.lines[*line].waiting > 0)
    }

    /// The job that would start next; `None` if it was not read.
    pub(super) fn next_job(&self, order: LineOrder) -> Option<&Placement> {
        let line = &self.lines[self.next_line(order)?];
        line.read.front().or_else(|| line.placed.front().filter(|_| line.unread == 0))
    }

    /// Removes [`KnownGroup::next_job`] from its line.
    pub(super) fn take_next_job(&mut self, order: LineOrder) -> Option<Placement> {
        self.next_job(order)?;
        let at = self.next_line(order)?;
        let line = &mut self.lines[at];
        let job = line.read.pop_front().or_else(|| line.placed.pop_front())?;
        self.row.lines[at].waiting -= 1;
        self.row.lines[at].cursor = job.number;
        Some(job)
    }

    /// Whether a line has run out of the jobs that were read of it, and has more.
    pub(super) fn needs_reading(&self) -> bool {
        self.lines.iter().any(|line| line.read.is_empty() && line.unread > 0)
    }

    /// The jobs that are in a line, but still in their lanes.
    pub(super) fn new_jobs(&self) -> impl Iterator<Item = &Placement> {
        let placed = self.lines.iter().flat_map(|line| &line.placed);
        placed.filter(|job| job.arrival.position.is_some())
    }

    /// Takes [`KnownGroup::new_jobs`] out of their lines again.
    pub(super) fn withdraw_new_jobs(&mut self) -> Vec<Arrival> {
        let mut withdrawn = Vec::new();
        for (line, counted) in self.lines.iter_mut().zip(&mut self.row.lines) {
            let before = len(&withdrawn);
            let jobs = line.placed.drain(..).map(|job| job.arrival);
            withdrawn.extend(jobs.filter(|job| job.position.is_some()));
            counted.waiting -= len(&withdrawn) - before;
        }
        withdrawn
    }

    /// Sets when the group is due, or when its row expires. A group that is due already keeps its turn.
    pub(super) fn schedule(&mut self, flow: &mut Flow) {
        let rate = self.limit.max_rate();
        let kept_until = self.read.group.expires.unwrap_or(flow.clock + IDLE_KEPT_US);
        let expires = kept_until.max(self.row.bucket.empties_at(rate));
        self.row.expires = self.row.is_idle().then_some(expires);

        let opens_at = flow.clock.max(self.resumes_at).max(self.row.bucket.opens_at(rate));
        let due_since = self.row.due.filter(|due| *due <= flow.clock && opens_at == flow.clock);
        let can_be_due = self.row.waiting() > 0 && !self.limit.is_reached(self.row.running);
        let due = can_be_due.then(|| due_since.unwrap_or(opens_at));
        if due != self.row.due {
            self.row.due = due;
            self.row.turn = flow.next_number();
        }
    }

    /// Sends a group that has started jobs to the back.
    pub(super) fn end_serving(&mut self, flow: &mut Flow) {
        self.row.servings += 1;
        self.row.due = None;
        self.schedule(flow);
    }

    pub(super) fn has_expired(&self, clock: i64) -> bool {
        self.row.expires.is_some_and(|at| at <= clock)
    }

    pub(super) fn must_be_stored(&self) -> bool {
        self.row != self.read.group && (self.read.is_stored || !self.row.is_idle())
    }
}
