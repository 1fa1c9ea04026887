//! Decides when to rotate and prune a ring, by policy and not by tick (law 15).
//!
//! From an observed ring the policy decides one action. Its terms:
//!
//! - The open slot is rotated when it holds something that a prune would drop and is old or large.
//!   A slot that holds nothing but failures inside the floor gains nothing by it and stays open.
//! - A prune is *worth it* when it carries little beside what it drops, or when the slot has been
//!   sealed for [`RingPolicyConfig::carry_life`].
//! - A sealed slot is *ripe* when its history is past the window and a prune is worth it. Without
//!   need, only ripe slots are pruned.
//! - When too few pruned slots stand ahead, the ring *needs* slots, and the oldest sealed ones that
//!   are worth it are pruned before they are ripe. Failing that, the open slot grows beyond its
//!   size, until the rows that it holds make a carry cheap.
//!
//! So a failure is carried at most `floor / carry_life` times, not counting carries that cost next
//! to nothing beside the prune that they are part of, whatever the load. While a repair needs it past
//! the floor, it goes on being carried at most once per `carry_life`.
//!
//! - A ring that needs slots also frees those that only waiting jobs hold, by moving the jobs to the
//!   open slot (`policy/backlog.rs`): ripe slots before any history is dropped early, and others if
//!   nothing else can be pruned. In the claim ring, a slot's open receipts are carried instead.
//! - A slot that can't be pruned now is skipped and tried again after a back-off (law 7).
//! - A carry that fails leaves its copies as dead rows in the open slot, and SQL can't see how full the disk is.
//!   So ripe slots without a carry go first, and a slot whose tries fail waits for an operator once dead rows
//!   take as much room as it does.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::mem::{Discriminant, discriminant};

use crate::fault::Fault;
use crate::job::{SlotLoad, WaitingJobs};
use crate::ring::waste::Waste;
use crate::ring::yielding::Yield;
use crate::ring::{RingView, Segment, SlotView};
use crate::time::{Instant, Span};

mod backlog;
mod blocked;
mod candidates;
mod config;
mod full;
mod obstacle;

use backlog::Backlog;
pub use blocked::{BlockedReason, BlockedSlot};
use candidates::Candidates;
pub use config::RingPolicyConfig;
pub use full::FullCause;
pub use obstacle::{Obstacle, has_wasted_its_size};

/// The pause after a prune has yielded. It does not grow: a standby's confirmation soon becomes stale.
const YIELD_PAUSE: Span = Span::from_secs(3);

/// One ring with the loads of its slots, observed at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RingObservation {
    /// The ring.
    pub view: RingView,
    /// One load for each slot, by slot number.
    pub loads: Vec<SlotLoad>,
}

/// The next action for a ring.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RingAction {
    /// Nothing before `until` on the database's clock, unless the loads change.
    Nothing {
        /// Later than the observation; [`Instant::LAST`] if time alone changes nothing.
        until: Instant,
    },
    /// Open the next pruned slot.
    Rotate,
    /// Try to prune these, in this order, until `wanted` of them are pruned. Report each try by
    /// [`RingPolicy::handle_pruned`] or [`RingPolicy::handle_blocked`].
    Prune {
        /// Sealed segments, at most [`RingPolicyConfig::tries_max`]: those past the window that
        /// carry nothing, those that carry failures, and then others that the ring needs; each
        /// oldest first.
        slots: Vec<Segment>,
        /// At least 1, at most as many as `slots`.
        wanted: usize,
    },
    /// Try to prune this slot and move its waiting jobs to the open one: the ring needs it. Report
    /// it as the others; jobs that still wait are [`BlockedReason::Active`] then. In the claim ring,
    /// carry the slot's open receipts.
    ///
    /// The slot has more than [`WAITING_CARRIED_MAX`](crate::limits::WAITING_CARRIED_MAX) waiting jobs
    /// only if they were reported by [`RingPolicy::handle_backlog`].
    PruneWithWaiting {
        /// A sealed segment.
        slot: Segment,
    },
    /// A rotation is due, no slot is ready and none can be pruned now: the open slot grows.
    Full {
        /// As for `Nothing`.
        until: Instant,
        /// Figures of the ring, with the slots that can't be pruned.
        report: RingReport,
        /// Whether it is to be reported now: when it begins, when it has a new kind of cause, and at intervals of
        /// [`RingPolicyConfig::faulty_longest`].
        is_alarm: bool,
    },
}

/// Figures of a ring for an operator.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RingReport {
    /// When it was observed.
    pub now: Instant,
    /// Slots ready to be opened.
    pub pruned_ahead: usize,
    /// Sealed slots.
    pub sealed: usize,
    /// Bytes of the open slot.
    pub open_bytes: i64,
    /// Bytes of all slots.
    pub total_bytes: i64,
    /// How far back the retained history reaches: since the oldest sealed slot was opened.
    pub history: Span,
    /// Slots that could not be pruned when last tried, oldest first, with how long they have been
    /// pinned.
    pub blocked: Vec<BlockedSlot>,
}

/// Decides about one ring. Remembers only the prunes that it tried; a new leader starts without
/// them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RingPolicy {
    config: RingPolicyConfig,
    blocked: Vec<BlockedSlot>,
    /// The open segment's bytes at the last observation, to foresee when it will be full.
    last_open: Option<(Segment, i64, Instant)>,
    /// When it was last reported that the ring is full, since it was last rotated.
    full_reported_at: Option<Instant>,
    /// The kinds of obstacles that have been reported since then.
    reported: Vec<Discriminant<Obstacle>>,
    /// Whether an alarm is waiting for new tries of the slots that it would name.
    is_rechecking: bool,
    /// The slot whose prune has yielded to a backup. No slot is tried before its `retry_at`.
    yielded: Option<BlockedSlot>,
    /// Whether the ring, as last observed, needs a slot now or after its next rotation.
    is_tight: bool,
    /// The open segment as last observed, and the bytes that aborted moves have copied to it. The
    /// server's statistics count dead rows, so they underestimate large jobs.
    wasted: Option<(Segment, i64)>,
    /// The open slot's dead bytes by those statistics, as last observed.
    dead_bytes: i64,
}

impl RingPolicy {
    /// A policy that has tried nothing yet.
    #[must_use]
    pub const fn new(config: RingPolicyConfig) -> Self {
        Self {
            config,
            blocked: Vec::new(),
            last_open: None,
            full_reported_at: None,
            yielded: None,
            is_tight: false,
            wasted: None,
            dead_bytes: 0,
            reported: Vec::new(),
            is_rechecking: false,
        }
    }

    /// Replaces the configuration, and keeps what is known about blocked slots.
    pub const fn reconfigure(&mut self, config: RingPolicyConfig) {
        self.config = config;
    }

    /// Decides the next action for the ring as observed. After anything but `Nothing` and `Full`,
    /// do it and observe again.
    ///
    /// # Errors
    /// A [`Fault`] if the loads are not one for each slot of the view.
    pub fn decide(&mut self, observed: &RingObservation) -> Result<RingAction, Fault> {
        let RingObservation { view, loads } = observed;
        let same = view.slots.iter().map(|s| s.slot).eq(loads.iter().map(|l| l.slot));
        let Some(open) = view.slot(view.current.slot).filter(|_| same) else {
            let (expected, found) = (view.slots.len() as i64, loads.len() as i64);
            return Err(Fault::Unbalanced { what: "loads of the ring's slots", expected, found });
        };
        self.blocked.retain(|blocked| view.slots.iter().any(|slot| blocked.is_still(slot)));
        self.yielded.take_if(|yielded| !view.slots.iter().any(|slot| yielded.is_still(slot)));
        let all = self.blocked.iter_mut().chain(&mut self.yielded);
        all.for_each(|blocked| blocked.observe(view, loads));
        self.is_tight = view.pruned_count() <= self.config.ahead(view);

        // A full ring keeps its open slot, so a vacuum must also reset the count. A move checks the budget again itself.
        let open_load = load_of(loads, open);
        let was_vacuumed = open_load.dead_bytes < self.dead_bytes / 2;
        self.dead_bytes = open_load.dead_bytes;
        self.wasted.take_if(|(segment, _)| *segment != view.current || was_vacuumed);
        let (_, wasted) = *self.wasted.get_or_insert((view.current, 0));

        let open_load = &SlotLoad { dead_bytes: open_load.dead_bytes.max(wasted), ..*open_load };
        self.blocked.iter_mut().for_each(|blocked| blocked.observe_waste(open_load));
        let full_bytes = self.config.full_bytes(view);
        let is_due = self.rotation_due(view, open, open_load, full_bytes);
        if is_due && view.next_pruned().is_some() {
            (self.last_open, self.full_reported_at) = (None, None);
            self.is_rechecking = false;
            return Ok(RingAction::Rotate);
        }
        let candidates = match self.yielded.as_ref().filter(|slot| slot.retry_at > view.now) {
            Some(yielded) => Candidates::none_before(yielded.retry_at),
            None => Candidates::find(&self.config, observed, &self.blocked, (open_load, is_due)),
        };
        if let Some(action) = candidates.action(&self.config) {
            return Ok(action);
        }
        let full_at = self.full_at(view, open_load, full_bytes);
        let rotates_at = if is_due || !open_load.has_droppable {
            Instant::LAST
        } else {
            let by_age = open.opened_at.after(self.config.rotate_age);
            by_age.min(full_at.max(open.opened_at.after(self.config.rotate_min_age)))
        };
        let until = rotates_at.min(candidates.changes_at);
        if is_due {
            let report = self.report(observed);
            let is_alarm = self.is_full_alarm_due(&report);
            // Slots are rechecked only once, so that slow tries cannot postpone the alarm for ever.
            self.is_rechecking = is_alarm && !self.is_rechecking && self.retry_stale(view.now);
            if self.is_rechecking {
                return self.decide(observed);
            }
            self.note_reported(&report);
            return Ok(RingAction::Full { until, report, is_alarm });
        }
        Ok(RingAction::Nothing { until })
    }

    fn is_reminder_due(&self, now: Instant) -> bool {
        self.full_reported_at.is_none_or(|last| now.since(last) >= self.config.faulty_longest)
    }

    fn is_full_alarm_due(&self, report: &RingReport) -> bool {
        let is_new = |slot: &BlockedSlot| !self.reported.contains(&discriminant(&slot.obstacle()));
        self.is_reminder_due(report.now) || report.blocked.iter().any(is_new)
    }

    fn note_reported(&mut self, report: &RingReport) {
        if self.is_reminder_due(report.now) {
            self.full_reported_at = Some(report.now);
            self.reported.clear();
        }
        for kind in report.blocked.iter().map(|blocked| discriminant(&blocked.obstacle())) {
            if !self.reported.contains(&kind) {
                self.reported.push(kind);
            }
        }
    }

    /// Ends the back-off of the slots whose obstacles may be gone. Returns whether there are any.
    fn retry_stale(&mut self, now: Instant) -> bool {
        let mut is_any = false;
        for blocked in &mut self.blocked {
            is_any |= blocked.retry_if_stale(now, &self.config);
        }
        is_any
    }

    /// Refines the reason that [`RingPolicy::handle_blocked`] has just been given.
    #[doc(hidden)]
    pub fn handle_obstacle(&mut self, segment: Segment, obstacle: Obstacle) {
        if let Some(blocked) = self.blocked.iter_mut().find(|blocked| blocked.segment == segment) {
            blocked.met = obstacle;
        }
    }

    /// The segment is pruned.
    pub fn handle_pruned(&mut self, segment: Segment) {
        self.yielded = None;
        self.blocked.retain(|blocked| blocked.segment != segment);
    }

    /// The prune of the segment yielded to a backup, as any other would: all prunes pause briefly,
    /// and each slot keeps its back-off. Returns whether the reason is new.
    pub fn handle_yielded(&mut self, segment: Segment, to: &Yield, now: Instant) -> bool {
        let reason = BlockedReason::Contended(Some(to.to_string()));
        let mut yielded = BlockedSlot::new(segment, reason, now, &self.config);
        yielded.met = Obstacle::Backup;
        yielded.retry_at = now.after(YIELD_PAUSE);
        let before = self.yielded.take();
        if let Some(before) = &before {
            (yielded.since, yielded.tries) = (before.since, before.tries.saturating_add(1));
        }
        let is_new = before.is_none_or(|before| before.reason != yielded.reason);
        self.yielded = Some(yielded);
        is_new
    }

    /// The segment could not be pruned; it is skipped until a back-off has passed.
    pub fn handle_blocked(&mut self, segment: Segment, reason: BlockedReason, now: Instant) {
        self.yielded = None;
        // A larger count is only a lower bound.
        let backlog = match &reason {
            BlockedReason::Waiting(jobs) if jobs.are_few() => Some(Backlog::of(jobs, now)),
            BlockedReason::Waiting(_)
            | BlockedReason::Contended(_)
            | BlockedReason::Active
            | BlockedReason::Faulty => None,
        };
        let known = self.blocked.iter_mut().find(|blocked| blocked.segment == segment);
        match known {
            Some(blocked) => {
                blocked.tried_again(reason, now, &self.config);
                blocked.backlog = backlog.or(blocked.backlog);
            }
            None => {
                let mut blocked = BlockedSlot::new(segment, reason, now, &self.config);
                blocked.backlog = backlog;
                self.blocked.push(blocked);
                self.blocked.sort_by_key(|blocked| blocked.segment.generation);
            }
        }
    }

    /// Whether the policy needs a full count of the waiting jobs that block the segment. Report it
    /// by [`RingPolicy::handle_backlog`].
    #[must_use]
    pub fn wants_backlog(&self, segment: Segment, now: Instant) -> bool {
        let is_unknown = |blocked: &BlockedSlot| {
            matches!(blocked.reason, BlockedReason::Waiting(_))
                && blocked.backlog.is_none_or(|backlog| backlog.is_stale(now))
        };
        self.is_tight && self.blocked.iter().any(|slot| slot.segment == segment && is_unknown(slot))
    }

    /// Records what `MeasureBacklog` found in a blocked segment.
    pub fn handle_backlog(&mut self, segment: Segment, jobs: &WaitingJobs, now: Instant) {
        if let Some(blocked) = self.blocked.iter_mut().find(|blocked| blocked.segment == segment) {
            blocked.backlog = Some(Backlog::of(jobs, now));
        }
    }

    /// A move of the blocked segment's waiting jobs was rolled back, and may have copied all of them.
    pub fn handle_aborted_move(&mut self, segment: Segment) {
        let blocked = self.blocked.iter_mut().find(|blocked| blocked.segment == segment);
        if let Some(BlockedSlot { backlog: Some(backlog), aborted_moves, .. }) = blocked
            && let Some((_, wasted)) = &mut self.wasted
        {
            *aborted_moves = aborted_moves.saturating_add(1);
            *wasted = wasted.saturating_add(backlog.bytes);
        }
    }

    /// A move was refused for the dead rows that it found in the open slot, which other processes may have left.
    pub fn handle_waste(&mut self, waste: Waste) {
        if let Some((_, wasted)) = &mut self.wasted {
            *wasted = waste.dead_bytes.max(*wasted);
        }
    }

    /// Slots whose wait for an operator is to be reported at `now`: when it begins, and then at intervals of
    /// [`RingPolicyConfig::faulty_longest`].
    pub fn take_alarms(&mut self, now: Instant) -> Vec<BlockedSlot> {
        let config = &self.config;
        let due =
            self.blocked.iter_mut().filter_map(|h| h.is_alarm_due(now, config).then(|| h.clone()));
        due.collect()
    }

    /// The figures of the ring.
    #[must_use]
    pub fn report(&self, observed: &RingObservation) -> RingReport {
        let view = &observed.view;
        let sealed = view.sealed_oldest_first();
        let oldest = sealed.first().map_or(view.now, |slot| slot.opened_at);
        let open = observed.loads.iter().find(|load| load.slot == view.current.slot);
        let mut blocked = self.blocked.clone();
        if let Some(yielded) = &self.yielded {
            blocked.retain(|other| other.segment != yielded.segment);
            blocked.push(yielded.clone());
            blocked.sort_by_key(|blocked| blocked.segment.generation);
        }
        RingReport {
            now: view.now,
            pruned_ahead: view.pruned_count(),
            sealed: sealed.len(),
            open_bytes: open.map_or(0, |load| load.bytes),
            total_bytes: observed.loads.iter().map(|load| load.bytes).sum(),
            history: view.now.since(oldest),
            blocked,
        }
    }

    fn rotation_due(
        &self,
        view: &RingView,
        open: &SlotView,
        load: &SlotLoad,
        full_bytes: i64,
    ) -> bool {
        let age = view.now.since(open.opened_at);
        let is_old = age >= self.config.rotate_age;
        let is_large = load.bytes >= full_bytes && age >= self.config.rotate_min_age;
        load.has_droppable && (is_old || is_large)
    }

    /// When to check again whether the open slot is full: half-way to when it will be, if it grows
    /// on as it did. In the past if it is full already.
    fn full_at(&mut self, view: &RingView, load: &SlotLoad, full_bytes: i64) -> Instant {
        let last = self.last_open.replace((view.current, load.bytes, view.now));
        let left = full_bytes.saturating_sub(load.bytes);
        if left <= 0 {
            return Instant::FIRST;
        }
        let Some((segment, bytes, at)) = last else { return Instant::LAST };
        let (grown, passed) = (load.bytes - bytes, view.now.since(at).us());
        if segment != view.current || grown <= 0 {
            return Instant::LAST;
        }
        let half_way = i128::from(left) * i128::from(passed) / i128::from(grown) / 2;
        let wait = Span::from_us(u64::try_from(half_way).unwrap_or(u64::MAX));
        view.now.after(wait.max(self.config.rotate_min_age))
    }
}

fn load_of<'a>(loads: &'a [SlotLoad], slot: &SlotView) -> &'a SlotLoad {
    let place = loads.iter().position(|load| load.slot == slot.slot);
    &loads[place.unwrap_or_default()]
}
