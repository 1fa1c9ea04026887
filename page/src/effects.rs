//! Renders the plan or the result of an action.

use std::cmp::Reverse;

use awa::{ActionReport, Effect, FoundJob, Instant, JobState, Note};
use maud::{Markup, html};

use crate::App;
use crate::layout::Viewer;
use crate::views::{instant_of, listed_args, queue_path};
use crate::words::{counted, shown, thousands, time};

/// The most rows in a plan's table of counts.
const COUNTS_MAX: usize = 20;

/// The number of jobs that are changed, including those downstream.
pub(crate) fn changed(report: &ActionReport) -> u64 {
    report.changed() + report.count(Effect::Revived)
}

/// An item for each wanted effect with links to its first jobs, for pruned failures and for each pause.
pub(crate) fn list(
    app: &App,
    viewer: &Viewer,
    report: &ActionReport,
    is_wanted: fn(Effect) -> bool,
) -> Markup {
    html! {
        ul.effects {
            @for effect in report.effects().filter(|effect| is_wanted(*effect)) {
                @let (count, notes) = (report.count(effect), report.sample(effect));
                // This detail names the group.
                @let is_hidden = effect == Effect::GroupPaused && app.hides_groups();
                li.soon[!matches!(effect, Effect::Changed | Effect::Revived)] {
                    (report.label(effect)) ": " b { (thousands(count)) }
                    small {
                        @for (at, Note { job, detail, .. }) in notes.iter().enumerate() {
                            @if at > 0 { ", " }
                            a href={ (viewer.root) "jobs/" (job.0) } { @if effect == Effect::BatchCancelled { "batch " } @else { "job " } (job.0) }
                            @if let Some(detail) = detail.as_ref().filter(|_| !is_hidden) { " (" (shown(detail)) ")" }
                        }
                        @if !notes.is_empty() && count > notes.len() as u64 { " and more" }
                    }
                }
            }
            @if let Some(pruned @ 1..) = report.pruned_failed_count() {
                li.soon { "Pruned from this queue, and no longer retryable: " (counted(pruned, "failed job")) }
            }
            @for gap in report.gaps() { li.soon { (shown(gap)) } }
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

/// The jobs that a plan would change: their numbers by kind, queue and state, and a sample.
pub(crate) fn jobs(app: &App, viewer: &Viewer, plan: &ActionReport, now: Instant) -> Markup {
    let mut counts = Vec::from_iter(plan.counts());
    counts.sort_by_key(|count| Reverse(count.jobs));
    let unlisted: u64 = counts.iter().skip(COUNTS_MAX).map(|count| count.jobs).sum();
    html! {
        @if !counts.is_empty() {
            h2 { "Jobs that would change" }
            table.list #counts {
                thead { tr { th { "Kind" } th { "Queue" } th { "State" } th.n { "Jobs" } } }
                tbody { @for count in counts.iter().take(COUNTS_MAX) { tr {
                    td { (shown(&count.kind)) }
                    td { (shown(&count.queue)) }
                    td { (count.state.as_str()) }
                    td.n data-l="Jobs" { (thousands(count.jobs)) }
                } } }
            }
            @if unlisted > 0 { p.soft { "Not listed: " (counted(unlisted, "job")) " in smaller groups." } }
        }
        @if !plan.jobs().is_empty() {
            h2 { "Sample" }
            table.list #sample {
                thead { tr { th { "Job" } th { "Kind" } th { "Queue" } th.n { "Time" } th { "Args" } } }
                tbody { @for FoundJob { row, args_start, .. } in plan.jobs() { tr {
                    td.id { a href={ (viewer.root) "jobs/" (row.job.0) } { (row.job.0) } }
                    td { (shown(&row.kind)) }
                    td { (shown(&row.queue)) }
                    td.n { (event(row.state)) " " (time(instant_of(row), now)) }
                    td.wide { (listed_args(app, row, args_start.as_deref())) }
                } } }
            }
        }
    }
}

/// What happens at the time that [`instant_of`] returns.
const fn event(state: JobState) -> &'static str {
    match state {
        JobState::Available | JobState::Scheduled | JobState::Retryable => "due",
        JobState::Running => "started",
        JobState::WaitingExternal => "last active",
        JobState::Completed | JobState::Failed | JobState::Cancelled => state.as_str(),
    }
}
