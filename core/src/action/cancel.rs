//! Decides cancellations.

mod spread;
pub(super) mod tree;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use alloc::{format, vec};
use core::mem;
use core::time::Duration;

use self::spread::Reached;
use self::tree::{Extent, left_running, walk_tree};
use super::pending::to_be_retried;
use super::retry::has_ended;
use super::survey::read_rows;
use super::{
    Change, Effect, Facts, IdSet, Note, OnNote, PagePlan, Reader, Request, Seen, Tree, Verb,
};
use crate::admin::cancel::CancelOutcome;
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::ids::JobId;
use crate::state::JobState;
use crate::workflow::graph::Node;
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// The writes of one page.
#[derive(Clone, Debug, Default)]
pub struct Cancellation {
    /// The selected jobs that are cancelled now, or already were. Unlike their descendants, they are recorded as deliberate.
    pub chosen: Vec<JobId>,
    /// Cancelled first, because cancelling their members would finish them and start their follow-ups.
    pub batches: Vec<JobId>,
    /// Failed and cancelled jobs whose pending retries are withdrawn.
    pub ended: Vec<JobId>,
    /// The named jobs that have failed. A pending retry of another job may revive them.
    pub failed: Vec<JobId>,
    /// Jobs that had no open attempt.
    pub waiting: Vec<JobId>,
    /// Jobs whose handlers are stopped.
    pub running: Vec<JobId>,
    /// Whether waiting jobs are stopped too if a worker has claimed them meanwhile.
    pub stops_claimed: bool,
    /// The time that handlers get.
    pub grace: Duration,
    /// Jobs that the leader may cancel first, because the action has cancelled their ancestors.
    passed_down: IdSet,
}

/// What a cancellation remembers from one page to the next.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The ended jobs whose pending retries are to be withdrawn. That comes first, so that later pages see any that the leader has retried.
    ended: IdSet,
    /// The rest of the trees by depth. They are cancelled from the top, so that no handler reacts to the cancellation of its child.
    levels: BTreeMap<usize, IdSet>,
    descendants: IdSet,
    /// The selected jobs that have unfinished descendants.
    roots: IdSet,
    batches: IdSet,
    /// These wait for the last page of their level, so that their grace periods don't add up.
    running: Vec<SurveyedJob>,
    reached: Vec<Reached>,
    /// The jobs that had completed or failed before their pages, so that nothing spreads to them.
    pub(super) escaped: IdSet,
}

pub(super) async fn begin<R: Reader>(
    db: &mut R,
    request: &Request,
    tree: Option<Tree>,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    let mut may_have_ended =
        if request.is_by_id { seen.selected.clone() } else { IdSet::default() };
    let mut levels = BTreeMap::from([(0, mem::take(&mut seen.pending))]);
    if let Some(tree) = tree {
        add_descendants(db, request, tree, seen, &mut levels, &mut may_have_ended).await?;
    }
    let is_open = |job: &JobId| {
        request.may_change(*job) && !seen.withdrawn.contains(*job) && !seen.changed.contains(*job)
    };
    let requested = to_be_retried(db, may_have_ended.iter().filter(is_open).collect()).await?;
    let rows = read_rows(db, requested.iter().collect()).await?;
    seen.cancel.ended.extend(rows.values().filter(|row| has_ended(row)).map(|row| row.job));

    levels.retain(|_, level| !level.is_empty());
    let jobs = IdSet::from_iter(levels.values().flat_map(IdSet::iter));
    seen.known.extend(jobs.iter());
    seen.cancel.levels = levels;
    if request.wants_advice {
        // The leader passes a cancellation on at once, so this cannot be read afterwards.
        let jobs =
            if request.is_by_id { unfinished(db, jobs, &seen.cancel.batches).await? } else { jobs };
        let read = spread::find(db, jobs, &seen.cancel.ended).await;
        seen.cancel.reached.extend(db.optional("the related jobs", read)?);
    }
    Ok(())
}

/// Reads where the cancellation of the unfinished jobs among these will spread, for [`conclude`].
pub(super) async fn foresee_unfinished<R: Reader>(
    db: &mut R,
    jobs: IdSet,
    seen: &mut Seen,
) -> Result<(), R::Error> {
    let none = IdSet::default();
    let jobs = unfinished(db, jobs, &none).await?;
    let read = spread::find(db, jobs, &none).await;
    seen.cancel.reached.extend(db.optional("the related jobs", read)?);
    Ok(())
}

async fn unfinished<R: Reader>(
    db: &mut R,
    mut jobs: IdSet,
    batches: &IdSet,
) -> Result<IdSet, R::Error> {
    let mut open = IdSet::from_iter(jobs.iter().filter(|job| batches.contains(*job)));
    while !jobs.is_empty() {
        let rows = read_rows(db, jobs.pop_first(db.page_size())).await?;
        open.extend(rows.values().filter(|row| !row.state.is_terminal()).map(|row| row.job));
    }
    Ok(open)
}

async fn add_descendants<R: Reader>(
    db: &mut R,
    request: &Request,
    tree: Tree,
    seen: &mut Seen,
    levels: &mut BTreeMap<usize, IdSet>,
    ended: &mut IdSet,
) -> Result<(), R::Error> {
    let memory = &mut seen.cancel;
    let closes_strict = matches!(request.verb, Verb::Cancel { closes_strict_batches: true, .. });
    let is_taken = |node: Node| node.outcome.is_none() && (closes_strict || !node.is_strict);
    walk_tree(db, &seen.selected, Extent::whole(tree), &mut |branch| {
        let parent = branch.parent;
        let node = branch.node;
        if parent.id == branch.root && parent.kind == PromiseKind::Batch && is_taken(parent) {
            memory.batches.insert(parent.id);
        }
        if matches!(node.outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled)) {
            ended.insert(node.id);
        }
        if !is_taken(node) || seen.processed.contains(node.id) || !request.may_change(node.id) {
            return;
        }
        if node.kind == PromiseKind::Batch {
            memory.batches.insert(node.id);
        }
        memory.roots.insert(branch.root);
        memory.descendants.insert(node.id);
        // Trees may overlap.
        levels.values_mut().for_each(|level| _ = level.remove(node.id));
        levels.entry(branch.depth).or_default().insert(node.id);
    })
    .await
}

pub(super) async fn survey<R: Reader>(
    db: &mut R,
    request: &Request,
    tree: Option<Tree>,
    seen: &mut Seen,
) -> Result<Option<Facts>, R::Error> {
    if seen.pending.is_empty() {
        if seen.cancel.levels.is_empty() {
            // Running jobs of a tree may have spawned more.
            begin(db, request, tree, seen).await?;
        }
        if !seen.cancel.ended.is_empty() {
            return Ok(Some(Facts::default()));
        }
        seen.pending = seen.cancel.levels.pop_first().map(|(_, level)| level).unwrap_or_default();
    }
    // Workers take the oldest jobs first. A cancellation that began there too could stay behind them to the end.
    Facts::read(db, seen.pending.pop_last(request.page_size)).await
}

pub(super) fn decide(
    request: &Request,
    grace: Duration,
    facts: &Facts,
    seen: &mut Seen,
) -> PagePlan {
    let memory = &mut seen.cancel;
    // A job that waits in place has a running handler.
    let is_running =
        |state: &JobState| matches!(state, JobState::Running | JobState::WaitingExternal);
    let has_descendants = facts.jobs.iter().any(|job| memory.descendants.contains(*job));
    let stops_claimed =
        request.is_by_id || has_descendants || request.states.iter().any(is_running);
    let mut change = Cancellation { grace, stops_claimed, ..Cancellation::default() };
    let mut plan = PagePlan::default();
    change.ended.extend(mem::take(&mut memory.ended).iter());
    plan.notes.extend(change.ended.iter().map(|job| Note::of(Effect::RetryWithdrawn, *job)));
    seen.withdrawn.extend(change.ended.iter().copied());
    for (job, row) in facts.each() {
        let is_chosen = |row: &SurveyedJob| match row.state {
            JobState::Completed | JobState::Failed => false,
            // A failure may have stopped it, and the retry of that failure must not revive it now.
            JobState::Cancelled => request.is_by_id || request.may_change(job),
            _ => request.may_change(job) && (stops_claimed || row.stored != Stored::Claimed),
        };
        if seen.selected.contains(job) && row.is_some_and(is_chosen) {
            change.chosen.push(job);
        }
        let has_failed = row.is_some_and(|row| row.state == JobState::Failed);
        if request.is_by_id && has_failed && seen.selected.contains(job) {
            change.failed.push(job);
        }
        match (request.check(job, row), row) {
            _ if memory.batches.contains(job) && request.may_change(job) => {
                plan.notes.push(Note::of(Effect::BatchCancelled, job));
                change.batches.push(job);
            }
            (Ok(row), _) if row.stored != Stored::Claimed => {
                plan.take(row);
                change.waiting.push(job);
            }
            (Ok(row), _) if stops_claimed => memory.running.push(row.clone()),
            (Ok(_), _) => plan.notes.extend(cancel_notes(job, CancelOutcome::Running)),
            // The leader has been quicker to pass the cancellation down.
            (Err(_), Some(row))
                if row.state == JobState::Cancelled && memory.descendants.contains(job) =>
            {
                plan.take(row)
            }
            // A pruned job can still be the root of a tree.
            (Err(skip), _) if skip.effect == Effect::NotFound && memory.roots.contains(job) => {}
            (Err(skip), _) => plan.notes.push(skip),
        }
    }
    if seen.pending.is_empty() {
        for row in mem::take(&mut memory.running) {
            plan.take(&row);
            plan.notes.push(Note::of(Effect::Stopped, row.job));
            change.running.push(row.job);
        }
    }
    change.passed_down.extend(
        plan.jobs.iter().map(|row| row.job).filter(|job| memory.descendants.contains(*job)),
    );
    plan.changes.push(Change::Cancel(change));
    plan
}

impl Cancellation {
    /// Cancels the unfinished jobs among these, whether or not a worker claims them first.
    pub(super) fn of_unfinished(rows: &[SurveyedJob], grace: Duration) -> Self {
        let mut change = Self { grace, stops_claimed: true, ..Self::default() };
        for row in rows.iter().filter(|row| !row.state.is_terminal()) {
            change.chosen.push(row.job);
            if row.stored == Stored::Claimed {
                change.running.push(row.job);
            } else {
                change.waiting.push(row.job);
            }
        }
        change
    }

    /// The notes for the outcome of one of its jobs.
    #[must_use]
    pub fn notes(&self, job: JobId, outcome: CancelOutcome) -> Vec<Note> {
        if outcome == CancelOutcome::AlreadyEnded(JobState::Cancelled)
            && self.passed_down.contains(job)
        {
            return cancel_notes(job, CancelOutcome::Cancelled);
        }
        cancel_notes(job, outcome)
    }
}

fn cancel_notes(job: JobId, outcome: CancelOutcome) -> Vec<Note> {
    let note = |effect| Note::of(effect, job);
    match outcome {
        CancelOutcome::Cancelled => vec![note(Effect::Changed)],
        CancelOutcome::Stopped => vec![note(Effect::Changed), note(Effect::Stopped)],
        CancelOutcome::Forced => vec![note(Effect::Changed), note(Effect::Forced)],
        CancelOutcome::Running => {
            vec![Note { effect: Effect::MayRun, ..Note::wrong_state(job, JobState::Running) }]
        }
        CancelOutcome::KeptMoving => vec![note(Effect::MayRun)],
        CancelOutcome::NotFound => vec![note(Effect::NotFound)],
        CancelOutcome::AlreadyEnded(state) => vec![Note::wrong_state(job, state)],
    }
}

/// Notes where the cancellations spread, except from the jobs that they missed, and the descendants that keep running.
pub(super) async fn conclude<R: Reader>(
    db: &mut R,
    seen: &Seen,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let mut ended = IdSet::from_iter(seen.changed.iter().chain(seen.withdrawn.iter()));
    let reached = seen.cancel.reached.iter().filter(|it| !seen.cancel.escaped.contains(it.job));
    // A job can have several causes, and the cancellation may have missed some of them.
    let mut has_grown = true;
    while mem::take(&mut has_grown) {
        for Reached { effect, job, cause } in reached.clone() {
            if matches!(effect, None | Some(Effect::AlsoCancelled)) && ended.contains(*cause) {
                has_grown |= ended.insert(*job);
            }
        }
    }
    let mut noted = seen.changed.clone();
    let mut hooks = IdSet::default();
    let mut started = Vec::new();
    for &Reached { effect, job, cause } in reached {
        let Some(effect) = effect.filter(|_| ended.contains(cause)) else { continue };
        let known = if effect == Effect::RunsHook { &mut hooks } else { &mut noted };
        match effect {
            _ if !known.insert(job) => {}
            Effect::RunsHook => on_note(Note::of(effect, job)),
            Effect::Starts => started.push((job, cause)),
            _ => on_note(Note::caused(effect, job, cause)),
        }
    }
    for page in started.chunks(db.page_size()) {
        let jobs = page.iter().map(|(job, _)| *job).collect();
        let rows = read_rows(db, jobs).await?;
        for (job, cause) in page {
            let kind = rows.get(job).map(|row| format!("{:?}", row.kind));
            on_note(Note::new(Effect::Starts, *job, Some(*cause), kind));
        }
    }
    left_running(db, &seen.selected, usize::MAX, &mut |root, job| {
        if !seen.known.contains(job) && ended.insert(job) {
            on_note(Note::caused(Effect::LeftRunning, job, root));
        }
    })
    .await
}
