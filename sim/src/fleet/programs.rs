//! Random workflow programs, which run under faults and are compared with a reference interpreter.
//!
//! Their steps call a simulated courier, which has an outage. The [`Ledger`] records those calls and the jobs' rows.

mod courier;
mod course;
pub(super) mod handler;
mod reference;
mod rules;
mod syntax;
mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa::{Job, JobArgs, JobId, JobRow, JobState};
use courier::Courier;
pub(super) use course::play;
use rules::Observations;
use serde::{Deserialize, Serialize};
use syntax::{Action, Id, Operation, Order, Program, Remedy, Shipment, Step};
use tokio::time::Instant;

use super::oracle::Oracle;
use super::stage::QUEUES;
use super::trace::Subject;

/// The failed retention, which outlasts a run.
pub(super) const RETENTION: Duration = Duration::from_secs(7_200);
/// Longer than any healthy step, so that a cancelled handler reaches its next step.
const GRACE: Duration = Duration::from_secs(5);

/// The args of a job, which name its program. Four concurrent flaky steps can each fail before a step counts as stored.
#[derive(Clone, Copy, Serialize, Deserialize, JobArgs)]
#[job(kind = "program", queue = QUEUES[0], max_attempts = 5, output = u64)]
pub(super) struct Args {
    program: Id,
}

fn job(program: Id) -> Job {
    Job::from(Args { program }).queue(QUEUES[program as usize % 2])
}

/// Where the signal of a race or an approval is sent. Its value is its id.
fn address(signal: Id) -> String {
    format!("signal/{signal}")
}

/// Adds a value to a job's result.
const fn mix(result: u64, value: u64) -> u64 {
    (result * 31 + value + 1) % 1_000_003
}

/// What audits have found in a job's rows.
#[derive(Clone, Copy)]
struct Found {
    id: JobId,
    state: JobState,
    /// Whether its row was gone when its graph was repaired.
    is_pruned: bool,
    was_cancelled: bool,
    was_unsuccessful: bool,
    /// When it was last found failed.
    failed_at: Option<Instant>,
}

impl Found {
    const fn new(id: JobId, state: JobState) -> Self {
        Self {
            id,
            state,
            is_pruned: false,
            was_cancelled: false,
            was_unsuccessful: false,
            failed_at: None,
        }
    }
}

/// What the oracle knows about programs.
#[derive(Default)]
pub(super) struct Ledger {
    programs: BTreeMap<Id, Program>,
    /// The committed jobs that no job has spawned, each after its parents.
    enqueued: Vec<Id>,
    jobs: BTreeMap<Id, Found>,
    courier: Courier,
    seen: Observations,
    /// The orders that have dealt with all their outcomes.
    closed_orders: BTreeSet<Id>,
    /// The items of maps that the operator has corrected.
    corrected: BTreeSet<Id>,
    /// The graphs in which a deploy has changed the type of a stored value.
    mistyped: BTreeSet<Id>,
    /// The signals that a sender has tried to send.
    sent: BTreeSet<Id>,
    /// The approvals for which jobs have asked since they were last sent.
    requested: BTreeSet<Id>,
    /// The children and batches after whose spawn the parent has caught a failure or decided a race.
    given_up: BTreeSet<Id>,
    /// The jobs that the operator or an order has tried to cancel.
    cancelled: BTreeSet<Id>,
    /// Those that the operator has really cancelled, except for the roots. No retry selects them, so they must stay cancelled.
    kept_cancelled: BTreeSet<Id>,
    /// The children that their order has tried to cancel, which it may also do after a repair.
    withdrawn: BTreeSet<Id>,
}

impl Ledger {
    pub(super) fn stored(&self) -> usize {
        self.jobs.len()
    }

    fn state(&self, job: Id) -> Option<JobState> {
        self.jobs.get(&job).map(|found| found.state)
    }

    fn is_unsuccessful(&self, job: Id) -> bool {
        matches!(self.state(job), Some(JobState::Failed | JobState::Cancelled))
    }

    fn is_unfinished(&self, job: Id) -> bool {
        self.state(job).is_some_and(|state| state != JobState::Completed)
            && !self.is_unsuccessful(job)
    }

    /// The jobs that fulfil a condition.
    fn select(&self, is_wanted: impl Fn(Id) -> bool) -> Vec<Id> {
        self.jobs.keys().copied().filter(|job| is_wanted(*job)).collect()
    }

    /// The first job of each graph that audits have found.
    fn roots(&self) -> Vec<(Id, JobId)> {
        let roots = self.enqueued.iter().filter(|job| self.programs[job].parents.is_empty());
        roots.filter_map(|job| Some((*job, self.jobs.get(job)?.id))).collect()
    }

    fn root_of(&self, job: Id) -> Id {
        let program = &self.programs[&job];
        let above =
            program.origin.map(|origin| origin.spawner).or(program.parents.first().copied());
        above.map_or(job, |above| self.root_of(above))
    }

    /// Whether a program compensates for a failure of the step or wait with this name.
    fn is_caught(&self, name: &str) -> bool {
        self.programs.values().flat_map(|program| &program.operations).any(|operation| {
            match operation {
                Operation::Catch { risky: Action::Step(Step(id, _)), .. }
                | Operation::Try { risky: Step(id, _), .. } => name == id.to_string(),
                Operation::Catch { risky: Action::Await(id), .. } => name == format!("{id} result"),
                Operation::Order(order) => match order.shipment {
                    Shipment::Try(step, _) | Shipment::Swapped(step, _) => {
                        name == step.0.to_string()
                    }
                    Shipment::Spawned(id) | Shipment::Members(id, _) => {
                        name == format!("{id} result")
                    }
                },
                _ => false,
            }
        })
    }

    /// Whether an order refunds this step if it fails.
    fn is_parcel(&self, step: Id) -> bool {
        self.programs.values().flat_map(|program| &program.operations).any(|operation| {
            match operation {
                Operation::Order(Order { remedy: Remedy::Refund(parcels), .. }) => {
                    parcels.contains(&step)
                }
                _ => false,
            }
        })
    }

    /// The job whose cancellation must cancel this job.
    fn attached_to(&self, job: Id) -> Option<Id> {
        let origin = self.programs[&job].origin?;
        (!origin.is_detached).then_some(origin.spawner)
    }
}

impl Oracle {
    /// Records the row if it is that of a program, and returns whether it is.
    pub(super) fn found_program(&mut self, row: &JobRow) -> bool {
        let args = row.args.as_deref().filter(|_| row.kind == Args::KIND);
        let Some(Ok(Args { program })) = args.map(serde_json::from_str) else { return false };
        let (id, state) = (row.job, row.state);
        let is_new = self.programs.state(program) != Some(state);
        let found = self.programs.jobs.entry(program).or_insert(Found::new(id, state));
        if state == JobState::Failed {
            found.failed_at = Some(Instant::now());
        }
        found.state = state;
        found.was_cancelled |= state == JobState::Cancelled;
        found.was_unsuccessful |= matches!(state, JobState::Failed | JobState::Cancelled);
        if found.id != id {
            self.blame_program(program, "is stored twice");
        } else if is_new {
            let error = row.last_error.as_deref().unwrap_or("no error");
            self.note_program(program, &format!("(id {id}) is found {state}: {error}"));
        }
        true
    }

    fn note_program(&mut self, job: Id, event: &str) {
        self.trace.note(&[Subject::Job(job)], format!("job {job} {event}"));
    }

    /// The trace covers the job, its spawner, its parents and its descendants.
    fn blame_program(&mut self, job: Id, what: &str) {
        let program = &self.programs.programs[&job];
        let mut related = vec![job];
        for (&other, of) in self.programs.programs.range(job..) {
            if of.origin.is_some_and(|origin| related.contains(&origin.spawner)) {
                related.push(other);
            }
        }
        related.extend(program.origin.map(|origin| origin.spawner));
        related.extend(&program.parents);
        let subjects = Vec::from_iter(related.into_iter().map(Subject::Job));
        self.violate(&subjects, format!("job {job} {what}: {program:?}"));
    }
}
