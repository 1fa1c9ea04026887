//! Pauses, resumes and triggers schedules.

use std::fmt::Debug;
use std::sync::Arc;

use awa::{Client, ScheduleStatus};
use awa_core::ops::Seen;
use axum::extract::{Query, State};
use axum::response::Response;

use super::{message, respond};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::layout::{Section, Viewer};
use crate::submissions::{is_stale, writer};
use crate::words::shown;

/// What a schedule's buttons act on: its job and its pause. `resumed_at` tells one pause from the next. An outline lacks
/// its args, so any new declaration counts as a change.
pub(crate) fn state_of(ScheduleStatus { schedule, is_outline, .. }: &ScheduleStatus) -> impl Debug {
    let job = (&schedule.job, is_outline.then_some(schedule.declared_at));
    (&schedule.expression, &schedule.zone, job, &schedule.paused_by, schedule.resumed_at)
}

/// The client that changes the schedule, unless the form is stale.
async fn checked_writer(client: Client, address: &Fields) -> Result<Client, String> {
    let all = client.schedule_outlines().await.map_err(message)?;
    let current = all.into_iter().find(|status| status.schedule.name == text(address, "name"));
    // The change itself reports an unknown schedule.
    let Some(status) = current else { return Ok(client) };
    if is_stale(address, &state_of(&status)) {
        return Err(
            "Somebody has changed, paused or resumed it since this page was loaded.".to_owned()
        );
    }
    Ok(writer(&client, address, Seen::Schedule(status.schedule)))
}

/// Changes the schedule that the address names. `change` returns the path of the next page.
async fn change_schedule<F>(
    app: Arc<App>,
    viewer: Viewer,
    action: &'static str,
    address: Fields,
    change: impl FnOnce(Client, String) -> F + Send + 'static,
) -> Response
where
    F: Future<Output = Result<String, String>> + Send + 'static,
{
    let name = text(&address, "name");
    let record = Record::new(&app, &viewer, action, format!("schedule {name}"));
    let form = address.clone();
    let checked = async move |client: Client| {
        let client = checked_writer(client, &form).await?;
        change(client, text(&form, "name").to_owned()).await
    };
    let changed = logged(&app, record, checked).await;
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
