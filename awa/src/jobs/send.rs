//! Sends the changes of a plan, and reports where they turn out differently.

mod moves;

use std::collections::BTreeMap;

use awa_driver::core::JobId;
use awa_driver::core::ask::ReadJournal;
use awa_driver::core::internal::action::{
    Cancellation, Change, IdSet, Reader, RerunPage, RetryPage, Sent,
};
use awa_driver::core::ops::{CancelOutcome, DeadLetterFailed, DiscardFailed};
use awa_driver::core::promise::PromiseOutcome;
use awa_driver::{BoxFuture, Error};

use super::reads::Reads;
use crate::client::{Client, JOBS_AT_ONCE};

const OPEN_RETRIES: &str = "interrupted retries";

#[inline]
pub(super) fn send<'a>(
    db: &'a mut Reads<'_>,
    changes: &'a [Change],
) -> BoxFuture<'a, Result<Sent, Error>> {
    Box::pin(async move {
        let client = db.client;
        let mut sent = Sent::default();
        for change in changes {
            match change {
                Change::Retry(page) => sent = retry(client, page).await?,
                Change::CloseRetries(close) => {
                    let done = client.run_settled(close.clone()).await;
                    db.optional(OPEN_RETRIES, done)?;
                }
                Change::Discard { jobs, until } => {
                    let mut scan = DiscardFailed::selected(jobs.clone(), *until)?;
                    while let Some(piece) = scan.next() {
                        scan.take(client.run_settled(piece).await?)?;
                    }
                    sent.compare(jobs, scan.outcome().discarded);
                }
                Change::DeadLetter(jobs) => {
                    let (done, _) =
                        client.run_settled(DeadLetterFailed::jobs(jobs.clone())).await?;
                    sent.compare(jobs, done.moved);
                }
                Change::Reschedule(page) => moves::reschedule(client, page, &mut sent).await?,
                Change::Move(page) => moves::move_jobs(client, page, &mut sent).await?,
                Change::MoveKeys(page) => sent = moves::move_keys(client, page).await?,
                Change::Rerun(page) => rerun(client, page.clone(), &mut sent).await?,
                Change::Cancel(change) => {
                    client.mark_deliberate(&change.chosen).await?;
                    sent.compare_withdrawn(
                        &change.ended,
                        client.withdraw_retries(&change.ended).await?,
                    );
                    client.keep_failed(change.failed.clone(), change.grace).await?;
                    sent.compare(&change.batches, cancel_batches(client, change).await?);
                    for (job, outcome) in cancel_jobs(client, change).await? {
                        sent.notes.extend(change.notes(job, outcome));
                    }
                }
            }
        }
        Ok(sent)
    })
}

async fn retry(client: &Client, page: &RetryPage) -> Result<Sent, Error> {
    let (sent, lanes) = client.run_settled(page.clone()).await?;
    client.wake(lanes);
    Ok(sent)
}

async fn rerun(client: &Client, mut page: RerunPage, sent: &mut Sent) -> Result<(), Error> {
    while !page.jobs.is_empty() {
        match client.run_settled(page.clone()).await? {
            Ok((copies, lanes)) => {
                sent.copies.extend(page.jobs.drain(..).zip(copies));
                client.wake(lanes);
            }
            Err(skips) => {
                let skipped = IdSet::from_iter(skips.iter().map(|note| note.job));
                page.jobs.retain(|job| !skipped.contains(*job));
                sent.notes.extend(skips);
            }
        }
    }
    Ok(())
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
