//! Decides which jobs are charged an attempt when their worker dies.
//!
//! A job can kill its process, and the other jobs in that process must not fail for it. Most deaths
//! are no job's fault, though, and isolation costs throughput, so suspicion grows in stages:
//!
//! 1. A job's first death is an ordinary failed attempt, unless that would fail the job.
//! 2. Any other death makes the job a *suspect*, and the attempt is not counted.
//! 3. A process runs one suspect at a time, beside ordinary jobs, and commits a *start marker*
//!    first. If it dies with a marker, only the marked job is charged.
//!
//! A job with `max_attempts = 1` always fails: its owner may rely on it never running twice. Workers therefore
//! don't prefetch such jobs.

use alloc::format;
use alloc::string::String;

use crate::ids::{Attempt, ReceiptId, WorkerId};
use crate::job::{Ending, OverdueAttempt};
use crate::json::keep_error_text;
use crate::rules::{AfterFailure, after_failure, jittered_backoff};
use crate::time::Span;

/// A suspect is charged its last attempt only after it was running in this many deaths. A poison
/// job kills twice before it becomes a suspect, and could do so beside the same healthy suspect.
pub const BLAMED_TO_FAIL: u32 = 3;

/// How many deaths without a start marker go uncounted. A job can kill its worker before the marker
/// is written.
pub const UNEXPLAINED_MAX: u32 = 5;

/// The snooze of a suspect that cannot start. It doesn't grow, so that waiting suspects keep up
/// with short ones.
pub const SUSPECT_SNOOZE: Span = Span::from_secs(1);

/// How long a claimed suspect may wait for another suspect to finish before it is snoozed, given
/// the worker's deadline, which runs from the claim.
#[must_use]
pub fn suspect_wait(deadline: Option<Span>) -> Span {
    let longest = Span::from_ms(250);
    deadline.map_or(longest, |deadline| Span::from_us(deadline.us() as u64 / 10).min(longest))
}

/// A job's record of worker deaths, stored in its payload under `deaths`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Deaths {
    /// How many workers died while they had claimed the job.
    pub total: u32,
    /// The deaths in which the job had the start marker.
    pub blamed: u32,
    /// The deaths in which no job had the marker, except a first death that was counted.
    pub unexplained: u32,
    /// Whether the job must run as its process's only suspect.
    pub is_suspect: bool,
}

/// A job's part in its worker's death.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Involvement {
    /// The job had the start marker.
    Blamed,
    /// Another job had the start marker.
    Bystander,
    /// No job had the start marker.
    Unexplained,
}

/// What is stored about an attempt whose worker may have died.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Casualty {
    /// The attempt.
    pub receipt: ReceiptId,
    /// The worker that claimed it.
    pub worker: WorkerId,
    /// Its part in that worker's death.
    pub involvement: Involvement,
    /// Its job's earlier deaths.
    pub deaths: Deaths,
}

impl Casualty {
    /// Creates a casualty from its fields.
    #[must_use]
    pub const fn new(
        receipt: ReceiptId,
        worker: WorkerId,
        involvement: Involvement,
        deaths: Deaths,
    ) -> Self {
        Self { receipt, worker, involvement, deaths }
    }
}

impl Deaths {
    /// Creates a record from its fields.
    #[must_use]
    pub const fn new(total: u32, blamed: u32, unexplained: u32, is_suspect: bool) -> Self {
        Self { total, blamed, unexplained, is_suspect }
    }

    /// Judges one more death: returns the attempt's outcome and the job's new record. `error` says
    /// how the death was noticed.
    #[must_use]
    pub fn judge(
        mut self,
        attempt: &OverdueAttempt,
        involvement: Involvement,
        error: &str,
    ) -> (Ending, Self) {
        let charged = charge(attempt, error);
        let is_last = matches!(charged, Ending::Failed { .. });
        self.total = self.total.saturating_add(1);
        self.is_suspect |= self.total > 1;
        if attempt.max_attempts <= 1 {
            return (charged, self);
        }
        let total = self.total;
        let accusation = match involvement {
            Involvement::Bystander => None,
            Involvement::Blamed => {
                self.blamed = self.blamed.saturating_add(1);
                let blamed = self.blamed;
                (!is_last || blamed >= BLAMED_TO_FAIL).then(|| {
                    format!(
                        "the job probably kills its worker: it was the only running suspect in \
                         {blamed} of {total} worker deaths"
                    )
                })
            }
            Involvement::Unexplained if total == 1 && !is_last => return (charged, self),
            Involvement::Unexplained => {
                self.unexplained = self.unexplained.saturating_add(1);
                self.is_suspect = true;
                (self.unexplained > UNEXPLAINED_MAX).then(|| {
                    format!("the job may kill its worker: {total} workers died after claiming it")
                })
            }
        };
        let ending = match accusation {
            Some(accusation) => {
                charge(attempt, &keep_error_text(format!("{accusation}; {error}").as_bytes()))
            }
            None => {
                // Growing jitter separates jobs that would otherwise be claimed together again.
                let nth = Attempt(self.unexplained.min(UNEXPLAINED_MAX) as i16);
                let delay = jittered_backoff(attempt.receipt.job, nth);
                Ending::Snooze { why: None, times: 1, delay }
            }
        };
        (ending, self)
    }
}

/// Counts a rescued attempt as failed.
pub(crate) fn charge(attempt: &OverdueAttempt, error: &str) -> Ending {
    let error = String::from(error);
    let delay = jittered_backoff(attempt.receipt.job, attempt.attempt);
    match after_failure(attempt.attempt, attempt.max_attempts, Some(delay)) {
        AfterFailure::Retry(delay) => Ending::Retry { error, delay },
        AfterFailure::Terminal => Ending::Failed { error },
    }
}
