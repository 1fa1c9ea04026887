//! The results of moving and rescheduling a single job.

use crate::ids::LaneId;
use crate::state::JobState;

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

/// The result of rescheduling a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RescheduleOutcome {
    /// The job is waiting for its new run time, or is `available` if it is due now.
    Rescheduled(LaneId),
    /// The job is in this state, not `scheduled` or `retryable`, so nothing was done.
    NotDeferred(JobState),
    /// No stored job has this id.
    NotFound,
    /// The job changed concurrently, so nothing was done. Retry the call.
    KeptMoving,
}
