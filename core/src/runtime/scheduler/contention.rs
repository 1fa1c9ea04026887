//! Shares a lane with other worker processes.
//!
//! A notification reaches every worker of a queue, and one of them gets the job. So the others' claims would cost the
//! server more than the job does. Workers whose claims find nothing, or meet those of others, stand by: in the end one
//! serves the lane as if it were alone. The others look now and then, and one that finds jobs which have waited
//! goes on claiming, because the first is full, slow or gone.
//!
//! A backlog has jobs for everyone, so workers that meet there queue for the lane's lock instead. Retries would leave
//! both the lane and their handlers idle.

use super::{Backoff, Claimed, Span, Tick};
use crate::claim::lane::LaneLock;

/// Penalty from which a worker stands by, and how claims change it. A worker that is alone doesn't come to it; of two, each of
/// which finds jobs half of the time, one does within a second or two.
const PENALTY_MAX: u32 = 16;
const FOUND: u32 = 2;
const VAIN: u32 = 1;
const BUSY: u32 = 4;

/// Shortest and longest time between claims of a worker that stands by. The first is short: if all stand by at once, jobs
/// wait for it.
const STAND_BY_FIRST: Span = Span::from_ms(8);
const STAND_BY_LONGEST: Span = Span::from_ms(100);
/// Time that a job waits at most for a worker that serves its lane, as a rule.
const LATE: Span = Span::from_ms(10);
/// How long after its job a notification may arrive, as a rule.
const NOTIFIED_WITHIN: Span = Span::from_ms(100);

/// Shortest and longest pause before another try of a lane that another session had locked: about as
/// long as a claim of a few jobs, and of many.
const BUSY_FIRST: Span = Span::from_ms(2);
const BUSY_LONGEST: Span = Span::from_ms(16);
/// Tries in a row that may fail before a claim waits for the lock: they take 100 ms and more. Then it gets its turn, or
/// the lock is refused and the host looks for the session that has it.
const TRIES_MAX: u32 = 10;
/// How long jobs have waited in a backlog.
const BACKLOG_AGE: Span = Span::from_ms(100);
/// A worker stops queueing for the lock once a claim takes this long, so that a large fleet stays far from the lock timeout.
const QUEUED_MAX: Span = Span::from_ms(100);

/// What the last claims say about a backlog in the lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Backlog {
    Unknown,
    Found,
    /// Another worker claims from it too.
    Shared,
}

/// The other workers that claim from a lane, as far as this one's claims have met them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Contention {
    /// See [`PENALTY_MAX`].
    penalty: u32,
    stand_by: Backoff,
    /// Tries in a row that found the lane locked.
    busy: Backoff,
    /// When a claim last found jobs.
    found_at: Option<Tick>,
    backlog: Backlog,
}

impl Contention {
    pub(super) const fn new(seed: u64) -> Self {
        Self {
            penalty: 0,
            found_at: None,
            backlog: Backlog::Unknown,
            stand_by: Backoff::new(STAND_BY_FIRST, STAND_BY_LONGEST, seed),
            busy: Backoff::new(BUSY_FIRST, BUSY_LONGEST, seed),
        }
    }

    /// A claim has returned after this time.
    pub(super) fn note_backlog(&mut self, claimed: Claimed, took: Span) {
        if !claimed.more || claimed.waited < BACKLOG_AGE || took >= QUEUED_MAX {
            self.backlog = Backlog::Unknown;
        } else if self.backlog == Backlog::Unknown {
            self.backlog = Backlog::Found;
        }
    }

    /// A claim has failed or was refused.
    pub(super) fn handle_failed(&mut self) {
        self.backlog = Backlog::Unknown;
        self.handle_free();
    }

    /// A claim found jobs, the first of which had waited for this time. Returns the least time until the next claim.
    pub(super) fn handle_found(&mut self, waited: Span, now: Tick) -> Span {
        self.found_at = Some(now);
        self.handle_free();
        if self.penalty < PENALTY_MAX {
            self.penalty = self.penalty.saturating_sub(FOUND);
        } else if waited >= LATE {
            self.penalty = 0;
            self.stand_by.succeeded();
        }
        self.delay()
    }

    /// A claim found nothing. If it had no better reason than that jobs come often, this says nothing of other workers.
    /// Returns the least time until the next claim.
    pub(super) fn handle_vain(&mut self, is_assumed: bool) -> Span {
        self.handle_free();
        self.penalize(if is_assumed { 0 } else { VAIN })
    }

    /// A claim did not find the job that was announced. Another worker was faster, unless this worker's own last claim took it.
    /// Returns the least time until the next claim.
    pub(super) fn handle_lost(&mut self, now: Tick) -> Span {
        self.handle_free();
        let may_be_own = self.found_at.is_some_and(|at| now.since(at) < NOTIFIED_WITHIN);
        self.penalize(if may_be_own { VAIN } else { BUSY })
    }

    /// Another session had the lane. Returns the time until the next try.
    pub(super) fn handle_busy(&mut self) -> Span {
        if self.backlog == Backlog::Found {
            self.backlog = Backlog::Shared;
            return Span::ZERO;
        }
        let pause = self.busy.failed();
        self.penalize(BUSY).max(pause)
    }

    fn penalize(&mut self, by: u32) -> Span {
        self.penalty = self.penalty.saturating_add(by).min(PENALTY_MAX);
        self.delay()
    }

    /// The least time until the lane is searched again.
    pub(super) fn delay(&mut self) -> Span {
        if self.stands_by() { self.stand_by.failed() } else { Span::ZERO }
    }

    pub(super) const fn stands_by(&self) -> bool {
        self.penalty >= PENALTY_MAX
    }

    /// A claim had the lane, or waited for it as long as it could.
    fn handle_free(&mut self) {
        self.busy.succeeded();
    }

    /// How the next claim locks the lane.
    pub(super) const fn lock(&self) -> LaneLock {
        let waits = matches!(self.backlog, Backlog::Shared) || self.busy.failures() >= TRIES_MAX;
        if waits { LaneLock::Wait } else { LaneLock::Try }
    }

    /// Whether another session may well have the lane: claims have met one lately.
    pub(super) const fn is_likely(&self) -> bool {
        self.penalty >= BUSY
    }
}
