//! Explains what a prune would do now, without doing it.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::plan::{NoPlan, PrunePlan};
use super::request::Prune;
use super::survey::SlotFacts;
use super::transfer::Cargo;
use crate::job::TerminalSurvey;
use crate::operation::walk::walk;
use crate::operation::{Ended, Operation, Transaction};
use crate::reply::Reply;
use crate::ring::gates::WholeRing;
use crate::ring::retention::StoredRetention;
use crate::ring::waste::Waste;
use crate::ring::{Ring, RingView};
use crate::step::{Gate, Step};

/// Everything that a prune reads, observed without a lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Observed {
    /// The ring.
    pub view: RingView,
    /// The gates that were found held, each with its witness.
    pub held: Vec<(Gate, i64)>,
    /// The terminal rows of the slot; nothing for the lease and the claim ring.
    pub survey: TerminalSurvey,
}

/// The plan of `prune` in a database in the state `seen`: the operation itself is run against these
/// answers. One step a line, a line for each flush, the outcome last.
#[must_use]
pub fn explain(prune: Prune, seen: &Observed) -> String {
    let Observed { view, held, survey } = seen.clone();
    forecast(prune, &view, SlotFacts { held, survey, ..SlotFacts::default() }).steps
}

fn forecast(prune: Prune, view: &RingView, mut facts: SlotFacts) -> PrunePreview {
    let decided = PrunePlan::of(&prune, view, &facts);
    let (mut steps, mut over_budget) = (String::new(), None);
    if let Err(NoPlan::OverBudget(_, waste)) = decided {
        over_budget = Some(waste);
    }
    if let Ok(plan) = &decided
        && let Some(kept) = plan.transfer(Cargo::Completed, Ring::DeadLetter)
    {
        steps = format!("first move {kept}, repeating this transaction as needed\n");
        steps.extend(plan.preparation().iter().map(|step| format!("  {step}\n")));
        let other = plan.rollup().completed;
        facts.survey = TerminalSurvey { kept: 0, compact: 0, other, ..facts.survey };
    }
    let needed = decided.as_ref().map_or(0, |plan| plan.verdict.rows);
    steps += &walk(
        prune,
        |step| answer(step, view, &facts, needed),
        |ended| match (ended, &decided) {
            (Ok(_), Err(reason)) => reason.to_string(),
            (Ok(outcome), Ok(_)) => outcome.to_string(),
            (Err(refusal), _) => refusal.to_string(),
        },
    );
    PrunePreview { plan: decided.ok(), steps, over_budget }
}

/// Answers a step of a prune as a database would that stays as it was seen. Any other step gets
/// `Locked`, which no operation takes for anything but a lock.
fn answer(step: &Step, view: &RingView, facts: &SlotFacts, needed: i64) -> Reply {
    let SlotFacts { survey, waiting, dead_letters, .. } = facts;
    let dead_lanes = dead_letters.iter().flat_map(|dead| dead.lanes.iter().copied());
    match step {
        Step::ObserveRing { ring } => {
            let dead = dead_letters.as_ref().filter(|_| *ring == Ring::DeadLetter);
            Reply::RingObserved(dead.map_or(view, |dead| &dead.ring).clone())
        }
        Step::Probe { gate } => {
            let held = facts.held.iter().find(|(held, _)| held == gate);
            Reply::Probed { held_by: held.map(|(_, witness)| *witness) }
        }
        Step::CountClaims { .. } => Reply::ClaimsCounted { claims: facts.claims },
        Step::CountEvidence { .. } => Reply::EvidenceCounted { rows: facts.claims },
        Step::SurveyTerminal { .. } => Reply::Surveyed(survey.clone()),
        Step::SurveyNeeds { .. } => Reply::NeedsSurveyed(facts.related.clone()),
        Step::CountDeadLetters { .. } => Reply::FailuresCounted(dead_lanes.collect()),
        Step::MeasureWaiting { .. } | Step::MeasureBacklog { .. } => {
            Reply::WaitingMeasured(waiting.clone())
        }
        Step::MeasureWaste { .. } => {
            let (bytes, dead_bytes) = facts.open_bytes.unwrap_or_default();
            Reply::WasteMeasured { bytes, dead_bytes }
        }
        Step::CarryFailures { except, .. } => {
            let dead = dead_lanes.map(|(_, failures)| failures).sum();
            let rows = if *except { survey.carried - dead } else { dead };
            Reply::Carried { rows, deltas: rows }
        }
        Step::CarryNeeded { .. } => Reply::Carried { rows: needed, deltas: needed },
        Step::CarryWaiting { .. } => {
            let rows = waiting.as_ref().map_or(0, |waiting| waiting.jobs);
            Reply::WaitingCarried { rows, passed_over: None }
        }
        Step::FenceOpenReceipts { .. } | Step::CarryReceipts { .. } => {
            Reply::ReceiptsFound(facts.receipts.clone())
        }
        Step::FoldRollup { .. } | Step::FoldDropped { .. } => {
            Reply::Folded { other: survey.other + survey.compact, failed: survey.failed - needed }
        }
        // `PreviewPrune` has put it into the prune's floor.
        Step::ReadRetention => Reply::RetentionRead(StoredRetention::default()),
        Step::Truncate { .. } => Reply::Truncated,
        Step::MarkPruned { .. } => Reply::Marked,
        _ => Reply::Locked,
    }
}

/// Observes what a prune would, takes no lock, and returns the plan as a value and as text.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PreviewPrune {
    prune: Prune,
}

/// What a prune would do now, if no other session holds a lock that it needs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct PrunePreview {
    /// The plan, or `None` if the slot would stay. The last line of `steps` then says why.
    pub plan: Option<PrunePlan>,
    /// Every step of its transactions and the outcome, as [`explain`] formats them.
    pub steps: String,
    /// The dead rows that would keep it from moving waiting jobs.
    pub over_budget: Option<Waste>,
}

impl PreviewPrune {
    /// Previews `prune`.
    #[must_use]
    pub const fn new(prune: Prune) -> Self {
        Self { prune }
    }
}

impl Operation for PreviewPrune {
    type Outcome = PrunePreview;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<PrunePreview> {
        let mut prune = self.prune;
        let (view, stored) = tx.ask((WholeRing(prune.ring), prune.read_stored())).await?;
        prune.adopt(&view, stored);
        let facts = match prune.choose(&view) {
            Ok(victim) => prune.observe(tx, victim).await?,
            Err(_outcome) => SlotFacts::default(),
        };
        Ok(forecast(prune, &view, facts))
    }
}
