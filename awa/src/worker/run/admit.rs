//! Checks a job's expiry, parents and unique key before it starts, extends its claim to a long deadline, and isolates a suspect.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::attempt::Denial;
use awa_driver::core::death::SUSPECT_SNOOZE;
use awa_driver::core::ops::ExtendAttempt;
use awa_driver::core::promise::{Promise, blocking_parent};
use awa_driver::core::{Instant, JobId, Span};

use crate::attempt::WorkerContext;
use crate::client::Client;
use crate::job::held::HeldJob;
use crate::payload::Payload;
use crate::worker::deadlines::Deadlines;
use crate::worker::suspects::{self, Isolation};
use crate::worker::turns;
use crate::workflow::relations::parents;

/// For a job whose parents or key could not be checked.
const ASK_AGAIN: Denial = Denial::Later(Span::from_secs(5));

pub(super) fn is_needed(job: &HeldJob, payload: &Payload<'_>, deadlines: &Deadlines) -> bool {
    passed_expiry(job, payload).is_some()
        || payload.is_dependent()
        || payload.turn().is_some()
        || payload.is_suspect()
        || deadlines.extension(&job.kind, payload).is_some()
}

/// Returns a suspect's isolation, or why the job may not start.
pub(super) async fn admit(
    worker: &WorkerContext,
    job: &HeldJob,
    payload: &Payload<'_>,
    deadlines: &Deadlines,
) -> Result<Option<Box<Isolation>>, Denial> {
    let client = &worker.client;
    if let Some(at) = passed_expiry(job, payload) {
        match turns::has_steps(client, job).await {
            Ok(true) => {}
            Ok(false) => return Err(Denial::Expired(at)),
            Err(error) => {
                client.log_failed("reading the steps of an expired job", &error);
                return Err(ASK_AGAIN);
            }
        }
    }
    if payload.is_dependent() {
        let denial = parents_deny(client, job.receipt.job).await.unwrap_or_else(|error| {
            client.log_failed("reading a job's parents", &error);
            Some(ASK_AGAIN)
        });
        denial.map_or(Ok(()), Err)?;
    }
    if let Some(span) = deadlines.extension(&job.kind, payload) {
        let is_extended = extend(client, job, span).await.unwrap_or_else(|error| {
            client.log_failed("extending an attempt to its job's deadline", &error);
            false
        });
        if !is_extended {
            return Err(ASK_AGAIN);
        }
    }
    if let Some(turn) = payload.turn() {
        turns::take(client, job, payload, turn).await?;
    }
    if !payload.is_suspect() {
        return Ok(None);
    }
    let isolation = suspects::isolate(client, worker.id(), job, deadlines.usual).await;
    Ok(Some(Box::new(isolation.ok_or(Denial::Later(SUSPECT_SNOOZE))?)))
}

/// The job's expiry, if that preceded its claim. Work that has left a checkpoint or a step has begun, and must be finished.
fn passed_expiry(job: &HeldJob, payload: &Payload<'_>) -> Option<Instant> {
    let at = payload.expires_at(job.created_at)?;
    (at <= job.claimed_at && !payload.has_checkpoint()).then_some(at)
}

/// Returns whether the attempt is still open.
async fn extend(client: &Client, job: &HeldJob, span: Duration) -> Result<bool, Error> {
    client.run_settled(ExtendAttempt::new(job.attempt_id(), span)?).await
}

/// A dependent job can be claimed before its parents succeed, because an operator can promote it.
async fn parents_deny(client: &Client, job: JobId) -> Result<Option<Denial>, Error> {
    let parents = parents(client, job).await?;
    let Some(&Promise { job: parent, kind, outcome, .. }) = blocking_parent(&parents) else {
        return Ok(None);
    };
    Ok(Some(match outcome {
        Some(outcome) => Denial::ParentEnded(kind, parent, outcome),
        None => Denial::ParentPending(parent),
    }))
}
