//! Runs or plans an action on selected jobs, and renders the library's report.

use std::collections::BTreeSet;
use std::process::ExitCode;

use awa::{Action, ActionReport, Effect, Note};
use serde_json::{Map, Value, json};

use super::pause::{pause_json, still_paused};
use super::{Done, Place};
use crate::draw::shown_lines;
use crate::options::Which;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND, instant};
use crate::progress::{self, Unit};
use crate::suggest;
use crate::wording::counted;

/// Runs the action with a progress bar, or plans it in a dry run.
pub(super) async fn run(
    place: &Place,
    doing: &'static str,
    which: &Which,
    action: Action<'_>,
) -> Result<ActionReport, Failed> {
    let (bar, is_plan) = (place.progress.bar("Selecting", None, Unit::Jobs), which.dry_run);
    let shown = bar.clone();
    let action = action.limit(which.limit).on_progress(move |jobs, total| {
        if let Some(total) = total.filter(|total| shown.length() != Some(*total)) {
            progress::set_length(&shown, total, Unit::Jobs);
            shown.set_prefix(if is_plan { "Planning" } else { doing });
            shown.reset_eta();
        }
        shown.set_position(jobs);
    });
    let done = if is_plan { action.plan().await } else { action.await };
    let reached = bar.length().map_or(0, |_| bar.position());
    bar.finish_and_clear();
    done.map_err(|error| {
        if is_plan || reached == 0 && error.as_user_error().is_some() {
            return error.into();
        }
        let reached = counted(reached, "job");
        let advice = match (which.limit, error.is_outcome_unknown()) {
            (None, _) => "run the command again for the rest",
            (Some(_), false) => "subtract them from --limit, and run the command again for the rest",
            (Some(_), true) => "more may be, so check before you run the command again: --limit would select further jobs",
        };
        Failed::from(error).with(&format!("Already processed: {reached}. Those changes are committed; {advice}"))
    })
}

/// The selected states in words. `default` describes those that the action takes if none is named.
pub(super) fn noun(report: &ActionReport, default: &str) -> String {
    match report.selection().states() {
        _ if report.cutoff().is_none() => "job".to_owned(),
        [] => format!("{default} job"),
        states => Vec::from_iter(states.iter().map(|state| state.as_str())).join(" or ") + " job",
    }
}

/// Prints a dry run.
pub(super) fn would(place: &Place, verb: &str, states: &str, plan: &ActionReport) -> Done {
    let text = format!("Would {verb} {}.", counted(plan.changed(), &noun(plan, states)));
    let later =
        if states == "failed" { "jobs that match later" } else { "jobs that are enqueued later" };
    print_plan(place, (text, later), json!({ "matched": plan.matched() }), plan)
}

pub(super) fn print_plan(
    place: &Place,
    (mut text, later): (String, &str),
    mut value: Value,
    plan: &ActionReport,
) -> Done {
    let until = plan.cutoff().map(instant);
    if let (Some(until), 1..) = (&until, plan.matched()) {
        text += &format!(" Pass --until {until} to exclude {later}.");
    }
    text += &lines(plan, |effect| effect != Effect::Changed);
    if let Some(pruned @ 1..) = plan.pruned_failed_count() {
        text += &format!(
            "\nPruned past retention, and no longer retryable: {}.",
            counted(pruned, "failed job")
        );
        value["pruned_failed_count"] = pruned.into();
    }
    text.extend(still_paused(plan.pauses(), None).iter().map(|line| format!("\n{line}")));
    (value["until"], value["dry_run"]) = (until.into(), true.into());
    place.say(&text, &with_effects(value, plan))?;
    warn_of_doubts(plan);
    Ok(ExitCode::SUCCESS)
}

/// A line for each of these effects, after a line break.
pub(super) fn lines(report: &ActionReport, is_wanted: impl Fn(Effect) -> bool) -> String {
    report
        .effects()
        .filter(|effect| is_wanted(*effect))
        .map(|effect| format!("\n{}", shown_lines(&report.line(effect))))
        .collect()
}

/// Adds `effects`, `gaps` and `paused`, if the action does more than change its jobs.
pub(super) fn with_effects(mut value: Value, report: &ActionReport) -> Value {
    let note = |Note { job, cause, detail, .. }: &Note| json!({ "job": job.0, "cause": cause.map(|job| job.0), "detail": detail });
    let effects = report.effects().filter(|effect| *effect != Effect::Changed).map(|effect| {
        let sample = Vec::from_iter(report.sample(effect).iter().map(note));
        (effect.to_string(), json!({ "count": report.count(effect), "sample": sample }))
    });
    let effects = Map::from_iter(effects);
    if !effects.is_empty() {
        value["effects"] = effects.into();
    }
    if !report.gaps().is_empty() {
        value["gaps"] = report.gaps().into();
    }
    if !report.pauses().is_empty() {
        value["paused"] = report.pauses().iter().map(pause_json).collect();
    }
    value
}

/// Prints an action's result, and warns of what it has left undone.
pub(super) fn print(place: &Place, text: &str, value: Value, report: &ActionReport) -> Done {
    place.say(text, &with_effects(value, report))?;
    warn(report);
    Ok(ExitCode::SUCCESS)
}

/// For named jobs: 4 if one was not found, and otherwise 3 if none was changed.
pub(super) fn exit_code(report: &ActionReport) -> ExitCode {
    match (report.cutoff(), report.count(Effect::NotFound), report.changed()) {
        (None, 1.., _) => NOT_FOUND.into(),
        (None, 0, 0) => NOT_ALLOWED.into(),
        (Some(_), ..) | (None, 0, 1..) => ExitCode::SUCCESS,
    }
}

/// Names what still stands in the way, and the command that removes it.
pub(super) fn warn(report: &ActionReport) {
    for effect in report.effects() {
        let notes = report.sample(effect);
        let mut ids = BTreeSet::from_iter(notes.iter().map(|note| note.cause.unwrap_or(note.job)));
        // A downstream retry needs only the start of each chain.
        ids.retain(|id| effect != Effect::Stranded || notes.iter().all(|note| note.job != *id));
        let ids = Vec::from_iter(ids.iter().map(ToString::to_string));
        let (first, all) = (ids.first().map_or("ID", String::as_str), ids.join(" "));
        let advice = match effect {
            Effect::Stranded if report.count(effect) > notes.len() as u64 => {
                format!(
                    "To include these, run `awa retry {all} --downstream`; `awa doctor` names the other dependants."
                )
            }
            Effect::Stranded => format!("To include them, run `awa retry {all} --downstream`."),
            Effect::CancelledAgain | Effect::FailsAgain => {
                format!("Run `awa retry {all} --downstream`.")
            }
            Effect::Replays => format!(
                "If job {first} fails again and has not compensated, run `awa retry {first} --forget-failures`."
            ),
            Effect::LeftRunning => format!("To cancel them, run `awa cancel {all} --tree`."),
            Effect::GivenUp => "To retry such a child anyway, name its id.".to_owned(),
            Effect::RunsUnawaited => format!("Check the workflow with `awa show {first}`."),
            Effect::NeedsLostJob => "To spawn a child again, retry its parent with --from-step and the child's name. A dependant must be enqueued again.".to_owned(),
            Effect::GroupPaused => "To end the pause, run `awa limit resume QUEUE GROUP`.".to_owned(),
            _ => continue,
        };
        eprintln!("awa: {} {}", shown_lines(&report.line(effect)), suggest::in_text(&advice));
    }
    if report.changed() > 0 {
        still_paused(report.pauses(), None).iter().for_each(|line| eprintln!("awa: {line}"));
    }
    warn_of_doubts(report);
}

/// Warns of failed checks, and of a selection that may have been misread: a term such as `kind=ship` is a valid condition on an argument.
fn warn_of_doubts(report: &ActionReport) {
    report.gaps().iter().for_each(|gap| eprintln!("awa: {}", shown_lines(gap)));
    let selection = report.selection();
    if report.matched() == 0 && !selection.content().exact_args.is_empty() {
        eprintln!("awa: the selection was read as: {}.", shown_lines(&selection.describe()));
    }
}
