//! Pauses, resumes and triggers schedules.

use std::sync::Arc;

use awa::Client;
use axum::extract::{Query, State};
use axum::response::Response;

use super::{message, respond};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::layout::{Section, Viewer};
use crate::words::shown;

/// Changes the schedule that the address names. `change` returns the path of the next page.
async fn change_schedule<F>(
    app: Arc<App>,
    viewer: Viewer,
    action: &'static str,
    address: Fields,
    change: impl FnOnce(Client, String) -> F,
) -> Response
where
    F: Future<Output = Result<String, String>> + Send + 'static,
{
    let name = text(&address, "name");
    let record = Record::new(&app, &viewer, action, format!("schedule {name}"));
    let changed = logged(&app, record, |client| change(client, name.to_owned())).await;
    respond(&app, &viewer, (Section::Schedules, &format!("Schedule {}", shown(name))), changed)
}

pub(super) async fn pause(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let by = viewer.author();
    let pause = async move |client: Client, name: String| {
        client.pause_schedule(&name, &by).await.map_err(message)?;
        Ok("schedules".to_owned())
    };
    change_schedule(app, viewer, "pause", address, pause).await
}

pub(super) async fn resume(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let resume = async |client: Client, name: String| {
        client.resume_schedule(&name).await.map_err(message)?;
        Ok("schedules".to_owned())
    };
    change_schedule(app, viewer, "resume", address, resume).await
}

pub(super) async fn run(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let run = async |client: Client, name: String| {
        Ok(format!("jobs/{}", client.run_schedule(&name).await.map_err(message)?))
    };
    change_schedule(app, viewer, "trigger", address, run).await
}
