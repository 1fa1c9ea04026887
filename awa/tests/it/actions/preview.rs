//! A plan, with all that is known of the state for which it was made.

use std::collections::BTreeSet;
use std::fmt;
use std::iter::successors;

use anyhow::{Result, ensure};
use awa::{Effect, JobId, JobState};

use super::case::{Bond, Request, Retry, Verb};
use super::evidence::{is_unfinished, state};
use super::handler::{Args, Log};
use super::paths::Call;
use super::report::Report;
use super::state::{Operator, State};
use super::tables::{self, Journals, Tables};

pub struct Preview {
    pub call: Call,
    pub before: Tables,
    /// The log before the action.
    pub past: Log,
    pub operator: Operator,
    /// Those of the selected jobs.
    pub journals: Journals,
    /// Their stored failures.
    pub failures: BTreeSet<(JobId, String)>,
    pub plan: Report,
}

impl Preview {
    /// `None` if the action is rightly rejected.
    pub async fn of(request: &Request, state: &State, before: &Tables) -> Result<Option<Self>> {
        let call = Call::resolve(request, state, before).await;
        let action = || call.action(&state.client, call.by_ids());
        let leaves_paused_group = call.leaves_paused_group(state, before);
        let plan = match Report::plan(action()).await {
            Err(_) if leaves_paused_group || call.lacks_step(&state.client).await => {
                ensure!(action().await.is_err(), "only the preview is rejected");
                return Ok(None);
            }
            plan => plan?,
        };
        ensure!(call.limit.is_some() || !leaves_paused_group, "a job leaves its paused group");
        let past = state.handler.log().clone();
        Ok(Some(Self {
            journals: tables::journals(&state.client, &call.ids).await,
            failures: tables::failures(&state.client, &call.ids).await,
            call,
            before: before.clone(),
            past,
            operator: state.operator.clone(),
            plan,
        }))
    }

    /// The jobs that have existed before the action.
    pub fn jobs(&self) -> impl Iterator<Item = JobId> {
        self.past.jobs.keys().copied()
    }

    pub fn args(&self, job: JobId) -> &Args {
        &self.past.jobs[&job]
    }

    pub fn retry(&self) -> Retry {
        if let Verb::Retry(retry) = self.call.verb { retry } else { Retry::default() }
    }

    /// Whether the job had joined its ordering key before the action.
    pub fn has_place(&self, job: JobId) -> bool {
        let has_begun = self.past.runs.iter().any(|run| run.job == job);
        state(&self.before, job) == Some(JobState::Available)
            || has_begun && is_unfinished(&self.before, job)
    }

    /// The job itself, or the members of a batch.
    pub fn members(&self, id: JobId) -> Vec<JobId> {
        let Some(name) = self.past.batches.get(&id) else { return vec![id] };
        self.jobs().filter(|job| self.args(*job).batch.as_ref() == Some(name)).collect()
    }

    pub fn spawner(&self, job: JobId) -> Option<JobId> {
        self.args(job).spawner.map(JobId)
    }

    /// The job and the workflows above it.
    pub fn lineage(&self, job: JobId, with_detached: bool) -> impl Iterator<Item = JobId> {
        successors(Some(job), move |job| {
            let spawner = self.spawner(*job)?;
            let is_detached = self.args(spawner).bond().is_some_and(Bond::is_detached)
                || self.past.replaced.contains(job);
            (with_detached || !is_detached).then_some(spawner)
        })
    }

    /// The workflows that have continued without the job, or without a job above it.
    pub fn abandoners(&self, job: JobId) -> Vec<JobId> {
        self.lineage(job, false).filter_map(|job| self.past.abandoned.get(&job).copied()).collect()
    }

    pub fn needs(&self, job: JobId, other: JobId) -> bool {
        self.past.needs(job, other)
    }

    /// Whether the job is in a tree that the action cancels.
    pub fn is_in_tree(&self, job: JobId) -> bool {
        let Verb::CancelTree { with_detached } = self.call.verb else { return false };
        let roots = Vec::from_iter(self.call.ids.iter().flat_map(|id| self.members(*id)));
        self.lineage(job, with_detached).any(|above| roots.contains(&above))
    }

    /// Whether the job's hook was enqueued before the action.
    pub fn has_had_hook(&self, job: JobId) -> bool {
        self.past.jobs.values().any(|hook| hook.hook_of.as_ref() == Some(&self.args(job).name))
    }

    pub fn is_taken(&self, job: JobId) -> bool {
        self.plan.has(job, &[Effect::Changed, Effect::Revived, Effect::AlsoCancelled])
    }
}

impl fmt::Display for Preview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?} of {:?}\n{}", self.call.verb, self.call.ids, self.plan.summary)?;
        for (job, args) in &self.past.jobs {
            let state = state(&self.before, *job).map_or("gone", JobState::as_str);
            writeln!(f, "  {job} {}: {state}, {:?}", args.name, args.spec)?;
        }
        Ok(())
    }
}
