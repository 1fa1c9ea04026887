//! The page behind the Retry button: the plan of a downstream retry, and the other ways to retry.

use std::sync::Arc;

use awa::{ActionReport, Client, Effect, JobId, JobState, Selection, Workflow};
use axum::Form;
use axum::extract::rejection::FormRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use maud::{Markup, html};
use tokio::sync::watch;

use super::{check_retried, message, repair, respond, review};
use crate::audit::{Record, counting, logged};
use crate::bulk::{self, Action, Options, Request};
use crate::conditions::Fields;
use crate::id::Id;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::plans::{self, Confirmed, Plan, Progress};
use crate::secrets::secrets;
use crate::views::query;
use crate::words::shown;
use crate::{App, abandoned, effects};

/// A retry of more jobs shows its progress, instead of returning to the job when it is done.
const AWAITED_MAX: u64 = 100;

/// Scripts may send no form.
type OptionalForm = Result<Form<Fields>, FormRejection>;

fn address(viewer: &Viewer, job: JobId, route: &str) -> String {
    format!("{}jobs/{job}/{route}", viewer.root)
}

pub(crate) fn button(viewer: &Viewer, job: JobId) -> Markup {
    html! { a.button.go href=(address(viewer, job, "retry")) { "Retry…" } }
}

fn request(action: Action, job: JobId, includes_abandoned: bool) -> Request {
    Request {
        action,
        options: Options::of_retry(includes_abandoned),
        selection: Selection::ids([job]),
        ticked: None,
        described: format!("job {job}"),
        back: ("Back to the job", format!("jobs/{job}")),
        preview: format!("jobs/{job}/retry{}", query(&[abandoned::field(includes_abandoned)])),
    }
}

pub(super) async fn alone(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    form: OptionalForm,
) -> Response {
    retry(&app, &viewer, Action::Retry, JobId(job), form).await
}

pub(super) async fn downstream(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    form: OptionalForm,
) -> Response {
    retry(&app, &viewer, Action::RetryDownstream, JobId(job), form).await
}

async fn retry(
    app: &Arc<App>,
    viewer: &Viewer,
    action: Action,
    job: JobId,
    form: OptionalForm,
) -> Response {
    let form = match form {
        Ok(Form(form)) => form,
        Err(FormRejection::InvalidFormContentType(_)) => Fields::new(),
        Err(rejection) => return rejection.into_response(),
    };
    let request = request(action, job, abandoned::is_included_by_id(&form));
    let plan = match plans::confirmed(app, request.key(), request.action(&app.client), &form).await
    {
        Ok(Confirmed::Plan(plan)) if effects::changed(&plan) > AWAITED_MAX => {
            return bulk::show(viewer, &bulk::start(app, viewer, request, plan)).await;
        }
        Ok(Confirmed::Plan(plan)) => Some(plan),
        Ok(Confirmed::Unplanned) => None,
        Ok(Confirmed::Stale) => {
            let preview = offer(app, viewer, job, &form, &Progress::default()).await;
            let page = plans::renewed(app, viewer, preview.unwrap_or_else(unread));
            return layout::whole(app, viewer, &page, false);
        }
        Err(error) => return layout::whole(app, viewer, &unread(error), false),
    };
    let filter = format!("job {job}{}", abandoned::described(abandoned::is_ticked(&form)));
    let record = Record::new(app, viewer, action.name(), filter);
    let count = record.counter();
    let change = async move |client: Client| {
        let retry = plan.map_or_else(|| request.action(&client), |plan| client.confirm(&plan));
        let done = counting(retry, &count).await.map_err(message);
        if action == Action::Retry {
            return check_retried(&done?);
        }
        let advice = ". Some jobs may have been retried: retry downstream for the rest.";
        repair::check_downstream(&done.map_err(|why| why + advice)?)
    };
    let retried = logged(app, record, change).await;
    if action == Action::Retry {
        let next = retried.map(|()| format!("jobs/{job}"));
        return respond(app, viewer, (Section::Jobs, &format!("Job {job}")), next);
    }
    repair::conclude(app, viewer, job, retried)
}

fn unread(error: awa::Error) -> Page {
    layout::unread(Section::Jobs, &Arc::new(error))
}

pub(super) async fn page(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Query(asked): Query<Fields>,
) -> Response {
    let (progress, lines) = watch::channel(String::new());
    let render = |app: Arc<App>, viewer| async move {
        offer(&app, &viewer, JobId(job), &asked, &progress).await.unwrap_or_else(unread)
    };
    let page = render(Arc::clone(&app), viewer.clone());
    live::with_progress(app, viewer, Section::Jobs, Updates::None, page, lines).await
}

async fn offer(
    app: &App,
    viewer: &Viewer,
    job: JobId,
    asked: &Fields,
    progress: &Progress,
) -> Result<Page, awa::Error> {
    let (row, flow) = (app.client.load(job).await?, app.client.workflow(job).await?);
    if row.is_none() && flow.own.is_none() {
        return Ok(layout::failed(
            Section::Jobs,
            StatusCode::NOT_FOUND,
            &format!("Job {job} not found"),
            "It is not stored.",
        ));
    }
    let now = app.client.database_time().await?;
    let includes_abandoned = abandoned::is_ticked(asked);
    let choice = &abandoned::input(includes_abandoned);
    let planned = |action| async move {
        let request = request(action, job, includes_abandoned);
        let plan = Plan::of(request.action(&app.client), progress).await?;
        let fields = html! { (choice) (app.plans.keep(request.key(), &plan)) };
        Ok::<_, awa::Error>((plan.report, fields))
    };
    let (plan, fields) = planned(Action::RetryDownstream).await?;
    let is_skipped = plan.count(Effect::GivenUp) > 0 && !includes_abandoned;
    let ended = row.filter(|row| matches!(row.state, JobState::Failed | JobState::Cancelled));
    let has_downstream = ended.is_some() && plan.count(Effect::Revived) > 0;
    let alone = if has_downstream { Some(planned(Action::Retry).await?) } else { None };
    let title = format!("Retry {} {job}", flow.own.as_ref().map_or("job", |own| own.kind.as_str()));
    let controls = html! { (confirmation(viewer, job, &plan, &fields)) a href={ (viewer.root) "jobs/" (job.0) } { "Back to the job" } };
    let main = html! {
        h1 { (title) }
        p.lede { "This retries what has failed, and what that failure has stopped. Each job gets all its attempts again, and keeps its completed steps." }
        (effects::list_without(app, viewer, &plan, &[Effect::WrongState, Effect::NotFound]))
        (effects::jobs(app, viewer, &plan, now, &controls))
        @if is_skipped {
            div.do.apart { (abandoned::option(&address(viewer, job, "retry"), &html! {})) }
        } @else if let Some(row) = ended {
            div.do.apart {
                @if let Some((alone, fields)) = alone {
                    details.ask id="retry-alone" {
                        summary { "Retry only this job…" }
                        form method="post" action=(viewer.action(&format!("jobs/{job}/retry"))) { (fields) (effects::list(app, viewer, &alone)) button { "Retry only this job" } }
                    }
                }
                (rewinds(viewer, job, &flow, &html! { (choice) (review::input()) }))
                @if !app.is_hidden(&row.kind) { a.button href={ (address(viewer, job, "edit")) (query(&[abandoned::field(includes_abandoned)])) } { "Edit args…" } }
            }
        }
    };
    Ok(Page { status: StatusCode::OK, section: Section::Jobs, title, main, now: None })
}

/// If the job cannot succeed before another does, the primary button leads to that one.
fn confirmation(viewer: &Viewer, job: JobId, plan: &ActionReport, fields: &Markup) -> Markup {
    let mut blocked = [Effect::CancelledAgain, Effect::FailsAgain]
        .into_iter()
        .flat_map(|effect| plan.sample(effect));
    let cause = blocked.find(|note| note.job == job).and_then(|note| note.cause);
    let command = effects::command(Action::RetryDownstream, plan);
    html! {
        @if let Some(cause) = cause { a.button.go href=(address(viewer, cause, "retry")) { "Retry from " (cause.0) "…" } }
        @match command {
            None => p { "No job can be retried." },
            Some(command) => form method="post" action=(viewer.action(&format!("jobs/{job}/retry-downstream"))) { (fields) button.go[cause.is_none()] { (command) } },
        }
    }
}

/// The retries that forget something. Steps are offered in the order in which they ran, because all later ones are repeated.
fn rewinds(viewer: &Viewer, job: JobId, flow: &Workflow, fields: &Markup) -> Markup {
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
                    (fields)
                    label { "Failure " select name="step" {
                        @for name in flow.stored_failures.iter().filter_map(|failure| names.iter().find(|name| **name == failure.step)) {
                            option value=(name) { (shown(name)) }
                        }
                        option value="" { "All stored failures" }
                    } }
                    p { "The step or child runs again, even if the job has compensated for it. Other steps are kept, and the job is retried downstream." }
                    button { "Show the plan" }
                }
            }
        }
        @if !names.is_empty() {
            details.ask id="retry-from-step" {
                summary { "Retry from a step…" }
                form method="post" action=(act("retry-from-step")) {
                    (fields)
                    label { "Step " select name="step" required {
                        option value="" { "Choose a step" }
                        @for name in &names { option value=(name) { (shown(name)) } }
                    } }
                    p { "The job forgets this step and everything that it stored or received later. " (effects) }
                    button { "Show the plan" }
                }
            }
        }
        @if !flow.steps.is_empty() {
            details.ask id="retry-fresh" {
                summary { "Retry fresh…" }
                form method="post" action=(act("retry-fresh")) {
                    (fields)
                    "The job forgets all its steps, waits and signals. " (effects)
                    button { "Show the plan" }
                }
            }
        }
    }
}
