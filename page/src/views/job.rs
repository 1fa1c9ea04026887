//! One job: why it is not running, its last error, its args and its timeline.

use awa::engine::Payload;
use awa::{Instant, JobId, JobRow, JobState};
use awa_core::Asked;
use axum::http::StatusCode;
use maud::{Markup, html};

use super::{obstacles, query, timeline, workers, workflow};
use crate::feed::OneJob;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{JSON_LEN_MAX, counted, indented, shown, span, stamped, start_of, time};
use crate::{App, Retention, abandoned, bulk};

pub(super) async fn page(app: &App, viewer: &Viewer, id: JobId) -> Page {
    let section = Section::Jobs;
    let (read, retention) = match tokio::try_join!(app.feed.job(&app.client, id), app.retention()) {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let now = read.now;
    let flow = &read.workflow;
    let Some(job) = &read.job else {
        if let Some(page) = workflow::page(app, viewer, &read) {
            return page;
        }
        let why = "It never existed, or it has been pruned or discarded.";
        return layout::failed(section, StatusCode::NOT_FOUND, &format!("Job {id} not found"), why);
    };
    let abandoned = app.feed.abandoned(&app.client, vec![job]).await;
    let waits = workflow::waits_for(job, flow);
    let title =
        format!("{} {}", shown(&job.kind), waits.map_or_else(|| finding(job), workflow::finding));
    let main = html! {
        p.soft {
            a href={ (viewer.root) "jobs" (query(&[("state", job.state.as_str()), ("queue", &job.queue)])) } {
                (job.state.as_str()) " jobs in " (shown(&job.queue))
            }
        }
        h1 { (title) }
        p.lede {
            @if let Some(awaited) = waits { (workflow::outlook(app, viewer, flow, awaited, now)) }
            @else { (outlook(retention, job, now)) }
            @if job.state == JobState::Cancelled { (workflow::obstacle(viewer, flow)) }
            (pending(job, &read))
            (workflow::leftovers(flow))
            @if let Some(source) = Payload::parse(job.payload.as_deref()).rerun_of() {
                " It is a rerun of " a href={ (viewer.root) "jobs/" (source.0) } { "job " (source.0) } "."
            }
            @for rerun in &read.reruns {
                " It was rerun as " a href={ (viewer.root) "jobs/" (rerun.0) } { "job " (rerun.0) } "."
            }
        }
        @if let Some(reason) = Payload::reason_of(job) { p.lede.soon { "A worker could not run it: " (shown(app.error_of(&job.kind, &reason))) } }
        (obstacles::section(app, viewer, job, &read))
        (abandoned::notice(viewer, &abandoned, id))
        @if app.settings.may_write { (actions(viewer, job, &read)) }
        (essentials(app, job))
        (facts(viewer, job, &read))
        (timeline::section(app, job, flow, now))
        (workflow::sections(viewer, flow, app.is_hidden(&job.kind)))
        @if !app.is_hidden(&job.kind) { (metadata(app, job)) }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(now) }
}

/// The payload without the logs, which the timeline shows. A failure hook's quotes the error of another job, whose kind may be hidden.
fn payload(app: &App, job: &JobRow) -> Option<String> {
    let without_logs = Payload::parse(job.payload.as_deref()).without_logs();
    let payload =
        without_logs.as_deref().or(job.payload.as_deref()).filter(|payload| *payload != "{}")?;
    if app.settings.hidden_kinds.is_empty() {
        return Some(payload.to_owned());
    }
    if app.before_quote(payload).is_some() {
        return None;
    }
    // Only an object can be redacted.
    let is_object = payload.starts_with('{');
    let redacted = Payload::parse(Some(payload)).without_failed_job();
    redacted.or_else(|| is_object.then(|| payload.to_owned()))
}

fn finding(job: &JobRow) -> String {
    let attempts = counted(job.attempt.0, "attempt");
    match job.state {
        JobState::Available => "is available".to_owned(),
        JobState::Scheduled => "is scheduled".to_owned(),
        JobState::Retryable => format!(
            "is retryable after failing {}",
            if job.attempt.0 == 1 { "once".to_owned() } else { format!("{} times", job.attempt.0) }
        ),
        JobState::Running => "is running".to_owned(),
        JobState::WaitingExternal => "is waiting for an external event".to_owned(),
        JobState::Completed => "completed".to_owned(),
        JobState::Failed => format!("failed after {attempts}"),
        JobState::Cancelled => "was cancelled".to_owned(),
    }
}

/// The next thing that happens to the job.
fn outlook(retention: Retention, job: &JobRow, now: Instant) -> Markup {
    let ended = job.finalized_at.unwrap_or(job.run_at);
    let kept_until = retention.retryable_until(job).unwrap_or(ended);
    html! {
        @match job.state {
            JobState::Scheduled | JobState::Retryable if job.run_at > now => { "It is due " (time(job.run_at, now)) "." }
            JobState::Available | JobState::Scheduled | JobState::Retryable => { "It has been due for " (stamped(job.run_at, &span(now.since(job.run_at).into()))) "." }
            JobState::Running => { "This is attempt " (job.attempt.0) " of " (job.max_attempts) "." }
            JobState::WaitingExternal => { "It continues when its wait is over." }
            JobState::Completed => { "It finished " (time(ended, now)) "." }
            // Only failed jobs are carried on when their slot is emptied.
            JobState::Cancelled => { "It can be retried until its slot is pruned, which may be soon." }
            JobState::Failed if kept_until > now => {
                "It can be retried for at least " b.soon { (stamped(kept_until, &span(kept_until.since(now).into()))) } "."
            }
            JobState::Failed => { "It can still be retried, but may be pruned at any time. A failure that a workflow needs is kept." }
        }
    }
}

fn facts(viewer: &Viewer, job: &JobRow, read: &OneJob) -> Markup {
    let now = read.now;
    html! {
        dl.facts {
            div { dt { "Job" } dd { (job.job.0) } }
            div { dt { "Queue" } dd { (shown(&job.queue)) } }
            div { dt { "Priority" } dd { (job.priority.0) } }
            div { dt { "Attempts" } dd { (job.attempt.0) " of " (job.max_attempts) } }
            @if read.has_key { div { dt { "Unique key" } dd title="Only a digest of the key is stored." { "yes" } } }
            @if let Some(id) = job.worker {
                div { dt { "Worker" } dd {
                    @if let Some(worker) = &read.worker { a href={ (viewer.root) "workers" } { (workers::name(worker)) } }
                    @else { (id.0) " (no longer listed)" }
                } }
            }
            div { dt { "Enqueued" } dd { (time(job.created_at, now)) } }
            @if let Some(at) = job.attempted_at { div { dt { "Last attempt" } dd { (time(at, now)) } } }
            @if let Some(at) = job.finalized_at { div { dt { "Finished" } dd { (time(at, now)) } } }
            @if let (JobState::Completed, Some(began), Some(ended)) = (job.state, job.attempted_at, job.finalized_at) {
                div { dt { "Duration" } dd { (span(ended.since(began).into())) } }
            }
        }
    }
}

/// The last error and the args.
fn essentials(app: &App, job: &JobRow) -> Markup {
    let is_past = matches!(job.state, JobState::Running | JobState::Completed);
    html! {
        div.essentials {
            @if let Some(error) = Payload::shown_error_of(job) {
                section id="last-error" {
                    h2 { @if is_past { "Error of an earlier attempt" } @else { "Last error" } }
                    div.value.now[!is_past] tabindex="0" { (timeline::error_text(app.error_of(&job.kind, &error), false)) }
                }
            }
            section id="args" {
                h2 { "Args" }
                @if app.is_hidden(&job.kind) { p.soft { "Hidden for jobs of this kind." } }
                @else if let Some(args) = &job.args { (copyable(app, job.job, args)) }
            }
        }
    }
}

fn metadata(app: &App, job: &JobRow) -> Markup {
    html! {
        @if let Some(json) = payload(app, job) {
            details.fold {
                summary { b { "Metadata, tags and errors" } " " small { (counted(json.len() as i64, "byte")) } }
                (copyable(app, job.job, &json))
            }
        }
    }
}

fn copyable(app: &App, job: JobId, json: &str) -> Markup {
    html! {
        @if json.len() > JSON_LEN_MAX {
            p.soft { "Truncated. For the full text (" (counted(json.len() as i64, "byte")) "), run " code { (app.client.command_line("show")) " " (job.0) } }
        } @else { button.small.copy.scripted type="button" { "Copy" } }
        pre tabindex="0" { (indented(start_of(json, JSON_LEN_MAX))) }
    }
}

/// Changes that the job's state allows.
fn actions(viewer: &Viewer, job: &JobRow, read: &OneJob) -> Markup {
    html! {
        div.do {
            (bulk::job_actions(viewer, job.job, job.state))
            @if will_be_retried(job, read) { (bulk::job_action(viewer, job.job, bulk::Action::Cancel)) }
            (workflow::actions(viewer, read, has_ended(job)))
        }
    }
}

const fn has_ended(job: &JobRow) -> bool {
    matches!(job.state, JobState::Failed | JobState::Cancelled)
}

fn will_be_retried(job: &JobRow, read: &OneJob) -> bool {
    has_ended(job) && read.requests.last() == Some(&Asked::Retry)
}

/// The pending request that will change the job's state, if there is one.
fn pending(job: &JobRow, read: &OneJob) -> Markup {
    let will_be_cancelled =
        !job.state.is_terminal() && read.requests.iter().any(|asked| *asked != Asked::Retry);
    html! {
        @if will_be_retried(job, read) { " Its retry is pending until a worker executes it." }
        @if will_be_cancelled { " Its cancellation is pending until a worker executes it." }
    }
}
