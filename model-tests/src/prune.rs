//! Checks a [`PrunePlan`] against the invariants of `AwaShardedPrune.tla`, by applying its steps to a
//! slot's jobs. The explorer covers interleavings; this covers any floor, ring and history.

use std::collections::BTreeSet;
use std::fmt;

use awa_core::ops::PrunePlan;
use awa_core::rules::{Cutoff, Floor};
use awa_core::{
    Generation, Instant, JobId, JobState, LaneId, LaneSeq, Ring, RingView, Segment, Slot,
    SlotState, SlotView, Span, Step, TerminalSurvey, WaitingJobs,
};

/// 2026-01-01, at midnight UTC.
const NOW: Instant = Instant::from_unix_us(1_767_225_600_000_000);

/// The oldest sealed slot of a queue ring, with its jobs.
#[derive(Clone, Debug)]
pub struct SealedSlot {
    ring: RingView,
    slot: Slot,
    floor: Floor,
    jobs: Vec<Jobs>,
    /// Whether the bodies of the failures were deleted by hand.
    lacks_bodies: bool,
}

/// Jobs that reached one state at the same time.
#[derive(Clone, Copy, Debug)]
struct Jobs {
    count: i64,
    state: JobState,
    age: Span,
}

/// The invariants that a plan violates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violations(BTreeSet<&'static str>);

impl Violations {
    /// Their names in the TLA+ model. `LocksInOrder` stands for the order of its actions.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().copied()
    }

    fn require(&mut self, name: &'static str, holds: bool) {
        self.0.extend((!holds).then_some(name));
    }
}

impl fmt::Display for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the plan violates {}", self.names().collect::<Vec<_>>().join(", "))
    }
}

impl std::error::Error for Violations {}

/// A plan in a form that mutants can change.
#[derive(Clone, Debug)]
struct Planned {
    steps: Vec<Step>,
    carried: i64,
    waiting: i64,
    deltas: Option<(Segment, i64)>,
    completed: i64,
    failed: i64,
}

impl Planned {
    fn of(plan: &PrunePlan) -> Self {
        Self {
            steps: plan.steps(),
            carried: plan.carry().map_or(0, |carry| carry.rows),
            waiting: plan.waiting(),
            deltas: plan.deltas().map(|deltas| (deltas.to, deltas.failed)),
            completed: plan.rollup().completed,
            failed: plan.rollup().failed,
        }
    }
}

impl Jobs {
    fn is_finished(self) -> bool {
        matches!(self.state, JobState::Completed | JobState::Cancelled | JobState::Failed)
    }

    fn is_kept_by(self, cutoff: Option<Cutoff>) -> bool {
        self.state == JobState::Failed
            && cutoff.is_some_and(|cutoff| NOW.before(self.age) >= cutoff.0)
    }
}

impl SealedSlot {
    /// An empty slot whose failures must stay retryable for `floor`.
    #[must_use]
    pub fn new(floor: Floor) -> Self {
        Self::in_ring(floor, 2, 0, 1)
    }

    /// A ring of `size` slots. From `oldest` on, `sealed` slots are sealed and the next is open.
    fn in_ring(floor: Floor, size: i32, oldest: i32, sealed: i32) -> Self {
        let view = |slot: i32| {
            let rank = (slot - oldest).rem_euclid(size);
            let (state, generation) = match rank.cmp(&sealed) {
                std::cmp::Ordering::Less => (SlotState::Sealed, rank + 1),
                std::cmp::Ordering::Equal => (SlotState::Open, rank + 1),
                std::cmp::Ordering::Greater => (SlotState::Pruned, 0),
            };
            let (generation, sealed_at) =
                (Generation(generation.into()), (rank < sealed).then_some(NOW));
            SlotView { slot: Slot(slot), generation, state, opened_at: NOW, sealed_at }
        };
        let (current, slots) =
            (view((oldest + sealed) % size).segment(), (0..size).map(view).collect());
        let ring = RingView { ring: Ring::Queue, now: NOW, current, slots };
        Self { ring, slot: Slot(oldest), floor, jobs: Vec::new(), lacks_bodies: false }
    }

    /// Adds `count` jobs that reached `state` `age` ago. Of unfinished jobs, only available ones can
    /// survive a prune.
    #[must_use]
    pub fn with(mut self, count: u32, state: JobState, age: Span) -> Self {
        self.jobs.extend((count > 0).then_some(Jobs { count: count.into(), state, age }));
        self
    }

    /// The slot's ring.
    #[must_use]
    pub const fn ring(&self) -> &RingView {
        &self.ring
    }

    /// The survey that a database would return.
    #[must_use]
    pub fn survey(&self) -> TerminalSurvey {
        let carried = self.count(|jobs| self.is_retryable(jobs));
        TerminalSurvey {
            carried,
            bodies_missing: if self.lacks_bodies { carried } else { 0 },
            failed: self.in_state(JobState::Failed) - carried,
            other: self.in_state(JobState::Cancelled),
            compact: self.in_state(JobState::Completed),
            passed_over: self.in_state(JobState::Available),
            ..TerminalSurvey::default()
        }
    }

    /// The available jobs, as a database would measure them.
    #[must_use]
    pub fn waiting(&self) -> Option<WaitingJobs> {
        let (jobs, oldest, position) = (self.in_state(JobState::Available), JobId(1), LaneSeq(1));
        (jobs > 0).then_some(WaitingJobs {
            jobs,
            bytes: jobs,
            oldest,
            position,
            lane: LaneId(1),
            queue: None,
            since: NOW,
        })
    }

    /// Applies the plan's steps to the slot's jobs, and compares the result with the plan's totals.
    ///
    /// # Errors
    /// The invariants that would not hold.
    pub fn check(&self, plan: &PrunePlan) -> Result<(), Violations> {
        let violations = self.violations(&Planned::of(plan));
        if violations.0.is_empty() { Ok(()) } else { Err(violations) }
    }

    fn count(&self, matches: impl Fn(Jobs) -> bool) -> i64 {
        self.jobs.iter().filter(|jobs| matches(**jobs)).map(|jobs| jobs.count).sum()
    }

    fn in_state(&self, state: JobState) -> i64 {
        self.count(|jobs| jobs.state == state)
    }

    fn is_retryable(&self, jobs: Jobs) -> bool {
        let floor = self.floor.span();
        jobs.state == JobState::Failed && !floor.is_zero() && jobs.age <= floor
    }

    fn violations(&self, plan: &Planned) -> Violations {
        let mut found = Violations::default();
        // How often the steps copy these jobs, and how often they count them as pruned.
        let times =
            |acts: &dyn Fn(&Step) -> bool| plan.steps.iter().filter(|step| acts(step)).count();
        let copies = |jobs: Jobs| {
            times(&|step| match *step {
                Step::CarryForward { from, cutoff, .. } => {
                    from == self.slot && jobs.is_kept_by(Some(cutoff))
                }
                Step::CarryWaiting { from, .. } => {
                    from == self.slot && jobs.state == JobState::Available
                }
                _ => false,
            })
        };
        let folds = |jobs: Jobs| {
            times(&|step| match *step {
                Step::FoldRollup { slot, cutoff } => {
                    slot == self.slot && jobs.is_finished() && !jobs.is_kept_by(cutoff)
                }
                _ => false,
            })
        };
        for &jobs in &self.jobs {
            found.require("EachJobInOnePlace", copies(jobs) + folds(jobs) == 1);
            found
                .require("FailedInsideFloorSurvives", !self.is_retryable(jobs) || copies(jobs) > 0);
        }
        found.require("EachJobInOnePlace", plan.waiting == self.in_state(JobState::Available));
        let carried = self.count(|jobs| jobs.is_finished() && copies(jobs) > 0);
        let (delta_to, delta) = plan.deltas.unwrap_or((self.ring.current, 0));
        found.require("OnlyFailedIsCarried", plan.carried == carried);
        found.require("WideBodyIsItsOwn", carried == 0 || !self.lacks_bodies);
        found.require("CountersMatchRows", (delta_to, delta) == (self.ring.current, carried));
        found.require(
            "ExactCounts",
            plan.completed + plan.failed + delta == self.count(Jobs::is_finished),
        );
        found.require("SplitIsExact", plan.failed == self.in_state(JobState::Failed) - carried);
        found.require("PrunedFailedNeverFalls", plan.failed >= 0);
        self.check_order(&plan.steps, &mut found);
        found
    }

    /// Checks where each step writes, and which locks it holds.
    fn check_order(&self, steps: &[Step], found: &mut Violations) {
        const LOCKS: [&str; 4] = ["LockRing", "LockSlot", "ExcludeWriters", "Exclude"];
        let mut held = Vec::new();
        let (mut is_truncated, mut is_marked) = (false, false);
        // Whether a job may have been claimed after it was copied, without the prune noticing.
        let mut may_run_twice = false;
        for step in steps {
            match *step {
                Step::LockRing { .. } => held.push(step.name()),
                Step::LockSlot { slot, .. }
                | Step::ExcludeWriters { slot, .. }
                | Step::Exclude { slot, .. } => {
                    held.extend((slot == self.slot).then(|| step.name()));
                }
                Step::CarryForward { to, .. } => {
                    found.require("DestinationIsCurrent", to == self.ring.current);
                    found.require("TerminalHasRetainedReadyBody", !is_truncated);
                    // Work that grows with the slot must not block readers.
                    found.require("LocksInOrder", held == LOCKS[..3]);
                }
                Step::FoldRollup { .. } => found.require("LocksInOrder", held == LOCKS[..3]),
                Step::CarryWaiting { to, .. } => {
                    found.require("DestinationIsCurrent", to == self.ring.current);
                    found.require("LocksInOrder", held == LOCKS[..3]);
                    may_run_twice = true;
                }
                Step::CountEvidence { slot } if slot == self.slot && held == LOCKS => {
                    may_run_twice = false;
                }
                Step::Truncate { slot, .. } => {
                    found.require("EachJobInOnePlace", !may_run_twice);
                    found.require("RingIsSound", slot == self.slot);
                    found.require("LocksInOrder", held == LOCKS);
                    is_truncated = true;
                }
                Step::MarkPruned { slot, .. } => is_marked = is_truncated && slot == self.slot,
                _ => {}
            }
        }
        found.require("RingIsSound", is_marked);
    }
}

#[cfg(all(test, feature = "random"))]
mod tests {
    use awa_core::ops::{NoPlan, Prune};
    use proptest::prelude::*;

    use super::*;
    use crate::random_tests::try_run;

    /// Slots anywhere in a ring, with ages that cluster around the floor.
    fn slots() -> BoxedStrategy<SealedSlot> {
        use JobState::{Available, Cancelled, Completed, Failed};
        let state =
            proptest::sample::select(&[Failed, Failed, Completed, Cancelled, Available][..]);
        let jobs = proptest::collection::vec((1..700_u32, state, 0..4_u64, 0..2_u64), 0..8);
        (0..3_u64, 2..17_i32, 0..16_i32, 0..16_i32, jobs, 0..8_u8)
            .prop_map(|(floor, size, oldest, sealed, jobs, damage)| {
                let floor = Floor::new(Span::from_secs(floor));
                let mut slot =
                    SealedSlot::in_ring(floor, size, oldest % size, 1 + sealed % (size - 1));
                slot.lacks_bodies = damage == 7;
                jobs.into_iter().fold(slot, |slot, (count, state, s, us)| {
                    slot.with(count, state, Span::from_us(s * 1_000_000 + us))
                })
            })
            .boxed()
    }

    fn decide(slot: &SealedSlot) -> Result<PrunePlan, NoPlan> {
        let prune = Prune::oldest(Ring::Queue, slot.floor).with_backlog().with_stored_retention();
        PrunePlan::decide(&prune, slot.ring(), &slot.survey(), slot.waiting().as_ref())
    }

    /// R032-02, R032-05, R032-06: a slot has a correct plan, unless it is damaged.
    #[test]
    fn plans_keep_the_invariants() {
        let checked = try_run(5_000, None, &slots(), |slot| {
            let must_stay = slot.survey().bodies_missing > 0;
            match decide(&slot) {
                Ok(plan) if !must_stay => slot.check(&plan).map_err(|found| found.to_string()),
                Err(NoPlan::Skip(_)) if must_stay => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        checked.unwrap_or_else(|failure| panic!("{failure}"));
    }

    fn swap(plan: &mut Planned, names: [&str; 2]) {
        if let [Some(a), Some(b)] =
            names.map(|name| plan.steps.iter().position(|step| step.name() == name))
        {
            plan.steps.swap(a, b);
        }
    }

    fn change_carry(plan: &mut Planned, change: fn(&mut Segment, &mut Cutoff)) {
        for step in &mut plan.steps {
            if let Step::CarryForward { to, cutoff, .. } = step {
                change(to, cutoff);
            }
        }
    }

    type Mutant = fn(&mut Planned, &mut SealedSlot);

    const MUTANTS: &[(&str, Mutant)] = &[
        ("EachJobInOnePlace", |plan, _| plan.steps.retain(|step| step.name() != "CarryWaiting")),
        ("EachJobInOnePlace", |plan, _| swap(plan, ["Exclude", "Truncate"])),
        ("EachJobInOnePlace", |plan, _| plan.steps.retain(|step| step.name() != "CountEvidence")),
        ("LocksInOrder", |plan, _| swap(plan, ["Exclude", "CarryWaiting"])),
        ("ExactCounts", |plan, _| plan.failed += plan.carried),
        ("CountersMatchRows", |plan, _| plan.deltas = None),
        ("SplitIsExact", |plan, _| plan.completed += std::mem::take(&mut plan.failed)),
        ("FailedInsideFloorSurvives", |plan, _| {
            change_carry(plan, |_, cutoff| cutoff.0 = cutoff.0.after(Span::from_us(1)))
        }),
        ("TerminalHasRetainedReadyBody", |plan, _| swap(plan, ["CarryForward", "Truncate"])),
        ("WideBodyIsItsOwn", |_, slot| slot.lacks_bodies = true),
        ("OnlyFailedIsCarried", |plan, slot| plan.carried += slot.in_state(JobState::Cancelled)),
        ("DestinationIsCurrent", |plan, _| change_carry(plan, |to, _| to.generation.0 -= 1)),
        ("RingIsSound", |plan, _| plan.steps.retain(|step| step.name() != "Truncate")),
        ("PrunedFailedNeverFalls", |plan, _| plan.failed -= plan.carried),
        ("LocksInOrder", |plan, _| swap(plan, ["LockRing", "LockSlot"])),
        ("LocksInOrder", |plan, _| swap(plan, ["FoldRollup", "Exclude"])),
    ];

    #[test]
    fn each_invariant_catches_its_mutant() {
        for (invariant, mutate) in MUTANTS {
            let checked = try_run(1_000, None, &slots(), |mut slot| {
                let Ok(plan) = decide(&slot) else { return Ok(()) };
                let mut plan = Planned::of(&plan);
                mutate(&mut plan, &mut slot);
                if slot.violations(&plan).0.contains(invariant) {
                    Err("caught".into())
                } else {
                    Ok(())
                }
            });
            assert!(checked.is_err_and(|failure| failure.contains("caught")), "{invariant}");
        }
    }

    #[test]
    fn every_invariant_of_the_specification_has_a_mutant() {
        let config =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../correctness/storage/AwaShardedPrune.cfg");
        let config = std::fs::read_to_string(config).unwrap();
        let names = config.split_once("INVARIANTS").unwrap().1.split_whitespace();
        let unchecked = names.filter(|name| MUTANTS.iter().all(|(invariant, _)| invariant != name));
        // No step can remove only some of a slot's ready rows.
        assert_eq!(unchecked.collect::<Vec<_>>(), ["PROPERTIES", "ReadyLeavesBySlot"]);
    }
}
