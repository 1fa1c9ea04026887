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
use axum::routing::get;
use axum::{Form, Router};
use maud::{Markup, html};

pub(crate) use self::action::Action;
pub(crate) use self::choices::{actions, is_offered, job_action, job_actions};
use self::progress::Change;
pub(crate) use self::progress::{Changes, start, under_way};
pub(crate) use self::run::{Options, Request};
use self::subject::Subject;
use crate::App;
use crate::act::message;
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::plans::{self, Confirmed, Progress};

/// A change that ends within this time is first shown with its result.
const SHOW_AFTER: Duration = Duration::from_millis(200);
const NEEDS_PLAN: &str = "This change needs a plan. Start from the list of jobs.";

pub(crate) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route("/jobs/change", get(plan::preview).post(change_jobs))
        .route("/changes/{change}", get(progress::page))
        .route("/changes/{change}/remainder", get(remainder::preview).post(remainder::confirm))
        .route("/groups/cancel", get(group::preview).post(group::start))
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

/// The cutoff of a form's plan: no later jobs are changed.
fn cutoff(asked: &Fields) -> Result<Instant, String> {
    text(asked, "until").parse().map(Instant::from_unix_us).map_err(|_| NEEDS_PLAN.to_owned())
}

/// The request of a submitted form.
fn submitted(app: &App, asked: &Fields) -> Result<Request, String> {
    let until = cutoff(asked)?;
    let action = Action::named(text(asked, "do"))?;
    let options = Options::read(action, asked, None)?;
    Subject::read(asked)?.request(app, action, options, until)
}

/// Starts the change that a form confirms. Returns `None` if its plan is stale.
async fn confirm(
    app: &Arc<App>,
    viewer: &Viewer,
    asked: &Fields,
    submitted: Result<Request, String>,
) -> Result<Option<Arc<Change>>, Rejection> {
    let request = submitted.map_err(invalid)?;
    let confirmed = if request.action == Action::Rerun {
        rerun::confirmed(app, &request, asked).map_err(invalid)?
    } else {
        let action = request.action(&app.client);
        plans::confirmed(app, request.key(), action, asked).await.map_err(unread)?
    };
    match confirmed {
        Confirmed::Plan(plan) => Ok(Some(start(app, viewer, request, plan))),
        Confirmed::Unplanned => Err(invalid(NEEDS_PLAN.to_owned())),
        Confirmed::Stale => Ok(None),
    }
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
