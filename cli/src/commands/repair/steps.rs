//! What a retry does with a job's stored steps.

use awa::{
    Client, JobId, Promise, PromiseKind, PromiseOutcome, RetryFailedOutcome, Rewound, StoredFailure,
};
use serde_json::Value;
use serde_json::value::RawValue;

use super::LISTED_MAX;
use crate::options::Retry;
use crate::output::Failed;

/// Retries a job with all its steps.
pub(super) async fn keep(
    client: &Client,
    job: JobId,
    args: Option<&RawValue>,
) -> Result<RetryFailedOutcome, awa::Error> {
    let Some(args) = args else { return client.retry(job).await };
    // Read first, because the job may store more once it is retried.
    let stored = client.workflow(job).await;
    let done = client.retry_with(job, args).await?;
    match stored {
        _ if done.retried.is_empty() => {}
        Ok(stored) => warn_of_old_values(job, &stored.steps),
        Err(error) => eprintln!("awa: {}", Failed::other("could not check stored steps", error)),
    }
    Ok(done)
}

/// Retries a job without what the options make it forget.
pub(super) async fn rewind(
    client: &Client,
    job: JobId,
    options: &Retry,
    args: Option<&RawValue>,
) -> Result<Rewound, awa::Error> {
    let mut rewind = match &options.from_step {
        Some(step) => client.retry_from_step(job, step),
        None if options.fresh => client.retry_fresh(job),
        None if options.forget_failures => client.retry_forgetting_failures(job),
        None => client.retry_forgetting(job, &options.forget_failure),
    };
    if let Some(args) = args {
        rewind = rewind.args(args);
    }
    if options.downstream { rewind.downstream().await } else { rewind.await }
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

/// A warning for each job that will replay a failure.
pub(super) fn replays(failures: &[StoredFailure]) -> impl Iterator<Item = String> {
    failures.chunk_by(|a, b| a.job == b.job).map(|of_job| {
        let (job, failed) = (of_job[0].job, listed(of_job.iter().map(|failure| &failure.step)));
        format!(
            "job {job} will replay the stored failure of {failed}. If it fails again and has not compensated, run \
             `awa retry {job} --forget-failures`."
        )
    })
}

/// Warns if the job will replay values that were computed from its old args.
fn warn_of_old_values(job: JobId, stored: &[Promise]) {
    let has_value = |step: &&Promise| {
        step.kind == PromiseKind::Step && step.outcome == Some(PromiseOutcome::Completed)
    };
    let completed = listed(stored.iter().filter(has_value).map(|step| step.name.as_str()));
    if !completed.is_empty() {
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
