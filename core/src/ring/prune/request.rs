//! A request to prune: its options, the slot that it chooses, and the locks that it takes.

use alloc::vec;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use super::outcome::{PruneOutcome, held_by_waiting};
use crate::job::{SlotLoad, WaitingJobs};
use crate::limits::LOCK_TIMEOUT_MS;
use crate::ring::retention::StoredRetention;
use crate::ring::{Ring, RingView, Segment, Slot, SlotState};
use crate::rules::{Cutoff, Floor};
use crate::step::Gate;
use crate::step::ask::{
    AwaitHolders, CountEvidence, Exclude, ExcludeWriters, LockRetention, LockSlot, MeasureBacklog,
    MeasureWaiting, ReadRetention,
};
use crate::time::Span;

/// The default wait for an exclusive lock; never zero, which PostgreSQL takes for "for ever".
const LOCK_TIMEOUT_DEFAULT: NonZeroU32 = NonZeroU32::new(LOCK_TIMEOUT_MS).expect("not zero");

/// Prunes one slot of one ring.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Prune {
    pub(super) ring: Ring,
    slot: Option<Slot>,
    pub(super) floor: Floor,
    /// The retention of failures in the other ring that has history.
    other_floor: Floor,
    timeout_ms: NonZeroU32,
    moves: Moves,
    pub(super) takes_receipts: bool,
    pub(super) uses_stored: bool,
    /// Whether the plan may move completed jobs. Only a `PruneRun` can execute such a plan.
    pub(super) keeps_completed: bool,
    pub(super) has_budget: bool,
    drops_completed: DropsCompleted,
}

/// Where a prune may drop completed and cancelled jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum DropsCompleted {
    Anywhere,
    /// Another prune may take this segment first, and the next one is younger.
    In(Segment),
    Nowhere,
}

/// Which waiting jobs a prune moves to the open segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Moves {
    None,
    Few,
    All,
    /// Becomes `All` once the ring is found to have no free slot.
    AllIfFull,
}

/// The slot to prune, and the state of the ring when its lock was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Victim {
    pub(super) segment: Segment,
    pub(super) to: Segment,
    pub(super) cutoff: Option<Cutoff>,
}

/// The locks that follow the ring's, in lock order.
pub(super) struct Locks {
    pub(super) slot: LockSlot,
    pub(super) writers: ExcludeWriters,
    /// Takes no lock, but fails if `everyone` would fail now.
    pub(super) trial: AwaitHolders,
    pub(super) retention: LockRetention,
    pub(super) everyone: Exclude,
}

impl Prune {
    /// Prunes the oldest sealed slot of `ring` (`R032-01`). Failures are carried if they are younger than `floor`
    /// or a repair needs them; the lease and the claim ring hold none.
    #[must_use]
    pub const fn oldest(ring: Ring, floor: Floor) -> Self {
        Self {
            ring,
            slot: None,
            floor,
            other_floor: match ring {
                Ring::DeadLetter => Floor::DEFAULT,
                Ring::Queue | Ring::Lease | Ring::Claim => Floor::new(Span::FOREVER),
            },
            timeout_ms: LOCK_TIMEOUT_DEFAULT,
            moves: Moves::None,
            takes_receipts: false,
            uses_stored: false,
            keeps_completed: false,
            has_budget: false,
            drops_completed: DropsCompleted::Anywhere,
        }
    }

    /// Prunes `slot`, for when the oldest one is held (law 7).
    #[must_use]
    pub const fn slot(ring: Ring, slot: Slot, floor: Floor) -> Self {
        let mut one = Self::oldest(ring, floor);
        one.slot = Some(slot);
        one
    }

    /// Sets the retention in the other ring that has history: that of dead letters for a prune of the queue ring, and
    /// vice versa. A failure there keeps the expired failures that its repair needs only for that long.
    ///
    /// By default, a dead letter does so until it is pruned, and any other failure for [`Floor::DEFAULT`].
    #[must_use]
    pub const fn beside(mut self, floor: Floor) -> Self {
        self.other_floor = floor;
        self
    }

    /// Waits `timeout_ms` at most for each lock on the slot's children.
    #[must_use]
    pub const fn waiting(mut self, timeout_ms: NonZeroU32) -> Self {
        self.timeout_ms = timeout_ms;
        self
    }

    /// Also moves the slot's waiting jobs to the open segment. Only the queue ring has such jobs.
    ///
    /// Each job keeps its id and position, and the copy commits with the truncation. So readers find
    /// the job in exactly one place, and no claimer's window becomes wrong
    /// (docs/internals/claim-protocol.md, section 10). If one of the jobs is claimed meanwhile, the
    /// prune rolls back and leaves its copies as dead rows.
    #[must_use]
    pub const fn with_backlog(self) -> Self {
        self.moving(Moves::All)
    }

    /// Like [`Prune::with_backlog`], if the ring has no free slot.
    #[must_use]
    pub const fn with_backlog_if_full(self) -> Self {
        self.moving(Moves::AllIfFull)
    }

    /// Like [`Prune::with_backlog`], if no more than
    /// [`WAITING_CARRIED_MAX`](crate::limits::WAITING_CARRIED_MAX) jobs wait.
    #[must_use]
    pub const fn with_waiting(self) -> Self {
        self.moving(Moves::Few)
    }

    const fn moving(mut self, moves: Moves) -> Self {
        if matches!(self.ring, Ring::Queue) {
            self.moves = moves;
        }
        self
    }

    /// Also carries open receipts to the open slot, if they are no more than
    /// [`RECEIPTS_CARRIED_MAX`](crate::limits::RECEIPTS_CARRIED_MAX). For the claim ring, when it needs the slot.
    #[must_use]
    pub const fn with_receipts(mut self) -> Self {
        self.takes_receipts = matches!(self.ring, Ring::Claim);
        self
    }

    /// Uses the stored retention if it is longer than the floor, even if it is raised meanwhile.
    #[must_use]
    pub const fn with_stored_retention(mut self) -> Self {
        self.uses_stored = matches!(self.ring, Ring::Queue | Ring::DeadLetter);
        self
    }

    /// Leaves a slot that has completed or cancelled jobs until `retention` has passed, as the leader's policy does: since
    /// the slot was sealed and its last job finished, unless the ring has no free slot. `view` and `loads` are a recent
    /// observation of the queue ring.
    #[must_use]
    pub fn retaining_completed(
        mut self,
        retention: Span,
        view: &RingView,
        loads: &[SlotLoad],
    ) -> Self {
        let is_expired = |segment: &Segment| {
            let load = loads.iter().find(|load| load.slot == segment.slot);
            let last_active =
                view.slot(segment.slot).zip(load).map(|(slot, load)| slot.last_active_at(load));
            last_active.is_some_and(|at| at.after(retention) <= view.now)
        };
        let chosen = self.choose(view).ok().map(|victim| victim.segment);
        let droppable = chosen.filter(|segment| view.pruned_count() == 0 || is_expired(segment));
        self.drops_completed = droppable.map_or(DropsCompleted::Nowhere, DropsCompleted::In);
        self
    }

    pub(super) fn may_drop_completed(&self, segment: Segment) -> bool {
        [DropsCompleted::Anywhere, DropsCompleted::In(segment)].contains(&self.drops_completed)
    }

    pub(super) fn read_stored(&self) -> Option<ReadRetention> {
        self.uses_stored.then_some(ReadRetention)
    }

    /// Settles the options that depend on the ring and the stored retention.
    pub(super) fn adopt(&mut self, view: &RingView, stored: Option<StoredRetention>) {
        let stored = stored.unwrap_or_default();
        let other = if self.ring == Ring::Queue { Ring::DeadLetter } else { Ring::Queue };
        self.floor = stored.floor(self.ring, self.floor);
        self.other_floor = stored.floor(other, self.other_floor);
        if self.moves == Moves::AllIfFull && view.pruned_count() == 0 {
            self.moves = Moves::All;
        }
    }

    /// The retention of the failures that are stored in `ring`.
    pub(super) fn floor_in(&self, ring: Ring) -> Floor {
        if ring == self.ring { self.floor } else { self.other_floor }
    }

    const fn moves_waiting(&self) -> bool {
        matches!(self.moves, Moves::Few | Moves::All)
    }

    /// The gates that must be free in `slot`, in the order of a job's life. Each gate has a
    /// snapshot of its own, and claims go on between them: a job that moves on is found by the next
    /// gate only if that is the gate of its new state
    /// (`Mutation::GatesSwapped` in the explorer).
    pub(super) fn gates(&self, slot: Slot) -> Vec<Gate> {
        match self.ring {
            Ring::Queue if self.moves_waiting() => {
                vec![Gate::OpenReceipts(slot), Gate::ActiveLeases(slot)]
            }
            Ring::Queue => {
                vec![Gate::PendingReady(slot), Gate::OpenReceipts(slot), Gate::ActiveLeases(slot)]
            }
            Ring::Lease => vec![Gate::HeldLeases(slot)],
            Ring::Claim => vec![Gate::OpenClaims(slot)],
            Ring::DeadLetter => vec![],
        }
    }

    /// Chooses the slot to prune, or gives the outcome if there is none.
    pub(super) fn choose(&self, view: &RingView) -> Result<Victim, PruneOutcome> {
        let chosen = match self.slot {
            None => view.sealed_oldest_first().first().copied().ok_or(PruneOutcome::Noop)?,
            Some(slot) => {
                let found = view.slot(slot).copied();
                let sealed = found.filter(|s| s.state == SlotState::Sealed);
                let state = found.map(|s| s.state);
                sealed.ok_or(PruneOutcome::NotSealed { slot, state })?
            }
        };
        let cutoff = self.floor.cutoff(view.now);
        Ok(Victim { segment: chosen.segment(), to: view.current, cutoff })
    }

    pub(super) const fn has_history(&self) -> bool {
        matches!(self.ring, Ring::Queue | Ring::DeadLetter)
    }

    pub(super) const fn locks(&self, slot: Slot) -> Locks {
        let (ring, timeout_ms) = (self.ring, self.timeout_ms.get());
        Locks {
            slot: LockSlot { ring, slot },
            writers: ExcludeWriters { slot, timeout_ms },
            trial: AwaitHolders { ring, slot, timeout_ms },
            retention: LockRetention { timeout_ms },
            everyone: Exclude { ring, slot, timeout_ms },
        }
    }

    /// Finds out cheaply whether too many jobs wait, if this prune has such a limit.
    pub(super) fn sample(&self, slot: Slot) -> Option<MeasureWaiting> {
        (self.moves == Moves::Few).then_some(MeasureWaiting { slot })
    }

    /// Measures the waiting jobs, if this prune may move them.
    pub(super) fn measure(&self, slot: Slot) -> Option<MeasureBacklog> {
        self.moves_waiting().then_some(MeasureBacklog { slot })
    }

    /// Counts the evidence, if this prune may move waiting jobs.
    pub(super) fn count_evidence(&self, slot: Slot) -> Option<CountEvidence> {
        self.moves_waiting().then_some(CountEvidence { slot })
    }

    /// Fails if the slot has waiting jobs that this prune may not move.
    pub(super) fn may_move(
        &self,
        slot: Slot,
        waiting: Option<&WaitingJobs>,
    ) -> Result<(), PruneOutcome> {
        let may_move = |jobs: &WaitingJobs| match self.moves {
            Moves::None | Moves::AllIfFull => false,
            Moves::Few => jobs.are_few(),
            Moves::All => true,
        };
        match waiting {
            Some(jobs) if !may_move(jobs) => Err(held_by_waiting(slot, jobs.position.0)),
            Some(_) | None => Ok(()),
        }
    }
}
