//! Lends a scheduler's places to the claims of limited queues, which `runtime::limited` times.
//!
//! A limited claim may wait long for the queue's lock, and places come free meanwhile. So it reads for the room that the worker
//! may have by then, and learns the actual room once it has the lock.

use core::iter;

use super::{Fault, Queue, QueueNo, Scheduler, Span, Tick, Wake};
use crate::flow::Room;

impl Scheduler {
    /// While a queue is limited, its lanes are neither polled nor claimed.
    pub fn set_limited(&mut self, queue: QueueNo, is_limited: bool) {
        self.queues[queue.0].is_limited = is_limited;
        self.queues[queue.0].begin_by.clear();
        for &place in &self.queues[queue.0].lanes {
            self.lanes[place].state.handle_limits_changed();
        }
        self.handle_wake(Wake::Queue(queue));
    }

    /// How long a job of a limited claim may wait for a place: 250 ms by default. It holds capacity meanwhile, and a pause of
    /// its group does not reach it.
    const fn limited_patience(&self) -> Span {
        Span::from_us(self.config.patience.us() as u64 / 4)
    }

    /// How long such a job may be expected to wait. The rest of its patience allows for variations.
    pub(super) const fn limited_horizon_us(&self) -> u64 {
        self.limited_patience().us() as u64 / 5 * 4
    }

    /// Whether a limited claim may begin. It may not if enough are in flight, or the worker drains.
    #[must_use]
    pub const fn may_claim_limited(&self) -> bool {
        self.drain.is_none() && self.limited_in_flight < self.config.claims_in_flight_max
    }

    /// The jobs of a limited queue that the worker can take now.
    #[must_use]
    pub fn limited_room(&self, queue: QueueNo) -> Room {
        let rows = if self.drain.is_none() { self.rows(queue.0).into() } else { 0 };
        let of_queue = &self.queues[queue.0];
        let taken = of_queue.in_hand().saturating_add(of_queue.asked);
        Room { places: of_queue.limit.saturating_sub(taken).into(), ahead: rows }.within(rows)
    }

    /// Whether that room is worth a claim, given whether the claim can be expected to prefetch.
    #[must_use]
    pub fn has_limited_room(&self, queue: QueueNo, prefetches: bool) -> bool {
        self.limited_room(queue).places > 0 || (prefetches && self.has_room(queue.0))
    }

    /// Begins a limited claim, and returns the most jobs that it may take: the room after twice the usual time of a claim.
    pub fn begin_limited_claim(&mut self, queue: QueueNo, reads_ahead: bool, now: Tick) -> u16 {
        let Queue { limit, run_times, claim_time, .. } = self.queues[queue.0];
        let meanwhile_us = if run_times.jobs > 0 { 2 * claim_time.us() as u64 } else { 0 };
        let ending = u64::from(limit).saturating_mul(meanwhile_us) / run_times.mean_us();
        let staying = u64::from(self.queues[queue.0].in_hand()).saturating_sub(ending);
        let most = if reads_ahead { self.room(queue.0) } else { limit };
        let rows =
            u64::from(most).saturating_sub(staying).min(self.config.claim_rows.into()) as u16;
        self.limited_in_flight += 1;
        self.queues[queue.0].limited_claim = Some((now, rows));
        rows
    }

    /// The limited claim has ended, with `rows` jobs in hand.
    ///
    /// # Errors
    /// A [`Fault`] if it took more than it may. The jobs are in hand all the same.
    pub fn handle_limited_claimed(
        &mut self,
        queue: QueueNo,
        rows: u16,
        now: Tick,
    ) -> Result<(), Fault> {
        let begin_by = now.after(self.limited_patience());
        self.limited_in_flight -= 1;
        let queue = &mut self.queues[queue.0];
        let (sent, most) = queue.limited_claim.take().unwrap_or((now, 0));
        if rows > 0 {
            queue.add_claim_time(now.since(sent));
            queue.waits_since.get_or_insert(now);
        }
        queue.waiting += u32::from(rows);
        queue.begin_by.extend(iter::repeat_n(begin_by, rows.into()));
        if rows > most {
            return Err(Fault::Unbalanced {
                what: "jobs of one claim",
                expected: most.into(),
                found: rows.into(),
            });
        }
        Ok(())
    }

    /// The host hands back so many waiting jobs of its own choice, and then reports them by [`Scheduler::handle_finished`].
    pub fn handle_withdrawn(&mut self, queue: QueueNo, jobs: u32) {
        let queue = &mut self.queues[queue.0];
        // The others may be the oldest, so they keep the earliest times.
        queue.begin_by.truncate(queue.begin_by.len().saturating_sub(jobs as usize));
        queue.stop_waiting(jobs);
        queue.waits_since = queue.waits_since.filter(|_| queue.waiting > 0);
    }
}

#[cfg(test)]
mod tests {
    use super::super::{LaneSpec, QueueSpec, SchedulerAction, SchedulerConfig};
    use super::*;
    use crate::ids::{LaneId, Priority, Shard};

    const QUEUE: QueueNo = QueueNo(0);

    fn scheduler(queues: i64, limit: u32) -> Scheduler {
        let lane = |id| LaneSpec { lane: LaneId(id), priority: Priority(1), shard: Shard(0) };
        let queues = (0..queues).map(|id| QueueSpec { limit, lanes: alloc::vec![lane(id)] });
        Scheduler::new(SchedulerConfig::new(None, 7), queues.collect())
    }

    /// A limited queue of four places, whose claims have taken 100 ms and whose jobs have taken `run_ms`.
    fn distant(run_ms: u64) -> Scheduler {
        let mut scheduler = scheduler(1, 4);
        scheduler.set_limited(QUEUE, true);
        for _ in 0..20 {
            scheduler.begin_limited_claim(QUEUE, true, Tick(0));
            scheduler.handle_limited_claimed(QUEUE, 1, Tick(100_000)).expect("there is room");
            assert!(matches!(scheduler.poll(Tick(100_000)), Some(SchedulerAction::Begin { .. })));
            scheduler.handle_finished(QUEUE, 1, Some(Span::from_ms(run_ms))).expect("one runs");
        }
        scheduler
    }

    #[test]
    fn limited_claims_are_bounded_and_leave_plain_queues_their_claims() {
        let mut scheduler = scheduler(6, 3);
        (0..5).for_each(|no| scheduler.set_limited(QueueNo(no), true));
        for no in 0..4 {
            assert_eq!(scheduler.begin_limited_claim(QueueNo(no), true, Tick(0)), 3);
        }
        (0..6).for_each(|id| scheduler.handle_wake(Wake::Lane(LaneId(id))));
        assert!(matches!(
            scheduler.poll(Tick(0)),
            Some(SchedulerAction::Claim { queue: QueueNo(5), .. })
        ));
        assert_eq!((scheduler.poll(Tick(0)), scheduler.may_claim_limited()), (None, false));
        scheduler.handle_limited_claimed(QUEUE, 1, Tick(1)).expect("one is within the claim");
        assert_eq!([0, 4].map(|no| scheduler.limited_room(QueueNo(no)).rows()), [2, 3]);
    }

    #[test]
    fn only_jobs_that_will_begin_in_time_are_prefetched() {
        let ahead = |run_ms| distant(run_ms).limited_room(QUEUE).ahead;
        assert_eq!([20, 130, 300].map(ahead), [40, 4, 0]);
    }

    #[test]
    fn a_claim_reads_for_the_places_that_come_free_while_it_waits() {
        let mut scheduler = distant(20);
        scheduler.begin_limited_claim(QUEUE, false, Tick(0));
        scheduler.handle_limited_claimed(QUEUE, 4, Tick(100_000)).expect("there is room");
        assert!(!scheduler.has_limited_room(QUEUE, false));
        assert_eq!(scheduler.begin_limited_claim(QUEUE, false, Tick(100_000)), 4);
    }

    #[test]
    fn a_prefetched_job_is_handed_back_after_250_ms_even_if_others_begin() {
        let mut scheduler = distant(20);
        scheduler.begin_limited_claim(QUEUE, true, Tick(0));
        scheduler.handle_limited_claimed(QUEUE, 8, Tick(0)).expect("there is room");
        assert_eq!(scheduler.poll(Tick(0)), Some(SchedulerAction::Begin { queue: QUEUE, jobs: 4 }));
        scheduler.handle_withdrawn(QUEUE, 1);
        scheduler.handle_finished(QUEUE, 2, None).expect("they are in hand");
        let begun = scheduler.poll(Tick(249_000));
        assert_eq!(begun, Some(SchedulerAction::Begin { queue: QUEUE, jobs: 1 }));
        assert_eq!(scheduler.next_wake(), Some(Tick(250_000)));
        scheduler.handle_finished(QUEUE, 1, None).expect("it runs");
        let late = scheduler.poll(Tick(250_000));
        assert_eq!(late, Some(SchedulerAction::HandBack { queue: QUEUE, jobs: 2 }));
    }
}
