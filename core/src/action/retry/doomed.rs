//! Finds the pending cancellations that a retry leaves in place, although they defeat its purpose.

use alloc::collections::BTreeMap;

use super::downstream::would_revive;
use crate::action::graph::Walk;
use crate::action::pending::to_be_cancelled;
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
        let is_needed = match need.wait {
            Some(Waited::Begun | Waited::Failed) => true,
            Some(Waited::Handled) => false,
            None => need.gates || need.child == Some(Bond::Attached),
        };
        if is_needed {
            let is_batch = need.target.kind == PromiseKind::Batch;
            add(
                if is_batch { &mut self.batches } else { &mut self.jobs },
                need,
                Some(need.owner.id),
            );
        }
    }

    /// Notes the jobs and members that will be cancelled, except those whose requests the retry withdraws.
    pub(super) async fn note_cancels<R: Reader>(
        self,
        db: &mut R,
        is_withdrawn: impl Fn(JobId) -> bool + Send,
        on_note: OnNote<'_>,
    ) -> Result<(), R::Error> {
        let Self { mut jobs, batches } = self;
        let mut walk = Walk::to_targets(batches.keys().copied().collect());
        while let Some(needs) = walk.next(db).await? {
            let members = needs.iter().map(|need| need.target).filter(|it| it.outcome.is_none());
            let members = members.map(|member| member.id).collect();
            let doomed = to_be_cancelled(db, members).await?;
            for need in needs.iter().filter(|need| doomed.contains(need.target.id)) {
                add(&mut jobs, need, batches[&need.owner.id]);
            }
        }
        let kept = jobs.keys().copied().filter(|job| !is_withdrawn(*job)).collect();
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

fn add(causes: &mut Causes, need: &Need, cause: Option<JobId>) {
    if need.target.outcome.is_none() {
        let known = causes.entry(need.target.id).or_default();
        *known = known.or(cause.filter(|_| would_revive(need)));
    }
}
