//! Withdraws the pending requests that a direct action contradicts, because the leader would otherwise run them later and undo it.
//!
//! Whoever runs a request rolls back if it is gone by the end, so a request either takes effect or is withdrawn.

use alloc::vec::Vec;

use crate::admin::request::{Asked, Request, RequestOutcome};
use crate::ids::{JobId, RequestId};
use crate::operation::{Ended, Operation, Stop, Transaction};
use crate::state::JobState;
use crate::step::ask::{FindRequests, LocateJob, SettleRequests, WaitBriefly};

/// Withdraws the requests to retry jobs that are about to be cancelled, or have already ended. It must commit first, or the leader could revive them.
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
    /// The jobs of the requests.
    type Outcome = Vec<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<JobId>> {
        tx.ask(WaitBriefly).await?;
        Ok(withdraw(tx, self.0, |_| true).await?)
    }
}

/// Withdraws the requests to cancel unfinished jobs, in the transaction of their retry. Returns the jobs that had any.
pub(crate) async fn withdraw_cancels(
    tx: &mut impl Transaction,
    jobs: Vec<JobId>,
) -> Result<Vec<JobId>, Stop> {
    let found = tx.ask(requests_for(jobs)).await?.unwrap_or_default();
    let cancels = found.into_iter().filter(|request| request.asked != Asked::Retry).collect();
    withdraw(tx, cancels, |state| state.is_some_and(|state| !state.is_terminal())).await
}

/// Finds the pending requests for these jobs. Without jobs there is no step, because it would find the requests for all jobs.
#[must_use]
pub fn requests_for(jobs: Vec<JobId>) -> Option<FindRequests> {
    (!jobs.is_empty()).then_some(FindRequests { of: jobs, after: RequestId(0), limit: i64::MAX })
}

/// Settles each request with the state of its job, if that state is wanted.
async fn withdraw(
    tx: &mut impl Transaction,
    requests: Vec<Request>,
    is_wanted: fn(Option<JobState>) -> bool,
) -> Result<Vec<JobId>, Stop> {
    let locate = Vec::from_iter(requests.iter().map(|request| LocateJob { job: request.job }));
    let mut jobs = Vec::new();
    let mut outcomes = Vec::new();
    for (request, at) in requests.iter().zip(tx.ask(locate).await?) {
        let state = at.map(|at| at.state());
        if is_wanted(state) {
            jobs.push(request.job);
            outcomes
                .push((request.id, state.map_or(RequestOutcome::NotFound, RequestOutcome::Left)));
        }
    }
    tx.ask((!outcomes.is_empty()).then_some(SettleRequests { outcomes })).await?;
    Ok(jobs)
}
