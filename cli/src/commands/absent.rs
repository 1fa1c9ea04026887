//! Says why an id is not that of a stored job.

use std::process::ExitCode;

use awa::{Client, JobId, PromiseKind};
use serde_json::json;

use super::actions::Answer;
use super::{Done, Invocation};
use crate::output::{Failed, NOT_FOUND};
use crate::suggest;

pub(super) fn no_such(job: JobId) -> String {
    format!("Job {job} was not found: it never existed, or was pruned or discarded.")
}

/// Like [`no_such`], for a command that has not checked whether the id is a batch's, or has a result left.
pub(super) async fn why_absent(client: &Client, job: JobId) -> String {
    let text = match client.workflow(job).await.map(|workflow| workflow.own) {
        Ok(None) => return no_such(job),
        Ok(Some(own)) if own.kind == PromiseKind::Batch => format!(
            "{job} is a batch, not a job. Use `awa batch show {job}`, `awa batch cancel {job}` or `awa retry {job}`."
        ),
        Ok(Some(_)) => {
            format!("Job {job} was pruned or discarded. `awa result {job}` still has its outcome.")
        }
        // The command may have changed other jobs, and must still report that.
        Err(error) => {
            eprintln!("awa: {}", Failed::other("could not check for a batch with this id", error));
            return no_such(job);
        }
    };
    suggest::in_text(&text)
}

pub(super) fn not_found(invocation: &Invocation, job: JobId) -> Done {
    let Answer { text, json, code, .. } = answer(invocation, job, no_such(job));
    invocation.say(&text, &json)?;
    Ok(ExitCode::from(code))
}

/// The answer of an action on one job, with the text of [`why_absent`].
pub(super) async fn not_a_job(invocation: &Invocation, client: &Client, job: JobId) -> Answer {
    answer(invocation, job, why_absent(client, job).await)
}

fn answer(invocation: &Invocation, job: JobId, why: String) -> Answer {
    let text = match invocation.list.as_slice() {
        [listed] => format!("{}: {why}", listed.name),
        _ => why,
    };
    Answer::of_each(vec![(text, NOT_FOUND)], json!({ "job": job.0, "found": false }))
}

/// Adds the most similar declared name to an error about an unknown queue. A role that may not list queues gets the error alone.
pub(super) async fn with_nearest_queue(
    failed: Failed,
    client: impl Future<Output = Result<Client, awa::Error>>,
) -> Failed {
    let Some(typed) = failed.unknown_queue() else { return failed };
    let queues = async { client.await?.queues().await }.await.unwrap_or_else(|error| {
        tracing::debug!(%error, "the queues could not be listed");
        Vec::new()
    });
    match crate::suggest::nearest(typed, queues.iter().map(|status| status.queue.as_str())) {
        Some(name) => failed.with(&format!("Did you mean {name:?}?")),
        None => failed,
    }
}
