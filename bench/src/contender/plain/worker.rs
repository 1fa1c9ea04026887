//! A plain table's worker: claims, completes, and waits to be notified.

mod tasks;

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use awa::tokio_postgres::{self, AsyncMessage, Client, NoTls, Statement};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::{Plain, PlainClaimer, PlainCompleter};
use crate::contender::{Completer, Contender, KIND, queue_name};

const LISTEN: &str = include_str!("../../../sql/plain/listen.sql");
/// Takes arrays of queues, kinds and args.
pub(crate) const NOTIFYING_ENQUEUE: &str = include_str!("../../../sql/plain/enqueue_notify.sql");
/// Most jobs of a claim.
const BATCH: usize = 512;
/// Interval of polling: the most that a lost notification delays a job.
const POLL: Duration = Duration::from_secs(1);

/// Works queues on a connection that claims, one that completes and one that listens.
pub(crate) struct PlainWorker {
    claimers: Vec<PlainClaimer>,
    completer: PlainCompleter,
    /// The connection that listens, for as long as it is kept.
    _listener: Client,
    /// The names of the queues that got jobs.
    arrived: mpsc::UnboundedReceiver<String>,
}

/// A producer's connection, whose transactions notify the worker.
pub(crate) struct Notifying {
    sql: Client,
    enqueue: Statement,
}

impl Plain {
    /// Opens `count` connections for producers.
    pub(crate) async fn notifying(&self, count: usize) -> Result<Vec<Arc<Notifying>>> {
        let mut producers = Vec::new();
        for _ in 0..count {
            let sql = crate::lab::connect(&self.url).await?;
            let enqueue = sql.prepare(NOTIFYING_ENQUEUE).await?;
            producers.push(Arc::new(Notifying { sql, enqueue }));
        }
        Ok(producers)
    }
}

impl Notifying {
    /// Appends jobs with these args to a queue and notifies the worker, in one transaction.
    pub(crate) async fn enqueue(&self, queue: usize, args: Vec<String>) -> Result<()> {
        let (queues, kinds) = (vec![queue_name(queue); args.len()], vec![KIND; args.len()]);
        self.sql.execute(&self.enqueue, &[&queues, &kinds, &args]).await?;
        Ok(())
    }
}

impl PlainWorker {
    pub(crate) async fn of(plain: &Plain, queues: usize) -> Result<Self> {
        let claimers = plain.claimers(queues).await?;
        let completer = plain.completer().await?;
        let (listener, mut connection) = tokio_postgres::connect(&plain.url, NoTls).await?;
        let (told, arrived) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|cx| connection.poll_message(cx)).await {
                if let AsyncMessage::Notification(notification) = message
                    && told.send(notification.payload().to_owned()).is_err()
                {
                    break;
                }
            }
        });
        listener.batch_execute(LISTEN).await?;
        Ok(Self { claimers, completer, _listener: listener, arrived })
    }

    /// Calls `handle` with the args of `jobs` jobs, completes each claim's jobs when all were handled, and
    /// reports how many are complete.
    pub(crate) async fn work(
        mut self,
        jobs: u64,
        handle: impl Fn(&str) -> Result<()>,
        completed: watch::Sender<u64>,
    ) -> Result<()> {
        let names: Vec<_> = (0..self.claimers.len()).map(queue_name).collect();
        // The queues that may have jobs.
        let mut wanted = BTreeSet::from_iter(names.clone());
        let mut done = 0;
        while done < jobs {
            while let Ok(queue) = self.arrived.try_recv() {
                wanted.insert(queue);
            }
            let before = done;
            for (claimer, name) in self.claimers.iter_mut().zip(&names) {
                if !wanted.contains(name) {
                    continue;
                }
                let rows = claimer.claim_rows(BATCH).await?;
                if rows.is_empty() {
                    wanted.remove(name);
                    continue;
                }
                for row in &rows {
                    handle(row.get(2))?;
                }
                self.completer.complete(rows.iter().map(|row| row.get(0)).collect()).await?;
                done += rows.len() as u64;
                completed.send_replace(done);
            }
            if done == before {
                match timeout(POLL, self.arrived.recv()).await {
                    Ok(queue) => wanted.extend([queue.context("the listener has ended")?]),
                    Err(_) => wanted.extend(names.clone()),
                }
            }
        }
        Ok(())
    }
}
