//! Conditions that block prune or rollup.

use crate::ring::Slot;

/// A condition that blocks prune or rollup while it is held. Gates ignore generation (law 6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Gate {
    /// A ready row of the queue slot that no evidence covers. The witness is its position.
    PendingReady(Slot),
    /// A receipt for a ready row of the queue slot that nothing closes (`R026-13`). The witness is
    /// the receipt. Proved by sets: a receipt closed twice closes no other.
    OpenReceipts(Slot),
    /// A materialised lease for a ready row of the queue slot. The witness is the job.
    ActiveLeases(Slot),
    /// A receipt in the claim ring's slot that nothing closes. The witness is the receipt.
    OpenClaims(Slot),
    /// A lease in the lease ring's slot. The witness is the job.
    HeldLeases(Slot),
    /// Another backend pins the MVCC horizon (`R026-25`). The witness is its process id.
    PinnedHorizon,
}

impl Gate {
    /// The name of the step that probes this gate.
    #[must_use]
    pub const fn step_name(self) -> &'static str {
        match self {
            Self::PendingReady(_) => "ProbePendingReady",
            Self::OpenReceipts(_) => "ProbeOpenReceipts",
            Self::ActiveLeases(_) => "ProbeActiveLeases",
            Self::OpenClaims(_) => "ProbeOpenClaims",
            Self::HeldLeases(_) => "ProbeHeldLeases",
            Self::PinnedHorizon => "ProbePinnedHorizon",
        }
    }
}
