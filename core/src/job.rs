//! Types that describe jobs, attempts and the load of slots.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use crate::damage::Miscount;
use crate::fault::{Field, UserError};
use crate::ids::{
    Attempt, BatchId, JobId, LaneId, LaneSeq, Place, Priority, ReceiptId, RunLease, Shard, WorkerId,
};
use crate::names::Kind;
use crate::ring::Slot;
use crate::state::JobState;
use crate::time::{Instant, Span};
use crate::{json, limits};

/// A lane with its priority and shard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lane {
    /// Its number.
    pub lane: LaneId,
    /// Its priority within the queue.
    pub priority: Priority,
    /// Its shard within the priority.
    pub shard: Shard,
}

/// A job to be enqueued, checked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NewJob {
    /// The lane that it waits in.
    pub lane: LaneId,
    /// Its kind, which selects the handler.
    pub kind: Kind,
    /// Its args as JSON text.
    pub args: String,
    /// Attempts allowed, 1 to [`limits::ATTEMPTS_MAX`].
    pub max_attempts: i16,
    /// Metadata and tags as a JSON object with the keys `metadata` and `tags`; `None` when it has neither.
    pub payload: Option<String>,
}

impl NewJob {
    /// A job of `kind` for `lane`; `args` is JSON text.
    ///
    /// # Errors
    /// Names the field: args that are no JSON or too big, `max_attempts` out of range.
    pub fn new(
        lane: LaneId,
        kind: Kind,
        args: String,
        max_attempts: i64,
        payload: Option<String>,
    ) -> Result<Self, UserError> {
        json::check(&args)?;
        if let Some(text) = &payload {
            json::check_field(Field::Metadata, text)?;
        }
        let max = limits::ATTEMPTS_MAX;
        let max_attempts = in_range(Field::MaxAttempts, max_attempts, 1, max.into())? as i16;
        Ok(Self { lane, kind, args, max_attempts, payload })
    }
}

/// `value`, if it lies in `min..=max`.
///
/// # Errors
/// Names the field and its range.
pub fn in_range(field: Field, value: i64, min: i64, max: i64) -> Result<i64, UserError> {
    if (min..=max).contains(&value) {
        Ok(value)
    } else {
        Err(UserError::OutOfRange { field, value, min, max })
    }
}

/// `span`, if it lies in `min..=max`.
///
/// # Errors
/// Names the field and its range.
pub fn span_in_range(
    field: Field,
    span: Duration,
    min: Duration,
    max: Duration,
) -> Result<Duration, UserError> {
    if (min..=max).contains(&span) {
        Ok(span)
    } else {
        Err(UserError::SpanOutOfRange { field, span, min, max })
    }
}

/// The instant `since_1970` as one that a job may be put off to.
///
/// # Errors
/// It lies after [`limits::RUN_AT_MAX`].
pub fn run_at(since_1970: Duration) -> Result<Instant, UserError> {
    let max = Duration::from_micros(limits::RUN_AT_MAX.unix_us().unsigned_abs());
    if since_1970 > max {
        return Err(UserError::TooLate { field: Field::RunAt, since_1970, max });
    }
    // In range, so that no conversion loses anything.
    Ok(Instant::from_unix_us(since_1970.as_micros() as i64))
}

/// A job as a claim gives it to a worker.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClaimedJob {
    /// The attempt's identity, needed to close it.
    pub receipt: Receipt,
    /// Its kind.
    pub kind: String,
    /// Its args as JSON text.
    pub args: String,
    /// The number of this attempt, from 1.
    pub attempt: Attempt,
    /// Attempts allowed.
    pub max_attempts: i16,
    /// When it was to run.
    pub run_at: Instant,
    /// When it was first enqueued.
    pub created_at: Instant,
    /// Metadata, tags and earlier errors as JSON text, if there are any.
    pub payload: Option<String>,
}

/// The identity of one attempt, as the claim returned it (`R026-06`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Receipt {
    /// The claim ring's slot that holds the claim.
    pub claim_slot: Slot,
    /// The claim that took the job.
    pub batch: BatchId,
    /// Its place in the batch.
    pub index: Place,
    /// The job.
    pub job: JobId,
    /// The job's lease for this attempt.
    pub run_lease: RunLease,
}

impl Receipt {
    /// The receipt's own number.
    #[must_use]
    pub const fn id(&self) -> ReceiptId {
        ReceiptId::of(self.batch, self.index)
    }
}

/// How an attempt ended, on the general path.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Exit {
    /// The attempt.
    pub receipt: Receipt,
    /// How it ended.
    pub ending: Ending,
}

/// The endings that the general path knows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Ending {
    /// It succeeded.
    Completed,
    /// It failed, and the job with it.
    Failed {
        /// Storable text: see [`json::keep_error_text`].
        error: String,
    },
    /// It failed; the job is tried again, `delay` from the database's now.
    Retry {
        /// Storable text.
        error: String,
        /// Time until the next attempt may begin.
        delay: Span,
    },
    /// An operator cancelled the job while it ran.
    Cancelled {
        /// How the attempt ended. Storable text.
        error: String,
    },
    /// The job may be claimed again `delay` from the database's now. The attempt is not counted and
    /// leaves no error, only a trace of the last time.
    Snooze {
        /// Why its worker can't run it, if that is the reason. Storable text.
        why: Option<String>,
        /// How many times in a row it was put off for this reason.
        times: u32,
        /// Time until the next attempt may begin.
        delay: Span,
    },
}

impl Ending {
    /// The error or reason that is stored with the ending.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Completed => None,
            Self::Failed { error } | Self::Retry { error, .. } | Self::Cancelled { error } => {
                Some(error)
            }
            Self::Snooze { why, .. } => why.as_deref(),
        }
    }
}

/// Names one row of retryable history. It survives a carry: the position moves along.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TerminalRef {
    /// The job.
    pub job: JobId,
    /// Its lane.
    pub lane: LaneId,
    /// Its position when it ended.
    pub lane_seq: LaneSeq,
}

/// The current location of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Location {
    /// In its lane, unclaimed.
    Ready(ReadyRef),
    /// Waiting for its `run_at` or a promise, or parked by a limit.
    Deferred {
        /// `Scheduled` or `Retryable`; `WaitingExternal` if suspended; `Available` if parked.
        state: JobState,
    },
    /// Claimed and open.
    Running(ReadyRef),
    /// Succeeded, stored compactly; not retryable (`R026-17`).
    Compact(ReadyRef),
    /// In retryable history.
    Terminal {
        /// `Completed`, `Failed` or `Cancelled`.
        state: JobState,
        /// The row.
        row: TerminalRef,
    },
}

impl Location {
    /// The job's state. A job that waits for an outside event is `Running` here.
    #[must_use]
    pub const fn state(&self) -> JobState {
        match self {
            Self::Ready(_) => JobState::Available,
            Self::Deferred { state } | Self::Terminal { state, .. } => *state,
            Self::Running(_) => JobState::Running,
            Self::Compact(_) => JobState::Completed,
        }
    }
}

/// A ready row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadyRef {
    /// The queue ring's slot that holds it.
    pub slot: Slot,
    /// Its lane.
    pub lane: LaneId,
    /// Its position.
    pub lane_seq: LaneSeq,
}

/// A stored job in any state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct JobRow {
    /// The job id.
    pub job: JobId,
    /// The current state.
    pub state: JobState,
    /// The queue name.
    pub queue: String,
    /// The priority, from 1 (highest) to 4.
    pub priority: Priority,
    /// The queue shard.
    pub shard: Shard,
    /// The job kind.
    pub kind: String,
    /// The number of attempts since the job was enqueued or manually retried.
    pub attempt: Attempt,
    /// The total number of times that the job has been claimed.
    pub run_lease: RunLease,
    /// The maximum number of attempts.
    pub max_attempts: i16,
    /// When the job is or was due.
    pub run_at: Instant,
    /// When the job was first enqueued.
    pub created_at: Instant,
    /// When the last attempt started.
    pub attempted_at: Option<Instant>,
    /// When the job finished.
    pub finalized_at: Option<Instant>,
    /// The args as JSON text. Omitted in lists.
    pub args: Option<String>,
    /// Metadata, tags and errors as JSON text. Omitted in lists.
    pub payload: Option<String>,
    /// The most recent error, which is kept even if a later attempt succeeds. A loaded job has the handler's own text. Lists and
    /// searches are for operators, and add the step that failed, as in `step "ship": out of stock`.
    pub last_error: Option<String>,
    /// The worker running the job. `None` if the job is not running or its claim has no worker id.
    pub worker: Option<WorkerId>,
    /// Whether the job is in dead-letter storage, as a failed or retained completed job.
    pub is_kept_apart: bool,
}

impl JobRow {
    /// Returns the time until which a failed job is guaranteed to be retained, given the workers'
    /// [retentions](crate::StoredRetention::or_settings). After that, it can be pruned at any moment, unless a
    /// workflow needs it. Returns `None` unless the job is `failed`.
    #[must_use]
    pub fn retryable_until(
        &self,
        failed_retention: Duration,
        dead_letter_retention: Duration,
    ) -> Option<Instant> {
        let kept = if self.is_kept_apart { dead_letter_retention } else { failed_retention };
        let failed_at = self.finalized_at.filter(|_| self.state == JobState::Failed)?;
        Some(failed_at.after(kept.into()))
    }
}

/// Exact job counts for one queue, from a single snapshot. Discarded and deleted jobs are not
/// counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct QueueCounts {
    /// Due and waiting for a worker.
    pub available: i64,
    /// Not due yet.
    pub scheduled: i64,
    /// Waiting to be retried after a failed attempt.
    pub retryable: i64,
    /// Claimed by a worker.
    pub running: i64,
    /// Waiting for an external event.
    pub waiting_external: i64,
    /// Completed and still stored.
    pub completed: i64,
    /// Failed permanently and still stored, so they can be retried.
    pub failed: i64,
    /// Cancelled and still stored.
    pub cancelled: i64,
    /// The total number of completed and cancelled jobs that have been pruned.
    pub pruned_other: i64,
    /// The total number of failed jobs that have been pruned and can no longer be retried.
    pub pruned_failed: i64,
}

impl QueueCounts {
    /// The number of finished jobs that are still stored.
    #[must_use]
    pub const fn terminal_retained(&self) -> i64 {
        self.completed + self.failed + self.cancelled
    }

    /// The sum of all counts. Subtract `Client::restored_counts` to get every job ever enqueued, except discarded and deleted
    /// jobs: a pruned job that a retry has restored also stays in the pruned counts.
    #[must_use]
    pub const fn total(&self) -> i64 {
        let (counts, mut total, mut index) = (self.named(), 0, 0);
        while index < counts.len() {
            total += counts[index].1;
            index += 1;
        }
        total
    }

    /// The counts with their names, in lifecycle order.
    #[must_use]
    pub const fn named(&self) -> [(&'static str, i64); 10] {
        [
            ("available", self.available),
            ("scheduled", self.scheduled),
            ("retryable", self.retryable),
            ("running", self.running),
            ("waiting_external", self.waiting_external),
            ("completed", self.completed),
            ("failed", self.failed),
            ("cancelled", self.cancelled),
            ("pruned_other", self.pruned_other),
            ("pruned_failed", self.pruned_failed),
        ]
    }
}

/// The load of one slot of a ring, as far as it is cheap to measure: the input of the ring's
/// policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct SlotLoad {
    /// The slot.
    pub slot: Slot,
    /// Bytes of all its children, indexes included.
    pub bytes: i64,
    /// Whether it holds anything that a prune would drop: any row but failures inside the floor.
    pub has_droppable: bool,
    /// About how many rows a prune would drop, jobs of compact batches included. 0 if unknown.
    pub droppable_hint: i64,
    /// About how many failures inside the floor a prune would carry; too many is safe and only
    /// postpones. 0 in the lease and the claim ring, which carry nothing.
    pub carried_hint: i64,
    /// About how many bytes are dead ready rows and dead rows of retryable history: copies that failed prunes left, and rows that
    /// were retried or discarded. By the server's statistics, which a crash of the server sets to 0. 0 in
    /// the lease and the claim ring.
    pub dead_bytes: i64,
    /// When the newest terminal fact of the slot was finalised, as far as that is cheap to tell: jobs
    /// of a slot may end long after it was sealed. Without it, history counts from the sealing.
    /// `None` in the lease and the claim ring, which hold no history.
    pub newest_fact_at: Option<Instant>,
}

/// Jobs of a slot of the queue ring that no worker has claimed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WaitingJobs {
    /// Their number, which `MeasureWaiting` counts up to [`limits::WAITING_CARRIED_MAX`] and one more.
    pub jobs: i64,
    /// Bytes of their args and payloads as they are stored.
    pub bytes: i64,
    /// The oldest of them: the one with the smallest position.
    pub oldest: JobId,
    /// The position of the oldest.
    pub position: LaneSeq,
    /// The lane of the oldest.
    pub lane: LaneId,
    /// The queue of the oldest; `None`: no queue has this lane, so that no worker can claim the job.
    pub queue: Option<String>,
    /// Since when the oldest is due.
    pub since: Instant,
}

impl WaitingJobs {
    /// Whether they are few enough for `MeasureWaiting` to count all: see [`limits::WAITING_CARRIED_MAX`].
    #[must_use]
    pub(crate) const fn are_few(&self) -> bool {
        self.jobs <= limits::WAITING_CARRIED_MAX && self.bytes <= limits::WAITING_CARRIED_BYTES_MAX
    }
}

/// An attempt that should have ended by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OverdueAttempt {
    /// The attempt.
    pub receipt: Receipt,
    /// Its number, from 1.
    pub attempt: Attempt,
    /// Attempts that its job is allowed.
    pub max_attempts: i16,
    /// Whether its claim's fence was free, so that this transaction holds it now.
    pub fenced: bool,
}

/// Counts of a slot's terminal rows by what a prune will do with them, read before it does so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct TerminalSurvey {
    /// Failures inside the floor.
    pub carried: i64,
    /// Of those, narrow ones whose ready row is gone (H30).
    pub bodies_missing: i64,
    /// Failures past the floor.
    pub failed: i64,
    /// Other rows of retryable history.
    pub other: i64,
    /// Compact successes, those hidden by a delete left out.
    pub compact: i64,
    /// Of these two, completed jobs of queues that keep them.
    pub kept: i64,
    /// Ready rows beyond those that were claimed or cancelled (H73). Negative where rows were deleted by hand.
    pub passed_over: i64,
    /// Counters of the slot that disagree with its rows, by queue and state.
    pub miscounts: Vec<Miscount>,
}
