//! Decides retries.

pub(super) mod abandoned;
pub(crate) mod downstream;
pub(super) mod leftovers;
pub(crate) mod rewind;
pub(crate) mod together;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::{array, mem};

use self::abandoned::{Children, find_children};
use self::downstream::{Found, Roots};
use self::leftovers::Rewinds;
use super::survey::read_rows;
use super::{
    Change, Effect, Facts, IdSet, Note, OnNote, PagePlan, Reader, Request, RetryOptions, RetryPage,
    RewindPage, Seen, Sent,
};
use crate::admin::retry::RetryFailedOutcome;
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::ids::JobId;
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
    /// The selected and the abandoned jobs.
    matched: Arc<IdSet>,
    /// The matching jobs that a workflow could still abandon.
    children: IdSet,
    pub(super) rewinds: Rewinds,
    /// The job that gets each unique key, by the key's first eight bytes.
    keys: BTreeMap<u64, JobId>,
    /// The latest downstream search.
    found: Found,
    /// Whether that search has found a job to retry, and an unfinished job. If both, a failure may still have been spreading.
    has_retried: bool,
    has_unfinished: bool,
    /// The jobs that interrupted runs have retried.
    resumed: IdSet,
    /// Those, and a job of each record that this run has written.
    open: IdSet,
}

const fn has_ended(row: &SurveyedJob) -> bool {
    matches!(row.state, JobState::Failed | JobState::Cancelled)
}

/// A rewind searches within its transaction instead, because what it forgets changes what is downstream.
const fn is_searched(options: &RetryOptions) -> bool {
    options.is_downstream && options.forget.is_none()
}

pub(super) async fn admit<R: Reader>(
    db: &mut R,
    options: &RetryOptions,
    seen: &mut Seen,
    mut jobs: Vec<JobId>,
) -> Result<Vec<JobId>, R::Error> {
    let read = find_children(db, &jobs).await;
    let Children { all: children, mut abandoned, doubtful } =
        db.optional("abandoned children", read)?;
    seen.retry.unawaited.extend(doubtful);
    if options.includes_abandoned {
        seen.retry.unawaited.extend(abandoned);
        return Ok(jobs);
    }
    // A downstream retry also starts from batches, and from jobs in other states.
    if !options.is_downstream {
        let rows = read_rows(db, abandoned.keys().copied().collect()).await?;
        abandoned.retain(|job, _| rows.get(job).is_some_and(has_ended));
    }
    jobs.retain(|job| !abandoned.contains_key(job));
    seen.retry.abandoned.extend(abandoned);
    seen.retry.children.extend(children.iter());
    Ok(jobs)
}

pub(super) async fn begin<R: Reader>(
    db: &mut R,
    request: &Request,
    options: &RetryOptions,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    seen.retry.matched = Arc::new(seen.matched());
    if !is_searched(options) {
        return Ok(());
    }
    if options.args.is_some() {
        // If the job cannot get its new args, nothing downstream is retried either.
        let jobs = seen.selected.iter().collect();
        if !read_rows(db, jobs).await?.values().any(has_ended) {
            return Ok(());
        }
    }
    let read = read_interrupted(db, request.digest).await;
    seen.retry.resumed = db.optional("interrupted retries", read)?;
    seen.retry.open = seen.retry.resumed.clone();
    search(db, seen).await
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

async fn search<R: Reader>(db: &mut R, seen: &mut Seen) -> Result<(), R::Error> {
    let memory = &mut seen.retry;
    // Frees the last search first.
    memory.found = Found::default();
    let roots = Roots {
        chosen: seen.selected.clone(),
        passed: memory.resumed.clone(),
        barred: memory.abandoned.keys().copied().collect(),
        ..Roots::default()
    };
    memory.found = downstream::search(db, roots).await?;
    memory.has_retried = false;
    memory.has_unfinished = false;
    seen.pending = IdSet::default();
    seen.known.extend(memory.found.jobs.iter());
    Ok(())
}

pub(super) async fn survey<R: Reader>(
    db: &mut R,
    request: &Request,
    options: &RetryOptions,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    let mut jobs = next_page(request, seen);
    if jobs.is_empty()
        && is_searched(options)
        && seen.retry.has_retried
        && seen.retry.has_unfinished
    {
        search(db, seen).await?;
        jobs = next_page(request, seen);
    }
    let Some(mut facts) = Facts::read(db, jobs).await? else {
        // One last page closes the records.
        return Ok((!seen.retry.open.is_empty()).then(Facts::default));
    };
    let jobs = Vec::from_iter(facts.rows.values().filter(|row| has_ended(row)).map(|row| row.job));
    if jobs.is_empty() {
        return Ok(Some(facts));
    }
    if request.wants_advice {
        let read = db.read(SurveyKeys { jobs: jobs.clone() }).await;
        facts.keys.extend(db.optional("unique keys", read)?.into_iter().map(|key| (key.job, key)));
    }
    if options.forget.is_none() {
        let read = read_failures(db, jobs).await;
        facts.failures = db.optional("stored failures", read)?;
    }
    Ok(Some(facts))
}

/// A page is one transaction, which locks the unique keys of its jobs.
fn next_page(request: &Request, seen: &mut Seen) -> Vec<JobId> {
    let size = request.page_size.min(RETRY_KEYED_MAX as usize);
    let mut jobs = seen.pending.pop_first(size);
    jobs.extend(seen.retry.found.by_ref().filter(|job| !seen.settled.contains(*job)).take(size));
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
        plan.changes.push(Change::CloseRetries(CloseRetries { selection: request.digest, roots }));
        return plan;
    }
    let memory = &mut seen.retry;
    let mut retried = IdSet::default();
    // A batch only stands for its members, and an earlier rewind may have retried a job.
    let is_open = |job| !memory.found.batches.contains(job) && !seen.settled.contains(job);
    for (job, row) in Vec::from_iter(facts.each().filter(|(job, _)| is_open(*job))) {
        let is_selected = seen.selected.contains(job);
        memory.has_unfinished |= row.is_some_and(|row| !row.state.is_terminal());
        let checked = match row {
            None if is_selected && memory.found.completed.contains(job) => {
                Err(Note::wrong_state(job, JobState::Completed))
            }
            _ if is_selected => request.check_state(job, row),
            Some(row) if has_ended(row) => Ok(row),
            _ => continue,
        };
        match checked.and_then(|row| memory.check_body(request, row, facts.keys.get(&job))) {
            Ok(row) => {
                plan.take_as(if is_selected { Effect::Changed } else { Effect::Revived }, row);
                plan.notes.extend(row.due_at.map(|_| Note::of(Effect::RunsEarly, job)));
                let workflow = memory.unawaited.get(&job);
                plan.notes.extend(workflow.map(|of| part_of(Effect::RunsUnawaited, job, *of)));
                retried.insert(job);
                memory.has_retried = true;
            }
            Err(skip) => plan.notes.push(skip),
        }
    }
    plan.notes.extend(facts.failures.iter().filter(|it| retried.contains(it.job)).map(replays));
    plan.with_change(|jobs| change(request, options, jobs, seen))
}

fn change(request: &Request, options: &RetryOptions, jobs: Vec<JobId>, seen: &mut Seen) -> Change {
    let memory = &mut seen.retry;
    let among =
        |set: &IdSet| IdSet::from_iter(jobs.iter().copied().filter(|job| set.contains(*job)));
    let selected = among(&seen.selected);
    // Once these are retried, the selection no longer leads to the jobs that need them.
    let roots = Vec::from_iter(among(&memory.found.needed).iter());
    let is_open = !roots.is_empty() && !memory.found.jobs.is_empty();
    if is_open {
        memory.open.insert(roots[0]);
    }
    let page = RetryPage {
        until: if is_searched(options) { None } else { request.cutoff() },
        args: selected.iter().next().zip(options.args.clone()),
        unless_abandoned: among(&memory.children),
        unless_given_up: among(&memory.found.children)
            .iter()
            .filter(|job| !selected.contains(*job))
            .collect(),
        earlier: if options.forget.is_some() { seen.changed.clone() } else { IdSet::default() },
        open: is_open.then_some(OpenRetry { selection: request.digest, roots }),
        jobs,
    };
    let Some(forget) = options.forget.clone() else { return Change::Retry(page) };
    Change::Rewind(RewindPage {
        page,
        forget,
        is_downstream: options.is_downstream,
        requires_names: options.requires_names,
        matched: Arc::clone(&memory.matched),
        settled: seen.settled.clone(),
        previewed: request.previewed.clone(),
        detail: None,
    })
}

impl Memory {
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
        let holder = match (holder, self.keys.get(&start)) {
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
pub(super) fn start_over(plan: &PagePlan, given_up: BTreeMap<JobId, JobId>, seen: &mut Seen) {
    let memory = &mut seen.retry;
    let jobs = plan.notes.iter().map(|note| note.job);
    if memory.found.is_search {
        memory.found = Found::default();
        memory.has_retried = true;
        memory.has_unfinished = true;
    } else {
        seen.pending.extend(jobs.filter(|job| !given_up.contains_key(job)));
    }
    memory.keys.retain(|_, job| seen.changed.contains(*job));
    memory.abandoned.extend(given_up);
}

/// A rewind finds further jobs itself. They may be selected too.
pub(super) fn adopt(sent: &mut Sent, seen: &mut Seen) {
    seen.retry.rewinds.repeated_waits.extend(mem::take(&mut sent.repeated_waits));
    for row in &sent.jobs {
        seen.known.insert(row.job);
        seen.processed.insert(row.job);
    }
    for note in &mut sent.notes {
        if note.effect == Effect::Revived && seen.retry.matched.contains(note.job) {
            note.effect = Effect::Changed;
        }
    }
}

/// These come last, because a workflow that forgets a child's failure takes that child back.
pub(super) fn note_abandoned(seen: &mut Seen, on_note: OnNote<'_>) {
    for (job, workflow) in &seen.retry.abandoned {
        if seen.settled.insert(*job) {
            on_note(part_of(Effect::GivenUp, *job, *workflow));
        }
    }
}

pub(super) async fn conclude<R: Reader>(
    db: &mut R,
    seen: &mut Seen,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    seen.retry.found = Found::default();
    leftovers::after_retry(db, &seen.changed, &seen.retry.rewinds, on_note).await
}

/// Notes the effects of a retry that has already returned its outcome. Its jobs no longer wait for the `replaced` children.
pub async fn review<R: Reader>(
    db: &mut R,
    done: &RetryFailedOutcome,
    replaced: &[JobId],
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    done.retried.iter().for_each(|job| on_note(Note::of(Effect::Changed, *job)));
    done.conflicts
        .iter()
        .for_each(|it| on_note(Note::new(Effect::KeyHeld, it.job, it.holder, None)));
    done.replayed.iter().for_each(|failure| on_note(replays(failure)));
    let Children { abandoned, mut doubtful, .. } = find_children(db, &done.retried).await?;
    doubtful.extend(abandoned);
    for (job, workflow) in doubtful {
        on_note(part_of(Effect::RunsUnawaited, job, workflow));
    }
    let retried = done.retried.iter().copied().collect();
    let rewinds = Rewinds { replaced: replaced.iter().copied().collect(), ..Rewinds::default() };
    leftovers::after_retry(db, &retried, &rewinds, on_note).await
}

fn replays(failure: &StoredFailure) -> Note {
    Note::new(Effect::Replays, failure.job, None, Some(failure.step.clone()))
}

pub(super) fn part_of(effect: Effect, job: JobId, workflow: JobId) -> Note {
    Note::new(effect, job, Some(workflow), Some(format!("part of job {workflow}")))
}
