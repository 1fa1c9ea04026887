//! Explains what a prune would do now, without doing it.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::plan::PrunePlan;
use super::request::Prune;
use crate::job::{TerminalSurvey, WaitingJobs};
use crate::operation::walk::walk;
use crate::operation::{Ended, Operation, Stop, Transaction};
use crate::reply::Reply;
use crate::ring::RingView;
use crate::ring::gates::{Gates, WholeRing};
use crate::ring::retention::StoredRetention;
use crate::step::ask::SurveyTerminal;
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
    explain_moving(prune, seen, None)
}

fn explain_moving(prune: Prune, seen: &Observed, waiting: Option<&WaitingJobs>) -> String {
    walk(
        prune,
        |step| seen.answer(step, waiting),
        |ended| match ended {
            Ok(outcome) => outcome.to_string(),
            Err(refusal) => refusal.to_string(),
        },
    )
}

impl Observed {
    /// Answers a step of a prune as a database would that stays as it was seen. Any other step gets
    /// `Locked`, which no operation takes for anything but a lock.
    fn answer(&self, step: &Step, waiting: Option<&WaitingJobs>) -> Reply {
        let found = &self.survey;
        if let Step::ObserveRing { .. } = step {
            Reply::RingObserved(self.view.clone())
        } else if let Step::Probe { gate } = step {
            let held = self.held.iter().find(|(held, _)| held == gate);
            Reply::Probed { held_by: held.map(|(_, witness)| *witness) }
        } else if let Step::CountClaims { .. } = step {
            Reply::ClaimsCounted { claims: 0 }
        } else if let Step::SurveyTerminal { .. } = step {
            Reply::Surveyed(found.clone())
        } else if let Step::CarryForward { .. } = step {
            Reply::Carried { rows: found.carried, deltas: found.carried }
        } else if let Step::MeasureWaiting { .. } | Step::MeasureBacklog { .. } = step {
            Reply::WaitingMeasured(waiting.cloned())
        } else if let Step::CountEvidence { .. } = step {
            Reply::EvidenceCounted { rows: 0 }
        } else if let Step::CarryWaiting { .. } = step {
            let rows = waiting.map_or(0, |waiting| waiting.jobs);
            Reply::WaitingCarried { rows, passed_over: None }
        } else if let Step::FoldRollup { .. } = step {
            let other = found.other.saturating_add(found.compact);
            Reply::Folded { other, failed: found.failed }
        } else if let Step::ReadRetention = step {
            // `preview` has put it into the prune's floor.
            Reply::RetentionRead(StoredRetention::default())
        } else if let Step::Truncate { .. } = step {
            Reply::Truncated
        } else if let Step::MarkPruned { .. } = step {
            Reply::Marked
        } else {
            Reply::Locked
        }
    }
}

/// Observes what a prune would, takes no lock, and gives the plan as text.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ExplainPrune {
    prune: Prune,
}

impl ExplainPrune {
    /// Explains `prune`.
    #[must_use]
    pub const fn new(prune: Prune) -> Self {
        Self { prune }
    }
}

impl Operation for ExplainPrune {
    type Outcome = String;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<String> {
        Ok(preview(self.prune, tx).await?.steps)
    }
}

/// Like [`ExplainPrune`], and also returns the plan as a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PreviewPrune {
    prune: Prune,
}

/// What a prune would do now. It leaves out the carry of open receipts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct PrunePreview {
    /// The plan, or `None` if the slot would stay. The last line of `steps` then says why.
    pub plan: Option<PrunePlan>,
    /// Every step of the transaction and its outcome, as [`explain`] formats them.
    pub steps: String,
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
        Ok(preview(self.prune, tx).await?)
    }
}

async fn preview(mut prune: Prune, tx: &mut impl Transaction) -> Result<PrunePreview, Stop> {
    let (view, stored) = tx.ask((WholeRing(prune.ring), prune.read_stored())).await?;
    prune.adopt(&view, stored);
    let (waiting, held, survey) = match prune.choose(&view) {
        Ok(victim) => {
            let (slot, cutoff) = (victim.segment.slot, victim.cutoff);
            let survey = prune.has_history().then_some(SurveyTerminal { slot, cutoff });
            tx.last((prune.measure(slot), Gates(prune.gates(slot)), survey)).await?
        }
        Err(_outcome) => (None, Vec::new(), None),
    };
    let (waiting, survey) = (waiting.flatten(), survey.unwrap_or_default());
    let plan = PrunePlan::decide(&prune, &view, &survey, waiting.as_ref());
    let plan = plan.ok().filter(|_| held.is_empty());
    let steps = explain_moving(prune, &Observed { view, held, survey }, waiting.as_ref());
    Ok(PrunePreview { plan, steps })
}
