//! One queue: its findings, counts, limits and activity.

use awa::QueueStatus;
use axum::http::StatusCode;
use maud::html;

use super::{activity, limits, now, query, queues};
use crate::App;
use crate::act::pauses;
use crate::conditions::{Fields, text};
use crate::feed::Queues;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{shown, span, thousands};

const STATES: [(&str, &str); 6] = [
    ("Available", "available"),
    ("Scheduled", "scheduled"),
    ("Retryable", "retryable"),
    ("Waiting", "waiting_external"),
    ("Running", "running"),
    ("Failed", "failed"),
];

pub(super) fn find<'a>(read: &'a Queues, name: &str) -> Option<&'a QueueStatus> {
    read.all.iter().find(|status| status.queue.as_str() == name)
}

pub(super) fn not_found(section: Section, name: &str) -> Page {
    let why = format!("There is no queue named {name:?}.");
    layout::failed(section, StatusCode::NOT_FOUND, "No such queue", &why)
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let (section, name) = (Section::Queues, text(asked, "name"));
    let Some(range) = activity::range(asked) else { return activity::unknown_range(section) };
    let read = match app.feed.queues(&app.client).await {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let Some(queue) = find(&read, name) else { return not_found(section, name) };
    let charts = activity::charts(app, viewer, Some(name), range).await;
    let stored = read.limited.get(name).map(|limited| &limited.limits);
    let limits = limits::section(app, viewer, (name, stored), read.now).await;
    let findings = app.last_findings().await;
    let title = format!("Queue {}", shown(name));
    let main = html! {
        h1 { (title) }
        @for pause in &queue.pauses { p.lede { (queues::pause_told(pause, read.now)) } }
        (pauses::controls(app, viewer, queue))
        @if let Some(findings) = findings { (now::of_queue(app, viewer, &findings, name)) }
        dl.facts {
            @for (label, state) in STATES {
                div { dt { (label) } dd {
                    a href={ (viewer.root) "jobs" (query(&[("state", state), ("queue", name)])) } {
                        (queues::count(queue, state).map_or("invalid".to_owned(), thousands))
                    }
                } }
            }
            div { dt { "Oldest available job" } dd { (queue.oldest_waiting.map_or("–".to_owned(), span)) } }
        }
        p.below { a href={ (viewer.root) "failures" (query(&[("queue", name)])) } { "Failures by cause" } }
        (limits)
        (charts)
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(read.now) }
}
