//! Asks whether a job with a unique key may start.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::admission::{Admission, admit_keyed, starts_with_successor};
use awa_driver::core::ask::{LocateJob, ReadJournal};
use awa_driver::core::attempt::{Deferral, Denial};
use awa_driver::core::ops::{KeyedStart, StartKeyed};
use awa_driver::core::spare::{EnqueueStandIn, is_stand_in_due};
use awa_driver::core::{Kind, Location, NewJob, Refusal, Until};
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::job::held::HeldJob;
use crate::payload::{Payload, Turn};

/// Milliseconds to wait for producers that enqueue the same key. Then the job is put off.
const WAIT_MS: u32 = 250;
/// Milliseconds that the first try waits.
const FIRST_WAIT_MS: u32 = 10;

/// Takes the turn of the job's unique key.
///
/// # Errors
/// A producer of the key is open, or another job with the key runs or has replaced this job.
pub(super) async fn take(
    client: &Client,
    job: &HeldJob,
    payload: &Payload<'_>,
    turn: Turn,
) -> Result<(), Denial> {
    let asked = Instant::now();
    let started = start(client, job, payload, turn).await;
    match &started {
        Ok(Ok(_)) => {}
        Ok(Err(refusal)) => {
            tracing::debug!(job = job.receipt.job.0, %refusal, "a producer has the job's unique key");
        }
        Err(error) => client.log_failed("checking whether a job may run", error),
    }
    let (took, beat_every) = (asked.elapsed().into(), client.heartbeats().beat_every);
    let deferrals =
        |why: &str| payload.deferrals(Deferral::from_stored(why), job.receipt.run_lease);
    match admit_keyed(started.ok(), took, beat_every, deferrals) {
        Admission::Run => Ok(()),
        Admission::Replaced { by: None } => {
            // Usual for a job that waited long for its next attempt.
            tracing::warn!(
                job = job.receipt.job.0,
                "cancelling a job whose unique key is no longer stored, presumably because a newer job replaced it and finished; use `awa retry` to run it anyway"
            );
            Err(Denial::Replaced(None))
        }
        Admission::Replaced { by } => Err(Denial::Replaced(by)),
        Admission::OutOfTurn { times } => Err(Denial::OutOfTurn(times)),
        Admission::AwaitsProducers { times } => Err(Denial::AwaitsProducers(times)),
    }
}

/// Waits for the key's producers. If the job has already been deferred for them too often, starts it with a successor.
async fn start(
    client: &Client,
    job: &HeldJob,
    payload: &Payload<'_>,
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
    // Cancelling a job that has begun its steps would leave their effects half done.
    if let Ok(KeyedStart::Replaced { .. }) = started
        && has_steps(client, job).await?
    {
        return client
            .run(StartKeyed::new(key, Until::InTurn, job.receipt, WAIT_MS).in_claim(claim))
            .await;
    }
    if started.is_ok() {
        return Ok(started);
    }
    let waits = payload.deferrals(Deferral::AwaitsProducers, job.receipt.run_lease);
    if !starts_with_successor(until, waits, payload.predecessors()) {
        return Ok(started);
    }
    let Ok(Some(Location::Running(at))) = client.run(LocateJob { job: job.receipt.job }).await?
    else {
        return Ok(started);
    };
    let successor = NewJob {
        lane: at.lane,
        kind: Kind::existing(&job.kind)?,
        args: job.args.clone(),
        max_attempts: job.max_attempts,
        payload: Some(payload.successor()),
    };
    let started = client
        .run(start(FIRST_WAIT_MS).with_successor(successor.clone()).tracking(payload.is_tracked()))
        .await?;
    if let Ok(KeyedStart::Run { successor: Some(successor) }) = started {
        tracing::info!(
            job = job.receipt.job.0,
            successor = successor.0,
            "started a job while producers of its unique key have open transactions; its successor will see their changes"
        );
        client.wake(vec![at.lane]);
    }
    if started.is_err() && is_stand_in_due(until, job.receipt.run_lease) {
        let stand_in = EnqueueStandIn {
            key,
            spare: job.receipt.job,
            copy: successor,
            is_tracked: payload.is_tracked(),
            wait_ms: WAIT_MS,
        };
        enqueue_stand_in(client, stand_in).await?;
    }
    Ok(started)
}

async fn enqueue_stand_in(client: &Client, stand_in: EnqueueStandIn) -> Result<(), Error> {
    let job = stand_in.spare.0;
    let lane = stand_in.copy.lane;
    match client.run(stand_in).await? {
        Ok(Some(copy)) => {
            tracing::info!(
                job,
                copy = copy.0,
                "a spare job is waiting for an open transaction; enqueued a copy that will see the committed changes"
            );
            client.wake(vec![lane]);
        }
        Ok(None) => {}
        Err(refusal) => tracing::debug!(job, %refusal, "a producer has the job's unique key"),
    }
    Ok(())
}

/// Whether an earlier attempt has used a step, a signal or a wait.
pub(super) async fn has_steps(client: &Client, job: &HeldJob) -> Result<bool, Error> {
    if job.receipt.run_lease.0 <= 1 {
        return Ok(false);
    }
    let (_, journal) = client.run_settled(ReadJournal { job: job.receipt.job, name: None }).await?;
    Ok(journal.iter().any(|entry| !entry.name.is_empty()))
}
