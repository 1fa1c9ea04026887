//! Asks whether a job with a unique key may start.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::admission::{Admission, admit_keyed, starts_with_successor};
use awa_driver::core::ask::LocateJob;
use awa_driver::core::ops::{AWAITS_PRODUCERS, Finished, KeyedStart, StartKeyed};
use awa_driver::core::{ClaimedJob, JobId, Kind, Location, NewJob, Refusal};
use serde_json::value::{RawValue, to_raw_value};
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::job::held::HeldJob;
use crate::job::turn::{REPLACED, Turn};
use crate::worker::run::put_off_before;

/// Milliseconds to wait for producers that enqueue the same key. Then the job is put off.
const WAIT_MS: u32 = 250;
/// Milliseconds that the first try waits.
const FIRST_WAIT_MS: u32 = 10;

/// The payload members that a producer sets. The rest describes attempts, and is not copied to a successor.
const ENQUEUED_WITH: [&str; 6] =
    ["barrier", "deadline_us", "metadata", "tags", "traceparent", "turn"];

/// The payload member that counts the jobs before this one in a chain of successors.
const PREDECESSORS: &str = "predecessors";

/// The end of an attempt that must not run: a producer of its unique key is open, or another job with the key runs or has replaced
/// this one. `None`: the handler may run.
pub(super) async fn refused(client: &Client, job: &HeldJob, turn: Turn) -> Option<Finished> {
    let asked = Instant::now();
    let started = start(client, job, turn).await;
    match &started {
        Ok(Ok(_)) => {}
        Ok(Err(refusal)) => {
            tracing::debug!(job = job.receipt.job.0, %refusal, "a producer has the job's unique key");
        }
        Err(error) => client.log_failed("asking whether a job may run", error),
    }
    let (took, beat_every) = (asked.elapsed().into(), client.heartbeats().beat_every);
    let deferrals = |reason: &str| put_off_before(job, |why| why == reason);
    match admit_keyed(started.ok(), took, beat_every, deferrals) {
        Admission::Run => None,
        Admission::Replaced { by } => {
            Some(Finished::cancelled(job, replaced_by(job, by).as_bytes()))
        }
        Admission::OutOfTurn { times } => Some(Finished::out_of_turn(job, times)),
        Admission::AwaitsProducers { times } => Some(Finished::awaits_producers(job, times)),
    }
}

/// Waits for the key's producers. If the job has already been deferred for them too often, starts it with a successor.
async fn start(
    client: &Client,
    job: &HeldJob,
    Turn { key, until }: Turn,
) -> Result<Result<KeyedStart, Refusal>, Error> {
    let claim = job.attempt_id().claim();
    let start = |wait_ms| StartKeyed::new(key, until, job.receipt, wait_ms).in_claim(claim);
    let mut started = client.run(start(FIRST_WAIT_MS)).await?;
    if started.is_err()
        && let Ok(_permit) =
            timeout(Duration::from_millis(WAIT_MS.into()), client.process().long_waits.acquire())
                .await
    {
        started = client.run(start(WAIT_MS)).await?;
    }
    if started.is_ok() {
        return Ok(started);
    }
    let waits = put_off_before(job, |why| why == AWAITS_PRODUCERS);
    let payload = job.payload.as_deref().and_then(successor_payload);
    let Some((_, payload)) =
        payload.filter(|(before, _)| starts_with_successor(until, waits, *before))
    else {
        return Ok(started);
    };
    let Ok(Some(Location::Running(at))) = client.run(LocateJob { job: job.receipt.job }).await?
    else {
        return Ok(started);
    };
    let successor = NewJob {
        lane: at.lane,
        kind: Kind::existing(&job.kind)?,
        args: job.args.clone(),
        max_attempts: job.max_attempts,
        payload: Some(payload),
    };
    let started = client.run(start(FIRST_WAIT_MS).with_successor(successor)).await?;
    if let Ok(KeyedStart::Run { successor: Some(successor) }) = started {
        tracing::info!(
            job = job.receipt.job.0,
            successor = successor.0,
            "started a job while producers of its unique key are open; its successor will see their changes"
        );
        client.wake(vec![at.lane]);
    }
    Ok(started)
}

/// Returns how many predecessors a job has, and its successor's payload. The payload is a JSON object, because [`Turn::of`] has read it.
fn successor_payload(payload: &str) -> Option<(u32, String)> {
    let mut members: BTreeMap<String, Box<RawValue>> = serde_json::from_str(payload).ok()?;
    let before: u32 = members.get(PREDECESSORS).and_then(|n| n.get().parse().ok()).unwrap_or(0);
    members.retain(|name, _| ENQUEUED_WITH.contains(&name.as_str()));
    members.insert(PREDECESSORS.to_owned(), to_raw_value(&before.saturating_add(1)).ok()?);
    Some((before, serde_json::to_string(&members).ok()?))
}

fn replaced_by(job: &ClaimedJob, newest: Option<JobId>) -> String {
    if let Some(newest) = newest {
        return format!("{REPLACED}: job {newest}");
    }
    // Usual for a job that waited long for its next attempt.
    tracing::warn!(
        job = job.receipt.job.0,
        "a job is cancelled, because its unique key is forgotten: a newer job must have had it, and ended; `awa retry` runs this one"
    );
    format!("{REPLACED}, which has ended")
}
