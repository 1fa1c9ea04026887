//! Changes of single jobs, workflows, queues, groups and schedules. These routes exist only where the settings allow changes.

mod edit;
pub(crate) mod groups;
pub(crate) mod limits;
pub(crate) mod pauses;
mod repair;
pub(crate) mod retry;
mod schedules;
pub(crate) mod signal;
pub(crate) mod trees;

use std::sync::Arc;
use std::time::Duration;

use awa::{CancelOutcome, Client, JobId, RescheduleOutcome, RetryFailedOutcome, TerminalFilter};
use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};

use crate::App;
use crate::audit::{Record, logged};
use crate::layout::{self, Section, Viewer};

/// Time that the handler of a running job has to end after a cancel.
pub(crate) const GRACE: Duration = Duration::from_secs(10);

pub(crate) fn routes() -> Router<Arc<App>> {
    Router::new()
        .route("/jobs/{job}/retry", get(retry::page).post(retry))
        .route("/jobs/{job}/retry-downstream", post(repair::downstream))
        .route("/jobs/{job}/retry-from-step", post(repair::from_step))
        .route("/jobs/{job}/retry-fresh", post(repair::fresh))
        .route("/jobs/{job}/retry-forgetting", post(repair::forgetting))
        .route("/jobs/{job}/cancel", post(cancel))
        .route("/jobs/{job}/cancel-batch", post(trees::batch))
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

/// Changes a job, then shows the page at `next`.
async fn change_job<F>(
    app: Arc<App>,
    viewer: Viewer,
    (action, job): (&'static str, i64),
    next: String,
    change: impl FnOnce(Client, JobId) -> F,
) -> Response
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    let record = Record::new(&app, &viewer, action, format!("job {job}"));
    let changed = logged(&app, record, |client| change(client, JobId(job))).await;
    respond(&app, &viewer, (Section::Jobs, &format!("Job {job}")), changed.map(|()| next))
}

pub(crate) fn message(error: awa::Error) -> String {
    format!("{error:#}")
}

/// Explains a retry of one job that did not happen.
fn check_retried(outcome: &RetryFailedOutcome) -> Result<(), String> {
    if !outcome.retried.is_empty() {
        return Ok(());
    }
    Err(match outcome.conflicts.first().map(|conflict| conflict.holder) {
        Some(Some(holder)) => format!("Job {holder} now holds its unique key."),
        Some(None) => "Another transaction may be taking its unique key. Try again.".to_owned(),
        None => {
            "It is no longer failed or cancelled. It may already have been retried or discarded."
                .to_owned()
        }
    })
}

async fn retry(State(app): State<Arc<App>>, viewer: Viewer, Path(job): Path<i64>) -> Response {
    let retry =
        async |client: Client, job| check_retried(&client.retry(job).await.map_err(message)?);
    change_job(app, viewer, ("retry", job), format!("jobs/{job}"), retry).await
}

async fn cancel(State(app): State<Arc<App>>, viewer: Viewer, Path(job): Path<i64>) -> Response {
    let cancel = async |client: Client, job| match client
        .cancel(&[job], GRACE)
        .await
        .map_err(message)?
        .get(&job)
    {
        Some(CancelOutcome::Cancelled | CancelOutcome::Stopped | CancelOutcome::Forced) => Ok(()),
        Some(CancelOutcome::AlreadyEnded(state)) => {
            Err(format!("It has already finished: its state is {state}."))
        }
        Some(CancelOutcome::NotFound) | None => Err("It is no longer stored.".to_owned()),
        Some(CancelOutcome::Running | CancelOutcome::KeptMoving) => {
            Err("Timed out waiting for another session’s locks. Try again.".to_owned())
        }
    };
    change_job(app, viewer, ("cancel", job), format!("jobs/{job}"), cancel).await
}

async fn discard(State(app): State<Arc<App>>, viewer: Viewer, Path(job): Path<i64>) -> Response {
    let discard = async |client: Client, job| {
        let done = client.discard_failed(TerminalFilter::Jobs(vec![job])).await.map_err(message)?;
        if done.discarded.is_empty() {
            return Err("It is no longer failed or cancelled.".to_owned());
        }
        Ok(())
    };
    // The job's page is gone afterwards.
    change_job(app, viewer, ("discard", job), "jobs".to_owned(), discard).await
}

async fn run(State(app): State<Arc<App>>, viewer: Viewer, Path(job): Path<i64>) -> Response {
    let run =
        async |client: Client, job| match client.reschedule(job, None).await.map_err(message)? {
            RescheduleOutcome::Rescheduled(_) => Ok(()),
            RescheduleOutcome::NotDeferred(state) => {
                Err(format!("It is {state}. Only scheduled and retryable jobs can be run now."))
            }
            RescheduleOutcome::NotFound => Err("It is no longer stored.".to_owned()),
            RescheduleOutcome::KeptMoving => {
                Err("Its state changed concurrently. Try again.".to_owned())
            }
        };
    change_job(app, viewer, ("run-now", job), format!("jobs/{job}"), run).await
}
