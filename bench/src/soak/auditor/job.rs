//! A job as the auditor knows it.

use crate::soak::auditor::Wrong;
use crate::soak::change::{Emptied, End};
use crate::soak::clock::At;

/// The error of an attempt that maintenance ended because its worker had not.
const RESCUED: &str = "the attempt was not over by its deadline";
/// The error of an attempt that its own worker stopped. The worker measures the deadline from before its claim.
const STOPPED: &str = "the handler did not finish by its deadline";

/// Whether a rescue stored this error. It may say more, if it suspects the job of killing workers.
pub(crate) fn is_rescue(error: &str) -> bool {
    error.ends_with(RESCUED) || error.contains("its worker fell silent")
}

/// A job that is retained.
pub(super) struct Job {
    pub(super) lane: i64,
    pub(super) is_trash: bool,
    pub(super) places: Vec<Place>,
    /// Results that handlers announced, by the attempt's number.
    pub(super) handled: Vec<(i16, bool)>,
    /// The last error that was stored.
    pub(super) error: Option<String>,
    /// The reason why the job may be in no place, if there is one.
    pub(super) leaves: Option<Leave>,
    /// Whether the job was reported: one violation may cause many more.
    pub(super) reported: bool,
}

/// How a job leaves for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leave {
    /// Dropped with its slot, past its retention.
    Dropped,
    /// Deleted by an operator.
    Deleted,
}

/// A place that a job can be in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Ready { slot: i32, seq: i64 },
    Deferred { retried: bool },
    Running { slot: i32, claim_slot: i32, receipt: i64, attempt: i16, deadline: Option<At> },
    Ended { slot: i32, seq: i64, end: End, at: At, in_batch: bool },
}

impl Place {
    pub(super) fn lies_in(&self, tables: Emptied, emptied: i32) -> bool {
        match (tables, self) {
            (Emptied::Ready, Self::Ready { slot, .. } | Self::Running { slot, .. })
            | (Emptied::Claims, Self::Running { claim_slot: slot, .. })
            | (Emptied::Batches, Self::Ended { slot, in_batch: true, .. })
            | (Emptied::History, Self::Ended { slot, in_batch: false, .. }) => *slot == emptied,
            (Emptied::Ready | Emptied::Claims | Emptied::Batches | Emptied::History, _) => false,
        }
    }

    /// Whether a prune carried one of these rows to become the other: rows keep their positions in another slot.
    pub(super) fn is_copy_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Ready { seq, .. }, Self::Ready { seq: old, .. })
            | (Self::Ended { seq, .. }, Self::Ended { seq: old, .. }) => seq == old,
            (
                Self::Ready { .. }
                | Self::Deferred { .. }
                | Self::Running { .. }
                | Self::Ended { .. },
                _,
            ) => false,
        }
    }
}

impl Job {
    /// Whether an attempt may have ended as it did, at this time.
    pub(super) fn judge_end(&self, number: i16, deadline: Option<At>, at: At) -> Option<Wrong> {
        let [place] = self.places[..] else { return None };
        match place {
            // The job's worker handed it back, or an operator was quicker.
            Place::Ready { .. }
            | Place::Running { .. }
            | Place::Ended { end: End::Cancelled, .. } => None,
            // The attempt was not counted: the job waits for its turn, or its worker died.
            Place::Deferred { retried: false } => None,
            Place::Ended { end: End::Completed, .. } => {
                let ran = self.handled.contains(&(number, true));
                (!ran).then_some(Wrong::NeverRan { attempt: number })
            }
            Place::Deferred { retried: true } | Place::Ended { end: End::Failed, .. } => {
                match self.error.as_deref() {
                    Some(STOPPED) => None,
                    Some(error) if is_rescue(error) => {
                        let early = at.before(deadline?)?;
                        Some(Wrong::TakenAway { attempt: number, early })
                    }
                    error => {
                        let error = error.unwrap_or_default().to_owned();
                        let failed = self.handled.contains(&(number, false));
                        (!failed).then_some(Wrong::FailedForNothing { attempt: number, error })
                    }
                }
            }
        }
    }
}
