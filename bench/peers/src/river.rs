//! River for Rust.

mod task;

use std::time::Duration;

use anyhow::Result;
use riverqueue::migrate::PostgresMigrator;
use riverqueue::sqlx::PgPool;
use riverqueue::{
    BoxError, Client, EventKind, EventRecvError, InsertOpts, Job, QueueConfig, UniqueOpts,
    WorkContext, WorkOutcome, Workers,
};
use tokio::sync::watch;

use crate::{Library, Noop, started};

/// The default of 100 ms would limit both throughput and pickup latency.
const FETCH_COOLDOWN: Duration = Duration::from_millis(1);

pub(crate) struct River {
    client: Client,
    pool: PgPool,
}

fn queue_name(queue: usize) -> String {
    if queue == 0 { "default".to_owned() } else { format!("q{queue}") }
}

async fn handle(_context: WorkContext, job: Job<Noop>) -> Result<WorkOutcome, BoxError> {
    started(&job.args);
    Ok(WorkOutcome::Complete)
}

impl Library for River {
    async fn migrate(pool: PgPool) -> Result<()> {
        PostgresMigrator::new(pool).migrate_up().await?;
        Ok(())
    }

    async fn producer(pool: PgPool) -> Result<Self> {
        let client = Client::builder(pool.clone()).fetch_cooldown(FETCH_COOLDOWN).build()?;
        Ok(Self { client, pool })
    }

    async fn enqueue_many(&self, jobs: Vec<Noop>) -> Result<()> {
        self.client.insert_many(jobs).await?;
        Ok(())
    }

    async fn enqueue(&self, queue: usize, job: Noop) -> Result<()> {
        self.client.insert(job).opts(InsertOpts::default().with_queue(queue_name(queue))).await?;
        Ok(())
    }

    async fn enqueue_single(&self, job: Noop, is_keyed: bool, within: bool) -> Result<()> {
        let unique = InsertOpts::default().with_unique(UniqueOpts::default().with_by_args(true));
        let insert =
            self.client.insert(job).opts(if is_keyed { unique } else { InsertOpts::default() });
        if within {
            let mut transaction = self.pool.begin().await?;
            insert.tx(&mut transaction).await?;
            transaction.commit().await?;
        } else {
            insert.await?;
        }
        Ok(())
    }

    async fn work(
        pool: PgPool,
        queues: usize,
        concurrency: usize,
        completed: watch::Sender<u64>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<()> {
        let mut workers = Workers::new();
        workers.add_fn(handle)?;
        workers.add_fn(task::handle)?;
        let mut builder = Client::builder(pool).workers(workers).fetch_cooldown(FETCH_COOLDOWN);
        for queue in 0..queues {
            builder = builder.queue(queue_name(queue), QueueConfig::new(concurrency));
        }
        let client = builder.build()?;
        let mut events = client.subscribe(&[EventKind::JobCompleted])?;
        tokio::spawn(async move {
            loop {
                let jobs = match events.recv().await {
                    Ok(_) => 1,
                    Err(EventRecvError::Lagged(dropped)) => dropped,
                    Err(_) => break,
                };
                completed.send_modify(|completed| *completed += jobs);
            }
        });
        client.start_with_graceful_stop(stop)?.wait().await?;
        Ok(())
    }
}
