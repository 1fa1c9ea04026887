//! Selects jobs, and counts, lists, finds or changes them.

mod action;
mod bulk;
mod cancel;
mod find;
mod forwarders;
mod id_set;
mod list;
mod moves;
mod readings;
mod related;
mod report;
mod retry;
mod run;
mod scope;
mod selection;
mod terms;

use std::time::{Duration, SystemTime};

use awa_driver::Error;
use awa_driver::core::flow::WaitReason;
use awa_driver::core::{JobRow, JobState};

pub use self::action::Action;
use self::action::Verb;
pub use self::bulk::{Bulk, RunNowOutcome};
pub use self::find::{JobMatch, JobSearch};
pub use self::forwarders::Search;
pub(crate) use self::list::only;
pub use self::list::{ContentSearch, Listing};
pub use self::report::ActionReport;
use self::scope::Scope;
pub use self::selection::Selection;
use crate::client::Client;

/// The jobs of a [`Selection`], from [`Client::jobs`]. Reading them needs `reader` privileges.
///
/// Each action applies to certain states, and takes the jobs in those unless the selection names its own. Every call fails
/// if the selection's queue is not declared, if it has a group but that queue has none, or if a text is too long or contains NUL.
#[derive(Clone, Debug)]
pub struct Jobs<'a> {
    client: &'a Client,
    selection: Selection,
}

/// # Selecting jobs
impl Client {
    /// Selects jobs to count, list, find or change.
    ///
    /// ```no_run
    /// # async fn repair(client: awa::Client) -> Result<(), awa::Error> {
    /// let jobs = client.jobs("queue:mail state:failed order=17".parse()?);
    /// let plan = jobs.retry_downstream().plan().await?;
    /// println!("{plan}");
    /// let report = client.jobs(plan.selection().clone()).retry_downstream().await?;
    /// println!("{report}");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub const fn jobs(&self, selection: Selection) -> Jobs<'_> {
        Jobs { client: self, selection }
    }
}

impl<'a> Jobs<'a> {
    /// Counts the stored jobs by reading them. [`Client::counts`] is much faster for a whole queue.
    ///
    /// # Errors
    /// See [`Jobs`].
    pub async fn count(&self) -> Result<u64, Error> {
        let scope = Scope::of(self.client, &self.selection).await?;
        let mut count = self.client.describe(scope.named.iter().copied()).await?.len() as u64;
        for state in &scope.states {
            let mut cursor = scope.cursor(*state);
            while let Some(page) = cursor.next(self.client).await? {
                count += page.iter().filter(|job| !scope.named.contains(job)).count() as u64;
            }
        }
        Ok(count)
    }

    /// The oldest job that still waits for a retry, and a selection that [runs](Jobs::reschedule) all such jobs. Call it after
    /// resuming a queue or a group, because a handler that pauses one also delays its own job. If that was a snooze, it is
    /// returned alone, and only while it blocks the oldest available job.
    ///
    /// # Errors
    /// See [`Jobs`].
    pub async fn delayed(&self) -> Result<Option<(JobRow, Selection)>, Error> {
        let [retryable, available] = [JobState::Retryable, JobState::Available]
            .map(|state| self.selection.clone().in_any_state().state(state));
        if let Some(Ok(job)) =
            self.client.jobs(retryable.clone()).list(1).oldest_first().await?.pop()
        {
            return Ok(Some((job.row, retryable)));
        }
        let Some(Ok(next)) = self.client.jobs(available).list(1).oldest_first().await?.pop() else {
            return Ok(None);
        };
        let Some(WaitReason::Behind { head }) = self.client.wait_reason(next.row.job).await? else {
            return Ok(None);
        };
        let snoozed = self.client.load(head).await?.filter(|row| row.state == JobState::Scheduled);
        Ok(snoozed.map(|row| (row, Selection::ids([head]))))
    }

    /// Retries failed jobs, or cancelled ones if the selection names that state or their ids. Each gets all its attempts
    /// again. The jobs that their failures stopped are reported as [stranded](crate::admin::Effect::Stranded).
    pub fn retry(&self) -> Action<'a> {
        Action::new(self, Verb::Retry)
    }

    /// Like [`Jobs::retry`], and also retries the jobs that [`Client::retry_downstream`] reaches from them.
    pub fn retry_downstream(&self) -> Action<'a> {
        Action::new(self, Verb::RetryDownstream)
    }

    /// Discards the jobs that [`Jobs::retry`] would take, and removes them from the counts. This is not secure erasure: their
    /// args remain on disk until their slot is pruned. A pruned job that was kept for a repair can be discarded by its id.
    pub fn discard(&self) -> Action<'a> {
        Action::new(self, Verb::Discard)
    }

    /// Moves failed jobs to the [dead letters](Client::dead_letter), unless they are there already.
    pub fn dead_letter(&self) -> Action<'a> {
        Action::new(self, Verb::DeadLetter)
    }

    /// Cancels unfinished jobs, as [`Client::cancel`] does. Workers keep claiming jobs meanwhile, so pause the queue first if
    /// no more may start. If you select only waiting states, a job that is claimed meanwhile is skipped.
    pub fn cancel(&self, grace: Duration) -> Action<'a> {
        Action::new(self, Verb::Cancel(grace))
    }

    /// Runs scheduled and retryable jobs at `run_at`, or now, as [`Client::reschedule`] does.
    pub fn reschedule(&self, run_at: Option<SystemTime>) -> Action<'a> {
        Action::new(self, Verb::Reschedule(run_at))
    }

    /// Moves waiting jobs to another queue or priority, as [`Client::move_job`] does.
    ///
    /// Available jobs usually move up to 1,000 per transaction, and other jobs one at a time. If a whole queue
    /// or group moves to a queue that is [ordered](crate::Limits::order_by_arg) by the same argument, each key moves whole and
    /// keeps its order. That fails if [`Selection::until`] would leave out some of its jobs.
    pub fn move_to(&self, queue: Option<&str>, priority: Option<i64>) -> Action<'a> {
        Action::new(self, Verb::Move(queue.map(String::from), priority))
    }
}
