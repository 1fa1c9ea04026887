//! Finds everything that the failures of some jobs have stopped.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::abandoned::find_abandoned;
use super::leftovers::has_failed;
use crate::action::graph::{Walk, is_attached};
use crate::action::pending::cancellations;
use crate::action::survey::read_rows;
use crate::action::{Effect, IdSet, Reader, Revives};
use crate::ids::JobId;
use crate::workflow::graph::{Bond, Need, Node, Waited, has_given_up};
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// How far a retry affects a job or batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    /// It stays failed or cancelled for this reason, and those that need it are not affected.
    LeavesOut(Effect),
    /// It stays as it is, but those that need it are affected.
    Passes,
    /// It is retried if it failed or was cancelled, and so are its children or members.
    Retries,
}

fn is_cancelled(node: &Node) -> bool {
    node.outcome == Some(PromiseOutcome::Cancelled)
}

fn has_completed(node: &Node) -> bool {
    node.outcome == Some(PromiseOutcome::Completed)
}

/// How a retry of the target affects the owner. It passes through successes, so that an interrupted retry can be repeated.
/// A deliberate cancellation stops it, and so does a handler that has compensated.
fn reaches_owner(Need { owner, gates, wait, .. }: &Need) -> Option<Reach> {
    let is_waiting = matches!(wait, Some(Waited::Begun | Waited::Failed));
    if owner.stays_cancelled() {
        gates.then_some(Reach::LeavesOut(Effect::KeptCancelled))
    } else if is_cancelled(owner) && !(*gates && owner.is_stopped) {
        None
    } else if owner.kind == PromiseKind::Batch {
        owner.is_strict.then_some(Reach::Passes)
    } else {
        let reach = if has_completed(owner) { Reach::Passes } else { Reach::Retries };
        (*gates || is_waiting).then_some(reach)
    }
}

/// Whether a retry of the owner includes the target, as one of its members or children, unless somebody has cancelled that.
fn reaches_target(Need { owner, target, child, wait, .. }: &Need) -> bool {
    if has_completed(target) {
        return false;
    }
    if owner.kind == PromiseKind::Batch {
        return !is_cancelled(owner);
    }
    match (child, wait) {
        (None, _) | (_, Some(Waited::Handled)) => false,
        _ if has_completed(owner) => false,
        (Some(_), Some(Waited::Failed)) => true,
        (Some(Bond::Detached), _) => false,
        // A child that was cancelled on its own may have lost a race.
        (Some(Bond::Attached), _) => {
            let with_owner =
                owner.outcome.or(owner.earlier_outcome) == Some(PromiseOutcome::Cancelled);
            !is_cancelled(target) || target.is_stopped || with_owner
        }
    }
}

/// Whether a retry of the owner would include the target after a cancellation of the target.
fn would_revive(need: &Need) -> bool {
    let target = Node { outcome: Some(PromiseOutcome::Cancelled), ..need.target };
    !target.stays_cancelled() && reaches_target(&Need { target, ..*need })
}

/// The need of an owner that a retry saves from cancellation, as if it had been cancelled and revived instead. That makes the
/// result independent of how far a worker has passed the cancellation down.
const fn as_if_revived(mut need: Need) -> Need {
    need.owner.earlier_outcome = Some(PromiseOutcome::Cancelled);
    need
}

/// The failure hooks at whose jobs a search ends.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Hooks {
    /// Those that are known to have run.
    Recorded,
    /// Also those that may have run, because their jobs ended before v064.
    #[default]
    Possible,
}

impl Hooks {
    pub(super) const fn heeded_by(revives: Revives) -> Self {
        match revives {
            Revives::Nothing | Revives::Stopped => Self::Possible,
            Revives::AlsoUnrecorded => Self::Recorded,
        }
    }
}

/// Where a search starts.
#[derive(Clone, Default)]
pub(crate) struct Roots {
    /// Jobs and batches to retry, whatever their workflows have done since.
    pub(crate) chosen: IdSet,
    /// The chosen jobs that nobody has selected. They stay cancelled if somebody has cancelled them.
    pub(crate) implied: IdSet,
    /// Jobs that have been retried already.
    pub(crate) passed: IdSet,
    /// Jobs to leave alone.
    pub(crate) barred: IdSet,
    /// Selected jobs, at which the search need not start.
    pub(crate) selected: IdSet,
    /// These never end the search at a chosen or selected job.
    pub(crate) hooks: Hooks,
}

impl Roots {
    /// Why the search does not retry a job that it has reached.
    fn leaves_out(&self, node: &Node) -> Option<Effect> {
        if node.stays_cancelled() {
            return Some(Effect::KeptCancelled);
        }
        if node.kind == PromiseKind::Batch
            || !has_failed(node)
            || self.chosen.contains(node.id)
            || self.selected.contains(node.id)
        {
            return None;
        }
        match node.has_run_hook {
            Some(true) => Some(Effect::HookHasRun),
            Some(false) => None,
            None => (self.hooks == Hooks::Possible).then_some(Effect::EndedBeforeUpgrade),
        }
    }
}

/// The result of a search. As an iterator, it yields the jobs to retry, each after all that it needs. That includes batches and
/// unfinished jobs, which a retry leaves alone.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(super) is_search: bool,
    /// The jobs that have not been yielded.
    pub(super) jobs: IdSet,
    pub(super) batches: IdSet,
    pub(super) completed: IdSet,
    pub(super) children: IdSet,
    members: IdSet,
    /// Unfinished children and members that the retry would revive if they had been cancelled already.
    pub(crate) to_spare: IdSet,
    /// The jobs at which the search has ended, by the reason.
    pub(super) left_out: BTreeMap<Effect, IdSet>,
    /// The roots that are retried even if their failure hooks have run.
    pub(super) chosen: IdSet,
    /// The jobs that failed or were cancelled before v064.
    pub(super) unrecorded: IdSet,
    /// Whether any root is related to another job.
    pub(super) has_needs: bool,
    /// The jobs through which the search has reached an owner.
    pub(super) needed: IdSet,
    /// The owner and the target of each need, sorted once the search is over.
    edges: Vec<(JobId, JobId)>,
    entered: IdSet,
    /// A depth-first path, with the next edge of each job.
    path: Vec<(JobId, usize)>,
}

impl Found {
    fn describe(&mut self, need: &Need) {
        self.has_needs = true;
        for node in [&need.owner, &need.target] {
            if node.kind == PromiseKind::Batch {
                self.batches.insert(node.id);
            } else if has_completed(node) {
                self.completed.insert(node.id);
            } else if has_failed(node) && node.has_run_hook.is_none() {
                self.unrecorded.insert(node.id);
            }
        }
        if need.child.is_some() {
            self.children.insert(need.target.id);
        } else if need.owner.kind == PromiseKind::Batch {
            self.members.insert(need.target.id);
        }
    }

    /// The members that the search has reached, if this is a batch.
    pub(super) fn members_of(&self, batch: JobId) -> impl Iterator<Item = JobId> {
        let edges: &[(JobId, JobId)] = if self.batches.contains(batch) { &self.edges } else { &[] };
        let first = edges.partition_point(|(owner, _)| *owner < batch);
        let end = edges.partition_point(|(owner, _)| *owner <= batch);
        edges[first..end].iter().map(|(_, member)| *member)
    }

    fn enter(&mut self, job: JobId) {
        if self.entered.insert(job) {
            self.path.push((job, self.edges.partition_point(|(owner, _)| *owner < job)));
        }
    }

    /// Yields a job out of turn, after all that it needs.
    pub(super) fn take_up_to(&mut self, job: JobId) -> Vec<JobId> {
        self.enter(job);
        core::iter::from_fn(|| self.next_on_path()).collect()
    }

    fn next_on_path(&mut self) -> Option<JobId> {
        loop {
            let (job, edge) = self.path.pop()?;
            match self.edges.get(edge) {
                Some(&(owner, target)) if owner == job => {
                    self.path.push((job, edge + 1));
                    self.enter(target);
                }
                _ if self.jobs.remove(job) => return Some(job),
                _ => {}
            }
        }
    }
}

impl Iterator for Found {
    type Item = JobId;

    fn next(&mut self) -> Option<JobId> {
        self.next_on_path().or_else(|| {
            let first = self.jobs.iter().next()?;
            self.enter(first);
            self.next_on_path()
        })
    }
}

struct Search {
    roots: Roots,
    owners: Walk,
    targets: Walk,
    /// Towards the targets of the jobs and batches that the retry saves from cancellation.
    saved: Walk,
    /// What each of the latest edges reaches, if its target has not been given up.
    undecided: Vec<Option<Reach>>,
    found: Found,
}

pub(crate) async fn search<R: Reader>(db: &mut R, mut roots: Roots) -> Result<Found, R::Error> {
    let found = follow(db, roots.clone()).await?;
    // A dependency can lead into the middle of an abandoned tree. That stays as it is, unless a root is in such a tree too.
    let is_part = |job: &JobId| found.children.contains(*job) || found.members.contains(*job);
    let reached =
        found.jobs.iter().filter(is_part).filter(|job| !roots.chosen.contains(*job)).collect();
    let mut abandoned = abandoned_among(db, reached).await?;
    if !abandoned.is_empty() {
        let chosen = roots.chosen.iter().chain(roots.passed.iter()).collect();
        let workflows =
            IdSet::from_iter(abandoned_among(db, chosen).await?.into_iter().map(|(_, of)| of));
        abandoned.retain(|(_, workflow)| !workflows.contains(*workflow));
    }
    if abandoned.is_empty() {
        return Ok(found);
    }
    drop(found);
    roots.barred.extend(abandoned.into_iter().map(|(job, _)| job));
    follow(db, roots).await
}

async fn abandoned_among<R: Reader>(
    db: &mut R,
    mut jobs: IdSet,
) -> Result<Vec<(JobId, JobId)>, R::Error> {
    let mut abandoned = Vec::new();
    while !jobs.is_empty() {
        abandoned.extend(find_abandoned(db, &jobs.pop_first(db.page_size())).await?);
    }
    Ok(abandoned)
}

async fn follow<R: Reader>(db: &mut R, roots: Roots) -> Result<Found, R::Error> {
    let starts = roots.chosen.clone();
    let mut search = Search {
        owners: Walk::to_owners(roots.passed.clone()),
        targets: Walk::to_targets(IdSet::default()),
        saved: Walk::to_targets(IdSet::default()),
        roots,
        undecided: Vec::new(),
        found: Found { is_search: true, ..Found::default() },
    };
    starts.iter().for_each(|job| search.reach(job, Reach::Retries));
    loop {
        // Owners come first, because only they show whether a job has been given up.
        while let Some(needs) = search.owners.next(db).await? {
            search.follow_owners(&needs);
        }
        if let Some(needs) = search.targets.next(db).await? {
            search.follow_targets(db, needs).await?;
        } else if let Some(needs) = search.saved.next(db).await? {
            let needs = needs.into_iter().map(as_if_revived).collect();
            for need in search.follow_targets(db, needs).await?.into_iter().filter(is_attached) {
                if need.target.outcome.is_none() || need.target.kind == PromiseKind::Batch {
                    search.saved.visit(need.target.id);
                }
            }
        } else {
            break;
        }
    }
    search.found.edges.sort_unstable();
    search.found.chosen = search.roots.chosen;
    Ok(search.found)
}

impl Search {
    fn reach(&mut self, job: JobId, reach: Reach) {
        if let Reach::LeavesOut(reason) = reach {
            self.found.left_out.entry(reason).or_default().insert(job);
            return;
        }
        self.owners.visit(job);
        if reach == Reach::Retries && !self.roots.barred.contains(job) {
            self.found.jobs.insert(job);
            self.targets.visit(job);
        }
    }

    /// Reaches the targets that a retry of their owners includes, finds those that it spares, and returns the needs that it followed.
    async fn follow_targets<R: Reader>(
        &mut self,
        db: &mut R,
        mut needs: Vec<Need>,
    ) -> Result<Vec<Need>, R::Error> {
        needs.iter().for_each(|need| self.found.describe(need));
        needs.retain(|need| reaches_target(need) && !self.roots.barred.contains(need.owner.id));
        // The children of a job that was pruned or discarded would run for nobody.
        let has_ended = |node: &Node| node.kind == PromiseKind::Job && node.outcome.is_some();
        let ended = needs.iter().map(|need| need.owner).filter(has_ended).map(|it| it.id).collect();
        let stored = read_rows(db, ended).await?;
        needs.retain(|Need { owner, .. }| !has_ended(owner) || stored.contains_key(&owner.id));
        for Need { target, .. } in &needs {
            let reason = self.roots.leaves_out(target);
            self.reach(target.id, reason.map_or(Reach::Retries, Reach::LeavesOut));
        }
        needs.retain(|need| self.roots.leaves_out(&need.target).is_none());

        let to_spare =
            needs.iter().filter(|need| need.target.outcome.is_none() && would_revive(need));
        let to_spare = IdSet::from_iter(to_spare.map(|need| need.target.id));
        self.found.to_spare.extend(to_spare.iter());
        for request in cancellations(db, to_spare, &BTreeSet::new()).await? {
            self.saved.visit(request.job);
        }
        Ok(needs)
    }

    fn follow_owners(&mut self, needs: &[Need]) {
        for need in needs {
            let target = need.target.id;
            let is_exempt =
                self.roots.chosen.contains(target) || self.roots.passed.contains(target);
            let is_kept = need.target.stays_cancelled() && self.roots.implied.contains(target);
            if is_kept {
                self.reach(target, Reach::LeavesOut(Effect::KeptCancelled));
            }
            if is_kept || has_given_up(need) && !is_exempt {
                self.roots.barred.insert(target);
                self.found.jobs.remove(target);
            }
            self.found.describe(need);
            self.found.edges.push((need.owner.id, target));
            let reason = self.roots.leaves_out(&need.owner);
            let reach = reaches_owner(need).map(|reach| reason.map_or(reach, Reach::LeavesOut));
            self.undecided.push(reach);
        }
        if self.owners.is_midway() {
            return;
        }
        let first = self.found.edges.len() - self.undecided.len();
        for (edge, reach) in (first..).zip(core::mem::take(&mut self.undecided)) {
            let (owner, target) = self.found.edges[edge];
            if let Some(reach) = reach
                && !self.roots.barred.contains(target)
            {
                self.found.needed.insert(target);
                self.reach(owner, reach);
            }
        }
    }
}
