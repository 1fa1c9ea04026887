//! Limits, groups and why a job waits. Group names come from job args, so they are hidden with them.

use awa::{Fairness, GroupStatus, Halt, HaltedKey, Instant, Limit, Limits, WaitReason};
use maud::{Markup, html};

use crate::App;
use crate::act;
use crate::group::Group;
use crate::layout::Viewer;
use crate::limited::{GROUPS_MAX, HALTED_MAX, LARGEST, QueueGroups};
use crate::words::{shown, thousands, time};

const HIDDEN: &str = "(hidden)";

/// The lines under a queue's name.
pub(super) fn of_queue(
    limits: &Limits,
    groups: &[GroupStatus],
    hides_names: bool,
    now: Instant,
) -> Markup {
    html! {
        small { "limits: " (shown(&limits.to_string())) }
        @for group in groups {
            small {
                "group " @if hides_names { (HIDDEN) } @else { "“" (shown(&group.name)) "”" } ": "
                (thousands(group.waiting)) " waiting, " (thousands(group.running)) " running"
                @if group.limit != Limit::default() { "; override: " (group.limit.to_string()) }
                @if let Some(until) = group.paused_until { "; " (group_pause(until, now)) }
            }
        }
    }
}

pub(crate) fn group_pause(until: Instant, now: Instant) -> Markup {
    html! { "paused" @if until != Instant::LAST { ", resumes " (time(until, now)) } }
}

/// The limits and groups in a queue's own view.
pub(super) async fn section(
    app: &App,
    viewer: &Viewer,
    (queue, limits): (&str, Option<&Limits>),
    now: Instant,
) -> Markup {
    let groups = match limits.and_then(Limits::group_arg) {
        Some(_) => Some(app.feed.groups_of(&app.client, queue).await),
        None => None,
    };
    let halted = match limits.and_then(Limits::order_arg) {
        Some(_) => app.client.halted_keys(queue, HALTED_MAX).await,
        None => Ok(Vec::new()),
    };
    html! {
        h2 { "Limits" }
        @if let Some(limits) = limits { (facts(limits)) } @else { p.soft { "This queue has no limits." } }
        (act::limits::controls(app, viewer, queue, limits.is_some()))
        @match halted {
            Ok(keys) => (halted_keys(app, viewer, queue, &keys, now)),
            Err(error) => p.now { "Could not read the halted keys: " (shown(&format!("{error:#}"))) },
        }
        @if let Some(groups) = groups {
            h2 { "Groups" }
            @match groups {
                Ok(groups) => (table(app, viewer, queue, &groups, now)),
                Err(error) => p.now { "Could not read the groups: " (shown(&format!("{error:#}"))) },
            }
            @if app.settings.may_write && app.hides_groups() {
                p.soft { "The names of groups are hidden. To change a group, run " code { (app.client.command_line("limit")) } }
            } @else if app.settings.may_write {
                form.filter method="get" action={ (viewer.root) "groups" } {
                    input type="hidden" name="queue" value=(queue);
                    label { "Another group" input type="text" name="group" spellcheck="false" autocapitalize="off"; }
                    button { "Open" }
                }
            }
        }
    }
}

fn facts(limits: &Limits) -> Markup {
    let arg = |path: &[&str]| html! { code { (shown(&path.join("."))) } };
    html! {
        dl.facts.close {
            div { dt { "The whole queue" } dd { (limits.queue_limit().to_string()) } }
            @if let Some(path) = limits.group_path() {
                div { dt { "Grouped by" } dd { (arg(&path)) } }
                div { dt { "Each group" } dd { (limits.group_limit().to_string()) } }
                @if limits.fairness() != Fairness::Turn { div { dt { "Fair by" } dd { (limits.fairness().as_str()) } } }
            }
            @if let Some(path) = limits.order_path() { div { dt { "Ordered by" } dd { (arg(&path)) @if limits.allows_unordered() { ", if a job has it" } } } }
            @if limits.halts_on_failure() { div { dt { "A failed job" } dd { "halts its key" } } }
        }
    }
}

fn halted_keys(
    app: &App,
    viewer: &Viewer,
    queue: &str,
    keys: &[HaltedKey],
    now: Instant,
) -> Markup {
    let name = |name: &str| if app.hides_groups() { HIDDEN.to_owned() } else { shown(name) };
    html! {
        @if !keys.is_empty() {
            h2 { "Halted keys" }
            table.tenants {
                thead { tr { th { "Ordering key" } th { "State" } th { "Since" } th {} } }
                tbody { @for halted in keys { tr {
                    td.wide {
                        b { (name(&halted.key)) }
                        @if let Some(group) = &halted.group { small { "in group “" (name(group)) "”" } }
                    }
                    td data-l="State" { (halt(viewer, halted.halt)) }
                    td data-l="Since" { (time(halted.since, now)) }
                    td.wide { (act::keys::resume_button(app, viewer, queue, halted)) }
                } } }
            }
            p.soft {
                @if keys.len() as i64 == HALTED_MAX { "Only the first " (thousands(HALTED_MAX)) " keys are listed. " }
                "Retrying a failed job runs it before the rest of its key."
            }
        }
    }
}

fn halt(viewer: &Viewer, halt: Halt) -> Markup {
    html! {
        @match halt {
            Halt::Paused => "paused",
            Halt::Failed(job) => { "halted, because " a href={ (viewer.root) "jobs/" (job.0) } { "job " (job.0) } " has failed" }
        }
    }
}

fn table(app: &App, viewer: &Viewer, queue: &str, read: &QueueGroups, now: Instant) -> Markup {
    let groups = &read.listed;
    let may_change = app.settings.may_write && !app.hides_groups();
    let paused = groups.iter().filter(|group| group.paused_until.is_some()).count();
    html! {
        @if !groups.is_empty() {
            table.tenants {
                thead { tr { th { "Group" } th.n { "Waiting" } th.n { "Running" } th { "Override" } @if may_change { th {} } } }
                // The id keeps an update from turning a focused button into that of another group.
                tbody { @for group in groups { tr id=[Group::linked(app, queue, &group.name).map(|it| it.path("group"))] {
                    td.wide {
                        @if app.hides_groups() { (HIDDEN) } @else if group.name.is_empty() { span.soft { "(jobs without the argument)" } } @else { b { (shown(&group.name)) } }
                        @if let Some(until) = group.paused_until { small.soon { (group_pause(until, now)) } }
                    }
                    td.n data-l="Waiting" { (thousands(group.waiting)) }
                    td.n data-l="Running" { (thousands(group.running)) }
                    td data-l="Override" { @if group.limit != Limit::default() { (group.limit.to_string()) } }
                    @if may_change { td.wide { (act::groups::controls(app, viewer, queue, group, read.version)) } }
                } } }
            }
        }
        p.soft {
            @if groups.is_empty() { "No group has jobs, a pause or an override. " }
            @else if paused == GROUPS_MAX { "Only the " (thousands(GROUPS_MAX as i64)) " largest paused groups are listed. " }
            @else if groups.len() - paused == LARGEST { "Only the paused groups and the " (LARGEST) " largest others are listed. " }
            "A job counts once a worker has assigned it to its group."
        }
    }
}

/// A sentence on why an available job has not started.
pub(super) fn reason(
    viewer: &Viewer,
    reason: &WaitReason,
    hides_name: bool,
    now: Instant,
) -> Markup {
    let group = |name: &str| {
        if hides_name { "Its group".to_owned() } else { format!("Its group “{}”", shown(name)) }
    };
    html! {
        @match reason {
            WaitReason::Behind { head } => {
                a href={ (viewer.root) "jobs/" (head.0) } { "Job " (head.0) } " has the same ordering key and must finish first."
            }
            WaitReason::KeyHalted { halt: why } => { "Its ordering key is " (halt(viewer, *why)) "." }
            WaitReason::GroupPaused { group: name, until } => {
                (group(name)) " is paused" @if let Some(until) = until { " and resumes " (time(*until, now)) } "."
            }
            WaitReason::GroupFull { group: name, limit } => { (group(name)) " is at its limit of " (thousands(*limit)) " running." }
            WaitReason::GroupRate { group: name, rate } => { (group(name)) " is limited to " (rate.to_string()) "." }
            WaitReason::QueueFull { limit } => { "The queue is at its limit of " (thousands(*limit)) " running." }
            WaitReason::QueueRate { rate } => { "The queue is limited to " (rate.to_string()) "." }
            WaitReason::Turn => { "No limit holds it back: it is waiting for its turn and a free worker." }
            _ => { "A limit holds it back." }
        }
    }
}
