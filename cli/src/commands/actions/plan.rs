//! Renders a plan.

use std::cmp::Reverse;
use std::process::ExitCode;

use awa::engine::limits::DELAY_MAX;
use awa::{ActionReport, Effect, FoundJob, Instant, JobRow, JobState, VerbWording};
use serde_json::{Value, json};

use super::report::{INCLUDE_ABANDONED, add_effects, line, uncovered, warn_of_doubts};
use super::{Answer, Outcome};
use crate::commands::pause::still_paused;
use crate::commands::{Done, Invocation};
use crate::draw::{self, Style, thousands};
use crate::output::{instant, json_shown};
use crate::wording::counted;

// These limit only the text.
const COUNTS_MAX: usize = 10;
const SAMPLE_MAX: usize = 5;
const ARGS_WIDTH: usize = 80;

/// The selected states in words.
pub(in crate::commands) fn noun(verb: VerbWording, report: &ActionReport) -> String {
    match report.selection().states() {
        _ if report.cutoff().is_none() => "job".to_owned(),
        [] => format!("{} job", verb.default_jobs),
        states => Vec::from_iter(states.iter().map(|state| state.as_str())).join(" or ") + " job",
    }
}

/// The usual first sentence.
pub(in crate::commands) fn would(verb: VerbWording, plan: &Outcome) -> Answer {
    let plan = &plan.report;
    let text = format!("Would {} {}.", verb.infinitive, counted(plan.changed(), &noun(verb, plan)));
    Answer::new(text, json!({ "matched": plan.matched() }))
}

/// Prints a dry run.
pub(super) fn print(
    invocation: &Invocation,
    mut answer: Answer,
    plan: &Outcome,
    later: Option<&str>,
) -> Done {
    if let (Some(until), Some(later), 1..) = (plan.report.cutoff(), later, plan.report.matched()) {
        answer.text += &format!(" Pass --until {} to exclude {later}.", instant(until));
    }
    let mut answer = complete(answer, plan, Style::of_stdout());
    if plan.changes() > 0 {
        answer.text +=
            "\nTo review a plan and then change only its jobs, replace --dry-run with --confirm.";
    }
    invocation.say(&answer.text, &answer.json)?;
    warn_of_doubts(&plan.report);
    Ok(ExitCode::SUCCESS)
}

/// Adds the counts, the sample and the effects.
pub(super) fn complete(answer: Answer, plan: &Outcome, style: Style) -> Answer {
    let plan = &plan.report;
    let mut lines = vec![answer.text.clone()];
    lines.extend(count_lines(plan, style));
    if !plan.jobs().is_empty() {
        lines.push("Sample:".to_owned());
        lines.extend(plan.jobs().iter().take(SAMPLE_MAX).map(|job| sample_line(job, style)));
    }
    lines.extend(uncovered(&answer, plan).map(|effect| match effect {
        Effect::GivenUp => format!("{} {INCLUDE_ABANDONED}", line(plan, effect)),
        _ => line(plan, effect),
    }));
    let mut json = answer.json;
    if let Some(pruned @ 1..) = plan.pruned_failed_count() {
        let jobs = counted(pruned, "failed job");
        lines.push(format!("Pruned past retention, and no longer retryable: {jobs}."));
        json["pruned_failed_count"] = pruned.into();
    }
    lines.extend(retention_line(plan));
    if let Some(since) = plan.retained_since() {
        json["retained_since"] = instant(since).into();
    }
    lines.extend(still_paused(plan.pauses(), None));
    lines.extend(plan.escaped_pauses().iter().filter_map(|pause| {
        let queue = crate::commands::shown(pause.queue.as_ref()?.as_str());
        Some(format!("The pause of queue {queue} doesn't move with the jobs, so they could start."))
    }));

    json["dry_run"] = true.into();
    json["until"] = plan.cutoff().map(instant).into();
    json["counts"] = plan
        .counts()
        .map(|it| json!({ "kind": it.kind, "queue": it.queue, "state": it.state.as_str(), "jobs": it.jobs }))
        .collect();
    json["sample"] = plan.jobs().iter().map(sample_json).collect();
    add_effects(&mut json, plan);
    Answer::new(lines.join("\n"), json)
}

/// How far back a rerun can reach.
pub(in crate::commands) fn retention_line(report: &ActionReport) -> Option<String> {
    let since = report.retained_since()?.utc();
    Some(format!("Completed jobs that were enqueued before {since} UTC may have been pruned."))
}

/// The largest counts first.
fn count_lines(plan: &ActionReport, style: Style) -> Vec<String> {
    let mut counts = Vec::from_iter(plan.counts());
    counts.sort_by_key(|count| Reverse(count.jobs));
    let mut lines = Vec::from_iter(counts.iter().take(COUNTS_MAX).map(|count| {
        let kind = draw::name(&count.kind, style);
        let queue = match count.queue.as_str() {
            "" => "a removed queue".to_owned(),
            queue => format!("queue {}", draw::name(queue, style)),
        };
        format!("  {} {}, of kind {kind} in {queue}", thousands(count.jobs), count.state)
    }));
    if let rest @ 1.. = counts.iter().skip(COUNTS_MAX).map(|count| count.jobs).sum::<u64>() {
        lines.push(format!("  and {} more, which --json counts too", thousands(rest)));
    }
    if let pruned @ 1.. = plan.pruned_jobs() {
        lines.push(format!(
            "  {} pruned, of which only results and steps remain",
            thousands(pruned)
        ));
    }
    lines
}

/// The time that a job waits for, or was waiting for when it was cancelled.
fn due_at(row: &JobRow) -> Option<Instant> {
    let is_deferred = matches!(row.state, JobState::Scheduled | JobState::Retryable);
    let was_deferred = row.state == JobState::Cancelled && Some(row.run_at) > row.finalized_at;
    // A wait without a timeout is stored as the longest delay.
    let is_endless = row.run_at >= row.created_at.after(DELAY_MAX.into());
    (is_deferred || was_deferred && !is_endless).then_some(row.run_at)
}

fn sample_line(FoundJob { row, args_start, .. }: &FoundJob, style: Style) -> String {
    let mut line = format!("  job {}  {}", row.job, draw::name(&row.kind, style));
    if let Some(due) = due_at(row) {
        line += &format!("  due {}", instant(due));
    }
    if let Some(args) = args_start {
        line += &format!("  {}", draw::shown(&json_shown(args, style), ARGS_WIDTH, style));
    }
    line
}

fn sample_json(FoundJob { row, args_start, .. }: &FoundJob) -> Value {
    json!({
        "job": row.job.0,
        "kind": row.kind,
        "queue": row.queue,
        "state": row.state.as_str(),
        "due_at": due_at(row).map(instant),
        "args_start": args_start,
    })
}
