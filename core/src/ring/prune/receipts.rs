//! The part of a prune that is specific to the claim ring: proving a slot closed, or carrying its
//! open receipts.
//!
//! The gate costs more the more attempts were closed one by one, so it is probed before the
//! exclusive lock. Under that lock it is enough that the number of claims is unchanged, since claims
//! and closures only grow. After a late claim, by a transaction that had looked up the open slot
//! before this one was sealed, the gate is probed again.
//!
//! Receipts are also copied before the lock. Their fences keep them open until COMMIT, and the copy
//! and the truncation commit together, so each is stored in exactly one slot. They still hold the
//! gate, so a late claim undoes the carry.

use alloc::vec;

use super::outcome::{PruneOutcome, free};
use super::request::Locks;
use crate::operation::books::{counted, len, within};
use crate::operation::{End, Ended, Transaction};
use crate::ring::Slot;
use crate::ring::gates::Gates;
use crate::step::Gate;
use crate::step::ask::{CarryReceipts, CountClaims, FenceOpenReceipts};

/// Locks everyone out of a claim slot that may be truncated. Open receipts end the prune, unless
/// they can be carried to `carries_to`.
pub(super) async fn vacate(
    tx: &mut impl Transaction,
    slot: Slot,
    carries_to: Option<Slot>,
    locks: Locks,
) -> Ended<(), PruneOutcome> {
    let count = CountClaims { slot };
    let gate = || Gates(vec![Gate::OpenClaims(slot)]);
    let (_, claims, held) = tx.ask((locks.slot, count.clone(), gate())).await?;
    counted("claims", claims)?;
    let mut is_carried = false;
    if let Some(to) = carries_to.filter(|_| !held.is_empty()) {
        let receipts = tx.ask(FenceOpenReceipts { slot }).await?;
        let fenced = len(&receipts);
        is_carried = fenced > 0;
        if is_carried {
            let carried = tx.ask(CarryReceipts { from: slot, to, receipts }).await?;
            within("receipts carried beyond those fenced", fenced, len(&carried))?;
        }
    }
    if !is_carried {
        free(slot, &held).map_err(End::With)?;
    }
    let (_, now) = tx.ask((locks.everyone, count)).await?;
    if now != claims {
        free(slot, &tx.ask(gate()).await?).map_err(End::With)?;
    }
    Ok(())
}
