//! All that differs from the untouched copy is in the plan.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use awa::Effect::{self, *};
use awa::JobId;
use awa::JobState::{Cancelled, Running};

use super::case::{Revives, Verb};
use super::evidence::{Evidence, is_unfinished, state};

use super::tables;

/// The effects that announce that a job starts, stops or runs at another time.
pub const ANNOUNCING: &[Effect] = &[Changed, Revived, AlsoCancelled, SeesCancellation, Starts];

pub fn check(seen: &Evidence) -> Result<()> {
    check_selected(seen)?;
    check_rows(seen)?;

    check_pauses(seen)?;
    for (job, step) in &seen.forgotten {
        // A discarded job loses all its steps.
        if seen.call.verb == Verb::Discard {
            expect(seen, *job, &[Changed])?;
        } else {
            expect_step(seen, *job, Forgets, step)?;
        }
    }
    for job in
        seen.jobs().filter(|job| seen.is_early(*job) && is_unfinished(&seen.acted.after, *job))
    {
        expect(seen, job, &[RunsEarly])?;
    }
    seen.jobs().try_for_each(|job| match seen.call.verb {
        Verb::Retry(_) if seen.is_retried(job) => check_retried(seen, job),
        Verb::Retry(_) | Verb::Discard => check_stranded(seen, job),
        Verb::Cancel | Verb::CancelTree { .. } => check_cancelled(seen, job),
        Verb::Reschedule { .. } if seen.is_taken(job) => check_rescheduled(seen, job),
        Verb::Rerun if seen.is_taken(job) => check_rerun(seen, job),
        Verb::Reschedule { .. } | Verb::Move { .. } | Verb::DeadLetter | Verb::Rerun => Ok(()),
    })
}

fn expect(seen: &Evidence, job: JobId, any_of: &[Effect]) -> Result<()> {
    ensure!(seen.plan.has(job, any_of), "the plan lacks {any_of:?}: job {job}");
    Ok(())
}

fn expect_step(seen: &Evidence, job: JobId, effect: Effect, step: &str) -> Result<()> {
    let mut notes = seen.plan.notes.iter().filter(|note| (note.effect, note.job) == (effect, job));
    ensure!(
        notes.any(|note| note.detail.as_deref() == Some(step)),
        "the plan lacks {effect}: {step:?} of job {job}"
    );
    Ok(())
}

fn check_selected(seen: &Evidence) -> Result<()> {
    let noted = BTreeSet::from_iter(seen.plan.notes.iter().map(|note| note.job));
    let is_covered = |id: &&JobId| {
        // A batch or the pruned root of a tree only stands for other jobs.
        let is_pruned_root = || !seen.before.contains_key(id) && seen.is_in_tree(**id);
        noted.contains(id) || seen.past.batches.contains_key(id) || is_pruned_root()
    };
    let covered = seen.call.ids.iter().filter(is_covered).count() as u64;
    let limit = seen.call.limit.unwrap_or(u64::MAX);
    ensure!(covered >= limit.min(seen.call.ids.len() as u64), "a selected job has no note");
    let is_tree = matches!(seen.call.verb, Verb::CancelTree { .. });
    ensure!(seen.plan.summary.changed() <= limit || is_tree, "the limit is exceeded");
    Ok(())
}

/// No job has run yet, so the action alone has caused these differences.
fn check_rows(seen: &Evidence) -> Result<()> {
    let mut announced = seen.plan.jobs(ANNOUNCING);
    announced.extend(seen.plan.jobs(&[RunsHook]).into_iter().filter_map(|job| seen.new_hook(job)));
    announced.extend(seen.copies.values());
    for job in tables::differing(&seen.acted.settled, &seen.untouched.settled) {
        ensure!(announced.contains(&job), "a row changes unannounced: job {job}");
    }
    Ok(())
}

fn check_pauses(seen: &Evidence) -> Result<()> {
    let reported = seen.plan.pauses();
    if !matches!(
        seen.call.verb,
        Verb::Retry(_) | Verb::Reschedule { .. } | Verb::Move { .. } | Verb::Rerun
    ) {
        ensure!(reported.is_empty(), "a pause is irrelevant");
        return Ok(());
    }
    ensure!(reported.is_subset(&seen.operator.paused), "a pause is invented");
    for job in seen.plan.jobs(&[Changed]) {
        for pause in [None, Some(seen.acted.after[&job].queue.as_str())] {
            let is_paused = seen.operator.paused.contains(&pause);
            ensure!(reported.contains(&pause) == is_paused, "the plan lacks a pause: {pause:?}");
        }
    }
    Ok(())
}

fn check_retried(seen: &Evidence, job: JobId) -> Result<()> {
    expect(seen, job, &[Changed, Revived])?;
    if state(&seen.before, job) == Some(Cancelled) && seen.operator.cancelled.contains(&job) {
        ensure!(seen.call.ids.contains(&job), "a deliberate cancellation is undone: job {job}");
    }
    if seen.retry().forget.is_none()
        && seen.has_had_hook(job)
        && !seen.operator.retried.contains(&job)
    {
        ensure!(seen.call.ids.contains(&job), "a job is revived after its hook: job {job}");
    }
    for (_, step) in seen.acted.failures.iter().filter(|(of, _)| *of == job) {
        expect_step(seen, job, Replays, step)?;
    }
    if seen.forgotten.contains(&(job, "child".into())) {
        ensure!(
            seen.plan.summary.count(Abandons) > 0,
            "a child is replaced unannounced: job {job}"
        );
    }
    if !seen.abandoners(job).is_empty() && seen.retry().forget.is_none() {
        ensure!(!seen.retry().skips_abandoned, "an abandoned child is retried: job {job}");
        let is_warned = |above| seen.plan.has(above, &[RunsUnawaited]);
        if !seen.plan.has(job, &[Revived]) || !seen.lineage(job, false).any(is_warned) {
            expect(seen, job, &[RunsUnawaited])?;
        }
    }
    // The bug is fixed, so only another job can stop it. The plan cannot know how an unfinished job will end.
    let stops = |job| seen.acted.end.get(&job).is_some_and(tables::Row::has_stopped);
    let stops_later = |job| is_unfinished(&seen.acted.after, job) && stops(job);
    if stops(job) && !seen.jobs().any(|other| seen.needs(job, other) && stops_later(other)) {
        expect(seen, job, &[CancelledAgain, FailsAgain, NeedsLostJob])?;
    }
    Ok(())
}

/// Checks a job that is not retried.
fn check_stranded(seen: &Evidence, job: JobId) -> Result<()> {
    let is_stopped_dependant = state(&seen.before, job) == Some(Cancelled)
        && state(&seen.acted.end, job) == Some(Cancelled)
        && !seen.operator.cancelled.contains(&job);
    let is_concerned = |parent| {
        seen.args(job).after.contains(&seen.args(parent).name)
            && seen.plan.has(parent, &[Changed, Revived, Stranded, HookHasRun])
    };
    if is_stopped_dependant && seen.jobs().any(is_concerned) {
        let is_behind_hook = seen.plan.summary.count(HookHasRun) > 0;
        ensure!(
            seen.retry().revives == Revives::OnlySelected || is_behind_hook,
            "a dependant is not revived: job {job}"
        );
        expect(seen, job, &[Stranded, HookHasRun])?;
    }
    Ok(())
}

fn check_rerun(seen: &Evidence, job: JobId) -> Result<()> {
    let after = seen.acted.after.iter();
    let holders =
        after.filter(|(job, row)| seen.args_of_any(**job).is_unique && row.is_unfinished());
    // A key is unique within its kind.
    let holders =
        holders.filter(|(other, _)| seen.args_of_any(**other).kind() == seen.args(job).kind());
    ensure!(holders.count() <= 1, "two jobs have one key");
    seen.warnings(job).into_iter().try_for_each(|effect| expect(seen, job, &[effect]))
}

fn check_rescheduled(seen: &Evidence, job: JobId) -> Result<()> {
    if matches!(seen.call.verb, Verb::Reschedule { hours: None }) && seen.is_group_paused(job) {
        expect(seen, job, &[GroupPaused])?;
    }
    if !seen.abandoners(job).is_empty() {
        expect(seen, job, &[RunsUnawaited])?;
    }
    Ok(())
}

fn check_cancelled(seen: &Evidence, job: JobId) -> Result<()> {
    if state(&seen.before, job) == Some(Running) && !seen.is_unchanged(job) {
        expect(seen, job, &[Stopped])?;
    }
    if !is_unfinished(&seen.before, job) {
        return Ok(());
    }
    if seen.jobs().any(|other| {
        seen.is_taken(other)
            && seen.args(job).depends_on(seen.args(other))
            && !seen.operator.retried.contains(&other)
    }) {
        expect(seen, job, &[Changed, AlsoCancelled, Starts])?;
    }
    let with_detached = seen.call.verb == Verb::CancelTree { with_detached: true };
    let is_root = |above| seen.plan.has(above, &[Changed, WrongState]);
    if !is_unfinished(&seen.acted.settled, job) {
        expect(seen, job, &[Changed, AlsoCancelled])?;
    } else if seen.lineage(job, with_detached).any(is_root) {
        ensure!(seen.call.verb == Verb::Cancel, "a descendant survives its tree: job {job}");
        expect(seen, job, &[LeftRunning])?;
    }
    Ok(())
}
