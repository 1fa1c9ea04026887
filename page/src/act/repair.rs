//! Retries a workflow from a step, from the start, or without its stored failures.

use std::sync::Arc;

use awa::{Action, ActionReport, Client, Effect, JobId, Selection};
use axum::Form;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use maud::html;

use super::review::{Next, Review};
use super::{check_retried, message};
use crate::audit::{Record, counting, logged};
use crate::conditions::{Fields, text};
use crate::id::Id;
use crate::layout::{self, Section, Viewer};
use crate::words::{counted, shown};
use crate::{App, abandoned, bulk, effects};

/// What the job forgets before it is retried.
enum Forget {
    From(String),
    Everything,
    Failure(String),
    Failures,
}

impl Forget {
    fn is_downstream(&self, fields: &Fields) -> bool {
        fields.contains_key("downstream") || matches!(self, Self::Failure(_) | Self::Failures)
    }

    fn action<'a>(&self, client: &'a Client, job: JobId, fields: &Fields) -> Action<'a> {
        let jobs = client.jobs(Selection::ids([job]));
        let retry =
            if self.is_downstream(fields) { jobs.retry() } else { jobs.retry().only_selected() };
        let retry = retry.include_abandoned(abandoned::is_included_by_id(fields));
        match self {
            Self::From(step) => retry.from_step(step),
            Self::Everything => retry.fresh(),
            Self::Failure(step) => retry.forget_failures_of([step]),
            Self::Failures => retry.forget_failures(),
        }
    }

    fn title(&self, job: JobId) -> String {
        match self {
            Self::From(step) => format!("Retry job {job} from “{}”", shown(step)),
            Self::Everything => format!("Retry job {job} fresh"),
            Self::Failure(step) => {
                format!("Retry job {job} without the failure of “{}”", shown(step))
            }
            Self::Failures => format!("Retry job {job} without its stored failures"),
        }
    }
}

pub(super) async fn from_step(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Form(fields): Form<Fields>,
) -> Response {
    let forget = Forget::From(text(&fields, "step").to_owned());
    retry(app, viewer, JobId(job), forget, fields).await
}

pub(super) async fn fresh(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Form(fields): Form<Fields>,
) -> Response {
    retry(app, viewer, JobId(job), Forget::Everything, fields).await
}

/// An empty `step` stands for all failures.
pub(super) async fn forgetting(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Form(fields): Form<Fields>,
) -> Response {
    let forget = match text(&fields, "step") {
        "" => Forget::Failures,
        step => Forget::Failure(step.to_owned()),
    };
    retry(app, viewer, JobId(job), forget, fields).await
}

async fn retry(
    app: Arc<App>,
    viewer: Viewer,
    job: JobId,
    forget: Forget,
    fields: Fields,
) -> Response {
    let also = if forget.is_downstream(&fields) { " and downstream" } else { "" };
    let (route, filter) = match &forget {
        Forget::From(step) => ("retry-from-step", format!("job {job} from step {step}{also}")),
        Forget::Everything => ("retry-fresh", format!("job {job}{also}")),
        Forget::Failure(step) => ("retry-forgetting", format!("job {job} step {step}")),
        Forget::Failures => ("retry-forgetting", format!("job {job}")),
    };
    let review = Review {
        job,
        route,
        verb: bulk::Action::Retry,
        title: forget.title(job),
        details: html! {},
        form: &fields,
    };
    let plan = match review.next(&app, &viewer, || forget.action(&app.client, job, &fields)).await {
        Ok(Next::Act(plan)) => plan,
        Ok(Next::Show(page)) => return page,
        Err(error) => return conclude(&app, &viewer, job, Err(message(error))),
    };
    let filter = filter + abandoned::described(abandoned::is_ticked(&fields));
    let record = Record::new(&app, &viewer, route, filter);
    let count = record.counter();
    let change = async move |client: Client| {
        let retry =
            plan.map_or_else(|| forget.action(&client, job, &fields), |plan| client.confirm(&plan));
        let report = counting(retry, &count).await.map_err(message)?;
        check_retried(&report)?;
        check_downstream(&report)
    };
    conclude(&app, &viewer, job, logged(&app, record, change).await)
}

/// Explains a downstream retry that has left jobs out, or found none.
pub(super) fn check_downstream(report: &ActionReport) -> Result<(), String> {
    let skips = [Effect::KeyHeld, Effect::ArgsMissing, Effect::GivenUp];
    let skips = skips.into_iter().filter(|skip| report.count(*skip) > 0);
    let lines = Vec::from_iter(skips.map(|skip| report.line(skip)));
    match effects::changed(report) {
        jobs if !lines.is_empty() => {
            Err(format!("Retried {}. {}", counted(jobs, "job"), lines.join(" ")))
        }
        0 if effects::withdrawn(report) == 0 => {
            Err("Nothing was retried: the jobs have been retried, or have changed, since this page was loaded.".to_owned())
        }
        _ => Ok(()),
    }
}

pub(super) fn conclude(
    app: &App,
    viewer: &Viewer,
    job: JobId,
    retried: Result<(), String>,
) -> Response {
    match retried {
        Ok(()) => layout::redirect(viewer, &format!("jobs/{job}")),
        Err(why) => {
            let heading = format!("The retry of job {job} did not complete");
            let page = layout::failed(Section::Jobs, StatusCode::CONFLICT, &heading, &why);
            layout::whole(app, viewer, &page, false)
        }
    }
}
