//! Folds pending deltas of sealed slots into the counters (`R026-24`). Exact counts don't depend on
//! it: they add the pending deltas.
//!
//! [`FindRollups`] finds the slots, [`RollupTick`] hands out a [`Rollup`] for each: a slot in use
//! is skipped (law 7), so that it doesn't hide those behind it.
//!
//! Slots of dead letters stay open for days, so they are rolled up whatever their state is.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::gates::{Gates, Held, WholeRing};
use crate::limits::{LOCK_TIMEOUT_MS, ROLLUP_SLOTS_MAX};
use crate::operation::books::counted;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::ring::{Ring, RingView, Slot, SlotState};
use crate::step::Gate;
use crate::step::ask::{
    ExcludeDeltas, FindDeltas, FoldDeltas, LockRing, LockSlot, Probe, TruncateDeltas,
};

/// Finds slots that can be rolled up, without a lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FindRollups;

/// The result of [`FindRollups`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RollupPlan {
    /// These slots, one [`Rollup`] each, in this order: all sealed slots with pending deltas, oldest segment
    /// first (`R026-24`), then slots of dead letters with many; some may turn out to be in use. Often none. [`RollupTick`]
    /// limits how many one tick folds.
    Slots(Vec<Slot>),
    /// Nothing now: this backend pins the MVCC horizon (`R026-25`).
    Deferred {
        /// Its process id.
        pinned_by: i64,
    },
}

/// Sealed slots with pending deltas, oldest first, and then those of dead letters. Empty old slots hide none behind them
/// (`R026-24`).
fn candidates(view: &RingView, pending: &[Slot]) -> Vec<Slot> {
    let sealed = view.sealed_oldest_first().into_iter().map(|s| s.slot);
    let dead = pending.iter().copied().filter(|slot| Ring::of_history(*slot) == Ring::DeadLetter);
    sealed.filter(|slot| pending.contains(slot)).chain(dead).collect()
}

/// One tick of rollups: tries the slots of a plan in order until [`ROLLUP_SLOTS_MAX`] are folded
/// (`R026-31`). Run each machine that [`RollupTick::next_rollup`] gives and pass its outcome to
/// [`RollupTick::take`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RollupTick {
    left: VecDeque<Slot>,
    outcomes: Vec<RollupOutcome>,
    folded: usize,
}

impl RollupTick {
    /// A tick over the slots of a [`RollupPlan::Slots`].
    #[must_use]
    pub fn new(slots: Vec<Slot>) -> Self {
        Self { left: slots.into(), outcomes: Vec::new(), folded: 0 }
    }

    /// The next slot to try, if the tick goes on.
    #[must_use]
    pub fn next_rollup(&mut self) -> Option<Rollup> {
        if self.folded == ROLLUP_SLOTS_MAX {
            return None;
        }
        self.left.pop_front().map(Rollup::new)
    }

    /// Records the outcome of the slot that was tried last. A pinned horizon ends the tick: it is
    /// pinned for every slot.
    pub fn take(&mut self, outcome: RollupOutcome) {
        match outcome {
            RollupOutcome::Folded { .. } => self.folded += 1,
            RollupOutcome::Deferred { .. } => self.left.clear(),
            RollupOutcome::SkippedActive { .. }
            | RollupOutcome::NotSealed { .. }
            | RollupOutcome::Blocked { .. } => {}
        }
        self.outcomes.push(outcome);
    }

    /// The outcome of each slot that was tried, in order.
    #[must_use]
    pub fn into_outcomes(self) -> Vec<RollupOutcome> {
        self.outcomes
    }
}

impl Operation for FindRollups {
    type Outcome = RollupPlan;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<RollupPlan> {
        let horizon = Probe { gate: Gate::PinnedHorizon };
        let (pinned_by, view, pending) =
            tx.last((horizon, WholeRing(Ring::Queue), FindDeltas)).await?;
        Ok(match pinned_by {
            Some(pinned_by) => RollupPlan::Deferred { pinned_by },
            None => RollupPlan::Slots(candidates(&view, &pending)),
        })
    }
}

/// Rolls up one slot. Locks the queue ring and, if that is another one, the slot's own ring, then the slot, as prune
/// does, so that a prune and a rollup of one slot run one after the other, without a deadlock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rollup {
    slot: Slot,
}

/// The result of a rollup. Only `Folded` changed anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RollupOutcome {
    /// Its deltas are folded.
    Folded {
        /// The slot.
        slot: Slot,
        /// Deltas that were pending.
        rows: i64,
        /// Their sum.
        sum: i64,
    },
    /// This backend pins the MVCC horizon: updating counters now would leave dead rows behind
    /// (`R026-25`).
    Deferred {
        /// Its process id.
        pinned_by: i64,
    },
    /// The slot will get more deltas (`R026-24`).
    SkippedActive {
        /// The slot.
        slot: Slot,
        /// The gate that is held.
        reason: Gate,
        /// The first thing that holds it.
        witness: i64,
    },
    /// It isn't sealed any more; `None`: the ring has no such slot.
    NotSealed {
        /// The slot.
        slot: Slot,
        /// Its state.
        state: Option<SlotState>,
    },
    /// A lock was not available in time.
    Blocked {
        /// The slot.
        slot: Slot,
    },
}

impl Rollup {
    /// Rolls up `slot`.
    #[must_use]
    pub const fn new(slot: Slot) -> Self {
        Self { slot }
    }

    async fn fold(&self, tx: &mut impl Transaction) -> Ended<RollupOutcome> {
        let (ring, slot, timeout_ms) = (Ring::of_history(self.slot), self.slot, LOCK_TIMEOUT_MS);
        let has_jobs = ring == Ring::Queue;
        let horizon = Probe { gate: Gate::PinnedHorizon };
        // A recount of a program before dead letters locks the queue ring alone.
        let own = (!has_jobs).then_some(LockRing { ring });
        let (_, _, view, pinned_by) =
            tx.ask((LockRing { ring: Ring::Queue }, own, WholeRing(ring), horizon)).await?;
        let state = view.slot(slot).map(|s| s.state);
        if state.is_none() || (has_jobs && state != Some(SlotState::Sealed)) {
            return Err(End::With(RollupOutcome::NotSealed { slot, state }));
        }
        if let Some(pinned_by) = pinned_by {
            return Err(End::With(RollupOutcome::Deferred { pinned_by }));
        }
        // Gates that are cheap to probe and don't need the exclusive lock (`R026-24`).
        let gates = |gates: &[Gate]| Gates(if has_jobs { gates.to_vec() } else { Vec::new() });
        let cheap = gates(&[Gate::ActiveLeases(slot), Gate::PendingReady(slot)]);
        let (_, held) = tx.ask((LockSlot { ring, slot }, cheap)).await?;
        free(slot, &held)?;
        let receipts = gates(&[Gate::OpenReceipts(slot)]);
        let (_, held) = tx.ask((ExcludeDeltas { slot, timeout_ms }, receipts)).await?;
        free(slot, &held)?;
        let ((rows, sum), _) = tx.last((FoldDeltas { slot }, TruncateDeltas { slot })).await?;
        counted("folded deltas", rows)?;
        Ok(RollupOutcome::Folded { slot, rows, sum })
    }
}

fn free(slot: Slot, held: &[Held]) -> Result<(), End<RollupOutcome>> {
    let skipped = |(reason, witness)| RollupOutcome::SkippedActive { slot, reason, witness };
    held.first().copied().map_or(Ok(()), |held| Err(End::With(skipped(held))))
}

impl Operation for Rollup {
    type Outcome = RollupOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<RollupOutcome> {
        let blocked = RollupOutcome::Blocked { slot: self.slot };
        self.fold(tx).await.map_err(|end| end.refused_as(blocked))
    }
}
