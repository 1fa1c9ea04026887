//! `awa result`.

use std::process::ExitCode;
use std::time::Duration;

use awa::{Client, Handle, JobId, JobResult, JobState, PromiseKind, PromiseOutcome};
use awa_core::Asked;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::time::Instant;

use super::target::{Target, look_up, unknown};
use super::{TIMED_OUT, looked_up};
use crate::commands::show::{raw, state_of};
use crate::commands::{Done, Invocation};
use crate::draw::Style;
use crate::output::{Failed, json_shown};

const FAILED: u8 = 6;
const CANCELLED: u8 = 7;
/// How often a wait reads a job that has no handle.
const POLL_EVERY: Duration = Duration::from_millis(250);

#[derive(Serialize)]
pub(super) struct ResultView {
    job: i64,
    state: &'static str,
    value: Option<Box<RawValue>>,
    error: Option<String>,
    #[serde(skip)]
    outcome: Option<PromiseOutcome>,
}

impl ResultView {
    pub(super) fn of(result: &JobResult) -> Result<Self, Failed> {
        let (outcome, value) = (result.outcome(), raw(result.json())?.map(RawValue::to_owned));
        Ok(Self {
            job: result.id().0,
            state: state_of(outcome),
            value,
            error: result.error(),
            outcome,
        })
    }
}

pub(super) async fn result(
    invocation: &Invocation,
    target: Target,
    wait: Option<Duration>,
) -> Done {
    let client = invocation.client().await?;
    let handle = match target {
        Target::Handle(handle) => Ok(handle),
        Target::Id(job) => look_up(&client, job).await?.own.and_then(|own| own.handle).ok_or(job),
    };
    let (kind, view) = match handle {
        Ok(handle) => (handle.kind(), of_tracked(&client, handle, wait).await?),
        Err(job) => (PromiseKind::Job, await_untracked(&client, job, wait).await?),
    };
    let (what, code) = match view.outcome {
        Some(PromiseOutcome::Completed) => {
            let json = view.value.as_deref().map_or("null", RawValue::get);
            invocation.say(&json_shown(json, Style::of_stdout()), &view)?;
            return Ok(ExitCode::SUCCESS);
        }
        Some(PromiseOutcome::Failed) => ("failed", FAILED),
        Some(PromiseOutcome::Cancelled) => ("was cancelled", CANCELLED),
        Some(_) | None => ("has not finished yet", TIMED_OUT),
    };
    if invocation.json {
        invocation.say("", &view)?;
        return Ok(ExitCode::from(code));
    }
    // Standard output stays empty, so that a script never mistakes this message for a result.
    let error = view.error.map(|error| format!(": {error}")).unwrap_or_default();
    Err(Failed::input(format!("{kind} {} {what}{error}", view.job)).with_code(code))
}

async fn of_tracked(
    client: &Client,
    handle: Handle,
    wait: Option<Duration>,
) -> Result<ResultView, Failed> {
    let tracked = client.tracked(handle);
    let mut result = tracked.status().await.map_err(looked_up)?;
    // Only a success is final: a failed job may have been retried.
    if let Some(timeout) = wait
        && result.outcome() != Some(PromiseOutcome::Completed)
    {
        result = tracked.wait(timeout).await.map_err(looked_up)?;
    }
    ResultView::of(&result)
}

async fn await_untracked(
    client: &Client,
    job: JobId,
    wait: Option<Duration>,
) -> Result<ResultView, Failed> {
    let begun = Instant::now();
    loop {
        // In this order, so that one of the two reads shows a retry.
        let is_requested = wait.is_some() && is_retry_requested(client, job).await?;
        let mut view = of_untracked(client, job).await?;
        if is_requested && view.outcome != Some(PromiseOutcome::Completed) {
            view = ResultView { state: state_of(None), error: None, outcome: None, ..view };
        }
        let left = wait.unwrap_or_default().saturating_sub(begun.elapsed());
        if view.outcome.is_some() || left.is_zero() {
            return Ok(view);
        }
        tokio::time::sleep(left.min(POLL_EVERY)).await;
    }
}

async fn is_retry_requested(client: &Client, job: JobId) -> Result<bool, Failed> {
    let requests = client.pending_requests(&[job]).await?;
    Ok(requests.iter().any(|request| request.asked == Asked::Retry))
}

/// The job's state is its outcome. Only a job that has set a result or used a step has more.
async fn of_untracked(client: &Client, job: JobId) -> Result<ResultView, Failed> {
    // In this order, because a result is stored together with the job's completion.
    let (row, stored) = (client.load(job).await?, client.workflow(job).await?.result());
    let stored = stored.as_ref().map(ResultView::of).transpose()?;
    let Some(row) = row else { return stored.ok_or_else(|| unknown(job)) };
    let (outcome, value, error) = match row.state {
        JobState::Completed => {
            (Some(PromiseOutcome::Completed), stored.and_then(|stored| stored.value), None)
        }
        JobState::Failed => (Some(PromiseOutcome::Failed), None, row.last_error),
        JobState::Cancelled => (Some(PromiseOutcome::Cancelled), None, row.last_error),
        JobState::Available
        | JobState::Scheduled
        | JobState::Retryable
        | JobState::Running
        | JobState::WaitingExternal => (None, None, None),
    };
    Ok(ResultView { job: job.0, state: state_of(outcome), value, error, outcome })
}
