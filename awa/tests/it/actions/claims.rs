//! What each note of a plan claims really happens.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use awa::JobState::{Available, Cancelled, Completed, Failed, Running};
use awa::{ActionReport, Effect, JobId, Note};

use super::case::{QUEUES, Revives, Verb};
use super::evidence::{Evidence, is_unfinished, state};
use super::paths::applies;
use super::tables::Row;

pub fn check(seen: &Evidence) -> Result<()> {
    for note in &seen.plan.notes {
        let holds = match seen.call.verb {
            _ if note.effect == Effect::Changed => is_changed(seen, note.job),
            _ if note.effect.is_skip() => is_skipped(seen, note),
            _ if note.effect == Effect::Starts => starts(seen, note),
            _ if note.effect == Effect::RunsEarly => runs_early(seen, note.job),
            Verb::Discard if note.effect == Effect::NeedsLostJob => {
                is_unfinished(&seen.before, note.job) && may_need_cause(seen, note)
            }
            Verb::Retry(_) | Verb::Discard | Verb::DeadLetter => follows_retry(seen, note),
            Verb::Cancel | Verb::CancelTree { .. } => follows_cancel(seen, note),
            Verb::Reschedule { .. } | Verb::Move { .. } => follows_move(seen, note),
            Verb::Rerun => {
                seen.is_taken(note.job) && seen.warnings(note.job).contains(&note.effect)
            }
        };
        ensure!(holds, "{} is untrue: {note:?}", note.effect);
    }
    check_counts(seen)?;
    check_sample(seen)
}

fn check_counts(seen: &Evidence) -> Result<()> {
    let mut expected = BTreeMap::<_, u64>::new();
    for job in seen.plan.jobs(&[Effect::Changed, Effect::Revived]) {
        let args = seen.args(job);
        // Only a cancelled job can be changed after it is pruned.
        let state = state(&seen.before, job).unwrap_or(Cancelled);
        *expected
            .entry((args.kind().into(), QUEUES[args.spec.queue].into(), state))
            .or_default() += 1;
    }
    let counts = seen.plan.summary.counts().map(|it| ((it.kind, it.queue, it.state), it.jobs));
    let counts = BTreeMap::from_iter(counts);
    ensure!(counts == expected, "the counts are wrong: {counts:?}");
    Ok(())
}

fn check_sample(seen: &Evidence) -> Result<()> {
    let taken = [Effect::Changed, Effect::Revived].into_iter().flat_map(|it| seen.plan.jobs(&[it]));
    let listed = taken.take(ActionReport::SAMPLE_MAX).filter(|job| seen.before.contains_key(job));
    let sample = seen.plan.summary.jobs();
    let is_right = sample.iter().map(|it| it.row.job).eq(BTreeSet::from_iter(listed))
        && sample.iter().all(|it| it.args_start.is_some());
    ensure!(is_right, "the sample is wrong: {sample:?}");
    Ok(())
}

fn starts(seen: &Evidence, note: &Note) -> bool {
    let job = note.job;
    let follows_batch = needed_causes(seen, note)
        .iter()
        .any(|member| Some(*member) != note.cause && seen.is_taken(*member));
    let is_new_head = note.cause.is_some_and(|head| {
        seen.is_taken(head) && seen.share_ordering_key(&seen.before, job, head)
    }) && seen
        .acted
        .log
        .runs
        .iter()
        .take_while(|run| run.job != job)
        .all(|run| !seen.share_ordering_key(&seen.acted.after, job, run.job));
    // Another parent may still fail, and a member may never finish.
    let may_wait =
        seen.args(job).after.len() > 1 || seen.acted.end.values().any(Row::is_unfinished);
    !seen.is_taken(job) && (is_new_head || follows_batch) && (seen.runs(job) || may_wait)
}

fn runs_early(seen: &Evidence, job: JobId) -> bool {
    let after = &seen.acted.after[&job];
    seen.is_taken(job)
        && seen.before.get(&job).is_none_or(|row| after.due_in_hours < row.due_in_hours)
}

fn is_changed(seen: &Evidence, job: JobId) -> bool {
    let before = seen.before.get(&job).cloned();
    let after = seen.acted.after.get(&job).cloned();
    let verb = seen.call.verb;
    let is_selected = seen.call.ids.contains(&job) || seen.is_in_tree(job);
    if !is_selected || before.as_ref().is_some_and(|row| !applies(verb, row)) {
        return false;
    }
    match verb {
        Verb::Retry(_) => {
            seen.is_retried(job)
                && after.is_some_and(|row| row.attempt == 0)
                && seen.acted.runs(job).all(|run| run.is_corrected == seen.call.args.is_some())
        }
        Verb::Discard => after.is_none() && !seen.runs(job),
        Verb::DeadLetter => after == before.map(|row| Row { is_dead_letter: true, ..row }),
        Verb::Cancel | Verb::CancelTree { .. } => {
            after.is_some_and(|row| row.state == Cancelled) && !seen.runs(job)
        }
        Verb::Reschedule { hours: None } => after.is_some_and(|row| row.state == Available),
        Verb::Reschedule { hours } => after == before.map(|row| Row { due_in_hours: hours, ..row }),
        Verb::Move { .. } => after != before && after == seen.moved(job),
        Verb::Rerun => seen.copies.get(&job).is_some_and(|copy| {
            let fresh = before.map(|row| Row { state: Available, attempt: 0, ..row });
            let is_blocked =
                is_unfinished(&seen.acted.end, *copy) && seen.before[&job].is_ordered();
            seen.is_unchanged(job)
                && !seen.runs(job)
                && seen.acted.after.get(copy) == fresh.as_ref()
                && seen.args_of_any(*copy) == seen.args(job)
                && (state(&seen.acted.end, *copy) == Some(Completed) || is_blocked)
        }),
    }
}

fn is_skipped(seen: &Evidence, note: &Note) -> bool {
    let job = note.job;
    let before = seen.before.get(&job);
    let detail = note.detail.as_deref();
    let has_reason = match note.effect {
        Effect::NotFound => before.is_none(),
        Effect::WrongState if seen.is_already_there(job) => detail == Some("already there"),
        Effect::WrongState if before.is_none() => match seen.call.verb {
            Verb::Cancel | Verb::CancelTree { .. } => {
                matches!(detail, Some("failed" | "cancelled"))
            }
            _ => detail == Some("completed"),
        },
        Effect::WrongState => before
            .is_some_and(|row| !applies(seen.call.verb, row) && detail == Some(row.state.as_str())),
        Effect::KeyHeld => {
            let holds =
                |job| seen.args_of_any(job).is_unique && is_unfinished(&seen.acted.after, job);
            seen.args(job).is_unique && note.cause.is_some_and(holds)
        }
        Effect::Superseded => note.cause.is_some_and(|newer| {
            newer > job
                && seen.call.ids.contains(&newer)
                && [job, newer].iter().all(|it| seen.args(*it).is_unique)
        }),
        Effect::GivenUp => {
            (seen.retry().skips_abandoned || !seen.call.ids.contains(&job))
                && is_abandoned(seen, note)
        }
        Effect::LeftBehind => before.is_some_and(Row::is_ordered),
        // Nothing races with these actions, and nothing is damaged.
        _ => false,
    };
    has_reason && seen.is_unchanged(job)
}

fn is_abandoned(seen: &Evidence, note: &Note) -> bool {
    let workflows = seen.abandoners(seen.members(note.job)[0]);
    note.cause.is_some_and(|cause| workflows.contains(&cause)) && names_cause(note)
}

fn has_caught_another(seen: &Evidence, note: &Note) -> bool {
    let mut workflows = seen.lineage(note.job, false).skip(1);
    let catches = |job| seen.args(job).bond() == Some(super::case::Bond::IgnoresAndCatches);
    workflows.any(|job| Some(job) == note.cause && catches(job)) && names_cause(note)
}

fn names_cause(note: &Note) -> bool {
    let mut words = note.detail.iter().flat_map(|detail| detail.split(' '));
    note.cause.is_some_and(|cause| words.any(|word| word == cause.to_string()))
}

/// The jobs that the note blames and that its job needs.
fn needed_causes(seen: &Evidence, note: &Note) -> Vec<JobId> {
    let causes = note.cause.into_iter().flat_map(|cause| seen.members(cause));
    causes.filter(|cause| seen.needs(note.job, *cause)).collect()
}

/// No plan can know whether a workflow is going to await its child.
fn may_need_cause(seen: &Evidence, note: &Note) -> bool {
    let mut causes = note.cause.into_iter().flat_map(|cause| seen.members(cause));
    causes.any(|cause| {
        (seen.needs(note.job, cause) || seen.spawner(cause) == Some(note.job))
            && (seen.is_taken(cause) || seen.plan.has(cause, &[Effect::Stranded]))
    })
}

fn follows_retry(seen: &Evidence, note: &Note) -> bool {
    let job = note.job;
    let end = state(&seen.acted.end, job);
    let causes = needed_causes(seen, note);
    let cause_fails = causes.iter().any(|job| state(&seen.acted.end, *job) != Some(Completed));
    let runs_step = |step: &str| seen.acted.runs(job).any(|run| run.steps.contains(&step));
    match note.effect {
        Effect::Stranded => {
            matches!(end, None | Some(Failed | Cancelled))
                && seen.is_unchanged(job)
                && !seen.runs(job)
                && !causes.is_empty()
        }
        Effect::KeptCancelled => {
            seen.operator.cancelled.contains(&job)
                && !seen.call.ids.contains(&job)
                && seen.is_unchanged(job)
                && !seen.runs(job)
        }
        Effect::HookHasRun => {
            seen.has_had_hook(job)
                && !seen.call.ids.contains(&job)
                && seen.is_unchanged(job)
                && !seen.runs(job)
        }
        Effect::Abandons => note.cause.is_some_and(|workflow| {
            seen.forgotten.contains(&(workflow, "child".into()))
                && seen.members(job).iter().all(|child| {
                    seen.spawner(*child) == Some(workflow) && seen.is_unchanged(*child)
                })
        }),
        _ if !seen.is_retried(job) => false,
        Effect::Forgets => {
            note.detail.clone().is_some_and(|step| seen.forgotten.contains(&(job, step)))
        }
        Effect::Revived => {
            seen.retry().revives != Revives::OnlySelected || seen.retry().forget.is_some()
        }
        Effect::RunsUnawaited => is_abandoned(seen, note) || has_caught_another(seen, note),
        Effect::CancelledAgain => !seen.runs(job) && cause_fails && names_cause(note),
        Effect::FailsAgain => {
            // A workflow that repeats its wait may catch the failure again.
            let repeats_wait =
                seen.retry().forget == Some(super::case::Forget::From("child result"));
            (end != Some(Completed) || repeats_wait) && cause_fails && names_cause(note)
        }
        Effect::NeedsLostJob => {
            let is_lost = |job: &JobId| {
                !seen.before.contains_key(job) && note.detail == Some(format!("needs job {job}"))
            };
            end != Some(Completed) && causes.iter().any(is_lost)
        }
        Effect::Replays => note.detail.as_ref().is_some_and(|step| {
            seen.acted.failures.contains(&(job, step.clone())) && !runs_step(step)
        }),
        Effect::GroupPaused => follows_move(seen, note),
        _ => false,
    }
}

fn follows_cancel(seen: &Evidence, note: &Note) -> bool {
    let job = note.job;
    let is_below_cause = || {
        let causes = Vec::from_iter(note.cause.into_iter().flat_map(|id| seen.members(id)));
        note.cause != Some(job) && seen.lineage(job, true).any(|above| causes.contains(&above))
    };
    let needs_cancelled = || needed_causes(seen, note).iter().any(|cause| seen.is_taken(*cause));
    match note.effect {
        Effect::BatchCancelled => seen.past.batches.get(&job).is_some_and(|name| {
            let is_part = |job: &JobId| {
                seen.args(*job).after.iter().chain(&seen.args(*job).batch).any(|it| it == name)
            };
            !seen.jobs().filter(is_part).any(|job| seen.runs(job))
        }),
        _ if !is_unfinished(&seen.before, job) => false,
        Effect::RunsHook => {
            seen.is_taken(job) && seen.new_hook(job).is_some_and(|it| seen.runs(it))
        }
        Effect::Stopped => state(&seen.before, job) == Some(Running) && seen.is_taken(job),
        Effect::AlsoCancelled => {
            !seen.runs(job)
                && !seen.plan.has(job, &[Effect::Changed])
                && (is_below_cause() || needs_cancelled())
        }
        Effect::SeesCancellation => !seen.is_taken(job) && may_need_cause(seen, note),
        Effect::LeftRunning => is_unfinished(&seen.acted.settled, job) && is_below_cause(),
        _ => false,
    }
}

fn follows_move(seen: &Evidence, note: &Note) -> bool {
    let job = note.job;
    match note.effect {
        _ if !seen.is_taken(job) => false,
        Effect::RunsUnawaited => is_abandoned(seen, note),
        Effect::LosesOrder => seen.before[&job].is_ordered(),
        Effect::GroupPaused => {
            let group = format!("group {:?} of queue \"ordered\"", seen.args(job).tenant);
            seen.is_group_paused(job)
                && seen.acted.runs(job).all(|run| run.round > 0)
                && note.detail == Some(group)
        }
        _ => false,
    }
}
