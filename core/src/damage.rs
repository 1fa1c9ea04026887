//! Errors for damaged data: rows and counters that were changed by hand or lost. They have types of
//! their own, so that nobody mistakes them for valid data, and each says how to repair it.

use alloc::string::String;
use core::fmt;

use crate::ids::JobId;
use crate::job::QueueCounts;

/// Terminal counters of a queue that did not match the rows of its history. Reported by the
/// operation that corrects them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Miscount {
    /// The queue.
    pub queue: String,
    /// The state, as stored.
    pub state: String,
    /// The number that the counters gave.
    pub counter: i64,
    /// The number of rows in history.
    pub rows: i64,
}

impl fmt::Display for Miscount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { queue, state, counter, rows } = self;
        let by = counter.abs_diff(*rows);
        let side = if counter > rows { "too many" } else { "too few" };
        write!(
            f,
            "counters of queue {queue:?} said {counter} {state} where history has {rows}: {by} {side}"
        )
    }
}

/// A job that could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UnreadableJob {
    /// The job id.
    pub job: JobId,
    /// Why the job could not be read.
    pub why: Unreadable,
}

/// Why a job can't be shown.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Unreadable {
    /// The job's body is lost, and none is made up (`R026-03`, H30).
    BodyMissing,
    /// A column holds an invalid value: the text says which column and what is wrong.
    Undecodable(String),
}

impl fmt::Display for UnreadableJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { job, why } = self;
        match why {
            Unreadable::BodyMissing => write!(
                f,
                "job {job} has no retained body and can't run again: once it has failed, \
                 `awa discard {}` removes it",
                job.0
            ),
            Unreadable::Undecodable(what) => write!(
                f,
                "job {job} can't be read: {what}. Correct its row in the database, or remove it: \
                 `awa cancel {0}`, or `awa discard {0}` once it has failed",
                job.0
            ),
        }
    }
}

impl core::error::Error for UnreadableJob {}

impl core::error::Error for WrongCounts {}

/// Counts of a queue of which at least one is below zero, which no count can be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WrongCounts(QueueCounts);

/// The value of a count that is below zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BelowZero(pub i64);

impl WrongCounts {
    /// `counts`, if one of them is below zero.
    #[must_use]
    pub fn find(counts: QueueCounts) -> Option<Self> {
        counts.named().iter().any(|(_, n)| *n < 0).then_some(Self(counts))
    }

    /// The counts with their names, in the order of a job's life.
    pub fn named(&self) -> [(&'static str, Result<i64, BelowZero>); 10] {
        self.0.named().map(|(name, n)| (name, if n < 0 { Err(BelowZero(n)) } else { Ok(n) }))
    }
}

impl fmt::Display for WrongCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, count) in self.named() {
            if let Err(BelowZero(n)) = count {
                write!(f, "the count of {name} is {n}, ")?;
            }
        }
        f.write_str("below zero: ")?;
        let QueueCounts { completed, failed, cancelled, pruned_other, pruned_failed, .. } = self.0;
        if completed.min(failed).min(cancelled) < 0 {
            f.write_str("run `awa rebuild-counts` to recount the finished jobs")
        } else if pruned_other.min(pruned_failed) < 0 {
            f.write_str(
                "the counts of pruned jobs were modified outside Awa and cannot be rebuilt; correct them in the table \
                 queue_terminal_rollups",
            )
        } else {
            f.write_str("rows of this queue were changed or lost")
        }
    }
}
