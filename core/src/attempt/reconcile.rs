//! Operations for receipts that may come from a history lost in a failover.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::admin::cancel_request::CancelRequest;
use crate::admin::cancel_running::ForceCancel;
use crate::admin::run_requests::CancelClaimed;
use crate::attempt::identity::{AttemptId, ClaimId};
use crate::ids::{BatchId, ReceiptId, WorkerId};
use crate::job::{Ending, Exit, Receipt};
use crate::operation::books::{len, within};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{
    CloseAttempts, FenceClaims, FindCancels, FindLostClaims, FindOpenAttempts, HandBack,
    LeaveProgress, WaitBriefly,
};
use crate::time::{Instant, Span};

/// The error of an orphaned attempt whose job cannot return to its lane.
const ORPHANED: &str = "its worker no longer held the attempt";

/// Reads the server's side of a [reconciliation](crate::runtime::reconciler).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CompareAttempts {
    worker: WorkerId,
    claims: Vec<ClaimId>,
}

/// The result of [`CompareAttempts`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Compared {
    /// The worker's open attempts, ascending.
    pub open: Vec<AttemptId>,
    /// The named claims that the server does not have, ascending.
    pub lost: Vec<ClaimId>,
}

impl CompareAttempts {
    /// Finds the open attempts of `worker`, and checks the `claims` that it holds.
    #[must_use]
    pub const fn new(worker: WorkerId, claims: Vec<ClaimId>) -> Self {
        Self { worker, claims }
    }
}

impl Operation for CompareAttempts {
    type Outcome = Compared;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Compared> {
        let Self { worker, claims } = self;
        let lost = (!claims.is_empty()).then_some(FindLostClaims { claims });
        let ((), open, lost) = tx.last((WaitBriefly, FindOpenAttempts { worker }, lost)).await?;
        Ok(Compared { open, lost: lost.unwrap_or_default() })
    }
}

/// Releases attempts that are open on the server although their worker does not hold them. No
/// attempt is counted, and each job keeps its saved progress. A job with a cancellation request is
/// cancelled.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReleaseOrphans {
    attempts: Vec<AttemptId>,
}

impl ReleaseOrphans {
    /// Releases `attempts`, which one [`CompareAttempts`] found.
    #[must_use]
    pub const fn new(attempts: Vec<AttemptId>) -> Self {
        Self { attempts }
    }
}

impl Operation for ReleaseOrphans {
    /// The attempts that were still open.
    type Outcome = Vec<ReceiptId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<ReceiptId>> {
        let Self { attempts } = self;
        if attempts.is_empty() {
            return Err(End::With(Vec::new()));
        }
        let claims: BTreeSet<ClaimId> = attempts.iter().map(AttemptId::claim).collect();
        let batches: BTreeSet<BatchId> = claims.iter().map(|claim| claim.batch).collect();
        let fence =
            FenceClaims { batches: Vec::from_iter(batches), claims: Vec::from_iter(claims) };
        let receipts: Vec<Receipt> = attempts.iter().map(|attempt| attempt.receipt).collect();
        let leave = LeaveProgress { of: receipts.iter().map(|receipt| (*receipt, None)).collect() };
        let release = HandBack { receipts: receipts.clone() };
        let ((), (), mut closed) = tx.ask((fence, leave, release)).await?;
        // The general path turns this retry into a cancellation if one is requested, and into a
        // failure if the job's body is gone. `HandBack` leaves no other open attempt.
        let ending = Ending::Retry { error: String::from(ORPHANED), delay: Span::ZERO };
        let left = receipts.into_iter().filter(|receipt| !closed.contains(&receipt.id()));
        let exits: Vec<Exit> =
            left.map(|receipt| Exit { receipt, ending: ending.clone() }).collect();
        let close = (!exits.is_empty()).then_some(CloseAttempts { exits });
        closed.extend(tx.ask(close).await?.into_iter().flatten());
        within("attempts released beyond those named", len(&attempts), len(&closed))?;
        Ok(closed)
    }
}

/// Runs [`CancelClaimed`] only if the claim still exists, because after a failover its job ids may
/// name other jobs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CancelClaimedAt {
    cancel: CancelClaimed,
    claimed_at: Instant,
}

impl CancelClaimed {
    /// Checks the receipts against the `attempted_at` that their claim returned.
    #[must_use]
    pub const fn claimed_at(self, claimed_at: Instant) -> CancelClaimedAt {
        CancelClaimedAt { cancel: self, claimed_at }
    }
}

impl Operation for CancelClaimedAt {
    /// The attempts whose handlers must not start: all of them if the claim is lost.
    type Outcome = Vec<Receipt>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<Receipt>> {
        let Self { cancel, claimed_at } = self;
        let claim = |receipt: &Receipt| ClaimId::new(receipt.batch, claimed_at);
        let claims: BTreeSet<ClaimId> = cancel.receipts.iter().map(claim).collect();
        let find = FindLostClaims { claims: Vec::from_iter(claims) };
        let ((), lost) = tx.ask((WaitBriefly, find)).await?;
        if !lost.is_empty() {
            return Err(End::With(cancel.receipts));
        }
        cancel.run(tx).await
    }
}

/// Runs [`ForceCancel`] for the requests that this transaction also finds due, because a failover
/// may have followed the transaction that read them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ForceDueCancels(ForceCancel);

impl ForceCancel {
    /// Reads the requests again before forcing them.
    #[must_use]
    pub const fn if_still_due(self) -> ForceDueCancels {
        ForceDueCancels(self)
    }
}

impl Operation for ForceDueCancels {
    type Outcome = Vec<Receipt>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<Receipt>> {
        let receipts: Vec<Receipt> = self.0.requests.iter().map(|due| due.receipt).collect();
        if receipts.is_empty() {
            return Err(End::With(receipts));
        }
        let ((), mut requests) = tx.ask((WaitBriefly, FindCancels { receipts })).await?;
        requests.retain(|request: &CancelRequest| request.force_in == Span::ZERO);
        ForceCancel { requests }.run(tx).await
    }
}
