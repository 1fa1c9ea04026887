//! Applies a plan's steps to a slot, and finds the invariants that would not hold.

use std::collections::BTreeMap;

use awa_core::locks::{LockMode, Relation};
use awa_core::ops::{Cargo, DeltaAppend, PruneLock, PrunePlan, Transfer};
use awa_core::rules::Cutoff;
use awa_core::{Gate, JobId, JobState, Ring, Segment, Step};

use super::{Jobs, NOW, PLAIN, SealedSlot, Violations};

/// A plan in a form that mutants can change.
#[derive(Clone, Debug)]
pub(super) struct Planned {
    pub(super) preparation: Vec<Step>,
    pub(super) steps: Vec<Step>,
    /// The number of steps that are sent with COMMIT, so that their replies come too late to verify.
    pub(super) unverified: usize,
    pub(super) locks: Vec<PruneLock>,
    pub(super) transfers: Vec<Transfer>,
    pub(super) carried: i64,
    pub(super) waiting: i64,
    /// The segment that the carry set names, and the rows that it sends there.
    pub(super) carried_to: Option<(Segment, i64)>,
    pub(super) deltas: Option<DeltaAppend>,
    pub(super) completed: i64,
    pub(super) failed: i64,
}

impl Planned {
    pub(super) fn of(plan: &PrunePlan) -> Self {
        Self {
            preparation: plan.preparation(),
            steps: plan.steps(),
            unverified: plan.flushes().last().map_or(0, Vec::len),
            locks: plan.locks(),
            transfers: plan.transfers().to_vec(),
            carried: plan.carry().map_or(0, |carry| carry.rows),
            waiting: plan.waiting(),
            carried_to: plan.carry().map(|carry| (carry.to, carry.rows - carry.elsewhere)),
            deltas: plan.deltas(),
            completed: plan.rollup().completed,
            failed: plan.rollup().failed,
        }
    }
}

/// What a step does with some jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Copied(Cargo, Segment),
    Folded { as_failed: bool },
}

impl SealedSlot {
    pub(super) fn violations(&self, plan: &Planned) -> Violations {
        let mut found = Violations::default();
        let mut totals = BTreeMap::new();
        for &jobs in &self.jobs {
            let fates = self.fates(plan, jobs);
            let is_copied = fates.iter().any(|fate| matches!(fate, Fate::Copied(..)));
            found.require("EachJobInOnePlace", fates.len() == 1);
            let is_owed = self.is_retained(jobs) || jobs.is_kept();
            found.require("FailedInsideFloorSurvives", is_copied || !is_owed);
            let is_needed = self.needed_past_floor(jobs).is_some();
            found.require("NeededFailureSurvives", is_copied || !is_needed);
            for fate in fates {
                if let Fate::Copied(_, to) = fate {
                    found.require("DestinationIsCurrent", to == self.destination(jobs));
                }
                *totals.entry(fate).or_default() += jobs.count;
            }
        }
        let mut receipts = Vec::new();
        for step in &plan.steps {
            if let Step::CarryReceipts { from, to, receipts: carried } = step {
                found.require("DestinationIsCurrent", *to == self.ring.current.slot);
                receipts.extend(carried.iter().copied().filter(|_| *from == self.slot));
                totals.insert(
                    Fate::Copied(Cargo::Receipts, self.ring.current),
                    receipts.len() as i64,
                );
            }
        }
        found.require("EachJobInOnePlace", receipts == self.receipts);
        self.check_totals(plan, totals, &mut found);
        self.check_order(&plan.steps, &mut found);
        let verified = &plan.steps[..plan.steps.len().saturating_sub(plan.unverified)];
        self.check_rechecks(verified, &mut found);
        found.require("LocksInOrder", self.has_its_locks(plan));
        found
    }

    fn destination(&self, jobs: Jobs) -> Segment {
        let is_dead_letter =
            jobs.is_finished() && jobs.lane != PLAIN && self.needed_past_floor(jobs).is_none();
        if is_dead_letter { self.dead_letters.current } else { self.ring.current }
    }

    fn fates(&self, plan: &Planned, jobs: Jobs) -> Vec<Fate> {
        let keeps =
            |step: &Step| matches!(step, Step::MoveCompleted { from, .. } if *from == self.slot);
        if jobs.is_kept() && plan.preparation.iter().any(keeps) {
            return vec![Fate::Copied(Cargo::Completed, self.dead_letters.current)];
        }
        let is_inside = |cutoff: Cutoff| self.has_floor(jobs) && NOW.before(jobs.age) >= cutoff.0;
        let is_named = |ids: &[JobId]| {
            jobs.state == JobState::Failed && jobs.needed.is_some_and(|id| ids.contains(&id))
        };
        let fate = |step: &Step| match *step {
            Step::CarryFailures { from, to, cutoff, ref lanes, except } => {
                (from == self.slot && is_inside(cutoff) && lanes.contains(&jobs.lane) != except)
                    .then_some(Fate::Copied(Cargo::Failed, to))
            }
            Step::CarryWaiting { from, to } => (from == self.slot
                && jobs.state == JobState::Available)
                .then_some(Fate::Copied(Cargo::Waiting, to)),
            Step::CarryNeeded { from, to, cutoff, jobs: ref ids } => {
                (from == self.slot && is_named(ids) && !cutoff.is_some_and(is_inside))
                    .then_some(Fate::Copied(Cargo::Needed, to))
            }
            Step::FoldDropped { ref needed, .. } if is_named(needed) => None,
            Step::FoldRollup { slot, cutoff } | Step::FoldDropped { slot, cutoff, .. } => {
                (slot == self.slot && jobs.is_finished() && !cutoff.is_some_and(is_inside))
                    .then_some(Fate::Folded { as_failed: jobs.state == JobState::Failed })
            }
            _ => None,
        };
        plan.steps.iter().filter_map(fate).collect()
    }

    /// Compares the plan's totals with what its steps do.
    fn check_totals(&self, plan: &Planned, mut done: BTreeMap<Fate, i64>, found: &mut Violations) {
        let [completed, failed] =
            [false, true].map(|as_failed| done.remove(&Fate::Folded { as_failed }).unwrap_or(0));
        found.require("SplitIsExact", (plan.completed, plan.failed) == (completed, failed));
        found.require("PrunedFailedNeverFalls", plan.failed >= 0);

        let copied = |cargo| -> i64 {
            let of_cargo = |fate: &Fate| matches!(fate, Fate::Copied(of, _) if *of == cargo);
            done.iter().filter(|(fate, _)| of_cargo(fate)).map(|(_, rows)| rows).sum()
        };
        let (carried, kept) = (copied(Cargo::Failed), copied(Cargo::Completed));
        let sent = |cargo, to| done.get(&Fate::Copied(cargo, to)).copied().unwrap_or(0);
        if let Some((to, rows)) = plan.carried_to {
            found.require("DestinationIsCurrent", rows > 0 && rows == sent(Cargo::Failed, to));
        }
        if let Some(DeltaAppend { to, failed, elsewhere, .. }) = plan.deltas {
            let rows = sent(Cargo::Failed, to) + sent(Cargo::Needed, to);
            found.require("CountersMatchRows", rows > 0 && rows == failed - elsewhere);
        }
        let delta = plan.deltas.map_or(0, |deltas| deltas.failed);
        found.require("EachJobInOnePlace", plan.waiting == self.in_state(JobState::Available));
        found.require("OnlyFailedIsCarried", plan.carried == carried);
        found.require("WideBodyIsItsOwn", carried == 0 || !self.lacks_bodies);
        found.require("CountersMatchRows", delta == carried + copied(Cargo::Needed));
        let counted = plan.completed + plan.failed + delta + kept;
        found.require("ExactCounts", counted == self.count(Jobs::is_finished));

        for &Transfer { cargo, from, to_ring, to, rows, .. } in &plan.transfers {
            let is_open =
                [&self.ring, &self.dead_letters].map(|of| (of.ring, of.current) == (to_ring, to));
            found.require("DestinationIsCurrent", is_open.contains(&true));
            found.require(
                "RingIsSound",
                self.ring.slot(self.slot).is_some_and(|s| s.segment() == from),
            );
            found.require("ExactCounts", done.remove(&Fate::Copied(cargo, to)) == Some(rows));
        }
        found.require("ExactCounts", done.is_empty());
    }

    /// Checks which slot each step names, and which locks it holds.
    fn check_order(&self, steps: &[Step], found: &mut Violations) {
        let own = (self.ring.ring, self.slot);
        let locks: &[&str] = match own.0 {
            Ring::Queue | Ring::DeadLetter => {
                &["LockRing", "LockSlot", "ExcludeWriters", "Exclude"]
            }
            Ring::Lease | Ring::Claim => &["LockRing", "LockSlot", "Exclude"],
        };
        // Work that grows with the slot must not block readers.
        let shared = &locks[..locks.len() - 1];
        let mut held = Vec::new();
        let (mut is_checked, mut is_truncated, mut is_marked) = (false, false, false);
        for step in steps {
            match *step {
                Step::LockRing { ring } if ring == own.0 => held.push(step.name()),
                Step::ExcludeWriters { slot, .. } if slot == own.1 => held.push(step.name()),
                Step::LockSlot { ring, slot } | Step::Exclude { ring, slot, .. } => {
                    held.extend(((ring, slot) == own).then(|| step.name()));
                }
                Step::AwaitHolders { ring, slot, .. } => is_checked = (ring, slot) == own,
                Step::CarryFailures { .. }
                | Step::CarryNeeded { .. }
                | Step::CarryWaiting { .. }
                | Step::CarryReceipts { .. } => {
                    found.require("NoCopyInVain", is_checked);
                    found.require("TerminalHasRetainedReadyBody", !is_truncated);
                    found.require("LocksInOrder", held == shared);
                }
                Step::FoldRollup { .. } | Step::FoldDropped { .. } => {
                    found.require("LocksInOrder", held == shared)
                }
                Step::Truncate { ring, slot } => {
                    found.require("RingIsSound", (ring, slot) == own);
                    found.require("LocksInOrder", held == locks);
                    is_truncated = true;
                }
                Step::MarkPruned { ring, slot } => is_marked = is_truncated && (ring, slot) == own,
                _ => {}
            }
        }
        found.require("RingIsSound", is_marked);
    }

    /// Whatever other transactions can change during the prune must be read again, after the step that stops them and
    /// before the truncation.
    fn check_rechecks(&self, steps: &[Step], found: &mut Violations) {
        let follows = |first: &dyn Fn(&Step) -> bool, read: Step| {
            let in_time = steps.iter().take_while(|step| step.name() != "Truncate");
            in_time.skip_while(|step| !first(step)).any(|step| *step == read)
        };
        let slot = self.slot;
        let late_claims = match self.ring.ring {
            Ring::Queue => self.waiting().map(|_| Step::CountEvidence { slot }),
            Ring::Claim => Some(Step::CountClaims { slot }),
            Ring::Lease => Some(Step::Probe { gate: Gate::HeldLeases(slot) }),
            Ring::DeadLetter => None,
        };
        if let Some(read) = late_claims {
            found.require("EachJobInOnePlace", follows(&|step| step.name() == "Exclude", read));
        }
        let is_dropped = |jobs| !self.is_retained(jobs) && self.needed_past_floor(jobs).is_none();
        if self.is_floor_stored && self.count(|jobs| self.has_floor(jobs) && is_dropped(jobs)) > 0 {
            let locks = |step: &Step| step.name() == "LockRetention";
            found.require("FailedInsideFloorSurvives", follows(&locks, Step::ReadRetention));
        }
        let buries = |step: &Step| matches!(step, Step::CarryFailures { to, .. } if *to == self.dead_letters.current);
        if steps.iter().any(buries) {
            let read = Step::ObserveRing { ring: Ring::DeadLetter };
            found.require("DestinationIsCurrent", follows(&buries, read));
        }
    }

    /// Compares the plan's locks with lists of its own, in the order in which other statements take them (law 20).
    fn has_its_locks(&self, plan: &Planned) -> bool {
        use Relation::*;
        let (written, all): (&[_], &[_]) = match self.ring.ring {
            Ring::Queue => (
                &[Ready, HiddenCompletions, History],
                &[Ready, Tombstones, Evidence, Completions, HiddenCompletions, History, Deltas],
            ),
            Ring::DeadLetter => (&[History], &[History, Deltas]),
            Ring::Claim => (&[], &[ClaimBatches, Claims, ClosureBatches, Closures]),
            Ring::Lease => (&[], &[Leases]),
        };
        let children = |tables: &'static [Relation], mode| {
            tables.iter().map(move |table| Some((*table, Some(self.slot), mode)))
        };
        let retention = Some((RetentionSettings, None, LockMode::ShareRowExclusive));
        let retention = plan.steps.contains(&Step::ReadRetention).then_some(retention);
        let expected = children(written, LockMode::Share)
            .chain(retention)
            .chain(children(all, LockMode::AccessExclusive));
        let table = |lock: &PruneLock| match lock {
            PruneLock::Table(lock) => Some((lock.relation, lock.slot, lock.mode)),
            _ => None,
        };
        let rows = [PruneLock::Ring(self.ring.ring), PruneLock::Slot(self.slot)];
        let is_prepared = match plan.preparation[..] {
            [] => true,
            [
                Step::LockRing { ring: Ring::Queue },
                Step::ExcludeWriters { slot, .. },
                Step::MoveCompleted { .. },
                Step::ObserveRing { ring: Ring::DeadLetter },
            ] => slot == self.slot,
            _ => false,
        };
        is_prepared
            && plan
                .locks
                .strip_prefix(&rows)
                .is_some_and(|tables| tables.iter().map(table).eq(expected))
    }
}
