//! Changes of single jobs, workflows, queues, groups and schedules. These routes exist only where the settings allow changes.

mod edit;
pub(crate) mod groups;
pub(crate) mod keys;
pub(crate) mod limits;
pub(crate) mod pauses;
mod repair;
pub(crate) mod retry;
mod review;
pub(crate) mod schedules;
pub(crate) mod signal;
pub(crate) mod trees;

use std::sync::Arc;
use std::time::Duration;

use awa::{Action, ActionReport, Client, Effect, JobId, Jobs, Note, Selection, VerbWording};
use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};

use crate::audit::{Record, logged};
use crate::id::Id;
use crate::layout::{self, Section, Viewer};
use crate::{App, bulk};

/// Time that the handler of a running job has to end after a cancel.
pub(crate) const GRACE: Duration = Duration::from_secs(10);

pub(crate) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route("/jobs/{job}/retry", get(retry::page).post(retry::alone))
        .route("/jobs/{job}/retry-downstream", post(retry::downstream))
        .route("/jobs/{job}/retry-from-step", post(repair::from_step))
        .route("/jobs/{job}/retry-fresh", post(repair::fresh))
        .route("/jobs/{job}/retry-forgetting", post(repair::forgetting))
        .route("/jobs/{job}/cancel", post(cancel))
        .route("/jobs/{job}/cancel-batch", get(trees::preview_batch).post(trees::batch))
        .route("/jobs/{job}/cancel-tree", post(trees::tree))
        .route("/jobs/{job}/signal", get(signal::form).post(signal::send))
        .route("/jobs/{job}/discard", post(discard))
        .route("/jobs/{job}/run", post(run))
        .route("/jobs/{job}/edit", get(edit::form).post(edit::retry))
        .route("/queues/pause", get(pauses::form).post(pauses::pause))
        .route("/queues/resume", post(pauses::resume))
        .route("/queues/limits", get(limits::form).post(limits::set))
        .route("/queues/limits/remove", post(limits::remove))
        .route("/groups", get(groups::form))
        .route("/groups/pause", post(groups::pause))
        .route("/groups/resume", post(groups::resume))
        .route("/groups/limit", post(groups::limit))
        .route("/keys/resume", post(keys::resume))
        .route("/schedules/pause", post(schedules::pause))
        .route("/schedules/resume", post(schedules::resume))
        .route("/schedules/run", post(schedules::run))
}

/// Redirects to the path that a change returned, or explains why `subject` was not changed.
fn respond(
    app: &App,
    viewer: &Viewer,
    (section, subject): (Section, &str),
    changed: Result<String, String>,
) -> Response {
    match changed {
        Ok(path) => layout::redirect(viewer, &path),
        Err(why) => {
            let heading = format!("{subject} was not changed");
            let page = layout::failed(section, StatusCode::CONFLICT, &heading, &why);
            layout::whole(app, viewer, &page, false)
        }
    }
}

/// Changes a job without a plan, as scripts do, then shows the page at `next`.
async fn change_job(
    app: Arc<App>,
    viewer: Viewer,
    verb: bulk::Action,
    job: i64,
    next: String,
    action: for<'a> fn(&Jobs<'a>) -> Action<'a>,
) -> Response {
    let record = Record::new(&app, &viewer, verb.name(), format!("job {job}"));
    let change = async move |client: Client| {
        let report = action(&client.jobs(Selection::ids([JobId(job)]))).await.map_err(message)?;
        check_changed(&report, verb.wording())
    };
    let changed = logged(&app, record, change).await;
    respond(&app, &viewer, (Section::Jobs, &format!("Job {job}")), changed.map(|()| next))
}

pub(crate) fn message(error: awa::Error) -> String {
    format!("{error:#}")
}

/// Explains why an action on one job skipped it.
fn check_changed(report: &ActionReport, verb: VerbWording) -> Result<(), String> {
    if report.changed() > 0 {
        return Ok(());
    }
    let skip = report.effects().find(|effect| effect.is_skip()).unwrap_or(Effect::NotFound);
    let note = report.sample(skip).first();
    Err(match (skip, note.and_then(|note| note.cause), note.and_then(Note::state)) {
        (Effect::WrongState, _, Some(state)) => format!("It is {state}. {}", verb.rule_sentence()),
        (Effect::NotFound, ..) => "It is no longer stored.".to_owned(),
        (Effect::KeyHeld, Some(holder), _) => format!("Job {holder} now holds its unique key."),
        (Effect::KeyHeld, None, _) => {
            "Another transaction may be taking its unique key. Try again.".to_owned()
        }
        (Effect::MayRun, ..) => {
            "Timed out waiting for another session’s locks. Try again.".to_owned()
        }
        _ => report.line(skip),
    })
}

fn check_retried(report: &ActionReport) -> Result<(), String> {
    check_changed(report, VerbWording::RETRY)
}

async fn cancel(State(app): State<Arc<App>>, viewer: Viewer, Id(job): Id) -> Response {
    let next = format!("jobs/{job}");
    change_job(app, viewer, bulk::Action::Cancel, job, next, |job| job.cancel(GRACE)).await
}

async fn discard(State(app): State<Arc<App>>, viewer: Viewer, Id(job): Id) -> Response {
    // The job's page is gone afterwards.
    let next = "jobs".to_owned();
    change_job(app, viewer, bulk::Action::Discard, job, next, |job| job.discard()).await
}

async fn run(State(app): State<Arc<App>>, viewer: Viewer, Id(job): Id) -> Response {
    let next = format!("jobs/{job}");
    change_job(app, viewer, bulk::Action::RunNow, job, next, |job| job.reschedule(None)).await
}

/// The page to show instead of a form whose queue doesn't exist.
async fn unknown_queue(app: &App, queue: &str) -> Option<crate::layout::Page> {
    let section = crate::layout::Section::Queues;
    match app.client.counts(queue).await {
        Err(error) if error.as_user_error().is_some() => {
            let why = crate::words::shown(&error.to_string());
            Some(layout::failed(section, StatusCode::NOT_FOUND, "Queue not found", &why))
        }
        // The form reports any other error when it reads or writes.
        Ok(_) | Err(_) => None,
    }
}
