//! Counts a worker's claims and attempt outcomes.

use awa_driver::core::Ending;
use awa_driver::core::ops::Finished;

/// A worker's counters since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerStats {
    /// Jobs claimed.
    pub claimed: u64,
    /// Successful attempts that have been stored.
    pub completed: u64,
    /// Failed attempts that have been stored.
    pub failed: u64,
    /// The subset of `failed` whose jobs will not be retried.
    pub failed_for_good: u64,
    /// Attempts snoozed by their handler, or deferred because this worker cannot run them.
    pub snoozed: u64,
    /// Cancelled attempts that have been stored.
    pub cancelled: u64,
    /// Jobs released by a shutdown, by their handler, or after waiting too long in prefetch.
    pub handed_back: u64,
    /// Outcomes rejected because the attempt had already ended, for example by a rescue.
    pub stale: u64,
    /// Outcomes that the server refused to store.
    pub rejected: u64,
}

impl WorkerStats {
    /// Counts an attempt that ended like this.
    pub(crate) fn count(&mut self, end: &Finished) {
        match &end.ending {
            _ if end.interrupted => self.handed_back += 1,
            Ending::Completed => self.completed += 1,
            Ending::Failed { .. } => {
                self.failed += 1;
                self.failed_for_good += 1;
            }
            Ending::Retry { .. } => self.failed += 1,
            Ending::Snooze { .. } => self.snoozed += 1,
            Ending::Cancelled { .. } => self.cancelled += 1,
        }
    }

    pub(crate) const fn plus(self, other: Self) -> Self {
        Self {
            claimed: self.claimed + other.claimed,
            completed: self.completed + other.completed,
            failed: self.failed + other.failed,
            failed_for_good: self.failed_for_good + other.failed_for_good,
            snoozed: self.snoozed + other.snoozed,
            cancelled: self.cancelled + other.cancelled,
            handed_back: self.handed_back + other.handed_back,
            stale: self.stale + other.stale,
            rejected: self.rejected + other.rejected,
        }
    }

    /// Claimed attempts without an end that is known to be stored.
    pub(super) fn unstored(&self) -> u64 {
        let ended = self.completed + self.failed + self.snoozed + self.cancelled;
        let known = ended + self.handed_back + self.stale + self.rejected;
        self.claimed.saturating_sub(known)
    }
}
