//! Finishes an interrupted change. It takes only the jobs that the viewer confirmed at first.

use std::sync::Arc;

use axum::Form;
use axum::extract::State;
use axum::response::Response;
use maud::html;

use super::progress::{Change, not_found};
use super::{answer, plan, show, start, unchanged, unread};
use crate::conditions::Fields;
use crate::id::Id;
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::plans::{self, Confirmed, Plan, Progress};
use crate::{App, effects};

async fn offer(app: &App, viewer: &Viewer, change: &Change) -> Result<Page, awa::Error> {
    let request = &change.request;
    let plan = Plan::of(change.action(&app.client), &Progress::default()).await?;
    let now = app.client.database_time().await?;
    let (label, back) = &request.back;
    let controls = html! {
        @if let Some(command) = effects::command(request.action, &plan.report) {
            form method="post" action=(viewer.action(&change.remainder_path())) {
                (app.plans.keep(change.path(), &plan))
                (request.action.button(&command))
            }
        }
        a href={ (viewer.root) (back) } { (label) }
    };
    let main = html! {
        p.lede { "This applies to what is left of your earlier plan for " (request.described) "." }
        (effects::list(app, viewer, &plan.report))
        (effects::jobs(app, viewer, &plan.report, now, &controls))
    };
    Ok(answer(plan::title(request, &plan.report), main))
}

async fn page(app: &App, viewer: &Viewer, id: i64) -> Page {
    let Some(change) = app.changes.get(id).filter(|change| change.has_remainder()) else {
        return not_found();
    };
    offer(app, viewer, &change).await.unwrap_or_else(|error| unchanged(unread(error)))
}

pub(super) async fn preview(State(app): State<Arc<App>>, viewer: Viewer, Id(id): Id) -> Response {
    let render = move |app: Arc<App>, viewer| async move { page(&app, &viewer, id).await };
    live::document(app, viewer, Section::Jobs, Updates::None, render).await
}

pub(super) async fn confirm(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(id): Id,
    Form(form): Form<Fields>,
) -> Response {
    let Some(change) = app.changes.get(id).filter(|change| change.has_remainder()) else {
        return layout::whole(&app, &viewer, &not_found(), false);
    };
    let page = match plans::confirmed(&app, change.path(), change.action(&app.client), &form).await
    {
        Ok(Confirmed::Plan(plan)) => {
            let rest = start(&app, &viewer, change.request.clone(), plan);
            return show(&viewer, &rest).await;
        }
        Ok(Confirmed::Unplanned | Confirmed::Stale) => {
            plans::renewed(&app, &viewer, page(&app, &viewer, id).await)
        }
        Err(error) => unchanged(unread(error)),
    };
    layout::whole(&app, &viewer, &page, false)
}
