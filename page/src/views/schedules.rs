//! Cron schedules: what they enqueue, and when.

use std::num::NonZeroUsize;

use awa::schedule::JobOptions;
use awa::{Instant, ScheduleState, ScheduleStatus};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::query;
use crate::App;
use crate::act::schedules::state_of;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{args_shown, counted, shown, thousands, time};

const PER_PAGE: usize = 200;

pub(super) async fn page(app: &App, viewer: &Viewer, number: Option<NonZeroUsize>) -> Page {
    let section = Section::Schedules;
    let read = match app.feed.schedules(&app.client).await {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let (now, all) = (read.0, &read.1);
    let pages = all.len().div_ceil(PER_PAGE).max(1);
    let Some(number) = number.map(NonZeroUsize::get).filter(|number| *number <= pages) else {
        let why = format!("The list of schedules has {}.", counted(pages as i64, "page"));
        return layout::failed(section, StatusCode::NOT_FOUND, "No such page", &why);
    };
    let title = heading(all);
    let link = |number: usize| format!("{}schedules?page={number}", viewer.root);
    let main = html! {
        h1 { (title) }
        @if all.is_empty() { p.lede { "Declare a schedule in a worker, or with " code { "awa schedule set" } "." } }
        @else {
            table.schedules {
                thead { tr { th { "Schedule" } th { "Job" } th { "Next run" } th { "Last run" } @if app.settings.may_write { th {} } } }
                tbody { @for status in all.iter().skip((number - 1) * PER_PAGE).take(PER_PAGE) { (row(app, viewer, status, now)) } }
            }
        }
        @if pages > 1 {
            p.below {
                @if number > 1 { a href=(link(number - 1)) { "Previous" } " " }
                "Page " (number) " of " (pages)
                @if number < pages { " " a href=(link(number + 1)) { "Next" } }
            }
        }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(now) }
}

fn heading(all: &[ScheduleStatus]) -> String {
    if all.is_empty() {
        return "No schedules".to_owned();
    }
    let mut heading = counted(all.len() as i64, "schedule");
    for state in [
        ScheduleState::Invalid,
        ScheduleState::Pending,
        ScheduleState::Paused,
        ScheduleState::Stopped,
    ] {
        let n = all.iter().filter(|status| status.state() == state).count();
        if n > 0 {
            heading += &format!(", {} {}", thousands(n as i64), state.as_str());
        }
    }
    heading
}

fn row(app: &App, viewer: &Viewer, status: &ScheduleStatus, now: Instant) -> Markup {
    let (schedule, job) = (&status.schedule, &status.schedule.job);
    let name = query(&[("name", &schedule.name)]);
    let options = JobOptions::of(status).unwrap_or_default();
    let button = |action: &str, label: &str| {
        let address = viewer.action_on(&format!("schedules/{action}{name}"), &state_of(status));
        html! { form method="post" action=(address) { button.small { (label) } } }
    };
    html! {
        // The id keeps a focused button with its schedule when rows are added.
        tr id={ "schedule" (name) } {
            td { b { (shown(&schedule.name)) } small { code { (shown(&schedule.expression)) } " in " (shown(&schedule.zone)) } }
            td {
                (shown(job.kind.as_str())) " in " (shown(job.queue.as_str()))
                @if status.is_outline { small { "too large to list: see " code { "awa schedules --json" } } }
                @else if !app.is_hidden(job.kind.as_str()) { small { code.cut { (args_shown(&job.args)) } } }
                @if let Some((hook, _)) = &options.hook { small { "failure hook " (shown(hook.kind.as_str())) } }
            }
            td data-l="Next run" {
                @match (status.error(), status.next_at(), &schedule.paused_by) {
                    (Some(error), _, _) => span.now { "invalid: " (shown(error)) },
                    (None, None, _) => "pending until a worker validates it",
                    (None, Some(_), Some(by)) => span.soon { "paused by " (shown(by)) },
                    _ if status.state() == ScheduleState::Stopped => "stopped",
                    (None, Some(at), None) => {
                        (time(at, now))
                        @if let Some(local) = awa::parse::local_time(at, &schedule.zone) { small { (local) } }
                    },
                }
                @if status.skip_overlap { small { "skips overlapping runs (" (thousands(status.skipped)) " so far)" } }
                @else if options.key.is_some() { small { "skips runs while its key is held (" (thousands(status.skipped)) " so far)" } }
                @if status.is_undeclared { small { span.soon { "no worker declares it any more" } } }
            }
            td data-l="Last run" {
                @if let (Some(job), Some(at)) = (schedule.last_job, schedule.last_at) {
                    (time(at, now)) small { a href={ (viewer.root) "jobs/" (job.0) } { "job " (job.0) } }
                } @else { "never" }
            }
            @if app.settings.may_write {
                td.wide { div.controls {
                    @if schedule.paused_by.is_some() { (button("resume", "Resume")) } @else { (button("pause", "Pause")) }
                    (button("run", "Run now"))
                } }
            }
        }
    }
}
