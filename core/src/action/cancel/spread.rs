//! Finds the jobs that a cancellation stops, wakes or lets start.

use alloc::vec::Vec;

use crate::action::graph::{Walk, is_attached};
use crate::action::pending::to_be_retried;
use crate::action::retry::leftovers::has_failed;
use crate::action::survey::read_rows;
use crate::action::{Effect, IdSet, Reader, order};
use crate::ids::JobId;
use crate::step::ask::FindHooks;
use crate::workflow::graph::{Need, Waited};
use crate::workflow::promise::PromiseKind;

/// An effect that occurs if its cause ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reached {
    /// `None` for a batch, which ends and passes that on.
    pub(super) effect: Option<Effect>,
    pub(super) job: JobId,
    pub(super) cause: JobId,
}

#[derive(Default)]
struct Spread {
    owners: Walk,
    targets: Walk,
    cancelled: IdSet,
    /// The strict batches that lose a member.
    failing: IdSet,
    /// The other batches that lose one. They finish without it.
    finishing: IdSet,
    ends: Vec<Reached>,
    /// These count only if their jobs are not cancelled too.
    wakes: Vec<Reached>,
}

/// Returns the effects of cancelling these unfinished jobs and batches, and of withdrawing the retries of the `ended` jobs.
pub(super) async fn find<R: Reader>(
    db: &mut R,
    jobs: IdSet,
    ended: &IdSet,
) -> Result<Vec<Reached>, R::Error> {
    let mut spread = Spread {
        owners: Walk::to_owners(jobs.clone()),
        targets: Walk::to_targets(jobs.iter().chain(ended.iter()).collect()),
        cancelled: jobs,
        ..Spread::default()
    };
    loop {
        while let Some(needs) = spread.targets.next(db).await? {
            let stopped = needs.iter().filter(|need| is_attached(need) && has_failed(&need.target));
            let stopped = stopped.map(|need| need.target.id).filter(|job| !ended.contains(*job));
            let stopped = stopped.collect();
            let retried = to_be_retried(db, stopped).await?;
            needs.iter().for_each(|need| spread.pass_down(need, &retried));
        }
        let Some(needs) = spread.owners.next(db).await? else { break };
        needs.iter().for_each(|need| spread.pass_up(need));
    }
    let Spread { cancelled, failing, ends: mut reached, mut wakes, .. } = spread;
    reached.sort_unstable_by_key(|it| (it.job, it.cause));
    // A job that both sees a cancellation and is freed is reported for the former.
    wakes.sort_unstable_by_key(|it| (it.effect, it.job, it.cause));
    for page in wakes.chunks(db.page_size()) {
        // An untracked workflow looks pending after it has ended.
        let jobs = page.iter().map(|it| it.job).collect();
        let rows = read_rows(db, jobs).await?;
        reached.extend(
            page.iter().filter(|it| rows.get(&it.job).is_some_and(|row| !row.state.is_terminal())),
        );
    }
    let read = order::freed_by(db, &cancelled).await;
    for (job, cause) in db.optional("ordering keys", read)? {
        reached.push(Reached { effect: Some(Effect::Starts), job, cause });
    }
    for (mut ended, on_cancel) in [(cancelled, true), (failing, false)] {
        while !ended.is_empty() {
            let read =
                db.read(FindHooks { jobs: ended.pop_first(db.page_size()), on_cancel }).await;
            for job in db.optional("failure hooks", read)? {
                reached.push(Reached { effect: Some(Effect::RunsHook), job, cause: job });
            }
        }
    }
    Ok(reached)
}

impl Spread {
    fn cancel(&mut self, job: JobId, cause: JobId) {
        self.cancelled.insert(job);
        self.ends.push(Reached { effect: Some(Effect::AlsoCancelled), job, cause });
        self.owners.visit(job);
        self.targets.visit(job);
    }

    /// The owner is cancelled, or is a batch whose parent is. An ended target is reached only if it is to be `retried`.
    fn pass_down(&mut self, need @ Need { owner, target, .. }: &Need, retried: &IdSet) {
        let is_attached = is_attached(need);
        if is_attached && target.kind == PromiseKind::Batch {
            self.ends.push(Reached { effect: None, job: target.id, cause: owner.id });
            self.targets.visit(target.id);
        } else if is_attached && (target.outcome.is_none() || retried.contains(target.id)) {
            self.cancel(target.id, owner.id);
        }
    }

    /// The target is cancelled, or is a batch that loses a member.
    fn pass_up(&mut self, Need { owner, target, gates, child, wait, .. }: &Need) {
        let is_cancelled_batch =
            owner.kind == PromiseKind::Batch && self.cancelled.contains(owner.id);
        if owner.outcome.is_some() || is_cancelled_batch {
            return;
        }
        let reached = |effect| Reached { effect, job: owner.id, cause: target.id };
        let is_waiting = *wait == Some(Waited::Begun);
        if owner.kind == PromiseKind::Batch {
            let batches = if owner.is_strict { &mut self.failing } else { &mut self.finishing };
            batches.insert(owner.id);
            // Any one member is enough, and the cancellation may miss the others.
            self.ends.push(reached(None));
            self.owners.visit(owner.id);
        } else if self.finishing.contains(target.id) {
            if *gates || is_waiting {
                self.wakes.push(reached(Some(Effect::Starts)));
            }
        } else if *gates {
            self.cancel(owner.id, target.id);
        } else if is_waiting || child.is_some() && wait.is_none() {
            self.wakes.push(reached(Some(Effect::SeesCancellation)));
        }
    }
}
