//! Claims jobs of a limited queue (docs/internals/limits.md).

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::request::{LimitedRequest, LimitedResponse};
use crate::attempt::identity::AttemptId;
use crate::fault::{Field, UserError};
use crate::ids::{LaneId, ReceiptId, WorkerId, Xid};
use crate::job::{ClaimedJob, in_range};
use crate::limits::CLAIM_ROWS_MAX;
use crate::maps::map_of;
use crate::names::QueueName;
use crate::operation::{Ask, End, Ended, Operation, Transaction};
use crate::ops::Confirmation;
use crate::step::ask::{ClaimWithinLimit, ConfirmClaim, LockLanes, ReadHistory, ReadOwnXid};
use crate::time::{Instant, Span};
use crate::visibility::{HistoryId, Sample, Window};

/// One claim of a limited queue. It releases closed attempts, starts the jobs of due groups, and parks those that must wait.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClaimLimited {
    request: LimitedRequest,
    guard: Guard,
    is_one_flush: bool,
}

/// The result of a limited claim. Only `Claimed` has changed anything.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LimitedOutcome {
    /// The claim is committed.
    Claimed(LimitedClaim),
    /// The queue has no limits: use plain claims.
    Unlimited,
    /// The settings, the lanes or a parked job changed during the claim. Claim again.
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
    /// The jobs, by arrival.
    pub jobs: Vec<ClaimedJob>,
    /// The window for the queue's next claim, which covers all its lanes.
    pub window: Window,
    /// When the attempts began, on the database's clock.
    pub attempted_at: Instant,
    /// Whether some of the jobs may have been cancelled by pending requests, as for a plain claim.
    pub requests: bool,
    /// Whether another claim has work at once.
    pub has_chores: bool,
    /// When a claim can next take a job; `None` if that needs a release or a new job.
    pub due_in: Option<Span>,
    /// Whether the queue has so much room that releasing an attempt is not urgent.
    pub is_slack: bool,
    /// Whether no job runs or is about to be due, so that [a poll](crate::ops::LanePoll::of_limited_queues) can replace the
    /// next claim.
    pub is_at_rest: bool,
    /// Whether releases can wait for the check of all receipts.
    #[doc(hidden)]
    pub is_far_below_limit: bool,
    /// Whether the next claim can probably run [in one flush](ClaimLimited::in_one_flush).
    #[doc(hidden)]
    pub is_routine: bool,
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
        let rows = in_range(Field::Limit, rows, 0, CLAIM_ROWS_MAX.into())?;
        let claim = Self::sorting(queue, window);
        let request = LimitedRequest {
            rows,
            deadline,
            checks_all: false,
            ignores_pause: false,
            ..claim.request
        };
        Ok(Self { request, ..claim })
    }

    /// A claim that starts no job, and also runs while the queue is paused. It checks all receipts and parks new jobs.
    #[must_use]
    pub fn sorting(queue: QueueName, window: Window) -> Self {
        let request = LimitedRequest {
            queue,
            window,
            rows: 0,
            deadline: None,
            worker: None,
            closed: Vec::new(),
            unused: BTreeMap::new(),
            checks_all: true,
            ignores_pause: true,
        };
        Self { request, guard: Guard::default(), is_one_flush: false }
    }

    /// Names the worker that runs the jobs.
    #[must_use]
    pub fn by(self, worker: WorkerId) -> Self {
        Self { request: LimitedRequest { worker: Some(worker), ..self.request }, ..self }
    }

    /// Names receipts that are probably closed. All others are checked only once a second.
    #[must_use]
    pub fn releasing(self, mut closed: Vec<ReceiptId>) -> Self {
        closed.sort_unstable();
        closed.dedup();
        Self { request: LimitedRequest { closed, ..self.request }, ..self }
    }

    /// Names attempts that reached no handler. The rate that one spent is returned if this claim releases it.
    #[must_use]
    pub fn refunding(self, unused: &[AttemptId]) -> Self {
        let unused = map_of(unused.iter().map(|id| (id.receipt.id(), id.claimed_at)));
        Self { request: LimitedRequest { unused, ..self.request }, ..self }
    }

    /// Checks all receipts and a page of heads, however recently that was done.
    #[must_use]
    pub fn checking_all(self) -> Self {
        Self { request: LimitedRequest { checks_all: true, ..self.request }, ..self }
    }

    /// Commits only in this history, like [`Claim::verifying`](crate::ops::Claim::verifying).
    #[must_use]
    pub fn verifying(self, history: Option<HistoryId>) -> Self {
        Self { guard: Guard { history, ..self.guard }, ..self }
    }

    /// Lets the server verify the history, so that COMMIT needs no round trip of its own.
    #[doc(hidden)]
    #[must_use]
    pub fn confirming(self, confirmation: Option<Confirmation>) -> Self {
        let confirmation = confirmation.map(Confirmation::step);
        Self { guard: Guard { confirmation, ..self.guard }, ..self }
    }

    /// Lets the server apply the queue's limit, so that no lock is held across a round trip. It declines anything but a
    /// routine claim with [`LimitedOutcome::Again`]; the claim must then be repeated without this option.
    #[doc(hidden)]
    #[must_use]
    pub fn in_one_flush(self) -> Self {
        Self { is_one_flush: true, ..self }
    }
}

impl Operation for ClaimLimited {
    /// A claim of a paused queue is refused as [`Refusal::QueuePaused`](crate::Refusal::QueuePaused).
    type Outcome = LimitedOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<LimitedOutcome> {
        let Self { request, guard, is_one_flush } = self;
        let window = request.window.clone();
        let (response, xid) = if is_one_flush {
            let lock = LockLanes { queue: request.queue.clone() };
            let claim = ClaimWithinLimit { request: Box::new(request) };
            let (_, response, xid) = guard.commit(tx, (lock, claim, ReadOwnXid)).await?;
            let Some(response) = response else { return Ok(LimitedOutcome::Again) };
            (*response, xid)
        } else {
            let (response, writes) = request.respond(tx).await?;
            (response, guard.without_expiry().commit(tx, (writes, ReadOwnXid)).await?.1)
        };
        Ok(LimitedOutcome::Claimed(LimitedClaim::new(response, window, xid)))
    }
}

/// What a claim behind a pooler checks before it commits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Guard {
    history: Option<HistoryId>,
    confirmation: Option<ConfirmClaim>,
}

impl Guard {
    /// For a transaction that has begun: a pooler no longer delays it, and it may have taken long.
    fn without_expiry(self) -> Self {
        let confirmation = self.confirmation.map(|step| ConfirmClaim { expires: None, ..step });
        Self { confirmation, ..self }
    }

    /// Sends a claim's last steps, with COMMIT unless the client must compare the history first.
    async fn commit<T: Transaction, A: Ask>(
        self,
        tx: &mut T,
        steps: A,
    ) -> Ended<A::Answer, LimitedOutcome> {
        if self.confirmation.is_some() || self.history.is_none() {
            return Ok(tx.last((steps, self.confirmation)).await?.0);
        }
        let (answer, found) = tx.ask((steps, ReadHistory { creates: false })).await?;
        if found == self.history {
            Ok(answer)
        } else {
            Err(End::With(LimitedOutcome::OtherHistory))
        }
    }
}

impl LimitedClaim {
    /// The result of a claim that began with `window`, and whose transaction got the id `xid`.
    fn new(response: LimitedResponse, window: Window, xid: Option<Xid>) -> Self {
        let LimitedResponse { position, open, .. } = response;
        let follow_ring = |window: Window| match window.only() {
            Some(only) if Some(only) != open => window.after_rotation(),
            _ => window,
        };
        let mut window = follow_ring(window);
        if let Some(seen) = response.seen {
            let sample = xid.zip(open).map(|(xid, open)| Sample { position, open, xid });
            window = follow_ring(window.after_claim(seen, response.frontier, sample));
        }
        Self {
            window,
            jobs: response.jobs,
            attempted_at: response.attempted_at,
            requests: response.requests,
            has_chores: response.has_chores,
            due_in: response.due_in,
            is_slack: response.is_slack,
            is_at_rest: response.is_at_rest,
            is_far_below_limit: response.is_far_below_limit,
            is_routine: response.is_routine,
            required_arg: response.required_arg,
        }
    }
}
