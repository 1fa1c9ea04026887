//! Answers notifications about a lane that another worker serves.
//!
//! Racing for each job would cost every loser two claims. So a worker that stands by gives the serving worker a moment, and then
//! polls the lane's queue once. That delays a job if the serving worker is full or gone. A worker that finds such a job
//! concludes that the lane needs several workers, and claims at once for the next five minutes.

use super::{Claimed, LaneId, Scheduler, Span, Tick, Wake};

/// How long the serving worker has to claim an announced job.
const CHECK_AFTER: Span = Span::from_ms(20);
/// The same after a notification from SQL, which also stands for the jobs of the next 50 ms.
const THROTTLED_CHECK_AFTER: Span = Span::from_ms(70);
/// When all queues are polled after that notification, for jobs whose commits were too slow for the check.
const SLOW_COMMIT: Span = Span::from_ms(500);
const NEEDED_FOR: Span = Span::from_secs(300);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Standby {
    /// When the next check is due.
    check_at: Option<Tick>,
    /// Jobs may arrive unannounced until then, so a check before that is followed by another.
    unannounced_until: Tick,
    /// The earliest next check. It keeps a busy lane from being checked all the time.
    spaced_until: Tick,
    /// The time that the serving worker was last given. `None`: this worker did not leave the last job to it.
    grace: Option<Span>,
    needed_until: Tick,
}

impl Standby {
    pub(super) fn handle_claimed(&mut self, claimed: Claimed, now: Tick) {
        let was_late = self.grace.is_some_and(|grace| claimed.waited >= grace);
        if claimed.rows > 0 && was_late {
            self.needed_until = now.after(NEEDED_FOR);
        }
    }
}

impl Scheduler {
    /// Handles a notification of a job in `lane`. `is_throttled`: further jobs may follow without one.
    #[doc(hidden)]
    pub fn handle_notified(&mut self, lane: LaneId, is_throttled: bool, now: Tick) {
        if let Some(place) = self.lane_index(lane) {
            let is_busy = self.is_busy_beside(place);
            let known = &mut self.lanes[place];
            let standby = &mut known.standby;
            let waits = known.contention.stands_by()
                && standby.needed_until <= now
                && !known.state.is_paused()
                && !is_busy;
            let grace = if is_throttled { THROTTLED_CHECK_AFTER } else { CHECK_AFTER };
            standby.grace = waits.then_some(grace);
            if waits {
                standby.check_at.get_or_insert(now.after(grace).max(standby.spaced_until));
                if is_throttled {
                    standby.unannounced_until = now.after(grace);
                    self.polling.next_at = self.polling.next_at.min(now.after(SLOW_COMMIT));
                }
                return;
            }
        }
        if is_throttled {
            self.handle_throttled(lane, now);
        }
        self.handle_wake(Wake::Lane(lane));
    }

    pub(super) fn next_check(&self) -> Option<Tick> {
        self.lanes.iter().filter_map(|lane| lane.standby.check_at).min()
    }

    /// Has the queues polled whose checks are due.
    pub(super) fn begin_checks(&mut self, now: Tick) {
        for place in 0..self.lanes.len() {
            let lane = &mut self.lanes[place];
            let standby = &mut lane.standby;
            if standby.check_at.is_none_or(|at| at > now) {
                continue;
            }
            standby.spaced_until = now.after(lane.contention.delay());
            let until = standby.unannounced_until;
            standby.check_at = (until > now).then(|| until.max(standby.spaced_until));
            // A poll skips a lane that is being claimed, and that claim may be older than the job.
            if lane.state.is_claiming() || self.is_busy_beside(place) {
                self.lanes[place].state.handle_reported();
            } else {
                self.queues[self.lanes[place].queue].woken = true;
            }
        }
    }

    /// Whether the queue is full, or another of its lanes has jobs. Claims take each free place before a poll can run, so a job of a higher
    /// priority must not depend on that poll.
    fn is_busy_beside(&self, place: usize) -> bool {
        let queue = self.lanes[place].queue;
        self.rows(queue) == 0
            || self.queues[queue]
                .lanes
                .iter()
                .any(|&other| other != place && !self.lanes[other].state.is_unknown())
    }
}
