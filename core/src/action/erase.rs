//! Decides erasures: a cancellation and a discard of the selected jobs and their descendants (docs/internals/erasure.md).

pub(super) mod leftovers;

use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::graph::Walk;
use super::survey::read_stored;
use super::{
    Cancellation, Change, Effect, Extent, Facts, IdSet, Note, PagePlan, Reader, Request, Seen,
    Tree, cancel, walk_tree,
};
use crate::admin::surveyed::Stored;
use crate::ids::JobId;
use crate::step::ask::{DropHooks, FindHooks, ReadJournal, ScrubRemains};
use crate::workflow::promise::PromiseKind;

/// What an erasure remembers from one page to the next.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The jobs that have an unfired hook.
    hooked: IdSet,
    /// Those whose hooks the next page drops. The cancellations of one page can spread to the jobs of another.
    undropped: IdSet,
    /// The jobs whose outcomes others read. They are scrubbed again after the last page, which may have erased those readers.
    needed: IdSet,
    /// The jobs that the search has found in the history.
    finished: IdSet,
}

impl Seen {
    /// Tells an erasure that these jobs had finished, so that it need not foresee their cancellation.
    pub fn note_finished(&mut self, jobs: &[JobId]) {
        self.erase.finished.extend(jobs.iter().copied());
    }
}

/// Adds the attached descendants to the pending jobs, and reads what their cancellation would hide.
pub(super) async fn begin<R: Reader>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    let mut descendants = IdSet::default();
    let mut batches = IdSet::default();
    walk_tree(db, &seen.selected, Extent::whole(Tree::Attached), &mut |branch| {
        if branch.node.kind == PromiseKind::Job {
            descendants.insert(branch.node.id);
        }
        if branch.parent.kind == PromiseKind::Batch {
            batches.insert(branch.parent.id);
        }
    })
    .await?;
    // The id of a batch stands for its members.
    let is_new = |job: &JobId| !batches.contains(*job) && !seen.processed.contains(*job);
    seen.pending = seen.pending.iter().chain(descendants.iter()).filter(is_new).collect();
    seen.known.extend(seen.pending.iter());

    let jobs = IdSet::from_iter(seen.pending.iter().filter(|job| request.may_change(*job)));
    let mut unread = jobs.clone();
    while !unread.is_empty() {
        let page = unread.pop_first(request.page_size);
        let hooked = db.read(FindHooks { jobs: page, on_cancel: false }).await?;
        seen.erase.hooked.extend(hooked.iter().copied());
        seen.erase.undropped.extend(hooked);
    }
    let mut walk = Walk::to_owners(jobs.clone());
    while let Some(needs) = walk.next(db).await? {
        seen.erase.needed.extend(needs.iter().map(|need| need.target.id));
    }
    if request.wants_advice {
        let others = jobs.iter().filter(|job| !seen.erase.finished.contains(*job)).collect();
        cancel::foresee_unfinished(db, others, seen).await?;
    }
    Ok(())
}

pub(super) async fn survey<R: Reader>(
    db: &mut R,
    request: &Request,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    if seen.pending.is_empty() {
        // Running jobs may have spawned more.
        begin(db, request, seen).await?;
    }
    // A parent has a lower id than its children, so it is cancelled before it can react to their cancellation.
    let jobs = seen.pending.pop_first(request.page_size);
    if jobs.is_empty() {
        return Ok(None);
    }
    let mut facts = Facts { rows: read_stored(db, &jobs).await?, jobs, ..Facts::default() };
    let missing = facts.each().filter(|(_, row)| row.is_none());
    let reads =
        Vec::from_iter(missing.map(|(job, _)| ReadJournal { job, name: Some(String::new()) }));
    if !reads.is_empty() {
        let registrations = db.read(reads).await?.into_iter().flat_map(|(_, own)| own);
        facts
            .remains
            .extend(registrations.filter(|own| own.kind == PromiseKind::Job).map(|own| own.job));
    }
    Ok(Some(facts))
}

pub(super) fn decide(
    request: &Request,
    grace: Duration,
    facts: &Facts,
    seen: &mut Seen,
) -> PagePlan {
    let memory = &mut seen.erase;
    let mut plan = PagePlan::default();
    let mut jobs = Vec::new();
    for (job, row) in facts.each() {
        let is_found = row.is_some() || facts.remains.contains(job);
        if !is_found && request.is_by_id {
            plan.notes.push(Note::of(Effect::NotFound, job));
            continue;
        }
        if !is_found || !request.may_change(job) {
            plan.notes.push(Note::of(Effect::Raced, job));
            continue;
        }
        jobs.push(job);
        let Some(row) = row else {
            plan.notes.push(Note::of(Effect::Changed, job));
            continue;
        };
        plan.take(row);
        if row.stored == Stored::Claimed {
            plan.notes.push(Note::of(Effect::Stopped, job));
        }
        if !row.state.is_terminal() && memory.hooked.contains(job) {
            plan.notes.push(Note::of(Effect::HookDropped, job));
        }
    }
    let pages = |jobs: IdSet| {
        let jobs = Vec::from_iter(jobs.iter());
        Vec::from_iter(jobs.chunks(request.page_size).map(<[JobId]>::to_vec))
    };
    for jobs in pages(mem::take(&mut memory.undropped)) {
        plan.changes.push(Change::DropHooks(DropHooks { jobs }));
    }
    if !jobs.is_empty() {
        let cancellation = Cancellation::of_unfinished(&plan.jobs, grace);
        plan.changes.push(Change::Erase { cancellation, jobs });
    }
    if seen.pending.is_empty() {
        for jobs in pages(memory.needed.clone()) {
            plan.changes.push(Change::Scrub(ScrubRemains { jobs }));
        }
    }
    plan
}
