//! Predicts which jobs a retry revives, as a lower and an upper bound.
//!
//! The bounds differ where the handler's log cannot tell, as for a job that was pruned.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use awa::JobId;
use awa::JobState::{Cancelled, Completed, Failed};

use crate::actions::case::{Bond, Revives};
use crate::actions::evidence::state;
use crate::actions::preview::Preview;
use crate::actions::tables::Row;

/// Whether a retry that affects one job affects another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    Never,
    Maybe,
    Always,
}

use Reach::*;

pub fn check(seen: &Preview) -> Result<()> {
    // Forgetting changes the relations.
    if seen.retry().revives == Revives::OnlySelected || seen.retry().forget.is_some() {
        return Ok(());
    }
    let required = closure(seen, Always);
    let allowed = closure(seen, Maybe);
    for job in seen.jobs().filter(|job| !seen.call.ids.contains(job)) {
        if seen.is_taken(job) {
            ensure!(allowed.contains(&job), "job {job} is revived, but is not downstream");
        } else {
            ensure!(!required.contains(&job), "job {job} is downstream, but is not revived");
        }
    }
    Ok(())
}

/// The jobs that the retry affects with at least this certainty.
fn closure(seen: &Preview, certainty: Reach) -> BTreeSet<JobId> {
    let mut pending = Vec::from_iter(seen.jobs().filter(|job| starts_at(seen, *job) >= certainty));
    let mut reached = BTreeSet::from_iter(pending.clone());
    while let Some(from) = pending.pop() {
        for job in seen.jobs() {
            let relation = depends_on(seen, job, from)
                .max(waits_for(seen, job, from))
                .max(is_child_of(seen, job, from));
            if relation.min(may_revive(seen, job)) >= certainty && reached.insert(job) {
                pending.push(job);
            }
        }
    }
    reached
}

fn starts_at(seen: &Preview, job: JobId) -> Reach {
    let as_selected = match seen.retry().revives {
        _ if !seen.call.ids.contains(&job) => Never,
        _ if seen.is_taken(job) => Always,
        Revives::Downstream => Maybe,
        Revives::ByDefault | Revives::OnlySelected => Never,
    };
    let batches = seen.call.ids.iter().filter(|id| seen.past.batches.contains_key(id));
    batches.map(|batch| follows_selected_batch(seen, job, *batch)).fold(as_selected, Reach::max)
}

/// A batch stands for its members, and passes the retry on to the jobs that need it.
fn follows_selected_batch(seen: &Preview, job: JobId, batch: JobId) -> Reach {
    let members = seen.members(batch);
    let is_certain = seen.spawner(job).is_none() && seen.call.limit.is_none();
    let relation = if members.contains(&job) && is_certain {
        Always
    } else if members.iter().any(|member| *member == job || seen.needs(job, *member)) {
        Maybe
    } else {
        Never
    };
    relation.min(may_revive(seen, job))
}

/// What the job's own past allows, however it is related. A retry can pass through a job that it doesn't retry.
fn may_revive(seen: &Preview, job: JobId) -> Reach {
    let has_stopped = seen.before.get(&job).is_some_and(Row::has_stopped);
    let was_retried = seen.operator.retried.contains(&job);
    // A workflow that has caught any failure, or decided any race, may have continued without its children.
    let is_below_a_catch = seen.lineage(job, false).skip(1).any(|above| {
        matches!(seen.args(above).bond(), Some(Bond::IgnoresAndCatches | Bond::Races))
    });
    if seen.call.ids.contains(&job) {
        Maybe
    } else if seen.operator.cancelled.contains(&job) || seen.has_had_hook(job) && !was_retried {
        Never
    } else if has_stopped
        && !seen.has_had_hook(job)
        && !is_below_a_catch
        && seen.abandoners(job).is_empty()
    {
        Always
    } else {
        Maybe
    }
}

fn depends_on(seen: &Preview, job: JobId, parent: JobId) -> Reach {
    let parent = seen.args(parent);
    // The follow-up of a tolerant batch runs whatever its members do.
    let batch = parent.batch.iter().filter(|name| !seen.past.tolerant_batches.contains(*name));
    let mut names = batch.chain([&parent.name]);
    if names.any(|name| seen.args(job).after.contains(name)) { Always } else { Never }
}

/// Whether the workflow has spawned the child, and has not continued without it.
fn keeps(seen: &Preview, workflow: JobId, child: JobId) -> bool {
    let batches = seen.past.batches.keys().filter(|id| seen.members(**id).contains(&child));
    seen.spawner(child) == Some(workflow)
        && batches.chain([&child]).all(|id| !seen.past.abandoned.contains_key(id))
}

fn fails_with_its_child(seen: &Preview, workflow: JobId) -> bool {
    use Bond::*;
    matches!(seen.args(workflow).bond(), Some(Awaits | AwaitsBatch | AwaitsDetached))
}

fn waits_for(seen: &Preview, workflow: JobId, child: JobId) -> Reach {
    if !keeps(seen, workflow, child) || !seen.needs(workflow, child) {
        return Never;
    }
    match state(&seen.before, workflow) {
        Some(Failed) if fails_with_its_child(seen, workflow) => Always,
        Some(Cancelled) => Never,
        _ => Maybe,
    }
}

fn is_child_of(seen: &Preview, child: JobId, workflow: JobId) -> Reach {
    if !keeps(seen, workflow, child) || seen.args(workflow).bond() == Some(Bond::Detaches) {
        return Never;
    }
    let awaits = fails_with_its_child(seen, workflow);
    let is_detached = seen.args(workflow).bond() == Some(Bond::AwaitsDetached);
    // A child stays cancelled if it was cancelled with an earlier run of its parent.
    let is_first_run = !seen.operator.retried.contains(&workflow);
    match (state(&seen.before, workflow), state(&seen.before, child)) {
        (Some(Completed), _) | (_, Some(Completed)) => Never,
        (Some(Cancelled), _) if is_detached && is_first_run => Never,
        (Some(Cancelled), _) if is_detached => Maybe,
        (Some(Failed | Cancelled), Some(Failed)) => Always,
        (Some(Failed), Some(Cancelled)) if awaits && is_first_run => Always,
        (Some(Cancelled), Some(Cancelled)) if is_first_run => Always,
        _ => Maybe,
    }
}
