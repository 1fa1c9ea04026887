//! Claims jobs of one lane for a worker.

use alloc::vec::Vec;

use crate::claim::confirmation::Confirmation;
use crate::fault::{Field, UserError};
use crate::ids::{JobId, LaneId, WorkerId};
use crate::job::{ClaimedJob, in_range};
use crate::limits::{CLAIM_BYTES_MAX, CLAIM_ROWS_MAX};
use crate::operation::books::balance;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::reply::Refusal;
use crate::step::ask::{
    self, ClaimReady, LockLane, ReadHistory, ReadOwnXid, ReadPosition, TryLane,
};
use crate::time::{Instant, Span};
use crate::visibility::{HistoryId, Sample, Window};

/// One claim of a lane: a transaction of one flush.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Claim {
    lane: LaneId,
    window: Window,
    limit: u16,
    bytes_max: i64,
    deadline: Option<Span>,
    worker: Option<WorkerId>,
    lock: LaneLock,
    history: Option<HistoryId>,
    confirmation: Option<Confirmation>,
}

/// How a claim locks its lane, which another claim may have locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LaneLock {
    /// Waits for its turn.
    Wait,
    /// Leaves the lane to the other claim: this one is refused as [`Refusal::LaneBusy`].
    Try,
}

/// The result of a claim.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClaimOutcome {
    /// The claim is committed.
    Claimed {
        /// The jobs, in lane order; none if the lane had none.
        jobs: Vec<ClaimedJob>,
        /// The window for the lane's next claim.
        window: Window,
        /// When the attempts began, on the database's clock.
        attempted_at: Instant,
        /// The deadline of the attempts, if there is one.
        deadline_at: Option<Instant>,
        /// A limit stopped the claim: the lane may have more jobs.
        bounded: bool,
        /// Requests of callers waited when the claim began: some of the jobs may be cancelled by them
        /// ([`CancelClaimed`](crate::ops::CancelClaimed)).
        requests: bool,
    },
    /// The ring was rotated since the lane was last claimed, or a row went to another segment than
    /// the open one, or [the history has changed](Self::is_of_another_history). Nothing was taken:
    /// claim again.
    Rotated {
        /// The window for that claim, which searches all segments.
        window: Window,
    },
}

impl ClaimOutcome {
    /// Whether a [verifying](Claim::verifying) claim found another history and was rolled back. Its window is then empty,
    /// whereas a rotation keeps the window's samples.
    #[must_use]
    pub fn is_of_another_history(&self) -> bool {
        matches!(self, Self::Rotated { window } if *window == Window::default())
    }
}

impl Claim {
    /// Claims up to `limit` jobs or `bytes_max` bytes of args and payloads of `lane`. `window` is
    /// the one that the last claim of this lane gave, [`Window::default`] after any broken
    /// connection. Attempts must end `deadline` after they began, if there is one.
    ///
    /// # Errors
    /// `limit` outside 1 to [`CLAIM_ROWS_MAX`], `bytes_max` outside 1 to [`CLAIM_BYTES_MAX`].
    pub fn new(
        lane: LaneId,
        window: Window,
        limit: i64,
        bytes_max: i64,
        deadline: Option<Span>,
    ) -> Result<Self, UserError> {
        let limit = in_range(Field::Limit, limit, 1, CLAIM_ROWS_MAX.into())? as u16;
        let bytes_max = in_range(Field::Limit, bytes_max, 1, CLAIM_BYTES_MAX)?;
        let (worker, lock, history) = (None, LaneLock::Wait, None);
        Ok(Self {
            lane,
            window,
            limit,
            bytes_max,
            deadline,
            worker,
            lock,
            history,
            confirmation: None,
        })
    }

    /// Names the worker process that runs the jobs: if it falls silent, they are given to others. Without one, only
    /// the deadline ends their attempts.
    #[must_use]
    pub const fn by(mut self, worker: WorkerId) -> Self {
        self.worker = Some(worker);
        self
    }

    /// Sets how the lane is locked. A new claim waits.
    #[must_use]
    pub const fn locking(mut self, lock: LaneLock) -> Self {
        self.lock = lock;
        self
    }

    /// Commits only if the server's history is still `history`, for connections that may reach another server with each
    /// transaction. The caller must have read that identity before this claim and before any transaction that its window
    /// learned from. `None` verifies nothing.
    #[must_use]
    pub const fn verifying(mut self, history: Option<HistoryId>) -> Self {
        self.history = history;
        self
    }

    /// Has the server check `confirmation` in place of [`Claim::verifying`], so that COMMIT is sent with the claim. A failed
    /// check is a [`Refusal::Conflict`].
    #[doc(hidden)]
    #[must_use]
    pub const fn confirming(mut self, confirmation: Option<Confirmation>) -> Self {
        self.confirmation = confirmation;
        self
    }
}

impl Operation for Claim {
    /// A claim of a paused queue is refused as [`Refusal::QueuePaused`]. A refused claim leaves the
    /// lane's window valid: PostgreSQL confirmed that nothing of the claim happened, and the window
    /// still belongs to the history in which it was learned.
    type Outcome = ClaimOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<ClaimOutcome> {
        let Self { lane, window, limit, bytes_max, deadline, worker, lock, history, confirmation } =
            self;
        // The lock is a statement of its own, so that the claim's snapshot is younger than it; the
        // position is read before the transaction has an id (docs/internals/claim-protocol.md, section 4).
        let claim = ClaimReady { lane, window: window.clone(), limit, bytes_max, deadline, worker };
        let lock = match lock {
            LaneLock::Wait => (Some(LockLane { lane }), None),
            LaneLock::Try => (None, Some(TryLane { lane })),
        };
        let steps = (lock, ReadPosition { lane }, claim, ReadOwnXid);
        let history = if confirmation.is_some() { None } else { history };
        // Either check comes last, so that it also covers a restore between two statements.
        let (answers, found) = match history {
            None => (tx.last((steps, confirmation.map(Confirmation::step))).await?.0, None),
            // COMMIT waits for the answer.
            Some(_) => tx.ask((steps, ReadHistory { creates: false })).await?,
        };
        let ((_, locked), (position, open, paused, requests), claimed, own) = answers;
        if locked == Some(false) {
            // Not an empty claim: nothing was searched, and the window must not move.
            return Err(Stop::Refused(Refusal::LaneBusy).into());
        }
        if paused {
            return Err(Stop::Refused(Refusal::QueuePaused).into());
        }
        if found != history {
            // Rolls back: evidence from an invalid window would hide jobs permanently (B12).
            return Err(End::With(ClaimOutcome::Rotated { window: Window::default() }));
        }
        if claimed.moved {
            return Ok(ClaimOutcome::Rotated { window: window.after_rotation() });
        }
        let (bounded, last) = (claimed.bounded, claimed.last.filter(|_| claimed.bounded));
        // Without the position at which the limit was reached, the next claim would skip the rows
        // that were left. A claim that may take something takes at least one job.
        balance("last positions of a bounded claim", bounded.into(), last.is_some().into())?;
        // The caller gets the new window only after the COMMIT is confirmed.
        let window = if window.is_of_another_history(position) {
            Window::default()
        } else {
            // A claim that wrote nothing has no transaction id, and so gives no sample.
            let sample = own.map(|xid| Sample { position, open, xid });
            let window = window.after_claim(claimed.seen, last, sample);
            // The newest sample is older than a rotation: the next claim would only find that out.
            let rotated = window.only().is_some_and(|only| only != open);
            if rotated { window.after_rotation() } else { window }
        };
        let (jobs, attempted_at) = (claimed.jobs, claimed.attempted_at);
        let deadline_at = claimed.deadline_at;
        Ok(ClaimOutcome::Claimed { jobs, window, attempted_at, deadline_at, bounded, requests })
    }
}

/// Fails jobs of a lane that no claim can take, with an error that says why. For a claim that the
/// server refused because of its data: one such row at the head of a lane would block all behind it
/// for good (H87).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FailUnclaimable {
    lane: LaneId,
    limit: u16,
}

impl FailUnclaimable {
    /// Looks at the next `limit` jobs of `lane`: as many as the claim was to take.
    ///
    /// # Errors
    /// `limit` lies outside 1 to [`CLAIM_ROWS_MAX`].
    pub fn new(lane: LaneId, limit: i64) -> Result<Self, UserError> {
        let limit = in_range(Field::Limit, limit, 1, CLAIM_ROWS_MAX.into())? as u16;
        Ok(Self { lane, limit })
    }
}

impl Operation for FailUnclaimable {
    /// The jobs that it failed. If there are none, the claim failed for another reason.
    type Outcome = Vec<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<JobId>> {
        let Self { lane, limit } = self;
        let fail = ask::FailUnclaimable { lane, limit };
        let (_, ended) = tx.last((LockLane { lane }, fail)).await?;
        Ok(ended.into_iter().map(|(job, _)| job).collect())
    }
}
