//! Concurrency limits, rates, group pauses and ordering on one queue, and the guarantees about them.
//!
//! The oracle knows the settings only from the operator's calls. While a call is under way, or if
//! its outcome is unknown, both the old and the new value may be in force.

pub(super) mod operator;
mod setting;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa::testing::World;
use awa::{JobId, JobRow, JobState, Limits};
use setting::Setting;

use super::Fleet;
use super::audit::task_of;
use super::handler::Task;
use super::oracle::{Fate, Oracle, Running};
use super::timing::SLACK;
use super::trace::Subject;

/// The number of values of [`Task::tenant`].
pub(super) const TENANTS: usize = 3;

/// What the oracle knows about the limited queue.
#[derive(Default)]
pub(super) struct Limited {
    limits: Setting<Option<Limits>>,
    /// Each tenant's own concurrency limit.
    overrides: [Setting<Option<u32>>; TENANTS],
    /// Whether each tenant is paused indefinitely.
    pauses: [Setting<bool>; TENANTS],
    /// For each reading of the database's clock, when the oldest transaction that saw it began.
    readings: BTreeMap<awa::Instant, usize>,
    /// The tick at which each job with an ordering key was planned.
    planned: BTreeMap<u64, usize>,
    /// Jobs that reach their lane later than their enqueue.
    pub(super) delayed: BTreeSet<u64>,
    /// Jobs that an operator has tried to move or retry, which can cost them their place.
    pub(super) displaced: BTreeSet<u64>,
    /// The tick at which each job with an ordering key first started.
    started: BTreeMap<(JobId, u64), usize>,
    /// The time and the tick of the claim of each attempt that started, in a run without faults.
    claims: Vec<(awa::Instant, usize)>,
    /// The handlers that paused their group, and the time in which that pause is certain.
    throttles: Vec<(Running, std::ops::Range<awa::Instant>)>,
    /// How often each guarantee was put to the test.
    pub(super) coverage: BTreeMap<&'static str, u64>,
}

impl Limited {
    pub(super) fn rewind(&mut self, tick: usize) {
        self.limits.rewind(tick);
        self.overrides.iter_mut().for_each(|setting| setting.rewind(tick));
        self.pauses.iter_mut().for_each(|setting| setting.rewind(tick));
        self.started.retain(|_, at| *at <= tick);
    }

    /// A transaction that began at the tick `begun` may have read the clock as `now`.
    pub(super) fn note_reading(&mut self, now: awa::Instant, begun: usize) {
        self.readings.entry(now).and_modify(|at| *at = begun.min(*at)).or_insert(begun);
    }

    pub(super) fn note_plan(&mut self, task: &Task, tick: usize) {
        self.planned.extend(task.topic.map(|_| (task.number, tick)));
    }

    pub(super) fn note_throttle(&mut self, by: &Running, now: awa::Instant, delay: Duration) {
        self.throttles.push((*by, now.after(SLACK.into())..now.after(delay.into())));
    }

    /// A call may delete the overrides and pauses. That stays possible until the next change of a group is confirmed.
    fn propose_no_groups(&mut self) {
        self.overrides.iter_mut().for_each(|setting| setting.propose(None));
        self.pauses.iter_mut().for_each(|setting| setting.propose(false));
    }

    /// The limits, if they have not changed since `tick`.
    fn steady_since(&self, tick: usize) -> Option<&Limits> {
        let [limits] = Vec::from_iter(self.limits.since(tick))[..] else { return None };
        limits.as_ref()
    }

    pub(super) fn cover(&mut self, what: &'static str) {
        *self.coverage.entry(what).or_default() += 1;
    }

    /// The highest limit of the queue since `tick`; `None` if it may have had none.
    fn queue_limit(&self, tick: usize) -> Option<u32> {
        highest(self.limits.since(tick).map(|limits| limits.as_ref()?.queue_limit().max_running()))
    }

    /// The highest limit of a group since `tick`; `None` if it may have had none.
    fn group_limit(&self, tenant: Option<usize>, tick: usize) -> Option<u32> {
        let grouped = |limits: &Option<Limits>| limits.clone().filter(|l| l.group_arg().is_some());
        let all: Vec<_> = self.limits.since(tick).map(grouped).collect::<Option<_>>()?;
        let inherited = highest(all.iter().map(|limits| limits.group_limit().max_running()));
        let Some(tenant) = tenant else { return inherited };
        if self.pauses[tenant].since(tick).all(|is_paused| *is_paused) {
            return Some(0);
        }
        highest(self.overrides[tenant].since(tick).map(|own| own.or(inherited)))
    }

    /// Whether the two jobs have had the same ordering key ever since the first was planned.
    fn share_a_key(&self, a: &Task, b: &Task) -> bool {
        let (Some(&first), Some(&second)) =
            (self.planned.get(&a.number), self.planned.get(&b.number))
        else {
            return false;
        };
        let is_grouped = |limits: &Option<Limits>| {
            limits.as_ref().filter(|l| l.order_arg().is_some()).map(|l| l.group_arg().is_some())
        };
        let all: BTreeSet<_> = self.limits.since(first.min(second)).map(is_grouped).collect();
        let [Some(is_grouped)] = Vec::from_iter(all)[..] else { return false };
        a.topic == b.topic && (!is_grouped || a.tenant == b.tenant)
    }
}

fn highest(mut limits: impl Iterator<Item = Option<u32>>) -> Option<u32> {
    limits.try_fold(0, |highest, limit| Some(highest.max(limit?)))
}

impl Oracle {
    /// Checks the attempt of job `id` whose handler starts in `process`, if it is still open and
    /// on the limited queue. Returns whether it is.
    pub(super) fn check_limits(
        &mut self,
        world: &World,
        fleet: &Fleet,
        id: JobId,
        process: u32,
    ) -> bool {
        let Some(queue) = fleet.limited_queue else { return false };
        let worker = self.workers.get(&process.into()).copied();
        let is_own = |row: &&JobRow| {
            (row.job, row.state, row.worker) == (id, JobState::Running, worker)
                && row.queue == queue
        };
        let rows = world.job_rows(|job| !self.is_known_completed(job));
        let Some((own, task)) = rows.iter().find(is_own).and_then(|r| Some((r, task_of(r)?)))
        else {
            return false;
        };
        let others = rows.iter().filter(|row| row.finalized_at.is_none() && row.queue == queue);
        let others = others.filter(|row| row.job != id);
        let others: Vec<_> = others.filter_map(|row| Some((row, task_of(row)?))).collect();
        match own.attempted_at.and_then(|at| self.limited.readings.get_key_value(&at)) {
            Some((&at, &claimed)) => {
                self.check_concurrency(&task, claimed, &others);
                if fleet.faults.is_empty() {
                    self.check_rate(&task, at, claimed);
                    self.check_throttles(&task, at);
                }
            }
            None => self.limited.cover("attempts with an unknown claim"),
        }
        if task.topic.is_some() {
            self.check_order(&task, &others);
            self.limited.started.entry((id, task.number)).or_insert(self.trace.tick());
        }
        true
    }

    /// Each span of unchanged limits has at most a burst of claims, plus what the queue's rate adds.
    fn check_rate(&mut self, task: &Task, at: awa::Instant, claimed: usize) {
        self.limited.claims.push((at, claimed));
        self.limited.claims.sort();
        let earlier = self.limited.claims.clone().into_iter().rev().filter(|(from, _)| *from <= at);
        for (claims, (from, tick)) in (1_u128..).zip(earlier) {
            let limits = self.limited.steady_since(tick);
            let Some(rate) = limits.and_then(|l| l.queue_limit().max_rate()) else { return };
            let span = Duration::from(at.since(from)) + SLACK;
            let added = span.as_micros() * u128::from(rate.count()) / rate.period().as_micros();
            self.require(claims <= u128::from(rate.max_burst()) + added, task, "rate limit");
        }
    }

    /// A group that a handler has paused gets no claim, unless an operator has intervened.
    fn check_throttles(&mut self, task: &Task, at: awa::Instant) {
        for (by, paused) in self.limited.throttles.clone() {
            if let Some(tenant) = task.tenant.filter(|_| task.tenant == by.task.tenant)
                && self.limited.steady_since(by.tick).is_some_and(|l| l.group_arg().is_some())
                && self.limited.pauses[tenant].since(by.tick).count() == 1
                && !self.cancelled.contains(&by.id)
            {
                self.require(!paused.contains(&at), task, "group pause");
            }
        }
    }

    /// All open attempts were also open after the latest of their claims, which is no earlier than
    /// this job's. So they must fit a limit that was in force since then.
    fn check_concurrency(&mut self, task: &Task, claimed: usize, others: &[(&JobRow, Task)]) {
        let running = || others.iter().filter(|(row, _)| row.state == JobState::Running);
        let in_group = running().filter(|(_, other)| other.tenant == task.tenant).count();
        for (what, others, limit) in [
            ("queue", running().count(), self.limited.queue_limit(claimed)),
            ("group", in_group, self.limited.group_limit(task.tenant, claimed)),
        ] {
            let Some(limit) = limit.map(|limit| limit as usize) else { continue };
            if others >= limit {
                let number = task.number;
                let what = format!(
                    "job {number} starts beside {others} attempts, beyond its {what}'s limit of {limit}"
                );
                self.violate(&[Subject::Job(number), Subject::Limits], what);
            } else if others + 1 == limit {
                self.limited.cover(if what == "queue" { "full queues" } else { "full groups" });
            }
        }
    }

    /// No unfinished job of the key may have started, or have arrived before this job was planned.
    fn check_order(&mut self, task: &Task, others: &[(&JobRow, Task)]) {
        for (row, other) in others {
            let limited = &self.limited;
            if !limited.share_a_key(task, other) || limited.displaced.contains(&other.number) {
                continue;
            }
            let fate = self.jobs.get(&other.number).map(|known| known.fate);
            // A unique job's number may be that of its predecessor, or of its replacement.
            let has_arrived = matches!(fate, Some(Fate::Stored(at)) if at < limited.planned[&task.number])
                && (task.key, other.key) == (None, None)
                && !limited.delayed.contains(&other.number);
            if has_arrived || limited.started.contains_key(&(row.job, other.number)) {
                let (number, other) = (task.number, other.number);
                let what =
                    format!("job {number} starts out of order: job {other} is {}", row.state);
                self.violate(&[Subject::Job(number), Subject::Job(other), Subject::Limits], what);
            }
            self.limited.cover("ordered pairs");
        }
    }
}
