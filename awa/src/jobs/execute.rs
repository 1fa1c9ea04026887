//! The loop of every action: select, survey a page, decide, send, report.

use std::collections::BTreeMap;
use std::sync::Arc;

use awa_driver::core::action::{
    self, Change, Effect, IdSet, Note, Reader, Request, Seen, Sent, Tally, Verb,
};
use awa_driver::core::ask::{ReadLastId, ReadPrunedFailed, SearchJobs, SurveyJobs};
use awa_driver::core::{ContentFilter, Instant, JobId, Pause, Ring};
use awa_driver::{BoxFuture, Error};

use super::action::{Previewed, rerun_token};
use super::cursor::{Cursor, Source};
use super::find::history_since;
use super::reads::Reads;
use super::scope::Scope;
use super::send::send;
use super::{Action, ActionReport, only, paused_groups};

/// What becomes of a page's changes: the only difference between a preview and an action.
type Sink = for<'a> fn(&'a mut Reads<'_>, &'a [Change]) -> BoxFuture<'a, Result<Sent, Error>>;

// With `#[inline]`, the planner is compiled only for programs that use actions.
#[inline]
pub(super) fn preview(action: Action<'_>) -> BoxFuture<'_, Result<ActionReport, Error>> {
    Box::pin(async {
        let client = action.jobs.client;
        let mut run = Execution::start(action).await?;
        let now = client.database_time().await?;
        run.pages(|_, _| Box::pin(async { Ok(Sent::default()) })).await?;
        run.conclude().await?;
        let mut jobs = Vec::new();
        for (&job, &state) in run.tally.first_jobs() {
            let search = SearchJobs {
                filter: only(job, state),
                also: Vec::new(),
                content: ContentFilter::default(),
            };
            jobs.extend(client.run_settled(search).await?.into_iter().flatten());
        }
        if let Verb::Rerun(token @ None) = &mut run.request.verb {
            *token = Some(rerun_token(&format!("plan {} at {}", client.seed(), now.unix_us())));
        }
        let plan = run.report();
        Ok(ActionReport {
            is_plan: true,
            jobs,
            previewed: Previewed { at: Some(now), ..plan.previewed },
            ..plan
        })
    })
}

#[inline]
pub(super) fn perform(action: Action<'_>) -> BoxFuture<'_, Result<ActionReport, Error>> {
    Box::pin(async {
        let mut run = Execution::start(action).await?;
        run.pages(send).await?;
        run.db.client.await_standby_unless(!run.seen.changed().is_empty()).await?;
        // The changes are committed, so an error must not cost the caller their report.
        if let Err(error) = run.conclude().await {
            run.db.note_gap("the related jobs", &error);
        }
        Ok(run.report())
    })
}

struct Execution<'a> {
    action: Action<'a>,
    request: Request,
    scope: Scope,
    db: Reads<'a>,
    seen: Seen,
    tally: Tally,
    pauses: Vec<Pause>,
    escaped_pauses: Vec<Pause>,
    pruned_failed: Option<i64>,
    retained_since: Option<Instant>,
    settings_left: Vec<String>,
}

impl<'a> Execution<'a> {
    async fn start(mut action: Action<'a>) -> Result<Self, Error> {
        let (request, scope) = action.request().await?;
        Ok(Self {
            db: Reads { page_size: action.page_size, ..Reads::new(action.jobs.client) },
            action,
            request,
            scope,
            seen: Seen::default(),
            settings_left: Vec::new(),
            tally: Tally::default(),
            pauses: Vec::new(),
            escaped_pauses: Vec::new(),
            pruned_failed: None,
            retained_since: None,
        })
    }

    async fn pages(&mut self, sink: Sink) -> Result<(), Error> {
        let mut jobs = self.select().await?;
        if let Verb::Move { queue: Some(target), .. } = &self.request.verb {
            match paused_groups::check(self.db.client, &jobs, target).await {
                // A role that is older than limits may still move named jobs.
                checked if self.request.is_by_id => self.db.optional("paused groups", checked)?,
                checked => checked?,
            }
        }
        let last_id =
            if self.may_miss_jobs() { Some(self.db.read(ReadLastId).await?) } else { None };
        loop {
            action::begin(&mut self.db, &self.request, &mut self.seen, jobs).await?;
            while let Some(facts) =
                action::survey(&mut self.db, &self.request, &mut self.seen).await?
            {
                let plan = action::decide(&self.request, &facts, &mut self.seen);
                let sent = sink(&mut self.db, &plan.changes).await?;
                let done = action::settle(plan, sent, &mut self.seen);

                done.jobs.into_iter().for_each(|job| self.tally.add_job(job));
                for note in done.notes {
                    (self.action.on_note)(&note);
                    self.tally.add_note(note);
                }
                let (processed, total) = self.seen.progress();
                (self.action.on_progress)(processed, Some(total));
            }
            let Some(last_id) = last_id else { return Ok(()) };
            // Under a test's stopped clock, the cutoff alone would let in the hooks of the jobs that were just cancelled.
            jobs = self.select().await?.iter().filter(|job| *job <= last_id).collect();
            if jobs.is_empty() {
                return Ok(());
            }
        }
    }

    /// A pruned job that is revived can slip between two scans, so an erasure scans until it finds no more. If jobs' state,
    /// error or reason selects them, another scan would find jobs that did not match at first.
    fn may_miss_jobs(&self) -> bool {
        let selection = &self.action.jobs.selection;
        matches!(self.request.verb, Verb::Erase { .. })
            && !self.request.is_by_id
            && selection.states.is_empty()
            && selection.error.is_none()
            && selection.cause.is_none()
            && selection.content.reason.is_none()
            && selection.content.try_error.is_none()
            && selection.content.own_error.is_none()
    }

    /// The matching jobs that are not selected yet, up to the limit.
    async fn select(&mut self) -> Result<IdSet, Error> {
        let limit = self.action.limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX);
        let limit = limit - self.seen.selected().len();
        let mut jobs = IdSet::default();
        for page in self.scope.named.clone().chunks(self.request.page_size) {
            jobs.extend(self.admit(page.to_vec()).await?);
        }
        // Other actions take the lowest ids of all states.
        let is_by_state = matches!(self.request.verb, Verb::Cancel { .. });
        if is_by_state && jobs.len() > limit {
            return Ok(self.sorted_by_state(jobs).await?.into_iter().take(limit).collect());
        }
        for mut cursor in self.cursors().await? {
            let end = if is_by_state { limit } else { limit.saturating_add(jobs.len()) };
            while jobs.len() < end
                && let Some(mut page) = cursor.next(self.db.client).await?
            {
                page.retain(|job| !jobs.contains(*job));
                if cursor.states.iter().all(|state| state.is_terminal()) {
                    self.seen.note_finished(&page);
                }
                jobs.extend(self.admit(page).await?.into_iter().take(end - jobs.len()));
                if self.seen.selected().is_empty() {
                    (self.action.on_progress)(jobs.len() as u64, None);
                }
            }
        }
        Ok(jobs.iter().take(limit).collect())
    }

    /// The scans of the selected states. A cancellation with a limit first takes the states one by one. An erasure finally
    /// searches the pruned jobs, in that order because a prune moves jobs there.
    async fn cursors(&mut self) -> Result<Vec<Cursor>, Error> {
        let among = Vec::from_iter(self.allowed());
        let mut cursors = Vec::new();
        if matches!(self.request.verb, Verb::Cancel { .. }) && self.action.limit.is_some() {
            let states = self.scope.states.iter();
            cursors.extend(states.map(|it| self.scope.cursor(&[*it], Source::Stored, &among)));
        }
        cursors.extend(self.scope.cursors(self.db.client, &among).await?);
        if matches!(self.request.verb, Verb::Erase { .. }) {
            let kept = self.scope.states.iter().filter(|state| state.is_terminal());
            cursors.extend(kept.map(|it| self.scope.cursor(&[*it], Source::Pruned, &among)));
        }
        Ok(cursors)
    }

    /// Named jobs in the order in which scans would find them, followed by those that the action does not apply to.
    async fn sorted_by_state(&mut self, jobs: IdSet) -> Result<Vec<JobId>, Error> {
        let states = self.request.verb.states();
        let mut jobs = Vec::from_iter(jobs.iter());
        let mut ranks = BTreeMap::new();
        for page in jobs.chunks(self.request.page_size) {
            for row in self.db.read(SurveyJobs { jobs: page.to_vec() }).await? {
                ranks.insert(row.job, states.iter().position(|state| *state == row.state));
            }
        }
        jobs.sort_by_key(|job| ranks.get(job).copied().flatten().unwrap_or(states.len()));
        Ok(jobs)
    }

    /// The sets that every selected job must be in.
    fn allowed(&self) -> impl Iterator<Item = &IdSet> {
        let previewed = self.action.confirms.as_ref().map(|plan| &*plan.matched);
        self.action.among.as_deref().into_iter().chain(previewed)
    }

    async fn admit(&mut self, mut jobs: Vec<JobId>) -> Result<Vec<JobId>, Error> {
        for allowed in self.allowed() {
            jobs.retain(|job| allowed.contains(*job));
        }
        jobs.retain(|job| !self.seen.selected().contains(*job));
        action::admit(&mut self.db, &self.request, &mut self.seen, jobs).await
    }

    async fn conclude(&mut self) -> Result<(), Error> {
        let on_note = &mut |note: Note| {
            (self.action.on_note)(&note);
            self.tally.add_note(note);
        };
        action::conclude(&mut self.db, &self.request, &mut self.seen, on_note).await?;
        if let (Verb::Retry(_), Some(queue)) = (&self.request.verb, self.scope.jobs.queue.clone()) {
            self.pruned_failed = self.db.read(ReadPrunedFailed { queue }).await?;
        }
        if let Some(count @ ..0) = self.pruned_failed {
            tracing::error!(
                count,
                "the count of pruned failed jobs is negative; it was modified outside Awa and is unreliable"
            );
        }
        if let Verb::Rerun(_) = self.request.verb {
            self.retained_since = Some(history_since(&self.db.client.ring(Ring::Queue).await?));
        }
        if let Verb::Erase { .. } = self.request.verb {
            let selection = &self.action.jobs.selection;
            let left = super::settings::left_by(self.db.client, selection, self.seen.changed());
            self.settings_left = left.await?;
            self.note_unsearched_jobs().await?;
            self.note_undecided_jobs().await?;
        }
        let queues = match &self.request.verb {
            _ if !self.request.wants_advice => return Ok(()),
            Verb::Discard | Verb::DeadLetter | Verb::Cancel { .. } | Verb::Erase { .. } => {
                return Ok(());
            }
            Verb::Move { queue: Some(queue), .. } => vec![queue.clone()],
            Verb::Retry(_)
            | Verb::Rerun(_)
            | Verb::Reschedule(_)
            | Verb::Move { queue: None, .. } => self
                .tally
                .counts()
                .map(|count| count.queue)
                .chain(self.request.queue.clone())
                .collect(),
        };
        self.pauses = pauses_of(&self.db, &queues).await?;
        if matches!(self.request.verb, Verb::Move { queue: Some(_), .. }) && self.pauses.is_empty()
        {
            let sources = Vec::from_iter(self.tally.counts().map(|count| count.queue));
            self.escaped_pauses = pauses_of(&self.db, &sources).await?;
        }
        Ok(())
    }

    /// Reports that an erasure may have missed pruned jobs, if some match those of its conditions that they can.
    async fn note_unsearched_jobs(&mut self) -> Result<(), Error> {
        let Some(scope) = self.scope.without_lost_conditions() else { return Ok(()) };
        for state in scope.states.iter().filter(|state| state.is_terminal()) {
            let page = scope.cursor(&[*state], Source::Pruned, &[]).next(self.db.client).await?;
            if page.is_some_and(|jobs| !jobs.is_empty()) {
                let why =
                    "they have no key, group or error left, so select by an argument or a tag";
                self.db.note_gap("the results and steps of pruned jobs", &why);
            }
        }
        Ok(())
    }

    /// Names the pruned jobs that an erasure can neither match nor rule out.
    async fn note_undecided_jobs(&mut self) -> Result<(), Error> {
        let scope = self.scope.without_lost_conditions().unwrap_or_else(|| self.scope.clone());
        let mut jobs = IdSet::default();
        for state in scope.states.iter().filter(|state| state.is_terminal()) {
            let mut cursor = scope.cursor(&[*state], Source::Undecided, &[]);
            while let Some(page) = cursor.next(self.db.client).await? {
                jobs.extend(page);
            }
        }
        for job in jobs.iter().filter(|job| !self.seen.selected().contains(*job)) {
            let note = Note::of(Effect::Undecided, job);
            (self.action.on_note)(&note);
            self.tally.add_note(note);
        }
        Ok(())
    }

    fn report(self) -> ActionReport {
        ActionReport {
            previewed: Previewed {
                matched: Arc::new(self.seen.matched()),
                changed: Arc::new(self.seen.changed().clone()),
                digest: self.request.digest,
                at: None,
                losing_order: Arc::new(self.seen.losing_order().clone()),
                withdrawn: Arc::new(self.seen.withdrawn().clone()),
                coverage: self.request.coverage,
            },
            pruned_failed: self.pruned_failed,
            retained_since: self.retained_since,
            pauses: self.pauses,
            escaped_pauses: self.escaped_pauses,
            gaps: self.db.gaps,
            settings_left: self.settings_left,
            ..ActionReport::new(self.request.verb, self.action.jobs.selection, self.tally)
        }
    }
}

async fn pauses_of(db: &Reads<'_>, queues: &[String]) -> Result<Vec<Pause>, Error> {
    let mut pauses = db.client.pauses().await?;
    pauses.retain(|pause| pause.queue.is_none() || queues.iter().any(|queue| pause.covers(queue)));
    Ok(pauses)
}
