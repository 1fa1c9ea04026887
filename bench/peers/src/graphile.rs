//! Graphile Worker for Rust, with the batching that its guide recommends for throughput.

use std::time::Duration;

use anyhow::{Result, ensure};
use graphile_worker::{
    IntoTaskHandlerResult, JobComplete, JobKeyMode, JobSpec, JobSpecBuilder, LocalQueueConfig,
    TaskHandler, WorkerContext, WorkerOptions, WorkerUtils,
};
use riverqueue::sqlx::PgPool;
use tokio::sync::watch;

use crate::{Library, Noop, PICKUPS, started};

/// As large as Awa's claims.
const BATCH: usize = 512;
/// Without a local queue, each unit of concurrency fetches for itself and needs a connection.
const STEADY_CONCURRENCY: usize = 8;
const COMPLETION_DELAY: Duration = Duration::from_millis(5);

pub(crate) struct Graphile {
    utils: WorkerUtils,
    pool: PgPool,
}

impl TaskHandler for Noop {
    const IDENTIFIER: &'static str = "noop";

    async fn run(self, _context: WorkerContext) -> impl IntoTaskHandlerResult {
        started(&self);
        Ok::<(), String>(())
    }
}

fn options(pool: PgPool) -> WorkerOptions {
    WorkerOptions::default().pg_pool(pool).listen_os_shutdown_signals(false).define_job::<Noop>()
}

impl Library for Graphile {
    async fn migrate(pool: PgPool) -> Result<()> {
        options(pool).init().await?;
        Ok(())
    }

    async fn producer(pool: PgPool) -> Result<Self> {
        Ok(Self { utils: options(pool.clone()).init().await?.create_utils(), pool })
    }

    async fn enqueue_many(&self, jobs: Vec<Noop>) -> Result<()> {
        let spec = JobSpec::default();
        let jobs: Vec<_> = jobs.into_iter().map(|job| (job, &spec)).collect();
        self.utils.add_jobs(&jobs).await?;
        Ok(())
    }

    async fn enqueue(&self, queue: usize, job: Noop) -> Result<()> {
        ensure!(queue == 0, "Graphile Worker is measured with one queue");
        self.utils.add_job(job, JobSpec::default()).await?;
        Ok(())
    }

    async fn enqueue_single(&self, job: Noop, is_keyed: bool, within: bool) -> Result<()> {
        // The mode that keeps an existing job unchanged, like Awa's `Until::Done`.
        let spec = JobSpecBuilder::new()
            .job_key(format!("order-{}", job.at))
            .job_key_mode(JobKeyMode::UnsafeDedupe)
            .build();
        let spec = if is_keyed { spec } else { JobSpec::default() };
        if within {
            let mut transaction = self.pool.begin().await?;
            self.utils.clone().with_executor(&mut transaction).add_job(job, spec).await?;
            transaction.commit().await?;
        } else {
            self.utils.add_job(job, spec).await?;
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
        ensure!(queues == 1, "Graphile Worker is measured with one queue");
        let mut worker = options(pool).concurrency(concurrency);
        // The guide recommends the local queue only for backlogs. At a steady rate, jobs have
        // waited five minutes with it.
        if PICKUPS.get().is_none() {
            worker = worker.local_queue(LocalQueueConfig::default().with_size(BATCH));
        } else {
            worker = worker.concurrency(STEADY_CONCURRENCY);
        }
        let worker = worker.complete_job_batch_delay(COMPLETION_DELAY).shutdown_signal(stop).on(
            JobComplete,
            move |_context| {
                completed.send_modify(|completed| *completed += 1);
                async {}
            },
        );
        Ok(worker.init().await?.run().await?)
    }
}
