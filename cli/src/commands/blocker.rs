//! Names the job that keeps a slot from being pruned.

use awa::engine::ops::PruneOutcome;
use awa::engine::{Gate, Slot};
use awa::{Client, Error, JobId, JobRow, JobState};
use serde_json::{Value, json};

use super::shown;
use crate::output::Failed;
use crate::suggest;

/// Describes the outcome of a prune. If a job is in the way, adds its `job` and `queue` to `fields`.
pub(super) async fn describe(
    client: &Client,
    outcome: &PruneOutcome,
    fields: &mut Value,
) -> String {
    let PruneOutcome::SkippedActive { slot, reason, witness } = *outcome else {
        return suggest::in_text(&outcome.to_string());
    };
    let described = match find(client, reason, witness).await {
        Ok(Some(row)) => {
            (fields["job"], fields["queue"]) = (json!(row.job.0), json!(row.queue));
            blocked_by(client, slot, &row).await
        }
        Ok(None) if matches!(reason, Gate::OpenClaims(_)) => Ok(suggest::in_text(&format!(
            "{slot} is in use by running jobs, which `awa list --state running` lists with their queues"
        ))),
        // The job has moved on.
        Ok(None) => Ok(outcome.to_string()),
        Err(error) => Err(error),
    };
    described.unwrap_or_else(|error| {
        eprintln!("awa: {}", Failed::other("could not find the job that blocks the prune", error));
        outcome.to_string()
    })
}

async fn find(client: &Client, gate: Gate, witness: i64) -> Result<Option<JobRow>, Error> {
    let (slot, is_running) = match gate {
        Gate::ActiveLeases(_) | Gate::HeldLeases(_) => return client.load(JobId(witness)).await,
        Gate::OpenClaims(_) | Gate::PinnedHorizon => return Ok(None),
        Gate::PendingReady(slot) => (slot, false),
        Gate::OpenReceipts(slot) => (slot, true),
    };
    let pins = client.ring_outlook().await?.pins;
    match pins.iter().find(|pin| (pin.slot, pin.is_running) == (slot, is_running)) {
        Some(pin) => client.load(pin.job).await,
        None => Ok(None),
    }
}

async fn blocked_by(client: &Client, slot: Slot, row: &JobRow) -> Result<String, Error> {
    let JobRow { job, queue, state, .. } = row;
    if state.is_terminal() {
        // It has finished since the prune looked.
        return Ok(format!(
            "{slot} is in use: workers are running its jobs in queue {}",
            shown(queue)
        ));
    }
    let text = format!("{slot} is in use: job {job} in queue {} is {state}", shown(queue));
    if *state != JobState::Available {
        return Ok(text);
    }
    let is_paused = client.pauses().await?.iter().any(|pause| pause.covers(queue));
    let paused = if is_paused { ", and the queue is paused" } else { "" };
    Ok(format!("{text}{paused}. A prune moves waiting jobs only if the ring is full"))
}
