//! What a retry does with a job's stored steps.

use awa::{Client, JobId, Promise, PromiseKind, PromiseOutcome, RetryFailedOutcome, Rewound};
use serde_json::Value;
use serde_json::value::RawValue;

use super::LISTED_MAX;
use crate::output::Failed;

/// Retries a job with all its steps.
pub(super) async fn keep(
    client: &Client,
    job: JobId,
    args: Option<&RawValue>,
) -> Result<RetryFailedOutcome, awa::Error> {
    // Read first, because the job may store more once it is retried.
    let stored = client.workflow(job).await;
    let done = match args {
        Some(args) => client.retry_with(job, args).await?,
        None => client.retry(job).await?,
    };
    match stored {
        _ if done.retried.is_empty() => {}
        Ok(stored) => warn_of_replay(job, &stored.steps, args.is_some()),
        Err(error) => eprintln!("awa: {}", Failed::other("could not check stored steps", error)),
    }
    Ok(done)
}

/// Retries a job from a step, or from the start.
pub(super) async fn rewind(
    client: &Client,
    job: JobId,
    step: Option<&str>,
    args: Option<&RawValue>,
    is_downstream: bool,
) -> Result<Rewound, awa::Error> {
    let mut rewind =
        step.map_or_else(|| client.retry_fresh(job), |step| client.retry_from_step(job, step));
    if let Some(args) = args {
        rewind = rewind.args(args);
    }
    if is_downstream { rewind.downstream().await } else { rewind.await }
}

/// Adds what a rewind has forgotten and abandoned to the report of its retry.
pub(super) fn report(
    Rewound { forgotten, abandoned, .. }: &Rewound,
    text: &mut String,
    json: &mut Value,
) {
    if !forgotten.is_empty() {
        *text += &format!(" Forgot {}.", listed(forgotten.iter()));
    }
    let abandoned: Vec<_> = abandoned.iter().map(|job| job.0).collect();
    if !abandoned.is_empty() {
        *text += &format!(" Abandoned, but not cancelled: {}.", listed(abandoned.iter()));
    }
    json["forgotten"] = forgotten.clone().into();
    json["abandoned"] = abandoned.into();
}

/// Warns if the job will replay a failure, or values that were computed from its old args.
fn warn_of_replay(job: JobId, stored: &[Promise], has_new_args: bool) {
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

fn listed(names: impl Iterator<Item = impl std::fmt::Debug>) -> String {
    let mut names: Vec<_> = names.map(|name| format!("{name:?}")).collect();
    names.dedup();
    if names.len() > LISTED_MAX {
        let more = names.split_off(LISTED_MAX).len();
        names.push(format!("and {more} more"));
    }
    names.join(", ")
}
