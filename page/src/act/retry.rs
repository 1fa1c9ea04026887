//! The page behind the Retry button: the plan of a downstream retry, and the other ways to retry.

use std::sync::Arc;

use awa::{ActionReport, Effect, JobId, JobState, Selection, Workflow};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use crate::layout::{self, Page, Section, Viewer};
use crate::secrets::secrets;
use crate::words::{counted, shown};
use crate::{App, effects};

fn address(viewer: &Viewer, job: JobId, route: &str) -> String {
    format!("{}jobs/{job}/{route}", viewer.root)
}

pub(crate) fn button(viewer: &Viewer, job: JobId) -> Markup {
    html! { a.button.go href=(address(viewer, job, "retry")) { "Retry…" } }
}

pub(super) async fn page(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Path(job): Path<i64>,
) -> Response {
    let page = offer(&app, &viewer, JobId(job))
        .await
        .unwrap_or_else(|error| layout::unread(Section::Jobs, &Arc::new(error)));
    layout::whole(&app, &viewer, &page, false)
}

async fn offer(app: &App, viewer: &Viewer, job: JobId) -> Result<Page, awa::Error> {
    let (row, flow) = (app.client.load(job).await?, app.client.workflow(job).await?);
    if row.is_none() && flow.own.is_none() {
        return Ok(layout::failed(
            Section::Jobs,
            StatusCode::NOT_FOUND,
            &format!("Job {job} not found"),
            "It is not stored.",
        ));
    }
    let jobs = app.client.jobs(Selection::ids([job]));
    let (plan, alone) = (jobs.retry_downstream().plan().await?, jobs.retry().plan().await?);
    let ended = row.filter(|row| matches!(row.state, JobState::Failed | JobState::Cancelled));
    let title = format!("Retry {} {job}", flow.own.as_ref().map_or("job", |own| own.kind.as_str()));
    let main = html! {
        h1 { (title) }
        p.lede { "This retries what has failed, and what that failure has stopped. Each job gets all its attempts again, and keeps its completed steps." }
        (effects::list(viewer, &plan, |effect| !matches!(effect, Effect::WrongState | Effect::NotFound)))
        div.do { (confirmation(viewer, job, &plan)) a href={ (viewer.root) "jobs/" (job.0) } { "Back to the job" } }
        @if let Some(row) = ended {
            div.do.apart {
                @if plan.count(Effect::Revived) > 0 {
                    details.ask id="retry-alone" {
                        summary { "Retry only this job…" }
                        form method="post" action=(address(viewer, job, "retry")) { (effects::list(viewer, &alone, |_| true)) button { "Retry only this job" } }
                    }
                }
                (rewinds(viewer, job, &flow))
                @if !app.is_hidden(&row.kind) { a.button href=(address(viewer, job, "edit")) { "Edit args…" } }
            }
        }
    };
    Ok(Page { status: StatusCode::OK, section: Section::Jobs, title, main, now: None })
}

/// If the job cannot succeed before another does, the primary button leads to that one.
fn confirmation(viewer: &Viewer, job: JobId, plan: &ActionReport) -> Markup {
    let mut blocked = [Effect::CancelledAgain, Effect::FailsAgain]
        .into_iter()
        .flat_map(|effect| plan.sample(effect));
    let cause = blocked.find(|note| note.job == job).and_then(|note| note.cause);
    html! {
        @if let Some(cause) = cause { a.button.go href=(address(viewer, cause, "retry")) { "Retry from " (cause.0) "…" } }
        @match plan.changed() + plan.count(Effect::Revived) {
            0 => p { "No job can be retried." },
            jobs => form method="post" action=(address(viewer, job, "retry-downstream")) { button.go[cause.is_none()] { "Retry " (counted(jobs, "job")) } },
        }
    }
}

/// The retries that forget something. Steps are offered in the order in which they ran, because all later ones are repeated.
fn rewinds(viewer: &Viewer, job: JobId, flow: &Workflow) -> Markup {
    let (act, mut names) = (|route| address(viewer, job, route), flow.step_names());
    // An option's value cannot be masked.
    names.retain(|name| secrets(name).next().is_none());
    let effects = html! {
        "Forgotten steps repeat their effects. Their children are detached, not cancelled. "
        label.check { input type="checkbox" name="downstream" checked; "Also retry downstream" }
    };
    html! {
        @if !flow.stored_failures.is_empty() {
            details.ask id="retry-forgetting" {
                summary { "Retry without a stored failure…" }
                form method="post" action=(act("retry-forgetting")) {
                    label { "Failure " select name="step" {
                        @for name in flow.stored_failures.iter().filter_map(|failure| names.iter().find(|name| **name == failure.step)) {
                            option value=(name) { (shown(name)) }
                        }
                        option value="" { "All stored failures" }
                    } }
                    p { "The step or child runs again, even if the job has compensated for it. Other steps are kept, and the job is retried downstream." }
                    button { "Forget and retry" }
                }
            }
        }
        @if !names.is_empty() {
            details.ask id="retry-from-step" {
                summary { "Retry from a step…" }
                form method="post" action=(act("retry-from-step")) {
                    label { "Step " select name="step" required {
                        option value="" { "Choose a step" }
                        @for name in &names { option value=(name) { (shown(name)) } }
                    } }
                    p { "The job forgets this step and everything that it stored or received later. " (effects) }
                    button { "Retry from this step" }
                }
            }
        }
        @if !flow.steps.is_empty() {
            details.ask id="retry-fresh" {
                summary { "Retry fresh…" }
                form method="post" action=(act("retry-fresh")) {
                    "The job forgets all its steps, waits and signals. " (effects)
                    button { "Retry fresh" }
                }
            }
        }
    }
}
