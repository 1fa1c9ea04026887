//! The ring of tables that holds all jobs, and how many jobs are in which state.

use awa::QueueCounts;
use awa_core::{RingView, SlotState, SlotView, human_bytes};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::now;
use crate::App;
use crate::feed::{Queues, Slots};
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{span, stamped, thousands};

pub(super) async fn page(app: &App, viewer: &Viewer) -> Page {
    let section = Section::Ring;
    let slots = async {
        let retention = app.retention().await?.failed;
        Ok((app.feed.slots(&app.client, retention).await?, retention))
    };
    let ((slots, retention), queues) = match tokio::try_join!(slots, app.feed.queues(&app.client)) {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let title = match slots.view.pruned_count() {
        0 => "The ring is full, so its open slot keeps growing".to_owned(),
        1 => "1 ring slot is free".to_owned(),
        free => format!("{free} of {} slots are free", slots.view.slots.len()),
    };
    // The look for new ones may take seconds.
    let findings = app.last_findings().await;
    let main = html! {
        h1 { (title) }
        p.lede {
            "Jobs are stored in a ring of slots. A slot is pruned and reused once nothing in it is needed. "
            "Failed jobs younger than " (span(retention)) " are carried over to the open slot."
            @if let Some(left) = slots.outlook.full_in.filter(|left| !left.is_zero() && slots.view.pruned_count() > 0) {
                " If no slot were pruned, the ring would be full in about " (span(left)) "."
            }
        }
        @if let Some(findings) = findings { (now::told(app, viewer, &findings, now::is_of_ring)) }
        (drawn(viewer, &slots))
        (sum(app, &queues))
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(queues.now) }
}

/// Slots as they are used: the oldest first, the open one, and those that are free.
fn in_order(view: &RingView) -> Vec<&SlotView> {
    let mut slots: Vec<_> = view.slots.iter().collect();
    slots.sort_by_key(|slot| (slot.state == SlotState::Pruned, slot.generation, slot.slot));
    slots
}

fn drawn(viewer: &Viewer, slots: &Slots) -> Markup {
    let load = |slot: &SlotView| slots.loads.iter().find(|load| load.slot == slot.slot);
    let most = slots.loads.iter().map(|load| load.bytes).max().unwrap_or(0).max(1);
    let share = |slot: &SlotView| match slot.state {
        SlotState::Open | SlotState::Sealed => load(slot).map_or(0, |load| load.bytes * 100 / most),
        SlotState::Pruned => 0,
    };
    let now = slots.view.now;
    html! {
        table.ring {
            thead { tr { th.n { "Slot" } th { "Size" } th.n {} th.n { "Opened" } th.n { "Failed jobs to carry" } th { "State" } th { "Blocked by" } } }
            tbody { @for slot in in_order(&slots.view) {
                @let (word, class) = match slot.state {
                    SlotState::Open => ("open", "open"),
                    SlotState::Sealed => ("sealed", "closed"),
                    SlotState::Pruned => ("free", "free"),
                };
                tr class=(class) {
                    td.n { b { (slot.slot.0) } }
                    td.wide {
                        svg width="100%" height="16" aria-hidden="true" {
                            rect width={ (share(slot)) "%" } height="16" {}
                        }
                    }
                    td.n { @if slot.state != SlotState::Pruned { (load(slot).map_or("–".to_owned(), |load| human_bytes(load.bytes))) } }
                    td.n {
                        @if slot.state != SlotState::Pruned {
                            (stamped(slot.opened_at, &format!("{} ago", span(now.since(slot.opened_at).into()))))
                        }
                    }
                    td.n { @if slot.state != SlotState::Pruned { (load(slot).map_or("–".to_owned(), |load| thousands(load.carried_hint))) } }
                    td { (word) }
                    td.pins { @for pin in slots.outlook.pins.iter().filter(|pin| pin.slot == slot.slot) { div {
                        a href={ (viewer.root) "jobs/" (pin.job.0) } { "job " (pin.job.0) }
                        (if pin.is_running { ", running for " } else { ", waiting for " })
                        (stamped(pin.since, &span(now.since(pin.since).into())))
                    } } }
                }
            } }
        }
    }
}

/// Every job that was enqueued is in one of these parts.
fn sum(app: &App, queues: &Queues) -> Markup {
    let counts: Vec<&QueueCounts> =
        queues.all.iter().filter_map(|queue| queue.counts.as_ref().ok()).collect();
    let sum = |of: fn(&QueueCounts) -> i64| counts.iter().map(|counts| of(counts)).sum::<i64>();
    let restored: i64 =
        queues.all.iter().filter(|queue| queue.counts.is_ok()).map(|queue| queue.restored).sum();
    let parts = [
        ("", "enqueued, not discarded", sum(QueueCounts::total) - restored),
        (
            "=",
            "available, scheduled or retryable",
            sum(|c| c.available + c.scheduled + c.retryable),
        ),
        ("+", "running", sum(|c| c.running)),
        ("+", "finished, still stored", sum(QueueCounts::terminal_retained)),
        ("+", "pruned", sum(|c| c.pruned_other + c.pruned_failed)),
    ];
    let mut parts = Vec::from(parts);
    if let waiting @ 1.. = sum(|c| c.waiting_external) {
        parts.insert(2, ("+", "waiting for a signal or job", waiting));
    }
    if restored > 0 {
        parts.push(("−", "restored after a prune", restored));
    }
    html! {
        h2 { "Jobs by state" }
        @if counts.len() < queues.all.len() { p.now { "Queues with inconsistent counts are excluded. To recount, run " code { (app.client.command_line("rebuild-counts")) } } }
        dl.sum { @for (sign, name, n) in parts { div data-op=(sign) { dt { (name) } dd { (thousands(n)) } } } }
        p.soft {
            "Discarded jobs are not counted. Of the pruned jobs, " (thousands(sum(|c| c.pruned_failed)))
            " had failed and were past their retention period."
        }
    }
}
