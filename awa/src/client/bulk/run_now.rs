//! Makes many deferred jobs available, whenever they are due.

use awa_driver::Error;
use awa_driver::core::ask::{MoveSleeps, PromoteJob, WaitBriefly};
use awa_driver::core::{ContentFilter, JobFilter, JobState, ListFilter};

use super::{Bulk, Extent, Pages, rows};
use crate::client::Client;
use crate::client::cancel::JOBS_AT_ONCE;

/// Jobs listed per query. Each row includes an error of up to 8 KiB.
const PAGE: u16 = 1_000;

/// The result of [`Client::run_retryable_now`] and [`Client::run_scheduled_now`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunNowOutcome {
    /// The number of jobs that matched.
    pub matched: u64,
    /// The number of jobs that the call made available. The remaining matches became due or were
    /// cancelled concurrently.
    pub promoted: u64,
}

impl Client {
    pub(crate) fn run_now(&self, state: JobState, filter: JobFilter) -> Bulk<'_, RunNowOutcome> {
        let counted = filter.clone();
        Bulk::new(
            move |content| Box::pin(self.count_deferred(state, counted, content)),
            move |extent| Box::pin(self.run_now_within(state, filter, extent)),
        )
    }

    async fn deferred_pages(
        &self,
        state: JobState,
        jobs: JobFilter,
        content: ContentFilter,
    ) -> Result<Pages, Error> {
        let jobs = self.jobs_until_now(jobs).await?;
        Ok(Pages::of(
            ListFilter { jobs, oldest_first: true, ..ListFilter::newest(state, PAGE) },
            content,
        ))
    }

    async fn count_deferred(
        &self,
        state: JobState,
        jobs: JobFilter,
        content: ContentFilter,
    ) -> Result<u64, Error> {
        let (mut pages, mut all) = (self.deferred_pages(state, jobs, content).await?, 0);
        while let Some(page) = pages.next(self).await? {
            all += page.len() as u64;
        }
        Ok(all)
    }

    async fn run_now_within(
        &self,
        state: JobState,
        jobs: JobFilter,
        extent: Extent<'_>,
    ) -> Result<RunNowOutcome, Error> {
        let Extent { content, limit, mut on_progress } = extent;
        rows(limit)?;
        let mut pages = self.deferred_pages(state, jobs, content).await?;
        let mut done = RunNowOutcome::default();
        while done.matched < limit
            && let Some(mut page) = pages.next(self).await?
        {
            page.truncate(usize::try_from(limit - done.matched).unwrap_or(usize::MAX));
            // Ascending ids, the order in which cancellations lock deferred jobs.
            for piece in page.chunks(JOBS_AT_ONCE) {
                let steps: Vec<_> = piece.iter().map(|&job| PromoteJob { job }).collect();
                let sleeps = (state == JobState::Scheduled)
                    .then(|| MoveSleeps { jobs: piece.to_vec(), to: None });
                let ((), _, moved) = self.run_settled((WaitBriefly, sleeps, steps)).await?;
                let lanes: Vec<_> = moved.into_iter().flatten().map(|(_, lane)| lane).collect();
                done.matched += piece.len() as u64;
                done.promoted += lanes.len() as u64;
                self.wake(lanes);
                on_progress(done.matched);
            }
        }
        Ok(done)
    }
}
