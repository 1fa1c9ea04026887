//! Worker processes: queues, kinds, running jobs, and when each was last heard of.

use awa::{Instant, JobRow, WorkerStatus};
use axum::http::StatusCode;
use maud::{Markup, html};

use crate::App;
use crate::bulk::{Action, job_action};
use crate::feed::RUNNING_MAX;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{counted, shown, span, stamped, thousands};

/// Jobs of a worker that are shown: those that have run longest.
const SHOWN_MAX: usize = 5;

pub(super) async fn page(app: &App, viewer: &Viewer) -> Page {
    let section = Section::Workers;
    let read = match app.feed.workers(&app.client).await {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let (silent, beating): (Vec<_>, Vec<_>) = read.all.iter().partition(|worker| worker.is_silent);
    let title = match (silent.as_slice(), beating.len()) {
        ([], 0) => "No workers are running".to_owned(),
        ([], n) => format!("{} active", are(n)),
        ([one], n) => format!("{} is unresponsive; {} active", name(one), are(n)),
        (more, n) => {
            format!("{} are unresponsive; {} active", counted(more.len() as i64, "worker"), are(n))
        }
    };
    let mut jobs: Vec<&JobRow> = read.running.iter().flatten().collect();
    jobs.sort_by_key(|job| job.attempted_at);
    let of = |worker: &WorkerStatus| -> Vec<&JobRow> {
        jobs.iter().copied().filter(|job| job.worker == Some(worker.worker)).collect()
    };
    let workers: Vec<_> =
        silent.iter().chain(&beating).map(|&worker| (worker, of(worker))).collect();
    let main = html! {
        h1 { (title) }
        @if !silent.is_empty() {
            p.lede { "An unresponsive worker’s jobs are retried by other workers after 30 to 41 s. They may have partially run." }
        }
        @if !read.all.is_empty() { (table(&workers)) }
        @if read.running.len() == usize::from(RUNNING_MAX) { p.soft { "Only the oldest " (thousands(RUNNING_MAX)) " running jobs are counted." } }
        @for (worker, jobs) in workers.iter().filter(|(_, jobs)| !jobs.is_empty()) {
            h2 { (name(worker)) " is running " (counted(jobs.len() as i64, "job")) @if jobs.len() > SHOWN_MAX { " (longest-running shown)" } }
            (longest(app, viewer, jobs, read.now))
        }
        @if !jobs.is_empty() { p.below { a href={ (viewer.root) "jobs?state=running" } { "All running jobs" } } }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(read.now) }
}

/// `1 worker is`, `7 workers are`.
fn are(n: usize) -> String {
    format!("{} {}", counted(n as i64, "worker"), if n == 1 { "is" } else { "are" })
}

pub(super) fn name(worker: &WorkerStatus) -> String {
    format!("{}, process {}", shown(&worker.host), worker.process)
}

fn longest(app: &App, viewer: &Viewer, jobs: &[&JobRow], now: Instant) -> Markup {
    html! {
        table.list.running {
            thead { tr { th { "Job" } th { "Kind" } th { "Queue" } th.n { "Attempt" } th.n { "Running for" } @if app.settings.may_write { th {} } } }
            tbody { @for job in jobs.iter().take(SHOWN_MAX) { tr {
                td { a href={ (viewer.root) "jobs/" (job.job.0) } { (job.job.0) } }
                td { (shown(&job.kind)) }
                td { (shown(&job.queue)) }
                td.n data-l="Attempt" { (job.attempt.0) " of " (job.max_attempts) }
                td.n data-l="Running for" { @if let Some(at) = job.attempted_at { (stamped(at, &span(now.since(at).into()))) } }
                @if app.settings.may_write { td { (job_action(viewer, job.job, Action::Cancel)) } }
            } } }
        }
    }
}

fn table(workers: &[(&WorkerStatus, Vec<&JobRow>)]) -> Markup {
    let all =
        |names: &[String]| names.iter().map(|name| shown(name)).collect::<Vec<_>>().join(", ");
    html! {
        table.workers {
            thead { tr { th { "Host" } th.n { "Process" } th { "Queues" } th { "Kinds" } th.n { "Running" } th.n { "Version" } th.n { "Last heartbeat" } } }
            tbody { @for (worker, jobs) in workers { tr {
                td { b { (shown(&worker.host)) } }
                td.n data-l="Process" { (worker.process) }
                td.wide data-l="Queues" { (all(&worker.queues)) }
                td.wide data-l="Kinds" {
                    @if worker.kinds == ["*"] { "all" } @else { (all(&worker.kinds).replace('*', "all others")) }
                }
                td.n data-l="Running" { (thousands(jobs.len() as i64)) }
                td.n data-l="Version" { (shown(&worker.version)) ", schema " (format!("v{:03}", worker.schema_version)) }
                td.n.now[worker.is_silent] data-l="Last heartbeat" { (span(worker.silent_for)) " ago" }
            } } }
        }
    }
}
