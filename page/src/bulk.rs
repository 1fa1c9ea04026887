//! Changes selected jobs, or all that match a filter: first the plan, then the progress, then what became of each.

mod group;
mod plan;
mod progress;
mod run;

use std::sync::Arc;
use std::time::Duration;

use awa::{Instant, JobId, JobState};
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Form, Router};
use maud::{Markup, html};
pub(crate) use progress::{Changes, under_way};

use self::progress::Change;
use self::run::{Action, Goal};
use crate::App;
use crate::act::GRACE;
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::selection::Selection;
use crate::views::query;

/// A change that ends within this time is first shown with its result.
const SHOW_AFTER: Duration = Duration::from_millis(200);

pub(crate) fn routes() -> Router<Arc<App>> {
    let of_failures = |action| move |app, viewer, form| change_failures(app, viewer, action, form);
    Router::new()
        .route("/jobs/change", get(plan::preview).post(start))
        .route("/changes/{change}", get(progress::page))
        .route("/groups/cancel", get(group::preview).post(group::start))
        .route("/failures/change", get(plan::preview))
        .route("/failures/retry", post(of_failures(Action::Retry)))
        .route("/failures/discard", post(of_failures(Action::Discard)))
}

/// The actions on jobs in a state, such as `Retry or discard`. `None` if there are none.
pub(crate) fn offered(state: JobState) -> Option<&'static str> {
    match Action::of(state) {
        [] => None,
        [Action::RetryDownstream, ..] => Some("Retry or discard"),
        [Action::RunNow, ..] => Some("Run or cancel"),
        [_, ..] => Some("Cancel"),
    }
}

/// The ticked rows, if the request comes from a list's checkboxes. None being ticked must not mean all jobs.
fn ticked(asked: &Fields) -> Result<Option<Vec<JobId>>, String> {
    let ids = asked.keys().filter_map(|name| name.strip_prefix("job-"));
    let id = |id: &str| id.parse().map(JobId).map_err(|_| format!("{id:?} is not a job id."));
    let mut jobs = ids.map(id).collect::<Result<Vec<_>, _>>()?;
    jobs.sort();
    jobs.dedup();
    Ok((asked.contains_key("selected") || !jobs.is_empty()).then_some(jobs))
}

/// The jobs that the fields select, without those that finished or were enqueued after `until`, and their description.
fn target(app: &App, asked: &Fields, until: Instant) -> Result<(awa::Selection, String), String> {
    let selection = Selection::read(asked)?;
    if let Some(jobs) = ticked(asked)? {
        let ids: Vec<_> = jobs.iter().map(JobId::to_string).collect();
        return Ok((awa::Selection::ids(jobs), format!("selected jobs {}", ids.join(", "))));
    }
    let jobs = selection.jobs(app)?;
    let until = jobs.period()[1].map_or(until, |asked| asked.min(until));
    Ok((jobs.until(until), selection.described()))
}

fn answer(title: String, main: Markup) -> Page {
    let main = html! { h1 { (title) } (main) };
    Page { status: StatusCode::OK, section: Section::Jobs, title, main, now: None }
}

fn unchanged(status: StatusCode, why: &str) -> Page {
    layout::failed(Section::Jobs, status, "Nothing was changed", why)
}

fn cancel_warning() -> String {
    let grace = GRACE.as_secs();
    format!(
        "Running handlers have {grace} s to stop. Jobs that depend on these, and their children, are cancelled too. The jobs can be retried until their slot is pruned, which may be soon."
    )
}

/// The time of the count and its result: no later jobs are changed, and no more.
fn counted_earlier(asked: &Fields) -> Result<(Instant, u64), String> {
    let (Ok(until), Ok(jobs)) = (text(asked, "until").parse(), text(asked, "jobs").parse()) else {
        return Err("The jobs must be counted first. Start from the list of jobs.".to_owned());
    };
    Ok((Instant::from_unix_us(until), jobs))
}

/// Starts a change of the jobs that were counted. It continues if the browser leaves.
fn begin(
    app: &Arc<App>,
    viewer: &Viewer,
    name: &str,
    asked: &Fields,
) -> Result<Arc<Change>, String> {
    let (until, jobs) = counted_earlier(asked)?;
    let selection = Selection::read(asked)?;
    let state = selection.state;
    let action = Action::named(name, state)?;
    let list = query(&[vec![("state", state.as_str())], selection.fields()].concat());
    let ((selection, described), goal) =
        (target(app, asked, until)?, Goal::read(action, asked, None)?);
    Ok(progress::start(
        app,
        viewer,
        progress::Request { action, goal, selection, described, jobs, list },
    ))
}

/// Redirects to a change that has just started.
async fn show(viewer: &Viewer, change: &Change) -> Response {
    tokio::select! {
        () = change.finished() => {}
        () = tokio::time::sleep(SHOW_AFTER) => {}
    }
    layout::redirect(viewer, &change.path())
}

async fn start(State(app): State<Arc<App>>, viewer: Viewer, Form(asked): Form<Fields>) -> Response {
    match begin(&app, &viewer, text(&asked, "do"), &asked) {
        Ok(change) => show(&viewer, &change).await,
        Err(why) => layout::whole(&app, &viewer, &unchanged(StatusCode::BAD_REQUEST, &why), false),
    }
}

/// Changes failed jobs and responds with the result, however long that takes.
async fn change_failures(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    action: Action,
    Form(asked): Form<Fields>,
) -> Response {
    let begun = begin(&app, &viewer, action.name(), &asked);
    let render = |_, viewer| async move {
        match begun {
            Ok(change) => {
                change.finished().await;
                change.page(&viewer)
            }
            Err(why) => unchanged(StatusCode::BAD_REQUEST, &why),
        }
    };
    live::document(app, viewer, Section::Jobs, Updates::None, render).await
}
