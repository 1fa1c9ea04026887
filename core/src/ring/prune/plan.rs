//! What a prune does with a slot, as a value.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use core::fmt;

use super::contents::SlotContents;
use super::needs::{self, Verdict};
use super::outcome::{PruneOutcome, free, held_by_waiting};
use super::request::{Prune, Victim};
use super::run::PruneRun;
use super::survey::SlotFacts;
use super::transfer::{Cargo, Transfer};
use crate::fault::Fault;
use crate::ids::JobId;
use crate::job::{TerminalSurvey, WaitingJobs};
use crate::locks::TableLock;
use crate::operation::Ask;
use crate::operation::books::{balance, counted, len, sum};
use crate::ring::gates::{Gates, WholeRing};
use crate::ring::keep::KeepCompleted;
use crate::ring::waste::Waste;
use crate::ring::{Ring, RingView, Segment, Slot};
use crate::rules::{Cutoff, is_retained};
use crate::step::Step;
use crate::step::ask::{
    CarryFailures, CarryNeeded, CarryReceipts, CarryWaiting, CountClaims, CountEvidence,
    FoldDropped, FoldRollup, LockRing, MarkPruned, ReadRetention, Truncate,
};

/// The decisions of one prune: its lock order, the rows that survive and where they go, its rollup split and its
/// re-appended deltas.
///
/// A plan holds predicates and totals, and names only the expired failures that other jobs are related to. [`Prune`]
/// executes its [`flushes`](Self::flushes), and commits only if the database reports the same totals.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PrunePlan {
    pub(super) prune: Prune,
    pub(super) facts: SlotFacts,
    victim: Victim,
    pub(super) verdict: Verdict,
    transfers: Vec<Transfer>,
    carry: Option<CarrySet>,
    rollup: RollupSplit,
}

/// The failures inside the floor, which a prune copies, with their bodies, so that they stay retryable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct CarrySet {
    /// Failures at or after this instant are carried.
    pub cutoff: Cutoff,
    /// The pruned slot.
    pub from: Slot,
    /// The open segment that receives them: that of the dead letters if they all go there.
    pub to: Segment,
    /// The expected number of rows.
    pub rows: i64,
    /// How many of them go to the dead letters instead of `to`. [`PrunePlan::transfers`] names that segment.
    pub elsewhere: i64,
}

/// The jobs that a prune drops and adds to the permanent counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct RollupSplit {
    /// Completed and cancelled jobs.
    pub completed: i64,
    /// Failures past the retention floor that no repair needs.
    pub failed: i64,
}

/// The counter deltas that a prune appends for carried rows, whose counters it truncates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DeltaAppend {
    /// The open segment, as in [`CarrySet::to`]. Each delta goes where its rows go.
    pub to: Segment,
    /// The sum of the deltas, for failures inside the floor and needed ones.
    pub failed: i64,
    /// The part of that sum that goes to the dead letters instead of `to`.
    pub elsewhere: i64,
}

/// A lock that a prune holds until it commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum PruneLock {
    /// The ring's cursor, which excludes rotation and other prunes.
    Ring(Ring),
    /// The slot's row.
    Slot(Slot),
    /// A table or one of its partitions.
    Table(TableLock),
}

/// Why a slot cannot be pruned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum NoPlan {
    /// The prune ends with this outcome and changes nothing.
    Skip(PruneOutcome),
    /// The database's counts contradict each other.
    Fault(Fault),
    /// Like `Skip`, because the open slot has too many dead rows to risk a move of waiting jobs.
    OverBudget(PruneOutcome, Waste),
}

impl PrunePlan {
    /// Plans `prune`, given the ring, a survey of the chosen slot's history, and that slot's waiting
    /// jobs. No job of the slot may be running. The lease and claim rings have an empty survey.
    /// The plan assumes that no queue keeps dead letters and that no repair needs a failure: see [`PrunePlan::for_slot`].
    ///
    /// # Errors
    /// No such slot is sealed, it holds jobs that can be neither dropped nor carried, or the survey
    /// is inconsistent.
    pub fn decide(
        prune: &Prune,
        ring: &RingView,
        survey: &TerminalSurvey,
        waiting: Option<&WaitingJobs>,
    ) -> Result<Self, NoPlan> {
        Self::of(prune, ring, &SlotContents::new(survey.clone()).with_waiting(waiting.cloned()).0)
    }

    /// Plans `prune` as the leader does, given the ring and the contents of the chosen slot.
    ///
    /// # Errors
    /// As for [`PrunePlan::decide`], or `ring` is not the ring of the prune.
    pub fn for_slot(prune: &Prune, ring: &RingView, slot: &SlotContents) -> Result<Self, NoPlan> {
        if ring.ring != prune.ring {
            let step = format!("a prune of the {} ring", prune.ring);
            return Err(
                Fault::UnexpectedReply { step, reply: format!("the {} ring", ring.ring) }.into()
            );
        }
        PruneRun::new(prune.clone()).decide(ring, &slot.0)
    }

    pub(super) fn of(prune: &Prune, ring: &RingView, facts: &SlotFacts) -> Result<Self, NoPlan> {
        let mut prune = prune.clone();
        prune.adopt(ring, None);
        let victim = prune.choose(ring)?;
        let (slot, survey, waiting) = (victim.segment.slot, &facts.survey, facts.waiting.as_ref());
        prune.may_move(slot, waiting)?;
        if facts.receipts.is_empty() {
            free(slot, &facts.held)?;
        }
        check_survey(slot, survey, waiting)?;
        let retained = match prune.ring {
            Ring::Queue if prune.keeps_completed && facts.dead_letters.is_some() => 0,
            Ring::Queue => survey.kept,
            Ring::DeadLetter | Ring::Lease | Ring::Claim => survey.carried,
        };
        if retained > 0 {
            return Err(PruneOutcome::Retained { slot, jobs: retained }.into());
        }
        let completed = survey.other + survey.compact - survey.kept;
        if completed > 0 && !prune.may_drop_completed(victim.segment) {
            return Err(PruneOutcome::Retained { slot, jobs: completed }.into());
        }
        let waste = facts.open_bytes.map(|(all, dead)| Waste::of(all, dead));
        if let Some((jobs, waste)) = waiting.zip(waste.filter(|waste| waste.is_over_budget())) {
            return Err(NoPlan::OverBudget(held_by_waiting(slot, jobs.position.0), waste));
        }
        if victim.cutoff.is_none() {
            balance("failures to carry without a floor", 0, survey.carried)?;
        }
        let is_recent = |of, at| is_retained(at, prune.floor_in(of).cutoff(ring.now));
        let verdict = needs::decide(&facts.related, slot, is_recent);
        let transfers = route(prune.ring, victim, facts, verdict.rows)?;
        let rollup = RollupSplit { completed, failed: survey.failed - verdict.rows };
        counted("failures that no repair needs", rollup.failed)?;
        let recent = summarize(transfers.iter().filter(|of| of.cargo == Cargo::Failed));
        let carry =
            victim.cutoff.zip(recent).map(|(cutoff, DeltaAppend { to, failed, elsewhere })| {
                CarrySet { cutoff, from: slot, to, rows: failed, elsewhere }
            });
        Ok(Self { prune, facts: facts.clone(), victim, verdict, transfers, carry, rollup })
    }

    /// The ring.
    #[must_use]
    pub const fn ring(&self) -> Ring {
        self.prune.ring
    }

    /// The segment that is truncated.
    #[must_use]
    pub const fn segment(&self) -> Segment {
        self.victim.segment
    }

    /// Everything that survives the prune, in the order in which it is copied. No transfer is empty.
    #[must_use]
    pub fn transfers(&self) -> &[Transfer] {
        &self.transfers
    }

    pub(super) fn transfer(&self, cargo: Cargo, to_ring: Ring) -> Option<Transfer> {
        self.transfers.iter().copied().find(|of| (of.cargo, of.to_ring) == (cargo, to_ring))
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = &Transfer> + Clone {
        self.transfers.iter().filter(|of| matches!(of.cargo, Cargo::Failed | Cargo::Needed))
    }

    /// The failures inside the floor, if there are any.
    #[must_use]
    pub const fn carry(&self) -> Option<CarrySet> {
        self.carry
    }

    /// The failures past the floor that are carried because a repair needs them.
    #[must_use]
    pub fn needed(&self) -> &[JobId] {
        &self.verdict.needed
    }

    /// What is added to the permanent counts.
    #[must_use]
    pub const fn rollup(&self) -> RollupSplit {
        self.rollup
    }

    /// The deltas that are appended again, if any rows are carried.
    #[must_use]
    pub fn deltas(&self) -> Option<DeltaAppend> {
        summarize(self.failures())
    }

    /// The number of waiting jobs that move to the open segment.
    #[must_use]
    pub fn waiting(&self) -> i64 {
        self.facts.waiting.as_ref().map_or(0, |waiting| waiting.jobs)
    }

    /// The locks on the ring, the slot and the tables, in order, including those before the survey.
    #[must_use]
    pub fn locks(&self) -> Vec<PruneLock> {
        let of_step = |step: Step| match step {
            Step::LockRing { ring } => vec![PruneLock::Ring(ring)],
            Step::LockSlot { slot, .. } => vec![PruneLock::Slot(slot)],
            other => other.table_locks().into_iter().map(PruneLock::Table).collect(),
        };
        self.steps().into_iter().flat_map(of_step).collect()
    }

    /// The steps of a transaction that is repeated before the [`steps`](Self::steps) until all [`Cargo::Completed`]
    /// has moved. Empty if the plan has none.
    #[must_use]
    pub fn preparation(&self) -> Vec<Step> {
        let piece = KeepCompleted { slot: self.segment().slot }.steps();
        let kept = self.transfer(Cargo::Completed, Ring::DeadLetter);
        steps(kept.map(|kept| (piece, WholeRing(kept.to_ring))))
    }

    /// The steps that lock the slot for the survey, followed by those of the [`flushes`](Self::flushes).
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        let (ring, locks) = (LockRing { ring: self.ring() }, self.prune.locks(self.segment().slot));
        let held = steps((ring, locks.slot, self.prune.has_history().then_some(locks.writers)));
        held.into_iter().chain(self.flushes().into_iter().flatten()).collect()
    }

    /// The steps after the survey, grouped by round trip. The last group commits.
    #[must_use]
    pub fn flushes(&self) -> Vec<Vec<Step>> {
        let Victim { segment: Segment { slot, .. }, to, .. } = self.victim;
        let (ring, locks, mut flushes) = (self.ring(), self.prune.locks(slot), Vec::new());
        // Claims go on until the exclusive lock. The last recount finds them all; the others
        // avoid a futile copy, and explain totals that differ from the plan.
        let recount = || self.facts.waiting.as_ref().map(|_| CountEvidence { slot });
        if self.transfers.iter().any(|transfer| transfer.cargo != Cargo::Completed) {
            flushes.push(steps(locks.trial));
        }
        match ring {
            Ring::Queue | Ring::DeadLetter => {
                flushes
                    .push([steps(self.carries()), self.split_expired(), steps(recount())].concat());
                if self.facts.waiting.is_some() {
                    flushes.push(steps((CarryWaiting { from: slot, to }, recount())));
                }
                if self.prune.uses_stored && self.expired() > 0 {
                    flushes.push(steps((locks.retention, ReadRetention)));
                }
                flushes.push(steps((locks.everyone, recount())));
            }
            Ring::Lease => flushes.push(steps((locks.everyone, Gates(self.prune.gates(slot))))),
            Ring::Claim => {
                let receipts = self.facts.receipts.clone();
                if !receipts.is_empty() {
                    flushes.push(steps(CarryReceipts { from: slot, to: to.slot, receipts }));
                }
                flushes.push(steps((locks.everyone, CountClaims { slot })));
            }
        }
        flushes.push(steps((Truncate { ring, slot }, MarkPruned { ring, slot })));
        flushes
    }

    /// One carry for each destination of failures. The steps name the lanes, so a queue whose setting changes now cannot
    /// change the totals.
    fn carries(&self) -> Vec<(CarryFailures, Option<WholeRing>)> {
        let Some(CarrySet { cutoff, from, .. }) = self.carry() else { return Vec::new() };
        let lanes = self.facts.dead_letters.iter().flat_map(|dead| &dead.lanes);
        let carry = |&Transfer { to_ring, to, .. }: &Transfer| {
            let lanes = lanes.clone().map(|(lane, _)| *lane).collect();
            let is_dead = to_ring == Ring::DeadLetter;
            let carry = CarryFailures { from, to, cutoff, lanes, except: !is_dead };
            (carry, is_dead.then_some(WholeRing(to_ring)))
        };
        self.transfers.iter().filter(|of| of.cargo == Cargo::Failed).map(carry).collect()
    }

    /// Carries the needed failures and folds the remaining jobs. The steps name those failures, so a need that begins or ends
    /// now cannot change the totals.
    fn split_expired(&self) -> Vec<Step> {
        let Victim { segment: Segment { slot, .. }, to, cutoff } = self.victim;
        let needed = self.verdict.needed.clone();
        if needed.is_empty() {
            return steps(FoldRollup { slot, cutoff });
        }
        let carry = CarryNeeded { from: slot, to, cutoff, jobs: needed.clone() };
        steps((carry, FoldDropped { slot, cutoff, needed }))
    }

    /// The jobs that a longer retention would have kept.
    pub(super) const fn expired(&self) -> i64 {
        match self.ring() {
            Ring::DeadLetter => self.rollup.failed + self.rollup.completed,
            Ring::Queue | Ring::Lease | Ring::Claim => self.rollup.failed,
        }
    }

    /// The prune's outcome once the plan has committed.
    pub(super) fn into_outcome(self) -> PruneOutcome {
        let Segment { slot, generation } = self.segment();
        PruneOutcome::Pruned {
            slot,
            generation,
            carried_failed_rows: self.failures().map(|of| of.rows).sum(),
            carried_waiting: self.waiting(),
            folded_failed: self.rollup.failed,
            folded_other: self.rollup.completed,
            miscounts: self.facts.survey.miscounts,
        }
    }
}

/// Decides where each kind of surviving row goes.
fn route(
    ring: Ring,
    victim: Victim,
    facts: &SlotFacts,
    needed: i64,
) -> Result<Vec<Transfer>, Fault> {
    let mut transfers = Vec::new();
    let mut send = |cargo, rows, (to_ring, to)| {
        let transfer = Transfer { cargo, from: victim.segment, to_ring, to, rows };
        transfers.extend((rows > 0).then_some(transfer));
        counted("rows to transfer", rows)
    };
    let (open, mut failures) = ((ring, victim.to), facts.survey.carried);
    if let Some(dead_letters) = &facts.dead_letters {
        let to = (Ring::DeadLetter, dead_letters.ring.current);
        let dead = dead_letters.lanes.iter().map(|(_, failures)| failures).sum();
        send(Cargo::Completed, facts.survey.kept, to)?;
        send(Cargo::Failed, dead, to)?;
        failures -= dead;
    }
    send(Cargo::Failed, failures, open)?;
    send(Cargo::Needed, needed, open)?;
    send(Cargo::Waiting, facts.waiting.as_ref().map_or(0, |waiting| waiting.jobs), open)?;
    send(Cargo::Receipts, len(&facts.receipts), open)?;
    Ok(transfers)
}

/// Adds up transfers of failures. [`route`] puts those that stay in their ring last.
fn summarize<'a>(failures: impl Iterator<Item = &'a Transfer> + Clone) -> Option<DeltaAppend> {
    let to = failures.clone().last()?.to;
    let elsewhere = failures.clone().filter(|of| of.to != to).map(|of| of.rows).sum();
    Some(DeltaAppend { to, failed: failures.map(|of| of.rows).sum(), elsewhere })
}

fn steps(question: impl Ask) -> Vec<Step> {
    let mut steps = Vec::new();
    question.ask(&mut steps);
    steps
}

/// Rejects impossible counts, and rows that can be neither dropped nor carried.
fn check_survey(
    slot: Slot,
    survey: &TerminalSurvey,
    waiting: Option<&WaitingJobs>,
) -> Result<(), NoPlan> {
    counted("failures inside the floor", survey.carried)?;
    counted("bodies missing", survey.bodies_missing)?;
    counted("failures past the floor", survey.failed)?;
    counted("other rows of retryable history", survey.other)?;
    counted("compact successes", survey.compact)?;
    counted("completed jobs to keep", survey.kept)?;
    let add = |total, rows| sum("terminal rows of a slot", total, rows);
    [survey.compact, survey.failed].into_iter().try_fold(survey.other, add)?;
    let faulty = |fault| Err(PruneOutcome::Faulty { slot, fault }.into());
    // The survey counts waiting jobs among the jobs that claims passed over.
    let passed_over = survey.passed_over - waiting.map_or(0, |waiting| waiting.jobs);
    if passed_over > 0 {
        return faulty(Fault::PassedOver { jobs: passed_over });
    }
    if survey.bodies_missing > 0 {
        return faulty(Fault::BodyMissing { rows: survey.bodies_missing });
    }
    Ok(())
}

impl fmt::Display for PrunePlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "prune {} of the {} ring", self.segment(), self.ring())?;
        let carried = self.transfers.iter().map(|transfer| match (transfer.cargo, self.carry()) {
            (Cargo::Failed, Some(carry)) => format!("{transfer}, {}", carry.cutoff),
            (Cargo::Needed, _) => format!("{transfer}: expired failures that a repair needs"),
            _ => transfer.to_string(),
        });
        list(f, "carry:", carried)?;
        let RollupSplit { completed, failed } = self.rollup;
        writeln!(f, "  rollup:  {completed} completed or cancelled, {failed} failed")?;
        let delta = |Transfer { cargo, to, rows, .. }: &Transfer| match cargo {
            Cargo::Completed => Some(format!("+{rows} completed in {to}")),
            Cargo::Failed | Cargo::Needed => Some(format!("+{rows} failed in {to}")),
            Cargo::Waiting | Cargo::Receipts => None,
        };
        list(f, "deltas:", self.transfers.iter().filter_map(delta))?;
        list(f, "locks:", self.locks().iter().map(ToString::to_string))
    }
}

/// Writes one item a line, with the title before the first.
fn list(
    f: &mut fmt::Formatter<'_>,
    title: &str,
    mut items: impl Iterator<Item = String>,
) -> fmt::Result {
    writeln!(f, "  {title:9}{}", items.next().as_deref().unwrap_or("none"))?;
    items.try_for_each(|item| writeln!(f, "  {:9}{item}", ""))
}

impl fmt::Display for PruneLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ring(ring) => write!(f, "{ring} ring"),
            Self::Slot(slot) => write!(f, "{slot}"),
            Self::Table(TableLock { relation, slot: Some(slot), mode }) => {
                write!(f, "{relation} of {slot}: {mode}")
            }
            Self::Table(TableLock { relation, slot: None, mode }) => {
                write!(f, "{relation}: {mode}")
            }
        }
    }
}

impl From<PruneOutcome> for NoPlan {
    fn from(outcome: PruneOutcome) -> Self {
        Self::Skip(outcome)
    }
}

impl From<Fault> for NoPlan {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl fmt::Display for NoPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Skip(outcome) => outcome.fmt(f),
            Self::Fault(fault) => fault.fmt(f),
            Self::OverBudget(outcome, waste) => write!(f, "{outcome}; {waste}"),
        }
    }
}

impl core::error::Error for NoPlan {}
