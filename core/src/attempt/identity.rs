//! Identities of claims and attempts that stay unique across a failover.
//!
//! A promoted standby that lagged reuses batch ids, job ids and run leases, so a [`Receipt`] can
//! name one attempt in the lost history and another in the new one. The database's time of the
//! claim tells them apart, unless both servers' clocks showed the same microsecond.

use core::fmt;

use crate::ids::BatchId;
use crate::job::Receipt;
use crate::time::Instant;

/// A claim, in the server history that made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct ClaimId {
    /// The claim's batch.
    pub batch: BatchId,
    /// When it was claimed, on the database's clock.
    pub claimed_at: Instant,
}

impl ClaimId {
    /// Identifies `batch` by the `attempted_at` that its claim returned.
    #[must_use]
    pub const fn new(batch: BatchId, claimed_at: Instant) -> Self {
        Self { batch, claimed_at }
    }
}

impl fmt::Display for ClaimId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.batch, self.claimed_at)
    }
}

/// An attempt, in the server history that claimed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct AttemptId {
    /// The attempt's receipt.
    pub receipt: Receipt,
    /// When it was claimed, on the database's clock.
    pub claimed_at: Instant,
}

impl AttemptId {
    /// Identifies `receipt` by the `attempted_at` that its claim returned.
    #[must_use]
    pub const fn new(receipt: Receipt, claimed_at: Instant) -> Self {
        Self { receipt, claimed_at }
    }

    /// The attempt's claim.
    #[must_use]
    pub const fn claim(&self) -> ClaimId {
        ClaimId::new(self.receipt.batch, self.claimed_at)
    }
}
