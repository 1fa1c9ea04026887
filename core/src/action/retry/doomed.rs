//! Finds the pending cancellations that a retry leaves in place, although they defeat its purpose.

use alloc::collections::{BTreeMap, BTreeSet};

use super::downstream::{Hooks, Roots, search};
use crate::action::graph::{Walk, is_attached};
use crate::action::pending::{cancellations, has_requests, to_run_again};
use crate::action::{Effect, Facts, IdSet, Note, OnNote, Reader};
use crate::ids::{JobId, RequestId};
use crate::workflow::graph::{Need, Waited};

/// The unfinished jobs and batches that a retry counts on.
#[derive(Default)]
pub(super) struct Expected {
    targets: IdSet,
    /// The retried jobs that count on them.
    owners: IdSet,
}

impl Expected {
    /// Begins with the selected jobs that were skipped as unfinished.
    pub(super) fn new(skipped: &IdSet) -> Self {
        Self { targets: skipped.clone(), ..Self::default() }
    }

    /// Takes one need of a retried job.
    pub(super) fn add(&mut self, need: &Need) {
        if is_counted_on(need) {
            self.targets.insert(need.target.id);
            self.owners.insert(need.owner.id);
        }
    }

    /// Notes those of the jobs, and of the unfinished jobs that they need in turn, that will be cancelled. Ignores the requests
    /// that the retry withdraws, because they are still pending in a preview.
    pub(super) async fn note_cancels<R: Reader>(
        self,
        db: &mut R,
        (retried, withdrawn): (&IdSet, &BTreeSet<RequestId>),
        on_note: OnNote<'_>,
    ) -> Result<(), R::Error> {
        let Self { mut targets, owners } = self;
        // The walk can cover a large tree, and usually no request is pending.
        if targets.is_empty() || !has_requests(db).await? {
            return Ok(());
        }
        let mut walk = Walk::to_targets(targets.clone());
        while let Some(mut needs) = walk.next(db).await? {
            // The needs of retried jobs have been added already.
            needs.retain(|need| is_counted_on(need) && !retried.contains(need.owner.id));
            needs.iter().for_each(|need| walk.visit(need.target.id));
            targets.extend(needs.iter().map(|need| need.target.id));
        }
        let mut doomed = IdSet::default();
        while !targets.is_empty() {
            let page = targets.pop_first(db.page_size());
            let page = page.into_iter().filter(|job| !retried.contains(*job)).collect();
            let requests = cancellations(db, page, withdrawn).await?;
            doomed.extend(requests.iter().map(|request| request.job));
        }
        let causes = spared_by(db, &owners, &doomed).await?;
        while let Some(facts) = Facts::read(db, doomed.pop_first(db.page_size())).await? {
            let requested = to_run_again(db, facts.jobs.iter().copied().collect()).await?;
            // An untracked workflow looks pending after it has ended.
            for row in facts.rows.values().filter(|row| !row.state.is_terminal()) {
                let cause = causes.get(&row.job).copied();
                let detail = requested.contains(row.job).then(|| "its retry is pending too".into());
                on_note(Note::new(Effect::CancelPending, row.job, cause, detail));
            }
        }
        Ok(())
    }
}

/// Whether the owner cannot finish as intended if its unfinished target is cancelled.
fn is_counted_on(need @ Need { target, gates, wait, .. }: &Need) -> bool {
    target.outcome.is_none()
        && match wait {
            Some(Waited::Begun | Waited::Failed) => true,
            Some(Waited::Handled) => false,
            None => *gates || is_attached(need),
        }
}

/// Returns those of the `doomed` jobs that a downstream retry of an owner would spare, each with that owner.
async fn spared_by<R: Reader>(
    db: &mut R,
    owners: &IdSet,
    doomed: &IdSet,
) -> Result<BTreeMap<JobId, JobId>, R::Error> {
    let mut causes = BTreeMap::new();
    if doomed.is_empty() {
        return Ok(causes);
    }
    let roots = Roots { chosen: owners.clone(), hooks: Hooks::Recorded, ..Roots::default() };
    let mut found = search(db, roots).await?;
    for owner in owners.iter() {
        let mut jobs = found.take_up_to(owner);
        jobs.retain(|job| doomed.contains(*job) && found.to_spare.contains(*job));
        causes.extend(jobs.into_iter().map(|job| (job, owner)));
    }
    Ok(causes)
}
