//! Deletes successes from public history (`R026-17`). A compact success is
//! hidden and its receipt stays closed; one on the general path leaves retryable history with its
//! negative delta (`R026-22`). Both blank the job's ready rows, and delete none (`R026-19`).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::ids::JobId;
use crate::job::Location;
use crate::operation::books::balance;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::state::JobState;
use crate::step::ask::{DiscardTerminal, HideCompleted, LocateJob, ReadSuccesses};

/// Replaces the last error of a deleted job, for those that still read its outcome.
pub const ERASED_ERROR: &str = "the job was discarded, and its error was erased";

/// Deletes one completed job from public history.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteCompleted {
    job: JobId,
}

/// The result of deleting a completed job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DeleteOutcome {
    /// The job no longer appears in listings or counts.
    Deleted,
    /// The job is in this state and was not deleted.
    NotCompleted(JobState),
    /// No stored job has this id; another transaction may have deleted it first.
    NotFound,
}

impl DeleteCompleted {
    /// Deletes `job`, if it is completed.
    #[must_use]
    pub const fn new(job: JobId) -> Self {
        Self { job }
    }
}

impl Operation for DeleteCompleted {
    type Outcome = DeleteOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<DeleteOutcome> {
        let job = self.job;
        for _ in 0..LOOKS {
            let found = tx.ask(LocateJob { job }).await?;
            let found = found.ok_or(End::With(DeleteOutcome::NotFound))?;
            if found.state() != JobState::Completed {
                return Err(End::With(DeleteOutcome::NotCompleted(found.state())));
            }
            if !delete(tx, &BTreeMap::from([(job, found)])).await?.is_empty() {
                return Ok(DeleteOutcome::Deleted);
            }
        }
        Ok(DeleteOutcome::NotFound)
    }
}

/// Deletes those of a page of jobs that are completed, and answers with their ids.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteSuccesses {
    /// The distinct jobs.
    pub jobs: Vec<JobId>,
}

impl Operation for DeleteSuccesses {
    type Outcome = BTreeSet<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<BTreeSet<JobId>> {
        let mut left = self.jobs;
        let mut deleted = BTreeSet::new();
        for _ in 0..LOOKS {
            let found = tx.ask(ReadSuccesses { jobs: left, copies: false }).await?;
            let successes = BTreeMap::from_iter(found.iter().map(|it| (it.row.job, it.at)));
            deleted.extend(delete(tx, &successes).await?);
            left = successes.into_keys().filter(|job| !deleted.contains(job)).collect();
            if left.is_empty() {
                break;
            }
        }
        Ok(deleted)
    }
}

/// A second look finds a job that was moved to the dead letters meanwhile, because its queue keeps completed jobs.
const LOOKS: usize = 2;

/// Deletes the successes that are still at these places, with one step for each slot of compact ones.
async fn delete<T: Transaction>(
    tx: &mut T,
    successes: &BTreeMap<JobId, Location>,
) -> Result<Vec<JobId>, Stop> {
    let mut compact = BTreeMap::<_, Vec<_>>::new();
    let mut rows = Vec::new();
    for place in successes.values() {
        match *place {
            Location::Compact(at) => {
                compact.entry(at.slot).or_default().push((at.lane, at.lane_seq))
            }
            Location::Terminal { row, .. } => rows.push(row),
            Location::Ready(_) | Location::Deferred { .. } | Location::Running(_) => {}
        }
    }
    let hide = Vec::from_iter(
        compact.into_iter().map(|(slot, positions)| HideCompleted { slot, positions }),
    );
    let discard = (!rows.is_empty()).then_some(DiscardTerminal { rows });
    let (discarded, hidden) = tx.ask((discard, hide)).await?;
    let deleted = Vec::from_iter(discarded.into_iter().chain(hidden).flatten().map(|(job, _)| job));
    let others = deleted.iter().filter(|job| !successes.contains_key(job)).count();
    balance("other jobs that a delete took", 0, others as i64)?;
    Ok(deleted)
}
