//! Chooses a scheduler's next action.

use alloc::vec::Vec;

use super::{
    Lane, Polling, Queue, QueueNo, RunTimes, Scheduler, SchedulerAction, Span, Tick, earlier,
};
use crate::claim::lane::LaneLock;

impl Scheduler {
    /// The next action. Call until `None`.
    pub fn poll(&mut self, now: Tick) -> Option<SchedulerAction> {
        if self.drain.is_some() {
            return self.poll_drain(now);
        }
        self.begin_checks(now);
        let is_late = |queue: &Queue| queue.begin_by.front().is_some_and(|at| *at <= now);
        let placed = self.poll_pausing().or_else(|| self.poll_hand_back(is_late));
        let placed = placed.or_else(|| self.poll_begin(now));
        let placed = placed.or_else(|| self.poll_patience(now));
        // A claim may take all of a queue's room, so a due poll goes first.
        placed.or_else(|| self.poll_lanes(now)).or_else(|| self.poll_claim(now))
    }

    /// When to poll again if nothing comes before.
    #[must_use]
    pub fn next_wake(&self) -> Option<Tick> {
        if let Some(drain) = self.drain {
            let waiting = self.queues.iter().any(|queue| queue.waiting > 0);
            let done = self.is_drained() && !drain.drained_said;
            let stop = (self.in_hand() > 0 && !drain.stopped).then_some(drain.deadline);
            return if waiting || done { Some(Tick::default()) } else { stop };
        }
        if self.queues.iter().any(|queue| queue.can_begin() > 0 || queue.pausing_is_due()) {
            return Some(Tick::default());
        }
        let hands_back_at = |queue: &Queue| queue.hands_back_at(self.config.patience);
        let patience = self.queues.iter().filter_map(hands_back_at).min();
        let claims_open = self.claims_in_flight < self.config.claims_in_flight_max;
        let claim = (0..self.queues.len())
            .filter(|_| claims_open)
            .fold(None, |wake, queue| earlier(wake, self.claim_due(queue)));
        [patience, claim, self.poll_due(), self.next_check()].into_iter().flatten().min()
    }

    fn is_drained(&self) -> bool {
        self.in_hand() == 0 && self.claims_in_flight() == 0 && !self.polling.in_flight
    }

    fn poll_drain(&mut self, now: Tick) -> Option<SchedulerAction> {
        let is_over = self.drain?.deadline <= now;
        // Jobs that haven't begun go back at once: other workers may have a place for them.
        if let Some(action) = self.poll_hand_back(|queue| queue.waits_since.is_some()) {
            return Some(action);
        }
        let (running, is_drained) = (self.in_hand(), self.is_drained());
        let drain = self.drain.as_mut()?;
        if running > 0 && !drain.stopped && is_over {
            drain.stopped = true;
            return Some(SchedulerAction::Stop { running });
        }
        if is_drained && !drain.drained_said {
            drain.drained_said = true;
            return Some(SchedulerAction::Drained);
        }
        None
    }

    fn poll_begin(&mut self, now: Tick) -> Option<SchedulerAction> {
        let no = self.queues.iter().position(|queue| queue.can_begin() > 0)?;
        let queue = &mut self.queues[no];
        let jobs = queue.can_begin();
        queue.stop_waiting(jobs);
        queue.waits_since = (queue.waiting > 0).then_some(now);
        Some(SchedulerAction::Begin { queue: QueueNo(no), jobs })
    }

    /// Hands back the waiting jobs of a queue in which no place came free, though the last jobs
    /// were short: other workers may have one.
    fn poll_patience(&mut self, now: Tick) -> Option<SchedulerAction> {
        let patience = self.config.patience;
        self.poll_hand_back(|queue| queue.hands_back_at(patience).is_some_and(|at| at <= now))
    }

    fn poll_hand_back(&mut self, is_due: impl Fn(&Queue) -> bool) -> Option<SchedulerAction> {
        let no = self.queues.iter().position(is_due)?;
        Some(self.hand_back(no))
    }

    pub(super) fn hand_back(&mut self, no: usize) -> SchedulerAction {
        let queue = &mut self.queues[no];
        let jobs = queue.waiting;
        queue.stop_waiting(jobs);
        queue.waits_since = None;
        queue.run_times = RunTimes::default();
        SchedulerAction::HandBack { queue: QueueNo(no), jobs }
    }

    /// How long prefetched jobs may be expected to wait for a place: three claims' time, within bounds.
    fn horizon_us(&self, queue: usize) -> u64 {
        let patience = self.config.patience.us() as u64;
        let claim_time = self.queues[queue].claim_time.us() as u64;
        let is_limited = self.queues[queue].is_limited;
        let longest = if is_limited { self.limited_horizon_us() } else { patience / 20 };
        claim_time.saturating_mul(3).clamp(patience / 100, longest)
    }

    /// The most jobs of the queue that may wait for a place.
    fn ahead(&self, queue: usize) -> u32 {
        let Queue { limit, run_times, is_limited, has_single_attempts: false, .. } =
            self.queues[queue]
        else {
            return 0;
        };
        let mut begin_soon = run_times.begin_within(Span::from_us(self.horizon_us(queue)), limit);
        if is_limited {
            // They must begin in time even if the running jobs have only just begun, and all end together.
            let rounds = self.limited_horizon_us() / run_times.mean_us();
            begin_soon = begin_soon.min(rounds * u64::from(limit));
        }
        begin_soon.min(self.config.ahead_max.into()) as u32
    }

    /// The most jobs of the queue that the process may have in hand: those that run, and some
    /// ahead.
    pub(super) fn room(&self, queue: usize) -> u32 {
        self.queues[queue].limit.saturating_add(self.ahead(queue))
    }

    /// Whether the waiting jobs would run out soon after a claim that is sent now returns.
    fn runs_low(&self, queue: usize) -> bool {
        let Queue { waiting, claim_time, .. } = self.queues[queue];
        let horizon = self.horizon_us(queue).max(1);
        let needed = ((claim_time.us() as u64).saturating_mul(3) / 2).min(horizon / 2);
        u128::from(waiting) * u128::from(horizon)
            <= u128::from(self.ahead(queue)) * u128::from(needed)
    }

    /// Rows that a claim of the queue could ask for.
    pub(super) fn rows(&self, queue: usize) -> u32 {
        if self.queues[queue].pausing.is_some() {
            return 0;
        }
        let taken = self.queues[queue].in_hand().saturating_add(self.queues[queue].asked);
        self.room(queue).saturating_sub(taken).min(u32::from(self.config.claim_rows))
    }

    /// Whether there is enough room to claim at once: a quarter of the queue's room, or a whole
    /// claim.
    fn is_enough(&self, queue: usize) -> bool {
        self.rows(queue) >= (self.room(queue) / 4).max(1).min(u32::from(self.config.claim_rows))
    }

    pub(super) fn ready_lanes(&self, queue: usize) -> impl Iterator<Item = (usize, &Lane)> {
        let lanes = self.queues[queue].lanes.iter().map(|&place| (place, &self.lanes[place]));
        lanes.filter(move |(_, lane)| lane.state.is_ready() && !self.queues[queue].is_limited)
    }

    /// Whether a claim of the queue is useful. A few more jobs are not while enough others wait for
    /// a place.
    pub(super) fn has_room(&self, queue: usize) -> bool {
        self.rows(queue) > 0 && (self.runs_low(queue) || self.is_enough(queue))
    }

    /// When the queue can be claimed from if nothing frees up before.
    fn claim_due(&self, queue: usize) -> Option<Tick> {
        if !self.has_room(queue) {
            return None;
        }
        let lane_due = self.ready_lanes(queue).map(|(_, lane)| lane.retry_at).min()?;
        let lingers_until =
            self.queues[queue].lingers_since.map(|since| since.after(self.config.linger));
        Some(match lingers_until {
            Some(until) if !self.is_enough(queue) => lane_due.max(until),
            Some(_) | None => lane_due,
        })
    }

    /// Whether to claim from the queue now; notes since when it lingers for more places.
    fn may_claim(&mut self, queue: usize, now: Tick) -> bool {
        let eligible = self.ready_lanes(queue).any(|(_, lane)| lane.is_eligible(now));
        if !self.has_room(queue) || !eligible || self.is_enough(queue) {
            self.queues[queue].lingers_since = None;
            return self.has_room(queue) && eligible;
        }
        let since = *self.queues[queue].lingers_since.get_or_insert(now);
        since.after(self.config.linger) <= now
    }

    fn poll_claim(&mut self, now: Tick) -> Option<SchedulerAction> {
        if self.claims_in_flight >= self.config.claims_in_flight_max {
            return None;
        }
        let mut longest_unserved: Option<usize> = None;
        for queue in 0..self.queues.len() {
            let served = |queue: usize| self.queues[queue].served;
            let goes_first = longest_unserved.is_none_or(|best| served(queue) < served(best));
            if self.may_claim(queue, now) && goes_first {
                longest_unserved = Some(queue);
            }
        }
        let queue = longest_unserved?;
        let place = self.choose_lane(queue, now)?;
        // A failing lane is asked for one job only: its claim may wait for a lock, and free lanes
        // need the places (H88).
        let is_failing = self.lanes[place].backoff.failures() > 0;
        let rows = if is_failing { 1 } else { self.rows(queue) as u16 };

        self.claims += 1;
        self.claims_in_flight += 1;
        let of_queue = &mut self.queues[queue];
        of_queue.claims += 1;
        of_queue.served = self.claims;
        of_queue.asked += u32::from(rows);
        of_queue.lingers_since = None;
        let lane = &mut self.lanes[place];
        lane.served = of_queue.claims;
        lane.state.begin_claim(rows);
        lane.asked_at = now;
        let lock = lane.contention.lock();
        // An announced job is usually alone, and such a claim returns early if the lane is busy.
        let asks_first =
            lock == LaneLock::Try && !lane.state.is_announced() && lane.contention.is_likely();
        let (queue, lane) = (QueueNo(queue), lane.spec.lane);
        Some(SchedulerAction::Claim { queue, lane, rows, lock, asks_first })
    }

    /// Chooses the most urgent lane, lanes of one priority in turn; every `aging_every`th claim,
    /// the lane that has waited longest (H10).
    fn choose_lane(&self, queue: usize, now: Tick) -> Option<usize> {
        let every = u64::from(self.config.aging_every.get());
        let is_aged_turn = (self.queues[queue].claims + 1).is_multiple_of(every);
        let eligible = self.ready_lanes(queue).filter(|(_, lane)| lane.is_eligible(now));
        let first = eligible.min_by_key(|(_, lane)| {
            let (priority, shard) = (lane.spec.priority, lane.spec.shard);
            let urgency = if is_aged_turn { None } else { Some(priority) };
            (urgency, lane.served, priority, shard)
        });
        first.map(|(place, _)| place)
    }

    /// When the queue is due for a poll, if one could bring anything.
    fn poll_due_of(&self, no: usize) -> Option<Tick> {
        let queue = &self.queues[no];
        let lanes = || queue.lanes.iter().map(|&place| &self.lanes[place]);
        if queue.is_limited || !lanes().any(|lane| lane.state.is_unknown()) {
            return None;
        }
        // A shared queue gets places only once it knows of jobs.
        if queue.is_shared || self.rows(no) > 0 {
            let Polling { next_at, resumed_at, .. } = self.polling;
            return if queue.woken {
                Some(Tick::default())
            } else {
                earlier(resumed_at, Some(next_at))
            };
        }
        // A backlog takes each free place at once, so jobs in other lanes must be found while the queue is full.
        let has_backlog = queue.limit > 0 && lanes().any(|lane| lane.state.expects_jobs());
        has_backlog.then(|| queue.polled_at.after(self.config.poll_longest))
    }

    fn poll_due(&self) -> Option<Tick> {
        if self.polling.in_flight {
            return None;
        }
        let due = (0..self.queues.len()).filter_map(|queue| self.poll_due_of(queue)).min()?;
        Some(due.max(self.polling.retry_at))
    }

    fn poll_lanes(&mut self, now: Tick) -> Option<SchedulerAction> {
        if self.poll_due()? > now {
            return None;
        }
        let is_due = |queue: &usize| self.poll_due_of(*queue).is_some_and(|due| due <= now);
        let queues: Vec<usize> = (0..self.queues.len()).filter(is_due).collect();
        let is_resumed = self.polling.resumed_at.is_some_and(|at| at <= now);
        if is_resumed {
            self.polling.resumed_before = self.polling.resumed_at.take();
        }
        let all = self.polling.next_at <= now || is_resumed;
        for queue in 0..self.queues.len() {
            // A full queue misses this poll, and makes up for it as soon as it has room.
            self.queues[queue].woken |= all && self.rows(queue) == 0;
        }
        for &queue in &queues {
            self.queues[queue].woken = false;
            self.queues[queue].polled_at = now;
        }
        self.polling.in_flight = true;
        self.polling.covers_all = all;
        Some(SchedulerAction::Poll { queues: queues.into_iter().map(QueueNo).collect() })
    }
}
