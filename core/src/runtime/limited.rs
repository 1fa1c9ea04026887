//! Decides when a worker claims from a limited queue.
//!
//! It claims at once when its own outcomes have committed or the last claim left chores; when a job is due and it has room;
//! after a notification; and otherwise about once a second, which finds what other workers have left. Claims that take
//! nothing space the next ones out, so that a throttled queue costs little however many jobs arrive. Far below the limits,
//! outcomes wait a moment for a claim that takes jobs, and while the queue is at rest a shared poll replaces the timed claims.
//!
//! A queue is *calm* while it is far below its limit and a notification announces each job. Then a job costs one claim: no
//! series of polls follows it, and its release is left to the timed claim or to the check of all receipts, which come about once a second.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::{Backoff, Pace, Tick, earlier};
use crate::attempt::identity::AttemptId;
use crate::flow::claim::{LimitedClaim, ReadHint};
use crate::ids::ReceiptId;
use crate::time::{Instant, Span};

const SPACING: [Span; 2] = [Span::from_ms(1), Span::from_ms(32)];
const POLLING: [Span; 2] = [Span::from_ms(50), Span::from_secs(1)];
const RETRIES: [Span; 2] = [Span::from_ms(50), Span::from_secs(5)];
/// How long a release that is not urgent may wait for another claim.
const RELEASE_WITHIN: Span = Span::from_ms(50);
/// The most releases that a calm queue holds back.
const CALM_RELEASES_MAX: usize = 32;

/// The claims of one worker on one limited queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LimitedClaims {
    is_claiming: bool,
    closed: Vec<ReceiptId>,
    /// When those must be released.
    release_at: Option<Tick>,
    /// Those of them that reached no handler.
    unused: Vec<(ReceiptId, Instant)>,
    /// The open attempts that have used none of a rate.
    uncharged: BTreeSet<ReceiptId>,
    /// The receipts of the last two claims. They may close while the next claim waits for the lock, so it checks them too.
    recent: [Vec<ReceiptId>; 2],
    /// The groups that this worker's outcomes pause, and whether each outcome is stored. A claim that began earlier may
    /// still return their jobs.
    pausing: Vec<(String, bool)>,
    hint: ReadHint,
    prefetches: bool,
    is_near_limit: bool,
    is_slack: bool,
    is_calm: bool,
    /// Whether a notification that stands for no further jobs caused the next claim, and the claim in flight.
    is_announced: bool,
    was_announced: bool,
    is_at_rest: bool,
    has_chores: bool,
    is_woken: bool,
    due_at: Option<Tick>,
    /// Notifications and due jobs cause no claim before this.
    spaced_until: Tick,
    spacing: Pace,
    poll_at: Tick,
    polling: Pace,
    retry_at: Tick,
    backoff: Backoff,
    /// Until then, notifications are too frequent to listen to.
    frequent_until: Tick,
}

impl LimitedClaims {
    /// The first claim is due at once.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            is_claiming: false,
            closed: Vec::new(),
            release_at: None,
            unused: Vec::new(),
            uncharged: BTreeSet::new(),
            recent: Default::default(),
            pausing: Vec::new(),
            hint: ReadHint::default(),
            prefetches: true,
            is_near_limit: false,
            is_slack: false,
            is_calm: false,
            is_announced: false,
            was_announced: false,
            is_at_rest: false,
            has_chores: false,
            is_woken: false,
            due_at: None,
            spaced_until: Tick::default(),
            spacing: Pace::new(SPACING[0], SPACING[1]),
            poll_at: Tick::default(),
            polling: Pace::new(POLLING[0], POLLING[1]),
            retry_at: Tick::default(),
            backoff: Backoff::new(RETRIES[0], RETRIES[1], seed),
            frequent_until: Tick::default(),
        }
    }

    /// When the next claim is due. `has_room`: the worker could start a job of the queue.
    #[must_use]
    pub fn next_wake(&self, has_room: bool) -> Option<Tick> {
        let wanted = [self.is_woken.then(Tick::default), self.due_at.filter(|_| has_room)];
        let wanted = wanted.into_iter().flatten().map(|at| at.max(self.spaced_until));
        let timed = (!self.is_at_rest).then_some(self.poll_at);
        let others = [self.has_chores.then(Tick::default), self.release_at, timed];
        let due = wanted.chain(others.into_iter().flatten()).min()?;
        (!self.is_claiming).then_some(due.max(self.retry_at))
    }

    /// When the queue must be polled; `None` unless it is at rest.
    #[must_use]
    pub fn next_poll(&self) -> Option<Tick> {
        self.is_at_rest.then_some(self.poll_at)
    }

    /// A poll has found whether a claim would have work.
    pub fn handle_polled(&mut self, has_work: bool, now: Tick) {
        self.is_woken |= has_work;
        if self.is_at_rest {
            self.poll_at = now.after(self.polling.widen());
        }
    }

    /// Begins a claim if one is due, and returns the receipts that it should check.
    pub fn poll(&mut self, now: Tick, has_room: bool) -> Option<Vec<ReceiptId>> {
        self.next_wake(has_room).filter(|due| *due <= now)?;
        (self.is_claiming, self.is_woken) = (true, now < self.frequent_until);
        self.is_at_rest = false;
        self.pausing.retain(|(_, is_stored)| !is_stored);
        self.was_announced = mem::take(&mut self.is_announced);
        let can_wait = self.is_calm && self.was_announced && self.release_at.is_none();
        if can_wait && self.closed.len() < CALM_RELEASES_MAX {
            return Some(Vec::new());
        }
        self.release_at = None;
        let mut receipts = mem::take(&mut self.closed);
        receipts.extend(self.recent.iter().flatten());
        Some(receipts)
    }

    /// The attempts whose rate the claim that has just begun should refund.
    pub fn take_unused(&mut self) -> Vec<(ReceiptId, Instant)> {
        mem::take(&mut self.unused)
    }

    /// The hint for the next claim.
    #[must_use]
    pub const fn hint(&self) -> ReadHint {
        self.hint
    }

    /// Whether the next claim can be expected to prefetch.
    #[must_use]
    pub const fn prefetches(&self) -> bool {
        self.prefetches
    }

    /// Whether it has a chance to, so that it should read enough jobs.
    #[must_use]
    pub const fn reads_ahead(&self) -> bool {
        self.prefetches || self.is_near_limit
    }

    /// An outcome that is not stored yet pauses this group.
    pub fn handle_group_pausing(&mut self, group: &str) {
        self.pausing.push((group.into(), false));
    }

    /// That outcome is no longer kept, so claims that begin from now on see the pause.
    pub fn handle_group_pause_settled(&mut self, group: &str) {
        let unstored =
            self.pausing.iter_mut().find(|(name, is_stored)| name == group && !is_stored);
        if let Some((_, is_stored)) = unstored {
            *is_stored = true;
        }
    }

    /// Whether the worker must hand back the group's jobs instead of beginning them.
    #[must_use]
    pub fn is_pausing(&self, group: &str) -> bool {
        self.pausing.iter().any(|(name, _)| name == group)
    }

    /// The claim has committed.
    pub fn handle_claim(&mut self, claim: &LimitedClaim, now: Tick) {
        let took_jobs = !claim.jobs.is_empty();
        let polling = self.polling;
        self.end_claim(took_jobs, claim.has_chores, claim.due_in, now);
        (self.is_slack, self.is_at_rest) = (claim.is_slack, claim.is_at_rest);
        self.hint = claim.hint;
        self.prefetches = claim.allows_prefetching;
        self.is_near_limit = claim.is_near_limit;
        // A claim that releases an attempt before the worker knows that it is unused cannot refund its rate.
        let receipts = claim.jobs.iter().filter(|_| !claim.spends_rate).map(|job| job.receipt.id());
        self.recent = [receipts.collect(), mem::take(&mut self.recent[0])];
        self.uncharged.extend(&claim.uncharged);
        for receipt in &claim.vanished {
            self.note_unused(*receipt, claim.attempted_at);
            self.handle_closed(*receipt);
        }
        let was_calm = self.is_calm;
        self.is_calm = claim.is_far_below_limit && (self.was_announced || (was_calm && !took_jobs));
        if self.is_calm {
            self.polling = polling;
            self.poll_at = now.after(self.polling.widen());
        } else if !self.closed.is_empty() {
            self.release_by(if self.is_slack { now.after(RELEASE_WITHIN) } else { now });
        }
    }

    fn note_unused(&mut self, receipt: ReceiptId, claimed_at: Instant) {
        if !self.uncharged.remove(&receipt) {
            self.unused.push((receipt, claimed_at));
        }
    }

    fn release_by(&mut self, at: Tick) {
        self.release_at = earlier(self.release_at, Some(at));
    }

    /// The claim was refused, because the queue is paused.
    pub fn handle_paused(&mut self, now: Tick) {
        self.end_claim(false, false, None, now);
        self.is_at_rest = true;
    }

    /// Sets the times of the next claim.
    fn end_claim(&mut self, took_jobs: bool, has_chores: bool, due_in: Option<Span>, now: Tick) {
        self.backoff.succeeded();
        (self.is_claiming, self.has_chores) = (false, has_chores);
        self.due_at = due_in.map(|span| now.after(span));
        if took_jobs {
            self.spacing.restart();
            (self.spaced_until, self.poll_at) = (now, now.after(self.polling.restart()));
        } else {
            self.spaced_until = now.after(self.spacing.widen());
            self.poll_at = now.after(self.polling.widen());
        }
    }

    /// The claim failed or was refused. A later one finds its receipts by checking all.
    pub fn handle_failed(&mut self, now: Tick) {
        (self.is_claiming, self.has_chores) = (false, true);
        self.retry_at = now.after(self.backoff.failed());
    }

    /// The outcome of one of the worker's attempts has committed, and must be released at once.
    pub fn handle_closed(&mut self, receipt: ReceiptId) {
        self.closed.push(receipt);
        self.release_at = Some(Tick::default());
    }

    /// The outcome of one of the worker's attempts has committed. `was_used`: it reached a handler.
    pub fn handle_ended(&mut self, attempt: AttemptId, was_used: bool, now: Tick) {
        if !was_used {
            self.note_unused(attempt.receipt.id(), attempt.claimed_at);
        }
        if was_used && self.is_slack {
            self.closed.push(attempt.receipt.id());
            if !self.is_calm {
                self.release_by(now.after(RELEASE_WITHIN));
            }
        } else {
            self.handle_closed(attempt.receipt.id());
        }
    }

    /// The queue may have new jobs or new limits. The jobs that follow may get no notification.
    pub fn handle_wake(&mut self) {
        self.is_woken = true;
        self.polling.restart();
    }

    /// The queue has new jobs or new limits, and the jobs that follow will be announced too.
    #[doc(hidden)]
    pub fn handle_announced(&mut self) {
        (self.is_woken, self.is_announced) = (true, true);
        if !self.is_calm {
            self.polling.restart();
        }
    }

    /// No notifications will be received until then.
    pub fn handle_frequent(&mut self, until: Tick) {
        (self.is_woken, self.frequent_until) = (true, until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchId, JobId, Place, Receipt, RunLease, Slot, Window};

    fn empty_claim() -> LimitedClaim {
        LimitedClaim {
            jobs: Vec::new(),
            groups: Vec::new(),
            vanished: Vec::new(),
            uncharged: Vec::new(),
            spends_rate: false,
            window: Window::default(),
            hint: ReadHint::default(),
            attempted_at: Instant::FIRST,
            requests: false,
            has_chores: false,
            due_in: None,
            is_slack: false,
            is_at_rest: false,
            is_far_below_limit: false,
            allows_prefetching: true,
            is_near_limit: false,
            required_arg: None,
        }
    }

    /// The times of the claims in the first `ms` milliseconds, if none of them takes a job.
    fn claims(
        ms: u64,
        has_room: bool,
        due_in: Option<Span>,
        each_ms: fn(&mut LimitedClaims),
    ) -> Vec<u64> {
        let (mut claims, mut times) = (LimitedClaims::new(1), Vec::new());
        for at in 0..ms {
            each_ms(&mut claims);
            if claims.poll(Tick(at * 1_000), has_room).is_some() {
                assert_eq!(claims.next_wake(has_room), None);
                claims.handle_claim(&LimitedClaim { due_in, ..empty_claim() }, Tick(at * 1_000));
                times.push(at);
            }
        }
        times
    }

    #[test]
    fn claims_follow_due_times_only_with_room_and_a_flood_of_notifications_is_spaced_out() {
        let polls = [0, 50, 150, 350, 750, 1_550, 2_550];
        assert_eq!(claims(3_000, true, None, |_| {}), polls);
        assert_eq!(claims(3_000, false, Some(Span::ZERO), |_| {}), polls);
        assert_eq!(claims(130, true, Some(Span::from_ms(40)), |_| {}), [0, 40, 80, 120]);
        assert_eq!(
            claims(100, true, None, LimitedClaims::handle_wake),
            [0, 1, 3, 7, 15, 31, 63, 95]
        );
        assert_eq!(claims(3, false, None, |claims| claims.handle_closed(ReceiptId(1))), [0, 1, 2]);
    }

    /// Announces a job every 100 ms from 3 s to 4.5 s, each of which ends at once. Returns the times of the claims from then on,
    /// and how many receipts each releases.
    fn single_jobs(is_far_below: fn(u64) -> bool) -> Vec<(u64, usize)> {
        let (mut claims, mut sent) = (LimitedClaims::new(1), Vec::new());
        for ms in 0..5_600 {
            let (now, has_job) = (Tick(ms * 1_000), (3_000..=4_500).contains(&ms) && ms % 100 == 0);
            if has_job || ms == 0 {
                claims.handle_announced();
            }
            let Some(released) = claims.poll(now, true) else { continue };
            sent.extend((ms >= 3_000).then_some((ms, released.len())));
            let claim = LimitedClaim {
                is_slack: is_far_below(ms),
                is_far_below_limit: is_far_below(ms),
                ..empty_claim()
            };
            claims.handle_claim(&claim, now);
            if has_job {
                let index = Place::new(1).expect("the first place");
                let receipt = Receipt {
                    claim_slot: Slot(0),
                    batch: BatchId(0),
                    index,
                    job: JobId(1),
                    run_lease: RunLease(1),
                };
                claims.handle_ended(AttemptId::new(receipt, Instant::FIRST), true, now);
            }
        }
        sent
    }

    #[test]
    fn a_calm_queue_claims_once_per_job_and_releases_later() {
        let mut sent = single_jobs(|_| true);
        assert_eq!(sent.len(), 17);
        sent.retain(|(_, released)| *released > 0);
        assert_eq!(sent, [(5_500, 16)]);
    }

    #[test]
    fn a_group_is_pausing_until_a_claim_begins_that_sees_the_pause() {
        let mut claims = LimitedClaims::new(1);
        claims.handle_group_pausing("a");
        claims.poll(Tick(0), true).expect("the first claim is due");
        claims.handle_group_pause_settled("a");
        claims.handle_claim(&empty_claim(), Tick(0));
        assert_eq!(["a", "b"].map(|group| claims.is_pausing(group)), [true, false]);
        claims.poll(Tick(1_000_000), true).expect("a timed claim is due");
        assert!(!claims.is_pausing("a"));
    }

    #[test]
    fn the_attempt_of_a_vanished_job_is_released_and_refunded_at_once() {
        let mut claims = LimitedClaims::new(1);
        claims.poll(Tick(0), true).expect("the first claim is due");
        let vanished = alloc::vec![ReceiptId(7)];
        claims.handle_claim(&LimitedClaim { vanished, is_slack: true, ..empty_claim() }, Tick(0));
        assert_eq!(claims.poll(Tick(0), false), Some(alloc::vec![ReceiptId(7)]));
        assert_eq!(claims.take_unused(), [(ReceiptId(7), Instant::FIRST)]);
    }

    #[test]
    fn releases_that_were_held_back_follow_at_once_near_the_limit() {
        assert_eq!(single_jobs(|ms| ms < 3_300)[3..5], [(3_300, 0), (3_301, 4)]);
    }
}
