//! Shorthands for `Client::jobs`, and the released methods that it supersedes.

pub(super) mod by_id;

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{ListJobs, SearchJobs};
use awa_driver::core::ops::{CancelOutcome, DeadLetterOutcome, DiscardOutcome, RetryFailedOutcome};
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{
    ContentFilter, FoundJob, JobFilter, JobId, JobQuery, JobRow, JobState, Kind, ListFilter,
    QueueName, TerminalFilter, UnreadableJob,
};

use super::scope::check_limit;
use super::{Action, Bulk, ContentSearch, JobSearch, Outcomes, RunNowOutcome, Selection};
use crate::client::Client;

impl Client {
    #[doc(hidden)]
    pub async fn list(
        &self,
        filter: ListFilter,
    ) -> Result<Vec<Result<JobRow, UnreadableJob>>, Error> {
        self.check_list(&filter, &ContentFilter::default()).await?;
        self.run_settled(ListJobs { filter }).await
    }

    #[doc(hidden)]
    pub async fn list_matching(
        &self,
        filter: ListFilter,
        content: &ContentFilter,
    ) -> Result<Vec<Result<JobRow, UnreadableJob>>, Error> {
        self.check_list(&filter, content).await?;
        let found = self.run_settled(SearchJobs { filter, content: content.clone() }).await?;
        Ok(found.into_iter().map(|listed| listed.map(|job| job.row)).collect())
    }

    #[doc(hidden)]
    pub async fn list_with_args(
        &self,
        filter: ListFilter,
    ) -> Result<Vec<Result<FoundJob, UnreadableJob>>, Error> {
        self.check_list(&filter, &ContentFilter::default()).await?;
        self.run_settled(SearchJobs { filter, content: ContentFilter::default() }).await
    }

    #[doc(hidden)]
    pub async fn search(&self, filter: ListFilter, turn: Duration) -> Result<Search, Error> {
        let ContentSearch { client, ranges, .. } =
            self.search_content(filter, ContentFilter::default(), turn).await?;
        Ok(Search { client, ranges, found: Vec::new() })
    }

    #[doc(hidden)]
    pub async fn search_content(
        &self,
        filter: ListFilter,
        content: ContentFilter,
        turn: Duration,
    ) -> Result<ContentSearch, Error> {
        self.check_list(&filter, &content).await?;
        Ok(ContentSearch {
            client: self.clone(),
            ranges: self.search_ranges(filter, turn).await?,
            content,
            found: Vec::new(),
        })
    }

    #[doc(hidden)]
    pub async fn find(&self, query: JobQuery, limit: u16) -> Result<JobSearch, Error> {
        query.check()?;
        self.jobs(query.into()).find(limit).await
    }

    #[doc(hidden)]
    pub async fn start_find(
        &self,
        query: JobQuery,
        before: Option<JobId>,
        limit: u16,
    ) -> Result<JobSearch, Error> {
        query.check()?;
        self.jobs(query.into()).start_find(before, limit).await
    }

    /// Retries the failed jobs of a kind, in all queues. Each gets all its attempts again. For other conditions, a preview
    /// or a downstream retry, use [`Client::jobs`]. [Abandoned](Client::abandoned) children are skipped.
    ///
    /// # Errors
    /// Fails on an invalid kind or a database error.
    pub async fn retry_failed_by_kind(&self, kind: &str) -> Result<RetryFailedOutcome, Error> {
        self.retry_failed(TerminalFilter::Failed(JobFilter::of_kind(Kind::existing(kind)?))).await
    }

    /// Retries the failed jobs of a queue, as [`Client::retry_failed_by_kind`] does for a kind. The outcome also reports how
    /// many of the queue's failures [have been pruned](RetryFailedOutcome::pruned_failed_count).
    ///
    /// # Errors
    /// Fails if the queue is not declared, or on a database error.
    pub async fn retry_failed_by_queue(&self, queue: &str) -> Result<RetryFailedOutcome, Error> {
        self.retry_failed(TerminalFilter::Failed(JobFilter::of_queue(QueueName::existing(queue)?)))
            .await
    }

    #[doc(hidden)]
    pub fn retry_failed(&self, filter: TerminalFilter) -> Bulk<'_, RetryFailedOutcome> {
        Bulk { action: self.jobs(ended(filter)).retry(), result: Outcomes::retry }
    }

    #[doc(hidden)]
    pub fn discard_failed(&self, filter: TerminalFilter) -> Bulk<'_, DiscardOutcome> {
        Bulk { action: self.jobs(ended(filter)).discard(), result: Outcomes::discard }
    }

    #[doc(hidden)]
    pub fn dead_letter_failed(&self, filter: JobFilter) -> Bulk<'_, DeadLetterOutcome> {
        Bulk { action: self.jobs(filter.into()).dead_letter(), result: Outcomes::dead_letter }
    }

    #[doc(hidden)]
    pub fn cancel_all(
        &self,
        state: Option<JobState>,
        jobs: JobFilter,
        grace: Duration,
    ) -> Bulk<'_, BTreeMap<JobId, CancelOutcome>> {
        let selection = state.into_iter().fold(jobs.into(), Selection::state);
        Bulk { action: self.jobs(selection).cancel(grace), result: Outcomes::cancels }
    }

    #[doc(hidden)]
    pub fn run_retryable_now(&self, filter: JobFilter) -> Bulk<'_, RunNowOutcome> {
        self.run_now(Selection::from(filter).state(JobState::Retryable))
    }

    #[doc(hidden)]
    pub fn run_scheduled_now(&self, filter: JobFilter) -> Bulk<'_, RunNowOutcome> {
        self.run_now(Selection::from(filter).state(JobState::Scheduled))
    }

    #[doc(hidden)]
    pub async fn move_jobs(
        &self,
        from: &str,
        queue: Option<&str>,
        priority: Option<i64>,
    ) -> Result<u64, Error> {
        self.move_matching(from, &ContentFilter::default(), queue, priority).await
    }

    #[doc(hidden)]
    pub async fn move_matching(
        &self,
        from: &str,
        content: &ContentFilter,
        queue: Option<&str>,
        priority: Option<i64>,
    ) -> Result<u64, Error> {
        let jobs = self.jobs(Selection::all().queue(from).with_content(content.clone()));
        Ok(Action { wants_advice: false, ..jobs.move_to(queue, priority) }.await?.changed())
    }

    fn run_now(&self, selection: Selection) -> Bulk<'_, RunNowOutcome> {
        let result = |all: &Outcomes| RunNowOutcome {
            matched: all.matched().unsigned_abs(),
            promoted: all.changed().len() as u64,
        };
        Bulk { action: self.jobs(selection).reschedule(None), result }
    }

    async fn check_list(&self, filter: &ListFilter, content: &ContentFilter) -> Result<(), Error> {
        check_limit(filter.limit)?;
        self.check_filters(&filter.jobs, content).await
    }
}

fn ended(filter: TerminalFilter) -> Selection {
    match filter {
        TerminalFilter::Jobs(jobs) => Selection::ids(jobs),
        TerminalFilter::Failed(jobs) => Selection::from(jobs).state(JobState::Failed),
        TerminalFilter::Cancelled(jobs) => Selection::from(jobs).state(JobState::Cancelled),
    }
}

/// Superseded by [`ContentSearch`].
#[derive(Clone, Debug)]
pub struct Search {
    client: Client,
    ranges: SearchRanges,
    found: Vec<Result<JobRow, UnreadableJob>>,
}

impl Search {
    /// Runs one step of the search. Does nothing if the search has finished.
    ///
    /// # Errors
    /// Fails on a database error. The search can be continued afterwards.
    pub async fn advance(&mut self) -> Result<(), Error> {
        let list = |filter| ListJobs { filter };
        self.client.search_turn(&mut self.ranges, list, |jobs, _| jobs, &mut self.found).await
    }

    /// Returns the jobs found so far, in list order.
    pub fn found(&self) -> &[Result<JobRow, UnreadableJob>] {
        &self.found
    }

    /// Returns the id that the search has reached; pass it as [`ListFilter::after`] to continue in
    /// a new search. Returns `None` once the page is full or no jobs remain.
    #[must_use]
    pub fn reached(&self) -> Option<JobId> {
        self.ranges.reached()
    }
}
