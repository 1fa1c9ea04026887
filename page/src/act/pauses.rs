//! Pauses and resumes queues.

use std::sync::Arc;

use awa::parse::TimeParser;
use awa::{Client, Pause, PauseOutcome, QueueName, QueueStatus};
use awa_core::ops::Seen;
use axum::Form;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use super::{message, respond, unknown_queue};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::submissions::{is_stale, writer};
use crate::views::query;
use crate::words::shown;

/// The actions on a queue. Empty on a read-only dashboard.
pub(crate) fn controls(app: &App, viewer: &Viewer, queue: &QueueStatus) -> Markup {
    let name = queue.queue.as_str();
    let has_retries = queue.counts.as_ref().is_ok_and(|counts| counts.retryable > 0);
    html! {
        @if app.settings.may_write {
            div.controls {
                @if queue.pauses.iter().all(|pause| pause.queue.is_none()) {
                    a href={ (viewer.root) "queues/pause" (query(&[("queue", name)])) } { "Pause…" }
                }
                @for pause in queue.pauses.iter().filter(|pause| !pause.is_of_copy()) {
                    @let (field, label) = if pause.queue.is_some() { (("queue", name), "Resume") } else { (("all", "on"), "Resume all queues") };
                    form method="post" action=(viewer.action_on(&format!("queues/resume{}", query(&[field])), pause)) { button.small { (label) } }
                }
                @if has_retries {
                    a href={ (viewer.root) "jobs/change" (query(&[("state", "retryable"), ("queue", name), ("do", "run-now")])) } { "Run retries…" }
                }
            }
        }
    }
}

/// The queue that a request names, or `None` for all queues. A missing name never selects all.
fn queue_of(address: &Fields, form: &Fields) -> Option<String> {
    let is_all = [address, form].iter().any(|fields| text(fields, "all") == "on");
    (!is_all).then(|| text(address, "queue").to_owned())
}

fn described(queue: Option<&str>) -> String {
    queue.map_or_else(|| "all queues".to_owned(), |queue| format!("queue {queue}"))
}

/// The pauses that the form of this queue could replace.
async fn pauses_of(client: &Client, queue: &str) -> Result<Vec<Pause>, awa::Error> {
    let mut pauses = client.pauses().await?;
    pauses.retain(|pause| pause.covers(queue) && !pause.is_of_copy());
    Ok(pauses)
}

/// The pause that a change of this queue, or of all queues, replaces.
fn seen_pause(queue: Option<&str>, pauses: &[Pause]) -> Result<Seen, String> {
    let queue = queue.map(QueueName::existing).transpose().map_err(|why| why.to_string())?;
    Ok(Seen::pause(queue, pauses))
}

/// The form with what was typed, and the reason why its last submission failed.
async fn pause_form(
    app: &App,
    viewer: &Viewer,
    queue: &str,
    typed: &Fields,
    error: Option<&str>,
) -> Page {
    if let Some(page) = unknown_queue(app, queue).await {
        return page;
    }
    let pauses = match pauses_of(&app.client, queue).await {
        Ok(pauses) => pauses,
        Err(error) => return layout::unread(Section::Queues, &Arc::new(error)),
    };
    let title = format!("Pause {}", shown(queue));
    let main = html! {
        h1 { (title) }
        p.lede { "Workers stop claiming its jobs. Running jobs continue, and jobs can still be enqueued." }
        form.stacked method="post" action=(viewer.action_on(&format!("queues/pause{}", query(&[("queue", queue)])), &pauses)) {
            @if let Some(why) = error { p.now role="alert" { (shown(why)) } }
            label { "Reason" input type="text" name="reason" value=(text(typed, "reason")) required autofocus; }
            label { "Resume automatically (optional)"
                input type="text" name="until" value=(text(typed, "until")) placeholder="30m, 2h or 2026-12-17 03:12 UTC" spellcheck="false" autocapitalize="off";
            }
            label.check { input type="checkbox" name="all" checked[text(typed, "all") == "on"]; "Pause all queues instead" }
            div.do { button.go { "Pause" } a href={ (viewer.root) "queues" } { "Back to the queues" } }
        }
    };
    let status = if error.is_some() { StatusCode::CONFLICT } else { StatusCode::OK };
    Page { status, section: Section::Queues, title, main, now: None }
}

pub(super) async fn form(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let page = pause_form(&app, &viewer, text(&address, "queue"), &Fields::new(), None).await;
    layout::whole(&app, &viewer, &page, false)
}

/// Reads the end of a pause: a time, or a duration from now by the database's clock.
pub(super) async fn end_of(client: &Client, text: &str) -> Result<Option<awa::Instant>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let end = TimeParser::future().assume_utc().parse(text).map_err(|why| format!("{why}."))?;
    Ok(Some(end.resolve(client.database_time().await.map_err(message)?)))
}

pub(super) async fn pause(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
    Form(typed): Form<Fields>,
) -> Response {
    let (queue, by) = (queue_of(&address, &typed), viewer.author());
    let [reason, until] = ["reason", "until"].map(|name| text(&typed, name).trim().to_owned());
    let record =
        Record::new(&app, &viewer, "pause", described(queue.as_deref())).of_pause(&reason, &until);
    let form = address.clone();
    let pause = async move |client: Client| {
        let pauses = pauses_of(&client, text(&form, "queue")).await.map_err(message)?;
        if let Some(newer) = pauses.last().filter(|_| is_stale(&form, &pauses)) {
            return Err(format!(
                "Since this page was loaded, {} has paused it ({}). Submit again to pause it anyway.",
                newer.by, newer.reason
            ));
        }
        let until = end_of(&client, &until).await?.map(awa::system_time);
        let client = writer(&client, &form, seen_pause(queue.as_deref(), &pauses)?);
        match client.pause(queue.as_deref(), &by, &reason, until).await.map_err(message)? {
            PauseOutcome::Paused(_) => Ok(()),
            PauseOutcome::Longer(pause) => Err(format!(
                "The pause by {} ({}) lasts at least as long, so it was kept.",
                pause.by, pause.reason
            )),
        }
    };
    match logged(&app, record, pause).await {
        Ok(()) => layout::redirect(&viewer, "queues"),
        Err(why) => {
            let page = pause_form(&app, &viewer, text(&address, "queue"), &typed, Some(&why)).await;
            layout::whole(&app, &viewer, &page, false)
        }
    }
}

pub(super) async fn resume(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let queue = queue_of(&address, &Fields::new());
    let subject = described(queue.as_deref());
    let record = Record::new(&app, &viewer, "resume", subject.clone());
    let resume = async move |client: Client| {
        let pauses = client.pauses().await.map_err(message)?;
        let seen = seen_pause(queue.as_deref(), &pauses)?;
        if let Seen::Pause(_, Some(newer)) = &seen
            && is_stale(&address, newer)
        {
            return Err(format!(
                "It has been replaced by a pause by {} ({}).",
                newer.by, newer.reason
            ));
        }
        let client = writer(&client, &address, seen);
        let lifted = client.resume(queue.as_deref()).await.map_err(message)?;
        lifted
            .map(|_| "queues".to_owned())
            .ok_or("It has expired or was lifted already.".to_owned())
    };
    let changed = logged(&app, record, resume).await;
    respond(&app, &viewer, (Section::Queues, &format!("The pause of {}", shown(&subject))), changed)
}
