//! Pauses and resumes a group, and overrides its limits.

use std::sync::Arc;
use std::time::Duration;

use awa::{Client, GroupStatus, Instant, JobState, Limit, Selection};
use awa_core::ask::ReadGroups;
use awa_core::ops::{Seen, SeenLimits};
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
use crate::limited::Version;
use crate::submissions::{is_stale, writer};
use crate::views::{group_pause, query, queue_path};
use crate::words::shown;

const CHANGED: &str = "Somebody has changed the group or its queue’s limits since this page was loaded. This is their current state.";

/// Two pauses without an end differ only in the version, because the first was resumed.
fn resume_button(viewer: &Viewer, group: &Group, pause: (Version, Option<Instant>)) -> Markup {
    let address = viewer.action_on(&group.path("groups/resume"), &pause);
    html! { form method="post" action=(address) { button.small.go { "Resume" } } }
}

/// The actions in a group's row.
pub(crate) fn controls(
    app: &App,
    viewer: &Viewer,
    queue: &str,
    status: &GroupStatus,
    version: Version,
) -> Markup {
    let Some(group) = Group::linked(app, queue, &status.name) else { return html! {} };
    let address = |route| format!("{}{}", viewer.root, group.path(route));
    html! {
        div.controls {
            @if status.paused_until.is_some() { (resume_button(viewer, &group, (version, status.paused_until))) }
            @else { a href={ (address("groups")) "#pause" } { "Pause…" } }
            a href={ (address("groups")) "#limits" } { "Limit…" }
            a.gone href=(address("groups/cancel")) { "Cancel jobs…" }
        }
    }
}

/// What is stored about a group. Reading it counts no jobs.
struct Stored {
    now: Instant,
    of_queue: SeenLimits,
    /// The argument that the queue is grouped by. With another one, the group's name means other jobs.
    grouped_by: String,
    inherited: Limit,
    own: Limit,
    paused_until: Option<Instant>,
}

impl Stored {
    fn pause(&self) -> (Version, Option<Instant>) {
        (self.of_queue.version(), self.paused_until)
    }

    fn limit(&self) -> (&str, Limit) {
        (&self.grouped_by, self.own)
    }
}

/// Whether the group has unfinished jobs. If not, its name may be mistyped, or that of an ordering key.
async fn has_jobs(client: &Client, group: &Group) -> Result<bool, String> {
    let unfinished = JobState::ALL.into_iter().filter(|state| !state.is_terminal());
    let jobs =
        unfinished.fold(Selection::all().queue(&group.queue).group(&group.name), Selection::state);
    Ok(!client.jobs(jobs).list(1).await.map_err(message)?.is_empty())
}

async fn read(client: &Client, group: &Group) -> Result<Stored, String> {
    let of_queue = client.seen_limits(&group.queue).await.map_err(message)?;
    let limits = of_queue.limits().filter(|limits| limits.group_arg().is_some());
    let limits = limits.ok_or_else(|| format!("No queue named {:?} has groups.", group.queue))?;
    let queue = of_queue.queue().clone();
    awa_core::flow::check_group(&group.name).map_err(|why| why.to_string())?;
    let read = ReadGroups::named(queue, vec![group.name.clone()]);
    let (now, groups) = client.run(read).await.map_err(message)?.map_err(|why| why.to_string())?;
    let (own, until) = groups.first().map(|it| (it.limit, it.paused_until)).unwrap_or_default();
    let paused_until = until.filter(|until| *until > now);
    let grouped_by = limits.group_path().unwrap_or_default().join(".");
    let inherited = limits.group_limit();
    Ok(Stored { now, of_queue, grouped_by, inherited, own, paused_until })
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
    let has_jobs = has_jobs(&app.client, group).await;
    let title = format!("Group “{}” of {}", shown(&group.name), shown(&group.queue));
    let main = html! {
        p.soft { a href={ (viewer.root) (queue_path(&group.queue)) } { "Queue " (shown(&group.queue)) } }
        h1 { (title) }
        p.lede { "Limits: " (stored.own.or(stored.inherited).to_string()) @if let Some(until) = stored.paused_until { "; " (group_pause(until, stored.now)) } "." }
        @match &has_jobs {
            Ok(true) => {}
            Ok(false) => p.lede.soon { "No unfinished job is in this group. The queue is grouped by the argument " code { (shown(&stored.grouped_by)) } "." },
            Err(why) => p.lede.soon { "Could not look for the group’s jobs: " (shown(why)) },
        }
        div.controls {
            @if stored.paused_until.is_some() { (resume_button(viewer, group, stored.pause())) }
            a.gone href=(address("groups/cancel")) { "Cancel jobs…" }
        }
        @if let Some(why) = &error { p.lede.now role="alert" { "Not changed. " (shown(why)) } }
        @if stored.paused_until != Some(Instant::LAST) {
            form.stacked #pause method="post" action=(viewer.action_on(&group.path("groups/pause"), &stored.grouped_by)) { fieldset {
                legend { "Pause" }
                p.soft { "No more of its jobs start. Running jobs continue. Of several pauses, the longest holds." }
                label { "Resume automatically (optional)"
                    input type="text" name="until" value=(text(&typed, "until")) placeholder="30m, 2h or 2026-12-17 03:12 UTC" spellcheck="false" autocapitalize="off";
                }
                div.do { button.go[stored.paused_until.is_none()] { "Pause group" } }
            } }
        }
        form.stacked #limits method="post" action=(viewer.action_on(&group.path("groups/limit"), &stored.limit())) { fieldset {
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

/// The group that a form may change with its current state, or else the response to it.
async fn submitted(
    app: &App,
    viewer: &Viewer,
    address: &Fields,
    is_outdated: fn(&Fields, &Stored) -> bool,
) -> Result<(Group, Stored), Response> {
    let show = |page: Page| layout::whole(app, viewer, &page, false);
    let group = Group::read(app, address).map_err(|why| show(unavailable(&why)))?;
    let stored = read(&app.client, &group).await.map_err(|why| show(unavailable(&why)))?;
    if is_outdated(address, &stored) {
        return Err(show(
            editor(app, viewer, &group, Some((Fields::new(), CHANGED.to_owned()))).await,
        ));
    }
    Ok((group, stored))
}

/// Shows the queue after a change, or else the forms again. They also say if the group has no jobs.
async fn conclude(
    app: &App,
    viewer: &Viewer,
    (group, typed): (&Group, Fields),
    changed: Result<(), String>,
) -> Response {
    match changed {
        Ok(()) if has_jobs(&app.client, group).await == Ok(true) => {
            layout::redirect(viewer, &queue_path(&group.queue))
        }
        Ok(()) => layout::redirect(viewer, &group.path("groups")),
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
    let is_outdated = |address: &Fields, stored: &Stored| is_stale(address, &stored.grouped_by);
    let (group, stored) = match submitted(&app, &viewer, &address, is_outdated).await {
        Ok(checked) => checked,
        Err(response) => return response,
    };
    let (until, Group { queue, name }) = (text(&typed, "until").trim().to_owned(), group.clone());
    let record = Record::new(&app, &viewer, "pause-group", group.described()).until(&until);
    let writer = writer(&app.client, &address, Seen::Limits(stored.of_queue));
    let pause = async move |client: Client| {
        let now = client.database_time().await.map_err(message)?;
        let duration = match end_of(&client, &until).await? {
            Some(end) if end <= now => return Err("The end of the pause has passed.".to_owned()),
            end => end.map(|end| Duration::from(end.since(now))),
        };
        writer.pause_group(&queue, &name, duration).await.map_err(message)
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
    let is_outdated = |address: &Fields, stored: &Stored| is_stale(address, &stored.limit());
    let (group, stored) = match submitted(&app, &viewer, &address, is_outdated).await {
        Ok(checked) => checked,
        Err(response) => return response,
    };
    let Group { queue, name } = group.clone();
    let record = |action| Record::new(&app, &viewer, action, group.described());
    let seen = Seen::Override(stored.of_queue, name.clone(), stored.own);
    let writer = writer(&app.client, &address, seen);
    let changed = match read_limit("", &typed) {
        Ok(limit) if limit == Limit::default() => {
            let remove = async move |_: Client| {
                let had_one = writer.remove_group_limit(&queue, &name).await.map_err(message)?;
                had_one.then_some(()).ok_or_else(|| "No limit is given.".to_owned())
            };
            logged(&app, record("remove-limits"), remove).await
        }
        Ok(limit) => {
            let set = async move |_: Client| {
                writer.set_group_limit(&queue, &name, limit).await.map_err(message)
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
    let is_outdated = |address: &Fields, stored: &Stored| is_stale(address, &stored.pause());
    let (group, stored) = match submitted(&app, &viewer, &address, is_outdated).await {
        Ok(checked) => checked,
        Err(response) => return response,
    };
    let subject = format!("The {}", group.described());
    let record = Record::new(&app, &viewer, "resume-group", group.described());
    let seen = Seen::GroupPause(stored.of_queue, group.name.clone(), stored.paused_until);
    let writer = writer(&app.client, &address, seen);
    let resume = async move |client: Client| {
        let was_paused = writer.resume_group(&group.queue, &group.name).await.map_err(message)?;
        let why = "It is not paused. Its pause may have ended already.";
        if was_paused { Ok(after_resume(&client, &group).await) } else { Err(why.to_owned()) }
    };
    let changed = logged(&app, record, resume).await;
    respond(&app, &viewer, (Section::Queues, &subject), changed)
}

/// The plan that runs the group's delayed jobs, since they may block it for as long as the pause would have, or else its queue.
async fn after_resume(client: &Client, group: &Group) -> String {
    match client.jobs(Selection::all().queue(&group.queue).group(&group.name)).delayed().await {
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
