//! Cancels the unfinished jobs of a group, in whichever state.

use std::sync::Arc;

use awa::{Instant, Selection};
use axum::Form;
use axum::extract::{Query, State};
use axum::response::Response;
use maud::html;

use super::{Action, Options, Request, answer, confirm, cutoff, plan, show, unchanged};
use crate::act::groups::unavailable;
use crate::act::message;
use crate::conditions::{Fields, text};
use crate::group::Group;
use crate::layout::{self, Page, Section, Viewer};
use crate::limited::limits_of;
use crate::live::{self, Updates};
use crate::plans::{self, Plan, Progress};
use crate::views::{hidden, queue_path};
use crate::{App, effects};

/// Cancels the group's jobs that were enqueued by `until`.
fn request(group: &Group, until: Instant) -> Request {
    Request {
        action: Action::Cancel,
        options: Options::default(),
        selection: Selection::all().queue(&group.queue).group(&group.name).until(until),
        ticked: None,
        described: format!("unfinished jobs in {}", group.described()),
        back: ("Back to the queue", queue_path(&group.queue)),
        preview: group.path("groups/cancel"),
    }
}

/// The argument that the queue is grouped by. With another one, the group's name means other jobs.
async fn grouping(app: &App, group: &Group) -> Result<String, String> {
    let limits = limits_of(&app.client, &group.queue).await.map_err(message)?.unwrap_or_default();
    Ok(format!("{:?}", limits.group_path().unwrap_or_default()))
}

async fn offer(app: &App, viewer: &Viewer, address: &Fields) -> Result<Page, String> {
    let group = Group::read(app, address)?;
    let grouped_by = grouping(app, &group).await?;
    let now = app.client.database_time().await.map_err(message)?;
    let request = request(&group, now);
    let plan =
        Plan::of(request.action(&app.client), &Progress::default()).await.map_err(message)?;
    let address = viewer.action(&request.preview);
    let (back, queue) = &request.back;
    let controls = html! {
        (plan::confirmation(app, &address, &request, &plan, now, &hidden(&[("grouped_by", &grouped_by)])))
        a href={ (viewer.root) (queue) } { (back) }
    };
    let main = html! {
        p.lede {
            "This applies to the " (request.described) " that were enqueued by " (now.utc()) " UTC. "
            "Pause the group first if no more of them may start."
        }
        @if plan.report.changed() > 0 { (request.action.consequences()) }
        (effects::list(app, viewer, &plan.report))
        (effects::jobs(app, viewer, &plan.report, now, &controls))
    };
    let title = plan::title(&request, &plan.report);
    Ok(Page { section: Section::Queues, ..answer(title, main) })
}

/// Counts the jobs, and offers to cancel exactly these.
pub(super) async fn preview(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let render = |app: Arc<App>, viewer| async move {
        offer(&app, &viewer, &address).await.unwrap_or_else(|why| unavailable(&why))
    };
    live::document(app, viewer, Section::Queues, Updates::None, render).await
}

async fn submitted(app: &App, address: &Fields, asked: &Fields) -> Result<Request, String> {
    let group = Group::read(app, address)?;
    let until = cutoff(asked)?;
    if grouping(app, &group).await? != text(asked, "grouped_by") {
        return Err(
            "The queue’s groups have changed since the jobs were counted. Count them again."
                .to_owned(),
        );
    }
    Ok(request(&group, until))
}

pub(super) async fn start(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
    Form(asked): Form<Fields>,
) -> Response {
    let page = match confirm(&app, &viewer, &asked, submitted(&app, &address, &asked).await).await {
        Ok(Some(change)) => return show(&viewer, &change).await,
        Ok(None) => {
            let preview = offer(&app, &viewer, &address).await;
            plans::renewed(&app, &viewer, preview.unwrap_or_else(|why| unavailable(&why)))
        }
        Err(rejection) => unchanged(rejection),
    };
    layout::whole(&app, &viewer, &page, false)
}
