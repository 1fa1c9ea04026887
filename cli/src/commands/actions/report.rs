//! Renders an action's effects, and names the commands that repair what it has left undone.

use std::collections::BTreeSet;
use std::process::ExitCode;

use awa::{ActionReport, Effect, JobId, Note};
use serde_json::{Value, json};

use super::Answer;
use crate::commands::pause::{pause_json, still_paused};
use crate::commands::{Done, Invocation};
use crate::draw::shown_lines;
use crate::suggest;

pub(super) const INCLUDE_ABANDONED: &str =
    "To retry an abandoned child anyway, name its id or add --include-abandoned.";

/// Prints a result. Effects that need attention are warnings.
pub(super) fn print(
    invocation: &Invocation,
    mut answer: Answer,
    report: &ActionReport,
    is_repairable: bool,
) -> Done {
    let mut lines = vec![answer.text.clone()];
    let mut warnings = Vec::new();
    for effect in uncovered(&answer, report) {
        let line = line(report, effect);
        match advice(&answer, report, effect) {
            Some(advice) if is_repairable => {
                warnings.push(format!("{line} {}", suggest::in_text(&advice)))
            }
            Some(_) | None => lines.push(line),
        }
    }
    if report.changed() + report.count(Effect::Revived) > 0 {
        warnings.extend(still_paused(report.pauses(), None));
    }
    add_effects(&mut answer.json, report);
    invocation.say(&lines.join("\n"), &answer.json)?;
    warnings.iter().for_each(|warning| eprintln!("awa: {warning}"));
    warn_of_doubts(report);
    Ok(ExitCode::from(answer.code))
}

pub(super) fn uncovered(answer: &Answer, report: &ActionReport) -> impl Iterator<Item = Effect> {
    report.effects().filter(|effect| !answer.covered.contains(effect))
}

pub(super) fn line(report: &ActionReport, effect: Effect) -> String {
    // Only the label is free of users' text.
    let label = report.label(effect);
    shown_lines(&report.line(effect).replacen(&label, &suggest::in_text(&label), 1))
}

/// Adds `effects`, `gaps` and `paused`, if the action does more than change its jobs. In an array, the first element gets them.
pub(super) fn add_effects(json: &mut Value, report: &ActionReport) {
    if let Some(first) = json.get_mut(0) {
        return add_effects(first, report);
    }
    for effect in report.effects().filter(|effect| *effect != Effect::Changed) {
        let sample = Vec::from_iter(report.sample(effect).iter().map(note_json));
        json["effects"][effect.as_str()] =
            json!({ "count": report.count(effect), "sample": sample });
    }
    if !report.gaps().is_empty() {
        json["gaps"] = report.gaps().into();
    }
    if !report.settings_left().is_empty() {
        json["settings_left"] = report.settings_left().into();
    }
    if !report.pauses().is_empty() {
        json["paused"] = report.pauses().iter().map(pause_json).collect();
    }
}

fn note_json(Note { job, cause, detail, .. }: &Note) -> Value {
    json!({ "job": job.0, "cause": cause.map(|job| job.0), "detail": detail })
}

fn advice(answer: &Answer, report: &ActionReport, effect: Effect) -> Option<String> {
    let notes = report.sample(effect);
    let mut ids = BTreeSet::from_iter(notes.iter().map(|note| note.cause.unwrap_or(note.job)));
    // A downstream retry needs only the start of each chain.
    ids.retain(|id| effect != Effect::Stranded || notes.iter().all(|note| note.job != *id));
    let ids = Vec::from_iter(ids.iter().map(ToString::to_string));
    let first = ids.first().map_or("ID", String::as_str);
    let all = ids.join(" ");
    Some(match effect {
        Effect::Stranded if answer.is_downstream => String::from(
            "A downstream retry stops at any job that it skips, such as one whose workflow has continued without it. Check with `awa show ID`, and name a job to retry it anyway.",
        ),
        // A cause may be a stranded job beyond the sample, and naming it would override its failure hook.
        Effect::Stranded if report.count(effect) > notes.len() as u64 => {
            let retried = report.sample(Effect::Changed).iter().map(|note| note.job.to_string());
            let retried = Vec::from_iter(retried).join(" ");
            format!(
                "To include them, run `awa retry {retried} --downstream`, with any other jobs that were just retried."
            )
        }
        Effect::Stranded => format!("To include them, run `awa retry {all} --downstream`."),
        Effect::CancelledAgain | Effect::FailsAgain if report.count(Effect::HookHasRun) > 0 => {
            format!("Check with `awa show {first}` whether a failure hook has compensated.")
        }
        Effect::CancelledAgain | Effect::FailsAgain => format!("Run `awa retry {all}`."),
        Effect::KeptCancelled => {
            format!("To run them anyway, name them: `awa retry {all}`.")
        }
        Effect::HookHasRun => {
            format!("Check with `awa show {first}`. To run them anyway, run `awa retry {all}`.")
        }
        Effect::EndedBeforeUpgrade => format!(
            "Check with `awa show {first}`. To run them anyway, run `awa retry {all}`, or repeat this retry with --downstream."
        ),
        Effect::CancelPending => keep_from_cancelling(notes),
        Effect::Replays => format!(
            "If job {first} fails again and has not compensated, run `awa retry {first} --forget-failures`."
        ),
        Effect::LeftRunning => format!("To cancel them, run `awa cancel {all} --tree`."),
        Effect::GivenUp => INCLUDE_ABANDONED.to_owned(),
        Effect::RunsUnawaited => format!("Check the workflow with `awa show {first}`."),
        Effect::NeedsLostJob => String::from(
            "To spawn a child again, retry its parent with --from-step and the child's name. A dependant must be enqueued again.",
        ),
        Effect::GroupPaused => "To end the pause, run `awa limit resume QUEUE GROUP`.".to_owned(),
        _ => return None,
    })
}

/// Cancelling a child would wake its parent, so a job that a downstream retry can spare never gets that advice.
fn keep_from_cancelling(notes: &[Note]) -> String {
    let listed = |ids: BTreeSet<JobId>| {
        (!ids.is_empty()).then(|| Vec::from_iter(ids.iter().map(ToString::to_string)).join(" "))
    };
    let parents = listed(notes.iter().filter_map(|note| note.cause).collect());
    let others = listed(notes.iter().filter(|it| it.cause.is_none()).map(|it| it.job).collect());
    let spare =
        parents.map(|ids| format!("To keep the children, run `awa retry {ids} --downstream`."));
    let restart = others.map(|ids| {
        format!("To run {ids} after all, run `awa cancel {ids}` and then `awa retry {ids}`.")
    });
    Vec::from_iter(spare.into_iter().chain(restart)).join(" ")
}

/// Warns of the settings that an erasure leaves, of failed checks, and of a selection that may have been misread: a term such as `kind=ship` is a valid condition on an argument.
pub(super) fn warn_of_doubts(report: &ActionReport) {
    for line in report.settings_left().iter().chain(report.gaps()) {
        eprintln!("awa: {}", shown_lines(line));
    }
    let selection = report.selection();
    if report.matched() == 0 && !selection.content().exact_args.is_empty() {
        eprintln!("awa: the selection was read as: {}.", shown_lines(&selection.describe()));
    }
}
