//! Shows operators what a job has recorded and what it waits for.

use std::collections::{BTreeMap, BTreeSet};

use awa_driver::Error;
use awa_driver::core::ask::{CountMembers, DescribeJobs, ReadAwaited, ReadJournal, ReadRelatives};
use awa_driver::core::attempt::shown_failure;
use awa_driver::core::ops::TryPart;
use awa_driver::core::overview::{JobSummary, Relation, Relative};
use awa_driver::core::promise::{BatchProgress, Handle, Promise, PromiseKind, PromiseOutcome};
use awa_driver::core::{JobId, JobState};

use super::relations::first_batch;
use super::{Descendant, JobResult, StoredFailure, doubt, tries};
use crate::client::Client;

/// A job's promises and its neighbours in the dependency graph. See [`Client::workflow`](crate::Client::workflow).
///
/// Its parents, dependants and children are listed with the completed ones last. Pending, failed and cancelled ones take
/// turns, each by id, so that the start of a list has some of each.
///
/// It contains handles and signal tokens, so show it only to those who may use them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Workflow {
    /// The job's own outcome, if it is tracked, has used a step, or has set a result.
    pub own: Option<Promise>,
    /// Its steps, signals, waits and sleeps, by name. Each failure of a step that is replayed, and each failed
    /// [try](crate::Attempt::try_step), has an entry of its own, with the error as its value. So has a step that was
    /// dropped or ended in doubt, until it succeeds.
    pub steps: Vec<Promise>,
    /// What it is suspended for: one of its signals, another job or a batch.
    pub awaited: Option<Promise>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs and batches that it depends on; for a batch, its members.
    pub parents: Vec<Promise>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs that depend on it, after the batch that it is a member of.
    pub dependants: Vec<Promise>,
    /// The batch that it is, belongs to or waits for.
    pub batch: Option<(Handle, BatchProgress)>,
    /// The job that [spawned](crate::Attempt::spawn) it.
    pub spawner: Option<JobId>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs and batches that it has spawned. [`Client::tree`](crate::Client::tree) lists all.
    pub children: Vec<Descendant>,
    /// The kinds and states of the job and of the jobs listed above, unless they are pruned or discarded.
    pub jobs: BTreeMap<JobId, JobSummary>,
    /// The failures that a retry would replay, if the job has failed or was cancelled.
    pub stored_failures: Vec<StoredFailure>,
    /// Its attached descendants that [continue to run](crate::Client::left_running), if it has failed or was cancelled. Only
    /// the first 1,000 of each level are checked.
    pub left_running: Vec<JobId>,
    /// The waits whose verdict is [`Unknown`](super::Tried::Unknown), by name. Each has the members of its fan-out that are in
    /// doubt, if the handler has asked for their [outcomes](super::Children::outcomes).
    pub doubtful_waits: BTreeMap<String, Vec<JobId>>,
}

impl Workflow {
    /// How many parents, dependants and children are listed.
    pub const NEIGHBOURS_MAX: usize = 100;

    /// If it is a batch that has ended, the number of its listed members that have been retried since, and are unfinished.
    #[doc(hidden)]
    #[must_use]
    pub fn retried_members(&self) -> usize {
        let has_ended = |own: &Promise| {
            own.kind == PromiseKind::Batch
                && own.outcome.is_some_and(|it| it != crate::PromiseOutcome::Cancelled)
        };
        if !self.own.as_ref().is_some_and(has_ended) {
            return 0;
        }
        let members = self.parents.iter().filter_map(|member| self.jobs.get(&member.job));
        members.filter(|member| !member.state.is_terminal()).count()
    }

    /// The names of its steps, signals, waits and sleeps in the order in which they first ended, with the pending ones last.
    #[must_use]
    pub fn step_names(&self) -> Vec<&str> {
        let (mut steps, mut seen) = (Vec::from_iter(&self.steps), BTreeSet::new());
        steps.sort_by_key(|step| (step.settled_at.is_none(), step.settled_at));
        steps.into_iter().map(|step| step.name.as_str()).filter(|name| seen.insert(*name)).collect()
    }

    /// A remark for operators, if this entry is one of the [`doubtful_waits`](Self::doubtful_waits).
    #[doc(hidden)]
    #[must_use]
    pub fn doubt_about(&self, wait: &Promise) -> Option<String> {
        self.doubtful_waits.get(&wait.name).map(|members| doubt::remark(members))
    }

    /// The job's result or error.
    #[must_use]
    pub fn result(&self) -> Option<JobResult> {
        self.own.clone().map(JobResult::of)
    }
}

impl Client {
    /// Reads the promises of a job, or of the batch with this id. All fields are empty for a plain
    /// job. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn workflow(&self, job: JobId) -> Result<Workflow, Error> {
        let (_, mut steps) = self.run_settled(ReadJournal { job, name: None }).await?;
        if steps.is_empty() {
            return Ok(Workflow::default());
        }
        let own =
            steps.iter().position(|promise| promise.name.is_empty()).map(|at| steps.remove(at));
        let doubtful_waits = doubt::doubtful_waits(&steps);
        tries::hide_repeats(&mut steps);
        let steps = steps.iter().filter_map(|entry| shown(entry.clone(), &steps)).collect();
        let limit = Workflow::NEIGHBOURS_MAX as i64;
        let reads = (ReadAwaited { job }, ReadRelatives { job, limit });
        let ((_, mut awaited), relatives) = self.run_settled(reads).await?;
        let all = |relation| relatives.iter().filter(move |it| it.relation == relation);
        let [parents, dependants] = [Relation::Parent, Relation::Dependant]
            .map(|relation| Vec::from_iter(all(relation).map(|it| it.promise.clone())));
        let itself =
            own.iter().find(|own| own.kind == PromiseKind::Batch).and_then(|own| own.handle);
        let related =
            || [&dependants, &awaited, &parents].into_iter().find_map(|all| first_batch(all));
        let batch = match itself.or_else(related) {
            Some(batch) => Some((batch, self.run_settled(CountMembers { batch }).await?)),
            None => None,
        };
        // The holder of a unique key can be the child of several jobs.
        let spawner = all(Relation::Spawner).map(|spawner| spawner.promise.job).min();
        let children = all(Relation::Child).map(|relative| child(job, relative)).collect();
        let named = relatives.iter().map(|relative| &relative.promise).chain(&own);
        let ids: Vec<_> = named.filter(|it| it.kind == PromiseKind::Job).map(|it| it.job).collect();
        let (awaited, jobs) = (awaited.pop(), self.describe(ids).await?);
        let has_ended = jobs
            .get(&job)
            .is_some_and(|it| matches!(it.state, JobState::Failed | JobState::Cancelled));
        let ended = has_ended.then_some(job);
        let stored_failures = self.stored_failures(ended.as_slice()).await?;
        let left_running =
            self.left_among(ended.as_slice(), 1_000).await?.remove(&job).unwrap_or_default();
        Ok(Workflow {
            own,
            steps,
            awaited,
            parents,
            dependants,
            batch,
            spawner,
            children,
            jobs,
            stored_failures,
            left_running,
            doubtful_waits,
        })
    }

    /// The kinds and states of those of these jobs that are stored.
    pub(crate) async fn describe(
        &self,
        jobs: impl IntoIterator<Item = JobId>,
    ) -> Result<BTreeMap<JobId, JobSummary>, Error> {
        let jobs = Vec::from_iter(BTreeSet::from_iter(jobs));
        if jobs.is_empty() {
            return Ok(BTreeMap::new());
        }
        let described = self.run_settled(DescribeJobs { jobs }).await?;
        Ok(described.into_iter().map(|job| (job.id, job)).collect())
    }
}

/// An entry under the name that the handler gave it, unless it is only Awa's bookkeeping.
fn shown(mut entry: Promise, journal: &[Promise]) -> Option<Promise> {
    if entry.is_marker() {
        return doubt::shown(&entry, journal);
    }
    if let Some(part) = TryPart::of(&entry.name) {
        return tries::shown(part, entry);
    }
    if let Some(error) = shown_failure(journal, &entry) {
        entry.value = Some(error.to_owned());
    }
    if let Some(step) = entry.failed_step() {
        (entry.name, entry.outcome) = (step.to_owned(), Some(PromiseOutcome::Failed));
    }
    Some(entry)
}

fn child(parent: JobId, Relative { promise, is_detached, .. }: &Relative) -> Descendant {
    Descendant {
        id: promise.job,
        is_batch: promise.kind == PromiseKind::Batch,
        parent,
        depth: 1,
        is_detached: *is_detached,
        outcome: promise.outcome,
    }
}
