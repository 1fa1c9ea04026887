//! Tracked jobs, signals, steps, dependencies, hooks and batches, and the guarantees about them.
//!
//! These jobs are ordinary [`Task`]s with a [`Plan`]. Their handler follows the plan first, and
//! then the task's script, so they also fail, hang, snooze and kill workers.

mod batches;
pub(super) mod handler;
mod mailboxes;
pub(super) mod producer;
mod signals;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa::testing::World;
use awa::{Client, Error, Handle, JobId, JobRow, JobState, PromiseOutcome};

use super::audit::task_of;
use super::handler::Task;
use super::oracle::{Fate, Oracle};
use super::stage::Stage;
use super::trace::Subject;

/// A timeout that no run reaches, so that it cannot hide a lost wake-up.
const NEVER: Duration = Duration::from_secs(86_400);

/// A tracked job's relations, and what it records. Jobs are named by their numbers, and a batch by
/// that of its follow-up.
#[derive(Clone, Debug, Default)]
struct Plan {
    parents: Vec<u64>,
    /// The batch that it waits for.
    after_batch: Option<u64>,
    member_of: Option<u64>,
    /// Its hook, and whether a cancellation runs that too.
    hook: Option<(u64, bool)>,
    actions: Vec<Action>,
}

#[derive(Clone, Debug)]
enum Action {
    Step,
    /// A step that enqueues this job in its own transaction.
    Transaction(Task),
    Sleep(Duration),
    Signal(Duration),
    Mailbox(mailboxes::Reading),
    WaitFor(u64, Handle, Duration),
    AddMembers(Vec<Task>),
}

/// What the oracle knows about workflows.
#[derive(Default)]
pub(super) struct Workflows {
    plans: BTreeMap<u64, Plan>,
    /// Each hook's job.
    hooks: BTreeMap<u64, u64>,
    handles: BTreeMap<u64, Handle>,
    batches: BTreeMap<u64, Handle>,
    strict_batches: BTreeSet<u64>,
    cancelled_batches: BTreeSet<u64>,
    /// Write-once values by job and name, each with the tick by which it had committed.
    facts: BTreeMap<(u64, String), (usize, String)>,
    /// The values of signals that were rejected or rolled back.
    void: BTreeSet<usize>,
    /// The tokens that handlers have handed out, in order, with their jobs and timeouts.
    tokens: Vec<(u64, String, Duration)>,
    mailboxes: mailboxes::Mailboxes,
    /// Jobs that were ever found failed or cancelled, even in a history that was lost.
    unsuccessful: BTreeSet<u64>,
    /// The run lease with which each job was last found completed.
    leases: BTreeMap<u64, i64>,
    /// The jobs that an operator has tried to retry, which can change what a wait for them returns.
    pub(super) retried: BTreeSet<JobId>,
    /// The jobs that an operator has tried to reschedule, which ends a sleep.
    pub(super) rescheduled: BTreeSet<JobId>,
    /// The number of failovers. A response says nothing about later eras.
    era: u64,
    /// How often each guarantee was put to the test.
    pub(super) coverage: BTreeMap<&'static str, u64>,
}

impl Workflows {
    pub(super) fn rewind(&mut self, tick: usize) {
        self.facts.retain(|_, (at, _)| *at <= tick);
        self.mailboxes.rewind(tick);
        self.era += 1;
    }

    /// Notes a row before any row of its audit is judged.
    pub(super) fn found(&mut self, row: &JobRow) {
        if self.plans.is_empty() || row.finalized_at.is_none() {
            return;
        }
        let Some(Task { number, .. }) = task_of(row) else { return };
        if row.state == JobState::Completed {
            self.leases.insert(number, row.run_lease.0);
        } else {
            self.unsuccessful.insert(number);
        }
    }

    /// Whether a parent or a batch is a reason to cancel the job.
    pub(super) fn explains_cancel(&self, number: u64) -> bool {
        self.plans.get(&number).is_some_and(|plan| {
            let mut batches = plan.after_batch.iter().chain(&plan.member_of);
            plan.parents.iter().any(|parent| self.unsuccessful.contains(parent))
                || plan.after_batch.is_some_and(|batch| self.may_have_failed(batch))
                || batches.any(|batch| self.cancelled_batches.contains(batch))
        })
    }

    pub(super) fn cover(&mut self, what: &'static str) {
        *self.coverage.entry(what).or_default() += 1;
    }

    fn members(&self, batch: u64) -> impl Iterator<Item = u64> {
        let plans = self.plans.iter().filter(move |(_, plan)| plan.member_of == Some(batch));
        plans.map(|(number, _)| *number)
    }
}

impl Oracle {
    fn blame(&mut self, number: u64, other: u64, what: &str) {
        self.violate(&[number, other].map(Subject::Job), format!("job {number} {what}"));
    }

    fn is_stored(&self, number: u64) -> bool {
        self.jobs.get(&number).is_some_and(|known| matches!(known.fate, Fate::Stored(_)))
    }

    /// Records a committed value that a call of `era` has returned. All observers must agree on it.
    fn learn(&mut self, era: u64, number: u64, name: &str, value: String) {
        if era != self.workflows.era {
            return;
        }
        self.trace.note(&[Subject::Job(number)], format!("{name} of job {number} is {value}"));
        let fact = self.workflows.facts.entry((number, name.to_owned()));
        let (_, earlier) = fact.or_insert((self.trace.tick(), value.clone()));
        if *earlier != value {
            let what = format!("has two values of {name}: {earlier} and {value}");
            self.blame(number, number, &what);
        }
    }

    /// Checks that a job may start now.
    fn check_start(&mut self, world: &World, number: u64, plan: &Plan) {
        if plan.parents.is_empty() && plan.after_batch.is_none() {
            return;
        }
        self.audit(world);
        for &parent in &plan.parents {
            self.workflows.cover("dependencies");
            if !self.states(parent).contains(&JobState::Completed) {
                self.blame(number, parent, &format!("starts before its parent {parent} succeeded"));
            }
        }
        let Some(batch) = plan.after_batch else { return };
        self.workflows.cover("follow-ups");
        self.check_members_succeeded(number, batch);
        let members: BTreeSet<_> = self.workflows.members(batch).collect();
        let never_finished = world.job_rows(|id| !self.stored.contains_key(&id));
        let mut pending = never_finished.iter().filter_map(task_of).map(|task| task.number);
        if let Some(member) = pending.find(|number| members.contains(number)) {
            self.blame(number, member, &format!("starts before the member {member} finished"));
        }
    }

    /// A hook is stored if and only if its job has ended in a way that it is for.
    fn check_hooks(&mut self) {
        for (number, plan) in self.workflows.plans.clone() {
            let Some((hook, on_cancel)) = plan.hook else { continue };
            let states = self.states(number);
            let is_due = states.contains(&JobState::Failed)
                || on_cancel && states.contains(&JobState::Cancelled);
            if is_due == self.states(hook).is_empty() {
                let has = if is_due { "no" } else { "a" };
                self.blame(number, hook, &format!("was {states:?}, and has {has} hook"));
            }
        }
    }

    fn check_result(&mut self, number: u64, result: &awa::JobResult) {
        let states = self.states(number);
        let is_right = match result.outcome() {
            Some(PromiseOutcome::Completed) => {
                self.workflows.cover("results");
                let set = self.workflows.leases.get(&number).map(|lease| (number, *lease));
                states.contains(&JobState::Completed) && result.value().ok() == set
            }
            _ if states.contains(&JobState::Completed) => false,
            Some(PromiseOutcome::Failed) => states.contains(&JobState::Failed),
            Some(PromiseOutcome::Cancelled) => states.contains(&JobState::Cancelled),
            Some(_) | None => false,
        };
        if !is_right {
            self.blame(number, number, &format!("was {states:?}, but its result is {result:?}"));
        }
        if let Some(json) = result.json() {
            self.learn(self.workflows.era, number, "the result", json.to_owned());
        }
    }
}

/// The checks after all jobs have finished and were audited.
pub(super) async fn conclude(stage: &Stage, client: &Client) -> Result<(), Error> {
    let (mut handles, mut batches) = {
        let mut oracle = stage.oracle.lock();
        oracle.check_hooks();
        (oracle.workflows.handles.clone(), oracle.workflows.batches.clone())
    };
    handles.retain(|number, _| !stage.oracle.lock().states(*number).is_empty());
    batches.retain(|number, _| !stage.oracle.lock().states(*number).is_empty());
    for (number, handle) in handles {
        let result = client.tracked(handle).status().await?;
        stage.oracle.lock().check_result(number, &result);
    }
    for (batch, handle) in batches {
        let progress = client.tracked_batch(handle).progress().await?;
        let mut oracle = stage.oracle.lock();
        let members = oracle.workflows.members(batch).map(|member| oracle.states(member));
        let members: Vec<_> = members.filter(|states| !states.is_empty()).collect();
        let completed = members.iter().filter(|states| states.contains(&JobState::Completed));
        let found = [0, completed.count() as i64, members.len() as i64];
        if [progress.pending, progress.completed, progress.total()] != found {
            let what = format!("follows members that were {members:?}, but counts {progress:?}");
            oracle.blame(batch, batch, &what);
        }
    }
    Ok(())
}
