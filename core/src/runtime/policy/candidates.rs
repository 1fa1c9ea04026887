//! Sorts a ring's sealed slots by whether and how they may be pruned now.

use alloc::vec::Vec;

use super::config::sealed_at;
use super::{BlockedReason, BlockedSlot, RingAction, RingObservation, RingPolicyConfig, load_of};
use crate::job::SlotLoad;
use crate::ring::{Ring, Segment};
use crate::time::Instant;

/// Each list is in order of age.
pub(super) struct Candidates {
    /// The number of pruned slots that the ring lacks.
    needed: usize,
    /// Ripe slots that carry nothing.
    light: Vec<Segment>,
    /// Ripe slots that carry failures.
    heavy: Vec<Segment>,
    /// Slots that may be pruned early, because the ring needs them.
    spare: Vec<Segment>,
    /// Slots that the ring needs, and whose waiting jobs or open receipts may be moved.
    movable: Vec<Move>,
    /// When time alone makes another slot a candidate.
    pub(super) changes_at: Instant,
}

struct Move {
    slot: Segment,
    aborts: u32,
    is_ripe: bool,
    /// See `Backlog::share`.
    share: i64,
}

impl Candidates {
    pub(super) fn none_before(changes_at: Instant) -> Self {
        let (light, heavy, spare, movable) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        Self { needed: 0, light, heavy, spare, movable, changes_at }
    }

    /// `is_full` means that a rotation is due and no slot is free.
    pub(super) fn find(
        config: &RingPolicyConfig,
        RingObservation { view, loads }: &RingObservation,
        blocked: &[BlockedSlot],
        (open, is_full): (&SlotLoad, bool),
    ) -> Self {
        let needed = config.ahead(view).saturating_sub(view.pruned_count());
        let mut found = Self { needed, ..Self::none_before(Instant::LAST) };
        // In a full ring, a prune also lets the open slot be sealed, and its rows be dropped.
        let credit = if is_full && view.ring == Ring::Queue { open.droppable_hint } else { 0 };
        for slot in view.sealed_oldest_first() {
            let (segment, load) = (slot.segment(), load_of(loads, &slot));
            let blocked = blocked.iter().find(|blocked| blocked.segment == segment);
            if blocked.is_some_and(|blocked| blocked.awaits_operator) {
                continue;
            }
            let ripe_at = config.ripe_at(&slot, load);
            let needed_at = if needed > 0 {
                let droppable_hint = load.droppable_hint.saturating_add(credit);
                config.worth_it_at(&slot, &SlotLoad { droppable_hint, ..*load })
            } else {
                Instant::LAST
            };
            let aborts = blocked.map_or(0, |blocked| blocked.aborted_moves);
            let (movable_at, share) = match blocked.map(|slot| (slot, &slot.reason, slot.backlog)) {
                Some((blocked, BlockedReason::Active, _)) if view.ring == Ring::Claim => {
                    (blocked.retry_at, 0)
                }
                Some((_, BlockedReason::Waiting(_), Some(backlog))) => {
                    let sealed = (load, sealed_at(&slot));
                    let at = backlog.movable_at(config, sealed, (open, is_full), aborts > 0);
                    (at, backlog.share(load))
                }
                Some(_) | None => (Instant::LAST, 0),
            };
            let movable_at = movable_at.max(needed_at);
            let retry_at = blocked.map_or(Instant::FIRST, |blocked| blocked.retry_at);
            if movable_at <= view.now {
                let is_ripe = view.ring == Ring::Queue && ripe_at <= view.now;
                found.movable.push(Move { slot: segment, aborts, is_ripe, share });
            } else if ripe_at.max(retry_at) <= view.now {
                let ripe = if load.carried_hint > 0 { &mut found.heavy } else { &mut found.light };
                ripe.push(segment);
            } else if needed_at.max(retry_at) <= view.now {
                found.spare.push(segment);
            } else {
                let next = ripe_at.min(needed_at).max(retry_at).min(movable_at);
                found.changes_at = found.changes_at.min(next);
            }
        }
        found
    }

    /// The prune to try first: of ripe slots, then with a move from a ripe slot, then of spare
    /// slots, and then with any move. Among moves, those that have aborted go last.
    pub(super) fn action(&self, config: &RingPolicyConfig) -> Option<RingAction> {
        let ripe = self.light.len() + self.heavy.len();
        let best = self.movable.iter().min_by_key(|of| (of.aborts, !of.is_ripe, of.share));
        if let Some(best) = best.filter(|best| ripe == 0 && (best.is_ripe || self.spare.is_empty()))
        {
            return Some(RingAction::PruneWithWaiting { slot: best.slot });
        }
        // Besides the ripe slots, only as many as the ring needs are wanted; the others replace
        // those that turn out to be blocked.
        let spare = if best.is_some_and(|best| best.is_ripe) { &[][..] } else { &self.spare };
        let mut slots = [&self.light, &self.heavy, spare].concat();
        slots.truncate(config.tries_max);
        let wanted = ripe.max(self.needed).min(slots.len());
        (wanted > 0).then_some(RingAction::Prune { slots, wanted })
    }
}
