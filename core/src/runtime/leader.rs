//! Leader election: decides which process does the scheduled maintenance.
//!
//! Leadership is a lease: one row with an expiry on the database's clock. A leader renews it in
//! good time; all other processes look again when it must have expired. Leadership saves work, and
//! maintenance is safe without it: two leaders, as after a network split, only meet on the ring's locks.

use super::{Backoff, Tick};
use crate::time::Span;

/// Configuration of an [`Election`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ElectionConfig {
    /// How long a lease lasts from the moment when it was asked for.
    pub lease: Span,
    /// How often a leader renews its lease.
    pub renew_every: Span,
    /// Followers look again up to this long after the lease has expired, so that not all do at once.
    pub spread: Span,
    /// The wait after a first error.
    pub retry_first: Span,
    /// The longest wait after errors in a row.
    pub retry_longest: Span,
    /// Spreads the tries of several processes.
    pub seed: u64,
}

impl ElectionConfig {
    /// A leader that falls silent is replaced within 9.5 s: a lease lasts 9 s and is renewed every 4 s.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self {
            lease: Span::from_secs(9),
            renew_every: Span::from_secs(4),
            spread: Span::from_ms(500),
            retry_first: Span::from_ms(250),
            retry_longest: Span::from_secs(2),
            seed,
        }
    }
}

/// The server's answer to a process that asked to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lease {
    /// The process leads, for the time that it asked for.
    Granted,
    /// Another process leads; its lease expires in this time unless it is renewed.
    HeldByOther {
        /// Time that is left, on the database's clock.
        expires_in: Span,
    },
}

/// The next action for the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ElectionAction {
    /// Ask for the lease, or renew it; then [`Election::handle_answer`] or [`Election::handle_failed`].
    Ask,
    /// This process leads from now on.
    Lead,
    /// This process no longer leads: begin no duty.
    StepDown,
    /// Give the lease back, so that another process leads at once; then
    /// [`Election::handle_released`], also if that failed: the lease expires by itself.
    Release,
}

/// The request that is on its way to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Request {
    None,
    /// A request for the lease, sent at this tick.
    Lease(Tick),
    Release,
}

/// One process's part in the election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Election {
    config: ElectionConfig,
    /// Whether the host was told to lead and not yet to step down.
    leading: bool,
    /// The end of this process's lease. Counted from before the lease was asked for, so that it
    /// ends here no later than on the server.
    lease_until: Option<Tick>,
    request: Request,
    next_ask: Tick,
    resigning: bool,
    errors: Backoff,
    spread: Backoff,
}

impl Election {
    /// An election that asks for the lease at once.
    #[must_use]
    pub const fn new(config: ElectionConfig) -> Self {
        Self {
            config,
            leading: false,
            lease_until: None,
            request: Request::None,
            next_ask: Tick(0),
            resigning: false,
            errors: Backoff::new(config.retry_first, config.retry_longest, config.seed),
            // Waits of one length, spread over its upper half.
            spread: Backoff::new(config.spread, config.spread, config.seed),
        }
    }

    /// The duration of the lease to ask for.
    #[must_use]
    pub const fn lease(&self) -> Span {
        self.config.lease
    }

    /// The server answered.
    pub fn handle_answer(&mut self, answer: Lease, now: Tick) {
        let Request::Lease(asked_at) = self.request else { return };
        self.request = Request::None;
        self.errors.succeeded();
        match answer {
            Lease::Granted => {
                self.lease_until = Some(asked_at.after(self.config.lease));
                self.next_ask = asked_at.after(self.config.renew_every);
            }
            Lease::HeldByOther { expires_in } => {
                self.lease_until = None;
                // A database clock that was set back can make the remaining time longer than any
                // lease.
                let rest = expires_in.min(self.config.lease);
                self.next_ask = now.after(rest).after(self.spread.failed());
            }
        }
    }

    /// No answer came, so nobody knows whether the lease was granted. An earlier lease goes on
    /// until it expires.
    pub fn handle_failed(&mut self, now: Tick) {
        if let Request::Lease(_) = self.request {
            self.request = Request::None;
            self.next_ask = now.after(self.errors.failed());
        }
    }

    /// The lease is given back, or expires by itself.
    pub fn handle_released(&mut self) {
        if self.request == Request::Release {
            self.request = Request::None;
            self.lease_until = None;
        }
    }

    /// Leaves the election: steps down, gives the lease back, asks no more. A request under way is
    /// waited for, so that no lease is left behind.
    pub fn resign(&mut self) {
        self.resigning = true;
    }

    /// Whether a resignation is complete: nothing is held and nothing under way.
    #[must_use]
    pub fn is_out(&self) -> bool {
        self.resigning
            && !self.leading
            && self.lease_until.is_none()
            && self.request == Request::None
    }

    /// The next action. Call until `None`.
    pub fn poll(&mut self, now: Tick) -> Option<ElectionAction> {
        let holds = self.lease_until.is_some_and(|until| now < until);
        if self.leading && (self.resigning || !holds) {
            self.leading = false;
            return Some(ElectionAction::StepDown);
        }
        if holds && !self.leading && !self.resigning {
            self.leading = true;
            return Some(ElectionAction::Lead);
        }
        if self.request != Request::None {
            return None;
        }
        if self.resigning {
            self.lease_until?;
            self.request = Request::Release;
            return Some(ElectionAction::Release);
        }
        if self.next_ask <= now {
            self.request = Request::Lease(now);
            return Some(ElectionAction::Ask);
        }
        None
    }

    /// When to poll again if nothing comes before.
    #[must_use]
    pub fn next_wake(&self) -> Option<Tick> {
        let expires = self.lease_until.filter(|_| self.leading);
        let idle = self.request == Request::None;
        match (self.resigning, idle) {
            (true, true) if !self.is_out() => Some(Tick(0)),
            (true, _) => self.leading.then_some(Tick(0)),
            (false, true) => super::earlier(expires, Some(self.next_ask)),
            (false, false) => expires,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Tick = Tick(1_000_000);
    const LEASE: Span = Span::from_secs(9);

    fn later(tick: Tick, ms: u64) -> Tick {
        tick.after(Span::from_ms(ms))
    }

    /// A process that has led since `START`.
    fn leader() -> Election {
        let mut election = Election::new(ElectionConfig::new(7));
        assert_eq!(election.poll(START), Some(ElectionAction::Ask));
        assert_eq!((election.poll(START), election.next_wake()), (None, None));
        election.handle_answer(Lease::Granted, later(START, 5));
        assert!(!election.leading);
        assert_eq!(election.poll(later(START, 5)), Some(ElectionAction::Lead));
        assert!(election.leading);
        assert_eq!(election.poll(later(START, 5)), None);
        election
    }

    #[test]
    fn a_leader_renews_and_leads_on() {
        let (mut election, mut now) = (leader(), START);
        for _ in 0..100 {
            let wake = election.next_wake().expect("renews");
            assert_eq!(wake, now.after(Span::from_secs(4)));
            now = wake;
            assert_eq!(election.poll(now), Some(ElectionAction::Ask));
            election.handle_answer(Lease::Granted, later(now, 1));
            assert_eq!(election.poll(later(now, 1)), None);
        }
    }

    /// The lease ends here no later than on the server, whatever became of the renewals.
    #[test]
    fn a_leader_without_answers_steps_down_before_its_lease_expires() {
        let mut election = leader();
        let (end, mut now) = (START.after(LEASE), START);
        while now < end {
            assert!(election.leading);
            now = election.next_wake().expect("tries again").min(end);
            match election.poll(now) {
                Some(ElectionAction::Ask) => election.handle_failed(later(now, 100)),
                Some(ElectionAction::StepDown) => assert_eq!(now, end),
                other => panic!("{other:?} at {now}"),
            }
        }
        assert!(!election.leading);
        // An answer that never comes doesn't delay that either.
        let mut waiting = leader();
        assert_eq!(waiting.poll(later(START, 4000)), Some(ElectionAction::Ask));
        assert_eq!(waiting.next_wake(), Some(end));
        assert_eq!(waiting.poll(end), Some(ElectionAction::StepDown));
        // A late lease counts from when it was asked for.
        waiting.handle_answer(Lease::Granted, end);
        assert_eq!(waiting.poll(end), Some(ElectionAction::Lead));
        assert_eq!(waiting.poll(later(START, 4000).after(LEASE)), Some(ElectionAction::StepDown));
    }

    #[test]
    fn a_leader_whose_lease_another_has_steps_down_at_once() {
        let mut election = leader();
        let now = later(START, 4000);
        assert_eq!(election.poll(now), Some(ElectionAction::Ask));
        election.handle_answer(Lease::HeldByOther { expires_in: LEASE }, now);
        assert_eq!(election.poll(now), Some(ElectionAction::StepDown));
        assert_eq!(election.poll(now), None);
    }

    /// H66: a leader that falls silent right after a renewal is replaced within 10 s.
    #[test]
    fn a_follower_asks_again_when_the_lease_has_expired() {
        for seed in 0..50 {
            let mut election = Election::new(ElectionConfig::new(seed));
            let mut now = START;
            for expires_in in [LEASE, Span::from_ms(1), Span::ZERO, Span::from_secs(86_400)] {
                assert_eq!(election.poll(now), Some(ElectionAction::Ask));
                election.handle_answer(Lease::HeldByOther { expires_in }, now);
                assert_eq!(election.poll(now), None);
                let wake = election.next_wake().expect("asks again");
                let expired = now.after(expires_in.min(LEASE));
                assert!(wake > expired && wake <= now.after(Span::from_ms(9500)), "{wake}");
                assert!(wake <= later(expired, 500), "{wake}");
                now = wake;
            }
        }
    }

    #[test]
    fn errors_back_off_to_a_bound() {
        let mut election = Election::new(ElectionConfig::new(3));
        let mut now = START;
        for _ in 0..100 {
            assert_eq!(election.poll(now), Some(ElectionAction::Ask));
            election.handle_failed(now);
            let wake = election.next_wake().expect("tries again");
            assert!(wake > now && wake <= now.after(Span::from_secs(2)));
            now = wake;
        }
    }

    #[test]
    fn a_resignation_steps_down_then_releases() {
        let mut election = leader();
        election.resign();
        assert_eq!(election.next_wake(), Some(Tick(0)));
        assert_eq!(election.poll(START), Some(ElectionAction::StepDown));
        assert_eq!(election.poll(START), Some(ElectionAction::Release));
        assert!(!election.is_out());
        assert_eq!((election.poll(START), election.next_wake()), (None, None));
        election.handle_released();
        assert!(election.is_out());
        assert_eq!((election.poll(START), election.next_wake()), (None, None));
    }

    #[test]
    fn a_resignation_leaves_no_lease_behind() {
        // While asking: the lease is granted after all, and given back without leading.
        let mut asking = Election::new(ElectionConfig::new(7));
        assert_eq!(asking.poll(START), Some(ElectionAction::Ask));
        asking.resign();
        assert_eq!((asking.poll(START), asking.is_out()), (None, false));
        let mut granted = asking;
        granted.handle_answer(Lease::Granted, START);
        assert_eq!(granted.poll(START), Some(ElectionAction::Release));
        // Not granted: out at once.
        asking.handle_answer(Lease::HeldByOther { expires_in: LEASE }, START);
        assert_eq!((asking.poll(START), asking.is_out()), (None, true));
        // While renewing: steps down at once, and gives the lease back after the answer.
        let mut renewing = leader();
        let now = later(START, 4000);
        assert_eq!(renewing.poll(now), Some(ElectionAction::Ask));
        renewing.resign();
        assert_eq!(renewing.next_wake(), Some(Tick(0)));
        assert_eq!(renewing.poll(now), Some(ElectionAction::StepDown));
        assert_eq!((renewing.poll(now), renewing.next_wake()), (None, None));
        renewing.handle_failed(now);
        assert_eq!(renewing.poll(now), Some(ElectionAction::Release));
    }
}
