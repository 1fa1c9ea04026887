//! Decides when a worker listens for notifications of new jobs.
//!
//! Each notification costs the server a transaction for every session that listens, and wakes its
//! process. So while notifications come often, a worker stops listening for a second at a time, and claims
//! as if they went on. A notification is a hint in any case: workers poll, too.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::Tick;
use crate::LaneId;
use crate::time::Span;

/// Length of the window in which notifications are counted after a pause.
const WINDOW: Span = Span::from_ms(50);
/// Notifications per window from which a worker stops listening: 120 a second. Less than a producer sends at its
/// most, so that a worker which waits for single jobs isn't held up by them.
const MANY: u32 = 6;
/// The same for notifications about other workers' queues: 1,000 a second. The threshold is higher because a worker that
/// stops for their sake finds its own jobs late.
const MANY_UNRELATED: u32 = 50;
/// The factor by which the window and the thresholds are larger at other times. Jobs that arrive at random would often look
/// like a flood in a short window, and each such mistake costs about a hundred empty claims.
const CAUTION: u32 = 4;
/// How long it doesn't listen.
const PAUSE: Span = Span::from_secs(1);

/// The next action for the host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ListeningAction {
    /// Stop listening, and take these lanes to get new jobs all the time during the pause.
    Stop {
        /// The lanes that notifications named.
        lanes: Vec<LaneId>,
        /// How long it doesn't listen.
        pause: Span,
    },
    /// Listen again, and then look at all lanes: jobs may have come meanwhile.
    Start,
}

/// Whether one worker process listens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Listening {
    /// When the window began.
    window: Option<Tick>,
    /// Its notifications about the worker's own lanes, and about others.
    own: u32,
    unrelated: u32,
    /// The lanes that they named.
    lanes: BTreeSet<LaneId>,
    /// Until when it doesn't listen.
    paused: Option<Tick>,
    /// Whether this is the first window after a pause.
    was_flooded: bool,
}

impl Listening {
    /// A notification named these lanes.
    pub fn handle_notified(&mut self, lanes: &[LaneId], now: Tick) {
        self.advance_window(now);
        self.lanes.extend(lanes);
        self.own = self.own.saturating_add(1);
    }

    /// A notification named none of the worker's lanes.
    pub fn handle_unrelated(&mut self, now: Tick) {
        self.advance_window(now);
        self.unrelated = self.unrelated.saturating_add(1);
    }

    fn advance_window(&mut self, now: Tick) {
        let length = Span::from_us(WINDOW.us().unsigned_abs() * u64::from(self.scale()));
        match self.window {
            None => self.window = Some(now),
            Some(begin) if now < begin.after(length) => {}
            Some(_) => *self = Self { window: Some(now), paused: self.paused, ..Self::default() },
        }
    }

    const fn scale(&self) -> u32 {
        if self.was_flooded { 1 } else { CAUTION }
    }

    /// The next action. Call until `None`.
    pub fn poll(&mut self, now: Tick) -> Option<ListeningAction> {
        let Some(until) = self.paused else {
            if self.own < MANY * self.scale() && self.unrelated < MANY_UNRELATED * self.scale() {
                return None;
            }
            self.paused = Some(now.after(PAUSE));
            let lanes = self.lanes.iter().copied().collect();
            return Some(ListeningAction::Stop { lanes, pause: PAUSE });
        };
        if until > now {
            return None;
        }
        *self = Self { was_flooded: true, ..Self::default() };
        Some(ListeningAction::Start)
    }

    /// When to poll again if no notification comes before; `None`: never.
    #[must_use]
    pub fn next_wake(&self) -> Option<Tick> {
        self.paused
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn a_worker_listens_unless_notifications_come_often() {
        let (mut listening, ms) = (Listening::default(), |ms| Tick(0).after(Span::from_ms(ms)));
        for n in 0..100 {
            listening.handle_notified(&[LaneId(1)], ms(10 * n));
            assert_eq!((listening.poll(ms(10 * n)), listening.next_wake()), (None, None));
        }
        for n in 0..u64::from(CAUTION * MANY) {
            assert_eq!(listening.poll(ms(2_000 + n)), None);
            listening.handle_notified(&[LaneId(1 + n as i64 % 2)], ms(2_000 + n));
        }
        let (now, until) = (ms(2_030), ms(3_030));
        let stop = ListeningAction::Stop { lanes: vec![LaneId(1), LaneId(2)], pause: PAUSE };
        assert_eq!((listening.poll(now), listening.poll(now)), (Some(stop), None));
        assert_eq!(listening.next_wake(), Some(until));
        assert_eq!(listening.poll(until), Some(ListeningAction::Start));
        assert_eq!((listening.poll(until), listening.next_wake()), (None, None));
    }

    #[test]
    fn a_flood_that_outlasts_a_pause_is_recognised_sooner() {
        let mut listening = Listening::default();
        // Notifies every 5 ms from `from` on, and returns how often it did until the worker stopped listening.
        let mut flood = |from: u64| {
            let at = |n: u64| Tick(0).after(Span::from_ms(from + 5 * n));
            listening.poll(at(0));
            (1..100).find(|n| {
                listening.handle_notified(&[LaneId(1)], at(*n));
                listening.poll(at(*n)).is_some()
            })
        };
        assert_eq!([flood(0), flood(2_000)], [Some(24), Some(6)]);
    }

    /// Thirty jobs a second for an hour. Each millisecond has the same chance of one.
    #[test]
    fn random_arrivals_at_an_ordinary_rate_never_stop_a_worker_listening() {
        let mut listening = Listening::default();
        for ms in (0..3_600_000).filter(|ms| crate::runtime::scrambled(*ms) % 100 < 3) {
            let now = Tick(0).after(Span::from_ms(ms));
            listening.handle_notified(&[LaneId(1)], now);
            assert_eq!(listening.poll(now), None, "after {ms} ms");
        }
    }

    #[test]
    fn only_a_flood_about_other_queues_stops_a_worker_listening() {
        let (mut listening, us) = (Listening::default(), |us| Tick(0).after(Span::from_us(us)));
        for n in 0..1_000 {
            listening.handle_unrelated(us(2_000 * n));
            assert_eq!(listening.poll(us(2_000 * n)), None);
        }
        (0..CAUTION * MANY_UNRELATED).for_each(|_| listening.handle_unrelated(us(3_000_000)));
        let stop = ListeningAction::Stop { lanes: vec![], pause: PAUSE };
        assert_eq!(listening.poll(us(3_000_000)), Some(stop));
    }
}
