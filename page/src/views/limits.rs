//! Limits, groups and why a job waits. Group names come from job args, so they are hidden with them.

use awa::{GroupStatus, Instant, Limit, Limits, WaitReason};
use maud::{Markup, html};

use crate::layout::Viewer;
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
                @match group.paused_until {
                    Some(Instant::LAST) => { "; paused" }
                    Some(until) => { "; paused, resumes " (time(until, now)) }
                    None => {}
                }
            }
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
