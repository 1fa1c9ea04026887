//! Edits and removes a queue's limits.

pub(super) mod fields;
mod regrouping;

use std::sync::Arc;

use awa::{Client, Limits};
use axum::Form;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use self::regrouping::Losses;
use super::{message, respond};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::limited::limits_of;
use crate::views::{query, queue_path};
use crate::words::shown;

fn path(route: &str, queue: &str) -> String {
    format!("{route}{}", query(&[("queue", queue)]))
}

/// The actions on a queue's limits. Empty on a read-only dashboard.
pub(crate) fn controls(app: &App, viewer: &Viewer, queue: &str, has_limits: bool) -> Markup {
    html! {
        @if app.settings.may_write {
            div.controls { a href={ (viewer.root) (path("queues/limits", queue)) } { @if has_limits { "Edit limits…" } @else { "Set limits…" } } }
        }
    }
}

/// The limits that a form was filled in from, which it sends back as `seen`.
fn seen(limits: Option<&Limits>) -> String {
    limits.map(Limits::to_string).unwrap_or_default()
}

/// The form with what was typed, and the reason why its last submission failed.
fn editor(viewer: &Viewer, queue: &str, typed: &Fields, error: Option<&str>) -> Page {
    let title = format!("Limits of {}", shown(queue));
    let main = html! {
        h1 { (title) }
        p.lede { "Limits hold across all workers and apply from the next claim. No change stops a running job." }
        form.stacked method="post" action=(viewer.action(&path("queues/limits", queue))) {
            @if let Some(why) = error { p.now role="alert" { "Not saved. " (shown(why)) } }
            input type="hidden" name="seen" value=(text(typed, "seen"));
            (fields::limits_inputs(typed))
            div.do { button.go { "Save limits" } a href={ (viewer.root) (queue_path(queue)) } { "Back to the queue" } }
        }
        @if !text(typed, "seen").is_empty() {
            div.do.apart { details.ask {
                summary.gone { "Remove all limits…" }
                form method="post" action=(viewer.action(&path("queues/limits/remove", queue))) {
                    input type="hidden" name="seen" value=(text(typed, "seen"));
                    "This also ends the ordering, and all pauses and overrides of groups. Waiting jobs start as soon as a worker is free. "
                    button.gone { "Remove limits" }
                }
            } }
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
    let queue = text(&address, "queue");
    if let Some(page) = super::unknown_queue(&app, queue).await {
        return layout::whole(&app, &viewer, &page, false);
    }
    let page = match limits_of(&app.client, queue).await {
        Ok(limits) => {
            let mut typed = limits.as_ref().map(fields::of_limits).unwrap_or_default();
            typed.insert("seen".to_owned(), seen(limits.as_ref()));
            editor(&viewer, queue, &typed, None)
        }
        Err(error) => layout::unread(Section::Queues, &Arc::new(error)),
    };
    layout::whole(&app, &viewer, &page, false)
}

pub(super) async fn set(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
    Form(mut typed): Form<Fields>,
) -> Response {
    let queue = text(&address, "queue");
    let again = |typed: &Fields, why: &str| {
        layout::whole(&app, &viewer, &editor(&viewer, queue, typed, Some(why)), false)
    };
    let stored = match app.client.seen_limits(queue).await {
        Ok(stored) => stored,
        Err(error) => return again(&typed, &message(error)),
    };
    let now = seen(stored.limits());
    if typed.insert("seen".to_owned(), now.clone()).unwrap_or_default() != now {
        let now = if stored.limits().is_some() { &now } else { "none" };
        let why =
            format!("The limits were changed meanwhile, to: {now}. Save again to replace them.");
        return again(&typed, &why);
    }
    let previous = stored.limits().cloned().unwrap_or_default();
    let limits = match fields::read_limits(&typed, &previous) {
        Ok(limits) => limits,
        Err(why) => return again(&typed, &why),
    };
    match app.client.job_failed_by(queue, &limits).await {
        Ok(None) => {}
        Ok(Some(job)) => {
            let why = format!(
                "The waiting job {job} would fail, because it lacks the ordering argument."
            );
            return again(&typed, &why);
        }
        Err(error) => return again(&typed, &message(error)),
    }
    let losses = match Losses::of(&app.client, &stored, Some(&limits)).await {
        Ok(losses) => losses,
        Err(error) => return again(&typed, &message(error)),
    };
    if !losses.are_accepted_by(&typed) {
        let plan = losses.plan(&app, &viewer, queue, &path("queues/limits", queue), &typed);
        return layout::whole(&app, &viewer, &plan, false);
    }
    let record = Record::new(&app, &viewer, "set-limits", format!("queue {queue}"));
    let record = record.of_limits(&limits);
    let Losses(ended) = losses;
    let set = async move |client: Client| {
        client.replace_limits(&stored, Some(limits), &ended).await.map_err(message)
    };
    match logged(&app, record, set).await {
        Ok(_) => layout::redirect(&viewer, &queue_path(queue)),
        Err(why) => again(&typed, &why),
    }
}

pub(super) async fn remove(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
    Form(typed): Form<Fields>,
) -> Response {
    let queue = text(&address, "queue").to_owned();
    let shown_limits = text(&typed, "seen").to_owned();
    let subject = format!("Queue {}", shown(&queue));
    let unread = |error: awa::Error| {
        respond(&app, &viewer, (Section::Queues, &subject), Err(message(error)))
    };
    let stored = match app.client.seen_limits(&queue).await {
        Ok(stored) => stored,
        Err(error) => return unread(error),
    };
    let losses = match Losses::of(&app.client, &stored, None).await {
        Ok(losses) => losses,
        Err(error) => return unread(error),
    };
    if !losses.are_accepted_by(&typed) {
        let plan =
            losses.plan(&app, &viewer, &queue, &path("queues/limits/remove", &queue), &typed);
        return layout::whole(&app, &viewer, &plan, false);
    }
    let record = Record::new(&app, &viewer, "remove-limits", format!("queue {queue}"));
    let record = record.of_limits(&shown_limits);
    let Losses(ended) = losses;
    let remove = async move |client: Client| {
        let now = seen(stored.limits());
        if !now.is_empty() && now != shown_limits {
            return Err(format!("Its limits were changed meanwhile, to: {now}."));
        }
        let had_limits = client.replace_limits(&stored, None, &ended).await.map_err(message)?;
        had_limits.then(|| queue_path(&queue)).ok_or_else(|| "It has no limits.".to_owned())
    };
    let changed = logged(&app, record, remove).await;
    respond(&app, &viewer, (Section::Queues, &subject), changed)
}
