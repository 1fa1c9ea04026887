//! The first page: what needs a hand, the most urgent first, and the activity of all queues.

use awa::{Finding, Problem, Severity};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::{activity, query};
use crate::App;
use crate::conditions::Fields;
use crate::feed::Findings;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{shown, span, stamped};

/// Age from which a clean result is not presented as the current state.
const DATED_AFTER: std::time::Duration = std::time::Duration::from_secs(30);

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let section = Section::Now;
    let Some(range) = activity::range(asked) else { return activity::unknown_range(section) };
    // Findings are kept for a while, but count only while the database responds.
    let (pulse, read, charts, search_box) = tokio::join!(
        app.feed.pulse(&app.client),
        app.findings(),
        activity::charts(app, viewer, None, range),
        super::find::empty_box(app, viewer)
    );
    let read = match pulse.and(read) {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let age = read.read_at.elapsed();
    let has_failed_jobs = read.all.iter().any(|finding| finding.problem == Problem::JobsFailed);
    let is_well = read.urgent() == 0 && !has_failed_jobs;
    let title = match read.urgent() {
        0 if has_failed_jobs => "Some jobs have failed".to_owned(),
        0 if age > DATED_AFTER => format!("The last check, {} ago, found no problems", span(age)),
        0 => "No problems found".to_owned(),
        1 => "1 problem needs attention".to_owned(),
        more => format!("{more} problems need attention"),
    };
    let has_notes = read.all.iter().any(|finding| finding.severity == Severity::Note);
    let main = html! {
        (search_box)
        h1 { @if is_well && age <= DATED_AFTER { span.well { "✓ " } } (title) }
        (told(app, viewer, &read, |_| true))
        p.lede {
            "Checked queues, kinds, workers, failures, the ring, transactions, grants and settings. "
            @if has_notes { "Notes are informational. " }
            "These are the same checks as " code { (app.client.command_line("doctor")) } "."
        }
        (charts)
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
    listed(app, viewer, read, |finding| about(finding.problem))
}

/// The findings whose subject is this queue.
pub(super) fn of_queue(app: &App, viewer: &Viewer, read: &Findings, queue: &str) -> Markup {
    listed(app, viewer, read, |found| found.subject == queue && found.problem.is_of_queue())
}

fn listed(app: &App, viewer: &Viewer, read: &Findings, fits: impl Fn(&Finding) -> bool) -> Markup {
    let all: Vec<_> = read.all.iter().filter(|finding| fits(finding)).collect();
    html! {
        @if !all.is_empty() { ol.findings { @for finding in all { (one(app, viewer, finding, read.now)) } } }
    }
}

/// A finding as a sentence. Errors may quote job args.
fn sentence(app: &App, finding: &Finding) -> String {
    if finding.problem == Problem::UnknownKind && app.is_hidden(&finding.subject) {
        return format!(
            "Workers could not run some jobs of kind {:?}. The reason is hidden for jobs of this kind.",
            finding.subject
        );
    }
    if matches!(finding.problem, Problem::GroupPaused | Problem::KeyHalted) {
        let named = finding.to_string();
        return shown(if app.hides_groups() { finding.without_quote() } else { &named });
    }
    // `*` stands for any kind.
    let is_hidden =
        |kind| app.is_hidden(kind) || kind == "*" && !app.settings.hidden_kinds.is_empty();
    let quotes_child = app.before_quote(&finding.to_string()).is_some();
    if finding.quoted_kind().is_some_and(|kind| quotes_child || is_hidden(kind)) {
        return format!("{} The most common error is hidden.", finding.without_quote());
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
        Problem::AttemptsFail | Problem::JobsFailed => {
            Some(("View failures", format!("failures{}", query(&[("queue", &finding.subject)]))))
        }
        Problem::GroupPaused => {
            Some(("View groups", format!("queue{}", query(&[("name", &finding.subject)]))))
        }
        Problem::KeyHalted => {
            Some(("View keys", format!("queue{}", query(&[("name", &finding.subject)]))))
        }
        Problem::TriesFail => Some(("View jobs", super::find::failed_tries(&finding.subject))),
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
