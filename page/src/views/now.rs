//! The first page: what needs a hand, the most urgent first.

use awa::{Finding, Problem, Severity};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::query;
use crate::App;
use crate::feed::Findings;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{span, stamped};

pub(super) async fn page(app: &App, viewer: &Viewer) -> Page {
    let section = Section::Now;
    let read = match app.findings().await {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let title = match read.urgent() {
        0 => "No problems found".to_owned(),
        1 => "1 problem needs attention".to_owned(),
        more => format!("{more} problems need attention"),
    };
    let has_notes = read.all.iter().any(|finding| finding.severity == Severity::Note);
    let main = html! {
        h1 { @if read.urgent() == 0 { span.well { "✓ " } } (title) }
        (told(app, viewer, &read, |_| true))
        p.lede {
            "Checked queues, kinds, workers, failures, the ring, transactions, grants and settings. "
            @if has_notes { "Notes are informational and need no action. " }
            "These are the same checks as " code { (app.client.command_line("doctor")) } "."
        }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(read.now) }
}

/// The findings that a page is about.
pub(super) fn told(
    app: &App,
    viewer: &Viewer,
    read: &Findings,
    about: impl Fn(Problem) -> bool,
) -> Markup {
    let all: Vec<_> = read.all.iter().filter(|finding| about(finding.problem)).collect();
    html! {
        @if !all.is_empty() { ol.findings { @for finding in all { (one(app, viewer, finding, read.now)) } } }
    }
}

/// A finding as a sentence. The reason why a job could not run may quote its args.
fn sentence(app: &App, finding: &Finding) -> String {
    if finding.problem == Problem::UnknownKind && app.is_hidden(&finding.subject) {
        return format!(
            "Workers could not run some jobs of kind {:?}. The reason is hidden for jobs of this kind.",
            finding.subject
        );
    }
    finding.to_string()
}

fn one(app: &App, viewer: &Viewer, finding: &Finding, now: awa::Instant) -> Markup {
    let class = match finding.severity {
        Severity::Urgent => "now",
        Severity::Warning => "soon",
        Severity::Note => "soft",
    };
    html! {
        li {
            div {
                b class=(class) { (finding.severity.as_str()) }
                @if let Some(since) = finding.since {
                    small { (stamped(since, &format!("for {}", span(now.since(since).into())))) }
                }
            }
            p { (sentence(app, finding)) }
            @if let Some((words, path)) = see(finding) { a href={ (viewer.root) (path) } { (words) } }
            @if let Some(command) = &finding.mend { code.command { (command) } }
        }
    }
}

/// The page that shows more of a finding.
fn see(finding: &Finding) -> Option<(&'static str, String)> {
    let jobs = |state, by| format!("jobs{}", query(&[("state", state), (by, &finding.subject)]));
    match finding.problem {
        Problem::OldestJobWaits | Problem::LimitsMissing => {
            Some(("View jobs", jobs("available", "queue")))
        }
        Problem::OrderBlocked => Some(("View jobs", jobs("waiting_external", "queue"))),
        Problem::UnknownKind => Some(("View jobs", jobs("scheduled", "kind"))),
        Problem::FailuresExpire | Problem::FailuresCopied => {
            Some(("View failed jobs", jobs("failed", "queue")))
        }
        Problem::WorkerSilent => Some(("View workers", "workers".to_owned())),
        problem if is_of_ring(problem) => Some(("View the ring", "ring".to_owned())),
        // Others concern the server. Later releases may know more.
        _ => None,
    }
}

/// Whether a problem keeps slots from being emptied.
pub(super) fn is_of_ring(problem: Problem) -> bool {
    let pins = [
        Problem::RingFull,
        Problem::SlotBlocked,
        Problem::SessionPins,
        Problem::PreparedPins,
        Problem::ReplicationSlotPins,
        Problem::StandbyPins,
        Problem::NoMaintenance,
    ];
    pins.contains(&problem)
}
