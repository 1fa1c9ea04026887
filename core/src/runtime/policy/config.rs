//! Configuration of a ring policy.

use crate::job::SlotLoad;
use crate::ring::{Ring, RingView, SlotView};
use crate::rules::Floor;
use crate::time::{Instant, Span};

/// Parameters for rotating and pruning one ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RingPolicyConfig {
    /// How long history is kept at least after its slot was sealed, room permitting:
    /// `completed_retention` in the queue ring, nothing in the others.
    pub retention: Span,
    /// Age at which an open slot that holds something droppable is rotated.
    pub rotate_age: Span,
    /// Size at which such a slot is rotated, in bytes with indexes; twice as large for each pruned
    /// slot that is missing ahead.
    pub segment_bytes: i64,
    /// The least age for a rotation by size, so that catalog churn is bounded (H42).
    pub rotate_min_age: Span,
    /// Time for which a slot that carries failures must have been sealed before it is pruned,
    /// unless the carry is cheap; bounds how often a failure is carried.
    pub carry_life: Span,
    /// Rows that a prune must drop for each one that it carries, for the carry to be cheap.
    pub cheap_ratio: i64,
    /// The most slots that one decision tries.
    pub tries_max: usize,
    /// The wait before a blocked slot is tried again.
    pub blocked_first: Span,
    /// The longest such wait for a slot that is in use.
    pub blocked_longest: Span,
    /// The longest such wait for a slot whose prune fails: each try may leave as many bytes of dead
    /// rows as it carried. A slot that awaits an operator is reported at this interval, and so is a
    /// full ring.
    pub faulty_longest: Span,
}

/// The most carries of a failure within its floor, not counting cheap ones.
const CARRIES_MAX: u64 = 36;
/// The bounds of [`RingPolicyConfig::carry_life`], whatever the floor: a short floor must not make
/// the ring spin, nor a long one stop it.
const CARRY_LIFE_MIN: Span = Span::from_secs(60);
const CARRY_LIFE_MAX: Span = Span::from_secs(2 * 3600);
const ROTATE_AGE_MIN: Span = Span::from_secs(600);

impl RingPolicyConfig {
    /// 24 hours of history: yesterday can be looked at today, and a failure is carried three times
    /// in its 72 hours. A ring of 16 slots of 512 MiB keeps it up to 8 GiB, about 1,000 small jobs
    /// a second for six hours or 250 for a day; beyond that the window shrinks.
    pub const COMPLETED_RETENTION_DEFAULT: Span = Span::from_secs(24 * 3600);

    /// For the queue ring with `slots` slots. The slots share the window between them, so that the
    /// ring holds it whole with the slots ahead free.
    #[must_use]
    pub fn queue(slots: usize, completed_retention: Span, floor: Floor) -> Self {
        let carry_life = Span::from_us(floor.span().us() as u64 / CARRIES_MAX);
        Self {
            retention: completed_retention,
            rotate_age: shared(completed_retention, slots),
            segment_bytes: 512 << 20,
            carry_life: carry_life.max(CARRY_LIFE_MIN).min(CARRY_LIFE_MAX),
            cheap_ratio: 32,
            ..Self::transient()
        }
    }

    /// For the lease and the claim ring: nothing is kept once it is closed.
    #[must_use]
    pub const fn transient() -> Self {
        Self {
            retention: Span::ZERO,
            rotate_age: ROTATE_AGE_MIN,
            segment_bytes: 64 << 20,
            rotate_min_age: Span::from_secs(5),
            carry_life: Span::ZERO,
            cheap_ratio: 0,
            tries_max: 4,
            blocked_first: Span::from_secs(1),
            blocked_longest: Span::from_secs(60),
            faulty_longest: Span::from_secs(3600),
        }
    }

    /// 14 days.
    pub const DEAD_LETTER_RETENTION_DEFAULT: Span = Span::from_secs(14 * 24 * 3600);

    /// For the ring of dead letters with `slots` slots. They share the retention between them, and turn by age alone: a slot
    /// is pruned when its newest row is past the retention, and not before. If none is free, the open one grows.
    #[must_use]
    pub fn dead_letters(slots: usize, retention: Span) -> Self {
        Self {
            retention,
            rotate_age: shared(retention, slots),
            segment_bytes: i64::MAX,
            carry_life: retention,
            cheap_ratio: 1,
            ..Self::transient()
        }
    }

    /// The defaults for `ring` with `slots` slots.
    #[must_use]
    pub fn default_of(ring: Ring, slots: usize) -> Self {
        match ring {
            Ring::Queue => Self::queue(slots, Self::COMPLETED_RETENTION_DEFAULT, Floor::DEFAULT),
            Ring::Lease | Ring::Claim => Self::transient(),
            Ring::DeadLetter => Self::dead_letters(slots, Self::DEAD_LETTER_RETENTION_DEFAULT),
        }
    }

    /// The number of pruned slots that should be ready.
    pub(super) fn ahead(&self, view: &RingView) -> usize {
        ahead(view.slots.len())
    }

    /// Size in bytes at which the open slot is rotated.
    pub(super) fn full_bytes(&self, view: &RingView) -> i64 {
        let missing = self.ahead(view).saturating_sub(view.pruned_count());
        let times = 1_i64.checked_shl(missing as u32).filter(|&times| times > 0);
        self.segment_bytes.saturating_mul(times.unwrap_or(i64::MAX))
    }

    /// When a sealed slot may be pruned without need, because its history is past the window. Never
    /// for a slot without anything to drop.
    pub(super) fn ripe_at(&self, slot: &SlotView, load: &SlotLoad) -> Instant {
        if !load.has_droppable {
            return Instant::LAST;
        }
        slot.last_active_at(load).after(self.retention).max(self.worth_it_at(slot, load))
    }

    /// When a prune of a sealed slot is worth what it carries.
    pub(super) fn worth_it_at(&self, slot: &SlotView, load: &SlotLoad) -> Instant {
        let is_cheap = load.carried_hint.saturating_mul(self.cheap_ratio) <= load.droppable_hint;
        let is_free = load.carried_hint <= 0;
        if is_cheap || is_free { Instant::FIRST } else { sealed_at(slot).after(self.carry_life) }
    }
}

/// The age at which a slot is rotated, so that the ring holds history of this length with the slots ahead free.
fn shared(history: Span, slots: usize) -> Span {
    let sharing = slots.saturating_sub(ahead(slots) + 2).max(1) as u64;
    Span::from_us(history.us() as u64 / sharing).max(ROTATE_AGE_MIN)
}

pub(super) fn sealed_at(slot: &SlotView) -> Instant {
    slot.sealed_at.unwrap_or(slot.opened_at)
}

/// The number of slots to keep ready: one in eight, at least one.
fn ahead(slots: usize) -> usize {
    (slots / 8).max(1)
}
