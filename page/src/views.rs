//! The pages, each as the database is now.

mod activity;
mod failures;
mod find;
mod job;
mod jobs;
mod limits;
mod now;
mod obstacles;
mod queue;
mod queues;
mod relatives;
mod ring;
mod schedules;
mod timeline;
mod workers;
mod workflow;
mod workflows;

use std::sync::Arc;

use awa::JobId;
use axum::extract::{Query, State};
use axum::response::Response;
use maud::{Markup, html};

pub(crate) use self::jobs::{event, instant_of, listed_args};
pub(crate) use self::limits::group_pause;
use crate::App;
use crate::conditions::Fields;
use crate::id::Id;
use crate::layout::{Section, Viewer};
use crate::live::{Updates, answer};
use crate::search::Search;

pub(crate) async fn now(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let render = move |app: Arc<App>, viewer| {
        let asked = asked.clone();
        async move { now::page(&app, &viewer, &asked).await }
    };
    answer(app, viewer, Section::Now, Updates::EachSecond, render).await
}

pub(crate) async fn queues(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let number = queues::page_number(&asked);
    let render =
        move |app: Arc<App>, viewer| async move { queues::page(&app, &viewer, number).await };
    answer(app, viewer, Section::Queues, Updates::EachSecond, render).await
}

pub(crate) async fn queue(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let render = move |app: Arc<App>, viewer| {
        let asked = asked.clone();
        async move { queue::page(&app, &viewer, &asked).await }
    };
    answer(app, viewer, Section::Queues, Updates::Slow, render).await
}

pub(crate) async fn failures(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let render = move |app: Arc<App>, viewer| {
        let asked = asked.clone();
        async move { failures::page(&app, &viewer, &asked).await }
    };
    answer(app, viewer, Section::Failures, Updates::Slow, render).await
}

pub(crate) async fn workflows(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let render = move |app: Arc<App>, viewer| {
        let asked = asked.clone();
        async move { workflows::page(&app, &viewer, &asked).await }
    };
    answer(app, viewer, Section::Workflows, Updates::Slow, render).await
}

pub(crate) async fn ring(State(app): State<Arc<App>>, viewer: Viewer) -> Response {
    let render = |app: Arc<App>, viewer| async move { ring::page(&app, &viewer).await };
    answer(app, viewer, Section::Ring, Updates::EachSecond, render).await
}

pub(crate) async fn workers(State(app): State<Arc<App>>, viewer: Viewer) -> Response {
    let render = |app: Arc<App>, viewer| async move { workers::page(&app, &viewer).await };
    answer(app, viewer, Section::Workers, Updates::EachSecond, render).await
}

pub(crate) async fn jobs(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let updates = jobs::updates(&asked);
    let render = move |app: Arc<App>, viewer| {
        let asked = asked.clone();
        async move { jobs::page(&app, &viewer, &asked).await }
    };
    answer(app, viewer, Section::Jobs, updates, render).await
}

pub(crate) async fn job(State(app): State<Arc<App>>, viewer: Viewer, Id(job): Id) -> Response {
    let render =
        move |app: Arc<App>, viewer| async move { job::page(&app, &viewer, JobId(job)).await };
    answer(app, viewer, Section::Jobs, Updates::EachSecond, render).await
}

pub(crate) async fn find_job(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    if let Some(redirect) = find::redirect(&app, &viewer, &asked) {
        return redirect;
    }
    jobs(State(app), viewer, Query(Search::fields_of_box(asked))).await
}

pub(crate) async fn schedules(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let number = queues::page_number(&asked);
    let render =
        move |app: Arc<App>, viewer| async move { schedules::page(&app, &viewer, number).await };
    answer(app, viewer, Section::Schedules, Updates::Slow, render).await
}

/// The path of a queue's view, below the first page.
pub(crate) fn queue_path(name: &str) -> String {
    format!("queue{}", query(&[("name", name)]))
}

/// A query string, such as `?state=failed&queue=mail`. Empty values are left out.
pub(crate) fn query(of: &[(&str, &str)]) -> String {
    let encoded = |text: &str| -> String {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte);
        let one = |byte: u8| {
            if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }
        };
        text.bytes().map(one).collect()
    };
    let given = of.iter().filter(|(_, value)| !value.is_empty());
    let parts: Vec<_> = given.map(|(name, value)| format!("{name}={}", encoded(value))).collect();
    format!("?{}", parts.join("&"))
}

/// The same fields for a form.
pub(crate) fn hidden(fields: &[(&str, &str)]) -> Markup {
    html! { @for (name, value) in fields { input type="hidden" name=(name) value=(value); } }
}
