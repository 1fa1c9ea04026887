//! Predicts from the manual which jobs an action takes, and how.
//!
//! The other checks compare a plan with its execution, so they accept any decision that both share. These predictions use
//! only the request, the stored rows and the handler's log.

mod forgetting;
mod moves;
mod revivals;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use awa::{Effect, JobId};

use super::case::Verb;
use super::evidence::is_unfinished;
use super::paths::applies;
use super::preview::Preview;

pub fn check(seen: &Preview) -> Result<()> {
    check_limit(seen)?;
    match seen.call.verb {
        Verb::Retry(_) => {
            check_keys(seen, |rivals| rivals.first())?;
            forgetting::check(seen)?;
            revivals::check(seen)
        }
        Verb::Rerun => check_keys(seen, |rivals| rivals.last()),
        Verb::CancelTree { .. } => check_tree(seen),
        Verb::Move { .. } => moves::check(seen),
        // The other checks leave these no choice: a job is taken if and only if its state fits.
        Verb::Discard | Verb::DeadLetter | Verb::Cancel | Verb::Reschedule { .. } => Ok(()),
    }
}

/// The selected jobs to whose states the verb applies, ascending.
fn candidates(seen: &Preview) -> impl Iterator<Item = JobId> {
    let fits = |job: &JobId| seen.before.get(job).is_some_and(|row| applies(seen.call.verb, row));
    seen.call.ids.iter().copied().filter(fits)
}

/// A limit takes the lowest ids, without counting abandoned children. A cancellation goes by state instead.
fn check_limit(seen: &Preview) -> Result<()> {
    if matches!(seen.call.verb, Verb::Cancel | Verb::CancelTree { .. }) {
        return Ok(());
    }
    let noted = BTreeSet::from_iter(seen.plan.notes.iter().map(|note| note.job));
    let Some(first_left) = candidates(seen).find(|job| !noted.contains(job)) else { return Ok(()) };
    let changed = seen.plan.jobs(&[Effect::Changed]);
    let taken = candidates(seen).find(|job| *job > first_left && changed.contains(job));
    ensure!(taken.is_none(), "the limit takes {taken:?} before job {first_left}");
    let counts = |job: &&JobId| noted.contains(job) && !seen.plan.has(**job, &[Effect::GivenUp]);
    let counted = seen.call.ids.iter().filter(counts).count() as u64;
    let is_used_up = seen.call.limit.is_some_and(|limit| counted >= limit);
    let has_batch = seen.call.ids.iter().any(|id| seen.past.batches.contains_key(id));
    ensure!(is_used_up || has_batch, "job {first_left} is left, although the limit has room");
    Ok(())
}

/// Of the selected jobs that share a unique key, `winner` gets it, unless an unfinished job holds it.
fn check_keys(seen: &Preview, winner: fn(&[JobId]) -> Option<&JobId>) -> Result<()> {
    if seen.call.limit.is_some() {
        return Ok(());
    }
    // A key is unique within its kind.
    let mut by_kind = BTreeMap::<_, Vec<_>>::new();
    for job in candidates(seen).filter(|job| seen.args(*job).is_unique) {
        by_kind.entry(seen.args(job).kind()).or_default().push(job);
    }
    for (kind, rivals) in by_kind {
        let has_key = |job| seen.args(job).is_unique && seen.args(job).kind() == kind;
        let is_held = seen.jobs().any(|job| has_key(job) && is_unfinished(&seen.before, job));
        let expected = Vec::from_iter(winner(&rivals).filter(|_| !is_held));
        let taken = Vec::from_iter(rivals.iter().filter(|job| seen.is_taken(**job)));
        ensure!(taken == expected, "{taken:?} get a unique key instead of {expected:?}");
    }
    Ok(())
}

/// A tree's cancellation takes its unfinished jobs, whatever has become of the jobs between them.
fn check_tree(seen: &Preview) -> Result<()> {
    if seen.call.limit.is_some() {
        return Ok(());
    }
    let is_live = |job: &JobId| seen.is_in_tree(*job) && is_unfinished(&seen.before, *job);
    let expected = BTreeSet::from_iter(seen.jobs().filter(is_live));
    let taken = seen.plan.jobs(&[Effect::Changed]);
    ensure!(taken == expected, "the tree has {taken:?} instead of {expected:?}");
    Ok(())
}
