//! What an action needs to know about a job.

use alloc::string::String;

use crate::ids::{JobId, LaneId, LaneSeq};
use crate::state::JobState;
use crate::time::Instant;

/// A job without its args and errors, so that a page of them is small.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SurveyedJob {
    /// Its id.
    pub job: JobId,
    /// Its state, as lists show it.
    pub state: JobState,
    /// Its kind.
    pub kind: String,
    /// Its queue; empty if the queue was removed.
    pub queue: String,
    /// Its lane.
    pub lane: LaneId,
    /// Where it is stored.
    pub stored: Stored,
    /// Its run time, if that is in the future and it is scheduled or retryable, or was when it was cancelled.
    /// `None` for a cancelled job that would wait again after a retry: for its parents, a sleep or a promise.
    pub due_at: Option<Instant>,
    /// When it failed or was cancelled, unless it has been pruned.
    pub ended_at: Option<Instant>,
}

/// Where a job is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stored {
    /// Unclaimed, at this position of its lane.
    InLane(LaneSeq),
    /// Waiting for a time or a promise.
    Deferred,
    /// Held back by its queue's limits.
    Parked,
    /// In an open attempt.
    Claimed,
    /// In the history of the queue ring, or completed.
    History,
    /// In that history, but its args are missing.
    HistoryWithoutArgs,
    /// A failure among the dead letters.
    DeadLetter,
    /// Pruned, but a retry or a discard can restore it from its registration.
    KeptBody,
}
