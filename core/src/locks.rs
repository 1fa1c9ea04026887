//! The order and modes of explicit table locks (laws 14 and 20). `awa-sqlgen` renders them, and the
//! World takes the same locks, so the explorer checks what PostgreSQL is sent.

use alloc::vec::Vec;

use crate::limits::{DEAD_LETTER_SLOTS, QUEUE_SLOTS};
use crate::ring::{Ring, Slot};
use crate::step::Step;
use crate::words::texts;

texts! {
    /// A table that steps lock explicitly. The variants are in lock order.
    pub enum Relation {
        /// Ready rows.
        Ready = "ready",
        /// Positions that were spent without an attempt.
        Tombstones = "tombstones",
        /// Evidence of spent positions.
        Evidence = "evidence",
        /// Compact completions.
        Completions = "completions",
        /// Compact completions that an operator has hidden.
        HiddenCompletions = "hidden completions",
        /// History, one row per job.
        History = "history",
        /// Pending counter deltas.
        Deltas = "deltas",
        /// Receipts, one row per claim.
        ClaimBatches = "claim batches",
        /// Receipts, one row per attempt.
        Claims = "claims",
        /// Closures, one row per batch.
        ClosureBatches = "closure batches",
        /// Closures, one row per attempt.
        Closures = "closures",
        /// Materialised leases.
        Leases = "leases",
        /// Folded counters. Not partitioned.
        Counters = "counters",
        /// Retention settings. Not partitioned.
        RetentionSettings = "retention settings",
    }
}

impl Relation {
    /// The tables that have a partition for each slot of `ring`, in lock order.
    #[must_use]
    pub const fn of_ring(ring: Ring) -> &'static [Self] {
        match ring {
            Ring::Queue => &[
                Self::Ready,
                Self::Tombstones,
                Self::Evidence,
                Self::Completions,
                Self::HiddenCompletions,
                Self::History,
                Self::Deltas,
            ],
            Ring::Claim => {
                &[Self::ClaimBatches, Self::Claims, Self::ClosureBatches, Self::Closures]
            }
            Ring::Lease => &[Self::Leases],
            Ring::DeadLetter => &[Self::History, Self::Deltas],
        }
    }
}

texts! {
    /// The mode of a table lock, as PostgreSQL defines it.
    pub enum LockMode {
        /// Excludes writers.
        Share = "share",
        /// Excludes writers and other holders of this mode.
        ShareRowExclusive = "share row exclusive",
        /// Excludes readers too.
        AccessExclusive = "access exclusive",
    }
}

/// A lock on one table or partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct TableLock {
    /// The table.
    pub relation: Relation,
    /// Its partition. `None`: only the table itself, without its partitions.
    pub slot: Option<Slot>,
    /// The mode.
    pub mode: LockMode,
}

/// The tables whose rows must not change while a prune counts and carries them.
const COUNTED: [Relation; 3] = [Relation::Ready, Relation::HiddenCompletions, Relation::History];

impl Step {
    /// The table locks that the step takes explicitly, in order. Empty unless it
    /// [locks tables](Step::locks_tables).
    #[must_use]
    pub fn table_locks(&self) -> Vec<TableLock> {
        use LockMode::{AccessExclusive, Share, ShareRowExclusive};
        let mut locks = Vec::new();
        let mut lock = |relation, slot, mode| locks.push(TableLock { relation, slot, mode });
        if let Self::ExcludeWriters { slot, .. } = *self {
            let of_ring = Relation::of_ring(Ring::of_history(slot));
            for relation in of_ring.iter().filter(|relation| COUNTED.contains(relation)) {
                lock(*relation, Some(slot), Share);
            }
        } else if let Self::Exclude { ring, slot, .. } = *self {
            for relation in Relation::of_ring(ring) {
                lock(*relation, Some(slot), AccessExclusive);
            }
        } else if let Self::ExcludeDeltas { slot, .. } = *self {
            lock(Relation::Deltas, Some(slot), AccessExclusive);
        } else if let Self::ExcludeCounters { .. } = self {
            for (relation, mode) in
                [(Relation::History, Share), (Relation::Deltas, AccessExclusive)]
            {
                // The parent comes before its partitions, as in a write through the parent.
                lock(relation, None, mode);
                history_slots().for_each(|slot| lock(relation, Some(slot), mode));
            }
            lock(Relation::Counters, None, AccessExclusive);
        } else if let Self::LockRetention { .. } = self {
            lock(Relation::RetentionSettings, None, ShareRowExclusive);
        }
        locks
    }
}

fn history_slots() -> impl Iterator<Item = Slot> {
    let first = Ring::DeadLetter.first_slot().0;
    (0..QUEUE_SLOTS).chain(first..first + DEAD_LETTER_SLOTS).map(Slot)
}
