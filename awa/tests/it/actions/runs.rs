//! Every job that starts, stops or runs at another time because of the action is in the plan, or follows a job that is.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use awa::Effect::{LosesOrder, NeedsLostJob, Starts, Stranded};
use awa::JobId;

use super::case::Verb;
use super::evidence::{Evidence, is_unfinished};
use super::omissions::ANNOUNCING;
use super::state::Aftermath;
use super::tables::Row;

pub fn check(seen: &Evidence) -> Result<()> {
    let mut planned = seen.plan.jobs(ANNOUNCING);
    if seen.call.verb == Verb::Discard {
        // A repair that is under way would have reached these.
        planned.extend(seen.plan.jobs(&[Stranded, NeedsLostJob]));
    }
    let started = planned.iter().chain(seen.copies.values()).copied().filter(|job| seen.runs(*job));
    let accounted = followers(&seen.acted, started);
    // No plan can know which keys its jobs would have blocked later, by a sleep or by a child.
    let blockers = followers(&seen.untouched, planned.iter().copied());
    let Aftermath { log, end, .. } = &seen.untouched;
    let is_blocked = |job: &JobId| blockers.iter().any(|by| log.share_ordering_key(end, *job, *by));
    let unblocked = followers(&seen.untouched, log.jobs.keys().copied().filter(is_blocked));
    for job in seen.jobs().filter(|job| !planned.contains(job) && !accounted.contains(job)) {
        let round = |copy: &Aftermath| copy.runs(job).next().map(|run| run.round);
        let is_on_time = round(&seen.acted) == round(&seen.untouched);
        ensure!(is_on_time || unblocked.contains(&job), "a start changes unannounced: job {job}");
        let stops = |copy: &Aftermath| copy.end.get(&job).is_some_and(Row::has_stopped);
        let is_alike = stops(&seen.acted) == stops(&seen.untouched);
        let is_deadlocked = is_unfinished(end, job) || is_unfinished(&seen.acted.end, job);
        ensure!(is_alike || is_deadlocked, "an ending changes unannounced: job {job}");
    }
    check_order_of_copies(seen)?;
    seen.jobs().filter(|job| seen.has_place(*job)).try_for_each(|job| check_key(seen, job))
}

/// These jobs, and those that their runs start or stop in turn.
fn followers(copy: &Aftermath, jobs: impl Iterator<Item = JobId>) -> BTreeSet<JobId> {
    let mut causes = Vec::from_iter(jobs);
    let mut all = BTreeSet::from_iter(causes.clone());
    while let Some(cause) = causes.pop() {
        for (&job, args) in &copy.log.jobs {
            let follows = copy.log.needs(job, cause)
                || args.spawner == Some(cause.0)
                || copy.log.share_ordering_key(&copy.end, job, cause);
            if follows && all.insert(job) {
                causes.push(job);
            }
        }
    }
    all
}

fn check_key(seen: &Evidence, job: JobId) -> Result<()> {
    let finishes_first = |copy: &Aftermath, other| {
        let last = copy.log.runs.iter().rposition(|run| run.job == other);
        Some(last? < copy.start(job)?)
    };
    let ahead = Vec::from_iter(seen.jobs().filter(|&other| {
        seen.share_ordering_key(&seen.before, job, other)
            && seen.has_place(other)
            && finishes_first(&seen.untouched, other) == Some(true)
    }));
    let leaves = |job: &JobId| {
        !is_unfinished(&seen.acted.settled, *job)
            || seen.acted.settled[job].queue != seen.before[job].queue
    };
    if !ahead.is_empty() && ahead.iter().all(leaves) && !leaves(&job) {
        ensure!(seen.plan.has(job, &[Starts]), "a new head is unannounced: job {job}");
    }
    for other in ahead {
        let overtakes = finishes_first(&seen.acted, other) == Some(false);
        let is_noted = matches!(seen.call.verb, Verb::Move { .. })
            && [job, other].iter().any(|job| seen.plan.has(*job, &[LosesOrder]));
        ensure!(is_noted || !overtakes, "an order is lost unannounced: {job} before {other}");
    }
    Ok(())
}

/// The copies of an ordering key run in the order in which their sources first started.
fn check_order_of_copies(seen: &Evidence) -> Result<()> {
    let first_start = |job: &JobId| seen.past.runs.iter().position(|run| run.job == *job);
    for (a, copy_of_a) in &seen.copies {
        for (b, copy_of_b) in &seen.copies {
            if seen.share_ordering_key(&seen.before, *a, *b) && first_start(a) < first_start(b) {
                let starts = [copy_of_a, copy_of_b].map(|copy| seen.acted.start(*copy));
                let is_in_order = match starts {
                    [Some(a), Some(b)] => a < b,
                    [_, b] => b.is_none(),
                };
                ensure!(is_in_order, "the copy of job {b} overtakes that of job {a}");
            }
        }
    }
    Ok(())
}
