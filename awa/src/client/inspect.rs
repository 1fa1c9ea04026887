//! Reads, lists and searches jobs.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{ListJobs, LoadJob, SearchJobs};
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{
    ContentFilter, Field, FoundJob, JobFilter, JobId, JobRow, JobState, ListFilter, UnreadableJob,
    UserError, in_range,
};
use serde::de::DeserializeOwned;

use super::Client;
use super::search::Search;
use crate::payload::Payload;

/// An incremental search by args and tags, from [`Client::search_content`]. It holds no connection
/// or lock between steps.
#[derive(Clone, Debug)]
pub struct ContentSearch {
    client: Client,
    ranges: SearchRanges,
    content: ContentFilter,
    found: Vec<Result<FoundJob, UnreadableJob>>,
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

/// # Inspecting jobs
impl Client {
    /// Loads a job with its args, or returns `None` if it is not stored.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn load(&self, job: JobId) -> Result<Option<JobRow>, Error> {
        self.run_settled(LoadJob { job }).await
    }

    /// Lists one page of jobs, ordered by id, without their args. An unreadable job appears as an
    /// `Err` item that explains how to fix it.
    ///
    /// # Errors
    /// Fails if the filter's queue is not declared, its limit is 0, or its error text is invalid.
    pub async fn list(
        &self,
        filter: ListFilter,
    ) -> Result<Vec<Result<JobRow, UnreadableJob>>, Error> {
        self.check_list(&filter).await?;
        self.run_settled(ListJobs { filter }).await
    }

    /// Like [`Client::list`], for jobs that also match `content`, such as the jobs of one group. Args
    /// and tags are not indexed, so this reads those of the jobs that match `filter` until the page is
    /// full. [`Client::search_content`] does that in short steps.
    ///
    /// # Errors
    /// See [`Client::list`] and [`ContentFilter::check`]. A group needs a filter by a queue that has
    /// groups.
    pub async fn list_matching(
        &self,
        filter: ListFilter,
        content: &ContentFilter,
    ) -> Result<Vec<Result<JobRow, UnreadableJob>>, Error> {
        if *content == ContentFilter::default() {
            return self.list(filter).await;
        }
        self.check_list(&filter).await?;
        self.check_content(&filter.jobs, content).await?;
        let found = self.run_settled(SearchJobs { filter, content: content.clone() }).await?;
        Ok(found.into_iter().map(|listed| listed.map(|job| job.row)).collect())
    }

    /// Checks that the content can be searched for, and that a group is sought in a queue that has groups.
    async fn check_content(&self, jobs: &JobFilter, content: &ContentFilter) -> Result<(), Error> {
        content.check()?;
        if content.group.is_none() {
            return Ok(());
        }
        let why = "a group belongs to one queue: also select that queue";
        let queue = jobs.queue.as_ref().ok_or(UserError::Unsupported { why })?;
        let limited = self.limited_queues().await?;
        let limits = limited.iter().find(|of| of.queue == *queue).and_then(|of| of.limits.as_ref());
        if limits.and_then(|limits| limits.group_arg()).is_none() {
            return Err(UserError::NotGrouped { queue: queue.to_string() }.into());
        }
        Ok(())
    }

    pub(super) async fn check_list(&self, filter: &ListFilter) -> Result<(), Error> {
        in_range(Field::Limit, filter.limit.into(), 1, u16::MAX.into())?;
        self.check(&filter.jobs).await
    }

    /// Checks that the filter's queue is declared, and that its text can be searched for.
    pub(crate) async fn check(&self, jobs: &JobFilter) -> Result<(), Error> {
        jobs.check()?;
        if let Some(queue) = &jobs.queue {
            self.lanes(queue).await?;
        }
        Ok(())
    }

    /// Returns the last value that the job's handler passed to [`Attempt::progress`](crate::Attempt::progress). For a running
    /// job, it can be up to a second old. Returns `None` if the job does not exist or has no
    /// progress value; completion clears the value.
    ///
    /// # Errors
    /// Fails if the value does not deserialize as `T`.
    pub async fn progress<T: DeserializeOwned>(&self, job: JobId) -> Result<Option<T>, Error> {
        let row = self.run_settled(LoadJob { job }).await?;
        // A success doesn't store its own progress: the one that is there is of an earlier attempt.
        let row = row.filter(|row| row.state != JobState::Completed);
        let Some(payload) = row.and_then(|row| row.payload) else { return Ok(None) };
        let read = Payload::parse(Some(&payload)).progress();
        Ok(read.map_err(|e| UserError::Misfit { field: Field::Progress, why: e.to_string() })?)
    }

    /// Starts an incremental search for the jobs that [`Client::list`] would return. Each step
    /// takes about `turn`.
    ///
    /// Listing by kind, error or time can scan every job of a state in one statement. A search lets
    /// you show partial results or stop early. Each job is tested when the search reaches its id,
    /// and jobs enqueued after this call are excluded.
    ///
    /// # Errors
    /// See [`Client::list`].
    pub async fn search(&self, filter: ListFilter, turn: Duration) -> Result<Search, Error> {
        let ranges = self.search_ranges(filter, turn).await?;
        Ok(Search { client: self.clone(), ranges, found: Vec::new() })
    }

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
    /// See [`Client::list_matching`].
    pub async fn search_content(
        &self,
        filter: ListFilter,
        content: ContentFilter,
        turn: Duration,
    ) -> Result<ContentSearch, Error> {
        let ranges = self.search_ranges(filter.clone(), turn).await?;
        self.check_content(&filter.jobs, &content).await?;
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
