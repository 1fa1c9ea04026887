//! Decides whether a claimed job has its key's turn or was cancelled, and how a claim recovers from
//! unreadable rows. A worker gathers the inputs and carries out the verdicts.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::attempt::close::OUT_OF_TURN;
use crate::ids::JobId;
use crate::job::{ClaimedJob, Receipt};
use crate::keys::start::{AWAITS_PRODUCERS, KeyedStart, producer_waits};
use crate::keys::types::Until;
use crate::reply::Refusal;
use crate::time::Span;

/// The verdict on a job with a unique key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Admission {
    /// The handler may run.
    Run,
    /// Cancel the job: a newer job has replaced it.
    Replaced {
        /// That job, or `None` if it has ended and its key is deleted.
        by: Option<JobId>,
    },
    /// Defer the job: it doesn't have its key's turn.
    OutOfTurn {
        /// Consecutive deferrals for this reason, including this one.
        times: u32,
    },
    /// Defer the job: a producer of its key is still open.
    AwaitsProducers {
        /// Consecutive deferrals for this reason, including this one.
        times: u32,
    },
}

/// Judges the result of [`StartKeyed`](crate::ops::StartKeyed), which is `None` after an error.
/// The request `took` that long, and the worker sends a heartbeat every `beat_every`. `deferrals`
/// returns how many times in a row the job has been deferred for a reason.
#[must_use]
pub fn admit_keyed(
    started: Option<Result<KeyedStart, Refusal>>,
    took: Span,
    beat_every: Span,
    deferrals: impl FnOnce(&str) -> u32,
) -> Admission {
    match started {
        Some(Ok(KeyedStart::Run { .. })) if took <= beat_every => Admission::Run,
        // A process that was frozen may have been declared dead, which ended its turn. After an
        // error the turn may have been taken, and ends with this attempt.
        Some(Ok(KeyedStart::Run { .. })) | None => Admission::OutOfTurn { times: 1 },
        Some(Ok(KeyedStart::Replaced { by })) => Admission::Replaced { by },
        Some(Ok(KeyedStart::OutOfTurn)) => {
            Admission::OutOfTurn { times: deferrals(OUT_OF_TURN).saturating_add(1) }
        }
        Some(Err(_)) => {
            Admission::AwaitsProducers { times: deferrals(AWAITS_PRODUCERS).saturating_add(1) }
        }
    }
}

/// Whether a job whose producers are still open stops waiting, and starts with a successor that will
/// see their changes. It has been deferred for them `waits` times in a row, and follows
/// `predecessors` jobs that did the same. A job that newer jobs replace needs no successor.
#[must_use]
pub const fn starts_with_successor(until: Until, waits: u32, predecessors: u32) -> bool {
    !matches!(until, Until::Replaced) && waits >= producer_waits(predecessors)
}

/// Keeps jobs from starting if a caller committed their cancellation before the claim.
///
/// While [`CancelCheck::is_due`], run [`CancelClaimed`](crate::ops::CancelClaimed). After a failure,
/// also ask which attempts are still open: the failed request may have cancelled some.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CancelCheck(Check);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Check {
    Due,
    Failed,
    Done,
}

impl CancelCheck {
    /// The check for a claim that reported pending `requests`, or none.
    #[must_use]
    pub const fn new(requests: bool) -> Self {
        Self(if requests { Check::Due } else { Check::Done })
    }

    /// Whether `jobs` must be checked. `is_covered` tells whether the worker's lease still covers
    /// them: if not, they are released instead of started.
    #[must_use]
    pub fn is_due(&self, jobs: &[ClaimedJob], is_covered: impl FnOnce() -> bool) -> bool {
        self.0 != Check::Done && !jobs.is_empty() && is_covered()
    }

    /// Removes the jobs that were cancelled. Returns whether [`CancelCheck::handle_open`] must follow.
    #[must_use]
    pub fn handle_cancelled(&mut self, jobs: &mut Vec<ClaimedJob>, cancelled: &[Receipt]) -> bool {
        jobs.retain(|job| !cancelled.contains(&job.receipt));
        if self.0 == Check::Due {
            self.0 = Check::Done;
        }
        self.0 == Check::Failed
    }

    /// Keeps only the jobs whose attempts are `open`.
    pub fn handle_open(
        &mut self,
        jobs: &mut Vec<ClaimedJob>,
        open: impl IntoIterator<Item = Receipt>,
    ) {
        let open: BTreeSet<Receipt> = open.into_iter().collect();
        jobs.retain(|job| open.contains(&job.receipt));
        self.0 = Check::Done;
    }

    /// A request failed, and its outcome is unknown.
    pub const fn handle_failed(&mut self) {
        self.0 = Check::Failed;
    }
}

/// What a worker does after a claim has ended in an error (H87).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClaimRecovery {
    /// Run [`FailUnclaimable`](crate::ops::FailUnclaimable), so that no unreadable job blocks the lane.
    FailUnreadable,
    /// Claim again, from an empty window.
    ClaimAgain,
    /// Report the claim's error.
    GiveUp,
}

/// The next move after a claim's error. `is_invalid_data` tells whether the server rejected the
/// data of a row. `failed` has the jobs that `FailUnclaimable` ended, once it has run.
#[must_use]
pub const fn recover_claim(is_invalid_data: bool, failed: Option<&[JobId]>) -> ClaimRecovery {
    match (is_invalid_data, failed) {
        (true, None) => ClaimRecovery::FailUnreadable,
        (true, Some([_, ..])) => ClaimRecovery::ClaimAgain,
        // The error has another cause, so another claim would fail too.
        (true, Some([])) | (false, _) => ClaimRecovery::GiveUp,
    }
}
