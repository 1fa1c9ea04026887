//! Enqueues the job of a schedule that skips overlapping runs.

use alloc::vec;
use alloc::vec::Vec;

use super::fire::job_for;
use crate::enqueue::append::Enqueued;
use crate::enqueue::declare::lane_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::operation::books::{balance, len};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::schedule::status::ScheduleStatus;
use crate::step::ask::{EnqueueReady, FindLanes, LocateJob, StoreScheduleStatus, WaitBriefly};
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
    /// The error: the schedule's queue doesn't exist.
    type Outcome = Result<Fired, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { seen: mut status, mut due, next_at, is_manual } = self;
        status.schedule.next_at = next_at;
        let job = status.schedule.job.clone();
        // This locks the schedule, so its last job stays the same until the transaction ends.
        let store = StoreScheduleStatus { status: status.clone() };
        let (stored, lanes) = tx.ask((store, FindLanes { queue: job.queue.clone() })).await?;
        if !stored {
            return Err(End::With(Ok(Fired::Stale)));
        }
        let Some(&latest) = due.last() else {
            return Ok(Ok(Fired::Enqueued(Enqueued { jobs: Vec::new(), lanes: Vec::new() })));
        };
        let mut live = None;
        if let Some(job) = status.schedule.last_job {
            let found = tx.ask(LocateJob { job }).await?;
            live = found.is_some_and(|at| !at.state().is_terminal()).then_some(job);
        }
        let fired = match (live, lane_of(&job.queue, &lanes, job.priority.0.into(), job.shard)) {
            (Some(live), _) if is_manual => return Err(End::With(Ok(Fired::Skipped(live)))),
            (Some(live), _) => Fired::Skipped(live),
            (None, Err(error)) => return Err(End::With(Err(error))),
            (None, Ok(lane)) => {
                let enqueue = EnqueueReady { jobs: vec![job_for(&job, lane, latest)] };
                let (jobs, _) = tx.ask(enqueue).await?;
                balance("ids of scheduled jobs", 1, len(&jobs))?;
                status.schedule.last_at = due.pop();
                status.schedule.last_job = jobs.last().copied();
                Fired::Enqueued(Enqueued { jobs, lanes: vec![lane] })
            }
        };
        status.skipped += len(&due);
        status.last_skipped_at = due.last().copied().or(status.last_skipped_at);
        status.schedule.revision += 1;
        let stored = tx.last(StoreScheduleStatus { status }).await?;
        balance("schedules that were fired", 1, i64::from(stored))?;
        Ok(Ok(fired))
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
