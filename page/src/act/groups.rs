//! Pauses and resumes a group, and overrides its limits.

use std::sync::Arc;
use std::time::Duration;

use awa::engine::ask::ReadGroups;
use awa::{Client, GroupStatus, Instant, Limit, QueueName};
use axum::Form;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use super::limits::fields::{limit_inputs, of_limit, read_limit};
use super::pauses::end_of;
use super::{message, respond};
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::group::Group;
use crate::layout::{self, Page, Section, Viewer};
use crate::limited::limits_of;
use crate::views::{group_pause, query, queue_path};
use crate::words::shown;

fn resume_button(viewer: &Viewer, group: &Group) -> Markup {
    html! { form method="post" action={ (viewer.root) (group.path("groups/resume")) } { button.small.go { "Resume" } } }
}

/// The actions in a group's row.
pub(crate) fn controls(app: &App, viewer: &Viewer, queue: &str, status: &GroupStatus) -> Markup {
    let Some(group) = Group::linked(app, queue, &status.name) else { return html! {} };
    let address = |route| format!("{}{}", viewer.root, group.path(route));
    html! {
        div.controls {
            @if status.paused_until.is_some() { (resume_button(viewer, &group)) }
            @else { a href={ (address("groups")) "#pause" } { "Pause…" } }
            a href={ (address("groups")) "#limits" } { "Limit…" }
            a.gone href=(address("groups/cancel")) { "Cancel jobs…" }
        }
    }
}

/// What is stored about a group. Reading it counts no jobs.
struct Stored {
    now: Instant,
    inherited: Limit,
    own: Limit,
    paused_until: Option<Instant>,
}

async fn read(client: &Client, group: &Group) -> Result<Stored, String> {
    let limits = limits_of(client, &group.queue).await.map_err(message)?;
    let limits = limits.filter(|limits| limits.group_arg().is_some());
    let limits = limits.ok_or_else(|| format!("No queue named {:?} has groups.", group.queue))?;
    let queue = QueueName::existing(&group.queue).map_err(|why| why.to_string())?;
    awa::engine::flow::check_group(&group.name).map_err(|why| why.to_string())?;
    let read = ReadGroups { queue, names: vec![group.name.clone()], due: (0, 0), listed: 0 };
    let (now, groups) = client.run(read).await.map_err(message)?.map_err(|why| why.to_string())?;
    let (own, until) = groups.first().map(|it| (it.limit, it.paused_until)).unwrap_or_default();
    let paused_until = until.filter(|until| *until > now);
    Ok(Stored { now, inherited: limits.group_limit(), own, paused_until })
}

/// The group's forms. After a failed submission, `rejected` has what was typed and the reason.
async fn editor(
    app: &App,
    viewer: &Viewer,
    group: &Group,
    rejected: Option<(Fields, String)>,
) -> Page {
    let stored = match read(&app.client, group).await {
        Ok(stored) => stored,
        Err(why) => return unavailable(&rejected.map_or(why, |(_, why)| why)),
    };
    let (submitted, error) = rejected.unzip();
    let mut typed = of_limit("", stored.own);
    typed.extend(submitted.unwrap_or_default());
    let address = |route| format!("{}{}", viewer.root, group.path(route));
    let title = format!("Group “{}” of {}", shown(&group.name), shown(&group.queue));
    let main = html! {
        p.soft { a href={ (viewer.root) (queue_path(&group.queue)) } { "Queue " (shown(&group.queue)) } }
        h1 { (title) }
        p.lede { "Limits: " (stored.own.or(stored.inherited).to_string()) @if let Some(until) = stored.paused_until { "; " (group_pause(until, stored.now)) } "." }
        div.controls {
            @if stored.paused_until.is_some() { (resume_button(viewer, group)) }
            a.gone href=(address("groups/cancel")) { "Cancel jobs…" }
        }
        @if let Some(why) = &error { p.lede.now role="alert" { "Not changed. " (shown(why)) } }
        @if stored.paused_until != Some(Instant::LAST) {
            form.stacked #pause method="post" action=(address("groups/pause")) { fieldset {
                legend { "Pause" }
                p.soft { "No more of its jobs start. Running jobs continue. Of several pauses, the longest holds." }
                label { "Resume automatically (optional)"
                    input type="text" name="until" value=(text(&typed, "until")) placeholder="30m, 2h or 2026-12-17 03:12 UTC" spellcheck="false" autocapitalize="off";
                }
                div.do { button.go[stored.paused_until.is_none()] { "Pause group" } }
            } }
        }
        form.stacked #limits method="post" action=(address("groups/limit")) { fieldset {
            legend { "Override its limits" }
            p.soft { "Empty fields inherit the limits of each group: " (stored.inherited.to_string()) "." }
            (limit_inputs("", &typed, "inherited"))
            div.do { button.go[stored.paused_until.is_none()] { "Save override" } }
        } }
    };
    let status = if error.is_some() { StatusCode::CONFLICT } else { StatusCode::OK };
    Page { status, section: Section::Queues, title, main, now: None }
}

pub(crate) fn unavailable(why: &str) -> Page {
    layout::failed(Section::Queues, StatusCode::CONFLICT, "This group cannot be changed", why)
}

pub(super) async fn form(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let page = match Group::read(&app, &address) {
        Ok(group) => editor(&app, &viewer, &group, None).await,
        Err(why) => unavailable(&why),
    };
    layout::whole(&app, &viewer, &page, false)
}

/// Shows the queue after a change, or else the forms again.
async fn conclude(
    app: &App,
    viewer: &Viewer,
    (group, typed): (&Group, Fields),
    changed: Result<(), String>,
) -> Response {
    match changed {
        Ok(()) => layout::redirect(viewer, &queue_path(&group.queue)),
        Err(why) => {
            layout::whole(app, viewer, &editor(app, viewer, group, Some((typed, why))).await, false)
        }
    }
}

pub(super) async fn pause(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
    Form(typed): Form<Fields>,
) -> Response {
    let group = match Group::read(&app, &address) {
        Ok(group) => group,
        Err(why) => return layout::whole(&app, &viewer, &unavailable(&why), false),
    };
    let (until, Group { queue, name }) = (text(&typed, "until").trim().to_owned(), group.clone());
    let record = Record::new(&app, &viewer, "pause-group", group.described()).until(&until);
    let pause = async move |client: Client| {
        let now = client.database_time().await.map_err(message)?;
        let duration = match end_of(&client, &until).await? {
            Some(end) if end <= now => return Err("The end of the pause has passed.".to_owned()),
            end => end.map(|end| Duration::from(end.since(now))),
        };
        client.pause_group(&queue, &name, duration).await.map_err(message)
    };
    let changed = logged(&app, record, pause).await;
    conclude(&app, &viewer, (&group, typed), changed).await
}

pub(super) async fn limit(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
    Form(typed): Form<Fields>,
) -> Response {
    let group = match Group::read(&app, &address) {
        Ok(group) => group,
        Err(why) => return layout::whole(&app, &viewer, &unavailable(&why), false),
    };
    let Group { queue, name } = group.clone();
    let record = |action| Record::new(&app, &viewer, action, group.described());
    let changed = match read_limit("", &typed) {
        Ok(limit) if limit == Limit::default() => {
            let remove = async move |client: Client| {
                let had_one = client.remove_group_limit(&queue, &name).await.map_err(message)?;
                had_one.then_some(()).ok_or_else(|| "No limit is given.".to_owned())
            };
            logged(&app, record("remove-limits"), remove).await
        }
        Ok(limit) => {
            let set = async move |client: Client| {
                client.set_group_limit(&queue, &name, limit).await.map_err(message)
            };
            logged(&app, record("set-limits").of_limits(&limit), set).await
        }
        Err(why) => Err(why),
    };
    conclude(&app, &viewer, (&group, typed), changed).await
}

pub(super) async fn resume(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(address): Query<Fields>,
) -> Response {
    let group = match Group::read(&app, &address) {
        Ok(group) => group,
        Err(why) => return layout::whole(&app, &viewer, &unavailable(&why), false),
    };
    let subject = format!("The {}", group.described());
    let record = Record::new(&app, &viewer, "resume-group", group.described());
    let resume = async move |client: Client| {
        let was_paused = client.resume_group(&group.queue, &group.name).await.map_err(message)?;
        let why = "It is not paused. Its pause may have ended already.";
        if was_paused { Ok(after_resume(&client, &group).await) } else { Err(why.to_owned()) }
    };
    let changed = logged(&app, record, resume).await;
    respond(&app, &viewer, (Section::Queues, &subject), changed)
}

/// The plan that runs the group's delayed jobs, since they may block it for as long as the pause would have, or else its queue.
async fn after_resume(client: &Client, group: &Group) -> String {
    match client.jobs(awa::Selection::all().queue(&group.queue).group(&group.name)).delayed().await
    {
        Ok(Some((head, all))) if all.named().is_some() => format!("jobs/{}", head.job),
        Ok(Some((_, all))) => format!(
            "jobs/change{}",
            query(&[
                ("state", "retryable"),
                ("q", &all.in_any_state().to_string()),
                ("do", "run-now"),
                ("resumed", "on")
            ])
        ),
        Ok(None) => queue_path(&group.queue),
        Err(error) => {
            tracing::warn!(%error, "could not check a resumed group for delayed jobs");
            queue_path(&group.queue)
        }
    }
}
