//! The ways in which a queue can break its promises.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

/// A broken promise, and the job that it concerns, if it concerns one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    pub(crate) job: Option<i64>,
    pub(crate) wrong: Wrong,
}

/// A way to break a promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Wrong {
    /// The job is nowhere, and was neither dropped past its retention nor deleted by an operator.
    Lost,
    /// The job is in several places at once, so that it may run twice, even at the same time.
    InSeveralPlaces(String),
    /// The job was claimed while it did not wait; the text says where it was.
    RanAgain(String),
    /// An attempt ended that was not open: it had ended before.
    EndedTwice { receipt: i64 },
    /// A success was stored, but the attempt's handler did not say that it would succeed.
    NeverRan { attempt: i16 },
    /// An attempt was ended for being past its deadline, and was not.
    TakenAway { attempt: i16, early: Duration },
    /// An attempt failed with this error, caused neither by its handler nor by a deadline.
    FailedForNothing { attempt: i16, error: String },
    /// The job waited in a slot that was emptied.
    TruncatedWaiting { slot: i32 },
    /// The job ran, and its row or its attempt lay in a slot that was emptied.
    TruncatedRunning { slot: i32 },
    /// The job had failed, and was dropped while it had to stay retryable.
    DroppedEarly { slot: i32, early: Duration },
    /// The job came back after it was gone, or changed without ever having been enqueued.
    Unknown,
    /// The job is not enqueued, though a producer was told so or saw it in its own transaction.
    NotEnqueued,
    /// The job had not ended when nothing was left to do.
    NotDrained(String),
    /// Awa's count of the jobs that left a lane's history is wrong.
    Miscounted(String),
    /// Awa reported that its own books don't balance, or a bug.
    Reported(String),
    /// No handler read the last committed version of a key's row.
    MissedChange { key: i64, version: i64, seen: i64 },
    /// The job started while another job of its `InTurn` key ran.
    Overlapped { key: i64, other: i64 },
    /// A token stored the same job twice.
    StoredTwice { token: i64, other: i64 },
    /// A handler's rows and its job's completion did not commit together, exactly once.
    Torn { rows: u32, completed: bool },
    /// The job started after its cancellation was confirmed.
    StartedCancelled { late: Duration },
    /// The job failed permanently because another job killed its worker.
    FailedForAnother { killer: i64 },
    /// The job failed for killing its worker, with an error that does not say so.
    Unexplained { error: String },
    /// An enqueue stored a job twice, or reported the wrong outcome.
    Enqueue(String),
    /// A result, signal, step, dependency, hook or batch broke its guarantee.
    Workflow(String),
    /// A claim exceeded a concurrency limit, or broke the order of a key.
    Limits(String),
    /// A restored dump is incomplete or inconsistent.
    Restored(String),
    /// Routine maintenance more than doubled the rows read per job.
    ReadsMore,
    /// The load never exercised some guarantee, so the audit says nothing about it.
    Untested,
}

impl Display for Wrong {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost => write!(f, "is lost: it is in no table and was not dropped"),
            Self::InSeveralPlaces(places) => write!(f, "is in several places: {places}"),
            Self::RanAgain(place) => write!(f, "was claimed though it did not wait: {place}"),
            Self::EndedTwice { receipt } => {
                write!(f, "an attempt ended twice, by receipt {receipt}")
            }
            Self::NeverRan { attempt } => {
                write!(f, "is stored as a success of attempt {attempt}, whose handler had none")
            }
            Self::TakenAway { attempt, early } => {
                write!(
                    f,
                    "was taken from its worker in attempt {attempt}, {early:?} before the deadline"
                )
            }
            Self::FailedForNothing { attempt, error } => {
                write!(f, "failed in attempt {attempt} by {error:?}, which its handler did not say")
            }
            Self::TruncatedWaiting { slot } => {
                write!(f, "waited in slot {slot}, which was emptied")
            }
            Self::TruncatedRunning { slot } => write!(f, "ran while slot {slot} was emptied"),
            Self::DroppedEarly { slot, early } => {
                write!(
                    f,
                    "had failed and was dropped with slot {slot}, {early:?} before its retention ended"
                )
            }
            Self::Unknown => write!(f, "is in a table, and was never enqueued or was gone before"),
            Self::NotEnqueued => write!(f, "is not there, and its producer was told that it is"),
            Self::NotDrained(place) => write!(f, "has not ended: {place}"),
            Self::Miscounted(what) => write!(f, "counts differ: {what}"),
            Self::Reported(what) => write!(f, "Awa reported: {what}"),
            Self::MissedChange { key, version, seen } => {
                write!(f, "key {key} has version {version}, but handlers saw only version {seen}")
            }
            Self::Overlapped { key, other } => {
                write!(f, "started while job {other} of key {key} ran")
            }
            Self::StoredTwice { token, other } => {
                write!(f, "duplicates job {other} of token {token}")
            }
            Self::Torn { rows, completed } => {
                let has = if *completed { "has" } else { "has not" };
                write!(f, "{has} completed, but its handler committed {rows} rows")
            }
            Self::StartedCancelled { late } => {
                write!(f, "started {late:?} after its cancellation was confirmed")
            }
            Self::FailedForAnother { killer } => {
                write!(f, "failed permanently because job {killer} killed its worker")
            }
            Self::Unexplained { error } => {
                write!(f, "killed its worker, but failed with {error:?}")
            }
            Self::Enqueue(what)
            | Self::Workflow(what)
            | Self::Limits(what)
            | Self::Restored(what) => write!(f, "{what}"),
            Self::ReadsMore => write!(f, "maintenance more than doubled the rows read per job"),
            Self::Untested => write!(f, "the load did not exercise every feature"),
        }
    }
}
