//! Checks a [`PrunePlan`] against the invariants of `AwaShardedPrune.tla`, by applying its steps to a
//! slot's jobs. The explorer covers interleavings; this covers any floor, ring and history.

mod check;
#[cfg(all(test, feature = "random"))]
mod tests;

use std::collections::BTreeSet;
use std::fmt;

use awa_core::ops::{PrunePlan, SlotContents};
use awa_core::rules::Floor;
use awa_core::{
    Generation, Instant, JobId, JobState, LaneId, LaneSeq, ReceiptId, Ring, RingView, Slot,
    SlotState, SlotView, Span, TerminalSurvey, WaitingJobs,
};

/// 2026-01-01, at midnight UTC.
const NOW: Instant = Instant::from_unix_us(1_767_225_600_000_000);

/// The lane of a queue that keeps no dead letters. The queues of all other lanes do.
const PLAIN: LaneId = LaneId(1);
/// The lane of a queue that also keeps its completed jobs.
const KEEPS_ALL: LaneId = LaneId(2);
/// The lane of a queue that keeps only its failures.
const KEEPS_FAILURES: LaneId = LaneId(3);

/// The oldest sealed slot of a ring, with its jobs.
#[derive(Clone, Debug)]
pub struct SealedSlot {
    ring: RingView,
    slot: Slot,
    floor: Floor,
    jobs: Vec<Jobs>,
    /// Whether the bodies of the failures were deleted by hand.
    lacks_bodies: bool,
    /// Whether the floor is a stored retention, which may be raised during the prune.
    is_floor_stored: bool,
    /// The open receipts of a claim slot.
    receipts: Vec<ReceiptId>,
    dead_letters: RingView,
}

/// Jobs that reached one state at the same time.
#[derive(Clone, Copy, Debug)]
struct Jobs {
    count: i64,
    state: JobState,
    age: Span,
    lane: LaneId,
    /// Set for a single job that an unfinished one needs.
    needed: Option<JobId>,
}

/// The invariants that a plan violates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violations(BTreeSet<&'static str>);

impl Violations {
    /// Their names in the TLA+ model. `LocksInOrder` stands for the order of its actions, and `NoCopyInVain` for the
    /// check that precedes a copy.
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

impl Jobs {
    fn is_finished(self) -> bool {
        matches!(self.state, JobState::Completed | JobState::Cancelled | JobState::Failed)
    }

    fn is_kept(self) -> bool {
        (self.state, self.lane) == (JobState::Completed, KEEPS_ALL)
    }
}

impl SealedSlot {
    /// An empty slot of the queue ring whose failures must stay retryable for `floor`.
    #[must_use]
    pub fn new(floor: Floor) -> Self {
        Self {
            ring: ring_view(Ring::Queue, 2, 0, 1),
            slot: Slot(0),
            floor,
            jobs: Vec::new(),
            lacks_bodies: false,
            is_floor_stored: false,
            receipts: Vec::new(),
            dead_letters: ring_view(Ring::DeadLetter, 4, 1, 2),
        }
    }

    /// Adds `count` jobs that reached `state` `age` ago. Of unfinished jobs, only available ones can
    /// survive a prune.
    #[must_use]
    pub fn with(self, count: u32, state: JobState, age: Span) -> Self {
        self.and(Jobs { count: count.into(), state, age, lane: PLAIN, needed: None })
    }

    /// Adds `count` jobs that failed `age` ago in a queue that keeps dead letters.
    #[must_use]
    pub fn with_dead_letters(self, count: u32, age: Span) -> Self {
        let (state, lane) = (JobState::Failed, KEEPS_FAILURES);
        self.and(Jobs { count: count.into(), state, age, lane, needed: None })
    }

    /// Adds `count` failures just past the floor that an unfinished job needs.
    #[must_use]
    pub fn with_needed(self, count: u32) -> Self {
        let age = Span::from_us(self.floor.span().us().unsigned_abs() + 1);
        (0..count).fold(self, |slot, _| {
            let needed = Some(JobId(1 + slot.jobs.len() as i64));
            slot.and(Jobs { count: 1, state: JobState::Failed, age, lane: PLAIN, needed })
        })
    }

    fn and(mut self, jobs: Jobs) -> Self {
        self.jobs.extend((jobs.count > 0).then_some(jobs));
        self
    }

    /// Everything that a prune would read about the slot, for [`PrunePlan::for_slot`].
    #[must_use]
    pub fn contents(&self) -> SlotContents {
        let mut contents = SlotContents::new(self.survey()).with_waiting(self.waiting());
        if self.jobs.iter().any(|jobs| jobs.lane != PLAIN) {
            let recent =
                |lane| (lane, self.count(|jobs| jobs.lane == lane && self.is_retained(jobs)));
            let mut lanes = [KEEPS_ALL, KEEPS_FAILURES].map(recent).to_vec();
            lanes.retain(|(_, failures)| *failures > 0);
            contents = contents.with_dead_letters(self.dead_letters.clone(), lanes);
        }
        let needed = self.jobs.iter().filter_map(|jobs| self.needed_past_floor(*jobs));
        needed.fold(contents, |contents, failure| contents.with_need(JobId(0), failure))
    }

    /// The slot's ring.
    #[must_use]
    pub const fn ring(&self) -> &RingView {
        &self.ring
    }

    /// The survey that a database would return.
    #[must_use]
    pub fn survey(&self) -> TerminalSurvey {
        let carried = self.count(|jobs| self.is_retained(jobs));
        let rest = |state| self.count(|jobs| jobs.state == state && !self.is_retained(jobs));
        TerminalSurvey {
            carried,
            bodies_missing: if self.lacks_bodies { carried } else { 0 },
            failed: rest(JobState::Failed),
            other: rest(JobState::Cancelled),
            compact: rest(JobState::Completed),
            kept: self.count(Jobs::is_kept),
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
            lane: PLAIN,
            queue: None,
            since: NOW,
        })
    }

    /// Applies the plan's steps to the slot's jobs, and compares the result with the plan's totals.
    ///
    /// # Errors
    /// The invariants that would not hold.
    pub fn check(&self, plan: &PrunePlan) -> Result<(), Violations> {
        let violations = self.violations(&check::Planned::of(plan));
        if violations.0.is_empty() { Ok(()) } else { Err(violations) }
    }

    fn count(&self, matches: impl Fn(Jobs) -> bool) -> i64 {
        self.jobs.iter().filter(|jobs| matches(**jobs)).map(|jobs| jobs.count).sum()
    }

    fn in_state(&self, state: JobState) -> i64 {
        self.count(|jobs| jobs.state == state)
    }

    /// Whether the floor covers the jobs. Among the dead letters, it covers every state.
    fn is_retained(&self, jobs: Jobs) -> bool {
        let floor = self.floor.span();
        self.has_floor(jobs) && !floor.is_zero() && jobs.age <= floor
    }

    fn needed_past_floor(&self, jobs: Jobs) -> Option<JobId> {
        jobs.needed.filter(|_| jobs.state == JobState::Failed && !self.is_retained(jobs))
    }

    fn has_floor(&self, jobs: Jobs) -> bool {
        jobs.state == JobState::Failed || self.ring.ring == Ring::DeadLetter
    }
}

/// A ring of `size` slots. From the place `oldest` on, `sealed` slots are sealed and the next is open.
fn ring_view(ring: Ring, size: i32, oldest: i32, sealed: i32) -> RingView {
    let view = |slot: i32| {
        let rank = (slot - oldest).rem_euclid(size);
        let (state, generation) = match rank.cmp(&sealed) {
            std::cmp::Ordering::Less => (SlotState::Sealed, rank + 1),
            std::cmp::Ordering::Equal => (SlotState::Open, rank + 1),
            std::cmp::Ordering::Greater => (SlotState::Pruned, 0),
        };
        let (generation, sealed_at) =
            (Generation(generation.into()), (rank < sealed).then_some(NOW));
        SlotView {
            slot: Slot(ring.first_slot().0 + slot),
            generation,
            state,
            opened_at: NOW,
            sealed_at,
        }
    };
    let (current, slots) =
        (view((oldest + sealed) % size).segment(), (0..size).map(view).collect());
    RingView { ring, now: NOW, current, slots }
}
