//! What an action needs to know about a job.

use alloc::string::String;

use crate::ids::{JobId, LaneId, LaneSeq};
use crate::job::{Location, NewJob};
use crate::keys::types::{JobKey, Until};
use crate::state::JobState;
use crate::time::{Instant, Span};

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

/// A completed job, as a rerun would copy it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Success {
    /// The job.
    pub row: SurveyedJob,
    /// Where it is stored.
    pub at: Location,
    /// The job that it is itself a rerun of.
    pub source: Option<JobId>,
    /// Its unique key. A job doesn't store a key that is held for a period or forever.
    pub key: Option<(JobKey, Until)>,
    /// Whether it still has stored steps, waits or signals.
    pub has_steps: bool,
    /// Whether it is tracked. Then the copy is too, because a producer that tracks its key needs a handle.
    pub is_tracked: bool,
    /// Whether it ran after parents or a batch.
    pub has_parents: bool,
    /// When its oldest recorded attempt began, also if it has been retried by hand since.
    pub first_started_at: Option<Instant>,
    /// The size of the copy's args and payload.
    pub bytes: i64,
    /// The copy, if it was asked for and the args are stored.
    pub copy: Option<NewJob>,
}

impl Success {
    /// The members of the payload that a copy keeps: the producer's options, and the inputs that a schedule or a failure gave
    /// the handler. The copy also gets `rerun_of` and may be `tracked`.
    pub const COPIED: [&str; 8] = [
        "barrier",
        "deadline_us",
        "due_us",
        "hook_of",
        "metadata",
        "previous_due_us",
        "tags",
        "turn",
    ];

    /// When a failed attempt began, from the members `at` and `ms` of its error. `None` if they are malformed.
    #[must_use]
    pub fn start_of_error(at: &str, ms: &str) -> Option<Instant> {
        Some(Instant::from_stored(at)?.before(Span::from_ms(ms.parse().ok()?)))
    }
}
