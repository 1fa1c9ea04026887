//! The life of a job: each change of its state, and the event that causes it.

use crate::state::JobState;
use crate::words::texts;

texts! {
    /// An event that changes the state of a job.
    pub enum Event {
        /// A producer's transaction committed.
        Enqueued = "enqueued",
        /// The same, with a time or with parents that the job must wait for.
        Scheduled = "enqueued for later",
        /// The job's `run_at` has come or the promise that it waits for is settled, and maintenance puts it into its lane; or an operator runs it at once.
        Due = "due",
        /// A worker took the job.
        Claimed = "claimed",
        /// The attempt succeeded.
        Succeeded = "succeeds",
        /// The attempt failed: attempts are left, or none, or the error is permanent.
        Failed = "fails",
        /// The worker gave the job back before its end: it had no place for it, or shut down. Counts no attempt.
        HandedBack = "handed back",
        /// The handler deferred the job, or suspended it until a promise is settled. Counts no attempt.
        Snoozed = "snoozed",
        /// The worker can't run the job, and put it off; after a day the job fails.
        Unsupported = "unsupported",
        /// The attempt's deadline passed, or its worker fell silent. Counts as a failure, except as [`crate::death`] describes.
        Rescued = "rescued",
        /// An operator cancelled the job. If it ran, its worker stopped it, or it was ended by force.
        Cancelled = "cancelled",
        /// An operator retried the job.
        Retried = "retried",
        /// An operator deleted or discarded the job.
        Deleted = "deleted",
        /// The job was past its retention when its slot was pruned. It stays counted.
        Pruned = "pruned",
    }
}

/// One change of a job's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Change {
    /// The state before; `None`: the job didn't exist.
    pub from: Option<JobState>,
    /// The event that causes it.
    pub event: Event,
    /// The state after; `None`: the job is gone.
    pub to: Option<JobState>,
}

const fn change(from: Option<JobState>, event: Event, to: Option<JobState>) -> Change {
    Change { from, event, to }
}

const AVAILABLE: Option<JobState> = Some(JobState::Available);
const SCHEDULED: Option<JobState> = Some(JobState::Scheduled);
const RETRYABLE: Option<JobState> = Some(JobState::Retryable);
const RUNNING: Option<JobState> = Some(JobState::Running);
const WAITING: Option<JobState> = Some(JobState::WaitingExternal);
const COMPLETED: Option<JobState> = Some(JobState::Completed);
const FAILED: Option<JobState> = Some(JobState::Failed);
const CANCELLED: Option<JobState> = Some(JobState::Cancelled);

/// All changes of state that a job can go through; no other happens. Random histories are compared with this
/// table, and the diagram in ARCHITECTURE.md is drawn from it.
///
/// `waiting_external` is a dependent or suspended job here. An open attempt whose lease has that state counts as `running`.
pub const LIFE: &[Change] = &[
    change(None, Event::Enqueued, AVAILABLE),
    change(None, Event::Scheduled, SCHEDULED),
    change(SCHEDULED, Event::Due, AVAILABLE),
    change(RETRYABLE, Event::Due, AVAILABLE),
    change(AVAILABLE, Event::Claimed, RUNNING),
    change(RUNNING, Event::Succeeded, COMPLETED),
    change(RUNNING, Event::Failed, RETRYABLE),
    change(RUNNING, Event::Failed, FAILED),
    change(RUNNING, Event::Rescued, RETRYABLE),
    change(RUNNING, Event::Rescued, FAILED),
    change(RUNNING, Event::Rescued, SCHEDULED),
    change(RUNNING, Event::HandedBack, AVAILABLE),
    change(RUNNING, Event::Snoozed, SCHEDULED),
    change(RUNNING, Event::Unsupported, SCHEDULED),
    change(RUNNING, Event::Unsupported, FAILED),
    change(AVAILABLE, Event::Cancelled, CANCELLED),
    change(RUNNING, Event::Cancelled, CANCELLED),
    change(SCHEDULED, Event::Cancelled, CANCELLED),
    change(RETRYABLE, Event::Cancelled, CANCELLED),
    change(FAILED, Event::Retried, AVAILABLE),
    change(CANCELLED, Event::Retried, AVAILABLE),
    change(COMPLETED, Event::Deleted, None),
    change(FAILED, Event::Deleted, None),
    change(CANCELLED, Event::Deleted, None),
    change(COMPLETED, Event::Pruned, None),
    change(FAILED, Event::Pruned, None),
    change(CANCELLED, Event::Pruned, None),
    change(None, Event::Scheduled, WAITING),
    change(RUNNING, Event::Snoozed, WAITING),
    change(WAITING, Event::Due, AVAILABLE),
    change(WAITING, Event::Due, SCHEDULED),
    change(WAITING, Event::Cancelled, CANCELLED),
];
