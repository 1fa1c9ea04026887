//! Runs a plain table's [`Task`]s concurrently. A handler's capacity is free again before its outcome is stored.

use std::sync::Arc;

use anyhow::{Context, Result};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::timeout;

use super::{BATCH, POLL, PlainCompleter, PlainWorker};
use crate::contender::task::{DELAY, Outcome, Task};
use crate::contender::{Completer, ERROR};

const RETRY: &str = include_str!("../../../../sql/plain/retry.sql");
const WITH_RESULTS: &str = include_str!("../../../../sql/plain/complete_with_results.sql");

impl PlainWorker {
    /// Works the first queue until an error occurs, and reports how many jobs are complete.
    pub(crate) async fn work_tasks(
        mut self,
        concurrency: u32,
        completed: watch::Sender<u64>,
    ) -> Result<()> {
        let (ended, outcomes) = mpsc::unbounded_channel();
        let capacity = Arc::new(Semaphore::new(concurrency as usize));
        let claiming = async {
            loop {
                drop(capacity.acquire().await?);
                while self.arrived.try_recv().is_ok() {}
                let limit = capacity.available_permits().min(BATCH);
                let rows = self.claimers[0].claim_rows(limit).await?;
                for row in &rows {
                    let id: i64 = row.get(0);
                    let task: Task = serde_json::from_str(row.get(2))?;
                    let running = task.run(row.get::<_, i16>(3) == 1);
                    let permit = Arc::clone(&capacity).try_acquire_owned()?;
                    let ended = ended.clone();
                    tokio::spawn(async move {
                        let outcome = running.await;
                        drop(permit);
                        ended.send((id, outcome))
                    });
                }
                if rows.len() < limit
                    && let Ok(queue) = timeout(POLL, self.arrived.recv()).await
                {
                    queue.context("the listener has ended")?;
                }
            }
        };
        tokio::select! {
            failed = claiming => failed,
            failed = store(self.completer, outcomes, completed) => failed,
        }
    }
}

async fn store(
    mut completer: PlainCompleter,
    mut outcomes: mpsc::UnboundedReceiver<(i64, Outcome)>,
    completed: watch::Sender<u64>,
) -> Result<()> {
    let retry = completer.sql.prepare(RETRY).await?;
    let with_results = completer.sql.prepare(WITH_RESULTS).await?;
    let mut batch = Vec::new();
    while outcomes.recv_many(&mut batch, BATCH).await > 0 {
        let mut plain = Vec::new();
        let mut returned = Vec::new();
        let mut failed = Vec::new();
        for (id, outcome) in batch.drain(..) {
            match outcome {
                Outcome::Completed => plain.push(id),
                Outcome::Returned(result) => returned.push((id, i64::try_from(result)?)),
                Outcome::Failed => failed.push(id),
            }
        }
        let successes = (plain.len() + returned.len()) as u64;
        if !plain.is_empty() {
            completer.complete(plain).await?;
        }
        if !returned.is_empty() {
            let (ids, results): (Vec<_>, Vec<_>) = returned.into_iter().unzip();
            completer.sql.execute(&with_results, &[&ids, &results]).await?;
        }
        if !failed.is_empty() {
            completer.sql.execute(&retry, &[&failed, &ERROR, &DELAY.as_secs_f64()]).await?;
        }
        completed.send_modify(|completed| *completed += successes);
    }
    Ok(())
}
