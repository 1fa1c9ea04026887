//! Claims jobs of a limited queue (docs/internals/limits.md).
//!
//! A claim [reads](ClaimLimited::lock) in one flush, decides in `plan.rs`, and [writes](LockedClaim::serve) in another.

mod guard;
mod read;
mod write;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::Room;
use crate::fault::{Field, UserError};
use crate::ids::{LaneId, ReceiptId, WorkerId};
use crate::job::{ClaimedJob, in_range};
use crate::limits::CLAIM_ROWS_MAX;
use crate::names::QueueName;
use crate::operation::{Ended, Operation, Transaction};
use crate::ops::Confirmation;
use crate::step::ask::ConfirmClaim;
use crate::time::{Instant, Span};
use crate::visibility::{HistoryId, Window};
use guard::Guard;
pub use write::LockedClaim;

/// One claim of a limited queue. It releases closed attempts, starts the jobs of due groups, and parks those that must wait.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClaimLimited {
    queue: QueueName,
    /// The window of all its lanes.
    window: Window,
    room: Room,
    deadline: Option<Span>,
    worker: Option<WorkerId>,
    /// Distinct receipts that may be closed.
    closed: Vec<ReceiptId>,
    /// Attempts that reached no handler, and when each was claimed.
    unused: BTreeMap<ReceiptId, Instant>,
    checks_all: bool,
    ignores_pause: bool,
    hint: ReadHint,
    guard: Guard,
}

/// What one claim has learned about the rows that the next should read. A wrong hint only costs a round trip.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ReadHint {
    skips_orders: bool,
    /// Due groups to read beyond the usual number.
    more_groups: i64,
    /// Expired jobs use none of a rate, so a claim can take more of them than its burst.
    reads_past_burst: bool,
}

/// The result of a limited claim. Only `Claimed` has changed anything.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LimitedOutcome {
    /// The claim is committed.
    Claimed(LimitedClaim),
    /// The queue has no limits: use plain claims.
    Unlimited,
    /// The settings or the lanes changed during the claim. Claim again.
    Again,
    /// The server's history is not the one that the claim was to verify. Discard the window.
    OtherHistory,
    /// This lane holds a job that no claim can take: run [`FailUnclaimable`](crate::ops::FailUnclaimable) first.
    Unreadable(LaneId),
}

/// A committed claim of a limited queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct LimitedClaim {
    /// The jobs for the free places by arrival, and then the prefetched jobs. They must begin in this order.
    pub jobs: Vec<ClaimedJob>,
    /// The group of each job, in the same order. Empty if the queue has no groups.
    pub groups: Vec<(ReceiptId, String)>,
    /// The closed attempts that stand for chosen jobs which were cancelled or moved meanwhile. The next claim should release
    /// and refund them.
    pub vanished: Vec<ReceiptId>,
    /// The attempts of expired jobs. They have used none of a rate, so they must not be refunded.
    pub uncharged: Vec<ReceiptId>,
    /// Whether one of the jobs has used up some of a rate.
    pub spends_rate: bool,
    /// The window for the queue's next claim, which covers all its lanes.
    pub window: Window,
    /// For the queue's next claim.
    pub hint: ReadHint,
    /// When the attempts began, on the database's clock.
    pub attempted_at: Instant,
    /// Whether some of the jobs may have been cancelled by pending requests, as for a plain claim.
    pub requests: bool,
    /// Whether another claim has work at once.
    pub has_chores: bool,
    /// When a claim can next take a job; `None` if that needs a release or a new job.
    pub due_in: Option<Span>,
    /// Whether a worker without a free place can expect to get that job.
    pub allows_prefetching: bool,
    /// Whether only the queue's concurrency limit prevents that, which the next releases may change.
    pub is_near_limit: bool,
    /// Whether no worker is likely to wait for the release of an attempt.
    pub is_slack: bool,
    /// Whether no job runs or is about to be due, so that [a poll](crate::ops::LanePoll::of_limited_queues) can replace the
    /// next claim.
    pub is_at_rest: bool,
    /// Whether releases can wait for the check of all receipts.
    #[doc(hidden)]
    pub is_far_below_limit: bool,
    /// The path of the queue's ordering argument, unless jobs may lack it. A job without it must fail before its handler.
    pub required_arg: Option<Vec<String>>,
}

impl ClaimLimited {
    /// Claims up to `rows` jobs; with 0 it only releases and parks. `window` and `deadline` are as for a plain
    /// [`Claim`](crate::ops::Claim).
    ///
    /// # Errors
    /// `rows` is outside 0 to [`CLAIM_ROWS_MAX`].
    pub fn new(
        queue: QueueName,
        window: Window,
        rows: i64,
        deadline: Option<Span>,
    ) -> Result<Self, UserError> {
        let places = in_range(Field::Limit, rows, 0, CLAIM_ROWS_MAX.into())?;
        let room = Room { places, ahead: 0 };
        let sorting = Self::sorting(queue, window);
        Ok(Self { room, deadline, checks_all: false, ignores_pause: false, ..sorting })
    }

    /// A claim that starts no job, and also runs while the queue is paused. It checks all receipts and parks new jobs.
    #[must_use]
    pub fn sorting(queue: QueueName, window: Window) -> Self {
        Self {
            queue,
            window,
            room: Room::default(),
            deadline: None,
            worker: None,
            closed: Vec::new(),
            unused: BTreeMap::new(),
            checks_all: true,
            ignores_pause: true,
            hint: ReadHint::default(),
            guard: Guard::default(),
        }
    }

    /// Names the worker that runs the jobs.
    #[must_use]
    pub fn by(self, worker: WorkerId) -> Self {
        Self { worker: Some(worker), ..self }
    }

    /// Says that only `places` of the jobs can begin at once. The others are taken only if they may be prefetched.
    #[must_use]
    pub fn with_places(self, places: u16) -> Self {
        let room = Room { places: places.into(), ahead: self.room.rows() };
        Self { room: room.within(self.room.rows()), ..self }
    }

    /// Names receipts that may be closed. All others are checked only once a second.
    #[must_use]
    pub fn releasing(self, mut closed: Vec<ReceiptId>) -> Self {
        closed.sort_unstable();
        closed.dedup();
        Self { closed, ..self }
    }

    /// Names attempts that reached no handler, with the times of their claims. The rate that one spent is returned if this
    /// claim releases it.
    #[must_use]
    pub fn refunding(mut self, unused: impl IntoIterator<Item = (ReceiptId, Instant)>) -> Self {
        self.unused.extend(unused);
        self
    }

    /// Checks all receipts and a page of heads, however recently that was done.
    #[must_use]
    pub fn checking_all(self) -> Self {
        Self { checks_all: true, ..self }
    }

    /// Passes on the hint of the queue's previous claim.
    #[must_use]
    pub fn hinted(self, hint: ReadHint) -> Self {
        Self { hint, ..self }
    }

    /// Commits only in this history, like [`Claim::verifying`](crate::ops::Claim::verifying).
    #[must_use]
    pub fn verifying(self, history: Option<HistoryId>) -> Self {
        Self { guard: Guard { history, ..self.guard }, ..self }
    }

    /// Lets the server verify the history, so that COMMIT needs no round trip of its own. The confirmation does not expire:
    /// by then the transaction has begun, so no pooler delays it.
    #[doc(hidden)]
    #[must_use]
    pub fn confirming(self, confirmation: Option<Confirmation>) -> Self {
        let confirmation = confirmation.map(|it| ConfirmClaim { expires: None, ..it.step() });
        Self { guard: Guard { confirmation, ..self.guard }, ..self }
    }
}

impl Operation for ClaimLimited {
    /// A claim of a paused queue is refused as [`Refusal::QueuePaused`](crate::Refusal::QueuePaused).
    type Outcome = LimitedOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<LimitedOutcome> {
        let room = self.room;
        self.lock(tx).await?.serve(tx, room).await
    }
}
