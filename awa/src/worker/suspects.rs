//! Runs jobs that may have killed a worker one at a time, so that the next death has one culprit.
//! `awa_core::death` has the rules.

use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::ask::{ClearStarted, MarkStarted, WaitBriefly};
use awa_driver::core::death::suspect_wait;
use awa_driver::core::{ClaimedJob, Receipt, WorkerId};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, timeout};

use crate::client::Client;
use crate::process::Process;

fn held_since(process: &Process) -> MutexGuard<'_, Option<Instant>> {
    process.suspect_since.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A suspect's permission to run. Dropping it clears the start marker and admits the next suspect.
pub(super) struct Isolation {
    client: Client,
    worker: WorkerId,
    receipt: Receipt,
    _permit: OwnedSemaphorePermit,
}

/// Makes the job its process's only running suspect and commits its start marker.
/// `None`: the job cannot start now.
pub(super) async fn isolate(
    client: &Client,
    worker: WorkerId,
    job: &ClaimedJob,
    deadline: Option<Duration>,
) -> Option<Isolation> {
    let (asked, receipt) = (Instant::now(), job.receipt);
    let permit = acquire(client.process(), suspect_wait(deadline.map(Into::into)).into()).await?;
    // Created first, because a marker whose commit has an unknown outcome must be cleared too.
    let isolation = Isolation { client: client.clone(), worker, receipt, _permit: permit };
    match client.run_settled((WaitBriefly, MarkStarted { worker, receipt })).await {
        // A process that was frozen meanwhile may have lost the job, and its key's turn.
        Ok(((), true)) if asked.elapsed() <= client.heartbeats().beat_every.into() => {
            let (job, kind) = (receipt.job.0, job.kind.as_str());
            tracing::info!(job, kind, "running a job that may have killed an earlier worker");
            return Some(isolation);
        }
        Ok(_) => tracing::debug!(job = receipt.job.0, "the worker may have lost a suspect job"),
        Err(error) => client.log_failed("marking a suspect job as started", &error),
    }
    None
}

/// Waits for the permit until its holder has run for `wait`. Short suspects thus follow each other
/// without a snooze, while a long one doesn't make others occupy the worker's capacity.
async fn acquire(process: &Process, wait: Duration) -> Option<OwnedSemaphorePermit> {
    let permit = match Arc::clone(&process.suspect).try_acquire_owned() {
        Ok(permit) => permit,
        Err(_) => {
            let held_for = held_since(process).map_or(Duration::ZERO, |since| since.elapsed());
            let free = Arc::clone(&process.suspect).acquire_owned();
            timeout(wait.checked_sub(held_for)?, free).await.ok()?.ok()?
        }
    };
    *held_since(process) = Some(Instant::now());
    Some(permit)
}

impl Drop for Isolation {
    fn drop(&mut self) {
        *held_since(self.client.process()) = None;
        // A leftover marker names an attempt that has ended, so no job is charged for it.
        let client = self.client.clone();
        let clear = ClearStarted { worker: self.worker, receipt: self.receipt };
        self.client.process().try_spawn(async move {
            if let Err(error) = client.run_settled((WaitBriefly, clear)).await {
                client.log_failed("clearing a suspect job's start marker", &error);
            }
        });
    }
}
