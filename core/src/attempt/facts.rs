//! What a worker knows when an attempt is over.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use core::time::Duration;

use crate::attempt::close::OUT_OF_TURN;
use crate::ids::JobId;
use crate::keys::start::AWAITS_PRODUCERS;
use crate::time::{Instant, Span};
use crate::workflow::doubt::Evidence;
use crate::workflow::promise::{PromiseKind, PromiseOutcome, Settlement, Watch};

/// Begins the error of a job that a newer job replaced. It is part of the stored format.
pub const REPLACED: &str = "replaced by a newer job with the same key";

/// The input of `decide`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    /// How far the handler got.
    pub run: HandlerRun,
    /// Whether an operator has asked to cancel the job.
    pub is_cancelled: bool,
    /// Where a shutdown or a lost lease found the handler, if one did.
    pub stopped_in: StoppedIn,
    /// The first wait that could not complete.
    pub suspension: Option<Suspension>,
    /// The state of the handler's own transaction.
    pub own_end: OwnEnd,
    /// What to store with a success.
    pub settlement: Option<Settlement>,
    /// Whether other jobs may be waiting for this job.
    pub is_tracked: bool,
    /// Whether the job counts attempts per step, and this attempt has stored a new step.
    pub has_advanced: bool,
    /// Whether this attempt has moved the job's checkpoint.
    pub has_new_checkpoint: bool,
    /// Whether the job has steps, whose verdicts depend on its earlier attempts.
    pub has_steps: bool,
    /// The steps that this attempt leaves in doubt without a stored marker.
    pub unmarked: BTreeSet<String>,
    /// The doubt about earlier attempts.
    pub earlier: Evidence,
    /// The last progress value, as JSON text.
    pub progress: Option<String>,
    /// The job's logs as JSON text, if this attempt has added to them.
    pub logs: Option<String>,
    /// How many times in a row the job has been deferred as unsupported.
    pub unsupported_before: u32,
    /// How long such deferrals may last in total.
    pub unsupported_limit: Span,
}

/// How far an attempt's handler got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerRun {
    /// The job was not admitted.
    Denied(Denial),
    /// The worker was stopping, the job was cancelled, or its claim was too old.
    NotStarted,
    /// A shutdown or a lost lease stopped the handler.
    Interrupted,
    /// The handler succeeded.
    Succeeded,
    /// The handler returned an error, panicked or ran out of time.
    Failed(HandlerError),
}

/// What a handler was doing when it was stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoppedIn {
    /// Its own code, as far as Awa knows.
    #[default]
    Handler,
    /// A wait in place, beside no step.
    Wait,
    /// The body of a step.
    Step,
}

/// Why a claimed job may not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Denial {
    /// Admission must be retried after this delay.
    Later(Span),
    /// This parent has not finished.
    ParentPending(JobId),
    /// This parent, a job or a batch, did not succeed.
    ParentEnded(PromiseKind, JobId, PromiseOutcome),
    /// It was claimed after its expiry, at this time.
    Expired(Instant),
    /// A newer job has its unique key. `None`: that job has ended.
    Replaced(Option<JobId>),
    /// Another job with its unique key is running, for this many times in a row.
    OutOfTurn(u32),
    /// A producer of its unique key has not committed, for this many times in a row.
    AwaitsProducers(u32),
}

/// Why a worker, rather than the handler, last deferred a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deferral {
    /// See [`Denial::OutOfTurn`].
    OutOfTurn,
    /// See [`Denial::AwaitsProducers`].
    AwaitsProducers,
    /// The worker could not run the job.
    Unsupported,
}

impl Deferral {
    /// Decodes the stored reason, which every release writes as a sentence.
    #[must_use]
    pub fn from_stored(why: &str) -> Self {
        match why {
            OUT_OF_TURN => Self::OutOfTurn,
            AWAITS_PRODUCERS => Self::AwaitsProducers,
            _ => Self::Unsupported,
        }
    }
}

/// A wait that ends the attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspension {
    /// The snooze that the wait returned to the handler.
    pub snooze: HandlerError,
    /// The promise that resumes the job early. A sleep has none.
    pub watch: Option<Watch>,
}

/// The contents of an `awa::Failure`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerError {
    /// The message.
    pub error: String,
    /// What operators see instead of the message.
    pub detail: Option<Box<str>>,
    /// Whether and when to retry.
    pub how: Again,
    /// Its origin.
    pub by: By,
    /// Whether the handler has reported that its effect may have happened.
    pub is_unknown: bool,
    /// Whether the job's group is paused for the delay too.
    pub pauses_group: bool,
    /// Whether the job's queue is paused for the delay too.
    pub pauses_queue: bool,
}

/// The side that reports the failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum By {
    /// Its handler.
    Handler,
    /// The worker: the handler gave no result.
    Worker,
    /// The worker: the handler panicked.
    Panic,
    /// The worker: the handler was stopped at its deadline.
    Deadline,
    /// The handler, which stopped when asked: the reason for the stop decides the outcome.
    Stop,
}

/// Whether a failed attempt is followed by another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Again {
    /// After the backoff, while attempts are left.
    Backoff,
    /// After this delay, while attempts are left.
    After(Duration),
    /// After this delay, and the attempt is not counted.
    Snooze(Duration),
    /// After the growing pause of jobs that this process can't run, and the attempt is not counted.
    Elsewhere,
    /// Never.
    Never,
}

impl Again {
    /// The delay, if the handler chose one.
    #[must_use]
    pub const fn delay(self) -> Option<Duration> {
        match self {
            Self::After(delay) | Self::Snooze(delay) => Some(delay),
            Self::Backoff | Self::Elsewhere | Self::Never => None,
        }
    }
}

/// How far a handler has stored the end of its attempt itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OwnEnd {
    /// Not at all: the worker stores it.
    #[default]
    None,
    /// The handler dropped a transaction of `Attempt::begin` undecided.
    Dropped,
    /// The attempt was handed back.
    HandedBack,
    /// A COMMIT was sent, and got no answer yet.
    Committing,
    /// A commit was refused, because the attempt had ended or the connection led to another database.
    Refused,
    /// The attempt is a success.
    Committed,
}
