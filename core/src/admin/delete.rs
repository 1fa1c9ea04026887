//! Deletes one success from public history, for compatibility (`R026-17`). A compact success is
//! hidden and its receipt stays closed; one on the general path leaves retryable history with its
//! negative delta (`R026-22`). Both blank the job's ready rows, and delete none (`R026-19`).

use alloc::vec;

use crate::ids::JobId;
use crate::job::Location;
use crate::operation::books::balance;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::state::JobState;
use crate::step::ask::{DiscardTerminal, HideCompleted, LocateJob};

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
        // A second look finds a job that was moved to the dead letters meanwhile, because its queue keeps completed jobs.
        for _ in 0..2 {
            let found = tx.ask(LocateJob { job }).await?;
            let found = found.ok_or(End::With(DeleteOutcome::NotFound))?;
            let moved = match found {
                Location::Compact(at) => {
                    let (slot, lane, lane_seq) = (at.slot, at.lane, at.lane_seq);
                    tx.ask(HideCompleted { slot, lane, lane_seq }).await?
                }
                Location::Terminal { state: JobState::Completed, row } => {
                    tx.ask(DiscardTerminal { rows: vec![row] }).await?
                }
                Location::Ready(_)
                | Location::Deferred { .. }
                | Location::Running(_)
                | Location::Terminal { .. } => {
                    return Err(End::With(DeleteOutcome::NotCompleted(found.state())));
                }
            };
            let others = moved.iter().filter(|(moved, _)| *moved != job).count();
            balance("other jobs that a delete took", 0, others as i64)?;
            if !moved.is_empty() {
                return Ok(DeleteOutcome::Deleted);
            }
        }
        Ok(DeleteOutcome::NotFound)
    }
}
