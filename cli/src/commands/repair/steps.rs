//! What a retry does with a job's stored steps.

use awa::{Client, JobId, Promise, PromiseKind, PromiseOutcome};
use serde_json::value::RawValue;

use super::retried;
use crate::commands::{Done, Place};

/// The most names that a message lists.
const LISTED_MAX: usize = 10;

/// Retries a job from a step, or from the start.
pub(super) async fn rewind(
    place: &Place,
    client: &Client,
    job: JobId,
    step: Option<&str>,
    args: Option<&RawValue>,
) -> Done {
    let mut rewind =
        step.map_or_else(|| client.retry_fresh(job), |step| client.retry_from_step(job, step));
    if let Some(args) = args {
        rewind = rewind.args(args);
    }
    let done = rewind.await?;
    let (mut text, mut json, code) = retried(client, job, &done.retry).await?;
    if !done.forgotten.is_empty() {
        text = format!("{text} Forgot {}.", listed(done.forgotten.iter().map(String::as_str)));
    }
    json["forgotten"] = done.forgotten.into();
    place.say(&text, &json)?;
    Ok(code)
}

/// Warns if the job will replay a failure, or values that were computed from its old args.
pub(super) fn warn_of_replay(job: JobId, stored: &[Promise], has_new_args: bool) {
    let steps = |outcome| {
        let ended =
            move |step: &&Promise| step.kind == PromiseKind::Step && step.outcome == Some(outcome);
        listed(stored.iter().filter(ended).map(|step| step.name.as_str()))
    };
    let (failed, completed) = (steps(PromiseOutcome::Failed), steps(PromiseOutcome::Completed));
    if !failed.is_empty() {
        eprintln!(
            "awa: job {job} will replay the stored failure of {failed}. To run a step again, retry with --from-step NAME."
        );
    }
    if has_new_args && !completed.is_empty() {
        eprintln!(
            "awa: job {job} keeps the stored values of {completed}, which used its old args. To run steps again, retry with \
             --from-step NAME or --fresh."
        );
    }
}

fn listed<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let mut names: Vec<_> = names.map(|name| format!("{name:?}")).collect();
    names.dedup();
    if names.len() > LISTED_MAX {
        let more = names.split_off(LISTED_MAX).len();
        names.push(format!("and {more} more"));
    }
    names.join(", ")
}
