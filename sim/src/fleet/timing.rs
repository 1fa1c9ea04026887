//! The guarantees about time and progress. A fault can excuse any of them, so only runs without
//! faults check them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use awa::{Attempt, Failure, JobId, JobRow, JobState};
use tokio::time::{Instant, sleep};

use super::audit::task_of;
use super::handler::{Script, Task};
use super::oracle::Oracle;
use super::stage::Stage;

/// How long a cancelled handler may continue.
pub(super) const GRACE: Duration = Duration::from_secs(2);
/// The time for a transaction or an abort to take effect.
pub(super) const SLACK: Duration = Duration::from_secs(1);
/// How long a due job may wait while its queue has capacity.
const STARTS_WITHIN: Duration = Duration::from_secs(8);

#[derive(Default)]
pub(super) struct Timing {
    /// By job number, the earliest next start and its reason.
    pub(super) not_before: BTreeMap<u64, (Instant, &'static str)>,
    /// Jobs that the operator has tried to change.
    pub(super) changed: BTreeSet<u64>,
    /// When the operator first tried to cancel each job.
    pub(super) cancelled: BTreeMap<JobId, Instant>,
    /// By job and name, when each sleep that has begun is over.
    pub(super) sleeps: BTreeMap<(JobId, String), Instant>,
    /// By queue and process, the places that are free.
    pub(super) free: BTreeMap<(String, u32), u32>,
    /// The paused queue, and when its pause was confirmed.
    pub(super) pause: Option<(&'static str, awa::Instant)>,
    /// The queues that were paused or full since progress was last checked.
    pub(super) excused: BTreeSet<String>,
    /// How often each guarantee was put to the test.
    pub(super) coverage: BTreeMap<&'static str, u64>,
}

impl Timing {
    /// A job with a key is left out: another enqueue may replace it or bring it forward.
    pub(super) fn delay(&mut self, task: &Task, by: Duration, reason: &'static str) {
        if task.key.is_none() {
            self.not_before.insert(task.number, (Instant::now() + by, reason));
        }
    }

    fn is_full(&self, queue: &str) -> bool {
        self.free.iter().all(|((of, _), free)| of != queue || *free == 0)
    }
}

impl Oracle {
    pub(super) fn require(&mut self, holds: bool, task: &Task, guarantee: &'static str) {
        *self.timing.coverage.entry(guarantee).or_default() += 1;
        if !holds {
            self.violate(&task.subjects(), format!("job {} violates: {guarantee}", task.number));
        }
    }

    fn check_timely_start(&mut self, row: &JobRow, task: &Task, process: u32) {
        if !self.timing.changed.contains(&task.number) {
            self.require(row.attempt.0 <= row.max_attempts, task, "max attempts");
            if let Some((due, reason)) = self.timing.not_before.remove(&task.number) {
                self.require(Instant::now() >= due, task, reason);
            }
        }
        if let Some((queue, since)) = self.timing.pause {
            let was_claimed_before = row.attempted_at <= Some(since.after(SLACK.into()));
            self.require(row.queue != queue || was_claimed_before, task, "queue pause");
        }
        let free = self.timing.free.entry((row.queue.clone(), process)).or_default();
        let had_place = free.checked_sub(1).map(|left| *free = left).is_some();
        self.require(had_place, task, "worker concurrency");
        if self.timing.is_full(&row.queue) {
            self.timing.excused.insert(row.queue.clone());
        }
    }
}

/// A running handler. Dropping it before [`Timed::returned`] counts as an abort.
pub(super) struct Timed<'a> {
    stage: &'a Stage,
    attempt: &'a Attempt,
    task: Task,
    place: (String, u32),
    begun: Instant,
    /// When the handler learned of its cancellation.
    heard: OnceLock<Instant>,
    has_returned: bool,
}

impl<'a> Timed<'a> {
    /// `None` in a run with faults.
    pub(super) fn start(
        stage: &'a Stage,
        attempt: &'a Attempt,
        task: Task,
        process: u32,
    ) -> Option<Self> {
        if !stage.fleet.faults.is_empty() {
            return None;
        }
        let row =
            stage.memory.with_world(|world| world.job_rows(|id| id == attempt.job()).pop())?;
        stage.oracle.lock().check_timely_start(&row, &task, process);
        let (place, begun) = ((row.queue, process), Instant::now());
        Some(Self {
            stage,
            attempt,
            task,
            place,
            begun,
            heard: OnceLock::new(),
            has_returned: false,
        })
    }

    /// Runs the handler's work, and notes when it is cancelled.
    pub(super) async fn watch<T>(&self, work: impl Future<Output = T>) -> T {
        let listen = async {
            self.attempt.cancel_requested().await;
            self.heard.get_or_init(Instant::now);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            never = listen => never,
            result = work => result,
        }
    }

    pub(super) fn returned(mut self) {
        self.has_returned = true;
    }

    /// Notes the delay that the handler's own failure asks for.
    pub(super) fn failed(&self, failure: &Failure) {
        let (delay, reason) = match failure.delay() {
            _ if failure.is_permanent() => return,
            Some(delay) if failure.is_snooze() => (delay, "snooze"),
            Some(delay) => (delay, "retry delay"),
            None => (Duration::from_secs(1 << (self.attempt.number() - 1)), "backoff"),
        };
        self.stage.oracle.lock().timing.delay(&self.task, delay, reason);
    }
}

impl Drop for Timed<'_> {
    fn drop(&mut self) {
        let (mut oracle, task, ran) = (self.stage.oracle.lock(), &self.task, self.begun.elapsed());
        if oracle.timing.is_full(&self.place.0) {
            oracle.timing.excused.insert(self.place.0.clone());
        }
        *oracle.timing.free.entry(self.place.clone()).or_default() += 1;
        if task.script != Script::Extend {
            oracle.require(ran <= task.deadline() + SLACK, task, "deadline");
        }
        if let Some(heard) = self.heard.get() {
            oracle.require(heard.elapsed() <= GRACE + SLACK, task, "abort after the grace period");
        }
        // A deadline can run from the claim, a little before the start.
        let is_overdue = ran + 3 * SLACK >= task.deadline();
        // The cancellation of its batch may have come before the operator's.
        let cancelled = oracle.timing.cancelled.get(&self.attempt.job());
        match cancelled.map(|at| self.heard.get().map_or(at, |heard| at.min(heard)).elapsed()) {
            _ if self.has_returned => {}
            Some(since) => oracle.require(is_overdue || since >= GRACE, task, "grace period"),
            None => {
                let has_cause = is_overdue || self.attempt.is_cancel_requested();
                oracle.require(has_cause, task, "no abort without a cause");
            }
        }
    }
}

/// Checks that due jobs start, on the queues without limits. Never returns.
pub(super) async fn watch_progress(stage: Arc<Stage>) {
    let mut waiting: Vec<JobRow> = Vec::new();
    loop {
        sleep(STARTS_WITHIN).await;
        let (now, mut rows) = stage.memory.with_world(|world| {
            let oracle = stage.oracle.lock();
            (world.now, world.job_rows(|id| !oracle.is_known_completed(id)))
        });
        let states = [JobState::Available, JobState::Scheduled, JobState::Retryable];
        rows.retain(|row| states.contains(&row.state) && row.run_at <= now);
        rows.retain(|row| stage.fleet.limited_queue != Some(row.queue.as_str()));
        let mut oracle = stage.oracle.lock();
        let excused = std::mem::take(&mut oracle.timing.excused);
        for old in &waiting {
            if let Some(task) = task_of(old)
                && !excused.contains(&old.queue)
                && !oracle.timing.is_full(&old.queue)
            {
                let is_same = |new: &JobRow| (new.job, new.run_lease) == (old.job, old.run_lease);
                oracle.require(!rows.iter().any(is_same), &task, "prompt start");
            }
        }
        waiting = rows;
    }
}
