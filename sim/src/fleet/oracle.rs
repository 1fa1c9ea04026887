//! Records what producers and handlers observe, and checks the guarantees about attempts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use awa::testing::World;
use awa::{Attempt, EnqueueOutcome, JobId, JobRow, WorkerId};
use tokio::time::Instant;

use super::audit::{Stored, task_of};
use super::faults::Fault;
use super::handler::{DEADLINE, Task};
use super::limits::Limited;
use super::locked;
use super::producer::sees_changes;
use super::programs::Ledger;
use super::rates::Call;
use super::timing::Timing;
use super::trace::{Subject, Trace};
use super::workflows::Workflows;

/// How long after a failover a worker may still start jobs of the lost history: until its next heartbeat
/// or reconciliation tells it, or its lease ends.
const LOST_HISTORY_FOR: Duration = Duration::from_secs(25);

/// The longest time between a claim, from which its deadline runs, and the start of its handler.
const CLAIMED_WITHIN: Duration = Duration::from_secs(3);

pub(super) struct SharedOracle(Mutex<Oracle>);

impl SharedOracle {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Oracle {
            trace: Trace::new(),
            violation: None,
            faults: BTreeMap::new(),
            attempts: 0,
            jobs: BTreeMap::new(),
            stored: BTreeMap::new(),
            cancelled: BTreeSet::new(),
            unseen: BTreeMap::new(),
            latest: awa::Instant::FIRST,
            disturbances: Vec::new(),
            culprits: BTreeMap::new(),
            failovers: Vec::new(),
            active: BTreeMap::new(),
            workers: BTreeMap::new(),
            workflows: Workflows::default(),
            programs: Ledger::default(),
            limited: Limited::default(),
            calls: Vec::new(),
            timing: Timing::default(),
            scripted: BTreeMap::new(),
            logged: BTreeMap::new(),
            occurrences: BTreeMap::new(),
        }))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Oracle> {
        locked(&self.0)
    }
}

pub(super) struct Oracle {
    pub(super) trace: Trace,
    /// The first violation, with its trace.
    pub(super) violation: Option<(String, Vec<String>)>,
    pub(super) faults: BTreeMap<Fault, u64>,
    pub(super) attempts: u64,
    pub(super) jobs: BTreeMap<u64, Known>,
    /// The jobs that audits have found finished.
    pub(super) stored: BTreeMap<JobId, Stored>,
    /// The jobs that the operator has tried to cancel.
    pub(super) cancelled: BTreeSet<JobId>,
    /// By key, the ticks of committed changes after which no attempt has started.
    pub(super) unseen: BTreeMap<u64, Vec<usize>>,
    /// The latest time that the database's clock has shown.
    pub(super) latest: awa::Instant,
    /// When faults were injected that may cost a healthy job an attempt.
    pub(super) disturbances: Vec<Instant>,
    /// When each poison job last killed a worker.
    pub(super) culprits: BTreeMap<u64, Instant>,
    /// The worker of each process.
    pub(super) workers: BTreeMap<i64, WorkerId>,
    pub(super) workflows: Workflows,
    pub(super) programs: Ledger,
    pub(super) limited: Limited,
    /// The calls that have taken the named rate, in the order of their requests.
    pub(super) calls: Vec<Call>,
    pub(super) timing: Timing,
    /// How often each prediction of a scripted scene was checked.
    pub(super) scripted: BTreeMap<&'static str, u64>,
    /// The level at which each job's latest failure was logged.
    pub(super) logged: BTreeMap<JobId, tracing::Level>,
    /// The job of each due time of the schedule, since the last failover.
    occurrences: BTreeMap<awa::Instant, JobId>,
    /// The tick and time of each failover.
    failovers: Vec<(usize, Instant)>,
    /// Running handlers that nothing excuses from the guarantees, by the tick of their start.
    active: BTreeMap<usize, Running>,
}

/// What is known of a job that a producer has planned.
pub(super) struct Known {
    pub(super) planned_at: Instant,
    pub(super) fate: Fate,
    pub(super) has_succeeded: bool,
    /// The tick at which a handler committed the job's success itself.
    committed_at: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// It may or may not be stored.
    Unknown,
    /// Its producer learned at this tick that it is stored.
    Stored(usize),
    /// Its producer learned that it is not.
    NotStored,
}

/// A handler that has started.
#[derive(Clone, Copy)]
pub(super) struct Running {
    pub(super) tick: usize,
    pub(super) id: JobId,
    pub(super) task: Task,
    process: u32,
    /// Its deadline by the database's clock, or a little earlier.
    deadline: awa::Instant,
    /// When that clock reaches the deadline, if it has jumped ahead.
    overdue_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Succeeded,
    Failed,
    Aborted,
}

impl Task {
    pub(super) fn subjects(&self) -> Vec<Subject> {
        let key = self.key.map(|(key, _)| Subject::Key(key));
        [Subject::Job(self.number)].into_iter().chain(key).collect()
    }

    fn excludes(&self, other: &Self) -> bool {
        self.key.is_some_and(|(_, is_exclusive)| is_exclusive) && self.key == other.key
    }
}

impl Oracle {
    pub(super) fn violate(&mut self, subjects: &[Subject], what: String) {
        if self.violation.is_none() {
            self.violation = Some((what, self.trace.about(subjects)));
        }
    }

    /// Returns a tick that is later than all events so far and earlier than all later ones.
    pub(super) fn mark(&mut self) -> usize {
        self.trace.note(&[], String::new());
        self.trace.tick()
    }

    /// The number of failovers so far.
    pub(super) fn era(&self) -> usize {
        self.failovers.len()
    }

    pub(super) fn count(&mut self, fault: Fault) {
        *self.faults.entry(fault).or_default() += 1;
    }

    pub(super) fn injected(&mut self, fault: Fault, process: u32, event: String) {
        self.count(fault);
        self.trace.note(&[Subject::Fleet], event);
        if fault != Fault::Deploy {
            self.disturbances.push(Instant::now());
        }
        if matches!(fault, Fault::Kill | Fault::Freeze) {
            // A frozen handler cannot be stopped before it thaws.
            self.active.retain(|_, running| running.process != process);
        }
    }

    /// The leader ends attempts by the database's clock, which has jumped ahead to `now`.
    pub(super) fn clock_jumped(&mut self, now: awa::Instant) {
        for running in self.active.values_mut() {
            let overdue_at = Instant::now() + running.deadline.since(now).into();
            running.overdue_at =
                Some(running.overdue_at.map_or(overdue_at, |at| at.min(overdue_at)));
        }
    }

    pub(super) fn poisoned(&mut self, process: u32, number: u64) {
        self.count(Fault::Poison);
        self.culprits.insert(number, Instant::now());
        self.trace.note(&[Subject::Fleet], format!("job {number} kills process {process}"));
        self.active.retain(|_, running| running.process != process);
    }

    /// Forgets what the database has lost: everything that may have happened after `tick`.
    pub(super) fn rewind(&mut self, tick: usize) {
        for known in self.jobs.values_mut() {
            if matches!(known.fate, Fate::Stored(at) if at > tick) {
                known.fate = Fate::Unknown;
            }
            known.committed_at.take_if(|at| *at > tick);
        }
        self.stored.retain(|_, stored| stored.rewind(tick));
        self.unseen.values_mut().for_each(|changes| changes.retain(|at| *at <= tick));
        self.workflows.rewind(tick);
        self.limited.rewind(tick);
        self.active.clear();
        self.occurrences.clear();
        let now = (self.mark(), Instant::now());
        self.failovers.push(now);
    }

    /// Gives a job its number.
    pub(super) fn plan(&mut self, task: impl FnOnce(u64) -> Task) -> Task {
        let number = self.jobs.len() as u64 + 1;
        let (planned_at, fate) = (Instant::now(), Fate::Unknown);
        self.jobs
            .insert(number, Known { planned_at, fate, has_succeeded: false, committed_at: None });
        let task = task(number);
        self.limited.note_plan(&task, self.trace.tick());
        task
    }

    /// A call that began at `sent_at` has returned.
    pub(super) fn enqueued(&mut self, tasks: &[Task], outcomes: &[EnqueueOutcome], sent_at: usize) {
        let spans_failover = self.failovers.last().is_some_and(|(at, _)| *at > sent_at);
        for (task, outcome) in tasks.iter().zip(outcomes) {
            self.trace.note(&task.subjects(), format!("{task:?} is enqueued: {outcome:?}"));
            let fate = match outcome {
                _ if spans_failover => Fate::Unknown,
                EnqueueOutcome::New(_) => Fate::Stored(self.trace.tick()),
                EnqueueOutcome::Repeated(_) if task.key.is_none() => {
                    Fate::Stored(self.trace.tick())
                }
                EnqueueOutcome::Repeated(_) => Fate::Unknown,
                EnqueueOutcome::Exists(_) => Fate::NotStored,
            };
            self.jobs.entry(task.number).and_modify(|known| known.fate = fate);
        }
    }

    pub(super) fn not_enqueued(&mut self, tasks: &[Task], why: &str) {
        for task in tasks {
            self.trace.note(&task.subjects(), format!("{task:?} is not enqueued: {why}"));
            self.jobs.entry(task.number).and_modify(|known| known.fate = Fate::NotStored);
        }
    }

    /// A transaction has just committed a change together with its enqueue of `task`.
    pub(super) fn changed(&mut self, task: &Task) {
        if let Some((key, _)) = task.key.filter(|(key, _)| sees_changes(*key)) {
            self.trace.note(&[Subject::Key(key)], format!("a change to key {key} commits"));
            self.unseen.entry(key).or_default().push(self.trace.tick());
        }
    }

    pub(super) fn started(
        &mut self,
        world: &World,
        attempt: &Attempt,
        task: Task,
        process: u32,
    ) -> Running {
        let (id, number, subjects) = (attempt.job(), task.number, task.subjects());
        let event = format!(
            "process {process} starts attempt {} of job {number} (id {id})",
            attempt.number()
        );
        self.trace.note(&subjects, event);
        self.attempts += 1;
        task.key.and_then(|(key, _)| self.unseen.remove(&key));
        let deadline = world.now.after((DEADLINE - CLAIMED_WITHIN).into());
        let running =
            Running { tick: self.trace.tick(), id, task, process, deadline, overdue_at: None };
        if self.may_be_of_lost_history(world, &running) {
            return running;
        }
        if let Some(due) = attempt.due_at() {
            let first = *self.occurrences.entry(due).or_insert(id);
            self.require(first == id, &task, "one job per due time");
        }
        if self.is_completed(world, id) {
            self.violate(&subjects, format!("job {number} runs after its success was stored"));
        }
        self.active.retain(|_, other| other.overdue_at.is_none_or(|at| Instant::now() < at));
        let overlaps = |other: &&Running| other.id == id || other.task.excludes(&task);
        // A cancelled attempt is ended by force if its worker does not respond.
        if let Some(other) =
            self.active.values().find(overlaps).filter(|o| !self.cancelled.contains(&o.id))
        {
            let what = format!("job {number} starts while job {} is running", other.task.number);
            self.violate(&subjects, what);
        }
        self.active.insert(running.tick, running);
        running
    }

    /// Whether a handler starts soon after a failover, and the database does not know of its claim.
    pub(super) fn may_be_of_lost_history(&self, world: &World, running: &Running) -> bool {
        let worker = self.workers.get(&running.process.into()).copied();
        let is_own = |row: &JobRow| row.worker == worker && task_of(row) == Some(running.task);
        self.failovers.last().is_some_and(|(_, at)| at.elapsed() < LOST_HISTORY_FOR)
            && !world.job_rows(|id| id == running.id).iter().any(is_own)
    }

    /// A handler has committed its job's success together with `follow_up`.
    pub(super) fn committed_itself(&mut self, running: &Running, follow_up: Task) {
        let (number, tick) = (running.task.number, self.mark());
        self.jobs.entry(follow_up.number).and_modify(|known| known.fate = Fate::Stored(tick));
        let Some(known) = self.jobs.get_mut(&number) else { return };
        known.has_succeeded = true;
        if known.committed_at.replace(tick).is_some() {
            self.violate(
                &running.task.subjects(),
                format!("job {number} committed its transaction twice"),
            );
        }
    }

    pub(super) fn ended(&mut self, world: &World, running: &Running, ending: Ending) {
        let Running { tick, id, task, process, .. } = running;
        if !self.failovers.is_empty() && self.is_completed(world, *id) {
            // Before this handler's own success can explain one that was stored for it.
            self.audit(world);
        }
        self.trace.note(
            &task.subjects(),
            format!("process {process} ends job {}: {ending:?}", task.number),
        );
        self.active.remove(tick);
        if ending == Ending::Succeeded {
            self.jobs.entry(task.number).and_modify(|known| known.has_succeeded = true);
        }
    }
}
