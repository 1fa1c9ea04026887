//! Reconciles the attempts that a worker holds with those that the server has open for it.
//!
//! They differ after a failover that lost commits, and after a claim whose response was lost:
//!
//! - An **orphan** is open on the server, but the worker does not hold it. It is released.
//! - A **lost claim** is held by the worker, but the server does not have it. Its handlers stop.
//!
//! A worker holds an attempt from the response to its claim until its outcome is settled: while it
//! is prefetched, running or awaiting a commit. A round never delays a claim. Instead, an open
//! attempt is an orphan only if the worker has not held it since the comparison was sent, and every
//! claim that began before the comparison returned has ended.
//!
//! Rounds run on request and periodically, because a pooler hides reconnections.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;

use super::heartbeat::HeartbeatTimes;
use super::{Tick, earlier};
use crate::attempt::identity::{AttemptId, ClaimId};
use crate::attempt::reconcile::Compared;
use crate::job::Receipt;
use crate::time::Span;

/// The next action for the host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ReconcilerAction {
    /// Run [`CompareAttempts`](crate::ops::CompareAttempts) with these claims; then call
    /// [`Reconciler::handle_compared`] or [`Reconciler::handle_failed`].
    Compare(Vec<ClaimId>),
    /// Run [`ReleaseOrphans`](crate::ops::ReleaseOrphans) with these attempts; then call
    /// [`Reconciler::handle_released`] or [`Reconciler::handle_failed`].
    Release(Vec<AttemptId>),
}

/// Identifies a claim in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[must_use = "no orphan is released until the ticket is returned"]
pub struct ClaimTicket(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Hold {
    /// Prefetched, running or awaiting a commit.
    Active,
    /// The server rejects its outcome. A release would rerun the job forever without counting an
    /// attempt, so it is left to the rescue.
    Rejected,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Round {
    Idle,
    /// `known` has every attempt held since the comparison was sent.
    Comparing {
        known: BTreeSet<AttemptId>,
    },
    /// Claims with tickets below `next` may still return some of the `orphans`.
    Waiting {
        orphans: BTreeSet<AttemptId>,
        next: ClaimTicket,
    },
    Releasing,
}

/// The attempts of one worker process.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reconciler {
    times: HeartbeatTimes,
    held: BTreeMap<AttemptId, Hold>,
    in_flight: BTreeSet<ClaimTicket>,
    next_ticket: ClaimTicket,
    round: Round,
    /// When the next round begins. `None` until the worker may have claimed a job.
    due: Option<Tick>,
    /// Limits the rate of requested rounds.
    earliest: Tick,
    /// Until when a claim without a response may still commit. Another round begins then.
    undecided_until: Tick,
}

impl Reconciler {
    /// Begins a round every `times.silent_after`, and at most five per heartbeat interval.
    #[must_use]
    pub const fn new(times: HeartbeatTimes) -> Self {
        Self {
            times,
            held: BTreeMap::new(),
            in_flight: BTreeSet::new(),
            next_ticket: ClaimTicket(0),
            round: Round::Idle,
            due: None,
            earliest: Tick(0),
            undecided_until: Tick(0),
        }
    }

    /// Call before sending a claim.
    pub fn begin_claim(&mut self) -> ClaimTicket {
        let ticket = self.next_ticket;
        self.next_ticket.0 += 1;
        self.in_flight.insert(ticket);
        ticket
    }

    /// The claim has ended, and the worker holds `attempts`: none if it failed or was refused.
    pub fn handle_claimed(
        &mut self,
        ticket: ClaimTicket,
        attempts: impl IntoIterator<Item = AttemptId>,
        now: Tick,
    ) {
        self.in_flight.remove(&ticket);
        for attempt in attempts {
            self.held.insert(attempt, Hold::Active);
            self.due.get_or_insert(now.after(self.times.silent_after));
            match &mut self.round {
                Round::Comparing { known } => _ = known.insert(attempt),
                Round::Waiting { orphans, .. } => _ = orphans.remove(&attempt),
                Round::Idle | Round::Releasing => {}
            }
        }
    }

    /// The attempt's outcome is committed or stale.
    pub fn handle_settled(&mut self, attempt: &AttemptId) {
        self.held.remove(attempt);
    }

    /// The server rejects the outcome for this receipt. The attempt stays held until its claim is
    /// pruned.
    pub fn handle_rejected(&mut self, receipt: Receipt) {
        let held = self.held.iter_mut().filter(|(attempt, _)| attempt.receipt == receipt);
        held.for_each(|(_, hold)| *hold = Hold::Rejected);
    }

    /// A claim may have committed without a response. Requests a round.
    pub fn handle_claim_unknown(&mut self) {
        self.request(self.earliest);
    }

    /// A pooler may still deliver a claim that got no response, `until` it expires. Requests a round for that time.
    #[doc(hidden)]
    pub fn handle_claim_undecided(&mut self, until: Tick) {
        self.undecided_until = self.undecided_until.max(until);
        self.request(until);
    }

    /// The earliest time for the last comparison of a worker that stops.
    #[doc(hidden)]
    #[must_use]
    pub const fn undecided_until(&self) -> Tick {
        self.undecided_until
    }

    /// Whether the attempt's outcome is still to be stored, or was rejected.
    #[doc(hidden)]
    #[must_use]
    pub fn holds(&self, attempt: &AttemptId) -> bool {
        self.held.contains_key(attempt)
    }

    fn request(&mut self, at: Tick) {
        self.due = earlier(self.due, Some(at));
    }

    /// A new connection may lead to another history. Requests a round.
    pub fn handle_reconnected(&mut self) {
        self.due = self.due.map(|due| due.min(self.earliest));
    }

    /// Whether the server may have an open attempt of this worker.
    #[must_use]
    pub const fn may_have_claimed(&self) -> bool {
        self.due.is_some()
    }

    /// Takes the result of a comparison, and returns the claims whose handlers must stop.
    pub fn handle_compared(&mut self, compared: Compared) -> BTreeSet<ClaimId> {
        let Round::Comparing { known } = mem::replace(&mut self.round, Round::Idle) else {
            return BTreeSet::new();
        };
        let Compared { open, lost } = compared;
        let orphans: BTreeSet<_> = open.into_iter().filter(|open| !known.contains(open)).collect();
        if !orphans.is_empty() {
            self.round = Round::Waiting { orphans, next: self.next_ticket };
        }
        let lost = BTreeSet::from_iter(lost);
        self.held.retain(|attempt, hold| *hold == Hold::Active || !lost.contains(&attempt.claim()));
        let claims = self.held.keys().map(AttemptId::claim);
        claims.filter(|claim| lost.contains(claim)).collect()
    }

    /// The orphans are released.
    pub fn handle_released(&mut self) {
        self.round = Round::Idle;
    }

    /// A comparison or a release failed. The whole round is retried after a heartbeat interval.
    pub fn handle_failed(&mut self, now: Tick) {
        let retry = now.after(self.times.beat_every);
        self.round = Round::Idle;
        self.request(retry);
    }

    /// The next action. Call until `None`.
    pub fn poll(&mut self, now: Tick) -> Option<ReconcilerAction> {
        if self.next_wake()? > now {
            return None;
        }
        if let Round::Waiting { orphans, .. } = mem::replace(&mut self.round, Round::Idle) {
            if orphans.is_empty() {
                return self.poll(now);
            }
            self.round = Round::Releasing;
            return Some(ReconcilerAction::Release(Vec::from_iter(orphans)));
        }
        self.due = Some(now.after(self.times.silent_after));
        if now < self.undecided_until {
            self.request(self.undecided_until);
        }
        self.earliest = now.after(Span::from_us(self.times.beat_every.us() as u64 / 5));
        self.round = Round::Comparing { known: self.held.keys().copied().collect() };
        let claims: BTreeSet<ClaimId> = self.held.keys().map(AttemptId::claim).collect();
        Some(ReconcilerAction::Compare(Vec::from_iter(claims)))
    }

    /// When to poll again if no input comes before.
    #[must_use]
    pub fn next_wake(&self) -> Option<Tick> {
        match &self.round {
            Round::Idle => self.due,
            Round::Waiting { next, .. } => {
                self.in_flight.first().is_none_or(|oldest| oldest >= next).then(Tick::default)
            }
            Round::Comparing { .. } | Round::Releasing => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::{BatchId, Instant, JobId, Place, RunLease, Slot};

    const fn secs(n: u64) -> Tick {
        Tick(n * 1_000_000)
    }

    /// A reconciler that has held one attempt since time zero.
    fn holding() -> (Reconciler, AttemptId) {
        let (claim_slot, batch, index) = (Slot(0), BatchId(4096), Place::new(1).unwrap());
        let receipt = Receipt { claim_slot, batch, index, job: JobId(1), run_lease: RunLease(1) };
        let attempt = AttemptId::new(receipt, Instant::from_unix_us(0));
        let mut reconciler = Reconciler::new(HeartbeatTimes::DEFAULT);
        reconciler.handle_reconnected();
        assert_eq!(reconciler.next_wake(), None, "a worker without claims has nothing to compare");
        let ticket = reconciler.begin_claim();
        reconciler.handle_claimed(ticket, [attempt], Tick(0));
        (reconciler, attempt)
    }

    #[test]
    fn rounds_are_periodic_retried_and_rate_limited() {
        let (mut reconciler, attempt) = holding();
        let compare = Some(ReconcilerAction::Compare(vec![attempt.claim()]));
        assert_eq!(reconciler.poll(secs(29)), None);
        assert_eq!(reconciler.poll(secs(30)), compare);
        reconciler.handle_failed(secs(31));
        assert_eq!(reconciler.next_wake(), Some(secs(36)));
        assert_eq!(reconciler.poll(secs(36)), compare);
        reconciler.handle_reconnected();
        assert_eq!(reconciler.poll(secs(40)), None, "one round runs at a time");
        reconciler.handle_compared(Compared { open: vec![attempt], lost: vec![] });
        assert_eq!(reconciler.next_wake(), Some(secs(37)));
    }

    #[test]
    fn a_rejected_outcome_is_left_to_the_rescue() {
        let (mut reconciler, attempt) = holding();
        reconciler.handle_rejected(attempt.receipt);
        assert!(reconciler.poll(secs(30)).is_some());
        reconciler.handle_compared(Compared { open: vec![attempt], lost: vec![] });
        assert_eq!(reconciler.poll(secs(30)), None);
        assert!(reconciler.poll(secs(60)).is_some());
        let pruned = Compared { open: vec![], lost: vec![attempt.claim()] };
        assert!(reconciler.handle_compared(pruned).is_empty());
        assert_eq!(reconciler.poll(secs(90)), Some(ReconcilerAction::Compare(vec![])));
    }
}
