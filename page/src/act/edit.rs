//! Retries a job with edited args.

use std::sync::Arc;

use awa::{Action, Client, JobId, JobRow, JobState, Selection};
use axum::Form;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::html;
use serde_json::value::RawValue;

use super::review::{self, Next, Review};
use super::{check_retried, message};
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::id::Id;
use crate::layout::{self, Page, Section, Viewer};
use crate::secrets::secrets;
use crate::words::{JSON_LEN_MAX, indented, json_escaped, shown};
use crate::{App, abandoned, bulk};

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

fn title(job: JobId) -> String {
    format!("Retry job {job} with edited args")
}

/// The form, with the reason why its last submission failed.
fn editor(
    viewer: &Viewer,
    job: JobId,
    args: &str,
    includes_abandoned: bool,
    error: Option<(StatusCode, &str)>,
) -> Page {
    let title = title(job);
    let main = html! {
        h1 { (title) }
        p.lede { "The job keeps its id, unique key, metadata and earlier errors, and gets all its attempts again. Its current args are replaced." }
        form.stacked method="post" action={ (viewer.root) "jobs/" (job.0) "/edit" } {
            @if let Some((_, why)) = error { p.now role="alert" { "Not retried. " (shown(why)) } }
            (abandoned::input(includes_abandoned))
            (review::input())
            @if includes_abandoned { p.soon { "The job is retried even if its workflow has abandoned it." } }
            // HTML drops a line feed that directly follows the start tag.
            label { "Args (JSON)" textarea name="args" rows="14" spellcheck="false" autocapitalize="off" required { "\n" (json_escaped(args)) } }
            label.check { input type="checkbox" name="downstream" checked; "Also retry downstream" }
            div.do { button.go { "Retry with these args…" } a href={ (viewer.root) "jobs/" (job.0) } { "Back to the job" } }
        }
    };
    let status = error.map_or(StatusCode::OK, |(status, _)| status);
    Page { status, section: Section::Jobs, title, main, now: None }
}

pub(super) async fn form(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Query(asked): Query<Fields>,
) -> Response {
    let heading = format!("Job {job} cannot be edited");
    let rejected = |status, why: &str| layout::failed(Section::Jobs, status, &heading, why);
    let page = match app.client.load(JobId(job)).await {
        Ok(Some(row)) => match editable(&app, &row) {
            Ok(args) => {
                editor(&viewer, row.job, &indented(args), abandoned::is_ticked(&asked), None)
            }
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
    Id(job): Id,
    Form(fields): Form<Fields>,
) -> Response {
    let (job, typed) = (JobId(job), text(&fields, "args").replace("\r\n", "\n"));
    let is_ticked = abandoned::is_ticked(&fields);
    let again = |status, why: &str| {
        layout::whole(
            &app,
            &viewer,
            &editor(&viewer, job, &typed, is_ticked, Some((status, why))),
            false,
        )
    };
    // The text is passed on as typed, so that no number is rounded.
    let args = match RawValue::from_string(typed.clone()) {
        Ok(args) => args,
        Err(why) => return again(StatusCode::BAD_REQUEST, &format!("Invalid JSON: {why}.")),
    };
    let details =
        html! { h2 { "New args" } pre.value #new-args tabindex="0" { (indented(args.get())) } };
    let review = Review {
        job,
        route: "edit",
        verb: bulk::Action::Retry,
        title: title(job),
        details,
        form: &fields,
    };
    let plan = match review.next(&app, &viewer, || action(&app.client, job, &args, &fields)).await {
        Ok(Next::Act(plan)) => plan,
        Ok(Next::Show(page)) => return page,
        Err(error) => return again(StatusCode::CONFLICT, &message(error)),
    };
    let filter = format!("job {job}{}", abandoned::described(is_ticked));
    let record = Record::new(&app, &viewer, "retry-edited", filter);
    let shared = Arc::clone(&app);
    let retry = async move |client: Client| {
        let row = client.load(job).await.map_err(message)?.ok_or("It is no longer stored.")?;
        editable(&shared, &row)?;
        let retry =
            plan.map_or_else(|| action(&client, job, &args, &fields), |plan| client.confirm(&plan));
        check_retried(&retry.await.map_err(message)?)
    };
    match logged(&app, record, retry).await {
        Ok(()) => layout::redirect(&viewer, &format!("jobs/{job}")),
        Err(why) => again(StatusCode::CONFLICT, &why),
    }
}

fn action<'a>(client: &'a Client, job: JobId, args: &RawValue, fields: &Fields) -> Action<'a> {
    let jobs = client.jobs(Selection::ids([job]));
    let retry =
        if fields.contains_key("downstream") { jobs.retry() } else { jobs.retry().only_selected() };
    retry.args(args).include_abandoned(abandoned::is_included_by_id(fields))
}
