//! Extends a requested retry to what the failures have stopped, in the transaction that settles the request.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::downstream::{Hooks, Roots, search};
use super::has_ended;
use super::leftovers::has_failed;
use super::together::{Retried, RetryPage};
use crate::action::IdSet;
use crate::action::graph::Walk;
use crate::action::survey::{Within, read_rows};
use crate::admin::request::Asked;
use crate::admin::withdraw::requests_for;
use crate::ids::JobId;
use crate::operation::{Stop, Transaction};
use crate::reply::Refusal;
use crate::state::JobState;
use crate::workflow::graph::Need;
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// A batch whose retry is requested.
pub(crate) struct Batch {
    pub(crate) state: JobState,
    pub(crate) failed_members: IdSet,
}

/// Finds the batches among some ids.
pub(crate) async fn find_batches(
    tx: &mut impl Transaction,
    ids: IdSet,
) -> Result<BTreeMap<JobId, Batch>, Stop> {
    let mut batches = BTreeMap::new();
    let mut walk = Walk::to_targets(ids);
    while let Some(needs) = walk.next(&mut Within(&mut *tx)).await? {
        for Need { owner, target, .. } in needs {
            if owner.kind != PromiseKind::Batch {
                continue;
            }
            let state = match owner.outcome {
                None => JobState::Running,
                Some(PromiseOutcome::Completed) => JobState::Completed,
                Some(PromiseOutcome::Failed | PromiseOutcome::TimedOut) => JobState::Failed,
                Some(PromiseOutcome::Cancelled) => JobState::Cancelled,
            };
            let new = Batch { state, failed_members: IdSet::default() };
            let batch = batches.entry(owner.id).or_insert(new);
            if has_failed(&target) {
                batch.failed_members.insert(target.id);
            }
        }
    }
    Ok(batches)
}

/// Revives and spares the same jobs as the action's default. `chosen` has batches, and jobs that the transaction has just retried.
pub(crate) async fn revive(tx: &mut impl Transaction, chosen: IdSet) -> Result<Retried, Stop> {
    let roots = || Roots { chosen: chosen.clone(), hooks: Hooks::Possible, ..Roots::default() };
    let found = search(&mut Within(tx), roots()).await?;
    let reached = Vec::from_iter(found.jobs.iter().filter(|job| !found.chosen.contains(*job)));
    let mut rows = read_rows(&mut Within(tx), reached).await?;
    let cancelled = Vec::from_iter(
        rows.values().filter(|row| row.state == JobState::Cancelled).map(|row| row.job),
    );
    if !cancelled.is_empty() {
        // Nothing records who cancelled an untracked workflow, but a search ends there.
        let again = search(&mut Within(tx), roots()).await?;
        if !cancelled.iter().all(|job| again.jobs.contains(*job)) {
            return Err(Stop::Refused(Refusal::Conflict));
        }
        // A job's own pending retry hides its deliberate cancellation, and can still be withdrawn. So that request decides.
        let pending = tx.ask(requests_for(cancelled)).await?.unwrap_or_default();
        for request in pending.iter().filter(|request| request.asked == Asked::Retry) {
            rows.remove(&request.job);
        }
    }
    let ended = rows.values().filter(|row| has_ended(row));
    let jobs = Vec::from_iter(ended.clone().map(|row| row.job));
    let spared = Vec::from_iter(found.to_spare.iter());
    let failed = ended.filter(|row| row.state == JobState::Failed);
    let page = RetryPage {
        unless_given_up: jobs.iter().copied().filter(|job| found.children.contains(*job)).collect(),
        unless_deliberate: [&jobs[..], &spared].concat(),
        unless_hooked: jobs.clone(),
        // A request to cancel a failed job is not recorded as deliberate, and may be newer than this retry.
        keeps_cancels: failed.map(|row| row.job).collect(),
        jobs,
        spared,
        ..RetryPage::default()
    };
    page.retry(tx).await?.map_err(|_| Stop::Refused(Refusal::Conflict))
}
