//! Slots that could not be pruned when last tried.

use alloc::string::String;
use core::fmt;

use super::RingPolicyConfig;
use super::backlog::Backlog;
use super::obstacle::{Obstacle, has_wasted_its_size};
use crate::job::{SlotLoad, WaitingJobs};
use crate::ring::waste::Waste;
use crate::ring::{RingView, Segment, SlotState, SlotView};
use crate::time::{Instant, Span};

/// Why a slot could not be pruned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BlockedReason {
    /// A lock was not available in time: a reader or a producer is in the slot. Names its session,
    /// if that was still there when it was asked for.
    Contended(Option<String>),
    /// It holds work that isn't finished: an open attempt, a waiting callback.
    Active,
    /// It holds jobs that no worker has claimed.
    Waiting(WaitingJobs),
    /// Its counts don't balance, or the server can't prune it; the fault was reported.
    Faulty,
}

/// Tries that must fail in a row before a slot waits for an operator: one may fail for a passing
/// reason, and rows that were retried or discarded count as dead, too.
const FAULTS_MIN: u32 = 2;

impl BlockedReason {
    /// Whether tries go on ever more rarely, and end once failed carries have left too many dead
    /// rows.
    const fn is_fault(&self) -> bool {
        match self {
            Self::Contended(_) | Self::Active | Self::Waiting(_) => false,
            Self::Faulty => true,
        }
    }
}

/// A slot that is skipped for now (law 7).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BlockedSlot {
    /// The slot and its generation.
    pub segment: Segment,
    /// Why the last try failed.
    pub reason: BlockedReason,
    /// When it was first found blocked.
    pub since: Instant,
    /// Tries that failed.
    pub tries: u32,
    /// When it is tried again, unless it awaits an operator.
    pub retry_at: Instant,
    /// Bytes of all its children, indexes included.
    pub bytes: i64,
    /// About how many bytes of dead rows lie in slots that were opened after this one, where failed carries
    /// leave their copies. They go when those slots are pruned.
    pub left_bytes: i64,
    /// Whether automatic tries have ended: the last ones failed with a fault, and dead rows take as
    /// much room as the slot does. Its [`Display`](fmt::Display) says what to do.
    pub awaits_operator: bool,
    /// Tries in a row that failed with a fault.
    faults: u32,
    /// The pause after the last try.
    pause: Span,
    /// When its wait for an operator was last reported.
    reported_at: Option<Instant>,
    /// Its waiting jobs, once all of them have been measured.
    pub(super) backlog: Option<Backlog>,
    /// Moves of those jobs that were rolled back.
    pub(super) aborted_moves: u32,
    /// What the last try met.
    pub(super) met: Obstacle,
    /// The dead rows that now forbid a move of its waiting jobs.
    over_budget: Option<Waste>,
}

impl BlockedSlot {
    pub(super) fn new(
        segment: Segment,
        reason: BlockedReason,
        now: Instant,
        config: &RingPolicyConfig,
    ) -> Self {
        let faults = u32::from(reason.is_fault());
        Self {
            segment,
            met: Obstacle::behind(&reason),
            over_budget: None,
            reason,
            since: now,
            tries: 1,
            retry_at: now.after(config.blocked_first),
            bytes: 0,
            left_bytes: 0,
            awaits_operator: false,
            faults,
            pause: config.blocked_first,
            reported_at: None,
            backlog: None,
            aborted_moves: 0,
        }
    }

    /// Records another failed try. A first fault restarts the pauses, also for a slot that was in
    /// use for days.
    pub(super) fn tried_again(
        &mut self,
        reason: BlockedReason,
        now: Instant,
        config: &RingPolicyConfig,
    ) {
        // Waiting jobs end a try before it reaches the fault that a move of those jobs has met.
        if self.faults == 0 || !matches!(reason, BlockedReason::Waiting(_)) {
            let longest =
                if reason.is_fault() { config.faulty_longest } else { config.blocked_longest };
            self.pause = if reason.is_fault() == (self.faults > 0) {
                Span::from_us((self.pause.us() as u64).saturating_mul(2)).min(longest)
            } else {
                config.blocked_first
            };
            self.faults = if reason.is_fault() { self.faults.saturating_add(1) } else { 0 };
        }
        self.met = Obstacle::behind(&reason);
        self.reason = reason;
        self.tries = self.tries.saturating_add(1);
        self.retry_at = now.after(self.pause);
    }

    /// Ends the back-off if the last try is old and met something that ends by itself. Returns whether it did.
    pub(super) fn retry_if_stale(&mut self, now: Instant, config: &RingPolicyConfig) -> bool {
        let is_stale = self.faults == 0
            && matches!(self.met, Obstacle::Lock | Obstacle::Running | Obstacle::Waiting)
            && now.since(self.retry_at.before(self.pause)) > config.blocked_first;
        if is_stale {
            self.retry_at = now;
        }
        is_stale
    }

    /// Compares the dead rows that failed carries can have left with the size of the slot. The wait
    /// for an operator ends by itself when later prunes have freed that space.
    pub(super) fn observe(&mut self, view: &RingView, loads: &[SlotLoad]) {
        let mut own = None;
        self.left_bytes = 0;
        for (slot, load) in view.slots.iter().zip(loads) {
            if slot.segment() == self.segment {
                own = Some(load);
                self.bytes = load.bytes;
            } else if slot.generation > self.segment.generation {
                self.left_bytes = self.left_bytes.saturating_add(load.dead_bytes);
            }
        }
        self.awaits_operator = self.faults >= FAULTS_MIN
            && own.is_some_and(|own| {
                has_wasted_its_size(own.bytes, own.carried_hint, self.left_bytes)
            });
        if !self.awaits_operator {
            self.reported_at = None;
        }
    }

    /// Notes whether the open slot's dead rows forbid a move of the waiting jobs.
    pub(super) fn observe_waste(&mut self, open: &SlotLoad) {
        let waits = matches!(self.met, Obstacle::Waiting | Obstacle::MoveAborted);
        let backlog = self.backlog.filter(|_| waits);
        self.over_budget = backlog.and_then(|jobs| jobs.over_budget(open, self.aborted_moves > 0));
    }

    pub(super) fn obstacle(&self) -> Obstacle {
        self.over_budget.map_or(self.met, Obstacle::Budget)
    }

    /// Whether its wait for an operator is to be reported now.
    pub(super) fn is_alarm_due(&mut self, now: Instant, config: &RingPolicyConfig) -> bool {
        let due = |last: Instant| now.since(last) >= config.faulty_longest;
        let is_due = self.awaits_operator && self.reported_at.is_none_or(due);
        if is_due {
            self.reported_at = Some(now);
        }
        is_due
    }

    pub(super) fn is_still(&self, slot: &SlotView) -> bool {
        slot.segment() == self.segment && slot.state == SlotState::Sealed
    }
}

impl fmt::Display for BlockedSlot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { segment, tries, left_bytes, .. } = self;
        write!(f, "{segment} could not be pruned (tries: {tries})")?;
        if self.awaits_operator {
            let slot = segment.slot.0;
            write!(
                f,
                ", and is not retried: failed tries left {left_bytes} bytes of dead rows, as much as the \
                 slot holds. Remove the cause (the error of each try was logged), then run `awa prune --slot \
                 {slot}`"
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for BlockedReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Contended(holder) => {
                f.write_str("another transaction held a lock on its tables for too long")?;
                holder.as_ref().map_or(Ok(()), |holder| write!(f, ": {holder}"))
            }
            Self::Active => f.write_str("an attempt of one of its jobs has not ended"),
            Self::Waiting(jobs) => match &jobs.queue {
                Some(queue) => write!(f, "job {} of queue {queue:?} waits", jobs.oldest),
                None => write!(
                    f,
                    "job {} waits in {}, which belongs to no queue",
                    jobs.oldest, jobs.lane
                ),
            },
            Self::Faulty => {
                f.write_str("the last prune failed with an error that was logged earlier")
            }
        }
    }
}
