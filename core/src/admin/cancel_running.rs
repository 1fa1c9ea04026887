//! Cancels attempts that are under way: asks their workers, and uses force after that.
//!
//! A request is appended under the attempt's fence, as each end is stored. So an end either comes
//! before the request, which then is not made, or sees it: a job that would be tried again, put off or
//! handed back is cancelled instead. A request names one attempt, and can end no other.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::admin::cancel_request::CancelRequest;
use crate::ids::{BatchId, JobId, ReceiptId};
use crate::job::{Ending, Exit, Receipt};
use crate::operation::books::{len, within};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{
    CloseAttempts, Fence, FindAttempt, LeaveProgress, RemoveCancels, RequestCancel,
};
use crate::time::Span;

/// The error text of an attempt that was cancelled by force.
pub const FORCED: &str = "cancelled by force: its worker did not end the attempt in time";

/// The same of one whose job was cancelled before its handler began.
pub(crate) const NEVER_BEGUN: &str = "cancelled before it began";

/// Ends attempts as cancelled, with this error.
pub(crate) fn close_cancelled(
    receipts: &[Receipt],
    error: &str,
) -> (Fence, LeaveProgress, CloseAttempts, RemoveCancels) {
    let ending = Ending::Cancelled { error: String::from(error) };
    let exit = |receipt: &Receipt| Exit { receipt: *receipt, ending: ending.clone() };
    let close = CloseAttempts { exits: receipts.iter().map(exit).collect() };
    let leave = LeaveProgress { of: receipts.iter().map(|receipt| (*receipt, None)).collect() };
    (fence(receipts), leave, close, RemoveCancels { receipts: receipts.to_vec() })
}

/// The fences of these attempts.
fn fence(receipts: &[Receipt]) -> Fence {
    let batches: BTreeSet<BatchId> = receipts.iter().map(|receipt| receipt.batch).collect();
    Fence { batches: batches.into_iter().collect() }
}

/// Requests that the open attempts of jobs are cancelled. The outcome has a request for each job that
/// runs. If all of them have one already that is due no later, nothing is locked or written.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RequestCancels {
    /// The jobs.
    pub jobs: Vec<JobId>,
    /// How long their handlers may go on.
    pub grace: Span,
}

impl Operation for RequestCancels {
    type Outcome = Vec<CancelRequest>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<CancelRequest>> {
        let Self { jobs, grace } = self;
        let find: Vec<_> = jobs.into_iter().map(|job| FindAttempt { job }).collect();
        let (mut requests, mut receipts) = (Vec::new(), Vec::new());
        for (receipt, request) in tx.ask(find).await?.into_iter().flatten() {
            let is_sooner = |known: &CancelRequest| {
                known.grace <= grace && known.force_in <= CancelRequest::force_after(grace)
            };
            match request.filter(is_sooner) {
                Some(known) => requests.push(known),
                None => receipts.push(receipt),
            }
        }
        if receipts.is_empty() {
            return Err(End::With(requests));
        }
        let named = len(&receipts);
        let (_, new) = tx.last((fence(&receipts), RequestCancel { receipts, grace })).await?;
        within("requests beyond the attempts named", named, len(&new))?;
        requests.extend(new);
        Ok(requests)
    }
}

/// Ends attempts as cancelled, whatever their workers do, and removes their requests. Late results are
/// refused then. It takes fences and no lane.
///
/// The outcome has the attempts that it ended; the others had ended before.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ForceCancel {
    /// Requests that are due.
    pub requests: Vec<CancelRequest>,
}

impl Operation for ForceCancel {
    type Outcome = Vec<Receipt>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<Receipt>> {
        let receipts: Vec<Receipt> = self.requests.iter().map(|request| request.receipt).collect();
        if receipts.is_empty() {
            return Err(End::With(receipts));
        }
        let (_, _, closed, ()) = tx.last(close_cancelled(&receipts, FORCED)).await?;
        within("attempts ended beyond those named", len(&receipts), len(&closed))?;
        let closed: BTreeSet<ReceiptId> = closed.into_iter().collect();
        Ok(receipts.into_iter().filter(|receipt| closed.contains(&receipt.id())).collect())
    }
}
