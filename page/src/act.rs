//! Changes of jobs. These routes exist only where the settings allow changes.

use std::sync::Arc;
use std::time::Duration;

use awa::{CancelOutcome, JobId, TerminalFilter};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};

use crate::App;
use crate::layout::{self, Section, Viewer};

/// Time that the handler of a running job has to end after a cancel.
const GRACE: Duration = Duration::from_secs(10);

/// Shows the job again, which tells its new state, or why nothing was changed.
async fn done(app: &App, viewer: &Viewer, job: JobId, changed: Result<(), String>) -> Response {
    app.feed.forget_jobs().await;
    match changed {
        Ok(()) => (StatusCode::SEE_OTHER, [(LOCATION, format!("{}jobs/{}", viewer.root, job.0))])
            .into_response(),
        Err(why) => {
            let page = layout::failed(
                Section::Jobs,
                StatusCode::CONFLICT,
                &format!("Job {job} was not changed"),
                &why,
            );
            layout::whole(app, viewer, &page, false)
        }
    }
}

fn told(error: &awa::Error) -> String {
    format!("{error:#}")
}

pub(crate) async fn retry(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
) -> Response {
    let job = JobId(job);
    let changed = match app.client.retry(job).await {
        Ok(outcome) if !outcome.retried.is_empty() => Ok(()),
        Ok(outcome) => Err(match outcome.conflicts.first().map(|conflict| conflict.holder) {
            Some(Some(holder)) => format!("Job {holder} now holds its unique key."),
            Some(None) => {
                "Another transaction may be taking its unique key. Try again.".to_owned()
            }
            None => {
                "It is no longer failed or cancelled. It may already have been retried or discarded."
                    .to_owned()
            }
        }),
        Err(error) => Err(told(&error)),
    };
    done(&app, &viewer, job, changed).await
}

pub(crate) async fn cancel(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
) -> Response {
    let job = JobId(job);
    let changed = match app.client.cancel(&[job], GRACE).await {
        Ok(outcomes) => match outcomes.get(&job) {
            Some(CancelOutcome::Cancelled | CancelOutcome::Stopped | CancelOutcome::Forced) => {
                Ok(())
            }
            Some(CancelOutcome::AlreadyEnded(state)) => {
                Err(format!("It has already finished: its state is {state}."))
            }
            Some(CancelOutcome::NotFound) | None => Err("It is no longer stored.".to_owned()),
            Some(CancelOutcome::Running | CancelOutcome::KeptMoving) => {
                Err("Timed out waiting for another session’s locks. Try again.".to_owned())
            }
        },
        Err(error) => Err(told(&error)),
    };
    done(&app, &viewer, job, changed).await
}

pub(crate) async fn discard(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
) -> Response {
    let job = JobId(job);
    match app.client.discard_failed(TerminalFilter::Jobs(vec![job])).await {
        // Its page is gone, too.
        Ok(outcome) if !outcome.discarded.is_empty() => {
            app.feed.forget_jobs().await;
            (StatusCode::SEE_OTHER, [(LOCATION, format!("{}jobs", viewer.root))]).into_response()
        }
        Ok(_) => {
            done(&app, &viewer, job, Err("It is no longer failed or cancelled.".to_owned())).await
        }
        Err(error) => done(&app, &viewer, job, Err(told(&error))).await,
    }
}
