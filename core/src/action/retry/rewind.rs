//! Executes one page of a retry that forgets stored steps or failures.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::downstream::{Roots, search};
use super::{has_ended, read_failures, replays};
use crate::action::survey::{Within, read_rows};
use crate::action::{Effect, Forget, IdSet, Note, RetryPage, Sent};
use crate::admin::retry::KeysTaken;
use crate::admin::surveyed::Stored;
use crate::enqueue::append::lanes_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::limits::RETRY_KEYED_MAX;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::reply::Refusal;
use crate::state::JobState;
use crate::workflow::rewind::forget;

/// Retries jobs and edits their journals in one transaction. No attempt can therefore see a journal change, and a job that is not
/// retried keeps all its steps.
///
/// SQL decides which entries are forgotten, so a preview runs this too, and rolls it back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RewindPage {
    pub(crate) page: RetryPage,
    pub(crate) forget: Forget,
    pub(crate) is_downstream: bool,
    /// Whether a job must have stored every failure that is named.
    pub(crate) requires_names: bool,
    /// The jobs of all pages.
    pub(crate) matched: Arc<IdSet>,
    /// The jobs of earlier pages, which may have failed again.
    pub(crate) settled: IdSet,
    pub(crate) previewed: Option<Arc<IdSet>>,
    /// The last error of [that job](RewindPage::job_at_step), which names steps that have stored nothing.
    pub detail: Option<String>,
}

impl RewindPage {
    /// The job that is retried from a named step.
    #[must_use]
    pub fn job_at_step(&self) -> Option<JobId> {
        match self.forget {
            Forget::From(Some(_)) => self.page.jobs.first().copied(),
            Forget::From(None) | Forget::Failures(_) => None,
        }
    }

    pub(crate) async fn rewind(
        &self,
        tx: &mut impl Transaction,
    ) -> Ended<Result<(Sent, KeysTaken), UserError>> {
        let retried = self.page.retry(tx).await?;
        let mut taken =
            retried.map_err(|jobs| End::With(Ok((jobs.into(), KeysTaken::default()))))?;
        let mut sent = self.page.compare(&taken);
        let mut jobs = Vec::from_iter(taken.moved.iter().map(|(job, _)| *job));
        if jobs.is_empty() {
            return Err(End::With(Ok((sent, taken))));
        }
        let mut tried = self.settled.clone();
        tried.extend(self.page.jobs.iter().copied());
        let mut shared = IdSet::default();
        // Selected jobs of later pages may be revived here, and must forget too.
        while !jobs.is_empty() {
            let roots = self.edit_journals(tx, jobs, &mut sent).await?;
            let roots = roots.map_err(|error| End::With(Err(error)))?;
            let revived = self.revive(tx, roots, &mut tried, &mut shared, &mut sent).await?;
            jobs = revived.moved.iter().map(|(job, _)| *job).collect();
            jobs.retain(|job| self.matched.contains(*job));
            taken.add(revived);
        }
        let retried = taken.moved.iter().map(|(job, _)| *job).collect();
        sent.notes.extend(read_failures(&mut Within(tx), retried).await?.iter().map(replays));
        taken.moved.extend(revive_again(tx, shared).await?);
        Ok(Ok((sent, taken)))
    }

    /// Returns where the downstream retry starts.
    async fn edit_journals(
        &self,
        tx: &mut impl Transaction,
        mut jobs: Vec<JobId>,
        sent: &mut Sent,
    ) -> Result<Result<Roots, UserError>, Stop> {
        let mut roots = Roots::default();
        if self.is_downstream {
            roots.chosen.extend(jobs.iter().copied());
        }
        if !self.requires_names {
            jobs = read_failures(&mut Within(tx), jobs).await?.iter().map(|it| it.job).collect();
            jobs.dedup();
        }
        for job in jobs {
            let gone = match forget(tx, job, self).await? {
                Ok(gone) => gone,
                Err(error) => return Ok(Err(error)),
            };
            let steps = gone.steps.into_iter();
            sent.notes.extend(steps.map(|step| Note::new(Effect::Forgets, job, None, Some(step))));
            sent.notes
                .extend(gone.children.iter().map(|it| Note::caused(Effect::Abandons, *it, job)));
            sent.repeated_waits.extend(gone.awaited_again.iter().map(|target| (job, *target)));
            roots.chosen.extend(gone.awaited);
        }
        Ok(Ok(roots))
    }

    /// Retries what is downstream, before a rewound job can see a child's old failure again. Adds the jobs that an earlier
    /// page has retried to `shared` instead.
    async fn revive(
        &self,
        tx: &mut impl Transaction,
        roots: Roots,
        tried: &mut IdSet,
        shared: &mut IdSet,
        sent: &mut Sent,
    ) -> Result<KeysTaken, Stop> {
        let chosen = roots.chosen.clone();
        let mut found = Vec::from_iter(search(&mut Within(tx), roots).await?);
        let is_shared = |job: &JobId| self.page.earlier.contains(*job) && !chosen.contains(*job);
        shared.extend(found.iter().copied().filter(is_shared));
        found.retain(|job| {
            tried.insert(*job) && self.previewed.as_ref().is_none_or(|it| it.contains(*job))
        });
        let mut all = KeysTaken::default();
        for jobs in found.chunks(RETRY_KEYED_MAX as usize) {
            let mut rows = read_rows(&mut Within(tx), jobs.to_vec()).await?;
            rows.retain(|_, row| has_ended(row));
            let page = RetryPage {
                jobs: rows.keys().copied().collect(),
                unless_given_up: rows
                    .keys()
                    .copied()
                    .filter(|job| !chosen.contains(*job))
                    .collect(),
                ..RetryPage::default()
            };
            let taken = page.retry(tx).await?.map_err(|_| Stop::Refused(Refusal::Conflict))?;
            for mut skip in page.compare(&taken).notes {
                if rows
                    .remove(&skip.job)
                    .is_some_and(|row| row.stored == Stored::HistoryWithoutArgs)
                {
                    skip.effect = Effect::ArgsMissing;
                }
                sent.notes.push(skip);
            }
            for (job, row) in rows {
                sent.notes.push(Note::of(Effect::Revived, job));
                sent.notes.extend(row.due_at.map(|_| Note::of(Effect::RunsEarly, job)));
                sent.jobs.push(row);
            }
            all.add(taken);
        }
        Ok(all)
    }
}

/// A dependant that an earlier page has revived is cancelled again if another of its parents was still failed. That page has
/// already reported it.
async fn revive_again(
    tx: &mut impl Transaction,
    mut shared: IdSet,
) -> Result<Vec<(JobId, LaneId)>, Stop> {
    let mut moved = Vec::new();
    while !shared.is_empty() {
        let mut rows =
            read_rows(&mut Within(tx), shared.pop_first(RETRY_KEYED_MAX as usize)).await?;
        rows.retain(|_, row| row.state == JobState::Cancelled);
        let page = RetryPage {
            jobs: rows.keys().copied().collect(),
            unless_given_up: rows.keys().copied().collect(),
            ..RetryPage::default()
        };
        moved.extend(page.retry(tx).await?.map_err(|_| Stop::Refused(Refusal::Conflict))?.moved);
    }
    Ok(moved)
}

impl Operation for RewindPage {
    /// With the lanes to announce.
    type Outcome = Result<(Sent, Vec<LaneId>), UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let outcome = |done: Result<(Sent, KeysTaken), UserError>| {
            done.map(|(sent, taken)| (sent, lanes_of(&taken.moved)))
        };
        self.rewind(tx).await.map(outcome).map_err(|end| end.map(outcome))
    }
}
