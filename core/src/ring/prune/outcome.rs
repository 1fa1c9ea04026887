//! The result of a prune.

use alloc::vec::Vec;
use core::fmt;

use crate::damage::Miscount;
use crate::fault::Fault;
use crate::ids::Generation;
use crate::ring::{Slot, SlotState};
use crate::step::Gate;

/// The result of a prune (`R032-15`). Only `Pruned` changed anything. Maintenance tells the ring's
/// policy of all others as a [`crate::runtime::policy::BlockedReason`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PruneOutcome {
    /// No slot is sealed.
    Noop,
    /// The slot that was named is not sealed; `None`: the ring has no such slot. The open slot is
    /// never pruned.
    NotSealed {
        /// The slot.
        slot: Slot,
        /// Its state.
        state: Option<SlotState>,
    },
    /// Another session held a lock for too long (`R032-14`).
    Blocked {
        /// The slot.
        slot: Slot,
    },
    /// Something in the slot is still in use.
    SkippedActive {
        /// The slot.
        slot: Slot,
        /// The gate that is held.
        reason: Gate,
        /// The first thing that holds it: see [`Gate`].
        witness: i64,
    },
    /// The slot holds jobs that are to be kept: dead letters that are still inside the floor; completed jobs inside their retention; or completed jobs that
    /// [`KeepCompleted`](crate::ops::KeepCompleted) must move first. Also returned if the stored retention grew meanwhile.
    Retained {
        /// The slot.
        slot: Slot,
        /// How many.
        jobs: i64,
    },
    /// The slot holds rows that a prune may neither drop nor carry. It stays as it is until an
    /// operator has discarded them (H30); other slots are still pruned.
    Faulty {
        /// The slot.
        slot: Slot,
        /// The fault.
        fault: Fault,
    },
    /// The slot is empty and can be opened again.
    Pruned {
        /// The slot.
        slot: Slot,
        /// The generation that was pruned.
        generation: Generation,
        /// Failures inside the floor or needed by a repair, now in an open segment; 0 for the lease and the claim ring.
        carried_failed_rows: i64,
        /// Waiting jobs, now in the open segment, if the prune was to move them.
        carried_waiting: i64,
        /// The other failures, now in the permanent count.
        folded_failed: i64,
        /// Successes and cancellations, now in the permanent count.
        folded_other: i64,
        /// Counters of the slot that were wrong. They are gone with it: carried and folded jobs
        /// were counted from the rows themselves, so that all counts are right now.
        miscounts: Vec<Miscount>,
    },
}

impl fmt::Display for PruneOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Noop => f.write_str("nothing to prune: no slot is sealed"),
            Self::NotSealed { slot, state: Some(state) } => {
                write!(f, "{slot} is {state}, not sealed")
            }
            Self::NotSealed { slot, state: None } => write!(f, "the ring has no {slot}"),
            Self::Blocked { slot } => {
                write!(f, "{slot} is blocked: another session held a lock for too long")
            }
            Self::SkippedActive { slot, reason, witness } => {
                write!(f, "{slot} is in use: {reason}, the first is {witness}")
            }
            Self::Retained { slot, jobs } => {
                write!(f, "{slot} stays: {jobs} of its jobs are to be kept")
            }
            Self::Faulty { slot, fault } => write!(f, "{slot} stays as it is: {fault}"),
            Self::Pruned {
                slot,
                generation,
                carried_failed_rows,
                carried_waiting,
                folded_failed,
                folded_other,
                miscounts,
            } => {
                write!(
                    f,
                    "{slot} {generation} is pruned: {carried_failed_rows} failures carried, \
                 {folded_failed} failures and {folded_other} other jobs folded"
                )?;
                if *carried_waiting > 0 {
                    write!(f, "; {carried_waiting} waiting jobs moved to the open slot")?;
                }
                miscounts.iter().try_for_each(|miscount| write!(f, "; corrected: {miscount}"))
            }
        }
    }
}

/// The outcome of a prune that a waiting job at `position` holds up.
pub(super) const fn held_by_waiting(slot: Slot, position: i64) -> PruneOutcome {
    PruneOutcome::SkippedActive { slot, reason: Gate::PendingReady(slot), witness: position }
}

/// Fails if a gate is held.
pub(super) fn free(slot: Slot, held: &[(Gate, i64)]) -> Result<(), PruneOutcome> {
    match held.first() {
        Some(&(reason, witness)) => Err(PruneOutcome::SkippedActive { slot, reason, witness }),
        None => Ok(()),
    }
}
