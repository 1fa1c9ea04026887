//! Finds jobs by their args and tags.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::SearchJobs;
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{ContentFilter, FoundJob, JobId, JobRow, ListFilter, UnreadableJob};

use crate::client::Client;

/// An incremental search by args and tags, from [`Client::search_content`]. It holds no connection
/// or lock between steps.
#[derive(Clone, Debug)]
pub struct ContentSearch {
    client: Client,
    ranges: SearchRanges,
    content: ContentFilter,
    found: Vec<Result<FoundJob, UnreadableJob>>,
}

impl Client {
    /// Like [`Client::list`], with the beginning of each job's args.
    ///
    /// # Errors
    /// See [`Client::list`].
    pub async fn list_with_args(
        &self,
        filter: ListFilter,
    ) -> Result<Vec<Result<FoundJob, UnreadableJob>>, Error> {
        self.check_list(&filter).await?;
        self.run_settled(SearchJobs { filter, content: ContentFilter::default() }).await
    }

    /// Like [`Client::search`], for jobs that also match `content`. Args and tags are not indexed,
    /// so the search reads them for every job that matches `filter`.
    ///
    /// # Errors
    /// See [`Client::list`] and [`ContentFilter::check`].
    pub async fn search_content(
        &self,
        filter: ListFilter,
        content: ContentFilter,
        turn: Duration,
    ) -> Result<ContentSearch, Error> {
        content.check()?;
        let ranges = self.search_ranges(filter, turn).await?;
        Ok(ContentSearch { client: self.clone(), ranges, content, found: Vec::new() })
    }

    /// Returns [`FoundJob::has_key`] for a job, or `false` if the job is no longer stored. The key
    /// itself cannot be read, because only its digest is stored.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn has_unique_key(&self, job: &JobRow) -> Result<bool, Error> {
        let (id, mut seen) = (job.job, (job.state, job.run_lease));
        loop {
            let only = ListFilter {
                after: Some(JobId(id.0.saturating_add(1))),
                short_of: Some(JobId(id.0.saturating_sub(1))),
                ..ListFilter::newest(seen.0, 1)
            };
            if let Some(Ok(found)) = self.list_with_args(only).await?.first() {
                return Ok(found.has_key);
            }
            match self.load(id).await?.map(|row| (row.state, row.run_lease)) {
                Some(now) if now != seen => seen = now,
                Some(_) | None => return Ok(false),
            }
        }
    }
}

impl ContentSearch {
    /// Runs one step of the search. Does nothing if the search has finished.
    ///
    /// # Errors
    /// Fails on a database error. The search can be continued afterwards.
    pub async fn advance(&mut self) -> Result<(), Error> {
        let Self { client, ranges, content, found } = self;
        let list = |filter| SearchJobs { filter, content: content.clone() };
        client.search_turn(ranges, list, found).await
    }

    /// Returns the jobs found so far, in list order.
    pub fn found(&self) -> &[Result<FoundJob, UnreadableJob>] {
        &self.found
    }

    /// See [`Search::reached`](crate::Search::reached).
    #[must_use]
    pub fn reached(&self) -> Option<JobId> {
        self.ranges.reached()
    }
}
