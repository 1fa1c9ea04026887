//! Reads the facts from which a prune's plan is decided.
//!
//! Gates are probed before any lock on a child, so that a slot in use costs nobody anything. A slot with history is probed
//! again once writers are locked out, and that result holds until COMMIT: no row can come, and evidence and closures only
//! grow. The ages of dead letters are read under that lock too, because a flush that had looked up the slot before it was
//! sealed may add a failure late.

use alloc::vec::Vec;

use super::needs::Related;
use super::outcome::{PruneOutcome, free, held_by_waiting};
use super::request::{Prune, Victim};
use crate::ids::{LaneId, ReceiptId};
use crate::job::{TerminalSurvey, WaitingJobs};
use crate::operation::books::counted;
use crate::operation::{End, Ended, Stop, Transaction};
use crate::ring::gates::{Gates, Held, WholeRing};
use crate::ring::{Ring, RingView, Slot};
use crate::step::ask::{
    CountClaims, CountDeadLetters, FenceOpenReceipts, FindOpenReceipts, MeasureWaste, SurveyNeeds,
    SurveyTerminal,
};

/// What a prune knows about its slot. A fact that cannot affect the plan is not read, and keeps its default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SlotFacts {
    /// The gates that are held, each with its witness.
    pub held: Vec<Held>,
    /// The finished jobs.
    pub survey: TerminalSurvey,
    /// The expired failures that have relatives, and those relatives.
    pub related: Vec<Related>,
    /// The waiting jobs, if the prune may move them.
    pub waiting: Option<WaitingJobs>,
    /// The open receipts, if all of them can be carried.
    pub receipts: Vec<ReceiptId>,
    /// The rows of evidence of a queue slot, or the claims of a claim slot. Every claim adds one.
    pub claims: i64,
    /// Present if any of the slot's jobs belong among the dead letters.
    pub dead_letters: Option<DeadLetters>,
    /// The size of the open slot, and that of its dead rows.
    pub open_bytes: Option<(i64, i64)>,
}

/// The dead letters as a destination.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeadLetters {
    /// Their ring.
    pub ring: RingView,
    /// The lanes whose queues keep dead letters, each with its number of failures inside the floor.
    pub lanes: Vec<(LaneId, i64)>,
}

impl SlotFacts {
    /// Fails if a waiting job has been claimed since the survey. Its copy would run again, and the survey and the fold may
    /// have missed its outcome.
    pub(super) fn check_unclaimed(
        &self,
        slot: Slot,
        evidence: Option<i64>,
    ) -> Result<(), PruneOutcome> {
        match (&self.waiting, evidence) {
            (Some(jobs), Some(rows)) if rows != self.claims => {
                Err(held_by_waiting(slot, jobs.position.0))
            }
            _ => Ok(()),
        }
    }
}

impl Prune {
    /// Locks the slot and reads its facts. Ends the prune early if the slot is in use.
    pub(super) async fn lock_and_survey(
        &self,
        tx: &mut impl Transaction,
        victim: Victim,
    ) -> Ended<SlotFacts, PruneOutcome> {
        let slot = victim.segment.slot;
        let (locks, mut facts) = (self.locks(slot), SlotFacts::default());
        let gates = || Gates(self.gates(slot));
        match self.ring {
            Ring::Queue | Ring::DeadLetter => {
                let (_, sample, held) = tx.ask((locks.slot, self.sample(slot), gates())).await?;
                self.may_move(slot, sample.flatten().as_ref()).map_err(End::With)?;
                free(slot, &held).map_err(End::With)?;

                let backlog = (self.count_evidence(slot), self.measure(slot));
                let survey =
                    (SurveyTerminal { slot, cutoff: victim.cutoff }, self.count_evidence(slot));
                let (_, (evidence, waiting), held, (survey, recount)) =
                    tx.ask((locks.writers, backlog, gates(), survey)).await?;
                free(slot, &held).map_err(End::With)?;
                (facts.survey, facts.waiting) = (survey, waiting.flatten());
                facts.claims = evidence.unwrap_or_default();
                facts.check_unclaimed(slot, recount).map_err(End::With)?;
                self.read_destinations(tx, victim, &mut facts).await?;
            }
            Ring::Lease => ((), facts.held) = tx.ask((locks.slot, gates())).await?,
            Ring::Claim => {
                ((), facts.claims, facts.held) =
                    tx.ask((locks.slot, CountClaims { slot }, gates())).await?;
                counted("claims", facts.claims)?;
                if self.wants_receipts(&facts) {
                    // The fences keep the receipts open until COMMIT.
                    facts.receipts = tx.ask(FenceOpenReceipts { slot }).await?;
                }
            }
        }
        Ok(facts)
    }

    /// Reads the same facts without locks, for a preview.
    pub(super) async fn observe(
        &self,
        tx: &mut impl Transaction,
        victim: Victim,
    ) -> Result<SlotFacts, Stop> {
        let (slot, cutoff) = (victim.segment.slot, victim.cutoff);
        let survey = self.has_history().then_some(SurveyTerminal { slot, cutoff });
        let (waiting, held, survey) =
            tx.ask((self.measure(slot), Gates(self.gates(slot)), survey)).await?;
        let (waiting, survey) = (waiting.flatten(), survey.unwrap_or_default());
        let mut facts = SlotFacts { held, survey, waiting, ..SlotFacts::default() };
        if self.wants_receipts(&facts) {
            facts.receipts = tx.ask(FindOpenReceipts { slot }).await?;
        } else if facts.held.is_empty() {
            self.read_destinations(tx, victim, &mut facts).await?;
        }
        Ok(facts)
    }

    fn wants_receipts(&self, facts: &SlotFacts) -> bool {
        self.takes_receipts && !facts.held.is_empty()
    }

    /// Reads where the surveyed jobs can go. Sends nothing if the prune can only drop them.
    ///
    /// Needs are read once and not locked. One that commits later finds its failure pruned, as if it had followed the prune.
    async fn read_destinations(
        &self,
        tx: &mut impl Transaction,
        victim: Victim,
        facts: &mut SlotFacts,
    ) -> Result<(), Stop> {
        let carries = self.ring == Ring::Queue && facts.survey.carried > 0;
        let count = |cutoff| CountDeadLetters { slot: victim.segment.slot, cutoff };
        let count = victim.cutoff.filter(|_| carries).map(count);
        let is_budgeted = self.has_budget && facts.waiting.is_some();
        let waste = is_budgeted.then_some(MeasureWaste { slot: victim.to.slot });
        let needs = SurveyNeeds { slot: victim.segment.slot, cutoff: victim.cutoff };
        let stays = self.ring == Ring::DeadLetter && facts.survey.carried > 0;
        let needs = (facts.survey.failed > 0 && !stays).then_some(needs);
        let (lanes, related, open_bytes) = tx.ask((count, needs, waste)).await?;
        (facts.related, facts.open_bytes) = (related.unwrap_or_default(), open_bytes);

        let lanes = lanes.unwrap_or_default();
        if !lanes.is_empty() || (self.keeps_completed && facts.survey.kept > 0) {
            let ring = tx.ask(WholeRing(Ring::DeadLetter)).await?;
            facts.dead_letters = Some(DeadLetters { ring, lanes });
        }
        Ok(())
    }
}
