//! Stops a queue that a handler pauses, and starts it again.
//!
//! An attempt frees its place before its outcome is stored, so the database cannot refuse the next claim yet. Until it
//! can, and the claims from before have returned, the scheduler claims nothing and releases the jobs that have not begun.

use super::{Queue, QueueNo, Scheduler, SchedulerAction, Span, Tick, Wake};

/// Ends of one queue's pauses that are this close cause one poll, at the later end.
const TOGETHER: Span = Span::from_ms(100);

impl Queue {
    /// Whether a queue that is being paused has jobs to release, or nothing left to wait for.
    pub(super) fn pausing_is_due(&self) -> bool {
        let is_claiming = self.asked > 0 || self.limited_claim.is_some();
        self.pausing.is_some_and(|unstored| self.waiting > 0 || (unstored == 0 && !is_claiming))
    }
}

#[doc(hidden)]
impl Scheduler {
    /// An attempt's outcome will pause the queue. Call it before [`Scheduler::handle_finished`].
    pub fn handle_pausing(&mut self, queue: QueueNo) {
        *self.queues[queue.0].pausing.get_or_insert(0) += 1;
    }

    /// That outcome is no longer kept. If it was stored, the pause lasts for at most `span` from now.
    pub fn handle_pause_settled(&mut self, queue: QueueNo, span: Span, now: Tick) {
        if let Some(unstored) = &mut self.queues[queue.0].pausing {
            *unstored = unstored.saturating_sub(1);
        }
        let end = now.after(span);
        self.pause_ends.retain(|&(at, of)| of != queue || at > end || at.after(TOGETHER) < end);
        self.pause_ends.insert((end, queue));
    }

    /// When to call [`Scheduler::poll_pause_ends`].
    #[must_use]
    pub fn next_pause_end(&self) -> Option<Tick> {
        self.pause_ends.first().map(|(at, _)| *at)
    }

    /// Has the queues polled whose pauses have ended. If there were any, the host should notify other workers.
    pub fn poll_pause_ends(&mut self, now: Tick) -> bool {
        let before = self.pause_ends.len();
        while self.next_pause_end().is_some_and(|at| at <= now)
            && let Some((_, queue)) = self.pause_ends.pop_first()
        {
            self.handle_wake(Wake::Queue(queue));
        }
        self.pause_ends.len() < before
    }

    pub(super) fn poll_pausing(&mut self) -> Option<SchedulerAction> {
        while let Some(no) = self.queues.iter().position(Queue::pausing_is_due) {
            if self.queues[no].waiting > 0 {
                return Some(self.hand_back(no));
            }
            self.queues[no].pausing = None;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Claimed, LaneSpec, QueueSpec, SchedulerConfig};
    use super::*;
    use crate::ids::{LaneId, Priority, Shard};

    const QUEUE: QueueNo = QueueNo(0);
    const LANE: LaneId = LaneId(1);

    #[test]
    fn a_claim_in_flight_is_released_and_none_follows_until_the_pause_is_stored() {
        let lanes = alloc::vec![LaneSpec { lane: LANE, priority: Priority(1), shard: Shard(0) }];
        let queues = alloc::vec![QueueSpec { limit: 2, lanes }];
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), queues);
        let (now, claimed) = (Tick(0), Claimed { rows: 2, more: true, waited: Span::ZERO });
        scheduler.handle_wake(Wake::Lane(LANE));
        assert!(matches!(scheduler.poll(now), Some(SchedulerAction::Claim { rows: 2, .. })));

        (0..2).for_each(|_| scheduler.handle_pausing(QUEUE));
        scheduler.handle_pause_settled(QUEUE, Span::from_ms(990), now);
        scheduler.handle_claimed(LANE, claimed, now).expect("a claim is in flight");
        assert_eq!(scheduler.poll(now), Some(SchedulerAction::HandBack { queue: QUEUE, jobs: 2 }));
        scheduler.handle_finished(QUEUE, 2, None).expect("both are in hand");
        assert_eq!((scheduler.poll(now), scheduler.limited_room(QUEUE).rows()), (None, 0));

        scheduler.handle_pause_settled(QUEUE, Span::from_secs(1), now);
        assert!(matches!(scheduler.poll(now), Some(SchedulerAction::Claim { rows: 2, .. })));
        let ends = [999_999, 1_000_000, 1_000_001].map(|us| scheduler.poll_pause_ends(Tick(us)));
        assert_eq!(ends, [false, true, false]);
    }
}
