//! Renders the plan or the result of an action.

use std::cmp::Reverse;

use awa::{ActionReport, Effect, FoundJob, Instant, JobId, Note};
use maud::{Markup, html};

use crate::App;
use crate::bulk::Action;
use crate::layout::Viewer;
use crate::views::{event, instant_of, listed_args, queue_path};
use crate::words::{counted, shown, thousands, time};

/// The most rows in a plan's table of counts.
const COUNTS_MAX: usize = 20;

/// The number of jobs that are changed, including those downstream.
pub(crate) fn changed(report: &ActionReport) -> u64 {
    report.changed() + report.count(Effect::Revived)
}

/// The jobs that keep their state, but have a pending request withdrawn.
pub(crate) fn withdrawn(report: &ActionReport) -> u64 {
    report.count(Effect::Spared) + report.count(Effect::RetryWithdrawn)
}

/// The label of the button that confirms a plan, unless the plan would do nothing.
pub(crate) fn command(action: Action, plan: &ActionReport) -> Option<String> {
    match (changed(plan), plan.count(Effect::Spared), plan.count(Effect::RetryWithdrawn)) {
        (0, 0, 0) => None,
        (0, 0, kept) => Some(format!("Keep {} from running", counted(kept, "job"))),
        (0, spared, _) => Some(format!("Let {} continue", counted(spared, "job"))),
        (jobs, ..) => Some(action.command(&counted(jobs, "job"))),
    }
}

/// The exceptions to a plain change: each other effect with links to its first jobs, pruned failures and pauses.
pub(crate) fn list(app: &App, viewer: &Viewer, report: &ActionReport) -> Markup {
    list_without(app, viewer, report, &[])
}

pub(crate) fn list_without(
    app: &App,
    viewer: &Viewer,
    report: &ActionReport,
    omitted: &[Effect],
) -> Markup {
    html! {
        ul.effects {
            @for effect in report.effects().filter(|effect| *effect != Effect::Changed && !omitted.contains(effect)) {
                @let (count, notes) = (report.count(effect), report.sample(effect));
                // This detail names the group.
                @let is_hidden = effect == Effect::GroupPaused && app.hides_groups();
                li.soon[effect != Effect::Revived] {
                    (report.label(effect)) ": " b { (thousands(count)) }
                    small {
                        @for (at, note @ Note { job, detail, .. }) in notes.iter().enumerate() {
                            @if at > 0 { ", " }
                            a href={ (viewer.root) "jobs/" (job.0) } { @if effect == Effect::BatchCancelled { "batch " } @else { "job " } (job.0) }
                            @if let Some((relation, other)) = cause(note) { " (" a href={ (viewer.root) "jobs/" (other.0) } { (relation) " job " (other.0) } ")" }
                            @else if let Some(detail) = detail.as_ref().filter(|_| !is_hidden) { " (" (shown(detail)) ")" }
                        }
                        @if !notes.is_empty() && count > notes.len() as u64 { " and more" }
                    }
                }
            }
            @if let Some(pruned @ 1..) = report.pruned_failed_count() {
                li.soon { "Pruned from this queue, and no longer retryable: " (counted(pruned, "failed job")) }
            }
            @for gap in report.gaps() { li.soon { (shown(gap)) } }
            @for queue in report.escaped_pauses().iter().filter_map(|pause| pause.queue.as_ref()) {
                li.soon { "The pause of " (shown(queue.as_str())) " doesn't move with the jobs, so they can start" }
            }
            @for pause in report.pauses() {
                li.soon {
                    "Jobs cannot start while "
                    @if let Some(queue) = &pause.queue { a href={ (viewer.root) (queue_path(queue.as_str())) } { (shown(queue.as_str())) } " is paused" }
                    @else { "all queues are paused" }
                }
            }
        }
    }
}

/// The other job that explains a skip, after the words that introduce it.
fn cause(note: &Note) -> Option<(&'static str, JobId)> {
    let relation = match note.effect {
        Effect::KeyHeld => "key held by",
        Effect::AlreadyRerun => "as",
        Effect::Superseded => "superseded by",
        _ => return None,
    };
    Some((relation, note.cause.filter(|other| *other != note.job)?))
}

/// The jobs that a plan would change, with the controls that confirm it. Those come after a summary of all the jobs.
pub(crate) fn jobs(
    app: &App,
    viewer: &Viewer,
    plan: &ActionReport,
    now: Instant,
    controls: &Markup,
) -> Markup {
    let controls = html! { div.do { (controls) } };
    let listed = plan.jobs().len() as u64;
    html! {
        @if let Some(since) = plan.retained_since() {
            p.lede { "All jobs enqueued since " (since.utc()) " UTC are retained. Earlier jobs may have been pruned, and then cannot be rerun." }
        }
        @if changed(plan) == 1 && listed == 1 { (sample(app, viewer, plan.jobs(), now)) (controls) }
        @else {
            (counts(plan))
            (controls)
            @if listed > 0 {
                h2 { @if listed < changed(plan) { "The first " (listed) " of " (counted(changed(plan), "job")) } @else { "Jobs" } }
                (sample(app, viewer, plan.jobs(), now))
            }
        }
    }
}

fn counts(plan: &ActionReport) -> Markup {
    let mut counts = Vec::from_iter(plan.counts());
    counts.sort_by_key(|count| Reverse(count.jobs));
    let unlisted: u64 = counts.iter().skip(COUNTS_MAX).map(|count| count.jobs).sum();
    html! {
        @if !counts.is_empty() {
            table #counts {
                thead { tr { th { "Kind" } th { "Queue" } th { "State" } th.n { "Jobs" } } }
                tbody { @for count in counts.iter().take(COUNTS_MAX) { tr {
                    td { (shown(&count.kind)) }
                    td { (shown(&count.queue)) }
                    td { (count.state.as_str()) }
                    td.n { (thousands(count.jobs)) }
                } } }
            }
            @if unlisted > 0 { p.soft { "Not listed: " (counted(unlisted, "job")) " in smaller groups." } }
        }
    }
}

fn sample(app: &App, viewer: &Viewer, jobs: &[FoundJob], now: Instant) -> Markup {
    let has_errors = jobs.iter().any(|job| job.row.last_error.is_some());
    html! {
        table.list #sample {
            thead { tr { th { "Job" } th { "Kind" } th { "Queue" } th { "Time" } th { "Args" } @if has_errors { th { "Last error" } } } }
            tbody { @for FoundJob { row, args_start, .. } in jobs { tr {
                td.id { a href={ (viewer.root) "jobs/" (row.job.0) } { (row.job.0) } }
                td { (shown(&row.kind)) }
                td { (shown(&row.queue)) }
                td.when { @if row.state.is_terminal() { (row.state.as_str()) } @else { (event(row.state).to_lowercase()) } " " (time(instant_of(row), now)) }
                td.wide { (listed_args(app, &row.kind, args_start.as_deref())) }
                @if has_errors { td.wide {
                    @if let Some(error) = &row.last_error { code.cut { (shown(awa::error_summary(app.error_of(&row.kind, error)))) } }
                } }
            } } }
        }
    }
}
