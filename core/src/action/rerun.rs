//! Decides which completed jobs are copied.

mod families;
pub(super) mod page;
mod sequence;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

use self::families::Families;
use self::page::{RerunPage, RerunToken, conflict, keys_of};
use self::sequence::Sequence;
use super::survey::read_rows;
use super::{Change, Effect, Facts, IdSet, Note, PagePlan, Reader, Request, Seen};
use crate::admin::surveyed::{Stored, Success};
use crate::ids::JobId;
use crate::keys::types::JobKey;
use crate::step::ask::{FindHolders, FindLastingKeys, ReadCopiedKeys, ReadSuccesses};

/// The most jobs in a page.
const PAGE_MAX: usize = 1_000;
/// A transaction ends once it has this many bytes, because its copies pass through memory.
const BYTES_MAX: i64 = 16 << 20;
/// The same for keyed or tracked jobs. Locking a forgotten key takes a subtransaction, and each handle takes a statement.
const COSTLY_MAX: usize = 250;

#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The newest selected job of each key. Only that job is rerun, because the others have outdated args.
    newest: BTreeMap<JobKey, JobId>,
    /// The jobs that still hold their own keys.
    lasting: IdSet,
    families: Families,
    /// The coming jobs of ordered queues.
    sequence: Sequence,
}

impl Memory {
    /// Takes the selected successes in the order of their ids.
    async fn add<R: Reader>(&mut self, db: &mut R, successes: &[Success]) -> Result<(), R::Error> {
        let repeats = self.families.add(db, successes).await?;
        self.sequence.add(successes, &self.families);
        for success in successes.iter().filter(|success| !repeats.contains(success.row.job)) {
            self.newest.extend(success.key.map(|(key, _)| (key, success.row.job)));
        }
        Ok(())
    }

    /// The job that is rerun instead of this one.
    fn superseding(&self, success: &Success) -> Option<JobId> {
        let job = success.row.job;
        let by_key = success.key.and_then(|(key, _)| self.newest.get(&key).copied());
        Some(by_key.unwrap_or_else(|| self.families.chosen(job))).filter(|other| *other != job)
    }
}

pub(super) async fn begin<R: Reader>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    seen.rerun.sequence = Sequence::new(db).await?;
    let mut left = seen.pending.clone();
    while !left.is_empty() {
        let jobs = left.pop_first(request.page_size.min(PAGE_MAX));
        let successes = db.read(ReadSuccesses { jobs, copies: false }).await?;
        seen.rerun.add(db, &successes).await?;
    }

    let mut range = seen.pending.iter().next().zip(seen.pending.iter().next_back());
    while let Some((first, last)) = range {
        let limit = request.page_size;
        let found = db.read(FindLastingKeys { first, last, limit: limit as i64 }).await?;
        let reached = found.last().filter(|job| found.len() == limit && **job < last);
        range = reached.map(|job| (JobId(job.0 + 1), last));
        seen.rerun.lasting.extend(found);
    }
    seen.rerun.sequence.sort(&mut seen.pending);
    Ok(())
}

pub(super) async fn survey<R: Reader>(
    db: &mut R,
    request: &Request,
    token: Option<RerunToken>,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    let size = request.page_size.min(PAGE_MAX);
    let mut jobs = seen.rerun.sequence.pop_first(size);
    jobs.extend(seen.pending.pop_first(size - jobs.len()));
    if jobs.is_empty() {
        return Ok(None);
    }
    let successes = db.read(ReadSuccesses { jobs: jobs.clone(), copies: false }).await?;
    let mut facts = Facts { jobs, ..Facts::default() };
    let keys = keys_of(&successes);
    if !keys.is_empty() {
        let keys = db.read(ReadCopiedKeys { keys }).await?;
        facts.keys.extend(keys.into_iter().map(|key| (key.job, key)));
    }
    if let Some(token) = token {
        let sources = successes.iter().filter_map(|success| success.source);
        let marks = token.marks(facts.jobs.iter().copied().chain(sources));
        let held = db.read(FindHolders { keys: marks.keys().copied().collect() }).await?;
        facts.copies.extend(held.into_iter().map(|(mark, copy)| (marks[&mark], copy)));
    }
    facts.successes.extend(successes.into_iter().map(|success| (success.row.job, success)));
    let others = facts.jobs.iter().copied().filter(|job| !facts.successes.contains_key(job));
    let others = Vec::from_iter(others);
    facts.rows = read_rows(db, others).await?;
    Ok(Some(facts))
}

pub(super) fn decide(
    request: &Request,
    token: Option<RerunToken>,
    facts: &Facts,
    seen: &Seen,
) -> PagePlan {
    let mut plan = PagePlan::default();
    let mut taken = Vec::new();
    for &job in &facts.jobs {
        match check(request, facts, &seen.rerun, job) {
            Ok(success) => taken.push(success),
            Err(skip) => plan.notes.push(skip),
        }
    }
    for Success { row, has_steps, has_parents, .. } in &taken {
        plan.take(row);
        plan.notes.extend(has_steps.then(|| Note::of(Effect::RepeatsEffects, row.job)));
        plan.notes.extend(has_parents.then(|| Note::of(Effect::LosesParents, row.job)));
    }
    let pages = transactions(&taken).into_iter().map(|jobs| RerunPage { jobs, token });
    plan.changes.extend(pages.map(Change::Rerun));
    plan
}

/// Returns the job if it can be rerun, or else the reason to skip it.
fn check<'a>(
    request: &Request,
    facts: &'a Facts,
    memory: &Memory,
    job: JobId,
) -> Result<&'a Success, Note> {
    if let Some(copy) = facts.copies.get(&job) {
        return Err(Note::caused(Effect::AlreadyRerun, job, *copy));
    }
    let Some(success) = facts.successes.get(&job) else {
        request.check_state(job, facts.rows.get(&job))?;
        // It has completed between the two reads.
        return Err(Note::of(Effect::Raced, job));
    };
    // When an interrupted rerun is repeated, its terms also match the copies that have completed since.
    if success.source.and_then(|source| facts.copies.get(&source)) == Some(&job) {
        return Err(Note::of(Effect::AlreadyRerun, job));
    }
    if success.row.stored == Stored::HistoryWithoutArgs {
        return Err(Note::of(Effect::ArgsMissing, job));
    }
    if memory.lasting.contains(job) {
        let detail = "held for a period or forever";
        return Err(Note::new(Effect::KeyHeld, job, Some(job), Some(detail.into())));
    }
    if let Some(other) = memory.superseding(success) {
        return Err(Note::caused(Effect::Superseded, job, other));
    }
    // Two jobs of one key that have both completed since `begin` must not share a transaction.
    if success.key.is_some_and(|(key, _)| !memory.newest.contains_key(&key)) {
        return Err(Note::of(Effect::Raced, job));
    }
    if let Some(skip) = facts.keys.get(&job).and_then(conflict) {
        return Err(skip);
    }
    request.check_previewed(&success.row).map(|_| success)
}

fn transactions(successes: &[&Success]) -> Vec<Vec<JobId>> {
    let mut all = Vec::new();
    let mut jobs = Vec::new();
    let mut bytes = 0;
    let mut costly = 0;
    for success in successes {
        jobs.push(success.row.job);
        bytes += success.bytes;
        costly += usize::from(success.key.is_some() || success.is_tracked);
        if bytes >= BYTES_MAX || costly == COSTLY_MAX {
            all.push(mem::take(&mut jobs));
            bytes = 0;
            costly = 0;
        }
    }
    all.extend((!jobs.is_empty()).then_some(jobs));
    all
}
