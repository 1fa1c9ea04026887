//! What a prune does with a slot, as a value.

use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use super::outcome::{PruneOutcome, held_by_waiting};
use super::request::{Prune, Victim};
use crate::damage::Miscount;
use crate::fault::Fault;
use crate::job::{TerminalSurvey, WaitingJobs};
use crate::locks::TableLock;
use crate::operation::Ask;
use crate::operation::books::{balance, counted, sum};
use crate::ring::retention::StoredRetention;
use crate::ring::{Ring, RingView, Segment, Slot};
use crate::rules::Cutoff;
use crate::step::Step;
use crate::step::ask::{
    CarryForward, CarryWaiting, CountEvidence, FoldRollup, LockRing, MarkPruned, ReadRetention,
    Truncate,
};

/// The decisions of one prune: its lock order, carry set, rollup split and re-appended deltas.
///
/// A plan holds predicates and totals, so its size does not grow with the slot. [`Prune`] executes
/// its [`flushes`](Self::flushes), and commits only if the database reports the same totals.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PrunePlan {
    prune: Prune,
    victim: Victim,
    carry: Option<CarrySet>,
    rollup: RollupSplit,
    waiting: Option<WaitingJobs>,
    miscounts: Vec<Miscount>,
}

/// The failures that a prune copies, with their bodies, so that they stay retryable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct CarrySet {
    /// Failures at or after this instant are carried.
    pub cutoff: Cutoff,
    /// The pruned slot.
    pub from: Slot,
    /// The open segment. Failures of a queue that keeps dead letters go to the dead letters instead.
    pub to: Segment,
    /// The expected number of rows.
    pub rows: i64,
}

/// The jobs that a prune drops and adds to the permanent counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct RollupSplit {
    /// Completed and cancelled jobs.
    pub completed: i64,
    /// Failures past the retention floor.
    pub failed: i64,
}

/// The counter deltas that a prune appends for carried rows, whose counters it truncates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DeltaAppend {
    /// The segment that receives the rows.
    pub to: Segment,
    /// The sum of the deltas.
    pub failed: i64,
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
}

/// The replies to one of a plan's flushes. A field is `None` if the flush has no such step.
#[derive(Default)]
pub(super) struct Reported {
    /// The rows inserted, and the sum of their deltas.
    pub(super) carried: Option<(i64, i64)>,
    /// Completed or cancelled jobs, and failed jobs.
    pub(super) folded: Option<(i64, i64)>,
    pub(super) evidence: Option<i64>,
    /// The waiting jobs moved, and the position of a job that prevented the move.
    pub(super) moved: Option<(i64, Option<i64>)>,
    pub(super) retention: Option<StoredRetention>,
}

impl PrunePlan {
    /// Plans `prune`, given the ring, a survey of the chosen slot's history, and that slot's waiting
    /// jobs. No job of the slot may be running. The lease and claim rings have an empty survey.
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
        let mut prune = prune.clone();
        prune.adopt(ring, None);
        let victim = prune.choose(ring)?;
        let slot = victim.segment.slot;
        prune.may_move(slot, waiting)?;
        check_survey(slot, survey, waiting)?;
        let completed = sum("terminal rows of a slot", survey.other, survey.compact)?;
        let retained = match prune.ring {
            Ring::Queue => survey.kept,
            Ring::DeadLetter | Ring::Lease | Ring::Claim => survey.carried,
        };
        if retained > 0 {
            return Err(PruneOutcome::Retained { slot, jobs: retained }.into());
        }
        let rows = survey.carried;
        if victim.cutoff.is_none() {
            balance("failures to carry without a floor", 0, rows)?;
        }
        let carry =
            victim.cutoff.map(|cutoff| CarrySet { cutoff, from: slot, to: victim.to, rows });
        Ok(Self {
            prune,
            victim,
            carry: carry.filter(|_| rows > 0),
            rollup: RollupSplit { completed, failed: survey.failed },
            waiting: waiting.cloned(),
            miscounts: survey.miscounts.clone(),
        })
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

    /// The failures that are carried, if there are any.
    #[must_use]
    pub const fn carry(&self) -> Option<CarrySet> {
        self.carry
    }

    /// What is added to the permanent counts.
    #[must_use]
    pub const fn rollup(&self) -> RollupSplit {
        self.rollup
    }

    /// The deltas that are appended again, if any rows are carried.
    #[must_use]
    pub fn deltas(&self) -> Option<DeltaAppend> {
        self.carry.map(|carry| DeltaAppend { to: carry.to, failed: carry.rows })
    }

    /// The number of waiting jobs that move to the open segment.
    #[must_use]
    pub fn waiting(&self) -> i64 {
        self.waiting.as_ref().map_or(0, |waiting| waiting.jobs)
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

    /// The steps that lock the slot for the survey, followed by those of the [`flushes`](Self::flushes).
    #[must_use]
    pub fn steps(&self) -> Vec<Step> {
        let (ring, locks) = (LockRing { ring: self.ring() }, self.prune.locks(self.segment().slot));
        let held = if self.prune.has_history() {
            steps((ring, locks.slot, locks.writers))
        } else {
            steps((ring, locks.slot, locks.everyone))
        };
        held.into_iter().chain(self.flushes().into_iter().flatten()).collect()
    }

    /// The steps after the survey, grouped by round trip. The last group commits.
    #[must_use]
    pub fn flushes(&self) -> Vec<Vec<Step>> {
        let Victim { segment: Segment { slot, .. }, to, cutoff } = self.victim;
        let (ring, locks, mut flushes) = (self.ring(), self.prune.locks(slot), Vec::new());
        if self.prune.has_history() {
            let carry = self.carry.map(|CarrySet { cutoff, from, to, .. }| CarryForward {
                from,
                to,
                cutoff,
            });
            // Claims go on until the exclusive lock. The last recount finds them all; the others
            // avoid a futile copy, and explain totals that differ from the plan.
            let recount = || self.waiting.as_ref().map(|_| CountEvidence { slot });
            flushes.push(steps((carry, FoldRollup { slot, cutoff }, recount())));
            if self.waiting.is_some() {
                flushes.push(steps((CarryWaiting { from: slot, to }, recount())));
            }
            if self.prune.uses_stored && self.expired() > 0 {
                flushes.push(steps((locks.retention, ReadRetention)));
            }
            flushes.push(steps((locks.everyone, recount())));
        }
        flushes.push(steps((Truncate { ring, slot }, MarkPruned { ring, slot })));
        flushes
    }

    /// The jobs that a longer retention would have kept.
    const fn expired(&self) -> i64 {
        match self.ring() {
            Ring::DeadLetter => self.rollup.failed + self.rollup.completed,
            Ring::Queue | Ring::Lease | Ring::Claim => self.rollup.failed,
        }
    }

    fn carried(&self) -> i64 {
        self.carry.map_or(0, |carry| carry.rows)
    }

    /// Compares the replies to one flush with the plan.
    pub(super) fn verify(&self, reported: &Reported) -> Result<(), NoPlan> {
        let (slot, floor) = (self.segment().slot, self.prune.floor);
        if let Some((rows, deltas)) = reported.carried {
            balance("rows carried, of those surveyed", self.carried(), rows)?;
            let planned = self.deltas().map_or(0, |deltas| deltas.failed);
            balance("deltas of the rows carried", planned, deltas)?;
        }
        if let Some((completed, failed)) = reported.folded {
            balance("failures folded, of those surveyed", self.rollup.failed, failed)?;
            balance("other rows folded, of those surveyed", self.rollup.completed, completed)?;
        }
        if reported.retention.is_some_and(|stored| stored.floor(self.ring(), floor) != floor) {
            return Err(PruneOutcome::Retained { slot, jobs: self.expired() }.into());
        }
        match reported.moved {
            Some((_, Some(position))) => Err(held_by_waiting(slot, position).into()),
            Some((rows, None)) => {
                Ok(balance("waiting jobs carried, of those counted", self.waiting(), rows)?)
            }
            None => Ok(()),
        }
    }

    /// The prune's outcome once the plan has committed.
    pub(super) fn into_outcome(self) -> PruneOutcome {
        let Segment { slot, generation } = self.segment();
        PruneOutcome::Pruned {
            slot,
            generation,
            carried_failed_rows: self.carried(),
            carried_waiting: self.waiting(),
            folded_failed: self.rollup.failed,
            folded_other: self.rollup.completed,
            miscounts: self.miscounts,
        }
    }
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
        match self.carry {
            Some(CarrySet { cutoff, to, rows, .. }) => {
                writeln!(f, "  carry:   {rows} failed to {to}, {cutoff}")?
            }
            None => writeln!(f, "  carry:   none")?,
        }
        if let Some(waiting) = &self.waiting {
            writeln!(f, "  move:    {} waiting to {}", waiting.jobs, self.victim.to)?;
        }
        let RollupSplit { completed, failed } = self.rollup;
        writeln!(f, "  rollup:  {completed} completed or cancelled, {failed} failed")?;
        match self.deltas() {
            Some(DeltaAppend { to, failed }) => writeln!(f, "  deltas:  +{failed} failed in {to}")?,
            None => writeln!(f, "  deltas:  none")?,
        }
        for (index, lock) in self.locks().iter().enumerate() {
            writeln!(f, "  {:9}{lock}", if index == 0 { "locks:" } else { "" })?;
        }
        Ok(())
    }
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
        }
    }
}

impl core::error::Error for NoPlan {}
