//! `awa track` and `awa batch create`: enqueue all jobs of the input, or none.

use std::process::ExitCode;

use awa::tokio_postgres::Transaction;
use awa::{Client, Handle, Job, Tracked};
use indicatif::ProgressBar;
use serde_json::json;

use super::looked_up;
use super::target::Target;
use crate::commands::enqueue::{self, Chunk, Keys, Source};
use crate::commands::{Done, Invocation};
use crate::input::{JobLine, read_jobs};
use crate::options::workflows::Jobs;
use crate::output::Failed;
use crate::progress::Unit;

pub(super) async fn track(invocation: &Invocation, options: &Jobs, after: &[String]) -> Done {
    let targets = after.iter().map(|text| Target::parse(text)).collect::<Result<Vec<_>, _>>()?;
    let (source, chunk) = read(invocation, options)?;
    let (client, mut parents) = (invocation.client().await?, Vec::new());
    for target in targets {
        parents.push(target.parent(&client).await?);
    }
    let bar = invocation.progress.bar("Enqueuing", Some(chunk.jobs.len() as u64), Unit::Jobs);
    let largest = chunk.largest;
    let store = async |transaction: &Transaction<'_>| {
        store(transaction, &client, &source, &bar, chunk, &parents).await
    };
    let tracked = enqueue::in_transaction(invocation, largest, store).await?;
    bar.finish_and_clear();
    client.flush_notifications().await;
    let handles: Vec<_> = tracked.iter().map(|job| job.handle().to_string()).collect();
    let ids: Vec<_> = tracked.iter().map(|job| job.id().0).collect();
    invocation.say(&handles.join("\n"), &json!({ "jobs": ids, "handles": handles }))?;
    Ok(ExitCode::SUCCESS)
}

async fn store(
    transaction: &Transaction<'_>,
    client: &Client,
    source: &Source,
    bar: &ProgressBar,
    Chunk { jobs, places, keys, .. }: Chunk,
    parents: &[Handle],
) -> Result<Vec<Tracked>, Failed> {
    let mut all_keys = Keys::new();
    all_keys.add(&keys).map_err(|error| Failed::other("spool unique keys", error))?;
    all_keys.lock(client, transaction).await?;
    let mut tracked = Vec::new();
    for (job, line) in jobs.into_iter().zip(&places) {
        let job = client.track(job.after(parents)).tx(transaction).await;
        tracked.push(job.map_err(|error| match error.as_user_error() {
            Some(awa::UserError::UnknownHandle { .. }) => looked_up(error),
            Some(_) => source.at(line.line, &error.to_string()),
            None => error.into(),
        })?);
        bar.inc(1);
    }
    Ok(tracked)
}

pub(super) async fn batch(
    invocation: &Invocation,
    options: &Jobs,
    then: Option<&str>,
    on_success: Option<&str>,
) -> Done {
    let job = |flag, text: Option<&str>| {
        text.map(|text| job_of(flag, text, &options.input.queue)).transpose()
    };
    let (then, on_success) = (job("--then", then)?, job("--on-success", on_success)?);
    let (source, Chunk { jobs, places, .. }) = read(invocation, options)?;
    let client = invocation.client().await?;
    let mut batch = client.batch(jobs);
    if let Some(follow_up) = then {
        batch = batch.then(follow_up);
    } else if let Some(follow_up) = on_success {
        batch = batch.on_success(follow_up);
    }
    let batch = batch.await.map_err(|error| source.failed(&places, error))?;
    client.flush_notifications().await;
    let handle = batch.handle().to_string();
    let follow_up = batch.follow_up().map(|job| job.handle().to_string());
    let value = json!({
        "id": batch.handle().id().0,
        "handle": handle,
        "follow_up": follow_up,
        "members": places.len(),
    });
    invocation.say(&format!("{handle}\n{}", follow_up.unwrap_or_default()), &value)?;
    Ok(ExitCode::SUCCESS)
}

/// Reads the jobs and attaches their failure hook.
fn read(invocation: &Invocation, options: &Jobs) -> Result<(Source, Chunk), Failed> {
    let hook = options.on_failure.as_deref();
    let hook_bytes = hook.map_or(0, str::len);
    let hook = hook.map(|text| job_of("--on-failure", text, &options.input.queue)).transpose()?;
    let (source, mut chunk) = Source::read(invocation, &options.input, hook_bytes)?;
    if let Some(hook) = hook {
        let attach = if options.on_cancel { Job::on_failure_or_cancel } else { Job::on_failure };
        chunk.jobs = chunk.jobs.into_iter().map(|job| attach(job, hook.clone())).collect();
    }
    Ok((source, chunk))
}

/// The job that a flag describes.
pub(crate) fn job_of(flag: &str, text: &str, queue: &str) -> Result<Job, Failed> {
    let lines =
        read_jobs(text.as_bytes()).map_err(|why| Failed::input(format!("{flag}: {why}")))?;
    match <[JobLine; 1]>::try_from(lines) {
        Ok([line]) => line.into_job(queue),
        Err(_) => Err(Failed::input(format!("{flag}: expected one job"))),
    }
}
