//! Finds what a retry or a discard leaves undone. The rules ignore the outcomes of the changed jobs, so they give the same
//! notes before and after the changes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use super::doomed::Expected;
use crate::action::graph::Walk;
use crate::action::pending::to_run_again;
use crate::action::survey::read_rows;
use crate::action::{Effect, IdSet, Note, OnNote, Reader};
use crate::ids::JobId;
use crate::state::JobState;
use crate::workflow::graph::{Need, Node, Waited, has_given_up};
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// What the retried jobs have forgotten. Their journals show it differently before and after the changes.
#[derive(Debug, Default)]
pub(in crate::action) struct Rewinds {
    /// The children that are spawned again.
    pub(in crate::action) replaced: IdSet,
    /// The owner and the target of each wait that begins again.
    pub(super) repeated_waits: BTreeSet<(JobId, JobId)>,
}

pub(in crate::action) const fn has_failed(node: &Node) -> bool {
    matches!(node.outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled))
}

/// Whether the owner is a batch that is pending again once a member is retried.
fn reopens(Need { owner, .. }: &Need) -> bool {
    owner.is_strict && owner.outcome != Some(PromiseOutcome::Cancelled)
}

/// What happens to a retried owner if its target stays as it is.
fn repeated_ending(need: &Need) -> Option<Effect> {
    match (need.gates, need.wait) {
        _ if !has_failed(&need.target) => None,
        (true, _) => Some(Effect::CancelledAgain),
        (false, Some(Waited::Begun | Waited::Failed)) => Some(Effect::FailsAgain),
        (false, _) => None,
    }
}

/// Notes the jobs that a retry leaves stranded or lets start, and the retried jobs that cannot succeed yet.
pub(super) async fn after_retry<R: Reader>(
    db: &mut R,
    retried: &IdSet,
    rewinds: &Rewinds,
    expected: &mut Expected,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let mut stranded = Stranded::new(retried);
    let mut reopened = IdSet::default();
    let mut walk = Walk::to_owners(retried.clone());
    while let Some(needs) = walk.next(db).await? {
        reopened.extend(needs.iter().filter(|need| reopens(need)).map(|need| need.owner.id));
        stranded.note_owners(db, needs, on_note).await?;
    }
    stranded.known.extend(reopened.iter());
    let failing = failing_batches(db, reopened.clone(), retried).await?;
    let mut walk = Walk::to_owners(reopened.clone());
    while let Some(needs) = walk.next(db).await? {
        // A strict batch's success requests the retry of its dependants, which revives theirs too.
        for Need { owner, target, gates, .. } in &needs {
            if *gates
                && owner.is_only_stopped()
                && owner.has_run_hook != Some(true)
                && !failing.contains_key(&target.id)
                && stranded.known.insert(owner.id)
            {
                let detail = format!("once batch {} succeeds", target.id);
                on_note(Note::new(Effect::Starts, owner.id, Some(target.id), Some(detail)));
            }
        }
        stranded.note_owners(db, needs, on_note).await?;
    }
    stranded.note_rest(db, on_note).await?;
    note_blocked(db, retried, rewinds, (reopened, failing), expected, on_note).await
}

/// Notes the retried jobs that need a job or batch which stays failed. Takes the undecided strict batches that are known so far,
/// and those of them that will fail.
async fn note_blocked<R: Reader>(
    db: &mut R,
    retried: &IdSet,
    Rewinds { replaced, repeated_waits }: &Rewinds,
    (mut undecided, mut failing): (IdSet, BTreeMap<JobId, Option<JobId>>),
    expected: &mut Expected,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let mut noted = IdSet::default();
    let mut lost_members = BTreeMap::new();
    let mut walk = Walk::to_targets(retried.clone());
    while let Some(mut needs) = walk.next(db).await? {
        for need in &mut needs {
            if repeated_waits.contains(&(need.owner.id, need.target.id)) {
                need.wait = Some(Waited::Begun);
            }
            if need.gates || !replaced.contains(need.target.id) {
                expected.add(need);
            }
        }
        // A strict batch may look pending, but it fails unless all its failed members are retried.
        let pending =
            needs.iter().map(|need| need.target).filter(|it| it.is_strict && it.outcome.is_none());
        let unfinished = pending.clone().filter(|batch| batch.earlier_outcome.is_none());
        let unfinished = IdSet::from_iter(unfinished.map(|batch| batch.id));
        let unread =
            IdSet::from_iter(pending.map(|batch| batch.id).filter(|id| undecided.insert(*id)));
        failing.extend(failing_batches(db, unread, retried).await?);
        for need in needs.iter_mut().filter(|need| undecided.contains(need.target.id)) {
            need.target.outcome =
                failing.contains_key(&need.target.id).then_some(PromiseOutcome::Failed);
        }
        needs.retain(|need| {
            let target = need.target.id;
            let is_repaired = retried.contains(target) || !need.gates && replaced.contains(target);
            !is_repaired && repeated_ending(need).is_some() && noted.insert(need.owner.id)
        });
        let targets = needs.iter().map(|need| need.target);
        let batches = targets.filter(|it| it.is_strict && !lost_members.contains_key(&it.id));
        let batches = batches.map(|batch| batch.id).collect();
        lost_members.extend(failing_batches(db, batches, retried).await?);
        note_targets(db, needs, &lost_members, &unfinished, on_note).await?;
    }
    Ok(())
}

/// Notes the owners of needs whose targets stay failed, or are `unfinished` batches that will fail.
async fn note_targets<R: Reader>(
    db: &mut R,
    needs: Vec<Need>,
    lost_members: &BTreeMap<JobId, Option<JobId>>,
    unfinished: &IdSet,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let stored = read_rows(db, needs.iter().map(|need| need.target.id).collect()).await?;
    let requested = to_run_again(db, stored.keys().copied().collect()).await?;
    for need in needs {
        let Node { id, kind, outcome, .. } = need.target;
        let lost = if kind == PromiseKind::Batch {
            lost_members.get(&id).copied().flatten()
        } else {
            (!stored.contains_key(&id)).then_some(id)
        };
        let (effect, detail) = match (lost, repeated_ending(&need).zip(outcome)) {
            (Some(lost), _) => (Effect::NeedsLostJob, format!("needs job {lost}")),
            (None, Some((effect, _))) if unfinished.contains(id) => {
                (effect, format!("batch {id} has a member that failed or was cancelled"))
            }
            // The owner may still run before the leader executes that request.
            (None, Some((effect, state))) if requested.contains(id) => {
                (effect, format!("job {id} is still {state}, although its retry is pending"))
            }
            (None, Some((effect, state))) => (effect, format!("{kind} {id} is still {state}")),
            (None, None) => continue,
        };
        on_note(Note::new(effect, need.owner.id, Some(id), Some(detail)));
    }
    Ok(())
}

/// The strict batches with a failed member that is not retried, each with a member that can no longer be retried, if any.
async fn failing_batches<R: Reader>(
    db: &mut R,
    batches: IdSet,
    retried: &IdSet,
) -> Result<BTreeMap<JobId, Option<JobId>>, R::Error> {
    let mut failing = BTreeMap::<_, Option<JobId>>::new();
    let mut walk = Walk::to_targets(batches);
    while let Some(mut needs) = walk.next(db).await? {
        needs.retain(|need| has_failed(&need.target) && !retried.contains(need.target.id));
        let members = needs.iter().map(|need| need.target.id).collect();
        let stored = read_rows(db, members).await?;
        for Need { owner, target, .. } in needs {
            let lost = failing.entry(owner.id).or_default();
            if !stored.contains_key(&target.id) {
                lost.get_or_insert(target.id);
            }
        }
    }
    Ok(failing)
}

/// Notes the jobs that a discard leaves stranded, and the unfinished jobs that it leaves without a repair.
pub(in crate::action) async fn after_discard<R: Reader>(
    db: &mut R,
    discarded: &IdSet,
    on_note: OnNote<'_>,
) -> Result<(), R::Error> {
    let mut stranded = Stranded::new(discarded);
    stranded.follow(db, discarded.clone(), on_note).await?;
    stranded.note_rest(db, on_note).await?;
    let mut noted = IdSet::default();
    let mut walk = Walk::to_owners(stranded.known);
    while let Some(mut needs) = walk.next(db).await? {
        needs.retain(|need| need.owner.outcome.is_none() && need.wait != Some(Waited::Handled));
        let owners = needs.iter().map(|need| need.owner.id).collect();
        let rows = read_rows(db, owners).await?;
        for Need { owner, target, .. } in needs {
            if rows.get(&owner.id).is_some_and(|row| !row.state.is_terminal())
                && noted.insert(owner.id)
            {
                let detail = format!("needs {} {}", target.kind, target.id);
                on_note(Note::new(Effect::NeedsLostJob, owner.id, Some(target.id), Some(detail)));
            }
        }
    }
    Ok(())
}

/// A search for the jobs that stay stopped by the failures that an action concerns.
struct Stranded {
    /// The changed jobs, and those that have a note.
    known: IdSet,
    /// The stranded jobs, and their strict batches, whose owners have not been read.
    level: IdSet,
}

impl Stranded {
    fn new(changed: &IdSet) -> Self {
        Self { known: changed.clone(), level: IdSet::default() }
    }

    fn add(&mut self, job: JobId) -> bool {
        self.known.insert(job) && self.level.insert(job)
    }

    /// Notes the owners that their targets' failures have ended.
    async fn note_owners<R: Reader>(
        &mut self,
        db: &mut R,
        mut needs: Vec<Need>,
        on_note: OnNote<'_>,
    ) -> Result<(), R::Error> {
        needs.retain(|need| !self.known.contains(need.owner.id));
        // An untracked workflow stores no failure, so only its row shows whether it has ended.
        let has_seen_failure = |need: &&Need| need.wait == Some(Waited::Failed);
        let waiters = needs.iter().filter(has_seen_failure).map(|need| need.owner.id).collect();
        let rows = read_rows(db, waiters).await?;
        needs.retain(|need @ Need { owner, gates, .. }| {
            let has_ended = rows.get(&owner.id).is_some_and(|row| row.state == JobState::Failed);
            let is_stopped =
                *gates && owner.is_only_stopped() || has_seen_failure(&need) && has_ended;
            is_stopped && self.add(owner.id)
        });
        let requested = to_run_again(db, needs.iter().map(|need| need.owner.id).collect()).await?;
        for Need { owner, target, .. } in needs {
            let detail = requested.contains(owner.id).then(|| "its retry is pending".into());
            on_note(Note::new(Effect::Stranded, owner.id, Some(target.id), detail));
        }
        Ok(())
    }

    /// Notes what the stranded jobs have stopped in turn.
    async fn note_rest<R: Reader>(
        &mut self,
        db: &mut R,
        on_note: OnNote<'_>,
    ) -> Result<(), R::Error> {
        while !self.level.is_empty() {
            let mut needed = IdSet::default();
            let mut given_up = IdSet::default();
            let mut walk = Walk::to_owners(core::mem::take(&mut self.level));
            while let Some(needs) = walk.next(db).await? {
                needed.extend(needs.iter().map(|need| need.target.id));
                given_up.extend(needs.into_iter().filter(has_given_up).map(|need| need.target.id));
            }
            // A downstream retry would end at a job that was given up.
            let jobs = needed.iter().filter(|job| !given_up.contains(*job)).collect();
            self.follow(db, jobs, on_note).await?;
        }
        Ok(())
    }

    /// Notes the owners of jobs that stay failed. Their strict batches stay failed too.
    async fn follow<R: Reader>(
        &mut self,
        db: &mut R,
        jobs: IdSet,
        on_note: OnNote<'_>,
    ) -> Result<(), R::Error> {
        let mut walk = Walk::to_owners(jobs);
        while let Some(needs) = walk.next(db).await? {
            for need in needs.iter().filter(|need| reopens(need)) {
                self.add(need.owner.id);
            }
            self.note_owners(db, needs, on_note).await?;
        }
        Ok(())
    }
}
