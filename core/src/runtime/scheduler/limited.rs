//! Lends a scheduler's places to the claims of limited queues, which `runtime::limited` times.

use super::{Fault, QueueNo, Scheduler, Tick, Wake};

impl Scheduler {
    /// While a queue is limited, its lanes are neither polled nor claimed, and nothing is prefetched.
    pub fn set_limited(&mut self, queue: QueueNo, is_limited: bool) {
        self.queues[queue.0].is_limited = is_limited;
        for &place in &self.queues[queue.0].lanes {
            self.lanes[place].state.handle_limits_changed();
        }
        self.handle_wake(Wake::Queue(queue));
    }

    /// How many jobs of a limited queue could start now; `None` if no limited claim may begin, because enough are in
    /// flight or the worker drains.
    #[must_use]
    pub fn limited_room(&self, queue: QueueNo) -> Option<u16> {
        let may_claim =
            self.drain.is_none() && self.limited_in_flight < self.config.claims_in_flight_max;
        may_claim.then(|| self.rows(queue.0) as u16)
    }

    /// Reserves `rows` places for a limited claim, until [`Scheduler::handle_limited_claimed`].
    pub fn begin_limited_claim(&mut self, queue: QueueNo, rows: u16, now: Tick) {
        self.limited_in_flight += 1;
        self.queues[queue.0].limited_asked_at = Some(now);
        self.queues[queue.0].asked += u32::from(rows);
    }

    /// The limited claim for `asked` jobs has ended, with `rows` of them in hand.
    ///
    /// # Errors
    /// A [`Fault`] if it took more than it asked for. The jobs are in hand all the same.
    pub fn handle_limited_claimed(
        &mut self,
        queue: QueueNo,
        asked: u16,
        rows: u16,
        now: Tick,
    ) -> Result<(), Fault> {
        self.limited_in_flight -= 1;
        let queue = &mut self.queues[queue.0];
        queue.asked -= u32::from(asked);
        if let Some(sent) = queue.limited_asked_at.take().filter(|_| rows > 0) {
            queue.add_claim_time(now.since(sent));
        }
        queue.waits_since = queue.waits_since.or((rows > 0).then_some(now));
        queue.waiting += u32::from(rows);
        if rows > asked {
            return Err(Fault::Unbalanced {
                what: "jobs of one claim",
                expected: asked.into(),
                found: rows.into(),
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{LaneSpec, QueueSpec, SchedulerAction, SchedulerConfig};
    use super::*;
    use crate::ids::{LaneId, Priority, Shard};

    #[test]
    fn limited_claims_are_bounded_and_leave_plain_queues_their_claims() {
        let lane = |id| LaneSpec { lane: LaneId(id), priority: Priority(1), shard: Shard(0) };
        let queues = (0..6).map(|id| QueueSpec { limit: 3, lanes: alloc::vec![lane(id)] });
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), queues.collect());
        (0..5).for_each(|no| scheduler.set_limited(QueueNo(no), true));
        (0..4).for_each(|no| scheduler.begin_limited_claim(QueueNo(no), 3, Tick(0)));
        (0..6).for_each(|id| scheduler.handle_wake(Wake::Lane(LaneId(id))));
        assert!(matches!(
            scheduler.poll(Tick(0)),
            Some(SchedulerAction::Claim { queue: QueueNo(5), .. })
        ));
        assert_eq!((scheduler.poll(Tick(0)), scheduler.limited_room(QueueNo(4))), (None, None));
        scheduler
            .handle_limited_claimed(QueueNo(0), 3, 1, Tick(1))
            .expect("one of three is within the claim");
        assert_eq!([0, 4].map(|no| scheduler.limited_room(QueueNo(no))), [Some(2), Some(3)]);
    }
}
