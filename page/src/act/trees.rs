//! Cancels a batch, or a job with its descendants.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use awa::{
    Action, Client, Effect, Handle, JobId, PromiseKind, PromiseOutcome, Selection, Workflow,
};
use axum::Form;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use super::review::{self, Next, Review};
use super::{GRACE, message, respond};
use crate::audit::{Record, counting, logged};
use crate::conditions::Fields;
use crate::id::Id;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::words::counted;
use crate::{App, bulk, effects};

const NOT_OPEN: &str = "It has finished, or is not a batch.";

/// The handle of this batch and its number of unfinished members, if it can be cancelled. A failed batch keeps its outcome
/// while its members are retried.
fn open_batch(flow: &Workflow) -> Option<(Handle, i64)> {
    let own = flow.own.as_ref().filter(|own| own.kind == PromiseKind::Batch)?;
    let (handle, members) = flow.batch?;
    let is_retried = own.outcome == Some(PromiseOutcome::Failed) && members.pending > 0;
    (own.outcome.is_none() || is_retried).then_some((handle, members.pending))
}

/// The cancellations that the job or batch allows. Each leads to its plan.
pub(crate) fn controls(viewer: &Viewer, flow: &Workflow, has_ended: bool) -> Markup {
    let Some(own) = &flow.own else { return html! {} };
    let act = |what: &str| format!("{}jobs/{}/{what}", viewer.root, own.job);
    let grace = format!("Running handlers have {} s to stop. ", GRACE.as_secs());
    let is_live = !has_ended && own.outcome.is_none();
    let has_open_tree = !flow.left_running.is_empty()
        || flow.children.iter().any(|child| is_live || child.outcome.is_none());
    html! {
        @if open_batch(flow).is_some() { a.button.gone href=(act("cancel-batch")) { "Cancel this batch…" } }
        @if has_open_tree {
            details.ask id="cancel-tree" {
                summary.gone { "Cancel this tree…" }
                form method="post" action=(act("cancel-tree")) {
                    "This cancels what is unfinished: the job, its children, theirs in turn, and the jobs that depend on any of them. " (grace)
                    label.check { input type="checkbox" name="detached"; "Also cancel detached children" }
                    (review::input())
                    button { "Show the plan" }
                }
            }
        }
    }
}

/// The plan is only a forecast, because the batch is closed as a whole.
async fn batch_plan(app: &App, viewer: &Viewer, id: JobId) -> Result<Page, awa::Error> {
    let section = Section::Workflows;
    let Some((_, pending)) = open_batch(&app.client.workflow(id).await?) else {
        return Ok(layout::failed(
            section,
            StatusCode::CONFLICT,
            &format!("Batch {id} cannot be cancelled"),
            NOT_OPEN,
        ));
    };
    let plan = cancel_tree(&app.client, id, false).plan().await?;
    let now = app.client.database_time().await?;
    let view = format!("{}jobs/{id}", viewer.root);
    let controls = html! {
        form method="post" action=(viewer.action(&format!("jobs/{id}/cancel-batch"))) { (bulk::Action::Cancel.button("Cancel batch")) }
        a href=(view) { "Back to the batch" }
    };
    let title = format!("Cancel batch {id}?");
    let main = html! {
        h1 { (title) }
        p.lede {
            "This cancels the batch, its " (counted(pending, "unfinished member")) ", any members that are added meanwhile, and the jobs that depend on it. "
            "Running handlers have " (GRACE.as_secs()) " s to stop. A cancelled batch cannot be reopened."
        }
        (effects::list_without(app, viewer, &plan, &[Effect::NotFound]))
        (effects::jobs(app, viewer, &plan, now, &controls))
    };
    Ok(Page { status: StatusCode::OK, section, title, main, now: None })
}

pub(super) async fn preview_batch(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(id): Id,
) -> Response {
    let render = move |app: Arc<App>, viewer| async move {
        let plan = batch_plan(&app, &viewer, JobId(id)).await;
        plan.unwrap_or_else(|error| layout::unread(Section::Workflows, &Arc::new(error)))
    };
    live::document(app, viewer, Section::Workflows, Updates::None, render).await
}

/// Returns the number of unfinished members, or `None` if `id` is no open batch.
async fn cancel_batch(client: &Client, id: JobId) -> Result<Option<u64>, awa::Error> {
    let Some((handle, _)) = open_batch(&client.workflow(id).await?) else { return Ok(None) };
    let batch = client.tracked_batch(handle);
    let members = batch.cancel(GRACE).await?;
    // It may have finished meanwhile.
    let is_cancelled = batch.status().await?.outcome() == Some(PromiseOutcome::Cancelled);
    Ok(is_cancelled.then_some(members.unsigned_abs()))
}

pub(super) async fn batch(State(app): State<Arc<App>>, viewer: Viewer, Id(id): Id) -> Response {
    let record = Record::new(&app, &viewer, "cancel-batch", format!("batch {id}"));
    let count = record.counter();
    let cancel = async move |client: Client| {
        let members = cancel_batch(&client, JobId(id)).await.map_err(message)?;
        count.store(members.ok_or(NOT_OPEN)?, Ordering::Relaxed);
        Ok(format!("jobs/{id}"))
    };
    let changed = logged(&app, record, cancel).await;
    respond(&app, &viewer, (Section::Workflows, &format!("Batch {id}")), changed)
}

fn cancel_tree(client: &Client, job: JobId, with_detached: bool) -> Action<'_> {
    let action = client.jobs(Selection::ids([job])).cancel_tree(GRACE).close_strict_batches();
    if with_detached { action.include_detached() } else { action }
}

pub(super) async fn tree(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Form(fields): Form<Fields>,
) -> Response {
    let with_detached = fields.contains_key("detached");
    let also = if with_detached { " with detached children" } else { "" };
    let job = JobId(job);
    let failed = |why: &str| {
        let heading = format!("The tree of job {job} was not cancelled");
        let page = layout::failed(Section::Jobs, StatusCode::CONFLICT, &heading, why);
        layout::whole(&app, &viewer, &page, false)
    };
    let title = format!("Cancel the tree of job {job}{also}");
    let review = Review {
        job,
        route: "cancel-tree",
        verb: bulk::Action::Cancel,
        title,
        details: html! {},
        form: &fields,
    };
    let plan =
        match review.next(&app, &viewer, || cancel_tree(&app.client, job, with_detached)).await {
            Ok(Next::Act(plan)) => plan,
            Ok(Next::Show(page)) => return page,
            Err(error) => return failed(&message(error)),
        };
    let record = Record::new(&app, &viewer, "cancel-tree", format!("job {job}{also}"));
    let count = record.counter();
    let cancel = async move |client: Client| {
        let own = client.workflow(job).await.map_err(message)?.own;
        if own.is_some_and(|own| own.kind == PromiseKind::Batch) {
            return Err("This is a batch: cancel it as one.".to_owned());
        }
        let unfinished = |why: String| {
            format!("{why} Some jobs may have been cancelled: cancel the tree again for the rest.")
        };
        let is_planned = plan.is_some();
        let action = plan
            .map_or_else(|| cancel_tree(&client, job, with_detached), |plan| client.confirm(&plan));
        let report =
            counting(action, &count).await.map_err(|error| unfinished(format!("{error:#}.")))?;
        match report.changed() + report.count(Effect::BatchCancelled) + effects::withdrawn(&report)
        {
            _ if report.count(Effect::MayRun) > 0 => Err(unfinished(report.line(Effect::MayRun))),
            // These were spawned after the plan.
            _ if is_planned && report.count(Effect::LeftRunning) > 0 => {
                Err(unfinished(report.line(Effect::LeftRunning)))
            }
            0 if with_detached => Err("No job of the tree is unfinished.".to_owned()),
            0 => Err("No job of the tree is unfinished, unless it is detached.".to_owned()),
            _ => Ok(()),
        }
    };
    match logged(&app, record, cancel).await {
        Ok(()) => layout::redirect(&viewer, &format!("jobs/{job}")),
        Err(why) => failed(&why),
    }
}
