//! Withdraws the pending requests that a direct action contradicts, because the leader would otherwise run them later and undo it.
//!
//! Whoever runs a request rolls back if it is gone by the end, so a request either takes effect or is withdrawn.

use alloc::vec::Vec;

use crate::admin::request::{Asked, Request, RequestOutcome};
use crate::ids::{JobId, RequestId};
use crate::operation::{Ended, Operation, Stop, Transaction};
use crate::step::ask::{FindRequests, LocateJob, SettleRequests, WaitBriefly};

/// Withdraws the requests to retry jobs that are about to be cancelled. It must commit first, or the leader could revive them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WithdrawRetries(Vec<Request>);

impl WithdrawRetries {
    /// Takes the answer to [`requests_for`]. Usually there is nothing to withdraw.
    #[must_use]
    pub fn among(found: Option<Vec<Request>>) -> Option<Self> {
        let retries =
            Vec::from_iter(found?.into_iter().filter(|request| request.asked == Asked::Retry));
        (!retries.is_empty()).then_some(Self(retries))
    }
}

impl Operation for WithdrawRetries {
    type Outcome = ();

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<()> {
        tx.ask(WaitBriefly).await?;
        withdraw(tx, self.0).await?;
        Ok(())
    }
}

/// Withdraws the requests to cancel jobs, in the transaction of their retry. Returns the jobs that had any.
pub(crate) async fn withdraw_cancels(
    tx: &mut impl Transaction,
    jobs: Vec<JobId>,
) -> Result<Vec<JobId>, Stop> {
    let found = tx.ask(requests_for(jobs)).await?;
    withdraw(tx, cancels_among(found).collect()).await
}

/// Finds the pending requests for these jobs. Without jobs there is no step, because it would find the requests for all jobs.
#[must_use]
pub fn requests_for(jobs: Vec<JobId>) -> Option<FindRequests> {
    (!jobs.is_empty()).then_some(FindRequests { of: jobs, after: RequestId(0), limit: i64::MAX })
}

pub(crate) fn cancels_among(found: Option<Vec<Request>>) -> impl Iterator<Item = Request> {
    found.into_iter().flatten().filter(|request| request.asked != Asked::Retry)
}

/// Settles each request with the state of its job. A finished job keeps its requests, because the action skips it.
async fn withdraw(tx: &mut impl Transaction, requests: Vec<Request>) -> Result<Vec<JobId>, Stop> {
    let locate = Vec::from_iter(requests.iter().map(|request| LocateJob { job: request.job }));
    let mut jobs = Vec::new();
    let mut outcomes = Vec::new();
    for (request, at) in requests.iter().zip(tx.ask(locate).await?) {
        if let Some(state) = at.map(|at| at.state()).filter(|state| !state.is_terminal()) {
            jobs.push(request.job);
            outcomes.push((request.id, RequestOutcome::Left(state)));
        }
    }
    tx.ask((!outcomes.is_empty()).then_some(SettleRequests { outcomes })).await?;
    Ok(jobs)
}
