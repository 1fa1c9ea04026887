//! Heartbeats: decides when a worker process sends one, and how long it may run jobs without an
//! answer.
//!
//! A worker sends a heartbeat every 5 s, the first before its first claim. A confirmed one gives it
//! a [`Lease`] of 20 s: when that ends, handlers are stopped and their jobs handed back. The leader
//! gives its jobs to others once the server has heard nothing for 30 s ([`super::silence`]). So two
//! workers don't run one job at a time, unless a handler can't be stopped; the late result of such a
//! handler is refused, because a receipt closes once.
//!
//! Rules that keep this true whatever fails:
//!
//! - **The lease counts from when the heartbeat was sent**, on the worker's monotonic clock. The server
//!   recorded it no earlier, so the lease ends here first, however long the answer took.
//! - **A job runs only under the lease that it was claimed under.** A worker that was frozen may find
//!   answers to claims whose jobs were given to others meanwhile: it hands them back, which the
//!   server refuses for those.
//! - **The answer says how long the server had heard nothing.** Monotonic clocks stand still while a
//!   machine is suspended: the worker learns from the server that its lease was over.
//! - **A heartbeat restores a row that is gone**, as after a failover that lost the last second.
//!   Claims of a worker without a row never count as silent: only their deadline ends them.

use super::{Backoff, Tick, earlier};
use crate::time::Span;

/// Intervals of heartbeats, and of what happens without them. All processes of an installation must
/// use the same ones, except that a worker may declare a longer lease ([`HeartbeatTimes::with_lease`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct HeartbeatTimes {
    /// How often a worker sends a heartbeat.
    pub beat_every: Span,
    /// How long a worker runs jobs after it sent the last heartbeat that was confirmed.
    pub lease: Span,
    /// How long a worker must have been silent before its jobs are given to others.
    pub silent_after: Span,
    /// How long a worker must have been silent before the leader begins to watch it.
    pub reported_after: Span,
    /// How long the leader must have watched the silence: no less than `lease`, so that the worker's
    /// lease is over, whatever the server's clock says and whichever heartbeats a failover lost.
    pub watched_for: Span,
    /// How long a worker must have been silent before its row is removed: longer than any claim
    /// of it can be under way.
    pub removed_after: Span,
}

impl HeartbeatTimes {
    /// A heartbeat every 5 s.
    pub const DEFAULT: Self = Self::every(Span::from_secs(5));

    /// A heartbeat every `beat_every`, and all other times in proportion.
    #[must_use]
    pub const fn every(beat_every: Span) -> Self {
        Self {
            beat_every,
            lease: times(beat_every, 4),
            silent_after: times(beat_every, 6),
            reported_after: times(beat_every, 2),
            watched_for: times(beat_every, 4),
            removed_after: times(beat_every, 120),
        }
    }

    /// The times of a worker that has declared `lease`. Everything that waits for the lease to end waits
    /// correspondingly longer, and never less than usual.
    #[must_use]
    pub fn with_lease(self, lease: Span) -> Self {
        let extra = (lease.us() as u64).saturating_sub(self.lease.us() as u64);
        let longer = |span: Span| Span::from_us((span.us() as u64).saturating_add(extra));
        Self {
            lease: longer(self.lease),
            silent_after: longer(self.silent_after),
            watched_for: longer(self.watched_for),
            removed_after: longer(self.removed_after),
            ..self
        }
    }

    /// How long past its deadline an attempt may stay open, if its handler may continue for `overtime`. A worker that takes
    /// longer to end it no longer enforces deadlines, and must let its lease expire.
    #[must_use]
    pub const fn stalled_after(self, overtime: Span) -> Span {
        Span::from_us((overtime.us() as u64).saturating_add(self.lease.us() as u64))
    }
}

const fn times(span: Span, factor: u64) -> Span {
    Span::from_us((span.us() as u64).saturating_mul(factor))
}

/// A period in which a worker may claim and run jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Lease {
    /// When it began. Heartbeats in time prolong a lease; after a gap another one begins.
    pub since: Tick,
    /// When it ends unless it is prolonged.
    pub until: Tick,
}

impl Lease {
    /// Whether a job may run `now` whose claim began at `claimed_at`.
    #[must_use]
    pub fn covers(self, claimed_at: Tick, now: Tick) -> bool {
        self.since <= claimed_at && now < self.until
    }
}

/// The next action for the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HeartbeatAction {
    /// Send a heartbeat; then [`Heartbeat::handle_confirmed`] or [`Heartbeat::handle_failed`].
    Send,
    /// The lease is over: stop all handlers, and claim nothing.
    Stop,
}

/// The heartbeats of one worker process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Heartbeat {
    times: HeartbeatTimes,
    lease: Option<Lease>,
    /// When the heartbeat under way was sent.
    sent: Option<Tick>,
    next: Tick,
    /// Whether another one is wanted as soon as that one is answered.
    again: bool,
    errors: Backoff,
}

impl Heartbeat {
    /// Sends the first heartbeat at once. `seed` spreads the tries of several processes.
    #[must_use]
    pub const fn new(times: HeartbeatTimes, seed: u64) -> Self {
        let beat_us = times.beat_every.us() as u64;
        let (first, longest) = (Span::from_us(beat_us / 20), Span::from_us(beat_us / 5 * 2));
        let errors = Backoff::new(first, longest, seed);
        Self { times, lease: None, sent: None, next: Tick(0), again: false, errors }
    }

    /// The worker's lease, if it has one.
    #[must_use]
    pub const fn lease(&self) -> Option<Lease> {
        self.lease
    }

    /// The server recorded the heartbeat. `silent_for`: the time since the one before on the server's
    /// clock; `None` if the server didn't know the worker.
    pub fn handle_confirmed(&mut self, silent_for: Option<Span>, now: Tick) {
        let Some(sent) = self.sent.take() else { return };
        self.errors.succeeded();
        let is_wanted = core::mem::take(&mut self.again);
        self.next = if is_wanted { now } else { sent.after(self.times.beat_every) };
        let until = sent.after(self.times.lease);
        // An answer that took as long as a lease says nothing of the time since.
        if until <= now {
            return;
        }
        let is_known = silent_for.is_some_and(|silent| silent < self.times.silent_after);
        let goes_on = self.lease.filter(|lease| is_known && now < lease.until);
        let since = goes_on.map_or(now, |lease| lease.since);
        self.lease = Some(Lease { since, until });
    }

    /// Nobody knows whether the server recorded the heartbeat.
    pub fn handle_failed(&mut self, now: Tick) {
        if self.sent.take().is_some() {
            self.next = now.after(self.errors.failed());
        }
    }

    /// Somebody wants an answer now: the next heartbeat is sent at once, or after the one under way,
    /// which may have been answered already.
    pub fn hurry(&mut self, now: Tick) {
        self.again = self.sent.is_some();
        self.next = self.next.min(now);
    }

    /// The next action. Call until `None`.
    pub fn poll(&mut self, now: Tick) -> Option<HeartbeatAction> {
        if self.lease.is_some_and(|lease| lease.until <= now) {
            self.lease = None;
            return Some(HeartbeatAction::Stop);
        }
        if self.sent.is_none() && self.next <= now {
            self.sent = Some(now);
            return Some(HeartbeatAction::Send);
        }
        None
    }

    /// When to poll again if nothing comes before.
    #[must_use]
    pub fn next_wake(&self) -> Option<Tick> {
        let next = self.sent.is_none().then_some(self.next);
        earlier(self.lease.map(|lease| lease.until), next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Tick = Tick(1_000_000);
    const KNOWN: Option<Span> = Some(Span::from_secs(5));

    fn later(s: u64) -> Tick {
        START.after(Span::from_secs(s))
    }

    /// A worker that sent its first heartbeat at `START`.
    fn alive() -> Heartbeat {
        let mut heart = Heartbeat::new(HeartbeatTimes::DEFAULT, 7);
        assert_eq!(heart.poll(START), Some(HeartbeatAction::Send));
        assert_eq!((heart.poll(START), heart.next_wake(), heart.lease()), (None, None, None));
        heart.handle_confirmed(None, START);
        heart
    }

    #[test]
    fn heartbeats_prolong_one_lease() {
        let mut heart = alive();
        for beat in 1..100 {
            let now = heart.next_wake().expect("beats");
            assert_eq!(now, later(5 * beat));
            assert_eq!(heart.poll(now), Some(HeartbeatAction::Send));
            heart.handle_confirmed(KNOWN, now.after(Span::from_secs(1)));
            let until = now.after(Span::from_secs(20));
            assert_eq!(heart.lease(), Some(Lease { since: START, until }));
        }
    }

    /// The lease ends 20 s after the last confirmed heartbeat was sent, whatever becomes of the
    /// others, and the server has been told of no other silence than 30 s by then.
    #[test]
    fn without_answers_the_lease_ends() {
        let mut heart = alive();
        let mut tries = 0;
        loop {
            let now = heart.next_wake().expect("goes on");
            match heart.poll(now) {
                Some(HeartbeatAction::Send) => heart.handle_failed(now),
                Some(HeartbeatAction::Stop) => {
                    assert_eq!((now, heart.lease()), (later(20), None));
                    break;
                }
                None => panic!("woken for nothing"),
            }
            tries += 1;
        }
        assert!((8..40).contains(&tries), "{tries} tries in 15 s");
        assert!(HeartbeatTimes::DEFAULT.lease < HeartbeatTimes::DEFAULT.silent_after);
    }

    /// A worker is frozen for 40 s in the middle of a claim and goes on: jobs that it claimed before
    /// don't run, later ones do.
    #[test]
    fn another_lease_covers_no_earlier_claim() {
        let mut heart = alive();
        let (claimed, thawed) = (later(2), later(42));
        assert!(heart.lease().expect("alive").covers(claimed, later(3)));
        assert!(!heart.lease().expect("not polled yet").covers(claimed, thawed));
        assert_eq!(heart.poll(thawed), Some(HeartbeatAction::Stop));
        assert_eq!(heart.poll(thawed), Some(HeartbeatAction::Send));
        heart.handle_confirmed(Some(Span::from_secs(42)), thawed);
        let lease = heart.lease().expect("alive again");
        assert!(!lease.covers(claimed, thawed) && lease.covers(thawed, later(43)));
    }

    /// The machine was suspended: only the server noticed. Or it removed the worker's row.
    #[test]
    fn a_silence_that_only_the_server_noticed_ends_the_lease() {
        for silent_for in [Some(Span::from_secs(3600)), None] {
            let mut heart = alive();
            assert_eq!(heart.poll(later(5)), Some(HeartbeatAction::Send));
            heart.handle_confirmed(silent_for, later(5));
            assert_eq!(heart.lease().map(|lease| lease.since), Some(later(5)));
        }
    }

    /// A notification comes while no heartbeat is under way, and then while one is.
    #[test]
    fn a_heartbeat_is_sent_at_once_if_its_answer_is_wanted() {
        let mut heart = alive();
        heart.hurry(later(1));
        assert_eq!(heart.poll(later(1)), Some(HeartbeatAction::Send));
        heart.hurry(later(2));
        assert_eq!(heart.poll(later(2)), None);
        heart.handle_confirmed(KNOWN, later(3));
        assert_eq!(heart.poll(later(3)), Some(HeartbeatAction::Send));
        heart.handle_confirmed(KNOWN, later(4));
        assert_eq!((heart.poll(later(4)), heart.next_wake()), (None, Some(later(8))));
    }

    #[test]
    fn an_answer_that_comes_too_late_gives_no_lease() {
        let mut heart = alive();
        assert_eq!(heart.poll(later(5)), Some(HeartbeatAction::Send));
        assert_eq!(heart.poll(later(20)), Some(HeartbeatAction::Stop));
        heart.handle_confirmed(KNOWN, later(25));
        assert_eq!(heart.lease(), None);
        assert_eq!(heart.poll(later(25)), Some(HeartbeatAction::Send), "at once");
    }
}
