//! Lists a page of selected jobs.

use std::collections::BTreeMap;
use std::future::IntoFuture;
use std::time::Duration;

use awa_driver::core::ask::{ListDue, ListJobs, SearchJobs};
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{
    ContentFilter, FoundJob, Instant, JobId, JobState, ListFilter, UnreadableJob, UserError,
};
use awa_driver::{BoxFuture, Error};

use super::Jobs;
use super::scope::{Scope, TURN, check_limit, read_ranges};
use crate::client::Client;

pub(super) type Listed = Result<FoundJob, UnreadableJob>;

pub(super) fn id_of(job: &Listed) -> JobId {
    job.as_ref().map_or_else(|bad| bad.job, |job| job.row.job)
}

/// A list by cause reads at least this many jobs at a time.
const CANDIDATES_MIN: u16 = 500;

/// A page of jobs with the beginning of their args, newest first. Await it. An unreadable job appears as an `Err` item that
/// explains how to fix it.
#[derive(Clone, Debug)]
#[must_use = "nothing is read until this is awaited"]
pub struct Listing<'a> {
    jobs: Jobs<'a>,
    limit: u16,
    order: Order,
    after: Option<JobId>,
    wants_args: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    Newest,
    Oldest,
    Due(Option<(Instant, JobId)>),
}

impl Order {
    const fn lists(self, state: JobState) -> bool {
        !matches!(self, Self::Due(_)) || matches!(state, JobState::Scheduled | JobState::Retryable)
    }
}

impl<'a> Jobs<'a> {
    /// Lists up to `limit` jobs. Only states and queues are indexed, so other conditions read jobs until the page is full.
    pub fn list(&self, limit: u16) -> Listing<'a> {
        Listing { jobs: self.clone(), limit, order: Order::Newest, after: None, wants_args: true }
    }
}

impl Listing<'_> {
    /// Sorts by ascending id.
    pub fn oldest_first(self) -> Self {
        Self { order: Order::Oldest, ..self }
    }

    /// Continues a list by id after the last job of its previous page.
    pub fn after(self, job: impl Into<Option<JobId>>) -> Self {
        Self { after: job.into(), ..self }
    }

    /// Lists only scheduled and retryable jobs, the next due first. `after` is the `run_at` and the id of the last job on
    /// the previous page.
    pub fn by_due_time(self, after: Option<(Instant, JobId)>) -> Self {
        Self { order: Order::Due(after), ..self }
    }

    /// Lets a long list leave out args, keys and reasons. Intended for `awa-page`.
    #[doc(hidden)]
    pub fn without_args(self) -> Self {
        Self { wants_args: false, ..self }
    }

    fn page(&self, state: JobState) -> ListFilter {
        ListFilter {
            oldest_first: self.order == Order::Oldest,
            after: self.after,
            ..ListFilter::newest(state, self.limit)
        }
    }

    /// Reads the page in steps of about `turn` each, so that you can show partial results or stop early.
    ///
    /// # Errors
    /// Fails unless the selection has exactly one state and no cause, and the order is by id. See also [`Jobs`].
    pub async fn in_steps(self, turn: Duration) -> Result<ContentSearch, Error> {
        check_limit(self.limit)?;
        let client = self.jobs.client.clone();
        let scope = Scope::of(&client, &self.jobs.selection).await?;
        let (&[state], Order::Newest | Order::Oldest, None) =
            (&scope.states[..], self.order, &scope.cause)
        else {
            return Err(UserError::Unsupported {
                why: "in_steps requires exactly one state, no cause and an order by id",
            }
            .into());
        };
        let (filter, content) = scope.filters(self.page(state));
        Ok(ContentSearch {
            ranges: client.search_ranges(filter, turn).await?,
            client,
            content,
            found: Vec::new(),
        })
    }

    async fn read(mut self) -> Result<Vec<Listed>, Error> {
        check_limit(self.limit)?;
        let scope = Scope::of(self.jobs.client, &self.jobs.selection).await?;
        let Some(cause) = &scope.cause else { return self.read_page(&scope).await };
        let wanted = usize::from(self.limit);
        self.limit = self.limit.max(CANDIDATES_MIN);
        let mut found = Vec::new();
        while found.len() < wanted {
            let page = self.read_page(&scope).await?;
            let is_last = page.len() < self.limit.into();
            match (self.order, page.last()) {
                (Order::Due(_), Some(Ok(last))) => {
                    self.order = Order::Due(Some((last.row.run_at, last.row.job)))
                }
                (_, last) => self.after = last.map(id_of),
            }
            found.extend(page.into_iter().filter(|job| cause.fits_listed(job)));
            if is_last {
                break;
            }
        }
        found.truncate(wanted);
        Ok(found)
    }

    /// Applies every condition except for a cause.
    async fn read_page(&self, scope: &Scope) -> Result<Vec<Listed>, Error> {
        let Jobs { client, selection } = &self.jobs;
        if !selection.states.iter().all(|state| self.order.lists(*state))
            || matches!((self.order, self.after), (Order::Due(_), Some(_)))
        {
            let why = "a list by due time has only scheduled and retryable jobs, and continues after a due time";
            return Err(UserError::Unsupported { why }.into());
        }
        let mut jobs = Vec::new();
        for states in scope.scans() {
            if let Some((&state, also)) = states.split_first() {
                jobs.extend(self.scan(scope.filters(self.page(state)), also).await?);
            }
        }
        for job in client.describe(scope.named.iter().copied()).await?.into_values() {
            let (low, high) = self.page(job.state).bounds();
            if job.id <= low || high <= job.id {
                continue;
            }
            let alone = (only(job.id, job.state), ContentFilter::default());
            let mut found = self.scan(alone.clone(), &[]).await?;
            if found.is_empty() && self.order.lists(job.state) {
                // It has just changed its state.
                found = self.scan(alone, &JobState::ALL).await?;
            }
            jobs.extend(found);
        }
        let mut by_id = BTreeMap::new();
        by_id.extend(jobs.into_iter().map(|job| (id_of(&job), job)));
        let mut all = Vec::from_iter(by_id.into_values());
        match self.order {
            Order::Newest => all.reverse(),
            Order::Oldest => {}
            Order::Due(_) => all.sort_by_key(|job| job.as_ref().ok().map(|job| job.row.run_at)),
        }
        all.truncate(self.limit.into());
        Ok(all)
    }

    /// A page of the jobs in the filter's state and in the states `also`. By due time, each state has its own page.
    async fn scan(
        &self,
        (filter, content): (ListFilter, ContentFilter),
        also: &[JobState],
    ) -> Result<Vec<Listed>, Error> {
        let client = self.jobs.client;
        if let Order::Due(after) = self.order {
            let mut jobs = Vec::new();
            for state in [JobState::Scheduled, JobState::Retryable] {
                if state == filter.state || also.contains(&state) {
                    let (filter, content) =
                        (ListFilter { state, ..filter.clone() }, content.clone());
                    jobs.extend(client.run_settled(ListDue { filter, content, after }).await?);
                }
            }
            return Ok(jobs);
        }
        let search = |filter| SearchJobs { filter, also: also.to_vec(), content: content.clone() };
        if !also.is_empty() {
            // This reads every ring, so a long statement would hold up all prunes.
            let ranges = client.search_ranges(filter, TURN).await?;
            return read_ranges(client, ranges.trying_all_at_once(), search).await;
        }
        if !self.wants_args && content.is_empty() {
            let rows = client.run_settled(ListJobs { filter }).await?.into_iter();
            return Ok(rows.map(|row| Ok(FoundJob::new(row?, None, false))).collect());
        }
        client.run_settled(search(filter)).await
    }
}

/// The page that has only this job.
pub(crate) fn only(job: JobId, state: JobState) -> ListFilter {
    ListFilter {
        after: Some(JobId(job.0.saturating_add(1))),
        short_of: Some(JobId(job.0.saturating_sub(1))),
        ..ListFilter::newest(state, 1)
    }
}

impl<'a> IntoFuture for Listing<'a> {
    type Output = Result<Vec<Listed>, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    #[inline]
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.read())
    }
}

/// An incremental search of one state, from [`Listing::in_steps`]. It holds no connection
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
        let list = |filter| SearchJobs { filter, also: Vec::new(), content: content.clone() };
        client.search_turn(ranges, list, found).await
    }

    /// Returns the jobs found so far, in list order.
    pub fn found(&self) -> &[Result<FoundJob, UnreadableJob>] {
        &self.found
    }

    /// Returns the id that the search has reached; pass it to [`Listing::after`] to continue in a new search. Returns `None`
    /// once the page is full or no jobs remain.
    #[must_use]
    pub fn reached(&self) -> Option<JobId> {
        self.ranges.reached()
    }
}
