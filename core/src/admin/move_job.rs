//! Moves a job that waits to another lane: to another queue, or to another priority.

use crate::ids::{JobId, LaneId};
use crate::job::Location;
use crate::operation::books::{balance, len};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::state::JobState;
use crate::step::ask::{
    AwaitStandby, ChangeDeferred, LocateJob, LockLane, MoveParked, MovePositions,
};

/// Moves one job that waits in its lane or for a time. It keeps its id, attempts, errors and time, and goes behind the
/// jobs that are in its new lane.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MoveJob {
    job: JobId,
    to: LaneId,
}

/// The result of moving a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MoveOutcome {
    /// The job was moved, or was already in the target queue and priority.
    Moved,
    /// The job is in this state and was not moved.
    NotWaiting(JobState),
    /// No stored job has this id.
    NotFound,
    /// The job kept changing concurrently, so nothing was done. Retry the call.
    KeptMoving,
}

impl MoveJob {
    /// Moves `job` to the lane `to`.
    #[must_use]
    pub const fn new(job: JobId, to: LaneId) -> Self {
        Self { job, to }
    }
}

impl Operation for MoveJob {
    type Outcome = MoveOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<MoveOutcome> {
        let Self { job, to } = self;
        if !tx.ask(ChangeDeferred { job, run_at: None, to: Some(to) }).await?.is_empty() {
            return Ok(MoveOutcome::Moved);
        }
        let found = tx.ask(LocateJob { job }).await?.ok_or(End::With(MoveOutcome::NotFound))?;
        let lane = match found {
            Location::Ready(at) if at.lane == to => {
                // This may repeat a move that a failover could still undo.
                tx.last(AwaitStandby).await?;
                return Ok(MoveOutcome::Moved);
            }
            Location::Ready(at) => at.lane,
            Location::Deferred { state: JobState::Available } => {
                let moved = tx.last(MoveParked { jobs: alloc::vec![(job, to)] }).await?;
                return Ok(if moved.is_empty() {
                    MoveOutcome::KeptMoving
                } else {
                    MoveOutcome::Moved
                });
            }
            Location::Deferred { .. } => return Err(End::With(MoveOutcome::KeptMoving)),
            Location::Running(_) | Location::Compact(_) | Location::Terminal { .. } => {
                return Err(End::With(MoveOutcome::NotWaiting(found.state())));
            }
        };
        // A claim may have taken the job before this transaction had the lane (law 10).
        let ((), found) = tx.ask((LockLane { lane }, LocateJob { job })).await?;
        let Some(Location::Ready(at)) = found else {
            return Err(End::With(MoveOutcome::KeptMoving));
        };
        if at.lane != lane {
            return Err(End::With(MoveOutcome::KeptMoving));
        }
        let positions = alloc::vec![at.lane_seq];
        let moved = tx.last(MovePositions { from: lane, to, positions }).await?;
        balance("jobs moved under their lane's lock", 1, len(&moved))?;
        Ok(MoveOutcome::Moved)
    }
}
