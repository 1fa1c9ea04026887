//! Keeps `--drain` running while a finished job or a signal may still make other jobs due.

use std::collections::BTreeSet;
use std::time::Duration;

use awa::{Client, Error, QueueName};
use awa_core::ask::ReadNextDue;
use awa_core::ops::ServeWakeUps;
use tokio::time::Instant;

/// How long to wait for work that this process cannot take: a wake-up that another session is
/// serving, or a request or review while no leader runs them.
const OTHERS_WITHIN: Duration = Duration::from_secs(10);

type Marks = Vec<Option<[i64; 5]>>;

#[derive(Default)]
pub(super) struct WakeUps {
    /// Since when only other processes' work is left.
    waiting_since: Option<Instant>,
    /// The counts at the last check.
    marks: Marks,
}

impl WakeUps {
    /// Whether the queues, which had no job to run a moment ago, will stay that way.
    pub(super) async fn are_done(
        &mut self,
        client: &Client,
        queues: &BTreeSet<String>,
    ) -> Result<bool, Error> {
        let before = marks(client, queues).await?;
        // A chain of requests, such as a tree's cancellation, can take longer than one wait.
        if std::mem::replace(&mut self.marks, before.clone()) != before {
            self.waiting_since = None;
        }
        if serve(client, queues).await? {
            self.waiting_since = None;
            return Ok(false);
        }
        let read = client.run(ReadNextDue).await?;
        let (_, _, is_pending) = read.map_err(|why| Error::refused("look for wake-ups", why))?;
        // A job that was resumed and has finished since `before` may have left a new wake-up.
        if super::left(client, queues).await? > 0 || marks(client, queues).await? != before {
            self.waiting_since = None;
            return Ok(false);
        }
        let since = *self.waiting_since.get_or_insert_with(Instant::now);
        Ok(!is_pending || since.elapsed() >= OTHERS_WITHIN)
    }
}

/// Serves the wake-ups that no other session holds, and returns whether that made progress.
async fn serve(client: &Client, queues: &BTreeSet<String>) -> Result<bool, Error> {
    let served = client.run(ServeWakeUps::default()).await?;
    let served = served.map_err(|why| Error::refused("resume suspended jobs", why))?;
    if !served.resumed.is_empty() {
        let names: Result<Vec<_>, _> =
            queues.iter().map(|queue| QueueName::existing(queue)).collect();
        client.notify_queues(&names?).await?;
    }
    Ok(served.found && !served.is_held_back)
}

/// The numbers of suspended and of finished jobs, one of which changes when a job is resumed or retried and runs. The outcomes
/// are separate, because a batch's cancelled follow-up that is retried leaves their sum unchanged.
async fn marks(client: &Client, queues: &BTreeSet<String>) -> Result<Marks, Error> {
    let counts = client.counts_many(queues).await?.into_iter();
    let mark = |n: awa::QueueCounts| {
        [n.waiting_external, n.completed, n.failed, n.cancelled, n.pruned_other + n.pruned_failed]
    };
    Ok(counts.map(|counts| counts.ok().map(mark)).collect())
}
