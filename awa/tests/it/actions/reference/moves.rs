//! Predicts what a move does to the jobs that leave an ordered queue.

use anyhow::{Result, ensure};
use awa::JobState::{Available, Running};
use awa::{Effect, JobId};

use super::candidates;
use crate::actions::case::{QUEUES, Verb};
use crate::actions::preview::Preview;

#[derive(Debug, PartialEq)]
enum Fate {
    KeepsOrder,
    LosesOrder,
    Stays,
}

pub fn check(seen: &Preview) -> Result<()> {
    let Verb::Move { queue: Some(queue), splits_keys, .. } = seen.call.verb else { return Ok(()) };
    if seen.call.limit.is_some() {
        return Ok(());
    }
    let target = QUEUES[queue];
    for job in candidates(seen).filter(|job| seen.before[job].queue != target) {
        let expected = fate(seen, job, target, splits_keys);
        let actual = if !seen.is_taken(job) {
            Fate::Stays
        } else if seen.plan.has(job, &[Effect::LosesOrder]) {
            Fate::LosesOrder
        } else {
            Fate::KeepsOrder
        };
        ensure!(actual == expected, "job {job}: {actual:?} instead of {expected:?}");
    }
    Ok(())
}

/// The jobs that have joined `job`'s ordering key in this queue.
fn line(seen: &Preview, job: JobId, queue: &str) -> Vec<JobId> {
    let is_in_line = |other: &JobId| {
        seen.has_place(*other)
            && seen.before[other].queue == queue
            && seen.args(*other).tenant == seen.args(job).tenant
    };
    seen.jobs().filter(is_in_line).collect()
}

fn fate(seen: &Preview, job: JobId, target: &str, splits_keys: bool) -> Fate {
    let row = &seen.before[&job];
    if !row.is_ordered() {
        return Fate::KeepsOrder;
    }
    if !target.starts_with("ordered") {
        return Fate::LosesOrder;
    }
    if !seen.has_place(job) {
        return Fate::KeepsOrder;
    }
    let (running, waiting): (Vec<_>, Vec<_>) =
        line(seen, job, &row.queue).into_iter().partition(|job| seen.before[job].state == Running);
    if !waiting.iter().all(|job| seen.call.ids.contains(job)) {
        return Fate::LosesOrder;
    }
    let has_deferred_head = waiting.iter().any(|job| seen.before[job].state != Available);
    let is_stuck = !running.is_empty() || has_deferred_head && !line(seen, job, target).is_empty();
    match (is_stuck, splits_keys) {
        (false, _) => Fate::KeepsOrder,
        (true, true) => Fate::LosesOrder,
        (true, false) => Fate::Stays,
    }
}
