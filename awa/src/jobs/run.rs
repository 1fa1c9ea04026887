//! Runs or plans an action: selects its jobs, changes them page by page, and records each effect.

use std::collections::BTreeMap;

use awa_driver::core::ask::{MatchFailed, SearchJobs};
use awa_driver::core::internal::{Effect, Note};
use awa_driver::core::{Field, JobId, JobRow, JobState, ListFilter, UserError, in_range};
use awa_driver::{BoxFuture, Error};

use super::action::{Action, Verb};
use super::bulk::Outcomes;
use super::scope::{PAGE, Scope};
use super::{ActionReport, Selection};
use crate::client::Client;

/// The most jobs in one statement that returns their rows, with errors of up to 8 KiB.
pub(super) const ROWS: usize = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Plan,
    Report,
    /// For a `Bulk`: keeps every outcome, and reads no related jobs.
    Collect,
}

pub(super) struct Run<'a> {
    pub(super) client: &'a Client,
    pub(super) action: Action<'a>,
    pub(super) mode: Mode,
    pub(super) scope: Scope,
    pub(super) report: ActionReport,
    pub(super) outcomes: Outcomes,
}

impl<'a> Run<'a> {
    pub(super) async fn start(action: Action<'a>, mode: Mode) -> Result<Self, Error> {
        let (client, mut selection) = (action.jobs.client, action.jobs.selection.clone());
        in_range(Field::Limit, i64::from(action.limit != Some(0)), 1, i64::MAX)?;
        if let Some(word) = &selection.content.word {
            return Err(UserError::UnknownTerm { term: word.text().into() }.into());
        }
        let (states, why) = action.verb.states();
        if !selection.states.iter().all(|state| states.contains(state)) {
            return Err(UserError::Unsupported { why }.into());
        }
        if selection.ids.is_none() {
            let now = client.database_time().await?;
            // A later cutoff would not protect a job that is retried and fails again during the action.
            let cutoff = selection.until.map_or(now, |until| until.resolve(now).min(now));
            selection = selection.at(now).until(cutoff);
        }
        let mut scope = Scope::of(client, &selection).await?;
        // Most cancellations are deliberate, so cancelled jobs must be asked for.
        scope.states.retain(|state| {
            states.contains(state)
                && (*state != JobState::Cancelled || selection.states.contains(state))
        });
        let (verb, is_plan) = (action.verb.clone(), mode == Mode::Plan);
        let (matched, effects, pruned_failed, pauses, gaps) = Default::default();
        let report = ActionReport {
            verb,
            is_plan,
            selection,
            matched,
            effects,
            pruned_failed,
            pauses,
            gaps,
        };
        Ok(Self { client, action, mode, scope, report, outcomes: Outcomes::default() })
    }

    pub(super) fn finish(mut self) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async {
            self.note_pauses().await?;
            match self.action.verb.clone() {
                Verb::Retry | Verb::RetryDownstream => self.retry().await?,
                Verb::Discard => self.discard().await?,
                Verb::DeadLetter => self.dead_letter().await?,
                Verb::Cancel(grace) => self.cancel(grace).await?,
                Verb::Reschedule(run_at) => self.reschedule(run_at).await?,
                Verb::Move(queue, priority) => self.move_to(queue.as_deref(), priority).await?,
            }
            if self.mode != Mode::Plan {
                self.client.await_standby_unless(self.report.changed() > 0).await?;
            }
            Ok(self)
        })
    }

    pub(super) fn limit(&self) -> usize {
        self.action.limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
    }

    /// The ascending ids of the jobs to change.
    pub(super) async fn select(&mut self) -> Result<Vec<JobId>, Error> {
        let mut ids = self.scope.named.clone();
        for state in self.scope.states.clone() {
            let (mut cursor, before) = (self.scope.cursor(state), ids.len());
            while ids.len() - before < self.limit()
                && let Some(page) = cursor.next(self.client).await?
            {
                ids.extend(if self.action.verb == Verb::DeadLetter {
                    self.in_ring(page).await?
                } else if self.action.verb == Verb::RetryDownstream {
                    // These stay failed, so they would use up the limit of every later retry.
                    self.note_given_up(Effect::GivenUp, page).await?
                } else {
                    page
                });
                (self.action.on_progress)(ids.len() as u64, None);
            }
        }
        ids.sort_unstable();
        ids.dedup();
        ids.truncate(self.limit());
        self.report.matched = ids.len() as u64 + self.report.count(Effect::GivenUp);
        Ok(ids)
    }

    /// The failed jobs among these that are not dead letters yet.
    pub(super) async fn in_ring(&mut self, jobs: Vec<JobId>) -> Result<Vec<JobId>, Error> {
        let step = MatchFailed {
            jobs: Some(jobs),
            filter: self.scope.jobs.clone(),
            after: None,
            limit: i64::MAX,
        };
        Ok(self.client.run_settled(step).await?.iter().map(|row| row.job).collect())
    }

    /// The rows of those of these ascending jobs that the action still applies to. It notes the others as skipped.
    pub(super) async fn current(&mut self, jobs: &[JobId]) -> Result<Vec<JobRow>, Error> {
        let (Some(first), Some(last)) = (jobs.first(), jobs.last()) else { return Ok(Vec::new()) };
        let mut rows = BTreeMap::new();
        if self.scope.is_by_id() {
            for job in jobs {
                rows.extend(
                    self.client
                        .load(*job)
                        .await?
                        .map(|row| (*job, JobRow { args: None, payload: None, ..row })),
                );
            }
        }
        for state in self.scope.states.clone() {
            let (after, short_of) = (Some(JobId(last.0 + 1)), Some(JobId(first.0 - 1)));
            let (filter, content) = self.scope.filters(ListFilter {
                after,
                short_of,
                ..ListFilter::newest(state, PAGE as u16)
            });
            let page = self.client.run_settled(SearchJobs { filter, content }).await?;
            rows.extend(page.into_iter().flatten().map(|job| (job.row.job, job.row)));
        }
        rows.retain(|job, row| {
            jobs.binary_search(job).is_ok() && self.action.verb.states().0.contains(&row.state)
        });
        self.skip(Vec::from_iter(jobs.iter().copied().filter(|job| !rows.contains_key(job))))
            .await?;
        Ok(rows.into_values().collect())
    }

    pub(super) fn note(&mut self, note: Note) {
        (self.action.on_note)(&note);
        if self.mode == Mode::Collect && note.effect == Effect::Changed {
            self.outcomes.changed.push(note.job);
        }
        self.report.add(note.effect, 1, Some(note));
    }

    pub(super) fn mark(&mut self, effect: Effect, job: JobId) {
        self.note(Note::new(effect, job, None, None));
    }

    pub(super) fn mark_wrong_state(&mut self, job: JobId, state: &str) {
        self.note(Note::new(Effect::WrongState, job, None, Some(state.into())));
    }

    /// Notes why these jobs are not changed. One that met the conditions has changed since.
    pub(super) async fn skip(&mut self, jobs: Vec<JobId>) -> Result<(), Error> {
        if !self.scope.is_by_id() {
            jobs.into_iter().for_each(|job| self.mark(Effect::Raced, job));
            return Ok(());
        }
        let stored = self.client.describe(jobs.iter().copied()).await?;
        for job in jobs {
            match stored.get(&job) {
                Some(found) => self.mark_wrong_state(job, found.state.as_str()),
                None => self.mark(Effect::NotFound, job),
            }
        }
        Ok(())
    }

    /// Notes which jobs of a page are changed, and the others as skipped.
    pub(super) async fn settle(
        &mut self,
        page: &[JobId],
        mut changed: Vec<JobId>,
    ) -> Result<(), Error> {
        changed.sort_unstable();
        let (changed, left): (Vec<_>, _) =
            page.iter().partition(|job| changed.binary_search(job).is_ok());
        changed.into_iter().for_each(|job| self.mark(Effect::Changed, job));
        self.skip(left).await?;
        self.show_progress();
        Ok(())
    }

    /// For reads that follow the changes. Those are committed, so an error must not cost the caller their report.
    pub(super) fn unless_committed(&mut self, read: Result<(), Error>) -> Result<(), Error> {
        match read {
            Err(error) if self.mode != Mode::Plan => {
                self.note_gap("the related jobs", &error);
                Ok(())
            }
            read => read,
        }
    }

    /// Reports that an advisory read failed. It may fail again on each page.
    pub(super) fn note_gap(&mut self, what: &str, error: &Error) {
        let gap = format!("This report is incomplete, because {what} could not be checked");
        if !self.report.gaps.iter().any(|known| known.starts_with(&gap)) {
            self.report.gaps.push(format!("{gap}: {error:#}"));
        }
    }

    pub(super) fn processed(&self) -> u64 {
        let skips = self.report.effects().filter(|effect| effect.is_skip());
        self.report.changed() + skips.map(|effect| self.report.count(effect)).sum::<u64>()
    }

    pub(super) fn show_progress(&mut self) {
        let processed = self.processed();
        (self.action.on_progress)(processed, Some(self.report.matched));
    }

    pub(super) async fn note_pauses(&mut self) -> Result<(), Error> {
        let target = match &self.action.verb {
            _ if self.mode == Mode::Collect => return Ok(()),
            Verb::Discard | Verb::DeadLetter | Verb::Cancel(_) => return Ok(()),
            Verb::Move(Some(queue), _) => Some(queue.clone()),
            Verb::Retry | Verb::RetryDownstream | Verb::Reschedule(_) | Verb::Move(None, _) => {
                self.report.selection.queue.clone()
            }
        };
        for pause in self.client.pauses().await? {
            let applies = match (&pause.queue, &target) {
                (None, _) => true,
                (Some(_), Some(target)) => pause.covers(target),
                (Some(queue), None) => self.has_job_in(queue.as_str()).await?,
            };
            self.report.pauses.extend(applies.then_some(pause));
        }
        Ok(())
    }

    /// Of a long list of ids, it checks only the first.
    async fn has_job_in(&mut self, queue: &str) -> Result<bool, Error> {
        let (selection, limit) = if self.scope.is_by_id() {
            (Selection::ids(self.scope.named.iter().copied().take(50)), 50)
        } else {
            (
                Selection { states: self.scope.states.clone(), ..self.report.selection.clone() }
                    .queue(queue),
                1,
            )
        };
        let listed = self.client.jobs(selection).list(limit).await?;
        Ok(listed.iter().flatten().any(|job| job.row.queue == queue))
    }
}
