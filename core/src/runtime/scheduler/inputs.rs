//! Takes in what a scheduler's host reports: notifications, finished jobs, and the results of claims and polls.
//!
//! An input only changes state, and [`Scheduler::poll`] chooses the next action. [`LaneState`] decides whether a
//! lane is claimed again, and the inputs decide how soon.

use alloc::collections::BTreeSet;
use alloc::format;

use super::lane_state::{LaneState, SentClaim};
use super::{
    Backoff, Claimed, Contention, Drain, Fault, Lane, LaneId, LaneSpec, Pace, QueueNo, Scheduler,
    Span, Standby, Tick, Wake,
};

/// Least time between two polls because a queue was resumed.
const RESUMED_EVERY: Span = Span::from_secs(1);
/// Shortest and longest time between claims of a lane that is taken to get new jobs all the time. Every role of the
/// database can notify workers: without jobs, a flood of notifications costs no more than the longest allows.
const ASSUMED_FIRST: Span = Span::from_us(500);
const ASSUMED_LONGEST: Span = Span::from_ms(8);

impl Scheduler {
    /// Adds a newly declared lane, and has its queue polled.
    pub fn add_lane(&mut self, queue: QueueNo, spec: LaneSpec) {
        let place = self.lanes.len();
        let seed = self.config.seed.wrapping_add(1 + place as u64);
        self.lanes.push(Lane {
            spec,
            queue: queue.0,
            state: LaneState::default(),
            asked_at: Tick::default(),
            served: 0,
            backoff: Backoff::new(self.config.retry_first, self.config.retry_longest, seed),
            retry_at: Tick::default(),
            frequent_until: Tick::default(),
            assumed: Pace::new(ASSUMED_FIRST, ASSUMED_LONGEST),
            contention: Contention::new(seed),
            standby: Standby::default(),
        });
        self.queues[queue.0].lanes.push(place);
        self.queues[queue.0].woken = true;
    }

    /// A claim has returned a job with only one attempt. From now on, the queue's jobs begin at once or are handed back.
    pub fn handle_single_attempt(&mut self, queue: QueueNo) {
        self.queues[queue.0].has_single_attempts = true;
    }

    /// A claim is committed. Its jobs wait for a place: [`super::SchedulerAction::Begin`] or
    /// [`super::SchedulerAction::HandBack`] follows.
    ///
    /// # Errors
    /// A [`Fault`] if no claim of the lane is in flight, or it brought more than was asked for; in
    /// the second case the jobs are in hand all the same.
    pub fn handle_claimed(
        &mut self,
        lane: LaneId,
        claimed: Claimed,
        now: Tick,
    ) -> Result<(), Fault> {
        let (place, claim) = self.claim_over(lane, "claimed")?;
        let queue = &mut self.queues[self.lanes[place].queue];
        queue.waits_since = queue.waits_since.or((claimed.rows > 0).then_some(now));
        queue.waiting = queue.waiting.saturating_add(claimed.rows.into());
        if claimed.rows > 0 {
            queue.add_claim_time(now.since(self.lanes[place].asked_at));
        }
        let lane = &mut self.lanes[place];
        lane.backoff.succeeded();
        lane.contention.note_backlog(claimed, now.since(lane.asked_at));
        let was_announced = lane.state.is_announced();
        // The only reason for another claim is that the lane gets new jobs all the time.
        let is_assumed = now < lane.frequent_until && !claimed.more && !claim.is_outdated;
        let delay = match (claimed.rows, claimed.more) {
            (0, false) if was_announced && !is_assumed => lane.contention.handle_lost(now),
            (0, false) => lane.contention.handle_vain(is_assumed),
            // Nothing was searched.
            (0, true) => Span::ZERO,
            (1.., _) => lane.contention.handle_found(claimed.waited, now),
        };
        lane.standby.handle_claimed(claimed, now);
        let pace = if claimed.rows > 0 { lane.assumed.restart() } else { lane.assumed.widen() };
        lane.retry_at = now.after(if is_assumed { delay.max(pace) } else { delay });
        lane.state.handle_claimed(claim, claimed.more || is_assumed);
        if claimed.rows > 0 && !was_announced {
            // No notification announced these jobs, so more may follow unannounced. A poll's result would not prove that:
            // it may see jobs that no claim can take.
            self.restart_polling(now);
        }
        if claimed.rows > claim.rows {
            let expected = i64::from(claim.rows);
            let found = i64::from(claimed.rows);
            return Err(Fault::Unbalanced { what: "jobs of one claim", expected, found });
        }
        Ok(())
    }

    /// Another session claims from the lane, and nothing was searched. The lane is tried again after a moment: its jobs
    /// may have come after the other claim began to search, or be more than that can take.
    ///
    /// # Errors
    /// A [`Fault`] if no claim of the lane is in flight.
    pub fn handle_lane_busy(&mut self, lane: LaneId, now: Tick) -> Result<(), Fault> {
        let (place, _) = self.claim_over(lane, "lane busy")?;
        let lane = &mut self.lanes[place];
        lane.retry_at = now.after(lane.contention.handle_busy());
        Ok(())
    }

    /// The claim of a lane found its queue paused. The lane isn't claimed again before a poll finds jobs in it,
    /// whatever notifications say. Polls once more soon: the queue may have been resumed meanwhile.
    ///
    /// # Errors
    /// A [`Fault`] if no claim of the lane is in flight.
    pub fn handle_paused(&mut self, lane: LaneId, now: Tick) -> Result<(), Fault> {
        let (place, _) = self.claim_over(lane, "lane paused")?;
        let lane = &mut self.lanes[place];
        lane.state.set_paused(true);
        lane.contention.handle_failed();
        self.handle_resumed(now);
        Ok(())
    }

    /// A queue was resumed, perhaps one of these: all are polled at once, but not more than once a second for this
    /// reason. Every role of the database can say so (H89).
    pub fn handle_resumed(&mut self, now: Tick) {
        let before = self.polling.resumed_before.map_or(now, |at| at.after(RESUMED_EVERY));
        self.polling.resumed_at.get_or_insert(before.max(now));
    }

    /// A poll found the queues of these lanes paused, and no others. Call it before [`Scheduler::handle_polled`].
    pub fn handle_paused_lanes(&mut self, paused: &[LaneId]) {
        let paused: BTreeSet<LaneId> = paused.iter().copied().collect();
        for lane in &mut self.lanes {
            lane.state.set_paused(paused.contains(&lane.spec.lane));
        }
    }

    /// A claim failed or its outcome is unknown. The lane is tried again after a back-off; jobs of
    /// a claim without an answer are rescued (H06).
    ///
    /// # Errors
    /// A [`Fault`] if no claim of the lane is in flight.
    pub fn handle_claim_failed(&mut self, lane: LaneId, now: Tick) -> Result<(), Fault> {
        let (place, _) = self.claim_over(lane, "claim failed")?;
        let lane = &mut self.lanes[place];
        lane.contention.handle_failed();
        lane.retry_at = now.after(lane.backoff.failed());
        Ok(())
    }

    /// A poll found unclaimed jobs in these lanes, and in no other of the queues that it covered.
    ///
    /// # Errors
    /// A [`Fault`] if no poll is in flight, or a lane is unknown; the others are taken in.
    pub fn handle_polled(&mut self, holding: &[LaneId], now: Tick) -> Result<(), Fault> {
        self.poll_over("polled")?;
        self.polling.backoff.succeeded();
        if self.polling.covers_all {
            self.polling.next_at = now.after(self.polling.pace.widen());
        }
        let mut unknown = None;
        for &lane in holding {
            match self.lane_index(lane) {
                Some(place) => self.lanes[place].state.handle_reported(),
                None => unknown = Some(lane),
            }
        }
        match unknown {
            Some(lane) => Err(unexpected("poll", &format!("jobs in unknown {lane}"))),
            None => Ok(()),
        }
    }

    /// A poll failed. All queues are polled after a back-off.
    ///
    /// # Errors
    /// A [`Fault`] if no poll is in flight.
    pub fn handle_poll_failed(&mut self, now: Tick) -> Result<(), Fault> {
        self.poll_over("poll failed")?;
        self.polling.retry_at = now.after(self.polling.backoff.failed());
        self.polling.next_at = self.polling.retry_at;
        Ok(())
    }

    /// Handles a notification. Safe to call as often as they come: one that brings nothing new
    /// costs nothing more (H44). One for an unknown lane polls all queues.
    pub fn handle_wake(&mut self, wake: Wake) {
        match wake {
            Wake::Lane(lane) => match self.lane_index(lane) {
                Some(place) => self.lanes[place].state.handle_announced(),
                None => self.handle_wake(Wake::All),
            },
            Wake::Queue(queue) => self.queues[queue.0].woken = true,
            Wake::All => self.queues.iter_mut().for_each(|queue| queue.woken = true),
        }
    }

    /// Jobs may enter this lane's queue without a notification, because one was throttled or a job was released. Polls start
    /// over at their shortest interval, even if the claim finds nothing. Lanes of other workers' queues are ignored.
    pub fn handle_throttled(&mut self, lane: LaneId, now: Tick) {
        if self.lane_index(lane).is_some_and(|place| !self.lanes[place].state.is_paused()) {
            self.restart_polling(now);
        }
    }

    /// Notifications of new jobs in this lane come so often that none will be received until `until`. The lane is claimed from
    /// at short intervals meanwhile.
    pub fn handle_frequent(&mut self, lane: LaneId, until: Tick) {
        if let Some(place) = self.lane_index(lane) {
            self.lanes[place].frequent_until = until;
            self.lanes[place].state.handle_reported();
        }
    }

    /// `jobs` of `queue` no longer run: they are complete in the batcher, or handed back. Together they ran
    /// for `ran`; `None`: they were handed back without a try, and say nothing of how long jobs run.
    ///
    /// # Errors
    /// A [`Fault`] if fewer ran; nothing is counted then.
    pub fn handle_finished(
        &mut self,
        queue: QueueNo,
        jobs: u32,
        ran: Option<Span>,
    ) -> Result<(), Fault> {
        let queue = &mut self.queues[queue.0];
        let value = i64::from(queue.running) - i64::from(jobs);
        if value < 0 {
            return Err(Fault::Negative { what: "jobs that run", value });
        }
        queue.running -= jobs;
        if queue.is_shared {
            queue.limit = queue.limit.saturating_sub(jobs);
        }
        if let Some(ran) = ran {
            queue.run_times.add(jobs, ran);
        }
        Ok(())
    }

    /// Begins the drain: nothing is claimed or begun from now on, and jobs that wait for a place are handed back at
    /// once (H60, H70). Those that still run at `deadline` are to be handed back then; a second call can only bring
    /// the deadline forward.
    pub fn drain(&mut self, deadline: Tick) {
        let drain =
            self.drain.get_or_insert(Drain { deadline, stopped: false, drained_said: false });
        drain.deadline = drain.deadline.min(deadline);
    }

    fn restart_polling(&mut self, now: Tick) {
        let next_at = now.after(self.polling.pace.restart());
        self.polling.next_at = self.polling.next_at.min(next_at);
    }

    fn claim_over(&mut self, lane: LaneId, heard: &str) -> Result<(usize, SentClaim), Fault> {
        let place = self.lane_index(lane);
        let ended = place.and_then(|place| Some((place, self.lanes[place].state.end_claim()?)));
        let Some((place, claim)) = ended else {
            return Err(unexpected(&format!("no claim of {lane} in flight"), heard));
        };
        self.claims_in_flight -= 1;
        self.queues[self.lanes[place].queue].asked -= u32::from(claim.rows);
        Ok((place, claim))
    }

    fn poll_over(&mut self, heard: &str) -> Result<(), Fault> {
        if !core::mem::take(&mut self.polling.in_flight) {
            return Err(unexpected("no poll in flight", heard));
        }
        Ok(())
    }
}

fn unexpected(step: &str, reply: &str) -> Fault {
    Fault::UnexpectedReply { step: step.into(), reply: reply.into() }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::super::{QueueSpec, SchedulerAction, SchedulerConfig};
    use super::*;
    use crate::claim::lane::LaneLock;
    use crate::{Priority, Shard};

    /// H51: while a queue is paused, notifications of its new jobs cause no claim, and polls go on at their pace. Jobs are
    /// claimed again after a poll that finds them, and after a notification once a poll found the pause over.
    #[test]
    fn a_paused_lane_is_left_alone_until_a_poll_says_otherwise() {
        let lane = LaneId(1);
        let spec = LaneSpec { lane, priority: Priority(1), shard: Shard(0) };
        let queue = QueueSpec { limit: 5, lanes: vec![spec] };
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), vec![queue]);
        let now = |ms: u64| Tick(ms * 1_000);
        let poll = SchedulerAction::Poll { queues: vec![QueueNo(0)] };
        let (queue, lock, asks_first) = (QueueNo(0), LaneLock::Try, false);
        let claim = SchedulerAction::Claim { queue, lane, rows: 5, lock, asks_first };
        let hears = |scheduler: &mut Scheduler, paused: &[LaneId], holding: &[LaneId], at| {
            assert_eq!(scheduler.poll(at), Some(poll.clone()));
            scheduler.handle_paused_lanes(paused);
            scheduler.handle_polled(holding, at).expect("a poll is in flight");
        };
        hears(&mut scheduler, &[], &[lane], now(0));
        assert_eq!(scheduler.poll(now(1)), Some(claim.clone()));
        scheduler.handle_wake(Wake::Lane(lane));
        scheduler.handle_paused(lane, now(1)).expect("a claim is in flight");
        let mut polls = 0;
        for ms in 2..10_000 {
            scheduler.handle_wake(Wake::Lane(lane));
            scheduler.handle_resumed(now(ms));
            if scheduler.next_wake().is_some_and(|due| due <= now(ms)) {
                hears(&mut scheduler, &[lane], &[], now(ms));
                polls += 1;
            }
            assert_eq!(scheduler.poll(now(ms)), None, "after {ms} ms");
        }
        assert!((10..25).contains(&polls), "{polls} polls in ten seconds");

        // The queue is resumed, and is empty.
        scheduler.handle_resumed(now(20_000));
        hears(&mut scheduler, &[], &[], now(20_000));
        scheduler.handle_wake(Wake::Lane(lane));
        assert_eq!(scheduler.poll(now(20_001)), Some(claim));
    }

    #[test]
    fn polls_start_over_only_after_jobs_that_no_notification_announced() {
        let lane = LaneId(1);
        let spec = LaneSpec { lane, priority: Priority(1), shard: Shard(0) };
        let queue = QueueSpec { limit: 5, lanes: vec![spec] };
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), vec![queue]);
        let poll = |scheduler: &mut Scheduler, holding: &[LaneId]| {
            let at = scheduler.next_wake().expect("an idle worker polls");
            assert!(matches!(scheduler.poll(at), Some(SchedulerAction::Poll { .. })));
            scheduler.handle_polled(holding, at).expect("a poll is in flight");
            at
        };
        // Returns the milliseconds until the next poll.
        let run_a_job = |scheduler: &mut Scheduler, at: Tick| {
            assert!(matches!(scheduler.poll(at), Some(SchedulerAction::Claim { .. })));
            let claimed = Claimed { rows: 1, more: false, waited: Span::ZERO };
            scheduler.handle_claimed(lane, claimed, at).expect("a claim is in flight");
            assert!(matches!(scheduler.poll(at), Some(SchedulerAction::Begin { .. })));
            scheduler.handle_finished(QueueNo(0), 1, None).expect("a job is running");
            scheduler.next_wake().expect("an idle worker polls").since(at).us() / 1_000
        };
        let idle = (0..8).fold(Tick::default(), |_, _| poll(&mut scheduler, &[]));
        scheduler.handle_wake(Wake::Lane(lane));
        assert_eq!(run_a_job(&mut scheduler, idle), 2_000);
        let found = poll(&mut scheduler, &[lane]);
        assert_eq!(run_a_job(&mut scheduler, found), 50);
    }

    #[test]
    fn a_queue_that_was_full_at_a_poll_is_polled_once_it_has_room() {
        let queue = |lane| {
            let spec = LaneSpec { lane: LaneId(lane), priority: Priority(1), shard: Shard(0) };
            QueueSpec { limit: 1, lanes: vec![spec] }
        };
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), vec![queue(1), queue(2)]);
        let (begun, later) = (Tick(0), Tick(1_000_000));
        let poll = |queue| Some(SchedulerAction::Poll { queues: vec![QueueNo(queue)] });
        assert!(matches!(scheduler.poll(begun), Some(SchedulerAction::Poll { .. })));
        scheduler.handle_polled(&[LaneId(1)], begun).expect("a poll is in flight");
        assert!(matches!(scheduler.poll(begun), Some(SchedulerAction::Claim { .. })));
        let claimed = Claimed { rows: 1, more: false, waited: Span::ZERO };
        scheduler.handle_claimed(LaneId(1), claimed, begun).expect("a claim is in flight");
        assert!(matches!(scheduler.poll(begun), Some(SchedulerAction::Begin { .. })));

        assert_eq!(scheduler.poll(later), poll(1));
        scheduler.handle_polled(&[], later).expect("a poll is in flight");
        assert_eq!(scheduler.poll(later), None);
        scheduler.handle_finished(QueueNo(0), 1, None).expect("a job is running");
        assert_eq!(scheduler.poll(later), poll(0));
    }

    #[test]
    fn polls_start_over_after_a_throttled_notification_of_an_own_lane() {
        let spec = LaneSpec { lane: LaneId(1), priority: Priority(1), shard: Shard(0) };
        let queue = QueueSpec { limit: 5, lanes: vec![spec] };
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), vec![queue]);
        // Returns the times of the next polls, in milliseconds.
        let polls = |scheduler: &mut Scheduler, count: usize| {
            let mut times = vec![];
            for _ in 0..count {
                let at = scheduler.next_wake().expect("an idle worker polls");
                assert!(matches!(scheduler.poll(at), Some(SchedulerAction::Poll { .. })));
                scheduler.handle_polled(&[], at).expect("a poll is in flight");
                times.push(at.0 / 1_000);
            }
            times
        };
        assert_eq!(polls(&mut scheduler, 8), [0, 50, 150, 350, 750, 1_550, 3_150, 5_150]);
        scheduler.handle_throttled(LaneId(2), Tick(6_000_000));
        assert_eq!(polls(&mut scheduler, 1), [7_150]);
        scheduler.handle_throttled(LaneId(1), Tick(8_000_000));
        assert_eq!(polls(&mut scheduler, 3), [8_050, 8_150, 8_350]);
    }
}
