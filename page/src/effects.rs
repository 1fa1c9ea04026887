//! Renders the plan or the result of an action.

use awa::{ActionReport, Effect, Note};
use maud::{Markup, html};

use crate::layout::Viewer;
use crate::views::queue_path;
use crate::words::{counted, shown, thousands};

/// An item for each wanted effect with links to its first jobs, for pruned failures and for each pause.
pub(crate) fn list(
    viewer: &Viewer,
    report: &ActionReport,
    is_wanted: fn(Effect) -> bool,
) -> Markup {
    html! {
        ul.effects {
            @for effect in report.effects().filter(|effect| is_wanted(*effect)) {
                @let (count, notes) = (report.count(effect), report.sample(effect));
                li.soon[!matches!(effect, Effect::Changed | Effect::Revived)] {
                    (report.label(effect)) ": " b { (thousands(count)) }
                    small {
                        @for (at, Note { job, detail, .. }) in notes.iter().enumerate() {
                            @if at > 0 { ", " }
                            a href={ (viewer.root) "jobs/" (job.0) } { "job " (job.0) }
                            @if let Some(detail) = detail { " (" (shown(detail)) ")" }
                        }
                        @if !notes.is_empty() && count > notes.len() as u64 { " and more" }
                    }
                }
            }
            @if let Some(pruned @ 1..) = report.pruned_failed_count() {
                li.soon { "Pruned from this queue, and no longer retryable: " (counted(pruned, "failed job")) }
            }
            @for gap in report.gaps() { li.soon { (shown(gap)) } }
            @for pause in report.pauses() {
                li.soon {
                    "Jobs cannot start while "
                    @if let Some(queue) = &pause.queue { a href={ (viewer.root) (queue_path(queue.as_str())) } { (shown(queue.as_str())) } " is paused" }
                    @else { "all queues are paused" }
                }
            }
        }
    }
}
