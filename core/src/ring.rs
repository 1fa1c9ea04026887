//! Slots, segments and the four rings.

pub(crate) mod change_retention;
pub(crate) mod gates;
pub(crate) mod keep;
pub(crate) mod prune;
pub(crate) mod read;
pub(crate) mod rebuild;
pub(crate) mod retention;
pub(crate) mod rollup;
pub(crate) mod rotate;
pub(crate) mod summarize;
pub(crate) mod waste;
pub(crate) mod yield_to_backups;
pub(crate) mod yielding;

use alloc::vec::Vec;
use core::fmt;

use crate::ids::Generation;
use crate::job::SlotLoad;
use crate::limits::DEAD_LETTER_FIRST_SLOT;
use crate::time::Instant;
use crate::words::words;

words! {
    /// One of the four rings. Each has a cursor and slots of its own and is pruned on its own.
    /// Listed in the order in which locks on them are taken.
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
    pub enum Ring {
        /// Ready bodies, attempt evidence and terminal history.
        Queue = "queue",
        /// Materialised leases.
        Lease = "lease",
        /// Claims and their closures.
        Claim = "claim",
        /// Failed jobs of queues that keep dead letters, by the time of their failure. Its slots are partitions of the
        /// queue ring's tables for retryable history and its counters, so that they are read and changed with these.
        DeadLetter = "dead_letter",
    }
}

impl Ring {
    /// The number of the ring's first slot.
    #[must_use]
    pub const fn first_slot(self) -> Slot {
        match self {
            Self::Queue | Self::Lease | Self::Claim => Slot(0),
            Self::DeadLetter => Slot(DEAD_LETTER_FIRST_SLOT),
        }
    }

    /// The ring to which a slot with retryable history belongs.
    #[must_use]
    pub const fn of_history(slot: Slot) -> Self {
        if slot.0 < DEAD_LETTER_FIRST_SLOT { Self::Queue } else { Self::DeadLetter }
    }
}

/// A place in a ring, from 0. It is reused; a [`Segment`] is not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(transparent))]
pub struct Slot(pub i32);

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slot {}", self.0)
    }
}

/// One use of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Segment {
    /// The place.
    pub slot: Slot,
    /// The turn.
    pub generation: Generation,
}

impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.slot, self.generation)
    }
}

/// A state of the queue ring that lets a claimer search the open segment only: every row that was
/// appended since an equal state was read lies in `segment`. No two states of a ring are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Opening {
    /// The open segment.
    pub segment: Segment,
    /// How often the ring was rotated, or a row was appended to another segment than the open one.
    pub strays: i64,
}

impl Opening {
    /// Whether its slot exists. After a move has added a margin to the sequence, it may name any segment. A wrong segment in an
    /// existing slot is safe to search, because every new row then counts as a stray.
    pub(crate) const fn is_searchable(&self) -> bool {
        self.segment.slot.0 < crate::limits::QUEUE_SLOTS
    }
}

words! {
    /// The state of a slot in its cycle. `Pruned` is written only by a prune that held all children of
    /// the slot exclusively, and a slot opens only from `Pruned` (law 6 of docs/internals/invariants.md).
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
    pub enum SlotState {
        /// New rows go here. Exactly one slot of a ring is open.
        Open = "open",
        /// Full of history; waits to be pruned.
        Sealed = "sealed",
        /// Emptied; waits to be opened. Stale producers may still write rows here.
        Pruned = "pruned",
    }
}

/// One slot as observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct SlotView {
    /// Its place.
    pub slot: Slot,
    /// Its current or last generation.
    pub generation: Generation,
    /// Its state.
    pub state: SlotState,
    /// When it was last opened; for a slot that never was, when the ring was made.
    pub opened_at: Instant,
    /// When it was sealed; `None` unless it is sealed.
    pub sealed_at: Option<Instant>,
}

impl SlotView {
    /// The segment that the slot is in.
    #[must_use]
    pub const fn segment(&self) -> Segment {
        Segment { slot: self.slot, generation: self.generation }
    }

    /// When the slot was sealed or its last job finished, whichever is later. The retention of its completed jobs begins then.
    pub(crate) fn last_active_at(&self, load: &SlotLoad) -> Instant {
        let sealed_at = self.sealed_at.unwrap_or(self.opened_at);
        load.newest_fact_at.map_or(sealed_at, |newest| newest.max(sealed_at))
    }
}

/// A ring as one statement saw it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct RingView {
    /// The ring.
    pub ring: Ring,
    /// The database's clock at the observation.
    pub now: Instant,
    /// The open segment.
    pub current: Segment,
    /// Every slot, by slot number.
    pub slots: Vec<SlotView>,
}

impl RingView {
    /// The slot that rotation opens next: the first pruned one after the current, going round (law
    /// 7: the ring skips slots that it can't use). `None`: the ring is full.
    #[must_use]
    pub fn next_pruned(&self) -> Option<&SlotView> {
        self.going_round().find(|s| s.state == SlotState::Pruned)
    }

    /// Sealed slots, oldest segment first: the order in which prune tries them (law 7).
    #[must_use]
    pub fn sealed_oldest_first(&self) -> Vec<SlotView> {
        let mut sealed: Vec<_> =
            self.slots.iter().filter(|s| s.state == SlotState::Sealed).copied().collect();
        sealed.sort_by_key(|s| (s.generation, s.slot));
        sealed
    }

    /// The number of slots that are ready to be opened.
    #[must_use]
    pub fn pruned_count(&self) -> usize {
        self.slots.iter().filter(|s| s.state == SlotState::Pruned).count()
    }

    /// The slot called `slot`, if the ring has it.
    #[must_use]
    pub fn slot(&self, slot: Slot) -> Option<&SlotView> {
        self.slots.iter().find(|s| s.slot == slot)
    }

    fn going_round(&self) -> impl Iterator<Item = &SlotView> {
        let after = self.slots.iter().filter(|s| s.slot > self.current.slot);
        after.chain(self.slots.iter().filter(|s| s.slot < self.current.slot))
    }
}

impl fmt::Display for RingView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ring at {}:", self.ring, self.now)?;
        for s in &self.slots {
            write!(f, " {}={}({})", s.slot.0, s.state, s.generation.0)?;
        }
        Ok(())
    }
}
