//! What a worker needs to fire schedules, besides the operations.

use crate::enqueue::append::Enqueued;
use crate::ids::{JobId, LaneId};

/// No lane has this id. A notification that names it makes workers read the schedules.
pub const SCHEDULES_LANE: LaneId = LaneId(i64::MAX);

/// The outcome of firing a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Fired {
    /// These jobs are new. There are none if no occurrence needed one.
    Enqueued(Enqueued),
    /// Nothing was enqueued, because this job is live.
    Skipped(JobId),
    /// Nothing was done, because another process has changed the schedule.
    Stale,
    /// Nothing was enqueued, because this job holds the unique key.
    KeyHeld(JobId),
}
