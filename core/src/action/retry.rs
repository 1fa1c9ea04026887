//! Decides retries.

pub(super) mod abandoned;
mod doomed;
pub(crate) mod downstream;
pub(crate) mod journal;
pub(super) mod leftovers;
mod remains;
pub(crate) mod requested;
mod rewind;
pub(crate) mod together;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;
use core::{array, mem};

use self::abandoned::{Children, find_children};
use self::doomed::Expected;
use self::downstream::{Found, Hooks, Roots};
use self::journal::Rule;
use self::leftovers::Rewinds;
use self::rewind::{Edits, Forecast};
use super::pending::cancellations;
use super::survey::read_rows;
use super::{
    Change, Effect, Facts, Forget, IdSet, Note, OnNote, PagePlan, Reader, Request, RetryOptions,
    RetryPage, Revives, Seen,
};
use crate::admin::retry::Cutoff;
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::fault::UserError;
use crate::ids::{JobId, RequestId};
use crate::keys::types::{KeyHolder, RetakenKey};
use crate::limits::RETRY_KEYED_MAX;
use crate::state::JobState;
use crate::step::ask::{CloseRetries, OpenRetry, ReadFailures, ReadOpenRetries, SurveyKeys};
use crate::workflow::promise::StoredFailure;

/// What a retry remembers from one page to the next.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The matching jobs that are skipped as abandoned, each with its workflow.
    pub(super) abandoned: BTreeMap<JobId, JobId>,
    /// The same for those that are retried although their workflows have continued.
    unawaited: BTreeMap<JobId, JobId>,
    /// The same for the members of such batches.
    unawaited_members: BTreeMap<JobId, JobId>,
    /// The jobs that searches have left out, by the reason.
    left_out: BTreeMap<Effect, IdSet>,
    /// The selected and the abandoned jobs.
    matched: IdSet,
    /// The matching jobs that a workflow could still abandon.
    children: IdSet,
    pub(super) rewinds: Rewinds,
    forecast: Forecast,
    /// The job that gets each unique key, by the key's first eight bytes.
    keys: BTreeMap<u64, JobId>,
    /// The latest downstream search.
    found: Found,
    /// Whether the pages come from searches, rather than from the selection alone.
    follows_search: bool,
    /// Whether that search has found a job to retry, and an unfinished job. If both, a failure may still have been spreading.
    has_retried: bool,
    has_unfinished: bool,
    /// The jobs that interrupted runs have retried.
    resumed: IdSet,
    /// Those, and a job of each record that this run has written.
    open: IdSet,
    /// The selected jobs that are skipped as unfinished.
    unfinished: IdSet,
    /// The cancellations that earlier pages have planned to withdraw. A spared job gets another if the leader cancels its parent meanwhile.
    planned_requests: BTreeSet<RequestId>,
}

pub(crate) const fn has_ended(row: &SurveyedJob) -> bool {
    matches!(row.state, JobState::Failed | JobState::Cancelled)
}

fn rule(options: &RetryOptions) -> Option<Rule> {
    let forget = options.forget.clone()?;
    Some(Rule { forget, requires_names: options.requires_names, detail: options.detail.clone() })
}

/// The rewind of one named job is one transaction, because repeating it could repeat the job's effects.
const fn is_atomic(options: &RetryOptions) -> bool {
    options.forget.is_some() && options.requires_names
}

/// Identifies the records of an interrupted run. A retry that only forgets failures must not finish a downstream retry.
const fn record_key(request: &Request, options: &RetryOptions) -> i64 {
    match options.revives {
        Revives::Nothing => !request.digest,
        Revives::Stopped | Revives::AlsoUnrecorded => request.digest,
    }
}

pub(super) async fn admit<R: Reader>(
    db: &mut R,
    options: &RetryOptions,
    seen: &mut Seen,
    mut jobs: Vec<JobId>,
) -> Result<Vec<JobId>, R::Error> {
    let read = find_children(db, &jobs).await;
    let Children { all: children, batches, mut abandoned, doubtful } =
        db.optional("abandoned children", read)?;
    seen.retry.unawaited.extend(doubtful);
    if options.includes_abandoned {
        seen.retry.unawaited.extend(abandoned);
        return Ok(jobs);
    }
    // Other retries also start from jobs in other states.
    if !options.starts_anywhere {
        let rows = read_rows(db, abandoned.keys().copied().collect()).await?;
        abandoned.retain(|job, _| batches.contains(*job) || rows.get(job).is_some_and(has_ended));
    }
    jobs.retain(|job| !abandoned.contains_key(job));
    seen.retry.abandoned.extend(abandoned);
    seen.retry.children.extend(children.iter());
    Ok(jobs)
}

pub(super) async fn begin<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    options: &RetryOptions,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    if options.forget.is_some() {
        seen.retry.matched = seen.matched();
    } else if options.revives == Revives::Nothing {
        return Ok(());
    } else if options.args.is_some() {
        // If the job cannot get its new args, nothing downstream is retried either.
        let jobs = seen.selected.iter().collect();
        if !read_rows(db, jobs).await?.values().any(has_ended) {
            return Ok(());
        }
    }
    let may_revive =
        options.revives != Revives::Nothing || matches!(options.forget, Some(Forget::Failures(_)));
    if may_revive && !is_atomic(options) {
        let read = read_interrupted(db, record_key(request, options)).await;
        seen.retry.resumed = db.optional("interrupted retries", read)?;
        seen.retry.open = seen.retry.resumed.clone();
    }
    search(db, request, options, seen).await
}

async fn read_interrupted<R: Reader>(db: &mut R, selection: i64) -> Result<IdSet, R::Error> {
    const LIMIT: i64 = 100_000;
    let mut jobs = IdSet::default();
    let mut after = JobId(0);
    loop {
        let page = db.read(ReadOpenRetries { selection, after, limit: LIMIT }).await?;
        let Some(last) = page.last() else { return Ok(jobs) };
        after = *last;
        jobs.extend(page);
    }
}

async fn search<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    options: &RetryOptions,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    // Frees the last search first.
    seen.retry.found = Found::default();
    let found = if let Some(rule) = rule(options) {
        rewind::search(db, request, &rule, options.revives, seen).await?
    } else {
        let roots = Roots {
            chosen: seen.selected.clone(),
            passed: seen.retry.resumed.clone(),
            barred: seen.retry.abandoned.keys().copied().collect(),
            hooks: Hooks::heeded_by(options.revives),
            ..Roots::default()
        };
        let found = downstream::search(db, roots.clone()).await?;
        if options.starts_anywhere {
            found
        } else if found.has_needs || seen.retry.follows_search {
            narrow_to_retried(db, request, roots, found, seen).await?
        } else {
            // Jobs without relations are paged as they were selected.
            return Ok(());
        }
    };
    let memory = &mut seen.retry;
    for (reason, jobs) in &found.left_out {
        memory.left_out.entry(*reason).or_default().extend(jobs.iter());
    }
    if options.forget.is_none() {
        for (batch, workflow) in &memory.unawaited {
            memory.unawaited_members.extend(found.members_of(*batch).map(|job| (job, *workflow)));
        }
    }
    memory.found = found;
    memory.follows_search = true;
    memory.has_retried = false;
    memory.has_unfinished = false;
    seen.pending = IdSet::default();
    seen.known.extend(memory.found.jobs.iter());
    Ok(())
}

/// Repeats a search from all the selected jobs and batches without the jobs that the retry must skip, since their failures remain.
async fn narrow_to_retried<R: Reader>(
    db: &mut R,
    request: &Request,
    roots: Roots,
    found: Found,
    seen: &mut Seen,
) -> Result<Found, R::Error> {
    let mut chosen =
        IdSet::from_iter(seen.selected.iter().filter(|job| seen.changed.contains(*job)));
    chosen.extend(seen.selected.iter().filter(|job| found.batches.contains(*job)));
    let mut open =
        IdSet::from_iter(seen.selected.iter().filter(|job| !seen.settled.contains(*job)));
    while let Some(facts) = Facts::read(db, open.pop_first(request.page_size)).await? {
        chosen.extend(retryable(db, request, &facts, seen).await?);
    }
    if chosen.len() == seen.selected.len() {
        return Ok(found);
    }
    drop(found);
    let mut found = downstream::search(db, Roots { chosen, ..roots }).await?;
    // The pages report why the others are skipped.
    found.jobs.extend(seen.selected.iter());
    Ok(found)
}

/// Returns those of the selected jobs that can be retried, and reserves their unique keys.
async fn retryable<R: Reader>(
    db: &mut R,
    request: &Request,
    facts: &Facts,
    seen: &mut Seen,
) -> Result<Vec<JobId>, R::Error> {
    let rows =
        Vec::from_iter(facts.each().filter_map(|(job, row)| request.check_state(job, row).ok()));
    let keys = read_keys(db, rows.iter().map(|row| row.job).collect()).await?;
    let rows =
        rows.iter().filter(|row| seen.retry.check_body(request, row, keys.get(&row.job)).is_ok());
    Ok(rows.map(|row| row.job).collect())
}

pub(super) async fn survey<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    options: &RetryOptions,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    let mut jobs = next_page(request, options, seen);
    if jobs.is_empty()
        && seen.retry.follows_search
        && seen.retry.has_retried
        && seen.retry.has_unfinished
    {
        search(db, request, options, seen).await?;
        jobs = next_page(request, options, seen);
    }
    let Some(mut facts) = Facts::read(db, jobs).await? else {
        // One last page closes the records.
        return Ok((!seen.retry.open.is_empty()).then(Facts::default));
    };
    let unfinished = facts.rows.values().filter(|row| !row.state.is_terminal()).map(|row| row.job);
    let to_spare = unfinished.filter(|job| seen.retry.found.to_spare.contains(*job)).collect();
    facts.cancellations = cancellations(db, to_spare, &seen.retry.planned_requests).await?;
    let jobs = Vec::from_iter(facts.rows.values().filter(|row| has_ended(row)).map(|row| row.job));
    if jobs.is_empty() {
        return Ok(Some(facts));
    }
    if request.wants_advice || options.forget.is_some() {
        facts.keys = read_keys(db, jobs.clone()).await?;
    }
    if let Some(rule) = rule(options) {
        facts.edits = seen.retry.forecast.read_edits(db, &rule, &jobs).await?;
    }
    let read = read_failures(db, jobs).await;
    facts.failures = db.optional("stored failures", read)?;
    // An edit notes the failures that it leaves.
    facts.failures.retain(|failure| !facts.edits.contains_key(&failure.job));
    Ok(Some(facts))
}

async fn read_keys<R: Reader>(
    db: &mut R,
    jobs: Vec<JobId>,
) -> Result<BTreeMap<JobId, RetakenKey>, R::Error> {
    let read = db.read(SurveyKeys { jobs }).await;
    Ok(db.optional("unique keys", read)?.into_iter().map(|key| (key.job, key)).collect())
}

/// A page is one transaction, which locks the unique keys of its jobs.
fn next_page(request: &Request, options: &RetryOptions, seen: &mut Seen) -> Vec<JobId> {
    let size = request.page_size.min(RETRY_KEYED_MAX as usize);
    let mut jobs = seen.pending.pop_first(size);
    let size = if is_atomic(options) { usize::MAX } else { size };
    let Memory { forecast, found, .. } = &mut seen.retry;
    let is_open = |job: &JobId| !seen.settled.contains(*job);
    while jobs.len() < size
        && let Some(family) = forecast.next_family(found)
    {
        jobs.extend(family.into_iter().filter(is_open));
    }
    jobs.extend(found.filter(is_open).take(size.saturating_sub(jobs.len())));
    jobs.sort_unstable();
    jobs
}

async fn read_failures<R: Reader>(
    db: &mut R,
    jobs: Vec<JobId>,
) -> Result<Vec<StoredFailure>, R::Error> {
    let (_, entries) = db.read(ReadFailures { jobs }).await?;
    let mut failures = Vec::from_iter(entries.iter().map(StoredFailure::from));
    failures.dedup();
    Ok(failures)
}

pub(super) fn decide(
    request: &Request,
    options: &RetryOptions,
    facts: &Facts,
    seen: &mut Seen,
) -> PagePlan {
    let mut plan = PagePlan::default();
    if facts.jobs.is_empty() {
        let roots = mem::take(&mut seen.retry.open).iter().collect();
        let selection = record_key(request, options);
        plan.changes.push(Change::CloseRetries(CloseRetries { selection, roots }));
        return plan;
    }
    let memory = &mut seen.retry;
    let mut retried = IdSet::default();
    // A batch only stands for its members. A retry that has not started from a selected batch reports it.
    let is_open = |job| {
        !memory.found.batches.contains(job)
            || !options.starts_anywhere
                && seen.selected.contains(job)
                && !memory.found.chosen.contains(job)
    };
    for (job, row) in Vec::from_iter(facts.each().filter(|(job, _)| is_open(*job))) {
        let is_selected = seen.selected.contains(job);
        let is_unfinished = row.is_some_and(|row| !row.state.is_terminal());
        memory.has_unfinished |= is_unfinished;
        if is_selected && is_unfinished {
            memory.unfinished.insert(job);
        }
        let checked = match row {
            None if is_selected && memory.found.completed.contains(job) => {
                Err(Note::wrong_state(job, JobState::Completed))
            }
            _ if is_selected => request.check_state(job, row),
            Some(row) if has_ended(row) => Ok(row),
            _ => continue,
        };
        match checked.and_then(|row| memory.check_body(request, row, facts.keys.get(&job))) {
            // The search has not allowed for what it would forget.
            Ok(_)
                if is_selected
                    && options.forget.is_some()
                    && !memory.forecast.jobs.contains(job) =>
            {
                plan.notes.push(Note::of(Effect::Raced, job));
            }
            Ok(row) => {
                let is_matched = is_selected || memory.matched.contains(job);
                plan.take_as(if is_matched { Effect::Changed } else { Effect::Revived }, row);
                plan.notes.extend(row.due_at.map(|_| Note::of(Effect::RunsEarly, job)));
                plan.notes.extend(memory.runs_unawaited(job, is_selected));
                retried.insert(job);
                memory.has_retried = true;
            }
            Err(skip) => plan.notes.push(skip),
        }
    }
    let spared = spare(request, facts, &mut plan, seen);
    let memory = &mut seen.retry;
    plan.notes.extend(facts.failures.iter().filter(|it| retried.contains(it.job)).map(replays));
    let Some(rule) = rule(options) else {
        return with_change(request, options, plan, spared, None, seen);
    };
    let Some(edits) = memory.forecast.edits(rule, facts, &retried) else {
        start_over(&plan, &BTreeMap::new(), seen);
        return PagePlan::default();
    };
    for (job, edit) in &edits.by_job {
        plan.notes.extend_from_slice(&edit.notes);
        memory.rewinds.repeated_waits.extend(edit.awaited_again.iter().map(|it| (*job, it)));
    }
    with_change(request, options, plan, spared, Some(edits), seen)
}

/// Returns the jobs whose pending cancellations the page withdraws. The retry would otherwise have to revive them later.
fn spare(request: &Request, facts: &Facts, plan: &mut PagePlan, seen: &mut Seen) -> Vec<JobId> {
    let (planned, unplanned): (Vec<_>, Vec<_>) =
        facts.cancellations.iter().copied().partition(|pending| request.may_change(pending.job));
    // A selected job has been reported as skipped already.
    let unplanned = unplanned.into_iter().map(|pending| pending.job);
    let unplanned = IdSet::from_iter(unplanned.filter(|job| !seen.selected.contains(*job)));
    plan.notes.extend(unplanned.iter().map(|job| Note::of(Effect::Raced, job)));

    seen.retry.planned_requests.extend(planned.iter().map(|pending| pending.id));
    let spared = IdSet::from_iter(planned.iter().map(|pending| pending.job));
    let unreported = spared.iter().filter(|job| seen.withdrawn.insert(*job));
    plan.notes.extend(unreported.map(|job| Note::of(Effect::Spared, job)));
    // If the leader cancels one of them first, the next search revives it.
    seen.retry.has_retried |= !spared.is_empty();
    spared.iter().collect()
}

/// Adds one change for the jobs that the plan has taken and the `spared` ones, unless there are none.
fn with_change(
    request: &Request,
    options: &RetryOptions,
    mut plan: PagePlan,
    spared: Vec<JobId>,
    edits: Option<Edits>,
    seen: &mut Seen,
) -> PagePlan {
    let jobs = Vec::from_iter(plan.jobs.iter().map(|row| row.job));
    if jobs.is_empty() && spared.is_empty() {
        return plan;
    }
    let memory = &mut seen.retry;
    let (selected, revived): (IdSet, IdSet) =
        jobs.iter().copied().partition(|job| seen.selected.contains(*job));
    let each_edit = edits.iter().flat_map(|edits| edits.by_job.values());
    let awaited = IdSet::from_iter(each_edit.flat_map(|edit| edit.awaited.iter()));
    // Once these are retried, the selection no longer leads to the jobs that need them.
    let roots = IdSet::from_iter(jobs.iter().copied().chain(awaited.iter()));
    let roots = Vec::from_iter(roots.iter().filter(|job| memory.found.needed.contains(*job)));
    let is_open = !roots.is_empty() && !memory.found.jobs.is_empty();
    if is_open {
        memory.open.insert(roots[0]);
    }
    let children = revived.iter().filter(|job| memory.found.children.contains(*job));
    let unmatched = revived.iter().filter(|job| !memory.matched.contains(*job));
    let unchosen = revived.iter().filter(|job| !memory.found.chosen.contains(*job));
    let restores = request.is_by_id || memory.found.is_search;
    // A revived job may have ended at any time, because the failure may still have been spreading.
    let cutoff = |until| Cutoff { until, jobs: selected.iter().collect(), restores };
    plan.changes.push(Change::Retry(RetryPage {
        cutoff: request.until.map(cutoff),
        args: selected.iter().next().zip(options.args.clone()),
        unless_abandoned: selected.iter().filter(|job| memory.children.contains(*job)).collect(),
        unless_given_up: children.filter(|job| !awaited.contains(*job)).collect(),
        unless_deliberate: unmatched.chain(spared.iter().copied()).collect(),
        keeps_cancels: IdSet::default(),
        unless_hooked: unchosen.filter(|job| !memory.found.unrecorded.contains(*job)).collect(),
        open: is_open.then_some(OpenRetry { selection: record_key(request, options), roots }),
        edits,
        jobs,
        spared,
    }));
    plan
}

impl Memory {
    /// Notes a retried job if its workflow has continued without it, and does not take it back.
    fn runs_unawaited(&self, job: JobId, is_selected: bool) -> Option<Note> {
        if self.forecast.spawners.contains_key(&job) {
            return None;
        }
        let workflows = if is_selected { &self.unawaited } else { &self.unawaited_members };
        workflows.get(&job).map(|workflow| part_of(Effect::RunsUnawaited, job, *workflow))
    }

    /// Checks that a job has its args, and gives it its unique key.
    fn check_body<'a>(
        &mut self,
        request: &Request,
        row: &'a SurveyedJob,
        key: Option<&RetakenKey>,
    ) -> Result<&'a SurveyedJob, Note> {
        if row.stored == Stored::HistoryWithoutArgs {
            return Err(Note::of(Effect::ArgsMissing, row.job));
        }
        let Some(RetakenKey { key, holder, .. }) = key else { return request.check_previewed(row) };
        let start = u64::from_le_bytes(array::from_fn(|at| key.0[at]));
        let holder = match (holder, self.keys.get(&start).filter(|job| **job != row.job)) {
            (KeyHolder::Nobody, None) => {
                return request
                    .check_previewed(row)
                    .inspect(|row| _ = self.keys.insert(start, row.job));
            }
            // Another session has just retried it.
            (KeyHolder::Job(holder), _) if *holder == row.job => {
                return Err(Note::of(Effect::Raced, row.job));
            }
            (KeyHolder::Nobody, Some(holder)) | (KeyHolder::Job(holder), _) => Some(*holder),
            (KeyHolder::Undecided, _) => None,
        };
        Err(Note::new(Effect::KeyHeld, row.job, holder, None))
    }
}

/// Plans a page's jobs again, without those that their workflows have given up since the survey.
pub(super) fn start_over(plan: &PagePlan, given_up: &BTreeMap<JobId, JobId>, seen: &mut Seen) {
    let memory = &mut seen.retry;
    let jobs = plan.notes.iter().map(|note| note.job);
    if memory.found.is_search {
        memory.found = Found::default();
        memory.has_retried = true;
        memory.has_unfinished = true;
    } else {
        seen.pending.extend(jobs.filter(|job| !given_up.contains_key(job)));
    }
    for note in plan.notes.iter().filter(|note| note.effect == Effect::Spared) {
        seen.withdrawn.remove(note.job);
    }
    // The requests that are still pending must be planned again.
    memory.planned_requests.clear();
    memory.keys.retain(|_, job| seen.changed.contains(*job));
    memory.forecast.barred.extend(given_up.keys().copied());
    memory.abandoned.extend(given_up);
}

/// Notes the jobs that the retry has left out. These come last, because a workflow that forgets a child's failure takes that child back.
pub(super) fn note_left_out(seen: &mut Seen, on_note: OnNote<'_>) {
    for (job, workflow) in &seen.retry.abandoned {
        if seen.settled.insert(*job) {
            on_note(part_of(Effect::GivenUp, *job, *workflow));
        }
    }
    let mut noted = IdSet::default();
    for (reason, jobs) in &seen.retry.left_out {
        for job in jobs.iter() {
            if !seen.selected.contains(job) && !seen.settled.contains(job) && noted.insert(job) {
                on_note(Note::of(*reason, job));
            }
        }
    }
}

pub(super) async fn conclude<R: Reader>(
    db: &mut R,
    seen: &mut Seen,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    seen.retry.found = Found::default();
    let mut expected = Expected::new(&seen.retry.unfinished);
    let is_left_out = |job| seen.retry.left_out.values().any(|jobs| jobs.contains(job));
    let unless_noted = &mut |note: Note| {
        if !(note.effect == Effect::Stranded && is_left_out(note.job)) {
            on_note(note);
        }
    };
    leftovers::after_retry(db, &seen.changed, &seen.retry.rewinds, &mut expected, unless_noted)
        .await?;
    expected.note_cancels(db, (&seen.changed, &seen.retry.planned_requests), on_note).await
}

fn replays(failure: &StoredFailure) -> Note {
    Note::new(Effect::Replays, failure.job, None, Some(failure.step.clone()))
}

pub(super) fn part_of(effect: Effect, job: JobId, workflow: JobId) -> Note {
    Note::new(effect, job, Some(workflow), Some(format!("part of job {workflow}")))
}
