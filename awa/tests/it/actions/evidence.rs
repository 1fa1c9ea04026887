//! A plan, with what happened with and without its action.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::iter::successors;

use awa::{Effect, JobId, JobState};

use super::case::{Body, Bond, QUEUES, Retry, Verb};
use super::handler::{Args, Log};
use super::paths::{Call, applies};
use super::report::Report;
use super::state::{Aftermath, Operator};
use super::tables::{Row, Tables};

pub struct Evidence {
    pub call: Call,
    pub before: Tables,
    /// The log before the action.
    pub past: Log,
    pub operator: Operator,
    pub plan: Report,
    /// The steps that the action has removed or reset.
    pub forgotten: BTreeSet<(JobId, String)>,
    /// The new job of each job that was rerun.
    pub copies: BTreeMap<JobId, JobId>,
    pub acted: Aftermath,
    pub untouched: Aftermath,
}

pub fn state(tables: &Tables, job: JobId) -> Option<JobState> {
    tables.get(&job).map(|row| row.state)
}

pub fn is_unfinished(tables: &Tables, job: JobId) -> bool {
    tables.get(&job).is_some_and(Row::is_unfinished)
}

impl Evidence {
    /// The jobs that have existed before the action.
    pub fn jobs(&self) -> impl Iterator<Item = JobId> {
        self.past.jobs.keys().copied()
    }

    pub fn args(&self, job: JobId) -> &Args {
        &self.acted.log.jobs[&job]
    }

    pub fn retry(&self) -> Retry {
        if let Verb::Retry(retry) = self.call.verb { retry } else { Retry::default() }
    }

    pub fn is_unchanged(&self, job: JobId) -> bool {
        self.before.get(&job) == self.acted.after.get(&job)
    }

    pub fn is_retried(&self, job: JobId) -> bool {
        !is_unfinished(&self.before, job) && is_unfinished(&self.acted.after, job)
    }

    pub fn runs(&self, job: JobId) -> bool {
        self.acted.start(job).is_some()
    }

    /// The job's row as a move leaves it.
    pub fn moved(&self, job: JobId) -> Option<Row> {
        let Verb::Move { queue, priority, .. } = self.call.verb else { return None };
        let row = self.before.get(&job).filter(|row| applies(self.call.verb, row))?.clone();
        let queue = queue.map_or(row.queue, |at| QUEUES[at].into());
        Some(Row { queue, priority: priority.unwrap_or(row.priority), ..row })
    }

    pub fn is_already_there(&self, job: JobId) -> bool {
        self.moved(job).is_some_and(|row| row == self.before[&job])
    }

    pub fn is_group_paused(&self, job: JobId) -> bool {
        self.acted.after.get(&job).is_some_and(|row| row.queue == "ordered")
            && self.operator.paused_groups.contains(&self.args(job).tenant)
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
            let is_detached = self.args(spawner).bond() == Some(Bond::Detaches)
                || self.past.replaced.contains(job);
            (with_detached || !is_detached).then_some(spawner)
        })
    }

    /// The workflows that have continued without the job, or without a job above it.
    pub fn abandoners(&self, job: JobId) -> Vec<JobId> {
        self.lineage(job, false).filter_map(|job| self.past.abandoned.get(&job).copied()).collect()
    }

    pub fn needs(&self, job: JobId, other: JobId) -> bool {
        self.acted.log.needs(job, other)
    }

    pub fn share_ordering_key(&self, tables: &Tables, a: JobId, b: JobId) -> bool {
        self.acted.log.share_ordering_key(tables, a, b)
    }

    /// Whether the job is in a tree that the action cancels.
    pub fn is_in_tree(&self, job: JobId) -> bool {
        let Verb::CancelTree { with_detached } = self.call.verb else { return false };
        let roots = Vec::from_iter(self.call.ids.iter().flat_map(|id| self.members(*id)));
        self.lineage(job, with_detached).any(|above| roots.contains(&above))
    }

    /// The hook that the action has enqueued for the job.
    pub fn new_hook(&self, job: JobId) -> Option<JobId> {
        let mut new =
            self.acted.log.jobs.keys().copied().filter(|id| !self.past.jobs.contains_key(id));
        new.find(|hook| self.args(*hook).hook_of.as_ref() == Some(&self.args(job).name))
    }

    /// Whether the job's hook was enqueued before the action.
    pub fn has_had_hook(&self, job: JobId) -> bool {
        self.past.jobs.values().any(|hook| hook.hook_of.as_ref() == Some(&self.args(job).name))
    }

    /// Whether the action brings a scheduled job forward.
    pub fn is_early(&self, job: JobId) -> bool {
        let Some(before) = self.before.get(&job) else { return false };
        let was_scheduled = match before.state {
            JobState::Scheduled => true,
            JobState::Cancelled => self.past.runs.iter().all(|run| run.job != job),
            _ => false,
        };
        was_scheduled
            && self.acted.after.get(&job).is_some_and(|it| it.due_in_hours < before.due_in_hours)
    }

    /// What the plan must say about a job that is rerun.
    pub fn warnings(&self, job: JobId) -> Vec<Effect> {
        let args = self.args(job);
        let repeats = (args.spec.body != Body::Plain).then_some(Effect::RepeatsEffects);
        repeats
            .into_iter()
            .chain((!args.after.is_empty()).then_some(Effect::LosesParents))
            .collect()
    }

    pub fn is_taken(&self, job: JobId) -> bool {
        self.plan.has(job, &[Effect::Changed, Effect::Revived, Effect::AlsoCancelled])
    }
}

impl Log {
    /// Whether `job` depends on `other`, or its handler waits for it.
    pub fn needs(&self, job: JobId, other: JobId) -> bool {
        use Bond::*;
        let args = &self.jobs[&job];
        let waits = matches!(args.bond(), Some(Awaits | AwaitsBatch | Refunds | TimesOut | Races));
        let is_child = self.jobs[&other].spawner == Some(job.0) && !self.replaced.contains(&other);
        args.depends_on(&self.jobs[&other]) || waits && is_child
    }

    pub fn share_ordering_key(&self, tables: &Tables, a: JobId, b: JobId) -> bool {
        let queue = |job| tables.get(&job).filter(|row| row.is_ordered()).map(|row| &row.queue);
        a != b
            && queue(a).is_some()
            && queue(a) == queue(b)
            && self.jobs[&a].tenant == self.jobs[&b].tenant
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?} of {:?}\n{}", self.call.verb, self.call.ids, self.plan.summary)?;
        writeln!(f, "Before, after, settled, in the end, and in the end if untouched:")?;
        let Aftermath { after, settled, end, log, .. } = &self.acted;
        for (job, args) in &log.jobs {
            let states = [&self.before, after, settled, end, &self.untouched.end]
                .map(|tables| state(tables, *job).map_or("-", JobState::as_str));
            writeln!(f, "  {job} {}: {}", args.name, states.join(" "))?;
        }
        write!(f, "Runs: {log}\nRuns if untouched: {}", self.untouched.log)
    }
}

impl fmt::Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.runs.iter().try_for_each(|run| write!(f, "{}@{} ", run.name, run.round))
    }
}
