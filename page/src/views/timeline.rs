//! What happened to a job, in order: attempts with their errors and logs, steps, waits and the result.

use awa::{
    AttemptEnd, AttemptLog, AttemptRecord, Instant, JobRow, JobState, Promise, PromiseKind,
    TimelineEntry, TimelineEvent, Workflow,
};
use maud::{Markup, html};

use super::workflow;
use crate::App;
use crate::words::{counted, shown, shown_lines, span, start_of, time};

/// Bytes of one error that are shown.
const ERROR_LEN_MAX: usize = 8 * 1_024;
/// Bytes of a step's value that are shown. A job can have 1,000 values of 64 KiB.
const VALUE_LEN_MAX: usize = 200;
/// Attempts and errors that are shown: the last ones. A payload can be written by hand, and hold any number.
const ATTEMPTS_MAX: usize = 100;

struct Rows<'a> {
    app: &'a App,
    kind: &'a str,
    flow: &'a Workflow,
    now: Instant,
}

fn is_attempt(entry: &TimelineEntry) -> bool {
    matches!(entry.event, TimelineEvent::Attempt(_) | TimelineEvent::Error(_))
}

pub(super) fn section(app: &App, job: &JobRow, flow: &Workflow, now: Instant) -> Markup {
    let mut entries = TimelineEntry::all(Some(job), flow);
    let mut left = entries.iter().filter(|entry| is_attempt(entry)).count();
    entries.retain(|entry| {
        left -= usize::from(is_attempt(entry));
        !is_attempt(entry) || left < ATTEMPTS_MAX
    });
    let last_attempt = entries.iter().rposition(is_attempt);
    let rows = Rows { app, kind: &job.kind, flow, now };
    html! {
        h2 { "Timeline" }
        table.timeline {
            thead { tr { th { "Time (UTC)" } th { "Event" } th { "Details" } } }
            tbody { @for (place, entry) in entries.iter().enumerate() { tr {
                td.soft { @if let Some(at) = entry.at { (at.utc()) } }
                (rows.cells(&entry.event, last_attempt == Some(place)))
            } } }
        }
    }
}

/// An error, folded under its summary if it has several lines.
pub(super) fn error_text(error: &str, is_open: bool) -> Markup {
    let summary = start_of(awa::error_summary(error), ERROR_LEN_MAX);
    let error = start_of(error, ERROR_LEN_MAX).trim_end();
    html! {
        @if error.contains('\n') {
            details.trace open[is_open] { summary { code { (shown(summary)) } } pre { (shown_lines(error)) } }
        } @else { code { (shown(error)) } }
    }
}

impl Rows<'_> {
    /// Tracebacks and logs are folded, except for the last attempt's.
    fn cells(&self, event: &TimelineEvent, is_last: bool) -> Markup {
        html! {
            @match event {
                TimelineEvent::Enqueued => { td { "Enqueued" } td {} }
                TimelineEvent::Retried => { td { "Retried manually" } td {} }
                TimelineEvent::Attempt(AttemptRecord { number, end, duration, error, log, .. }) => {
                    td {
                        "Attempt " (number) " " span.well[*end == AttemptEnd::Succeeded].now[*end == AttemptEnd::Failed] { (end.as_str()) }
                        @if let Some(took) = duration { small { "after " (span(*took)) } }
                    }
                    td.wide {
                        @if let Some(error) = error { (self.error(error, is_last)) }
                        @if let Some(log) = log { (self.log(log, is_last)) }
                    }
                }
                TimelineEvent::Error(error) => { td { "Error" } td.wide { (self.error(error, is_last)) } }
                TimelineEvent::Step(step) => (self.step(step)),
                TimelineEvent::Finished { state, result } => {
                    td { "Job " span.well[*state == JobState::Completed].now[*state == JobState::Failed] { (state.as_str()) } }
                    td.wide { (self.value(result.as_deref())) }
                }
                _ => {}
            }
        }
    }

    fn error(&self, error: &str, is_open: bool) -> Markup {
        error_text(self.app.error_of(self.kind, error), is_open)
    }

    fn log(&self, log: &AttemptLog, is_open: bool) -> Markup {
        let before = self.app.before_quote(&log.text);
        html! {
            @if self.app.is_hidden(self.kind) { p.soft { "The log is hidden for jobs of this kind." } }
            @else {
                details.trace.log open[is_open] {
                    summary {
                        "Log, " (counted(log.text.lines().count() as i64, "line"))
                        @if log.omitted > 0 { " (" (counted(log.omitted.cast_signed(), "earlier byte")) " omitted)" }
                    }
                    pre tabindex="0" { (shown_lines(start_of(before.unwrap_or(&log.text), AttemptLog::BYTES_MAX).trim_end())) }
                    @if before.is_some() { p.soft { "The rest is hidden, because it quotes a child’s error." } }
                }
            }
        }
    }

    fn step(&self, step: &Promise) -> Markup {
        // A step whose failure is replayed has the error as its value.
        let value = workflow::value_of(step)
            .or(step.value.as_deref().filter(|_| step.kind == PromiseKind::Step));
        html! {
            td {
                (shown(&step.name)) " " (workflow::state(step))
                small {
                    (step.kind.as_str())
                    @if let (None, Some(at)) = (step.outcome, step.deadline) {
                        @if step.kind == PromiseKind::Sleep { ", ends " (time(at, self.now)) } @else { ", " (workflow::timeout(at, self.now)) }
                    }
                }
            }
            td.wide { (self.value(value)) @if let Some(doubt) = self.flow.doubt_about(step) { "Unknown outcome: " (doubt) "." } }
        }
    }

    fn value(&self, json: Option<&str>) -> Markup {
        html! {
            @match json {
                Some(_) if self.app.is_hidden(self.kind) => span.soft { "Hidden for jobs of this kind." },
                Some(json) => code {
                    @let start = start_of(self.app.before_quote(json).unwrap_or(json), VALUE_LEN_MAX);
                    (shown(start)) @if start.len() < json.len() { "…" }
                },
                None => {}
            }
        }
    }
}
