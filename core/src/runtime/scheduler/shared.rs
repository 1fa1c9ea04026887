//! Runs a scheduler on places that it shares with others, which `runtime::places` divides.

use super::{Queue, QueueNo, Scheduler, Span, Tick};
use crate::runtime::places::Demand;

/// The shortest and the longest time for which a claim keeps shared places. After that its server may be down.
const HOLD: [Span; 2] = [Span::from_ms(250), Span::from_secs(2)];

impl Scheduler {
    /// Sets how many jobs of the queue may run, including those that are running. From the first call on, each job that
    /// ends takes its place with it.
    pub fn set_places(&mut self, queue: QueueNo, places: u32) {
        (self.queues[queue.0].limit, self.queues[queue.0].is_shared) = (places, true);
    }

    /// What the queue holds and needs. `is_due`: whether a limited claim would begin now if there were a place.
    #[must_use]
    pub fn demand(&self, queue: QueueNo, is_due: bool, now: Tick) -> Demand {
        let Queue { limit, running, waiting, asked, limited_claim, pausing, .. } =
            self.queues[queue.0];
        let is_claiming = asked > 0 || limited_claim.is_some_and(|(_, rows)| rows > 0);
        let could_claim = self.claims_in_flight < self.config.claims_in_flight_max
            && self.ready_lanes(queue.0).any(|(_, lane)| lane.is_eligible(now));
        let is_due = is_due && self.may_claim_limited();
        let is_stalled = self.stalls_at(queue).is_some_and(|at| at <= now);
        let claims = (is_claiming || could_claim || is_due)
            && !is_stalled
            && self.drain.is_none()
            && pausing.is_none();
        Demand { running, spare: limit.saturating_sub(running), waiting, claims }
    }

    /// The next time after `now` at which the queue's demand changes by itself.
    #[must_use]
    pub fn demand_changes_at(&self, queue: QueueNo, now: Tick) -> Option<Tick> {
        let retries = self.ready_lanes(queue.0).map(|(_, lane)| lane.retry_at);
        retries.chain(self.stalls_at(queue)).filter(|at| *at > now).min()
    }

    /// When the oldest claim in flight has taken much longer than usual.
    fn stalls_at(&self, queue: QueueNo) -> Option<Tick> {
        let Queue { lanes, limited_claim, claim_time, .. } = &self.queues[queue.0];
        let lanes = lanes.iter().map(|&place| &self.lanes[place]);
        let sent = lanes.filter(|lane| lane.state.is_claiming()).map(|lane| lane.asked_at);
        let hold =
            Span::from_us((claim_time.us() as u64).saturating_mul(3)).clamp(HOLD[0], HOLD[1]);
        Some(sent.chain(limited_claim.map(|(sent, _)| sent)).min()?.after(hold))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Claimed, LaneSpec, QueueSpec, SchedulerAction, SchedulerConfig};
    use super::*;
    use crate::ids::{LaneId, Priority, Shard};

    const QUEUE: QueueNo = QueueNo(0);

    #[test]
    fn a_queue_without_places_polls_and_a_slow_claim_gives_them_up() {
        let lanes =
            alloc::vec![LaneSpec { lane: LaneId(1), priority: Priority(1), shard: Shard(0) }];
        let queues = alloc::vec![QueueSpec { limit: 8, lanes }];
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), queues);
        scheduler.set_places(QUEUE, 0);
        assert!(matches!(scheduler.poll(Tick(0)), Some(SchedulerAction::Poll { .. })));
        scheduler.handle_polled(&[LaneId(1)], Tick(0)).expect("a poll is in flight");
        assert_eq!(scheduler.poll(Tick(0)), None);
        assert!(scheduler.demand(QUEUE, false, Tick(0)).claims);

        scheduler.set_places(QUEUE, 2);
        assert!(matches!(scheduler.poll(Tick(0)), Some(SchedulerAction::Claim { rows: 2, .. })));
        let late = scheduler.demand_changes_at(QUEUE, Tick(0)).expect("the claim can stall");
        assert!(scheduler.demand(QUEUE, false, Tick(late.0 - 1)).claims);
        assert_eq!(scheduler.demand(QUEUE, false, late), Demand { spare: 2, ..Demand::default() });

        scheduler.set_places(QUEUE, 0);
        let claimed = Claimed { rows: 2, more: false, waited: Span::ZERO };
        scheduler.handle_claimed(LaneId(1), claimed, late).expect("a claim is in flight");
        assert_eq!(scheduler.demand(QUEUE, false, late).waiting, 2);
        scheduler.set_places(QUEUE, 1);
        assert_eq!(scheduler.poll(late), Some(SchedulerAction::Begin { queue: QUEUE, jobs: 1 }));
        scheduler.handle_finished(QUEUE, 1, None).expect("a job is running");
        assert_eq!(
            scheduler.demand(QUEUE, false, late),
            Demand { waiting: 1, ..Demand::default() }
        );
    }
}
