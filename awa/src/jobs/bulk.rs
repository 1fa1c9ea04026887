//! An action in the form that earlier releases gave it: its result lists every job.

use std::fmt;
use std::future::{Future, IntoFuture};
use std::pin::Pin;

use awa_driver::Error;
use awa_driver::core::ask::SurveyJobs;
use awa_driver::core::{ContentFilter, JobState, UserError};

use super::scope::PAGE;
use super::{Action, Outcomes, execute};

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
    pub(super) result: fn(&Outcomes) -> Out,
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
        let limit = self.action.limit.unwrap_or(u64::MAX);
        let Some(action) = applicable(self.action.limit(limit.max(1))).await? else { return Ok(0) };
        Ok(limit.min(execute::count(action).await? as u64))
    }
}

/// Returns `None` for a cancellation of finished jobs, which matches nothing and is no error. Named jobs count against a limit
/// only if they have failed or were cancelled.
async fn applicable(mut action: Action<'_>) -> Result<Option<Action<'_>>, Error> {
    let selection = &mut action.jobs.selection;
    let why = "jobs that are selected by id cannot also be selected by their content";
    selection.check_ids().map_err(|_| UserError::Unsupported { why })?;
    let states = action.verb.clone()?.states();
    let applies = |state: &JobState| states.contains(state);
    if let (Some(named), Some(_)) = (&mut selection.ids, action.limit) {
        for jobs in std::mem::take(named).chunks(PAGE) {
            let rows = action.jobs.client.run_settled(SurveyJobs { jobs: jobs.to_vec() }).await?;
            named.extend(rows.iter().filter(|row| applies(&row.state)).map(|row| row.job));
        }
    }
    Ok(selection.states.iter().all(applies).then_some(action))
}

impl<'a, Out: 'a> IntoFuture for Bulk<'a, Out> {
    type Output = Result<Out, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let outcomes = match applicable(self.action).await? {
                Some(action) => Outcomes::of(action).await?,
                None => Outcomes::default(),
            };
            Ok((self.result)(&outcomes))
        })
    }
}

impl<Out> fmt::Debug for Bulk<'_, Out> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bulk").field("limit", &self.action.limit).finish_non_exhaustive()
    }
}
