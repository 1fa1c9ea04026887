//! The rows that survive a prune.

use core::fmt;

use crate::ring::{Ring, Segment};
use crate::words::texts;

texts! {
    /// What a [`Transfer`] consists of.
    #[non_exhaustive]
    pub enum Cargo {
        /// Completed jobs of queues that keep them. They move in transactions of their own, before the rest of the prune.
        Completed = "completed",
        /// Failed jobs that are inside the retention floor.
        Failed = "failed",
        /// Jobs that no worker has claimed.
        Waiting = "waiting",
        /// The receipts of running attempts.
        Receipts = "receipts",
        /// Failed jobs past the retention floor that a repair still needs. They stay in their ring.
        Needed = "needed",
    }
}

/// Rows that a prune takes from its slot to the open slot of a ring. Completed and failed jobs get a counter delta there too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Transfer {
    /// The kind of the rows.
    pub cargo: Cargo,
    /// The pruned segment.
    pub from: Segment,
    /// The ring that receives the rows: the pruned one, or that of the dead letters.
    pub to_ring: Ring,
    /// Its open segment.
    pub to: Segment,
    /// The number of jobs or receipts.
    pub rows: i64,
}

impl fmt::Display for Transfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cargo, to_ring, to, rows, .. } = self;
        write!(f, "{rows} {cargo} to {to} of the {to_ring} ring")
    }
}
