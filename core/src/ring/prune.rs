//! Prunes a sealed slot (`R032-12`): carries what must survive to an open slot, folds the other ended jobs into the
//! permanent counts, and truncates the slot. It locks, surveys, decides a [`PrunePlan`], and executes that plan.
//!
//! The ring's lock comes first and is held to the end (`R032-13`), then the slot's row, then the
//! children (`R032-14`). All copying and folding happens before the exclusive lock, while readers and claims go on (law 14).
//! A rollback leaves the copies as dead rows, so the prune first checks that nobody would keep it from that lock.
//! COMMIT is withheld unless every reply agrees with the plan.
//!
//! All this is one transaction. Only completed jobs that their queues keep are moved in earlier ones: see [`PruneRun`].

mod contents;
mod explain;
pub(crate) mod needs;
mod outcome;
mod plan;
mod request;
pub(crate) mod run;
pub(crate) mod survey;
mod transfer;
mod verify;

pub use contents::SlotContents;
pub use explain::{Observed, PreviewPrune, PrunePreview, explain};
pub use needs::{EndRecord, Related};
pub use outcome::PruneOutcome;
pub use plan::{CarrySet, DeltaAppend, NoPlan, PruneLock, PrunePlan, RollupSplit};
pub use request::Prune;
pub use run::{PruneReport, PruneRun};
pub use survey::{DeadLetters, SlotFacts};
pub use transfer::{Cargo, Transfer};
use verify::Planned;

use super::gates::WholeRing;
pub use super::waste::{Waste, over_budget};
use crate::operation::{End, Ended, Operation, Transaction, exchange};
use crate::step::Step;
use crate::step::ask::LockRing;

impl Operation for Prune {
    type Outcome = PruneOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<PruneOutcome> {
        let outcome = |result: PruneReport| result.outcome;
        let plan = self.plan(tx).await.map_err(|end| end.map(outcome))?;
        plan.execute(tx).await.map(outcome).map_err(|end| end.map(outcome))
    }
}

impl Prune {
    /// Locks the ring and a slot, surveys the slot and decides. Writes nothing.
    async fn plan(mut self, tx: &mut impl Transaction) -> Ended<PrunePlan, PruneReport> {
        let ring = self.ring;
        let (_, view, stored) =
            tx.ask((LockRing { ring }, WholeRing(ring), self.read_stored())).await?;
        self.adopt(&view, stored);
        let victim = self.choose(&view).map_err(|outcome| End::With(outcome.into()))?;
        let blocked = PruneOutcome::Blocked { slot: victim.segment.slot };
        let facts = self.lock_and_survey(tx, victim).await;
        let facts = facts.map_err(|end| end.refused_as(blocked).map(PruneReport::from))?;
        PrunePlan::of(&self, &view, &facts).map_err(|reason| match reason {
            NoPlan::Skip(outcome) => End::With(outcome.into()),
            NoPlan::OverBudget(outcome, waste) => {
                End::With(PruneReport { over_budget: Some(waste), ..outcome.into() })
            }
            NoPlan::Fault(fault) => fault.into(),
        })
    }
}

impl PrunePlan {
    /// Sends the flushes, and verifies each before the next.
    async fn execute(self, tx: &mut impl Transaction) -> Ended<PruneReport> {
        let (mut transfers, mut left_copies) = (self.transfers().to_vec(), false);
        let mut flushes = self.flushes().into_iter().peekable();
        while let Some(steps) = flushes.next() {
            left_copies |= steps.iter().any(copies);
            let undone = |end: End<PruneOutcome>| {
                let end = end.refused_as(PruneOutcome::Blocked { slot: self.segment().slot });
                end.map(|outcome| PruneReport { left_copies, ..outcome.into() })
            };
            let reported = exchange(tx, Planned(steps), flushes.peek().is_none()).await;
            let reported = reported.map_err(|stop| undone(stop.into()))?;
            self.verify(tx, &reported).await.map_err(undone)?;
            reported.correct(&mut transfers);
        }
        Ok(PruneReport { transfers, ..self.into_outcome().into() })
    }
}

const fn copies(step: &Step) -> bool {
    matches!(
        step,
        Step::CarryFailures { .. }
            | Step::CarryNeeded { .. }
            | Step::CarryWaiting { .. }
            | Step::CarryReceipts { .. }
    )
}
