//! Workflows that stay failed, although the jobs that they waited for have been retried.

use std::collections::BTreeSet;

use awa_driver::Error;
use awa_driver::core::JobId;
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::words::{Command, counted};
use crate::admin::{Effect, Selection};
use crate::client::Client;

/// The most jobs that a command names.
const NAMED_MAX: usize = 20;

/// A failed workflow whose awaited jobs are no longer failed.
#[derive(Deserialize)]
pub(super) struct Waiter {
    job: i64,
}

/// Reports the waiters that can be retried, except those whose own parents have continued and may have compensated.
pub(super) async fn stranded(
    client: &Client,
    waiters: &[Waiter],
) -> Result<Option<Finding>, Error> {
    if waiters.is_empty() {
        return Ok(None);
    }
    let mut retried = BTreeSet::new();
    let mut unawaited = BTreeSet::new();
    let waiters = Selection::ids(waiters.iter().map(|waiter| JobId(waiter.job)));
    let retry = client.jobs(waiters).retry().only_selected().on_note(|note| match note.effect {
        Effect::Changed => _ = retried.insert(note.job),
        Effect::RunsUnawaited => _ = unawaited.insert(note.job),
        _ => {}
    });
    retry.plan().await?;
    let jobs = Vec::from_iter(retried.difference(&unawaited).map(JobId::to_string));
    if jobs.is_empty() {
        return Ok(None);
    }

    let mut sentence = format!(
        "A retry has left at least {} stranded: only the awaited jobs were retried. Retry the workflows too, or discard them if they should not continue.",
        counted(jobs.len() as i64, "failed workflow")
    );
    if jobs.len() > NAMED_MAX {
        sentence += &format!(" The command retries {NAMED_MAX} of them.");
    }
    let schema = client.sql().schema();
    let ids = jobs[..jobs.len().min(NAMED_MAX)].join(" ");
    // That may be intended, so it must not change the doctor's exit code.
    let found = Finding::new(Problem::WorkflowsStranded, Severity::Note, schema.as_str(), sentence);
    Ok(Some(found.mended_by(Command::new(schema, &format!("retry {ids}")))))
}
