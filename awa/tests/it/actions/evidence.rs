//! A plan, with what happened with and without its action.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Deref;

use awa::{Effect, JobId, JobState};

use super::case::{Body, Bond, QUEUES, Verb};
use super::handler::{Args, Log};
use super::paths::applies;
use super::preview::Preview;
use super::state::Aftermath;
use super::tables::{Row, Tables};

pub struct Evidence {
    pub preview: Preview,
    /// The steps that the action has removed or reset.
    pub forgotten: BTreeSet<(JobId, String)>,
    /// The new job of each job that was rerun.
    pub copies: BTreeMap<JobId, JobId>,
    pub acted: Aftermath,
    pub untouched: Aftermath,
}

impl Deref for Evidence {
    type Target = Preview;

    fn deref(&self) -> &Preview {
        &self.preview
    }
}

pub fn state(tables: &Tables, job: JobId) -> Option<JobState> {
    tables.get(&job).map(|row| row.state)
}

pub fn is_unfinished(tables: &Tables, job: JobId) -> bool {
    tables.get(&job).is_some_and(Row::is_unfinished)
}

impl Evidence {
    /// Unlike [`Preview::args`], this also knows the jobs that were created later.
    pub fn args_of_any(&self, job: JobId) -> &Args {
        &self.acted.log.jobs[&job]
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

    pub fn share_ordering_key(&self, tables: &Tables, a: JobId, b: JobId) -> bool {
        self.acted.log.share_ordering_key(tables, a, b)
    }

    /// The hook that the action has enqueued for the job.
    pub fn new_hook(&self, job: JobId) -> Option<JobId> {
        let mut new =
            self.acted.log.jobs.keys().copied().filter(|id| !self.past.jobs.contains_key(id));
        new.find(|hook| self.args_of_any(*hook).hook_of.as_ref() == Some(&self.args(job).name))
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
}

impl Log {
    /// Whether `job` depends on `other`, or its handler waits for it.
    pub fn needs(&self, job: JobId, other: JobId) -> bool {
        use Bond::*;
        let args = &self.jobs[&job];
        let waits = matches!(
            args.bond(),
            Some(Awaits | AwaitsBatch | AwaitsDetached | Refunds | TimesOut | Races)
        );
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
