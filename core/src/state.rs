//! The states of a job.

use crate::words::words;

words! {
    /// The state of a job, in lifecycle order.
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
    pub enum JobState {
        /// Due and waiting for a worker.
        Available = "available",
        /// Waiting for its run time, and not yet attempted.
        Scheduled = "scheduled",
        /// Waiting to be retried after a failed attempt.
        Retryable = "retryable",
        /// Claimed by a worker.
        Running = "running",
        /// The attempt is waiting for an external event.
        WaitingExternal = "waiting_external",
        /// Finished successfully.
        Completed = "completed",
        /// Failed permanently or ran out of attempts. An operator can retry it while it is
        /// retained.
        Failed = "failed",
        /// Cancelled before it could finish.
        Cancelled = "cancelled",
    }
}

impl JobState {
    /// Whether the job has finished, so that only an operator can change it.
    #[must_use]
    pub const fn is_terminal(self) -> bool {
        match self {
            Self::Completed | Self::Failed | Self::Cancelled => true,
            Self::Available
            | Self::Scheduled
            | Self::Retryable
            | Self::Running
            | Self::WaitingExternal => false,
        }
    }
}

words! {
    /// The state of an attempt that has a materialized lease.
    #[non_exhaustive]
    pub enum LeaseState {
        /// Its handler is working.
        Running = "running",
        /// Its handler is waiting in place for an external event.
        WaitingExternal = "waiting_external",
    }
}

impl From<LeaseState> for JobState {
    fn from(state: LeaseState) -> Self {
        match state {
            LeaseState::Running => Self::Running,
            LeaseState::WaitingExternal => Self::WaitingExternal,
        }
    }
}
