//! Enqueues the job of a schedule that skips overlapping runs.

use alloc::vec;
use alloc::vec::Vec;

use super::options::{FireWithOptions, FiringOptions};
use crate::enqueue::append::Enqueued;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::operation::{Ended, Operation, Transaction};
use crate::schedule::status::ScheduleStatus;
use crate::step::ask::WaitBriefly;
use crate::time::Instant;

/// No lane has this id. A notification that names it makes workers read the schedules.
pub const SCHEDULES_LANE: LaneId = LaneId(i64::MAX);

/// Like [`FireSchedule`](crate::ops::FireSchedule), but enqueues only the latest occurrence, and none
/// while the schedule's previous job is live.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FireAlone {
    seen: ScheduleStatus,
    due: Vec<Instant>,
    next_at: Instant,
    is_manual: bool,
}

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

impl FireAlone {
    /// Fires the ascending occurrences `due` of the schedule as it was read.
    #[must_use]
    pub const fn new(seen: ScheduleStatus, due: Vec<Instant>, next_at: Instant) -> Self {
        Self { seen, due, next_at, is_manual: false }
    }

    /// Fires the schedule on request. A skip changes nothing, and is not counted.
    #[must_use]
    pub fn manual(seen: ScheduleStatus, now: Instant) -> Self {
        Self { next_at: seen.schedule.next_at, seen, due: vec![now], is_manual: true }
    }
}

impl Operation for FireAlone {
    /// The error: the schedule's queue doesn't exist, or its job has a unique key or a failure hook.
    type Outcome = Result<Fired, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { seen, due, next_at, is_manual } = self;
        let options = FiringOptions { skip_overlap: true, ..FiringOptions::default() };
        FireWithOptions { seen, due, next_at, is_manual, options }.run(tx).await
    }
}

/// Runs an operation with a short lock timeout.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Briefly<O>(O);

impl<O> Briefly<O> {
    /// Wraps `operation`.
    pub const fn new(operation: O) -> Self {
        Self(operation)
    }
}

impl<O: Operation> Operation for Briefly<O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        tx.ask(WaitBriefly).await?;
        self.0.run(tx).await
    }
}
