//! The record that somebody has chosen to cancel a job.

use std::collections::BTreeSet;

use awa_core::promise::{PromiseKind, PromiseOutcome};
use awa_core::{Asked, JobId, Reply};

use crate::lock::{Key, SessionId};
use crate::rows::PromiseRow;
use crate::table::View;
use crate::{Done, World};

impl World {
    /// The registration of a tracked job or a batch that is unfinished or cancelled.
    fn cancellable(&self, view: &View, job: JobId) -> Option<PromiseRow> {
        self.promise(view, job, "").filter(|PromiseRow { promise, .. }| {
            promise.handle.is_some()
                && matches!(promise.outcome, None | Some(PromiseOutcome::Cancelled))
        })
    }

    fn unmarked(&self, s: SessionId, jobs: &[JobId]) -> Vec<PromiseRow> {
        let view = self.view(s);
        let jobs = BTreeSet::from_iter(jobs.iter().copied());
        let mut rows =
            Vec::from_iter(jobs.into_iter().filter_map(|job| self.cancellable(&view, job)));
        rows.retain(|row| row.promise.kind == PromiseKind::Job && !row.is_deliberate);
        rows
    }

    pub(crate) fn find_unmarked(&self, s: SessionId, jobs: &[JobId]) -> Reply {
        Reply::JobsFound(self.unmarked(s, jobs).iter().map(|row| row.promise.job).collect())
    }

    pub(crate) fn mark_deliberate(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        let rows = self.unmarked(s, jobs);
        for row in &rows {
            self.lock(s, Key::Promise(row.promise.job, String::new()))?;
        }
        for row in rows {
            self.put_promise(s, PromiseRow { is_deliberate: true, ..row });
        }
        Ok(Reply::Executed)
    }

    /// The latest pending request of a caller to cancel or retry the job overrides the record.
    pub(super) fn is_deliberate(&self, view: &View, job: JobId) -> bool {
        let Some(row) = self.cancellable(view, job) else { return false };
        let requests = self.tables.requests.seen(view).filter(|request| request.job == job);
        let deciding = requests.filter(|it| it.is_deliberate.unwrap_or(it.asked == Asked::Retry));
        deciding.max_by_key(|it| it.id).map_or(row.is_deliberate, |last| last.asked != Asked::Retry)
    }

    pub(crate) fn find_deliberate(&mut self, s: SessionId, jobs: &[JobId]) -> Done<Reply> {
        let view = self.view(s);
        let mut jobs = BTreeSet::from_iter(jobs.iter().copied());
        jobs.retain(|job| self.promise(&view, *job, "").is_some());
        for job in &jobs {
            self.lock(s, Key::Promise(*job, String::new()))?;
        }
        jobs.retain(|job| self.is_deliberate(&view, *job));
        Ok(Reply::JobsFound(jobs.into_iter().collect()))
    }
}
