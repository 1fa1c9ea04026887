//! `awa result`, `awa signal`, `awa tree`, `awa workflows` and `awa batch`.

mod list;
pub(super) mod track;
mod tree;

use std::io::Read as _;
use std::process::ExitCode;
use std::time::Duration;

use awa::engine::limits::PROMISE_BYTES_MAX;
use awa::{Handle, JobId, JobResult, PromiseOutcome, SignalOutcome, UserError};
use serde::Serialize;
use serde_json::json;
use serde_json::value::RawValue;

use super::show::{ProgressView, progress_text, raw, state_of};
use super::{Done, Place, shown};
use crate::draw::Style;
use crate::options::workflows::{Batch, Workflows};
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND, json_shown};
use crate::suggest;
use crate::wording::counted;

/// A wait ended before the event that it was for.
const TIMED_OUT: u8 = 5;
const FAILED: u8 = 6;
const CANCELLED: u8 = 7;
/// The job that holds an address has ended without the signal.
const JOB_ENDED: u8 = 6;

pub(super) async fn run(place: &Place, command: Workflows) -> Done {
    match command {
        Workflows::Track { jobs, after } => track::track(place, &jobs, &after).await,
        Workflows::Result { handle, wait } => result(place, handle.parse()?, wait).await,
        Workflows::Signal { address: Some(address), token: given, value } => {
            signal(place, Recipient::Address(address), given.unwrap_or(value)).await
        }
        Workflows::Signal { address: None, token, value } => {
            signal(place, Recipient::Token(token.unwrap_or_default()), value).await
        }
        Workflows::Tree { job } => tree::tree(place, JobId(job)).await,
        Workflows::List { state, limit, after } => list::list(place, state, after, limit).await,
        Workflows::Batch { action: Batch::Create { jobs, then, on_success } } => {
            track::batch(place, &jobs, then.as_deref(), on_success.as_deref()).await
        }
        Workflows::Batch { action: Batch::Show { handle, members, after } } => {
            show_batch(place, handle.parse()?, members, after.map(JobId)).await
        }
        Workflows::Batch { action: Batch::Cancel { handle, grace_s } } => {
            cancel_batch(place, handle.parse()?, Duration::from_secs(grace_s)).await
        }
    }
}

/// Reports an unknown handle with the exit code of an unknown job.
fn looked_up(error: awa::Error) -> Failed {
    let is_unknown = matches!(error.as_user_error(), Some(UserError::UnknownHandle { .. }));
    if is_unknown { Failed::from(error).with_code(NOT_FOUND) } else { error.into() }
}

#[derive(Serialize)]
struct ResultView<'a> {
    job: i64,
    state: &'static str,
    value: Option<&'a RawValue>,
    error: Option<String>,
}

impl<'a> ResultView<'a> {
    fn of(result: &'a JobResult) -> Result<Self, Failed> {
        let (job, state) = (result.id().0, state_of(result.outcome()));
        Ok(Self { job, state, value: raw(result.json())?, error: result.error() })
    }
}

async fn result(place: &Place, handle: Handle, wait: Option<Duration>) -> Done {
    let tracked = place.client().await?.tracked(handle);
    let mut result = tracked.status().await.map_err(looked_up)?;
    if let (None, Some(timeout)) = (result.outcome(), wait) {
        result = tracked.wait(timeout).await.map_err(looked_up)?;
    }
    let view = ResultView::of(&result)?;
    let (what, code) = match result.outcome() {
        Some(PromiseOutcome::Completed) => {
            place.say(&json_shown(result.json().unwrap_or("null"), Style::of_stdout()), &view)?;
            return Ok(ExitCode::SUCCESS);
        }
        Some(PromiseOutcome::Failed) => ("failed", FAILED),
        Some(PromiseOutcome::Cancelled) => ("was cancelled", CANCELLED),
        Some(_) | None => ("has not finished yet", TIMED_OUT),
    };
    if place.json {
        place.say("", &view)?;
        return Ok(ExitCode::from(code));
    }
    // Standard output stays empty, so that a script never mistakes this message for a result.
    let error = view.error.map(|error| format!(": {error}")).unwrap_or_default();
    Err(Failed::input(format!("{} {} {what}{error}", handle.kind(), handle.id())).with_code(code))
}

enum Recipient {
    Token(String),
    Address(String),
}

async fn signal(place: &Place, to: Recipient, value: String) -> Done {
    let value = if value == "-" { read_value()? } else { value };
    let client = place.client().await?;
    let (outcome, duplicate) = match &to {
        Recipient::Token(token) => (
            client.signal_json(token, value.trim_end()).await?,
            "Not sent: an earlier signal used this token.",
        ),
        Recipient::Address(address) => (
            client.signal_json_at(address, value.trim_end()).await?,
            "Not sent: an earlier signal used this address.",
        ),
    };
    client.flush_notifications().await;
    let (text, code) = match outcome {
        SignalOutcome::Accepted => ("The signal was accepted.", 0),
        SignalOutcome::Duplicate => (duplicate, NOT_ALLOWED),
        SignalOutcome::TimedOut => ("Not sent: the job's wait has already timed out.", TIMED_OUT),
        SignalOutcome::UnknownToken => {
            ("Not sent: no signal has this token. It may have expired.", NOT_FOUND)
        }
        SignalOutcome::JobCancelled => ("Not sent: the job was cancelled.", JOB_ENDED),
        SignalOutcome::JobCompleted => ("Not sent: the job completed without it.", JOB_ENDED),
        other => return Err(Failed::other("send the signal", other)),
    };
    place.say(text, &json!({ "outcome": outcome.as_str() }))?;
    Ok(ExitCode::from(code))
}

fn read_value() -> Result<String, Failed> {
    // The value may be followed by a line ending.
    let (most, mut bytes) = (PROMISE_BYTES_MAX + 2, Vec::new());
    let read = std::io::stdin().lock().take(most as u64 + 1).read_to_end(&mut bytes);
    if read.map_err(|error| Failed::other("read standard input", error))? > most {
        return Err(Failed::input(format!("the value is longer than {PROMISE_BYTES_MAX} bytes")));
    }
    String::from_utf8(bytes).map_err(|_| Failed::input("the value is not valid UTF-8"))
}

async fn show_batch(
    place: &Place,
    handle: Handle,
    limit: Option<i64>,
    after: Option<JobId>,
) -> Done {
    #[derive(Serialize)]
    struct BatchView<'a> {
        state: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<String>,
        #[serde(flatten)]
        progress: ProgressView,
        #[serde(skip_serializing_if = "Option::is_none")]
        members: Option<Vec<ResultView<'a>>>,
    }
    let batch = place.client().await?.tracked_batch(handle);
    let status = batch.status().await.map_err(looked_up)?;
    let (id, state) = (handle.id(), state_of(status.outcome()));
    let progress = batch.progress().await?;
    let members = match limit {
        Some(limit) => Some(batch.members(after, limit).await?),
        None => None,
    };
    let counts = progress_text(progress);
    let mut text = match status.outcome() {
        // A batch keeps its outcome until the retried members have finished.
        Some(PromiseOutcome::Failed) if progress.failed + progress.cancelled == 0 => {
            format!("Batch {id} failed, and its members were retried. {counts}.")
        }
        Some(PromiseOutcome::Failed) => suggest::in_text(&format!(
            "Batch {id} failed. {counts}. To retry it, run `awa retry {id} --downstream`."
        )),
        _ => format!("Batch {id} is {state}. {counts}."),
    };
    for member in members.iter().flatten() {
        let value = member.json().map(|json| json_shown(json, Style::of_stdout()));
        let detail = value.or_else(|| member.error().as_deref().map(shown)).unwrap_or_default();
        let line = format!("\n{:>12}  {:<10} {detail}", member.id().0, state_of(member.outcome()));
        text += line.trim_end();
    }
    let members = members.as_ref().map(|all| all.iter().map(ResultView::of).collect());
    let progress = ProgressView::of(handle, progress);
    let view = BatchView { state, error: status.error(), progress, members: members.transpose()? };
    place.say(&text, &view)?;
    Ok(ExitCode::SUCCESS)
}

async fn cancel_batch(place: &Place, handle: Handle, grace: Duration) -> Done {
    let client = place.client().await?;
    let (batch, id) = (client.tracked_batch(handle), handle.id());
    let members = batch.cancel(grace).await.map_err(looked_up)?;
    client.flush_notifications().await;
    let is_cancelled = batch.status().await?.outcome() == Some(PromiseOutcome::Cancelled);
    let (text, code) = if is_cancelled {
        let members = counted(members, "unfinished member");
        (format!("Batch {id} is cancelled; {members} will be cancelled."), 0)
    } else {
        (format!("Batch {id} had already finished."), NOT_ALLOWED)
    };
    place.say(&text, &json!({ "id": id.0, "cancelled": is_cancelled, "members": members }))?;
    Ok(ExitCode::from(code))
}
