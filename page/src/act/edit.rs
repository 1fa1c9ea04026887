//! Retries a job with edited args.

use std::sync::Arc;

use awa::{Client, JobId, JobRow, JobState};
use axum::Form;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::html;
use serde_json::value::RawValue;

use super::{check_retried, message};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::secrets::secrets;
use crate::words::{JSON_LEN_MAX, indented, json_escaped, shown};

/// Returns the job's args, or the reason why this dashboard cannot edit them.
fn editable<'a>(app: &App, job: &'a JobRow) -> Result<&'a str, String> {
    let args = job.args.as_deref().unwrap_or_default();
    let command = format!("Use {} {} --args JSON.", app.client.command_line("retry"), job.job);
    if !matches!(job.state, JobState::Failed | JobState::Cancelled) {
        Err(format!("It is {}. Only failed and cancelled jobs can be edited.", job.state))
    } else if app.is_hidden(&job.kind) {
        Err(format!("Args are hidden for jobs of this kind. {command}"))
    } else if args.len() > JSON_LEN_MAX {
        Err(format!("Its args are too large to edit here. {command}"))
    } else if secrets(args).next().is_some() {
        Err(format!("Its args contain a handle or token, which the dashboard masks. {command}"))
    } else {
        Ok(args)
    }
}

/// The form, with the reason why its last submission failed.
fn editor(viewer: &Viewer, job: JobId, args: &str, error: Option<(StatusCode, &str)>) -> Page {
    let title = format!("Retry job {job} with edited args");
    let main = html! {
        h1 { (title) }
        p.lede { "The job keeps its id, unique key, metadata and earlier errors, and gets all its attempts again. Its current args are replaced." }
        form.stacked method="post" action={ (viewer.root) "jobs/" (job.0) "/edit" } {
            @if let Some((_, why)) = error { p.now role="alert" { "Not retried. " (shown(why)) } }
            // HTML drops a line feed that directly follows the start tag.
            label { "Args (JSON)" textarea name="args" rows="14" spellcheck="false" autocapitalize="off" required { "\n" (json_escaped(args)) } }
            label.check { input type="checkbox" name="downstream" checked; "Also retry downstream" }
            div.do { button.go { "Retry with these args" } a href={ (viewer.root) "jobs/" (job.0) } { "Back to the job" } }
        }
    };
    let status = error.map_or(StatusCode::OK, |(status, _)| status);
    Page { status, section: Section::Jobs, title, main, now: None }
}

pub(super) async fn form(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
) -> Response {
    let heading = format!("Job {job} cannot be edited");
    let rejected = |status, why: &str| layout::failed(Section::Jobs, status, &heading, why);
    let page = match app.client.load(JobId(job)).await {
        Ok(Some(row)) => match editable(&app, &row) {
            Ok(args) => editor(&viewer, row.job, &indented(args), None),
            Err(why) => rejected(StatusCode::CONFLICT, &why),
        },
        Ok(None) => rejected(StatusCode::NOT_FOUND, "It is not stored."),
        Err(error) => layout::unread(Section::Jobs, &Arc::new(error)),
    };
    layout::whole(&app, &viewer, &page, false)
}

pub(super) async fn retry(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
    Form(fields): Form<Fields>,
) -> Response {
    let (job, typed) = (JobId(job), text(&fields, "args").replace("\r\n", "\n"));
    let again = |status, why: &str| {
        layout::whole(&app, &viewer, &editor(&viewer, job, &typed, Some((status, why))), false)
    };
    // The text is passed on as typed, so that no number is rounded.
    let args = match RawValue::from_string(typed.clone()) {
        Ok(args) => args,
        Err(why) => return again(StatusCode::BAD_REQUEST, &format!("Invalid JSON: {why}.")),
    };
    let (record, shared) =
        (Record::new(&app, &viewer, "retry-edited", format!("job {job}")), Arc::clone(&app));
    let retry = async move |client: Client| {
        let row = client.load(job).await.map_err(message)?.ok_or("It is no longer stored.")?;
        editable(&shared, &row)?;
        let done = if fields.contains_key("downstream") {
            // Forgets nothing, but retries the job and its children in one transaction.
            client
                .retry_forgetting(job, [""; 0])
                .args(&args)
                .downstream()
                .await
                .map(|done| done.retry)
        } else {
            client.retry_with(job, &args).await
        };
        check_retried(&done.map_err(message)?)
    };
    match logged(&app, record, retry).await {
        Ok(()) => layout::redirect(&viewer, &format!("jobs/{job}")),
        Err(why) => again(StatusCode::CONFLICT, &why),
    }
}
