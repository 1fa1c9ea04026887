//! Runs the changes of a plan on the client's connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use awa_driver::core::action::{self, Cancellation, Change, Sent, Writer};
use awa_driver::core::ask::ReadJournal;
use awa_driver::core::ops::CancelOutcome;
use awa_driver::core::promise::PromiseOutcome;
use awa_driver::core::{JobId, Lane, LaneId, Operation, QueueName};
use awa_driver::{BoxFuture, Error};

use super::reads::Reads;
use crate::client::{Client, JOBS_AT_ONCE};

#[inline]
pub(super) fn send<'a>(
    db: &'a mut Reads<'_>,
    changes: &'a [Change],
) -> BoxFuture<'a, Result<Sent, Error>> {
    Box::pin(action::send(db, changes))
}

impl Writer for Reads<'_> {
    fn write<O: Operation + Clone>(
        &mut self,
        operation: O,
    ) -> impl Future<Output = Result<O::Outcome, Error>> + Send {
        Box::pin(self.client.run_settled(operation))
    }

    async fn cancel(&mut self, change: &Cancellation) -> Result<Sent, Error> {
        let client = self.client;
        let mut sent = Sent::default();
        client.mark_deliberate(&change.chosen).await?;
        sent.compare_withdrawn(&change.ended, client.withdraw_retries(&change.ended).await?);
        client.keep_failed(change.failed.clone(), change.grace).await?;
        sent.compare(&change.batches, cancel_batches(client, change).await?);
        for (job, outcome) in cancel_jobs(client, change).await? {
            sent.notes.extend(change.notes(job, outcome));
        }
        Ok(sent)
    }

    async fn lanes(&mut self, queue: &QueueName) -> Result<Arc<[Lane]>, Error> {
        self.client.lanes(queue).await
    }

    fn wake(&mut self, lanes: Vec<LaneId>) {
        self.client.wake(lanes);
    }
}

/// Returns those that had not finished first.
async fn cancel_batches(client: &Client, change: &Cancellation) -> Result<Vec<JobId>, Error> {
    let mut cancelled = Vec::new();
    for &job in &change.batches {
        let (_, promises) = client.run_settled(ReadJournal { job, name: None }).await?;
        let Some(handle) = promises.first().and_then(|own| own.handle) else { continue };
        let batch = client.tracked_batch(handle);
        batch.cancel(change.grace).await?;
        if batch.status().await?.outcome() == Some(PromiseOutcome::Cancelled) {
            cancelled.push(job);
        }
    }
    Ok(cancelled)
}

async fn cancel_jobs(
    client: &Client,
    change: &Cancellation,
) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
    client.withdraw_retries(&change.waiting).await?;
    let mut outcomes = client.cancel_together(&change.waiting).await?;
    let mut left = change.waiting.clone();
    left.retain(|job| !outcomes.contains_key(job));
    let mut running = change.running.clone();
    for jobs in left.chunks(JOBS_AT_ONCE) {
        for (job, outcome) in client.cancel_unless_running(jobs).await? {
            if change.stops_claimed && outcome == CancelOutcome::Running {
                running.push(job);
            }
            outcomes.insert(job, outcome);
        }
    }
    client.withdraw_retries(&running).await?;
    outcomes.extend(client.finish_cancel(&running, change.grace).await?);
    Ok(outcomes)
}
