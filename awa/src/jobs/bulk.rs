//! An action in the form that earlier releases gave it: its result lists every job.

use std::collections::BTreeMap;
use std::fmt;
use std::future::{Future, IntoFuture};
use std::pin::Pin;

use awa_driver::Error;
use awa_driver::core::internal::Effect;
use awa_driver::core::ops::{CancelOutcome, DiscardFailed, RetryFailed, RetryFailedOutcome};
use awa_driver::core::{BelowZero, ContentFilter, JobId, TerminalFilter, UserError};

use super::action::{Action, Verb};
use super::run::{Mode, Run};

#[derive(Default)]
pub(super) struct Outcomes {
    pub(super) matched: i64,
    pub(super) changed: Vec<JobId>,
    /// Without the two fields above.
    pub(super) retry: RetryFailedOutcome,
    pub(super) cancels: BTreeMap<JobId, CancelOutcome>,
}

/// Superseded by [`ActionReport`](crate::admin::ActionReport).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunNowOutcome {
    /// The number of jobs that matched.
    pub matched: u64,
    /// The number of jobs that the call made available. The remaining matches became due or were
    /// cancelled concurrently.
    pub promoted: u64,
}

/// Superseded by [`Action`], whose methods mean the same.
#[must_use = "nothing is changed until this is awaited"]
pub struct Bulk<'a, Out> {
    pub(super) action: Action<'a>,
    pub(super) result: fn(Outcomes) -> Out,
}

impl<'a, Out> Bulk<'a, Out> {
    /// Also selects the jobs by their content.
    pub fn matching(mut self, content: ContentFilter) -> Self {
        self.action.jobs.selection.content = content;
        self
    }

    /// Takes at most this many jobs.
    pub fn limit(self, limit: u64) -> Self {
        Self { action: self.action.limit(limit), ..self }
    }

    /// Calls `listener` with the number of jobs processed so far.
    pub fn on_progress(self, mut listener: impl FnMut(u64) + Send + 'a) -> Self {
        let action = self
            .action
            .on_progress(move |jobs, total| total.into_iter().for_each(|_| listener(jobs)));
        Self { action, ..self }
    }

    /// Counts the selected jobs, and changes nothing.
    ///
    /// # Errors
    /// Fails on an invalid filter or a database error.
    pub async fn count(self) -> Result<u64, Error> {
        let (client, limit) = (self.action.jobs.client, self.action.limit.unwrap_or(u64::MAX));
        let count = match named(&self.action)? {
            _ if is_void(&self.action) => 0,
            Some(jobs) => client.match_named(&jobs).await?.len(),
            None => Run::start(self.action.limit(limit.max(1)), Mode::Collect)
                .await?
                .select()
                .await?
                .len(),
        };
        Ok(limit.min(count as u64))
    }
}

/// A cancellation of finished jobs matches nothing, and is no error.
fn is_void(action: &Action<'_>) -> bool {
    action.jobs.selection.states.iter().any(|state| !action.verb.states().0.contains(state))
}

fn named(action: &Action<'_>) -> Result<Option<Vec<JobId>>, UserError> {
    let selection = &action.jobs.selection;
    let why = "jobs that are selected by id cannot also be selected by their content";
    selection
        .check_ids()
        .map(|()| selection.ids.clone())
        .map_err(|_| UserError::Unsupported { why })
}

async fn collect(mut action: Action<'_>) -> Result<Outcomes, Error> {
    let mut all = Outcomes::default();
    // Named jobs count as matched, and against the limit, only if they have failed or were cancelled.
    if let Some(mut jobs) = named(&action)? {
        let (client, limit) = (
            action.jobs.client,
            action.limit.and_then(|limit| limit.try_into().ok()).unwrap_or(i64::MAX),
        );
        // Every pruned job that is named gets restored, so leave out the jobs beyond the limit.
        if let Ok(limit) = usize::try_from(limit)
            && limit < jobs.len()
        {
            jobs = client.match_named(&jobs).await?;
            jobs.truncate(limit);
        }
        let jobs = TerminalFilter::Jobs(jobs);
        let progress = &mut |jobs| (action.on_progress)(jobs, Some(jobs));
        if action.verb == Verb::Discard {
            let done = client.run_discard(DiscardFailed::new(jobs, limit)?, progress).await?;
            (all.matched, all.changed) = (done.matched, done.discarded);
        } else {
            all.retry = client.run_retry(RetryFailed::new(jobs, limit)?, progress).await?;
            (all.matched, all.changed) =
                (all.retry.matched, std::mem::take(&mut all.retry.retried));
        }
    } else if !is_void(&action) {
        let Run { report, outcomes, .. } =
            Run::start(action, Mode::Collect).await?.finish().await?;
        all = Outcomes { matched: report.matched.cast_signed(), ..outcomes };
        all.retry.lost = report.count(Effect::ArgsMissing).cast_signed();
        all.retry.pruned_failed_count = report.pruned_failed.filter(|count| *count >= 0);
        all.retry.pruned_failed_wrong =
            report.pruned_failed.filter(|count| *count < 0).map(BelowZero);
    }
    Ok(all)
}

impl<'a, Out: 'a> IntoFuture for Bulk<'a, Out> {
    type Output = Result<Out, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok((self.result)(collect(self.action).await?)) })
    }
}

impl<Out> fmt::Debug for Bulk<'_, Out> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bulk").field("limit", &self.action.limit).finish_non_exhaustive()
    }
}
