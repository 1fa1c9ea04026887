//! Withdraws the pending requests that a direct action contradicts, because the leader would otherwise run them later and undo it.
//!
//! Whoever runs a request rolls back if it is gone by the end, so a request either takes effect or is withdrawn.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::action::pending::has_requests;
use crate::action::survey::Within;
use crate::admin::request::{Asked, Request, RequestOutcome};
use crate::ids::{JobId, RequestId};
use crate::operation::{Ended, Operation, Stop, Transaction};
use crate::state::JobState;
use crate::step::ask::{
    AppendRequests, CancelChildren, FindRequests, FindUnmarked, LocateJob, MarkDeliberate,
    SettleRequests, WaitBriefly,
};
use crate::time::Span;

/// Withdraws the requests to retry jobs that are about to be cancelled, or have already ended. It must commit first, or the leader could revive them.
///
/// A job's children may have been retried with it, or spared because of its retry. If the job has ended, or the leader may end it at any
/// moment, the cancellation that follows finds nothing to do. So this passes it on to the children.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WithdrawRetries {
    retries: Vec<Request>,
    /// The jobs that also have a pending cancellation.
    doomed: BTreeSet<JobId>,
}

impl WithdrawRetries {
    /// Takes the answer to [`requests_for`]. Usually there is nothing to withdraw.
    #[must_use]
    pub fn among(found: Option<Vec<Request>>) -> Option<Self> {
        let (retries, cancels): (Vec<_>, Vec<_>) =
            found?.into_iter().partition(|request| request.asked == Asked::Retry);
        let doomed = cancels.iter().map(|request| request.job).collect();
        (!retries.is_empty()).then_some(Self { retries, doomed })
    }
}

impl Operation for WithdrawRetries {
    /// The jobs of the requests.
    type Outcome = Vec<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<JobId>> {
        let Self { retries, doomed } = self;
        tx.ask(WaitBriefly).await?;
        let withdrawn = withdraw(tx, retries, |_| true).await?;
        let passes_on = |(job, state): &&(JobId, Option<JobState>)| match state {
            Some(JobState::Completed) => false,
            // A retry can restore a pruned job.
            Some(JobState::Failed | JobState::Cancelled) | None => true,
            Some(
                JobState::Available
                | JobState::Scheduled
                | JobState::Retryable
                | JobState::Running
                | JobState::WaitingExternal,
            ) => doomed.contains(job),
        };
        let jobs = Vec::from_iter(withdrawn.iter().filter(passes_on).map(|(job, _)| *job));
        tx.ask((!jobs.is_empty()).then_some(CancelChildren { jobs })).await?;
        Ok(withdrawn.into_iter().map(|(job, _)| job).collect())
    }
}

/// Requests the cancellation of failed jobs if other requests are pending, because the retry of a related job would revive them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CancelAfterRequests {
    /// The jobs, which a direct cancellation has found failed.
    pub jobs: Vec<JobId>,
    /// The time that their handlers get.
    pub grace: Span,
}

impl Operation for CancelAfterRequests {
    type Outcome = ();

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<()> {
        let Self { mut jobs, grace } = self;
        if !has_requests(&mut Within(tx)).await? {
            // The last request may have revived some of them just now.
            let located = tx.ask(Vec::from_iter(jobs.iter().map(|&job| LocateJob { job }))).await?;
            let mut is_revived =
                located.into_iter().map(|at| at.is_some_and(|at| !at.state().is_terminal()));
            jobs.retain(|_| is_revived.next() == Some(true));
        }
        if !jobs.is_empty() {
            let asked = jobs.into_iter().map(|job| (job, Asked::Cancel { grace })).collect();
            tx.ask(AppendRequests { asked }).await?;
        }
        Ok(())
    }
}

/// Withdraws those of these requests that cancel unfinished jobs, in the transaction of their retry. Returns the jobs that had any.
pub(crate) async fn withdraw_cancels_among(
    tx: &mut impl Transaction,
    found: Vec<Request>,
) -> Result<Vec<JobId>, Stop> {
    let cancels = found.into_iter().filter(|request| request.asked != Asked::Retry).collect();
    let withdrawn =
        withdraw(tx, cancels, |state| state.is_some_and(|state| !state.is_terminal())).await?;
    Ok(withdrawn.into_iter().map(|(job, _)| job).collect())
}

/// Finds the pending requests for these jobs. Without jobs there is no step, because it would find the requests for all jobs.
#[must_use]
pub fn requests_for(jobs: Vec<JobId>) -> Option<FindRequests> {
    (!jobs.is_empty()).then_some(FindRequests { of: jobs, after: RequestId(0), limit: i64::MAX })
}

/// Finds those of these jobs that need [`mark_deliberate`], so that the cancellation of other jobs writes nothing for it.
#[must_use]
pub fn unmarked(jobs: Vec<JobId>) -> Option<FindUnmarked> {
    (!jobs.is_empty()).then_some(FindUnmarked { jobs })
}

/// Records that somebody has chosen to cancel these jobs. It must commit before their cancellation, because the leader may cancel
/// them first, as dependants or children. Its transaction must hold no other lock, since a cancellation locks a registration last.
#[must_use]
pub fn mark_deliberate(jobs: Vec<JobId>) -> Option<(WaitBriefly, MarkDeliberate)> {
    (!jobs.is_empty()).then_some((WaitBriefly, MarkDeliberate { jobs }))
}

/// Settles each request with the state of its job, if that state is wanted. Returns those jobs and states.
async fn withdraw(
    tx: &mut impl Transaction,
    requests: Vec<Request>,
    is_wanted: fn(Option<JobState>) -> bool,
) -> Result<Vec<(JobId, Option<JobState>)>, Stop> {
    let locate = Vec::from_iter(requests.iter().map(|request| LocateJob { job: request.job }));
    let mut jobs = Vec::new();
    let mut outcomes = Vec::new();
    for (request, at) in requests.iter().zip(tx.ask(locate).await?) {
        let state = at.map(|at| at.state());
        if is_wanted(state) {
            jobs.push((request.job, state));
            outcomes
                .push((request.id, state.map_or(RequestOutcome::NotFound, RequestOutcome::Left)));
        }
    }
    tx.ask((!outcomes.is_empty()).then_some(SettleRequests { outcomes })).await?;
    Ok(jobs)
}
