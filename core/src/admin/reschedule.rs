//! Runs a deferred job now, or at another time.

use alloc::vec;
use core::time::Duration;

use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::job::{Location, run_at};
use crate::operation::books::balance;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::state::JobState;
use crate::step::ask::{ChangeDeferred, LocateJob, MoveSleeps, PromoteJob, ReadAwaited};
use crate::time::Instant;

/// Gives one scheduled or retryable job another time. Its attempts and errors stay. A durable sleep ends at that time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reschedule {
    job: JobId,
    run_at: Option<Instant>,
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

impl Reschedule {
    /// Runs `job` at `run_at`; `None`: now.
    ///
    /// # Errors
    /// The instant is later than any that a job may have.
    pub fn new(job: JobId, at: Option<Instant>) -> Result<Self, UserError> {
        if let Some(us) = at.and_then(|at| u64::try_from(at.unix_us()).ok()) {
            run_at(Duration::from_micros(us))?;
        }
        Ok(Self { job, run_at: at })
    }
}

impl Operation for Reschedule {
    type Outcome = RescheduleOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<RescheduleOutcome> {
        let Self { job, run_at } = self;
        let before = (ReadAwaited { job }, MoveSleeps { jobs: vec![job], to: run_at });
        let (((_, awaited), ()), moved) = match run_at {
            Some(_) => tx.ask((before, ChangeDeferred { job, run_at, to: None })).await?,
            None => tx.ask((before, PromoteJob { job })).await?,
        };
        // It would only be suspended again.
        if !awaited.is_empty() {
            return Err(End::With(RescheduleOutcome::NotDeferred(JobState::WaitingExternal)));
        }
        let others = moved.iter().filter(|(moved, _)| *moved != job).count();
        balance("other jobs that were rescheduled", 0, others as i64)?;
        if let Some((_, lane)) = moved.first() {
            return Ok(RescheduleOutcome::Rescheduled(*lane));
        }
        let outcome = match tx.ask(LocateJob { job }).await? {
            Some(Location::Deferred { state }) if state != JobState::Available => {
                RescheduleOutcome::KeptMoving
            }
            Some(found) => RescheduleOutcome::NotDeferred(found.state()),
            None => RescheduleOutcome::NotFound,
        };
        Err(End::With(outcome))
    }
}
