//! Finds and repairs [sequences that went back](crate::sequences). `runtime::sequence_repair`
//! decides when.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::fault::Fault;
use crate::ids::{LaneId, LaneSeq};
use crate::limits::QUEUE_SLOTS;
use crate::operation::{Ended, Operation, Stop, Transaction};
use crate::ring::prune::PruneOutcome;
use crate::ring::{Ring, Slot};
use crate::sequences::{Behind, Repaired, Undecided, Witness};
use crate::step::Gate;
use crate::step::ask::{
    AdvanceSequences, CheckPassedOver, CheckWitness, DrawWitness, FindBehind, FindPassedOver,
    LockLane, LockRing, PrepareRepair, RequeuePassedOver, RestoreOpenSegment,
};

/// Finds the sequences that are behind their rows. Locks nothing and changes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct CompareSequences;

impl Operation for CompareSequences {
    type Outcome = Vec<Behind>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<Behind>> {
        Ok(tx.last((PrepareRepair, FindBehind)).await?.1)
    }
}

/// Asks whether no claim would find the unclaimed row of a slot at a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct IsPassedOver {
    slot: Slot,
    position: LaneSeq,
}

impl IsPassedOver {
    /// Asks about the row of `slot` at `position`.
    #[must_use]
    pub const fn new(slot: Slot, position: LaneSeq) -> Self {
        Self { slot, position }
    }
}

impl Operation for IsPassedOver {
    type Outcome = bool;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<bool> {
        let Self { slot, position } = self;
        Ok(tx.last((PrepareRepair, CheckPassedOver { slot, position })).await?.1)
    }
}

/// Whether jobs that claims pass over have prevented a prune.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PassedOver {
    /// They have.
    Yes,
    /// They have not.
    No,
    /// A waiting job has prevented it. This operation finds out whether the job was passed over.
    Ask(IsPassedOver),
}

impl PassedOver {
    /// Judges the outcome of a prune.
    #[must_use]
    pub const fn of(outcome: &PruneOutcome) -> Self {
        match outcome {
            PruneOutcome::Faulty { fault: Fault::PassedOver { .. }, .. } => Self::Yes,
            PruneOutcome::SkippedActive { slot, reason: Gate::PendingReady(_), witness } => {
                Self::Ask(IsPassedOver::new(*slot, LaneSeq(*witness)))
            }
            PruneOutcome::Faulty { .. }
            | PruneOutcome::SkippedActive { .. }
            | PruneOutcome::Noop
            | PruneOutcome::NotSealed { .. }
            | PruneOutcome::Blocked { .. }
            | PruneOutcome::Retained { .. }
            | PruneOutcome::Pruned { .. } => Self::No,
        }
    }
}

/// Advances sequences that are behind, and requeues the jobs of all slots that claims would pass
/// over. Idempotent, and safe beside other repairs.
///
/// A repair takes many transactions. Each returns [`ControlFlow::Continue`] with the next operation
/// to run, and the last returns [`ControlFlow::Break`] with the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RepairSequences {
    next: Phase,
    slot: Slot,
    /// The lanes of `slot` that still have passed-over jobs, in reverse order.
    lanes: Vec<(LaneId, i64)>,
    repaired: Repaired,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Advance,
    DrawWitness,
    /// Precedes the search, so that the search sees the jobs of all transactions that have ended.
    CheckWitness(Witness),
    Search,
    Requeue(LaneId, i64),
    /// Nothing was requeued: either the jobs can't be identified, or another process was faster.
    Recheck(LaneId, i64),
}

impl RepairSequences {
    /// Begins a repair. `witness` is the previous repair's.
    #[must_use]
    pub fn new(witness: Option<Witness>) -> Self {
        let repaired = Repaired { witness, ..Repaired::default() };
        Self { next: Phase::Advance, slot: Slot(0), lanes: Vec::new(), repaired }
    }

    /// Runs one phase and returns the next, if there is one.
    async fn phase<T: Transaction>(&mut self, tx: &mut T) -> Result<Option<Phase>, Stop> {
        // Rotations, prunes and other repairs take the ring's lock too.
        let (slot, ring) = (self.slot, LockRing { ring: Ring::Queue });
        match self.next {
            Phase::Advance => {
                let steps = (PrepareRepair, ring, RestoreOpenSegment, AdvanceSequences);
                (_, _, _, self.repaired.advanced) = tx.last(steps).await?;
                return Ok(Some(
                    self.repaired.witness.map_or(Phase::DrawWitness, Phase::CheckWitness),
                ));
            }
            Phase::DrawWitness => {
                return Ok(Some(Phase::CheckWitness(tx.last(DrawWitness).await?)));
            }
            Phase::CheckWitness(witness) => {
                let is_settled = tx.last(CheckWitness { witness }).await?;
                self.repaired.witness = (!is_settled).then_some(witness);
                return Ok(Some(Phase::Search));
            }
            Phase::Search => {
                ((), self.lanes) = tx.last((PrepareRepair, FindPassedOver { slot })).await?;
                self.lanes.reverse();
            }
            Phase::Requeue(lane, jobs) => {
                // `LockLane` applies the settings of a claim, so the repair's are applied again.
                let locks = (PrepareRepair, ring, LockLane { lane }, PrepareRepair);
                let (_, requeued) = tx.last((locks, RequeuePassedOver { slot, lane })).await?;
                if requeued.is_empty() {
                    return Ok(Some(Phase::Recheck(lane, jobs)));
                }
                self.repaired.requeued.extend(requeued);
            }
            Phase::Recheck(lane, jobs) => {
                let ((), left) = tx.last((PrepareRepair, FindPassedOver { slot })).await?;
                if left.iter().any(|(other, _)| *other == lane) {
                    self.repaired.undecided.push(Undecided { slot, lane, jobs });
                }
            }
        }
        Ok(self.next_lane())
    }

    fn next_lane(&mut self) -> Option<Phase> {
        if let Some((lane, jobs)) = self.lanes.pop() {
            return Some(Phase::Requeue(lane, jobs));
        }
        self.slot.0 += 1;
        (self.slot.0 < QUEUE_SLOTS).then_some(Phase::Search)
    }
}

impl Operation for RepairSequences {
    type Outcome = ControlFlow<Repaired, Self>;

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<Self::Outcome> {
        Ok(match self.phase(tx).await? {
            Some(next) => ControlFlow::Continue(Self { next, ..self }),
            None => ControlFlow::Break(self.repaired),
        })
    }
}
