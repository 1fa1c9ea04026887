//! Retries a workflow: downstream, from a step, from the start, or without its stored failures.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use awa::{Client, JobId};
use axum::Form;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;

use super::{check_retried, message};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::layout::{self, Section, Viewer};
use crate::words::counted;

/// What the job forgets before it is retried.
enum Forget {
    Nothing,
    From(String),
    Everything,
    Failure(String),
    Failures,
}

pub(super) async fn downstream(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
) -> Response {
    retry(app, viewer, JobId(job), Forget::Nothing, true).await
}

pub(super) async fn from_step(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
    Form(fields): Form<Fields>,
) -> Response {
    let forget = Forget::From(text(&fields, "step").to_owned());
    retry(app, viewer, JobId(job), forget, fields.contains_key("downstream")).await
}

pub(super) async fn fresh(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
    Form(fields): Form<Fields>,
) -> Response {
    retry(app, viewer, JobId(job), Forget::Everything, fields.contains_key("downstream")).await
}

/// An empty `step` stands for all failures.
pub(super) async fn forgetting(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
    Form(fields): Form<Fields>,
) -> Response {
    let forget = match text(&fields, "step") {
        "" => Forget::Failures,
        step => Forget::Failure(step.to_owned()),
    };
    retry(app, viewer, JobId(job), forget, true).await
}

async fn retry(
    app: Arc<App>,
    viewer: Viewer,
    job: JobId,
    forget: Forget,
    is_downstream: bool,
) -> Response {
    let also = if is_downstream { " and downstream" } else { "" };
    let (action, filter) = match &forget {
        Forget::Nothing => ("retry-downstream", format!("job {job}")),
        Forget::From(step) => ("retry-from-step", format!("job {job} from step {step}{also}")),
        Forget::Everything => ("retry-fresh", format!("job {job}{also}")),
        Forget::Failure(step) => ("retry-forgetting", format!("job {job} step {step}")),
        Forget::Failures => ("retry-forgetting", format!("job {job}")),
    };
    let record = Record::new(&app, &viewer, action, filter);
    let count = record.counter();
    let change = async move |client: Client| {
        let rewind = match &forget {
            Forget::Nothing => None,
            Forget::From(step) => Some(client.retry_from_step(job, step)),
            Forget::Everything => Some(client.retry_fresh(job)),
            Forget::Failure(step) => Some(client.retry_forgetting(job, [step])),
            Forget::Failures => Some(client.retry_forgetting_failures(job)),
        };
        if let Some(rewind) = rewind {
            let rewind = if is_downstream { rewind.downstream() } else { rewind };
            let done = rewind.await.map_err(message)?.retry;
            check_retried(&done)?;
            count.store(done.retried.len() as u64, Ordering::Relaxed);
            if !is_downstream {
                return Ok(());
            }
        }
        let done = client.retry_downstream(&[job]).await.map_err(|error| {
            format!("{error:#}. Some jobs may have been retried: retry downstream for the rest.")
        })?;
        count.fetch_add(done.retried.len() as u64, Ordering::Relaxed);
        let retried = counted(count.load(Ordering::Relaxed) as i64, "job");
        match (done.conflicts.first(), done.lost) {
            (Some(conflict), _) => Err(format!(
                "Retried {retried}, but skipped {} whose unique key is taken, such as job {}.",
                counted(done.conflicts.len() as i64, "job"),
                conflict.job
            )),
            (None, lost @ 1..) => Err(format!(
                "Retried {retried}, but skipped {} with missing args.",
                counted(lost, "job")
            )),
            _ if count.load(Ordering::Relaxed) == 0 => {
                Err("No failed or cancelled job is left to retry.".to_owned())
            }
            _ => Ok(()),
        }
    };
    match logged(&app, record, change).await {
        Ok(()) => layout::redirect(&viewer, &format!("jobs/{job}")),
        Err(why) => {
            let heading = format!("The retry of job {job} did not complete");
            let page = layout::failed(Section::Jobs, StatusCode::CONFLICT, &heading, &why);
            layout::whole(&app, &viewer, &page, false)
        }
    }
}
