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

use self::progress::Change;
pub(crate) use self::progress::{Changes, Extent, start, under_way};
pub(crate) use self::run::{Action, Options, Request};
use crate::App;
use crate::act::{GRACE, message};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::plans::{self, Confirmed, Progress};
use crate::selection::Selection;
use crate::views::query;

/// A change that ends within this time is first shown with its result.
const SHOW_AFTER: Duration = Duration::from_millis(200);

pub(crate) fn routes() -> Router<Arc<App>> {
    let of_failures = |action| move |app, viewer, form| change_failures(app, viewer, action, form);
    Router::new()
        .route("/jobs/change", get(plan::preview).post(change_jobs))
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

/// The fields that lead to the same plan.
fn plan_fields(filter: &Selection<'_>, request: &Request) -> Vec<(String, String)> {
    let own = [("do", request.action.name()), ("state", filter.state.as_str())];
    let texts =
        own.into_iter().chain(filter.fields()).map(|(name, value)| (name, value.to_owned()));
    let named = texts.chain(request.options.fields()).map(|(name, value)| (name.to_owned(), value));
    let rows = request.ticked.iter().flatten().map(|job| format!("job-{job}"));
    let boxes = request.ticked.iter().map(|_| "selected".to_owned()).chain(rows);
    named.chain(boxes.map(|name| (name, "on".to_owned()))).collect()
}

fn borrowed(fields: &[(String, String)]) -> Vec<(&str, &str)> {
    fields.iter().map(|(name, value)| (&**name, &**value)).collect()
}

/// An action on the jobs that the fields select, without those that finished or were enqueued after `until`.
fn request(
    app: &App,
    asked: &Fields,
    action: Action,
    options: Options,
    until: Instant,
) -> Result<Request, String> {
    let filter = Selection::read(asked)?;
    let ticked = ticked(asked)?;
    let described = match &ticked {
        Some(jobs) => format!(
            "selected jobs {}",
            Vec::from_iter(jobs.iter().map(JobId::to_string)).join(", ")
        ),
        None => filter.described(),
    };
    let jobs = filter.jobs(app)?;
    let until = jobs.period()[1].map_or(until, |asked| asked.min(until));
    let list = query(&[vec![("state", filter.state.as_str())], filter.fields()].concat());
    let back = ("Back to the list", format!("jobs{list}"));
    let mut request = Request {
        action,
        options,
        selection: jobs.until(until),
        ticked,
        described,
        back,
        preview: String::new(),
    };
    request.preview = format!("jobs/change{}", query(&borrowed(&plan_fields(&filter, &request))));
    Ok(request)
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

/// The request of a submitted form, and the number of jobs that it has counted.
fn submitted(app: &App, asked: &Fields) -> Result<(Request, u64), String> {
    let (until, jobs) = counted_earlier(asked)?;
    let action = Action::named(text(asked, "do"), Selection::read(asked)?.state)?;
    let mut request = request(app, asked, action, Options::read(action, asked, None)?, until)?;
    // Forms without a plan name their jobs regardless of the filter and the cutoff.
    if let Some(jobs) = request.ticked.take_if(|_| !plans::is_planned(asked)) {
        request.selection = awa::Selection::ids(jobs);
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
    let extent = match plans::confirmed(app, request.key(), request.action(&app.client), asked)
        .await
        .map_err(unread)?
    {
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
    match begin(&app, &viewer, &asked).await {
        Ok(change) => show(&viewer, &change).await,
        Err(page) => layout::whole(&app, &viewer, &page, false),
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
