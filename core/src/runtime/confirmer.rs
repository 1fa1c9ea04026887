//! Decides whether a claim behind a pooler is sent with its COMMIT, and when it expires.
//!
//! A claim without a [`Confirmation`] commits separately. That is always safe, detects another history, and reads the server's
//! clock, so it is the response to every doubt.

use super::Tick;
use crate::claim::confirmation::Confirmation;
use crate::time::{Instant, Span};
use crate::visibility::HistoryId;

/// How long after it was sent a claim may be confirmed.
const LIFETIME: Span = Span::from_secs(2);
/// Allows for the commit, and for the drift between the clocks.
const MARGIN: Span = Span::from_ms(500);
/// With a shorter deadline, a late claim's attempts could be overdue before a reconciliation and its retry have released them.
const DEADLINE_MIN: Span = Span::from_secs(10);
/// Clocks that differ by 500 ppm drift by 150 ms in this time.
const READING_KEPT_FOR: Span = Span::from_secs(300);
const PAUSE_AFTER_REFUSAL: Span = Span::from_secs(10);
const PAUSE_IF_UNAVAILABLE: Span = Span::from_secs(300);

/// The server's clock was at least `clock` at the tick `at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Reading {
    history: HistoryId,
    clock: Instant,
    at: Tick,
}

/// A worker's estimate of the server's clock. It is a lower bound, so a claim expires early rather than late.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Confirmer {
    has_short_deadline: bool,
    reading: Option<Reading>,
    paused_until: Tick,
}

impl Confirmer {
    /// For a worker whose attempts have this deadline.
    #[must_use]
    pub fn new(deadline: Option<Span>) -> Self {
        let has_short_deadline = deadline.is_some_and(|deadline| deadline < DEADLINE_MIN);
        Self { has_short_deadline, reading: None, paused_until: Tick(0) }
    }

    /// The confirmation for a claim that is sent now, or `None` if it must commit separately.
    #[must_use]
    pub fn confirmation(&self, history: HistoryId, now: Tick) -> Option<Confirmation> {
        if self.has_short_deadline || now < self.paused_until {
            return None;
        }
        let reading = self.reading.filter(|reading| reading.history == history)?;
        let age = now.since(reading.at);
        let expires = reading.clock.after(age).after(LIFETIME);
        (age <= READING_KEPT_FOR).then_some(Confirmation { history, expires })
    }

    /// The time by which a claim that got its confirmation at `sent` has committed or expired.
    #[must_use]
    pub const fn decided_by(sent: Tick) -> Tick {
        sent.after(LIFETIME).after(MARGIN)
    }

    /// A claim in `history` has returned the server's `clock`.
    pub const fn handle_claimed(&mut self, history: HistoryId, clock: Instant, now: Tick) {
        self.reading = Some(Reading { history, clock, at: now });
    }

    /// A confirmation was refused: the claim was slow, the clock has jumped, or the history has changed.
    pub fn handle_refused(&mut self, now: Tick) {
        self.pause(now.after(PAUSE_AFTER_REFUSAL));
    }

    /// The function is missing, or the role may not execute it.
    pub fn handle_unavailable(&mut self, now: Tick) {
        self.pause(now.after(PAUSE_IF_UNAVAILABLE));
    }

    fn pause(&mut self, until: Tick) {
        self.reading = None;
        self.paused_until = self.paused_until.max(until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HISTORY: HistoryId = HistoryId::new(1);

    const fn secs(n: u64) -> Tick {
        Tick(n * 1_000_000)
    }

    fn expiry(confirmer: &Confirmer, now: u64) -> Option<i64> {
        Some(confirmer.confirmation(HISTORY, secs(now))?.expires.unix_us() / 1_000_000)
    }

    fn read(confirmer: &mut Confirmer, clock: i64, now: u64) {
        confirmer.handle_claimed(HISTORY, Instant::from_unix_us(clock * 1_000_000), secs(now));
    }

    #[test]
    fn an_expiry_needs_a_recent_reading_of_the_same_server() {
        let mut confirmer = Confirmer::new(None);
        assert_eq!(expiry(&confirmer, 0), None);
        read(&mut confirmer, 1000, 1);
        assert_eq!(expiry(&confirmer, 4), Some(1005));
        assert_eq!(confirmer.confirmation(HistoryId::new(2), secs(4)), None);
        assert_eq!(expiry(&confirmer, 302), None);
        read(&mut confirmer, 50, 303);
        assert_eq!(expiry(&confirmer, 303), Some(52), "the clock was set back");
    }

    #[test]
    fn a_refusal_is_followed_by_a_pause_and_a_separate_commit() {
        let mut confirmer = Confirmer::new(None);
        read(&mut confirmer, 0, 0);
        confirmer.handle_refused(secs(1));
        assert_eq!(expiry(&confirmer, 60), None);
        read(&mut confirmer, 2, 2);
        assert_eq!([10, 11].map(|now| expiry(&confirmer, now)), [None, Some(13)]);
        confirmer.handle_unavailable(secs(20));
        confirmer.handle_refused(secs(21));
        read(&mut confirmer, 300, 300);
        assert_eq!([319, 320].map(|now| expiry(&confirmer, now)), [None, Some(322)]);
    }
}
