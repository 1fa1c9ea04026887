//! Sends a signal to a job. The token is looked up here, and never reaches the browser.

use std::sync::Arc;

use awa::engine::Payload;
use awa::{Client, JobId, Promise, PromiseKind, SignalOutcome, Workflow};
use axum::Form;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use super::message;
use crate::App;
use crate::audit::{Record, logged};
use crate::conditions::{Fields, text};
use crate::id::Id;
use crate::layout::{self, Page, Section, Viewer};
use crate::secrets::redacted;
use crate::submissions::is_stale;
use crate::views::query;
use crate::words::{json_escaped, shown};

const DUPLICATE: &str = "The job has already received this signal.";
const TIMED_OUT: &str = "The job’s wait for this signal has timed out.";
const RENEWED: &str = "The job failed or was retried since this page was loaded, and waits for this signal again. Check the job, and then send it again.";

/// A mailbox's receives are signals without a token.
fn signals(flow: &Workflow) -> impl Iterator<Item = &Promise> {
    flow.steps.iter().filter(|step| step.kind == PromiseKind::Signal && step.handle.is_some())
}

fn is_unfinished(flow: &Workflow, job: JobId) -> bool {
    flow.jobs.get(&job).is_some_and(|job| !job.state.is_terminal())
}

/// A name can contain a handle, so addresses have it masked.
fn path(job: JobId, name: &str) -> String {
    format!("jobs/{job}/signal{}", query(&[("name", &redacted(name.to_owned()))]))
}

/// Links to the forms of the signals that the job can still receive.
pub(crate) fn controls(viewer: &Viewer, flow: &Workflow) -> Markup {
    let open = signals(flow).filter(|it| it.outcome.is_none() && is_unfinished(flow, it.job));
    html! {
        @for signal in open {
            a.button.wraps href={ (viewer.root) (path(signal.job, &signal.name)) } { "Send “" (shown(&signal.name)) "”…" }
        }
    }
}

/// The token of the job's signal with this masked name, or why it cannot be sent.
fn token(flow: &Workflow, job: JobId, name: &str) -> Result<String, &'static str> {
    let mut named = signals(flow).filter(|signal| redacted(signal.name.clone()) == name);
    let signal = named.next().ok_or("The job has no signal with this name.")?;
    match (signal.outcome, signal.handle) {
        _ if named.next().is_some() => Err("Several signals have this name once it is masked."),
        (Some(awa::PromiseOutcome::Completed), _) => Err(DUPLICATE),
        (Some(_), _) => Err(TIMED_OUT),
        (None, Some(token)) if is_unfinished(flow, job) => Ok(token.to_string()),
        (None, _) => Err("The job has finished."),
    }
}

/// Returns the job's workflow, and when it last restarted. A retry can reopen a signal under the same token, so only that
/// time tells one wait from a later one.
async fn read(client: &Client, job: JobId) -> Result<(Workflow, Option<String>), awa::Error> {
    let payload = client.load(job).await?.and_then(|row| row.payload);
    let restarted_at = Payload::parse(payload.as_deref()).restarted_at();
    Ok((client.workflow(job).await?, restarted_at))
}

/// The form, with the reason why its last submission failed.
fn editor(
    viewer: &Viewer,
    (job, name): (JobId, &str),
    restarted_at: Option<&str>,
    value: &str,
    error: Option<&str>,
) -> Page {
    let title = format!("Send “{}” to job {job}", shown(name));
    let main = html! {
        h1 { (title) }
        p.lede { "A signal accepts one value, which cannot be changed afterwards. The job can fail if its handler expects another type." }
        form.stacked method="post" action=(viewer.action_on(&path(job, name), &restarted_at)) {
            @if let Some(why) = error { p.now role="alert" { "Not sent. " (shown(why)) } }
            // HTML drops a line feed that directly follows the start tag.
            label { "Value (JSON)" textarea name="value" rows="6" spellcheck="false" autocapitalize="off" placeholder="null" autofocus { "\n" (json_escaped(value)) } }
            div.do { button.go { "Send signal" } a href={ (viewer.root) "jobs/" (job.0) } { "Back to the job" } }
        }
    };
    let status = if error.is_some() { StatusCode::CONFLICT } else { StatusCode::OK };
    Page { status, section: Section::Jobs, title, main, now: None }
}

pub(super) async fn form(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Query(address): Query<Fields>,
) -> Response {
    let (job, name) = (JobId(job), text(&address, "name"));
    let page = match read(&app.client, job).await {
        Ok((flow, restarted_at)) => match token(&flow, job, name) {
            Ok(_) => editor(&viewer, (job, name), restarted_at.as_deref(), "", None),
            Err(why) => {
                let title = "The signal cannot be sent";
                layout::failed(Section::Jobs, StatusCode::CONFLICT, title, why)
            }
        },
        Err(error) => layout::unread(Section::Jobs, &Arc::new(error)),
    };
    layout::whole(&app, &viewer, &page, false)
}

pub(super) async fn send(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Id(job): Id,
    Query(address): Query<Fields>,
    Form(fields): Form<Fields>,
) -> Response {
    let (job, name) = (JobId(job), text(&address, "name"));
    let typed = text(&fields, "value").replace("\r\n", "\n");
    let value = Some(typed.trim()).filter(|value| !value.is_empty()).unwrap_or("null");
    let record = Record::new(&app, &viewer, "signal", format!("job {job} signal {name}"));
    let (found, restarted_at) = match read(&app.client, job).await {
        Ok((flow, restarted_at)) => (token(&flow, job, name).map_err(str::to_owned), restarted_at),
        Err(error) => (Err(message(error)), None),
    };
    let is_renewed = is_stale(&address, &restarted_at);
    let value = value.to_owned();
    let send = async move |client: Client| {
        let token = found?;
        if is_renewed {
            return Err(RENEWED.to_owned());
        }
        match client.signal_json(&token, &value).await.map_err(message)? {
            SignalOutcome::Accepted => Ok(()),
            SignalOutcome::Duplicate => Err(DUPLICATE.to_owned()),
            SignalOutcome::TimedOut => Err(TIMED_OUT.to_owned()),
            SignalOutcome::JobCancelled => Err("The job was cancelled.".to_owned()),
            SignalOutcome::JobCompleted => Err("The job completed without it.".to_owned()),
            _ => Err("The job no longer has this signal.".to_owned()),
        }
    };
    match logged(&app, record, send).await {
        Ok(()) => layout::redirect(&viewer, &format!("jobs/{job}")),
        Err(why) => {
            let page = editor(&viewer, (job, name), restarted_at.as_deref(), &typed, Some(&why));
            layout::whole(&app, &viewer, &page, false)
        }
    }
}
