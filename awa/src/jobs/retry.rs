//! The actions on failed and cancelled jobs.

use std::collections::BTreeSet;

use awa_driver::Error;
use awa_driver::core::ask::{MatchEnded, ReadNeeds, ReadPrunedFailed, ReadRetryKeys};
use awa_driver::core::internal::{Effect, Note};
use awa_driver::core::ops::{
    DiscardFailed, FindDownstream, KeyConflict, RetryFailed, RetryFailedOutcome,
};
use awa_driver::core::{JobId, KeyHolder, RetakenKey, TerminalRef};
use awa_driver::tokio_postgres::error::SqlState;

use super::action::Verb;
use super::id_set::IdSet;
use super::run::{Mode, Run};
use super::scope::{PAGE, has_code};
use super::{ActionReport, Selection};
use crate::client::Client;
use crate::{PromiseKind, Rewound};

/// The first eight bytes of the unique keys that a plan has given back to jobs.
type Keys = BTreeSet<u64>;

impl Client {
    /// Reports what still stands in the way of jobs that another call has retried, and which jobs it has left stranded.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn review_retry(&self, done: &RetryFailedOutcome) -> Result<ActionReport, Error> {
        self.review(done, &[]).await
    }

    /// The same for the [plan of a rewind](crate::workflow::Rewind::plan).
    #[doc(hidden)]
    pub async fn preview_rewind(&self, plan: &Rewound) -> Result<ActionReport, Error> {
        Ok(ActionReport { is_plan: true, ..self.review(&plan.retry, &plan.abandoned).await? })
    }

    async fn review(
        &self,
        done: &RetryFailedOutcome,
        abandoned: &[JobId],
    ) -> Result<ActionReport, Error> {
        let mut run =
            Run::start(self.jobs(Selection::ids(done.retried.clone())).retry(), Mode::Report)
                .await?;
        let (jobs, mut retried) = (run.select().await?, IdSet::default());
        run.note_retried(done, &jobs);
        retried.extend(jobs);
        run.note_pauses().await?;
        run.note_undone(&retried, abandoned).await?;
        Ok(run.report)
    }

    /// Those of these jobs that a retry or a discard by id would match, ascending.
    pub(super) async fn match_named(&self, jobs: &[JobId]) -> Result<Vec<JobId>, Error> {
        let rows = self.run_settled(MatchEnded { jobs: jobs.to_vec(), until: None }).await?;
        Ok(Vec::from_iter(self.stored_or_kept(jobs, &rows).await?))
    }

    /// Those of the jobs that have one of these rows, or a kept body.
    async fn stored_or_kept(
        &self,
        jobs: &[JobId],
        rows: &[TerminalRef],
    ) -> Result<BTreeSet<JobId>, Error> {
        let mut found = BTreeSet::from_iter(rows.iter().map(|row| row.job));
        let missing = Vec::from_iter(jobs.iter().copied().filter(|job| !found.contains(job)));
        if missing.is_empty() {
            return Ok(found);
        }
        let own = ReadNeeds { jobs: missing.clone(), on_them: false, limit: i64::MAX };
        let others = ReadNeeds { jobs: missing, on_them: true, limit: i64::MAX };
        let (own, others) = self.run_settled((own, others)).await?;
        let nodes = own.iter().map(|need| need.owner).chain(others.iter().map(|need| need.target));
        found.extend(nodes.filter(|job| job.is_stopped || job.is_kept).map(|job| job.id));
        Ok(found)
    }
}

impl Run<'_> {
    /// Jobs with dependencies come last in a downstream retry, so that one search covers them and all that they need.
    pub(super) async fn retry(&mut self) -> Result<(), Error> {
        let (selected, is_downstream) =
            (self.select().await?, self.action.verb == Verb::RetryDownstream);
        let (mut keys, mut roots, mut related) = (Keys::new(), Vec::new(), IdSet::default());
        let mut batches = BTreeSet::new();
        for page in selected.chunks(PAGE) {
            let linked = self.linked(page).await?;
            let (later, now): (Vec<JobId>, Vec<_>) =
                page.iter().partition(|job| is_downstream && linked.contains_key(job));
            batches.extend(later.iter().filter(|id| linked[id].kind == PromiseKind::Batch));
            roots.extend(later);
            let done = match self.mode {
                _ if now.is_empty() => continue,
                Mode::Plan => self.forecast(&now, &mut keys).await?,
                Mode::Report | Mode::Collect => {
                    self.client
                        .run_retry(
                            RetryFailed::selected(now.clone(), self.scope.jobs.until)?,
                            &mut |_| (),
                        )
                        .await?
                }
            };
            related.extend(done.retried.iter().copied().filter(|job| linked.contains_key(job)));
            self.note_retried(&done, &selected);
            self.skip_unretried(unhandled(now, &done), &done).await?;
        }
        if !roots.is_empty() {
            // A batch only stands for its members.
            self.report.matched -= batches.len() as u64;
            related.extend(self.retry_from(roots, &batches, &selected, &mut keys).await?);
        }
        let read = self.note_undone(&related, &[]).await.and(self.note_pruned().await);
        self.unless_committed(read)
    }

    async fn note_pruned(&mut self) -> Result<(), Error> {
        let Some(queue) = self.scope.jobs.queue.clone() else { return Ok(()) };
        self.report.pruned_failed = self.client.run_settled(ReadPrunedFailed { queue }).await?;
        if let Some(count @ ..0) = self.report.pruned_failed {
            tracing::error!(
                count,
                "the count of pruned failed jobs is negative; it was modified outside Awa and is unreliable"
            );
        }
        Ok(())
    }

    /// Returns the jobs that are retried.
    async fn retry_from(
        &mut self,
        mut roots: Vec<JobId>,
        batches: &BTreeSet<JobId>,
        selected: &[JobId],
        keys: &mut Keys,
    ) -> Result<Vec<JobId>, Error> {
        let (search, named) = if self.scope.is_by_id() {
            (FindDownstream::new(roots.clone()), &roots[..])
        } else {
            (FindDownstream::matched(self.ended(&roots).await?), &[][..])
        };
        let done = if self.mode == Mode::Plan {
            let found = self.client.run_settled(search).await?;
            self.forecast(&found, keys).await?
        } else {
            self.client.retry_found(search, named).await?
        };
        self.note_retried(&done, selected);
        roots.retain(|root| !batches.contains(root));
        self.skip_unretried(unhandled(roots, &done), &done).await.map(|()| done.retried)
    }

    fn note_retried(&mut self, done: &RetryFailedOutcome, selected: &[JobId]) {
        let is_selected = |job| selected.binary_search(&job).is_ok();
        for &job in &done.retried {
            self.mark(if is_selected(job) { Effect::Changed } else { Effect::Revived }, job);
        }
        for &KeyConflict { job, holder } in &done.conflicts {
            // A downstream job that is skipped counts as matched, so that the numbers add up.
            self.report.matched += u64::from(!is_selected(job));
            self.note(Note::new(Effect::KeyHeld, job, holder, None));
        }
        for failure in &done.replayed {
            self.note(Note::new(Effect::Replays, failure.job, None, Some(failure.step.clone())));
        }
        if self.mode == Mode::Collect {
            self.outcomes.retry.conflicts.extend_from_slice(&done.conflicts);
            self.outcomes.retry.replayed.extend_from_slice(&done.replayed);
        }
    }

    /// A retry only counts the jobs whose args are `lost`. They are those that are still stored.
    async fn skip_unretried(
        &mut self,
        mut jobs: Vec<JobId>,
        done: &RetryFailedOutcome,
    ) -> Result<(), Error> {
        if let lost @ 1.. = done.lost {
            let stored = self.ended(&jobs).await?;
            jobs.retain(|job| stored.binary_search(job).is_err());
            let downstream = lost.unsigned_abs().saturating_sub(stored.len() as u64);
            stored.into_iter().for_each(|job| self.mark(Effect::ArgsMissing, job));
            self.report.add(Effect::ArgsMissing, downstream, None);
            self.report.matched += downstream;
        }
        self.settle(&jobs, Vec::new()).await
    }

    /// Those of these jobs that had failed or were cancelled by the cutoff, ascending.
    async fn ended(&mut self, jobs: &[JobId]) -> Result<Vec<JobId>, Error> {
        let rows = self
            .client
            .run_settled(MatchEnded { jobs: jobs.to_vec(), until: self.scope.jobs.until })
            .await?;
        Ok(Vec::from_iter(BTreeSet::from_iter(rows.iter().map(|row| row.job))))
    }

    /// What a retry of these jobs would return.
    async fn forecast(
        &mut self,
        jobs: &[JobId],
        keys: &mut Keys,
    ) -> Result<RetryFailedOutcome, Error> {
        let mut all = RetryFailedOutcome::default();
        for page in jobs.chunks(PAGE) {
            let rows =
                self.client.run_settled(MatchEnded { jobs: page.to_vec(), until: None }).await?;
            let mut retried = self.client.stored_or_kept(page, &rows).await?;
            for RetakenKey { job, key, holder } in self.keys_of(rows).await? {
                let holder = match holder {
                    KeyHolder::Nobody
                        if keys.insert(u64::from_le_bytes(std::array::from_fn(|at| key.0[at]))) =>
                    {
                        continue;
                    }
                    KeyHolder::Nobody | KeyHolder::Undecided => None,
                    KeyHolder::Job(holder) => Some(holder),
                };
                retried.remove(&job);
                all.conflicts.push(KeyConflict { job, holder });
            }
            all.retried.extend(retried);
        }
        all.replayed = self.client.stored_failures(&all.retried).await?;
        Ok(all)
    }

    /// A role with nothing but `SELECT` can still count what a retry would take.
    async fn keys_of(&mut self, rows: Vec<TerminalRef>) -> Result<Vec<RetakenKey>, Error> {
        match self.client.run_settled(ReadRetryKeys { rows }).await {
            Err(error) if has_code(&error, &SqlState::INSUFFICIENT_PRIVILEGE) => {
                self.note_gap("unique keys", &error);
                Ok(Vec::new())
            }
            read => read,
        }
    }

    pub(super) async fn discard(&mut self) -> Result<(), Error> {
        let selected = self.select().await?;
        let mut stranded = IdSet::default();
        for page in selected.chunks(PAGE) {
            self.note_stranded(
                page.to_vec(),
                |job| selected.binary_search(&job).is_ok(),
                &mut stranded,
            )
            .await?;
            let discarded = match self.mode {
                Mode::Plan if self.scope.is_by_id() => self.client.match_named(page).await?,
                Mode::Plan => self.ended(page).await?,
                Mode::Report | Mode::Collect => {
                    let scan = DiscardFailed::selected(page.to_vec(), self.scope.jobs.until)?;
                    self.client.run_discard(scan, &mut |_| ()).await?.discarded
                }
            };
            self.settle(page, discarded).await?;
        }
        Ok(())
    }

    pub(super) async fn dead_letter(&mut self) -> Result<(), Error> {
        for page in self.select().await?.chunks(PAGE) {
            let mut moved = self.in_ring(page.to_vec()).await?;
            if self.mode != Mode::Plan {
                moved = self.client.dead_letter(&moved).await?.moved;
            }
            self.settle(page, moved).await?;
        }
        Ok(())
    }
}

/// Those of the jobs that a retry has neither retried nor reported as conflicts.
fn unhandled(mut jobs: Vec<JobId>, done: &RetryFailedOutcome) -> Vec<JobId> {
    let mut handled = IdSet::default();
    handled.extend(done.retried.iter().copied().chain(done.conflicts.iter().map(|of| of.job)));
    jobs.retain(|job| !handled.contains(*job));
    jobs
}
