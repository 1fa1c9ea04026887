//! Reads the queue counts throughout the demo, to catch a job that is missing only for a moment.

use std::time::Duration;

use awa::Client;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::scene::QUEUES;
use crate::output::Failed;

/// Short enough to overlap every prune, and long enough not to dominate the demo.
const PAUSE: Duration = Duration::from_millis(5);

/// The background task that reads the counts.
pub(super) struct Auditor {
    stop: watch::Sender<bool>,
    task: JoinHandle<Result<Audit, awa::Error>>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Audit {
    pub(super) readings: u64,
    /// Readings in which a queue's total had decreased.
    pub(super) wrong: u64,
}

impl Auditor {
    pub(super) fn start(client: &Client) -> Self {
        let (stop, stopped) = watch::channel(false);
        Self { stop, task: tokio::spawn(audit(client.clone(), stopped)) }
    }

    pub(super) async fn stop(self) -> Result<Audit, Failed> {
        self.stop.send_replace(true);
        let audit = self.task.await.map_err(|e| Failed::other("audit the counts", e))?;
        Ok(audit?)
    }
}

/// Checks that totals never decrease, because jobs are only added. A negative count is an error,
/// and ends the audit.
async fn audit(client: Client, stopped: watch::Receiver<bool>) -> Result<Audit, awa::Error> {
    let mut audit = Audit::default();
    let mut before = [0; QUEUES.len()];
    while !*stopped.borrow() {
        for (queue, least) in QUEUES.iter().zip(&mut before) {
            let total = client.counts(queue).await?.total();
            audit.readings += 1;
            audit.wrong += u64::from(total < *least);
            *least = total;
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(audit)
}
