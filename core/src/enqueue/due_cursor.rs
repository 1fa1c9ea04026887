//! Decides where the leader searches for due jobs (docs/internals/worker.md#promotion).
//!
//! The cursor is only a hint. Audits ignore it and follow the host's monotonic clock, so no commit, failover or change of the
//! database's clock hides a job for longer than their interval.

use alloc::vec::Vec;

use crate::ids::{JobId, LaneId};
use crate::limits::MOVE_ROWS_MAX;
use crate::operation::books::{len, within};
use crate::operation::{Ended, Operation, Transaction};
use crate::runtime::Tick;
use crate::runtime::maintenance_schedule::MaintenanceScheduleConfig;
use crate::step::ask::{CheckWork, PromoteFrom};
use crate::time::{Instant, Span};

const SCHEDULE: MaintenanceScheduleConfig = MaintenanceScheduleConfig::new(0);
/// How far a search reaches to either side of the database's clock. It exceeds the longest interval between rounds.
const MARGIN: Span = Span::from_secs(5);
/// How long every round checks for all wake-ups and reviews once the leader has left some.
const ATTENTIVE_FOR: Span = Span::from_secs(10);

/// What a promotion round has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DueWork {
    /// The database's clock.
    pub now: Instant,
    /// When the first job in the searched range is due.
    pub due: Option<Instant>,
    /// Whether callers' requests wait.
    pub requests: bool,
    /// Whether wake-ups wait.
    pub wake_ups: bool,
    /// Whether promises are due for review.
    pub reviews: bool,
}

impl DueWork {
    /// The result of a check that doesn't tell requests, wake-ups and reviews apart.
    #[must_use]
    pub const fn undivided(now: Instant, due: Option<Instant>, has_work: bool) -> Self {
        Self { now, due, requests: has_work, wake_ups: has_work, reviews: has_work }
    }

    /// Whether a job is due.
    #[must_use]
    pub fn has_due_job(&self) -> bool {
        self.due.is_some_and(|due| due <= self.now)
    }
}

/// The leader's memory between promotion rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DueCursor {
    from: Instant,
    due_at: Option<Tick>,
    audit_at: Tick,
    attentive_until: Tick,
}

impl Default for DueCursor {
    fn default() -> Self {
        Self { from: Instant::FIRST, due_at: None, audit_at: Tick(0), attentive_until: Tick(0) }
    }
}

impl DueCursor {
    /// The check that begins a round, or `None` if a job is known to be due.
    #[must_use]
    pub fn check(&self, now: Tick) -> Option<CheckWork> {
        // The next round would be too late.
        let audits = self.audit_at <= now.after(SCHEDULE.promote_first);
        let from = if audits { Instant::FIRST } else { self.from };
        let promises = audits || now < self.attentive_until;
        let is_due = self.due_at.is_some_and(|at| at <= now);
        (promises || !is_due).then_some(CheckWork { from, within: MARGIN, promises })
    }

    /// Records the result of `check`.
    pub fn handle_checked(&mut self, check: &CheckWork, work: DueWork, now: Tick) {
        if check.from == Instant::FIRST && check.promises {
            self.audit_at = now.after(SCHEDULE.promote_longest);
        }
        self.advance(work, now);
    }

    /// The promotion of the jobs from the cursor on.
    #[must_use]
    pub const fn promotion(&self) -> PromoteRecent {
        PromoteRecent { from: self.from, limit: MOVE_ROWS_MAX }
    }

    /// Moves the cursor, but never past a job that is still deferred.
    pub fn advance(&mut self, work: DueWork, now: Tick) {
        self.from = work.now.before(MARGIN).min(work.due.unwrap_or(Instant::LAST));
        self.due_at = work.due.map(|due| now.after(due.since(work.now)));
    }

    /// The leader has left wake-ups or reviews for a later round.
    pub const fn expect_promises(&mut self, now: Tick) {
        self.attentive_until = now.after(ATTENTIVE_FOR);
    }

    /// The time until a job or an audit is due.
    #[must_use]
    pub fn idle_for(&self, now: Tick) -> Span {
        self.due_at.map_or(self.audit_at, |at| at.min(self.audit_at)).since(now)
    }
}

/// Promotes the due jobs from a cursor on, and checks what is left. A backlog is left to [`Promote`](crate::ops::Promote),
/// which shares a round among lanes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PromoteRecent {
    /// The earliest run time.
    pub from: Instant,
    /// More due jobs than this are a backlog.
    pub limit: i64,
}

impl Operation for PromoteRecent {
    type Outcome = (Vec<(JobId, LaneId)>, DueWork);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { from, limit } = self;
        let check = CheckWork { from, within: MARGIN, promises: false };
        let (jobs, left) = tx.last((PromoteFrom { from, limit }, check)).await?;
        within("jobs promoted beyond the limit", limit, len(&jobs))?;
        Ok((jobs, left))
    }
}
