//! What a retry does with a job's stored steps.

use std::process::ExitCode;

use awa::{
    Client, Effect, JobId, Promise, PromiseKind, PromiseOutcome, RetryFailedOutcome, Rewind,
    Rewound,
};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::LISTED_MAX;
use crate::commands::{Done, Place, actions};
use crate::options::Retry;
use crate::output::Failed;
use crate::wording::counted;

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
pub(super) fn rewind<'a>(
    client: &'a Client,
    job: JobId,
    options: &'a Retry,
    args: Option<&RawValue>,
) -> Rewind<'a> {
    let mut rewind = match &options.from_step {
        Some(step) => client.retry_from_step(job, step),
        None if options.fresh => client.retry_fresh(job),
        None if options.forget_failures => client.retry_forgetting_failures(job),
        None => client.retry_forgetting(job, &options.forget_failure),
    };
    if let Some(args) = args {
        rewind = rewind.args(args);
    }
    if options.downstream { rewind.downstream() } else { rewind }
}

/// Adds what a rewind has forgotten and abandoned to the report of its retry.
pub(super) fn report(
    Rewound { forgotten, abandoned, .. }: &Rewound,
    [forgot, abandons]: [&str; 2],
    text: &mut String,
    json: &mut Value,
) {
    if !forgotten.is_empty() {
        *text += &format!(" {forgot} {}.", listed(forgotten.iter()));
    }
    let abandoned: Vec<_> = abandoned.iter().map(|job| job.0).collect();
    if !abandoned.is_empty() {
        *text += &format!(" {abandons}: {}.", listed(abandoned.iter()));
    }
    json["forgotten"] = forgotten.clone().into();
    json["abandoned"] = abandoned.into();
}

/// Prints what a rewind would repeat.
pub(super) async fn plan(
    place: &Place,
    client: &Client,
    job: JobId,
    options: &Retry,
    args: Option<&RawValue>,
) -> Done {
    let plan = rewind(client, job, options, args).plan().await?;
    let jobs = Vec::from_iter(plan.retry.retried.iter().map(|job| job.0));
    let mut text = format!("Would retry {}.", counted(jobs.len() as i64, "job"));
    let mut value = json!({ "matched": plan.retry.matched, "jobs": jobs, "dry_run": true });
    report(
        &plan,
        ["Would forget, and so repeat,", "Would abandon, but not cancel"],
        &mut text,
        &mut value,
    );
    text +=
        &actions::lines(&client.preview_rewind(&plan).await?, |effect| effect != Effect::Changed);
    place.say(&text, &value)?;
    Ok(ExitCode::SUCCESS)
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
