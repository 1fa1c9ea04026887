//! Keeps completed jobs of a slot, for queues that want this, before the slot is pruned.
//!
//! They are moved to the dead letters in pieces, a transaction each. A prune that did it itself would have copied them in vain
//! whenever somebody reads the slot at its end, and what a transaction that is undone has written takes space until its
//! slot is truncated.

use crate::limits::{LOCK_TIMEOUT_MS, MOVE_ROWS_MAX};
use crate::operation::books::balance;
use crate::operation::{Ended, Operation, Stop, Transaction};
use crate::ring::{Ring, Slot};
use crate::step::ask::{ExcludeWriters, LockRing, MoveCompleted};

/// Moves some of the completed jobs that are to be kept out of a slot of the queue ring, and returns how many. 0: none is left.
///
/// Writers of the slot are locked out meanwhile, so that no job is moved that somebody deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeepCompleted {
    /// The slot.
    pub slot: Slot,
}

impl KeepCompleted {
    pub(super) const fn steps(self) -> (LockRing, ExcludeWriters, MoveCompleted) {
        (
            LockRing { ring: Ring::Queue },
            ExcludeWriters { slot: self.slot, timeout_ms: LOCK_TIMEOUT_MS },
            MoveCompleted { from: self.slot, limit: MOVE_ROWS_MAX },
        )
    }

    pub(super) async fn apply(self, tx: &mut impl Transaction) -> Result<i64, Stop> {
        let (_, _, (rows, deltas)) = tx.ask(self.steps()).await?;
        balance("deltas of the completed jobs moved", rows, deltas)?;
        Ok(rows)
    }
}

impl Operation for KeepCompleted {
    type Outcome = i64;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<i64> {
        Ok(self.apply(tx).await?)
    }
}
