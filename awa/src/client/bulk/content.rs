//! Changes the jobs that match by their args and tags: lists them, and then changes them by id.

use std::collections::BTreeMap;

use awa_driver::Error;
use awa_driver::core::ops::{
    DeadLetterOutcome, DiscardFailed, DiscardOutcome, RetryFailed, RetryFailedOutcome,
};
use awa_driver::core::{
    ContentFilter, JobFilter, JobId, JobRow, JobState, ListFilter, QueueName, TerminalFilter,
    UserError,
};

use super::{Extent, Pages, id_of, rows};
use crate::client::Client;

/// Jobs per query, whose rows include errors of up to 8 KiB, and per change.
const PAGE: u16 = 1_000;

/// In the order in which jobs usually advance, so that a job that does so meanwhile is still found.
const WAITING: [JobState; 4] =
    [JobState::WaitingExternal, JobState::Scheduled, JobState::Retryable, JobState::Available];

impl Extent<'_> {
    pub(in crate::client) fn has_content(&self) -> bool {
        self.content != ContentFilter::default()
    }
}

fn pages(state: JobState, jobs: JobFilter, content: ContentFilter) -> Pages {
    Pages::of(ListFilter { jobs, oldest_first: true, ..ListFilter::newest(state, PAGE) }, content)
}

impl Client {
    /// The queue's jobs that match and are not running or finished, by ascending id, with what `keep` takes from each.
    /// Jobs that are enqueued meanwhile are left out.
    pub(in crate::client) async fn waiting_jobs<T>(
        &self,
        queue: &QueueName,
        content: &ContentFilter,
        keep: impl Fn(&JobRow) -> T,
    ) -> Result<BTreeMap<JobId, T>, Error> {
        let jobs = self.jobs_until_now(JobFilter::of_queue(queue.clone())).await?;
        let mut found = BTreeMap::new();
        for state in WAITING {
            let mut pages = pages(state, jobs.clone(), content.clone());
            while let Some(page) = pages.next_rows(self).await? {
                for listed in page {
                    match listed {
                        Ok(row) => drop(found.insert(row.job, keep(&row))),
                        Err(bad) => tracing::warn!(job = bad.job.0, "an unreadable job is skipped"),
                    }
                }
            }
        }
        Ok(found)
    }

    /// The lowest `limit` ids of the failed or cancelled jobs that match and are wanted.
    pub(super) async fn ended_jobs(
        &self,
        filter: TerminalFilter,
        content: ContentFilter,
        limit: u64,
        is_wanted: fn(&JobRow) -> bool,
    ) -> Result<Vec<JobId>, Error> {
        let limit = usize::try_from(rows(limit)?).unwrap_or(usize::MAX);
        let mut pages = match self.until_now(filter).await? {
            TerminalFilter::Failed(jobs) => pages(JobState::Failed, jobs, content),
            TerminalFilter::Cancelled(jobs) => pages(JobState::Cancelled, jobs, content),
            TerminalFilter::Jobs(_) => {
                let why = "jobs that are selected by id cannot also be selected by their content";
                return Err(UserError::Unsupported { why }.into());
            }
        };
        let mut jobs = Vec::new();
        while jobs.len() < limit
            && let Some(page) = pages.next_rows(self).await?
        {
            jobs.extend(page.iter().filter(|job| job.as_ref().map_or(true, is_wanted)).map(id_of));
        }
        jobs.truncate(limit);
        Ok(jobs)
    }

    /// Like `ended_jobs`, for failed jobs that are not dead letters yet.
    pub(super) async fn failed_in_ring(
        &self,
        filter: JobFilter,
        content: ContentFilter,
        limit: u64,
    ) -> Result<Vec<JobId>, Error> {
        let filter = TerminalFilter::Failed(filter);
        self.ended_jobs(filter, content, limit, |row| !row.is_kept_apart).await
    }

    pub(super) async fn retry_matching(
        &self,
        filter: TerminalFilter,
        Extent { content, limit, mut on_progress }: Extent<'_>,
    ) -> Result<RetryFailedOutcome, Error> {
        let mut all = RetryFailedOutcome::default();
        for page in self.ended_jobs(filter, content, limit, |_| true).await?.chunks(PAGE.into()) {
            let scan = RetryFailed::new(TerminalFilter::Jobs(page.to_vec()), i64::MAX)?;
            let done = self.run_retry(scan, &mut |_| ()).await?;
            all.retried.extend(done.retried);
            all.conflicts.extend(done.conflicts);
            all.replayed.extend(done.replayed);
            all.lost += done.lost;
            all.matched += page.len() as i64;
            on_progress(all.matched.unsigned_abs());
        }
        Ok(all)
    }

    pub(super) async fn discard_matching(
        &self,
        filter: TerminalFilter,
        Extent { content, limit, mut on_progress }: Extent<'_>,
    ) -> Result<DiscardOutcome, Error> {
        let scan =
            |jobs: &[JobId]| DiscardFailed::new(TerminalFilter::Jobs(jobs.to_vec()), i64::MAX);
        let mut all = scan(&[])?.outcome();
        for page in self.ended_jobs(filter, content, limit, |_| true).await?.chunks(PAGE.into()) {
            all.discarded.extend(self.run_discard(scan(page)?, &mut |_| ()).await?.discarded);
            all.matched += page.len() as i64;
            on_progress(all.matched.unsigned_abs());
        }
        Ok(all)
    }

    pub(in crate::client) async fn dead_letter_matching(
        &self,
        filter: JobFilter,
        Extent { content, limit, mut on_progress }: Extent<'_>,
    ) -> Result<DeadLetterOutcome, Error> {
        let mut all = DeadLetterOutcome::default();
        for page in self.failed_in_ring(filter, content, limit).await?.chunks(PAGE.into()) {
            all.moved.extend(self.dead_letter(page).await?.moved);
            all.matched += page.len() as i64;
            on_progress(all.matched.unsigned_abs());
        }
        Ok(all)
    }
}
