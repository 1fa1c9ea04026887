//! `awa result`, `awa signal`, `awa send`, `awa tree`, `awa workflows` and `awa batch`.

mod list;
mod members;
mod result;
mod send;
mod signal;
mod target;
pub(super) mod track;
mod tree;

use std::process::ExitCode;
use std::time::Duration;

use awa::tokio_postgres::error::SqlState;
use awa::{JobId, PromiseOutcome, UserError};
use serde::Serialize;
use serde_json::json;

use super::show::{ProgressView, progress_text, state_of};
use super::{Done, Invocation};
use crate::options::workflows::{Batch, Workflows};
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::suggest;
use crate::wording::counted;
use members::Members;
use signal::{Recipient, signal};
use target::Target;

/// A wait ended before the event that it was for.
const TIMED_OUT: u8 = 5;

pub(super) async fn run(invocation: &Invocation, command: Workflows) -> Done {
    match command {
        Workflows::Track { jobs, after } => track::track(invocation, &jobs, &after).await,
        Workflows::Result { handle, wait } => {
            result::result(invocation, Target::parse(&handle)?, wait).await
        }
        Workflows::Signal { token, value, address, job, name, encoding } => {
            // Without a token, the first argument is the value.
            let (to, value) = match (address, job) {
                (Some(address), _) => (Recipient::Address(address), token.unwrap_or(value)),
                (None, Some(job)) => {
                    (Recipient::Job { job: JobId(job), name }, token.unwrap_or(value))
                }
                (None, None) => (Recipient::Token(token.unwrap_or_default()), value),
            };
            signal(invocation, to, value, encoding).await
        }
        Workflows::Send(message) => send::send(invocation, message).await,
        Workflows::Tree { job } => tree::tree(invocation, JobId(job)).await,
        Workflows::List { state, limit, after } => {
            list::list(invocation, state, after, limit).await
        }
        Workflows::Batch { action: Batch::Create { jobs, then, on_success } } => {
            track::batch(invocation, &jobs, then.as_deref(), on_success.as_deref()).await
        }
        Workflows::Batch { action: Batch::Show { handle, members, after } } => {
            show_batch(invocation, Target::parse(&handle)?, members, after.map(JobId)).await
        }
        Workflows::Batch { action: Batch::Cancel { handle, grace_s } } => {
            cancel_batch(invocation, Target::parse(&handle)?, Duration::from_secs(grace_s)).await
        }
    }
}

/// Reports an unknown handle with the exit code of an unknown job.
fn looked_up(error: awa::Error) -> Failed {
    let is_unknown = matches!(error.as_user_error(), Some(UserError::UnknownHandle { .. }));
    if is_unknown { Failed::from(error).with_code(NOT_FOUND) } else { error.into() }
}

async fn show_batch(
    invocation: &Invocation,
    target: Target,
    limit: Option<i64>,
    after: Option<JobId>,
) -> Done {
    #[derive(Serialize)]
    struct BatchView {
        state: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<String>,
        #[serde(flatten)]
        progress: ProgressView,
    }
    let client = invocation.client().await?;
    let handle = target.batch(&client).await?;
    let batch = client.tracked_batch(handle);
    let status = batch.status().await.map_err(looked_up)?;
    let (id, state) = (handle.id(), state_of(status.outcome()));
    let progress = batch.progress().await?;
    let counts = progress_text(progress);
    let mut text = match status.outcome() {
        // A batch keeps its outcome until the retried members have finished.
        Some(PromiseOutcome::Failed) if progress.failed + progress.cancelled == 0 => {
            format!("Batch {id} failed, and its members were retried. {counts}.")
        }
        Some(PromiseOutcome::Failed) => suggest::in_text(&format!(
            "Batch {id} failed. {counts}. To retry it, run `awa retry {id}`."
        )),
        _ => format!("Batch {id} is {state}. {counts}."),
    };
    if status.outcome().is_some() {
        let retried = match client.workflow(id).await {
            // A producer may read a batch's counts and results, but not its workflow.
            Err(error) if error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => 0,
            workflow => workflow?.retried_members(),
        };
        if retried > 0 {
            text += &format!(" Being retried: {}.", counted(retried as u64, "member"));
        }
    }
    let progress = ProgressView::of(handle, progress);
    let view = BatchView { state, error: status.error(), progress };
    match limit.map(|limit| Members { batch: &batch, after, limit }) {
        Some(members) if invocation.json => members.print_json(&view).await?,
        Some(members) => members.print_text(&client, &text).await?,
        None => invocation.say(&text, &view)?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn cancel_batch(invocation: &Invocation, target: Target, grace: Duration) -> Done {
    let client = invocation.client().await?;
    let handle = target.batch(&client).await?;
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
    invocation.say(&text, &json!({ "id": id.0, "cancelled": is_cancelled, "members": members }))?;
    Ok(ExitCode::from(code))
}
