//! Changes one job, ticked rows or all matches of a search: first the choice of an action, then its plan, progress and result.

mod action;
mod choices;
mod group;
mod plan;
mod progress;
mod remainder;
mod rerun;
mod run;
mod subject;

use std::sync::Arc;
use std::time::Duration;

use awa::Instant;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Form, Router};
use maud::{Markup, html};

pub(crate) use self::action::Action;
pub(crate) use self::choices::{actions, is_offered, job_action, job_actions};
use self::progress::Change;
pub(crate) use self::progress::{Changes, Extent, start, under_way};
pub(crate) use self::run::{Options, Request};
use self::subject::Subject;
use crate::App;
use crate::act::message;
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::plans::{self, Confirmed, Progress};

/// A change that ends within this time is first shown with its result.
const SHOW_AFTER: Duration = Duration::from_millis(200);

pub(crate) fn routes() -> Router<Arc<App>> {
    let of_failures = |action| move |app, viewer, form| change_failures(app, viewer, action, form);
    Router::new()
        .route("/jobs/change", get(plan::preview).post(change_jobs))
        .route("/changes/{change}", get(progress::page))
        .route("/changes/{change}/remainder", get(remainder::preview).post(remainder::confirm))
        .route("/groups/cancel", get(group::preview).post(group::start))
        .route("/failures/change", get(plan::preview))
        .route("/failures/retry", post(of_failures(Action::Retry)))
        .route("/failures/discard", post(of_failures(Action::Discard)))
}

type Rejection = (StatusCode, String);

const fn invalid(why: String) -> Rejection {
    (StatusCode::BAD_REQUEST, why)
}

fn unread(error: awa::Error) -> Rejection {
    let is_invalid = error.as_user_error().is_some();
    (if is_invalid { StatusCode::BAD_REQUEST } else { StatusCode::BAD_GATEWAY }, message(error))
}

fn answer(title: String, main: Markup) -> Page {
    let main = html! { h1 { (title) } (main) };
    Page { status: StatusCode::OK, section: Section::Jobs, title, main, now: None }
}

fn unchanged((status, why): Rejection) -> Page {
    layout::failed(Section::Jobs, status, "Nothing was changed", &why)
}

/// The time of the count and its result: no later jobs are changed, and no more.
fn counted_earlier(asked: &Fields) -> Result<(Instant, u64), String> {
    let (Ok(until), Ok(jobs)) = (text(asked, "until").parse(), text(asked, "jobs").parse()) else {
        return Err("The jobs must be counted first. Start from the list of jobs.".to_owned());
    };
    Ok((Instant::from_unix_us(until), jobs))
}

/// The request of a submitted form, and the number of jobs that it has counted.
fn submitted(app: &App, asked: &Fields) -> Result<(Request, u64), String> {
    let (until, jobs) = counted_earlier(asked)?;
    let action = Action::named(text(asked, "do"))?;
    let options = Options::read(action, asked, None)?;
    let mut request = Subject::read(asked)?.request(app, action, options, until)?;
    // Forms without a plan name their jobs regardless of the filter and the cutoff. Only its filter makes `RetryNow` spare scheduled jobs.
    let is_by_id = !plans::is_planned(asked) && action != Action::RetryNow;
    if let Some(jobs) = request.ticked.take_if(|_| is_by_id) {
        request.selection = awa::Selection::ids(jobs);
    }
    // Without a plan, only the cutoff keeps a move from taking later jobs.
    if !plans::is_planned(asked) && subject::is_whole_queue_or_group(&request.selection) {
        request.selection = request.selection.until(until);
    }
    Ok((request, jobs))
}

/// Starts the change that a form confirms. Returns `None` if its plan is stale.
async fn confirm(
    app: &Arc<App>,
    viewer: &Viewer,
    asked: &Fields,
    submitted: Result<(Request, u64), String>,
) -> Result<Option<Arc<Change>>, Rejection> {
    let (request, jobs) = submitted.map_err(invalid)?;
    let confirmed = if request.action == Action::Rerun {
        rerun::confirmed(app, &request, asked).map_err(invalid)?
    } else {
        let action = request.action(&app.client);
        plans::confirmed(app, request.key(), action, asked).await.map_err(unread)?
    };
    let extent = match confirmed {
        Confirmed::Plan(plan) => Extent::Plan(plan),
        Confirmed::Unplanned => Extent::AtMost(jobs),
        Confirmed::Stale => return Ok(None),
    };
    Ok(Some(start(app, viewer, request, extent)))
}

async fn begin(app: &Arc<App>, viewer: &Viewer, asked: &Fields) -> Result<Arc<Change>, Page> {
    match confirm(app, viewer, asked, submitted(app, asked)).await.map_err(unchanged)? {
        Some(change) => Ok(change),
        None => Err(plans::renewed(
            app,
            viewer,
            plan::page(app, viewer, asked, &Progress::default()).await,
        )),
    }
}

/// Redirects to a change that has just started.
pub(crate) async fn show(viewer: &Viewer, change: &Change) -> Response {
    tokio::select! {
        () = change.finished() => {}
        () = tokio::time::sleep(SHOW_AFTER) => {}
    }
    layout::redirect(viewer, &change.path())
}

async fn change_jobs(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Form(asked): Form<Fields>,
) -> Response {
    let change = match begin(&app, &viewer, &asked).await {
        Ok(change) => change,
        Err(page) => return layout::whole(&app, &viewer, &page, false),
    };
    let Ok(Subject::Job(job)) = Subject::read(&asked) else { return show(&viewer, &change).await };
    change.finished().await;
    match change.job_to_show(job) {
        Some(job) => layout::redirect(&viewer, &format!("jobs/{job}")),
        None => layout::whole(&app, &viewer, &change.page(&app, &viewer), false),
    }
}

/// Changes failed jobs and responds with the result, however long that takes.
async fn change_failures(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    action: Action,
    Form(mut asked): Form<Fields>,
) -> Response {
    asked.insert("do".to_owned(), action.name().to_owned());
    let begun = begin(&app, &viewer, &asked).await;
    let render = |app: Arc<App>, viewer| async move {
        match begun {
            Ok(change) => {
                change.finished().await;
                change.page(&app, &viewer)
            }
            Err(page) => page,
        }
    };
    live::document(app, viewer, Section::Jobs, Updates::None, render).await
}
