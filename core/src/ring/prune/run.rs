//! A whole prune, including the transactions that move kept jobs before the slot is truncated.

use alloc::vec::Vec;
use core::ops::ControlFlow::{self, Break, Continue};
use core::time::Duration;

use super::explain::PreviewPrune;
use super::outcome::PruneOutcome;
use super::plan::{NoPlan, PrunePlan};
use super::request::Prune;
use super::survey::SlotFacts;
use super::transfer::{Cargo, Transfer};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::ring::gates::WholeRing;
use crate::ring::keep::KeepCompleted;
use crate::ring::waste::Waste;
use crate::ring::yielding::Yield;
use crate::ring::{Ring, RingView};

/// Runs a [`Prune`], and first moves the completed jobs that their queues keep. Each transaction returns the operation to
/// run next, or the result. Without such jobs there is only one transaction.
///
/// No lock is held between the transactions, so the last one surveys the slot again. It leaves the slot if any kept job remains.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PruneRun {
    prune: Prune,
    /// The part of the planned transfer of completed jobs that is still to do.
    pending: Option<Transfer>,
    /// The parts that have committed, by destination.
    kept: Vec<Transfer>,
}

/// How a prune ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct PruneReport {
    /// What the prune did.
    pub outcome: PruneOutcome,
    /// The backup that the prune yielded to. The outcome is then [`PruneOutcome::Blocked`].
    pub yielded_to: Option<Yield>,
    /// The rows that it took to other slots. Completed jobs that their queue keeps can move although the slot stays.
    pub transfers: Vec<Transfer>,
    /// The dead rows that kept it from moving waiting jobs. The outcome is then [`PruneOutcome::SkippedActive`].
    pub over_budget: Option<Waste>,
    /// Whether it was rolled back after it had begun to copy rows. The copies take space until their slot is vacuumed or pruned.
    pub left_copies: bool,
    /// The retention that keeps the slot from a manual prune: that of completed jobs in the job ring, or else that of dead letters.
    /// The outcome is then [`PruneOutcome::Retained`].
    pub retained_for: Option<Duration>,
}

impl From<PruneOutcome> for PruneReport {
    fn from(outcome: PruneOutcome) -> Self {
        Self {
            outcome,
            yielded_to: None,
            transfers: Vec::new(),
            over_budget: None,
            left_copies: false,
            retained_for: None,
        }
    }
}

type Next = ControlFlow<PruneReport, PruneRun>;

impl PruneRun {
    /// Begins `prune`.
    #[must_use]
    pub const fn new(mut prune: Prune) -> Self {
        prune.keeps_completed = true;
        Self { prune, pending: None, kept: Vec::new() }
    }

    /// Moves no waiting jobs while the open slot's [`Waste`] is over its budget.
    #[must_use]
    pub const fn within_budget(mut self) -> Self {
        self.prune.has_budget = true;
        self
    }

    /// The operation that previews all the transactions.
    #[must_use]
    pub fn preview(&self) -> PreviewPrune {
        PreviewPrune::new(self.prune.clone())
    }

    /// Plans all the transactions.
    ///
    /// # Errors
    /// See [`PrunePlan::decide`].
    pub fn decide(&self, ring: &RingView, facts: &SlotFacts) -> Result<PrunePlan, NoPlan> {
        PrunePlan::of(&self.prune, ring, facts)
    }

    /// If the next transaction only moves completed jobs, the result of giving up on it. Such a transaction truncates
    /// nothing, and returns a refusal so that the caller can retry it.
    #[must_use]
    pub fn if_move_is_refused(&self) -> Option<PruneReport> {
        let slot = self.pending?.from.slot;
        Some(self.result(PruneOutcome::Blocked { slot }.into()))
    }

    fn result(&self, last: PruneReport) -> PruneReport {
        PruneReport { transfers: [&self.kept[..], &last.transfers].concat(), ..last }
    }

    /// Moves one piece of the completed jobs.
    async fn keep(mut self, tx: &mut impl Transaction, pending: Transfer) -> Ended<Next> {
        let rows = KeepCompleted { slot: pending.from.slot }.apply(tx).await?;
        if tx.ask(WholeRing(Ring::DeadLetter)).await?.current != pending.to {
            // A rotation has changed the destination: undo this piece, and plan the rest again.
            return Err(End::With(Continue(self)));
        }
        let piece = Transfer { rows, ..pending };
        match self.kept.last_mut() {
            Some(last) if Transfer { rows, ..*last } == piece => last.rows += rows,
            Some(_) | None => self.kept.extend((rows > 0).then_some(piece)),
        }
        // An operator or another prune may have removed some of the planned jobs.
        if (1..pending.rows).contains(&rows) {
            self.pending = Some(Transfer { rows: pending.rows - rows, ..pending });
        } else {
            self.prune.keeps_completed = false;
        }
        Ok(Continue(self))
    }
}

impl Operation for PruneRun {
    type Outcome = Next;

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<Next> {
        if let Some(pending) = self.pending.take() {
            return self.keep(tx, pending).await;
        }
        let finish = |last| Break(self.result(last));
        let plan = self.prune.clone().plan(tx).await.map_err(|end| end.map(finish))?;
        match plan.transfer(Cargo::Completed, Ring::DeadLetter) {
            Some(kept) => Err(End::With(Continue(Self { pending: Some(kept), ..self }))),
            None => plan.execute(tx).await.map(finish).map_err(|end| end.map(finish)),
        }
    }
}
