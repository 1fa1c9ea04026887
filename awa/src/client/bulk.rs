//! Changes many jobs: retries, discards or cancels those that match a filter, a piece a transaction.

mod content;
mod run_now;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{MatchFailed, MatchTerminal};
use awa_driver::core::limits::MOVE_ROWS_MAX;
use awa_driver::core::ops::{
    CancelOutcome, DiscardFailed, DiscardOutcome, RetryFailed, RetryFailedOutcome,
};
use awa_driver::core::{
    ContentFilter, Field, JobFilter, JobId, JobRow, JobState, ListFilter, TerminalFilter,
    UnreadableJob, UserError, in_range,
};

use super::Client;
use super::cancel::{JOBS_AT_ONCE, READY_AT_ONCE};

pub use run_now::RunNowOutcome;

/// States of jobs that can be cancelled, in the order in which a cancel lists them, and a limit takes them.
const OPEN: [JobState; 5] = [
    JobState::Available,
    JobState::Scheduled,
    JobState::Retryable,
    JobState::Running,
    JobState::WaitingExternal,
];

/// A bulk operation on all jobs that match a filter. Await it to run it; you can first
/// [narrow it](Bulk::matching), set a limit or a progress callback, or only count the matches.
///
/// Jobs that fail or are enqueued after the operation starts are not affected: unless
/// [`JobFilter::until`] is set, the database time at the start is used as the cutoff. To retry or
/// discard exactly the jobs that you counted, set `until` to the same [`Client::database_time`] for
/// both calls.
///
/// The operation spans many transactions. If it fails or is dropped, the jobs already processed
/// stay changed; run it again to process the rest.
#[must_use = "nothing is changed until this is awaited"]
pub struct Bulk<'a, Out> {
    extent: Extent<'a>,
    count: Box<dyn FnOnce(ContentFilter) -> Answer<'a, u64> + Send + 'a>,
    run: Box<dyn FnOnce(Extent<'a>) -> Answer<'a, Out> + Send + 'a>,
}

type Answer<'a, Out> = Pin<Box<dyn Future<Output = Result<Out, Error>> + Send + 'a>>;

/// Which and how many jobs a change may take, and the listener that hears how many it has taken.
pub(super) struct Extent<'a> {
    pub(super) content: ContentFilter,
    pub(super) limit: u64,
    pub(super) on_progress: Box<dyn FnMut(u64) + Send + 'a>,
}

impl<'a, Out> Bulk<'a, Out> {
    pub(super) fn new(
        count: impl FnOnce(ContentFilter) -> Answer<'a, u64> + Send + 'a,
        run: impl FnOnce(Extent<'a>) -> Answer<'a, Out> + Send + 'a,
    ) -> Self {
        let content = ContentFilter::default();
        let extent = Extent { content, limit: i64::MAX as u64, on_progress: Box::new(|_| ()) };
        Self { extent, count: Box::new(count), run: Box::new(run) }
    }

    /// Processes only the jobs that also match `content`, such as the jobs of one group:
    /// `.matching(ContentFilter::default().in_group("acme"))`.
    ///
    /// The operation then has the errors of [`Client::list_matching`], and rejects
    /// [`TerminalFilter::Jobs`]. A retry does not report the queue's pruned failures.
    pub fn matching(mut self, content: ContentFilter) -> Self {
        self.extent.content = content;
        self
    }

    /// Processes at most `limit` jobs, lowest ids first. Cancellation processes waiting jobs before
    /// running jobs.
    pub fn limit(mut self, limit: u64) -> Self {
        self.extent.limit = limit;
        self
    }

    /// Calls `listener` after each transaction with the number of matching jobs processed so far.
    pub fn on_progress(mut self, listener: impl FnMut(u64) + Send + 'a) -> Self {
        self.extent.on_progress = Box::new(listener);
        self
    }

    /// Counts the jobs that currently match, up to the limit, without changing them.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn count(self) -> Result<u64, Error> {
        Ok((self.count)(self.extent.content).await?.min(self.extent.limit))
    }
}

impl<'a, Out: 'a> IntoFuture for Bulk<'a, Out> {
    type Output = Result<Out, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        (self.run)(self.extent)
    }
}

impl<Out> fmt::Debug for Bulk<'_, Out> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bulk").field("limit", &self.extent.limit).finish_non_exhaustive()
    }
}

impl Client {
    pub(super) async fn retry_within(
        &self,
        filter: TerminalFilter,
        extent: Extent<'_>,
    ) -> Result<RetryFailedOutcome, Error> {
        if extent.has_content() {
            return self.retry_matching(filter, extent).await;
        }
        let Extent { limit, mut on_progress, .. } = extent;
        let scan = RetryFailed::new(self.until_now(filter).await?, rows(limit)?)?;
        self.run_retry(scan, &mut *on_progress).await
    }

    pub(super) async fn discard_within(
        &self,
        filter: TerminalFilter,
        extent: Extent<'_>,
    ) -> Result<DiscardOutcome, Error> {
        if extent.has_content() {
            return self.discard_matching(filter, extent).await;
        }
        let Extent { limit, mut on_progress, .. } = extent;
        let scan = DiscardFailed::new(self.until_now(filter).await?, rows(limit)?)?;
        self.run_discard(scan, &mut *on_progress).await
    }

    async fn run_discard(
        &self,
        mut scan: DiscardFailed,
        on_progress: &mut (dyn FnMut(u64) + Send),
    ) -> Result<DiscardOutcome, Error> {
        while let Some(piece) = scan.next() {
            let did = self.run_settled(piece).await?;
            scan.take(did)?;
            on_progress(scan.matched().unsigned_abs());
        }
        Ok(scan.outcome())
    }

    pub(super) async fn cancel_within(
        &self,
        state: Option<JobState>,
        jobs: JobFilter,
        grace: Duration,
        extent: Extent<'_>,
    ) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
        let Extent { content, limit, mut on_progress } = extent;
        rows(limit)?;
        let jobs = self.jobs_until_now(jobs).await?;
        // Jobs change their state and their last error all the time. If these select them, a second look would find others.
        let is_once = state.is_some() || jobs.error.is_some();
        // A job that waits in place has a running handler.
        let may_run = state.is_none_or(|state| state == JobState::WaitingExternal);
        let (mut taken, mut outcomes) = (BTreeSet::new(), BTreeMap::new());
        loop {
            let (mut waiting, mut running) =
                self.open_jobs(state, (&jobs, &content), limit, &mut taken).await?;
            let is_last = is_once || (waiting.is_empty() && running.is_empty());
            // Workers take the oldest jobs first. A cancel that began there, too, could stay behind them to the end.
            for piece in waiting.chunks(READY_AT_ONCE).rev() {
                outcomes.extend(self.cancel_together(piece).await?);
                on_progress(outcomes.len() as u64);
            }
            waiting.retain(|job| !outcomes.contains_key(job));
            for piece in waiting.chunks(JOBS_AT_ONCE) {
                for (job, outcome) in self.cancel_unless_running(piece).await? {
                    if outcome == CancelOutcome::Running && may_run {
                        running.push(job);
                    } else {
                        outcomes.insert(job, outcome);
                    }
                }
                on_progress(outcomes.len() as u64);
            }
            // All of their handlers are asked together, so that their graces don't add up.
            outcomes.extend(self.cancel(&running, grace).await?);
            on_progress(outcomes.len() as u64);
            if is_last || taken.len() as u64 == limit {
                return Ok(outcomes);
            }
        }
    }

    /// Lists the jobs that match and are not in `taken`, and adds them to it: those that wait, and those that run.
    async fn open_jobs(
        &self,
        state: Option<JobState>,
        (jobs, content): (&JobFilter, &ContentFilter),
        limit: u64,
        taken: &mut BTreeSet<JobId>,
    ) -> Result<(Vec<JobId>, Vec<JobId>), Error> {
        let (mut waiting, mut running) = (Vec::new(), Vec::new());
        for filter in open(state, jobs) {
            let runs = filter.state == JobState::Running;
            let mut pages = Pages::of(filter, content.clone());
            while let Some(page) = pages.next(self).await? {
                for job in page {
                    if taken.len() as u64 == limit {
                        return Ok((waiting, running));
                    }
                    if taken.insert(job) {
                        if runs { &mut running } else { &mut waiting }.push(job);
                    }
                }
            }
        }
        Ok((waiting, running))
    }

    pub(super) async fn count_terminal(
        &self,
        filter: TerminalFilter,
        content: ContentFilter,
    ) -> Result<u64, Error> {
        if content != ContentFilter::default() {
            return Ok(self.ended_jobs(filter, content, u64::MAX, |_| true).await?.len() as u64);
        }
        let filter = self.until_now(filter).await?;
        if let Some(jobs) = filter.conditions() {
            self.check(jobs).await?;
        }
        let (mut after, mut all, limit) = (None, 0, MOVE_ROWS_MAX);
        loop {
            let piece = MatchTerminal { filter: filter.clone(), after, limit };
            let mut rows = self.run_settled(piece).await?;
            rows.dedup_by_key(|row| row.job);
            all += rows.len() as u64;
            match rows.last() {
                Some(last) => after = Some(last.job),
                None => return Ok(all),
            }
        }
    }

    pub(super) async fn count_failed(
        &self,
        filter: JobFilter,
        content: ContentFilter,
    ) -> Result<u64, Error> {
        if content != ContentFilter::default() {
            return Ok(self.failed_in_ring(filter, content, u64::MAX).await?.len() as u64);
        }
        self.check(&filter).await?;
        let filter = self.jobs_until_now(filter).await?;
        let (mut after, mut all, limit) = (None, 0, MOVE_ROWS_MAX);
        loop {
            let page = MatchFailed { jobs: None, filter: filter.clone(), after, limit };
            let rows = self.run_settled(page).await?;
            let Some(last) = rows.last() else { return Ok(all) };
            (after, all) = (Some(last.job), all + rows.len() as u64);
        }
    }

    pub(super) async fn count_open(
        &self,
        state: Option<JobState>,
        jobs: JobFilter,
        content: ContentFilter,
    ) -> Result<u64, Error> {
        let jobs = self.jobs_until_now(jobs).await?;
        let mut all = 0;
        for filter in open(state, &jobs) {
            let mut pages = Pages::of(filter, content.clone());
            while let Some(page) = pages.next(self).await? {
                all += page.len() as u64;
            }
        }
        Ok(all)
    }

    async fn until_now(&self, filter: TerminalFilter) -> Result<TerminalFilter, Error> {
        Ok(match filter {
            TerminalFilter::Jobs(_) => filter,
            TerminalFilter::Failed(jobs) => {
                TerminalFilter::Failed(self.jobs_until_now(jobs).await?)
            }
            TerminalFilter::Cancelled(jobs) => {
                TerminalFilter::Cancelled(self.jobs_until_now(jobs).await?)
            }
        })
    }

    pub(super) async fn jobs_until_now(&self, jobs: JobFilter) -> Result<JobFilter, Error> {
        let until = match jobs.until {
            Some(until) => until,
            None => self.database_time().await?,
        };
        Ok(JobFilter { until: Some(until), ..jobs })
    }
}

/// The limit as core takes it: there are never more than `i64::MAX` jobs, so a larger one is none.
pub(super) fn rows(limit: u64) -> Result<i64, UserError> {
    in_range(Field::Limit, i64::try_from(limit).unwrap_or(i64::MAX), 1, i64::MAX)
}

/// Lists of the jobs that can be cancelled.
fn open(state: Option<JobState>, jobs: &JobFilter) -> impl Iterator<Item = ListFilter> {
    let states = OPEN.into_iter().filter(move |open| state.is_none_or(|state| state == *open));
    states.map(|state| ListFilter {
        jobs: jobs.clone(),
        oldest_first: true,
        ..ListFilter::newest(state, u16::MAX)
    })
}

/// The pages of a list.
struct Pages {
    rest: Option<ListFilter>,
    content: ContentFilter,
}

type Listed = Result<JobRow, UnreadableJob>;

fn id_of(listed: &Listed) -> JobId {
    listed.as_ref().map_or_else(|bad| bad.job, |row| row.job)
}

impl Pages {
    const fn of(filter: ListFilter, content: ContentFilter) -> Self {
        Self { rest: Some(filter), content }
    }

    /// The ids of the next page; `None`: there are no more.
    async fn next(&mut self, client: &Client) -> Result<Option<Vec<JobId>>, Error> {
        Ok(self.next_rows(client).await?.map(|page| page.iter().map(id_of).collect()))
    }

    async fn next_rows(&mut self, client: &Client) -> Result<Option<Vec<Listed>>, Error> {
        let Some(filter) = &mut self.rest else { return Ok(None) };
        let page = client.list_matching(filter.clone(), &self.content).await?;
        filter.after = page.last().map(id_of);
        if page.len() < usize::from(filter.limit) {
            self.rest = None;
        }
        Ok((!page.is_empty()).then_some(page))
    }
}
