//! Finds the pending cancellations that a retry leaves in place, although they defeat its purpose.

use alloc::collections::BTreeMap;

use super::downstream::would_revive;
use crate::action::graph::Walk;
use crate::action::pending::{has_requests, to_be_cancelled};
use crate::action::{Effect, Facts, IdSet, Note, OnNote, Reader};
use crate::ids::JobId;
use crate::workflow::graph::{Bond, Need, Waited};
use crate::workflow::promise::PromiseKind;

/// For each job or batch, the retried job whose downstream retry would spare it, if any.
type Causes = BTreeMap<JobId, Option<JobId>>;

/// The unfinished jobs and batches that a retry counts on.
#[derive(Default)]
pub(super) struct Expected {
    jobs: Causes,
    batches: Causes,
}

impl Expected {
    /// Begins with the selected jobs that were skipped as unfinished.
    pub(super) fn new(skipped: &IdSet) -> Self {
        Self { jobs: skipped.iter().map(|job| (job, None)).collect(), ..Self::default() }
    }

    /// Takes one need of a retried job.
    pub(super) fn add(&mut self, need: &Need) {
        if is_counted_on(need) {
            let is_batch = need.target.kind == PromiseKind::Batch;
            add(
                if is_batch { &mut self.batches } else { &mut self.jobs },
                need,
                Some(need.owner.id),
            );
        }
    }

    /// Notes those of the jobs, and of the unfinished jobs that they need in turn, that will be cancelled. Leaves out those whose
    /// requests the retry withdraws.
    pub(super) async fn note_cancels<R: Reader>(
        self,
        db: &mut R,
        (retried, spared): (&IdSet, &IdSet),
        on_note: OnNote<'_>,
    ) -> Result<(), R::Error> {
        let Self { mut jobs, batches } = self;
        // The walk can cover a large tree, and usually no request is pending.
        if jobs.is_empty() && batches.is_empty() || !has_requests(db).await? {
            return Ok(());
        }
        let mut walk = Walk::to_targets(jobs.keys().chain(batches.keys()).copied().collect());
        while let Some(mut needs) = walk.next(db).await? {
            // The needs of retried jobs have been added already.
            needs.retain(|need| is_counted_on(need) && !retried.contains(need.owner.id));
            let targets = IdSet::from_iter(needs.iter().map(|need| need.target.id));
            targets.iter().for_each(|target| walk.visit(target));
            let doomed = to_be_cancelled(db, targets).await?;
            for need in needs.iter().filter(|need| doomed.contains(need.target.id)) {
                add(&mut jobs, need, batches.get(&need.owner.id).copied().flatten());
            }
        }
        let is_kept = |job: &JobId| !retried.contains(*job) && !spared.contains(*job);
        let kept = jobs.keys().copied().filter(is_kept).collect();
        let mut doomed = to_be_cancelled(db, kept).await?;
        while let Some(facts) = Facts::read(db, doomed.pop_first(db.page_size())).await? {
            // An untracked workflow looks pending after it has ended.
            for row in facts.rows.values().filter(|row| !row.state.is_terminal()) {
                on_note(Note::new(Effect::CancelPending, row.job, jobs[&row.job], None));
            }
        }
        Ok(())
    }
}

/// Whether the owner cannot finish as intended if its unfinished target is cancelled.
fn is_counted_on(Need { owner, target, gates, child, wait, .. }: &Need) -> bool {
    target.outcome.is_none()
        && match wait {
            Some(Waited::Begun | Waited::Failed) => true,
            Some(Waited::Handled) => false,
            None => *gates || *child == Some(Bond::Attached) || owner.kind == PromiseKind::Batch,
        }
}

fn add(causes: &mut Causes, need: &Need, cause: Option<JobId>) {
    let known = causes.entry(need.target.id).or_default();
    *known = known.or(cause.filter(|_| would_revive(need)));
}
