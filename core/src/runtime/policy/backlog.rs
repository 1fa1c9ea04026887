//! Decides when a slot is worth freeing by moving its waiting jobs to the open slot.
//!
//! This is log cleaning: a move costs the bytes of the waiting jobs, and frees those of the whole
//! slot. A slot that consists mostly of waiting jobs wastes little space, and stays as long as it can.

use super::RingPolicyConfig;
use crate::job::{SlotLoad, WaitingJobs};
use crate::ring::waste::{Waste, over_budget};
use crate::time::{Instant, Span};

/// About what a ready row and its index entry take besides args and payload.
const ROW_BYTES: i64 = 160;
/// A backlog up to this size may be moved once per `carry_life`, however little that frees.
const SMALL_BYTES: i64 = 64 << 20;
/// Measuring a backlog reads all of it. Only a late producer adds to a sealed slot, so an old figure will do.
const MEASURE_EVERY: Span = Span::from_secs(900);

/// The size of all waiting jobs of a sealed slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Backlog {
    pub(super) bytes: i64,
    measured_at: Instant,
}

impl Backlog {
    pub(super) const fn of(jobs: &WaitingJobs, now: Instant) -> Self {
        let bytes = jobs.jobs.saturating_mul(ROW_BYTES).saturating_add(jobs.bytes);
        Self { bytes, measured_at: now }
    }

    pub(super) fn is_stale(self, now: Instant) -> bool {
        now.since(self.measured_at) >= MEASURE_EVERY
    }

    /// The backlog's share of its slot, in thousandths. The lowest frees the most per byte copied.
    pub(super) fn share(self, slot: &SlotLoad) -> i64 {
        self.bytes.saturating_mul(1_000) / slot.bytes.max(1)
    }

    /// The dead rows of the open slot, if they forbid a move.
    pub(super) fn over_budget(self, open: &SlotLoad, is_retry: bool) -> Option<Waste> {
        // A retry must fit the budget even if it aborts again, or one slot could stop all moves.
        let at_risk = if is_retry { self.bytes } else { 0 };
        over_budget(open.bytes, open.dead_bytes.saturating_add(at_risk))?;
        Some(Waste::of(open.bytes, open.dead_bytes))
    }

    /// When the backlog may be moved, if the ring needs its slot. `is_full` means that a rotation is
    /// due and no slot is free.
    pub(super) fn movable_at(
        self,
        config: &RingPolicyConfig,
        (slot, sealed_at): (&SlotLoad, Instant),
        (open, is_full): (&SlotLoad, bool),
        is_retry: bool,
    ) -> Instant {
        let is_cheap = self.bytes <= slot.bytes / 2;
        // The open slot can't be pruned before it is sealed, so its growth pays for the move.
        let is_outgrown = is_full && self.bytes <= open.bytes - open.dead_bytes;
        if self.over_budget(open, is_retry).is_some() {
            Instant::LAST
        } else if is_cheap || is_outgrown {
            Instant::FIRST
        } else if self.bytes <= SMALL_BYTES {
            sealed_at.after(config.carry_life)
        } else {
            Instant::LAST
        }
    }
}
