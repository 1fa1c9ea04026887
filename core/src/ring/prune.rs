//! Prunes a sealed slot in one transaction (`R032-12`): carries failures that can still be retried
//! to the open segment, folds the other ended jobs into the permanent counts, and truncates the
//! slot. It locks, surveys, decides a [`PrunePlan`], and executes that plan.
//!
//! The ring's lock comes first and is held to the end (`R032-13`), then the slot's row, then the
//! children (`R032-14`). Gates are probed before any lock on a child, so that a slot in use costs
//! nobody anything, and again once writers are locked out. That result holds until COMMIT.
//! All copying and folding happens before the exclusive lock, while readers and claims go on (law 14).
//! COMMIT is withheld unless the survey, the rows that the carry inserted, the deltas appended with
//! them and the fold's own scan agree.
//!
//! A slot with waiting jobs stays, unless they are moved ([`Prune::with_backlog`]). They can be claimed
//! until the exclusive lock, so the prune commits only if the slot's evidence has not grown by then.
//!
//! Likewise, a claim slot with open receipts stays unless they are carried ([`Prune::with_receipts`]).
//!
//! Completed jobs of queues that keep them are moved to the dead letters before, by [`KeepCompleted`](crate::ops::KeepCompleted).
//! A prune that finds any leaves its slot.
//!
//! A slot of dead letters is pruned when all of them are past the floor, and nothing of it is carried. Their ages are read
//! once writers are locked out: a flush that had looked up the slot before it was sealed may add a failure late.

mod explain;
mod outcome;
mod plan;
mod receipts;
mod request;

use alloc::vec::Vec;

pub use explain::{ExplainPrune, Observed, PreviewPrune, PrunePreview, explain};
pub use outcome::PruneOutcome;
use outcome::{Unclaimed, free};
use plan::Reported;
pub use plan::{CarrySet, DeltaAppend, NoPlan, PruneLock, PrunePlan, RollupSplit};
pub use request::Prune;
use request::Victim;

use super::gates::{Gates, WholeRing};
use crate::job::TerminalSurvey;
use crate::operation::{Ask, End, Ended, Operation, Replies, Stop, Transaction, exchange};
use crate::reply::answers::{self, Kind};
use crate::ring::Ring;
use crate::step::Step;
use crate::step::ask::{LockRing, SurveyTerminal};

impl Operation for Prune {
    type Outcome = PruneOutcome;

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<PruneOutcome> {
        let ring = self.ring;
        let (_, view, stored) =
            tx.ask((LockRing { ring }, WholeRing(ring), self.read_stored())).await?;
        self.adopt(&view, stored);
        let victim = self.choose(&view).map_err(End::With)?;
        let blocked =
            |end: End<_>| end.refused_as(PruneOutcome::Blocked { slot: victim.segment.slot });
        let (survey, unclaimed) = self.lock_and_survey(tx, victim).await.map_err(blocked)?;
        let waiting = unclaimed.as_ref().map(|unclaimed| &unclaimed.jobs);
        let plan = PrunePlan::decide(&self, &view, &survey, waiting).map_err(end)?;
        execute(tx, &plan, unclaimed.as_ref()).await.map_err(blocked)?;
        Ok(plan.into_outcome())
    }
}

impl Prune {
    /// Proves the slot unused, and reads its history and its waiting jobs. A gate that passes once
    /// writers are locked out stays passed: no row can come, and evidence and closures only grow.
    async fn lock_and_survey(
        &self,
        tx: &mut impl Transaction,
        victim: Victim,
    ) -> Ended<(TerminalSurvey, Option<Unclaimed>), PruneOutcome> {
        let slot = victim.segment.slot;
        let locks = self.locks(slot);
        let gates = || Gates(self.gates(slot));
        match self.ring {
            Ring::Queue | Ring::DeadLetter => {
                let (_, sample, held) = tx.ask((locks.slot, self.sample(slot), gates())).await?;
                self.may_move(slot, sample.flatten().as_ref()).map_err(End::With)?;
                free(slot, &held).map_err(End::With)?;

                let backlog = (self.count_evidence(slot), self.measure(slot));
                let survey =
                    (SurveyTerminal { slot, cutoff: victim.cutoff }, self.count_evidence(slot));
                let (_, (evidence, jobs), held, (survey, recount)) =
                    tx.ask((locks.writers, backlog, gates(), survey)).await?;
                free(slot, &held).map_err(End::With)?;
                let unclaimed = jobs
                    .flatten()
                    .zip(evidence)
                    .map(|(jobs, evidence)| Unclaimed { jobs, evidence });
                if let Some(unclaimed) = &unclaimed {
                    unclaimed.check(slot, recount).map_err(End::With)?;
                }
                return Ok((survey, unclaimed));
            }
            Ring::Lease => {
                free(slot, &tx.ask((locks.slot, gates())).await?.1).map_err(End::With)?;
                free(slot, &tx.ask((locks.everyone, gates())).await?.1).map_err(End::With)?;
            }
            Ring::Claim => {
                let carries_to = self.takes_receipts.then_some(victim.to.slot);
                receipts::vacate(tx, slot, carries_to, locks).await?;
            }
        }
        Ok((TerminalSurvey::default(), None))
    }
}

async fn execute(
    tx: &mut impl Transaction,
    plan: &PrunePlan,
    unclaimed: Option<&Unclaimed>,
) -> Ended<(), PruneOutcome> {
    let mut flushes = plan.flushes().into_iter().peekable();
    while let Some(steps) = flushes.next() {
        let commits = flushes.peek().is_none();
        let reported = exchange(tx, Planned(steps), commits).await?;
        // First, because a concurrent claim explains different totals.
        if let Some(unclaimed) = unclaimed {
            unclaimed.check(plan.segment().slot, reported.evidence).map_err(End::With)?;
        }
        plan.verify(&reported).map_err(end)?;
    }
    Ok(())
}

fn end(reason: NoPlan) -> End<PruneOutcome> {
    match reason {
        NoPlan::Skip(outcome) => End::With(outcome),
        NoPlan::Fault(fault) => fault.into(),
    }
}

/// One of a plan's flushes.
struct Planned(Vec<Step>);

impl Ask for Planned {
    type Answer = Reported;
    type Asked = Vec<(&'static str, Kind)>;

    fn ask(self, steps: &mut Vec<Step>) -> Self::Asked {
        let asked = self.0.iter().map(|step| (step.name(), step.answer())).collect();
        steps.extend(self.0);
        asked
    }

    fn read(asked: Self::Asked, replies: &mut Replies) -> Result<Reported, Stop> {
        let mut all = Reported::default();
        for (step, kind) in asked {
            match kind {
                Kind::Carried => all.carried = Some(replies.next::<answers::Carried>(step)?),
                Kind::Folded => all.folded = Some(replies.next::<answers::Folded>(step)?),
                Kind::EvidenceCounted => {
                    all.evidence = Some(replies.next::<answers::EvidenceCounted>(step)?)
                }
                Kind::WaitingCarried => {
                    all.moved = Some(replies.next::<answers::WaitingCarried>(step)?)
                }
                Kind::RetentionRead => {
                    all.retention = Some(replies.next::<answers::RetentionRead>(step)?)
                }
                Kind::Truncated => replies.next::<answers::Truncated>(step)?,
                Kind::Marked => replies.next::<answers::Marked>(step)?,
                // A reply that the plan would not verify is a fault.
                _ => replies.next::<answers::Locked>(step)?,
            }
        }
        Ok(all)
    }
}
