//! The rows of a list.

use awa::{FoundJob, JobRow, JobState};
use maud::{Markup, html};

use super::read::Listed;
use crate::abandoned::{self, Abandoned};
use crate::layout::Viewer;
use crate::words::{args_shown, shown, span, stamped, time};
use crate::{App, bulk};

/// A list of several `states`, or of any state, has a column for the state.
pub(super) fn table(
    app: &App,
    viewer: &Viewer,
    states: &[JobState],
    listed: &Listed,
    abandoned: &Abandoned,
) -> Markup {
    let only = if let [state] = states { Some(*state) } else { None };
    let has_expiry = only == Some(JobState::Failed);
    let has_errors = only.is_none_or(|state| {
        matches!(state, JobState::Retryable | JobState::Failed | JobState::Cancelled)
    });
    html! {
        table.list {
            thead { tr {
                th { "Job" } th { "Kind" } th { "Queue" }
                @if only.is_none() { th { "State" } }
                th.n { "Attempts" } th.n { (only.map_or("Time", event)) }
                @if has_expiry { th.n { "Retry within" } }
                th { @if has_errors { "Error and args" } @else { "Args" } }
            } }
            tbody { @for row in listed.rows.iter() {
                @match row {
                    // The id keeps a ticked checkbox with its job when the list is updated.
                    Ok(FoundJob { row, args_start, reason, .. }) => tr id={ "job-" (row.job.0) } {
                        td.id {
                            @if app.settings.may_write && bulk::is_offered(row.state) { input type="checkbox" name={ "job-" (row.job.0) } aria-label={ "Job " (row.job.0) }; }
                            a href={ (viewer.root) "jobs/" (row.job.0) } { (row.job.0) }
                        }
                        td { (shown(&row.kind)) (abandoned::mark(viewer, abandoned, row.job)) }
                        td { (shown(&row.queue)) }
                        @if only.is_none() {
                            td.well[row.state == JobState::Completed].now[row.state == JobState::Failed] data-l="State" { (row.state.as_str()) }
                        }
                        td.n data-l="Attempts" { (row.attempt.0) " of " (row.max_attempts) }
                        td.n data-l=(event(row.state)) { (time(instant_of(row), listed.now)) }
                        @if has_expiry { @if let Some(until) = listed.retention.retryable_until(row) { (retry_within(until, listed.now)) } }
                        td.wide {
                            @let summary = |error| shown(awa::error_summary(app.error_of(&row.kind, error)));
                            @if has_errors && row.state != JobState::Completed {
                                @if let Some(error) = row.last_error.as_deref() { code.cut { (summary(error)) } }
                            }
                            @if let Some(reason) = reason.as_deref() { code.cut.soon { "Cannot run: " (summary(reason)) } }
                            (listed_args(app, &row.kind, args_start.as_deref()))
                        }
                    },
                    Err(bad) => tr { td { (bad.job.0) } td.wide.now colspan="5" { (shown(&bad.to_string())) } },
                }
            } }
        }
    }
}

/// The name of the time that [`instant_of`] returns.
pub(crate) const fn event(state: JobState) -> &'static str {
    match state {
        JobState::Available | JobState::Scheduled | JobState::Retryable => "Due",
        JobState::Running => "Started",
        JobState::WaitingExternal => "Last ran or enqueued",
        JobState::Completed | JobState::Failed | JobState::Cancelled => "Finished",
    }
}

/// The beginning of a job's args, unless they are hidden.
pub(crate) fn listed_args(app: &App, kind: &str, start: Option<&str>) -> Markup {
    html! {
        @match start {
            _ if app.is_hidden(kind) => span.soft { "args hidden" },
            Some(args) => code.cut.soft { (args_shown(args)) },
            None => span.soft { "args too large to list" },
        }
    }
}

/// A cell that says for how long a failure can be retried at least.
pub(crate) fn retry_within(until: awa::Instant, now: awa::Instant) -> Markup {
    let left = until.since(now);
    let told = if left.is_zero() { "expired".to_owned() } else { span(left.into()) };
    html! { td.n.soon[left.whole_secs() < 3_600] data-l="Retry within" { (stamped(until, &told)) } }
}

/// The time that matters in a job's state: when it is due, began or ended.
pub(crate) fn instant_of(row: &JobRow) -> awa::Instant {
    let at = match row.state {
        JobState::Available | JobState::Scheduled | JobState::Retryable => None,
        JobState::Running => row.attempted_at,
        JobState::WaitingExternal => row.attempted_at.or(Some(row.created_at)),
        JobState::Completed | JobState::Failed | JobState::Cancelled => row.finalized_at,
    };
    at.unwrap_or(row.run_at)
}
