//! Resumes a halted ordering key.

use std::sync::Arc;

use awa::{Client, HaltedKey};
use axum::extract::{Query, State};
use axum::response::Response;
use maud::{Markup, html};

use super::{message, respond};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::layout::{Section, Viewer};
use crate::limited::HALTED_MAX;
use crate::secrets::secrets;
use crate::submissions::is_stale;
use crate::views::{query, queue_path};
use crate::words::shown;

/// Whether an address with these names would reveal nothing that the dashboard hides or masks.
fn is_public(app: &App, group: Option<&str>, key: &str) -> bool {
    !app.hides_groups() && group.into_iter().chain([key]).flat_map(secrets).next().is_none()
}

pub(crate) fn resume_button(app: &App, viewer: &Viewer, queue: &str, halted: &HaltedKey) -> Markup {
    let HaltedKey { group, key, halt, since, .. } = halted;
    if !app.settings.may_write || !is_public(app, group.as_deref(), key) {
        return html! {};
    }
    let names =
        query(&[("queue", queue), ("group", group.as_deref().unwrap_or_default()), ("key", key)]);
    let address = viewer.action_on(&format!("keys/resume{names}"), &(halt, since));
    let label = if halt.failed_job().is_some() { "Skip it and resume" } else { "Resume" };
    html! { form method="post" action=(address) { button.small.go { (label) } } }
}

pub(super) async fn resume(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let subject = (Section::Queues, "The ordering key");
    let [queue, group, key] = ["queue", "group", "key"].map(|name| text(&address, name).to_owned());
    // The response would show whether a guess at a hidden name is right.
    if !is_public(&app, Some(&group), &key) {
        let command = app.client.command_line("limit");
        let why = format!("The dashboard hides the name of this key. Use {command}.");
        return respond(&app, &viewer, subject, Err(why));
    }
    let described = format!("ordering key “{}” of queue {}", shown(&key), shown(&queue));
    let record = Record::new(&app, &viewer, "resume-key", described);
    let resume = async move |client: Client| {
        let halted = client.halted_keys(&queue, HALTED_MAX).await.map_err(message)?;
        let is_named =
            |it: &HaltedKey| it.key == key && it.group.as_deref().unwrap_or_default() == group;
        let Some(found) = halted.into_iter().find(is_named) else {
            return Err("It is not halted. Somebody may have resumed it already.".to_owned());
        };
        if is_stale(&address, &(found.halt, found.since)) {
            return Err("It has been halted again since this page was loaded.".to_owned());
        }
        client.resume_key(&queue, found.group.as_deref(), &key).await.map_err(message)?;
        Ok(queue_path(&queue))
    };
    let changed = logged(&app, record, resume).await;
    respond(&app, &viewer, subject, changed)
}
