//! Lists batches and workflows.

use std::fmt;
use std::str::FromStr;

use awa_driver::Error;
use awa_driver::core::ask::{CountMembers, FindWorkflows, ReadAwaited, ReadParents, ReadRelatives};
use awa_driver::core::overview::{JobSummary, Relation, WorkflowState};
use awa_driver::core::promise::{BatchProgress, Promise, PromiseKind, PromiseOutcome};
use awa_driver::core::{Field, JobId, UserError, in_range};

use crate::client::Client;

/// The registrations that one transaction searches. A prune has to wait for it.
const SEARCHED_AT_ONCE: i64 = 20_000;
/// The entries whose reads share a round trip.
const SUMMARIZED_AT_ONCE: usize = 32;
const PAGE_MAX: i64 = 1_000;

/// A place in the list of workflows, after which the next page begins. As text, it looks like `failed:17`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WorkflowCursor {
    state: WorkflowState,
    id: JobId,
}

impl fmt::Display for WorkflowCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.state, self.id)
    }
}

impl FromStr for WorkflowCursor {
    type Err = UserError;

    fn from_str(text: &str) -> Result<Self, UserError> {
        let cursor = text.split_once(':').and_then(|(state, id)| {
            Some(Self { state: WorkflowState::from_word(state)?, id: JobId(id.parse().ok()?) })
        });
        let why = "a cursor for the list of workflows is a state and an id, such as failed:17";
        cursor.ok_or(UserError::Unsupported { why })
    }
}

/// A batch or a workflow in a list. See [`Client::list_workflows`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkflowSummary {
    /// The id of the batch or job, for [`Client::workflow`].
    pub id: JobId,
    /// How far it has got.
    pub state: WorkflowState,
    /// Its outcome; `None` while it is unfinished.
    pub outcome: Option<PromiseOutcome>,
    /// The members of a batch; `None` for a job.
    pub progress: Option<BatchProgress>,
    /// The job or, for a batch, its first member or else its blocker. `None` once that is pruned.
    pub job: Option<JobSummary>,
    /// A member, parent or child that has not succeeded, unless the state is [`WorkflowState::Finished`].
    pub blocker: Option<JobSummary>,
    /// The name of the signal that the job is suspended for.
    pub signal: Option<String>,
    /// The batch that the job is suspended for.
    pub awaited_batch: Option<JobId>,
}

impl WorkflowSummary {
    /// The place after this entry.
    #[must_use]
    pub const fn cursor(&self) -> WorkflowCursor {
        WorkflowCursor { state: self.state, id: self.id }
    }
}

impl Client {
    /// Lists up to `limit` batches and workflows: failed, then unfinished, then finished ones, each newest first. `state` selects
    /// one of these parts. For the next page, pass the last entry's [cursor](WorkflowSummary::cursor) as `after`.
    ///
    /// A workflow is a job with steps, parents or children. Members and attached children are not listed, and a job that
    /// others depend on only while it is failed: its last dependant stands for it.
    ///
    /// This needs `reader` privileges. No index supports it, so a page that is not full has read the outcomes of all tracked jobs,
    /// in short transactions. An entry whose state changes meanwhile can be missed or appear twice.
    ///
    /// # Errors
    /// Fails on a database error, or if `limit` is outside 1 to 1,000.
    pub async fn list_workflows(
        &self,
        state: Option<WorkflowState>,
        after: Option<WorkflowCursor>,
        limit: i64,
    ) -> Result<Vec<WorkflowSummary>, Error> {
        let limit = in_range(Field::Limit, limit, 1, PAGE_MAX)?;
        let is_wanted = |part: &WorkflowState| {
            state.is_none_or(|state| state == *part) && after.is_none_or(|it| it.state <= *part)
        };
        let mut page = Vec::<WorkflowSummary>::new();
        for state in WorkflowState::ALL.into_iter().filter(is_wanted) {
            let start = after.filter(|after| after.state == state);
            let mut next = Some(start.map_or(JobId(i64::MAX), |after| after.id));
            while let (Some(before), limit @ 1..) = (next, limit - page.len() as i64) {
                let find = FindWorkflows { state, before, rows: SEARCHED_AT_ONCE, limit };
                let range = self.run_settled(find).await?;
                // A range that has more to find has also filled the page.
                next = range.reached;
                for found in range.found.chunks(SUMMARIZED_AT_ONCE) {
                    page.extend(self.summarize(state, found).await?);
                }
            }
        }
        Ok(page)
    }

    async fn summarize(
        &self,
        state: WorkflowState,
        found: &[Promise],
    ) -> Result<Vec<WorkflowSummary>, Error> {
        let is_open = state != WorkflowState::Finished;
        let reads = Vec::from_iter(found.iter().map(|own| {
            let job = own.job;
            let batch = own.handle.filter(|_| own.kind == PromiseKind::Batch);
            (
                batch.map(|batch| CountMembers { batch }),
                is_open.then_some(ReadRelatives { job, limit: 1 }),
                batch.map(|_| ReadParents { job, limit: 1 }),
                ReadAwaited { job },
            )
        }));
        let replies = self.run_settled(reads).await?;
        let mut entries = Vec::new();
        let mut named = Vec::new();
        for (own, (progress, relatives, members, (_, awaited))) in found.iter().zip(replies) {
            let blocker = relatives.into_iter().flatten().find(|relative| {
                matches!(relative.relation, Relation::Parent | Relation::Child)
                    && relative.promise.outcome != Some(PromiseOutcome::Completed)
            });
            let blocker = blocker.map(|relative| relative.promise.job);
            let shown = match members {
                Some((_, members)) => members.first().map(|member| member.job),
                None => Some(own.job),
            };
            named.extend(shown.into_iter().chain(blocker));
            entries.push((own, progress, awaited, shown, blocker));
        }
        let jobs = self.describe(named).await?;
        let described = |id: Option<JobId>| jobs.get(&id?).cloned();
        // An untracked job fails without an outcome.
        let failure = (state == WorkflowState::Failed).then_some(PromiseOutcome::Failed);
        let summaries = entries.into_iter().map(|(own, progress, awaited, shown, blocker)| {
            let awaited = |kind| awaited.iter().find(|on| on.kind == kind);
            WorkflowSummary {
                id: own.job,
                state,
                outcome: own.outcome.or(failure),
                progress,
                job: described(shown).or(progress.and_then(|_| described(blocker))),
                blocker: described(blocker),
                signal: awaited(PromiseKind::Signal).map(|signal| signal.name.clone()),
                awaited_batch: awaited(PromiseKind::Batch).map(|batch| batch.job),
            }
        });
        Ok(summaries.collect())
    }
}
