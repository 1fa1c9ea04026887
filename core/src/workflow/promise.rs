//! Promises: the write-once outcomes behind results, signals, durable steps, dependencies and batches.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use crate::fault::{Field, UserError};
use crate::ids::{JobId, RunLease, Xid};
use crate::job::{NewJob, Receipt};
use crate::json;
use crate::keys::types::{JobKey, Until};
use crate::limits::{
    DELAY_MAX, KEY_BYTES_MAX, PROMISE_BYTES_MAX, PROMISE_CHECKED_EVERY, PROMISES_KEPT_FOR,
};
use crate::names::check_name;
use crate::state::JobState;
use crate::time::{Instant, Span};
use crate::words::{open_words, words};
use crate::workflow::mailbox::MailboxUse;
use crate::workflow::tries::TRY_SEPARATOR;

/// The marker in which a retry lists the timers that predate it, as the keys of a JSON object.
pub const STALE_TIMERS: &str = "\u{1f}timers\u{1f}read";

words! {
    /// What a promise stands for.
    #[non_exhaustive]
    pub enum PromiseKind {
        /// The outcome of a job.
        Job = "job",
        /// The end of a batch.
        Batch = "batch",
        /// A value that a job receives from outside.
        Signal = "signal",
        /// The value of a durable step.
        Step = "step",
        /// One job's wait for another job or a batch.
        Wait = "wait",
        /// A durable sleep.
        Sleep = "sleep",
    }
}

words! {
    /// How a promise was settled.
    #[non_exhaustive]
    pub enum PromiseOutcome {
        /// The job succeeded, the batch finished, the signal arrived or the step ran.
        Completed = "completed",
        /// The job failed permanently, or a member of a strict batch did not succeed.
        Failed = "failed",
        /// The job or the batch was cancelled.
        Cancelled = "cancelled",
        /// The deadline passed first.
        TimedOut = "timed_out",
    }
}

open_words! {
    /// The response to a signal. Only an accepted value is stored.
    #[must_use = "the signal may have been rejected"]
    #[non_exhaustive]
    pub enum SignalOutcome {
        /// The value is stored. The job receives it whether or not it is waiting yet.
        Accepted = "accepted",
        /// An earlier signal used this token.
        Duplicate = "duplicate",
        /// The job's wait has already timed out.
        TimedOut = "timed_out",
        /// No signal has this token, or it has expired.
        UnknownToken = "unknown_token",
        /// The job was cancelled, or its cancellation is pending.
        JobCancelled = "job_cancelled",
        /// The job completed without the signal.
        JobCompleted = "job_completed",
    }
}

impl SignalOutcome {
    /// The first four variants. [`Self::VARIANTS`] has them all.
    pub const ALL: [Self; 4] = *Self::VARIANTS.first_chunk().expect("no variant is removed");
}

/// Identifies a tracked job or a batch, as text such as `job_42_9f86d081884c4d659a2feaa0c55ad015`.
///
/// The random part keeps a handle from naming another job when a failover reuses the id. A signal's token has the same form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Handle {
    job: JobId,
    kind: PromiseKind,
    secret: u128,
}

impl Handle {
    /// The id of the job. A batch's id comes from the same sequence, but no job has it.
    #[must_use]
    pub const fn id(self) -> JobId {
        self.job
    }

    /// Whether this names a job, a batch or a signal.
    #[must_use]
    pub const fn kind(self) -> PromiseKind {
        self.kind
    }

    fn parse(text: &str) -> Option<Self> {
        let (kind, rest) = text.split_once('_')?;
        let (job, secret) = rest.split_once('_')?;
        let (kind, secret) =
            (PromiseKind::from_word(kind)?, u128::from_str_radix(secret, 16).ok()?);
        let handle = Self { job: JobId(job.parse().ok().filter(|id| *id >= 0)?), kind, secret };
        let has_handle =
            matches!(kind, PromiseKind::Job | PromiseKind::Batch | PromiseKind::Signal);
        // Number parsers also accept signs and other spellings.
        (has_handle && handle.to_string() == text).then_some(handle)
    }
}

impl fmt::Display for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}_{:032x}", self.kind, self.job.0, self.secret)
    }
}

/// Omits the random part, which must not reach logs.
impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Handle({} {})", self.kind, self.job)
    }
}

impl FromStr for Handle {
    type Err = UserError;

    fn from_str(text: &str) -> Result<Self, UserError> {
        Self::parse(text).ok_or(UserError::NotAHandle)
    }
}

impl From<&Self> for Handle {
    fn from(handle: &Self) -> Self {
        *handle
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for Handle {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Handle {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// A stored promise.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Promise {
    /// The job or batch that owns it.
    pub job: JobId,
    /// The name that the handler gave it; empty for the owner's own outcome.
    pub name: String,
    /// What it stands for.
    pub kind: PromiseKind,
    /// The handle of a tracked job or a batch, or a signal's token.
    pub handle: Option<Handle>,
    /// `None` until it is settled.
    pub outcome: Option<PromiseOutcome>,
    /// The value as JSON text. For a job that failed or was cancelled, its last error as a JSON string.
    pub value: Option<String>,
    /// When the wait for it times out, once the wait has begun.
    pub deadline: Option<Instant>,
    /// When it was settled. Only reads of all of a job's promises return this.
    pub settled_at: Option<Instant>,
}

/// Whether a wait with this much time `left` has no timeout. It is stored with the longest delay, from a start that is not recorded.
#[doc(hidden)]
#[must_use]
pub fn is_endless(left: Duration) -> bool {
    left > DELAY_MAX * 9 / 10
}

impl Promise {
    /// An unsettled promise.
    #[must_use]
    pub fn new(job: JobId, name: String, kind: PromiseKind, secret: Option<u128>) -> Self {
        let handle = secret.map(|secret| Handle { job, kind, secret });
        Self {
            job,
            name,
            kind,
            handle,
            outcome: None,
            value: None,
            deadline: None,
            settled_at: None,
        }
    }

    /// The name of the step, if this is an [`Entry::failure`].
    #[must_use]
    pub fn failed_step(&self) -> Option<&str> {
        Some(self.name.split_once(FAILURE)?.0)
    }

    /// Whether this is an [`Entry::handled`] or an [`Entry::read`], which only says something about other entries.
    #[must_use]
    pub fn is_marker(&self) -> bool {
        self.name.ends_with(HANDLED) || self.name.ends_with(READ)
    }

    /// The name that the handler gave to the step or wait that this entry belongs to.
    #[must_use]
    pub fn step_name(&self) -> &str {
        self.name.split_once(['\t', TRY_SEPARATOR]).map_or(&self.name, |(name, _)| name)
    }
}

/// A failure that a job replays, because its handler went on after it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct StoredFailure {
    /// The job.
    pub job: JobId,
    /// The name of the step that failed, or of the wait for a job that failed.
    pub step: String,
}

impl StoredFailure {
    #[doc(hidden)]
    #[must_use]
    pub const fn new(job: JobId, step: String) -> Self {
        Self { job, step }
    }
}

impl From<&Promise> for StoredFailure {
    fn from(failure: &Promise) -> Self {
        Self { job: failure.job, step: failure.step_name().into() }
    }
}

/// Separates a step's name from the number of its failure. No handler can use a name with a control character.
pub(crate) const FAILURE: &str = "\tfailure ";
const HANDLED: &str = "\thandled";
/// Begins with the [`TRY_SEPARATOR`].
pub(crate) const READ: &str = "\u{1f}read";

/// Checks the JSON text of a result, a signal or a step.
///
/// # Errors
/// `jsonb` cannot store it, or it is longer than [`PROMISE_BYTES_MAX`].
pub fn check_value(field: Field, text: &str) -> Result<(), UserError> {
    json::check_within(field, text, PROMISE_BYTES_MAX).map(drop)
}

/// Checks the address of a signal.
///
/// # Errors
/// It is empty, longer than [`KEY_BYTES_MAX`], or has a control character.
pub fn check_address(address: &str) -> Result<(), UserError> {
    check_name(address, Field::Address, KEY_BYTES_MAX)
}

/// A job to enqueue with a registration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct TrackedJob {
    /// The job.
    pub job: NewJob,
    /// When it is due; `None` for now.
    pub run_at: Option<Instant>,
    /// Its failure hook, and whether a cancellation runs that too.
    pub hook: Option<(NewJob, bool)>,
}

impl TrackedJob {
    /// See the fields.
    #[must_use]
    pub const fn new(job: NewJob, run_at: Option<Instant>, hook: Option<(NewJob, bool)>) -> Self {
        Self { job, run_at, hook }
    }
}

/// What one [`Step::TrackJobs`](crate::Step::TrackJobs) enqueues: a single job, a new batch, or more members of a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Tracking {
    /// The single job, or the members.
    pub jobs: Vec<TrackedJob>,
    /// The jobs and batches that a single job waits for.
    pub parents: Vec<Handle>,
    /// A single job's unique key, and how many milliseconds to wait for it.
    pub key: Option<(JobKey, Until, u32)>,
    /// Whether the jobs form a new batch.
    pub opens_batch: bool,
    /// The job that waits for the new batch.
    pub follow_up: Option<TrackedJob>,
    /// The existing batch that the jobs join.
    pub joins: Option<Handle>,
    /// Whether the new batch fails unless all its members succeed. A batch without a follow-up always does.
    pub is_strict: bool,
}

/// The result of tracking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Tracked {
    /// The single job, the holder of its key, or the batch.
    pub handle: Handle,
    /// A new batch's follow-up.
    pub follow_up: Option<Handle>,
    /// The transaction of the new jobs; `None` if another job holds the key.
    pub xid: Option<Xid>,
}

impl Tracked {
    /// See the fields.
    #[must_use]
    pub const fn new(handle: Handle, follow_up: Option<Handle>, xid: Option<Xid>) -> Self {
        Self { handle, follow_up, xid }
    }
}

/// A promise that an attempt writes for its own job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Entry {
    /// Its name.
    pub name: String,
    /// Its kind.
    pub kind: PromiseKind,
    /// A step's value, as JSON text.
    pub value: Option<String>,
    /// Begins a wait this long, or settles the wait that began earlier if it is over.
    pub timeout: Option<Span>,
    /// The job or batch whose outcome settles the wait.
    pub awaits: Option<Handle>,
    /// The address that a signal takes.
    pub address: Option<String>,
    /// Set if the signal is a mailbox, or receives from one.
    pub mailbox: Option<MailboxUse>,
}

impl Entry {
    /// An entry without a value or a wait. With the empty name and [`PromiseKind::Job`], it registers the job.
    #[must_use]
    pub fn new(name: &str, kind: PromiseKind) -> Self {
        Self {
            name: name.into(),
            kind,
            value: None,
            timeout: None,
            awaits: None,
            address: None,
            mailbox: None,
        }
    }

    /// The `nth` permanent failure of a step in one run, whose value is the error. It has a name of its own, because any
    /// entry with the step's name is replayed as a success.
    #[must_use]
    pub fn failure(step: &str, nth: u32) -> Self {
        Self::new(&format!("{step}{FAILURE}{nth}"), PromiseKind::Step)
    }

    /// Records that a step begins after this wait returned a failure. A wait's failure is replayed only if a step was stored
    /// after it, and the step that begins may have its effect without being stored. A race that may have abandoned a child
    /// stores one too.
    #[must_use]
    pub fn handled(wait: &str) -> Self {
        Self::new(&format!("{wait}{HANDLED}"), PromiseKind::Step)
    }

    /// Records that a signal's value has fitted the type of its `nth` read. It is a sleep that is over, because a step would count as acting on
    /// the failure of an earlier wait.
    #[must_use]
    pub fn read(signal: &str, nth: u32) -> Self {
        Self {
            timeout: Some(Span::ZERO),
            ..Self::new(&format!("{signal}{TRY_SEPARATOR}{nth}{READ}"), PromiseKind::Sleep)
        }
    }
}

/// The subscription of a suspended job or a batch to one promise.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Watch {
    /// The job or batch that waits.
    pub job: JobId,
    /// The run lease of the job's deferred row; `None` for a batch.
    pub run_lease: Option<RunLease>,
    /// The promise's owner.
    pub on_job: JobId,
    /// The promise's name.
    pub on_name: String,
    /// Further promises, by owner and name. The first of all to be settled ends the suspension.
    pub others: Vec<(JobId, String)>,
}

impl Watch {
    /// A watch on one promise. See the fields.
    #[must_use]
    pub fn new(job: JobId, run_lease: Option<RunLease>, on_job: JobId, on_name: &str) -> Self {
        Self { job, run_lease, on_job, on_name: on_name.into(), others: Vec::new() }
    }
}

/// The outcome of a job or a batch, to be stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Settlement {
    /// The job or batch.
    pub job: JobId,
    /// The attempt that ended it.
    pub run_lease: RunLease,
    /// How it ended.
    pub outcome: PromiseOutcome,
    /// See [`Promise::value`].
    pub value: Option<String>,
    /// That attempt's receipt, if a worker stores the outcome.
    pub receipt: Option<Receipt>,
}

impl Settlement {
    /// A success.
    #[must_use]
    pub const fn completed(job: JobId, run_lease: RunLease, value: Option<String>) -> Self {
        Self { job, run_lease, outcome: PromiseOutcome::Completed, value, receipt: None }
    }

    /// The success of an attempt.
    #[must_use]
    pub fn of_attempt(receipt: Receipt, value: Option<String>) -> Self {
        Self { receipt: Some(receipt), ..Self::completed(receipt.job, receipt.run_lease, value) }
    }
}

/// The exact numbers of a batch's members, by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct BatchProgress {
    /// Members that have not finished.
    pub pending: i64,
    /// Members that succeeded.
    pub completed: i64,
    /// Members that failed permanently.
    pub failed: i64,
    /// Members that were cancelled.
    pub cancelled: i64,
}

impl BatchProgress {
    /// All members, including those added at run time.
    #[must_use]
    pub const fn total(&self) -> i64 {
        self.pending + self.completed + self.failed + self.cancelled
    }
}

/// The parent that keeps a dependent job from starting, if any. An unsettled one comes first: the job waits for it, and is
/// cancelled only once all parents have finished.
#[must_use]
pub fn blocking_parent(parents: &[Promise]) -> Option<&Promise> {
    let unsettled = parents.iter().find(|parent| parent.outcome.is_none());
    unsettled.or_else(|| parents.iter().find(|p| p.outcome != Some(PromiseOutcome::Completed)))
}

/// A registration that the sweep reviews.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DuePromise {
    /// The job or batch.
    pub job: JobId,
    /// Whether it is a batch.
    pub is_batch: bool,
    /// When it was settled.
    pub settled_at: Option<Instant>,
    /// The job's state; `None` if it is gone and no retry can restore it, or its success is recorded.
    pub state: Option<JobState>,
    /// The job whose promise it is watching.
    pub watches: Option<JobId>,
    /// Whether it has a handle. Otherwise only its cancellation is sure to have settled it.
    pub is_tracked: bool,
}

/// What the sweep does with a registration.
pub(crate) enum Review {
    KeepUntil(Instant),
    /// The job ended without settling its promise.
    Settle(Settlement),
    Expire,
}

impl DuePromise {
    /// See the fields.
    #[must_use]
    pub const fn new(
        job: JobId,
        is_batch: bool,
        settled_at: Option<Instant>,
        state: Option<JobState>,
    ) -> Self {
        Self { job, is_batch, settled_at, state, watches: None, is_tracked: true }
    }

    pub(crate) fn review(self, now: Instant) -> Review {
        let keep = Review::KeepUntil(now.after(PROMISE_CHECKED_EVERY));
        let settle = |outcome, value: Option<&str>| {
            let (job, run_lease, value) = (self.job, RunLease(0), value.map(String::from));
            Review::Settle(Settlement { job, run_lease, outcome, value, receipt: None })
        };
        let Some(expires_at) = self.settled_at.map(|at| at.after(PROMISES_KEPT_FOR)) else {
            return match self.state {
                None if self.is_batch => keep,
                // It was discarded or pruned, which must not cancel its children.
                None if !self.is_tracked => settle(PromiseOutcome::Failed, None),
                None => settle(PromiseOutcome::Cancelled, Some(r#""the job no longer exists""#)),
                Some(JobState::Completed) => settle(PromiseOutcome::Completed, None),
                Some(JobState::Failed) => settle(PromiseOutcome::Failed, None),
                Some(JobState::Cancelled) => settle(PromiseOutcome::Cancelled, None),
                Some(
                    JobState::Available
                    | JobState::Scheduled
                    | JobState::Retryable
                    | JobState::Running
                    | JobState::WaitingExternal,
                ) => keep,
            };
        };
        let may_run_again = self.state.is_some_and(|state| state != JobState::Completed);
        if now < expires_at {
            Review::KeepUntil(expires_at)
        } else if may_run_again {
            keep
        } else {
            Review::Expire
        }
    }
}
