//! Compares the rows read per job with and without the administrator's maintenance.
//!
//! The soak's own server cannot tell: crashes reset its statistics, and operators' commands read more
//! than jobs do. So a worker runs the same backlog in two databases of a server without faults.

use std::time::Duration;

use anyhow::{Context, Result};
use awa::{Client, Failure, Job, Worker};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::lab::connect;
use crate::soak::SCHEMA;

/// Single jobs that make the worker cache its plans while the tables are nearly empty.
const WARM_UP: usize = 8;
const BACKLOG: usize = 2_000;
/// Jobs of the backlog that are run.
const RUN: usize = 400;
const TIME_LIMIT: Duration = Duration::from_secs(300);

/// Rows of ring tables and index entries that were read, per job.
pub(crate) struct Reads {
    pub(crate) undisturbed: f64,
    pub(crate) maintained: f64,
}

pub(crate) async fn compare(
    server: &str,
    maintain: impl AsyncFn(&str) -> Result<()>,
) -> Result<Reads> {
    let both = async {
        let undisturbed = measure(server, "undisturbed", async |_| Ok(())).await?;
        Ok(Reads { undisturbed, maintained: measure(server, "maintained", maintain).await? })
    };
    timeout(TIME_LIMIT, both).await.context("measuring the rows read per job")?
}

async fn measure(
    server: &str,
    database: &str,
    prepare: impl AsyncFn(&str) -> Result<()>,
) -> Result<f64> {
    connect(server).await?.batch_execute(&format!("create database {database}")).await?;
    let url = format!("{server} dbname={database}");
    awa::migrate(&url, SCHEMA).await?;
    prepare(&url).await?;
    work(&url).await?;
    // Sessions report their statistics when they end, and PostgreSQL 14 publishes them a moment later.
    let sql = connect(&url).await?;
    let others = "select from pg_stat_activity
                   where datname = current_database() and pid <> pg_backend_pid() and backend_type = 'client backend'";
    while !sql.query(others, &[]).await?.is_empty() {
        sleep(Duration::from_millis(20)).await;
    }
    sleep(Duration::from_secs(1)).await;
    Ok(sql.query_one(include_str!("../../sql/soak/reads_per_job.sql"), &[]).await?.try_get(0)?)
}

async fn work(url: &str) -> Result<()> {
    let client = Client::connect(url, SCHEMA).await?;
    client.declare_queue("reads", 1).await?;
    let (ran, mut runs) = mpsc::unbounded_channel();
    let handler = move |_, ()| {
        // Nobody listens while the worker shuts down.
        let _ = ran.send(());
        std::future::ready(Ok::<(), Failure>(()))
    };
    let worker = Worker::new(client.clone()).queue("reads", 1).maintenance(None);
    let worker = worker.handler_of("empty", handler).start().await?;
    let job = || Job::new("empty", &()).queue("reads");
    for _ in 0..WARM_UP {
        client.enqueue(job()).await?;
        runs.recv().await;
    }
    // A claim that ran during the insert would read the index entries of the whole uncommitted backlog.
    let mut sql = connect(url).await?;
    let tx = sql.transaction().await?;
    tx.batch_execute(&format!("lock table {SCHEMA}.ready_entries")).await?;
    client.enqueue_many((0..BACKLOG).map(|_| job()).collect::<Vec<_>>()).tx(&tx).await?;
    tx.commit().await?;
    for _ in 0..RUN {
        runs.recv().await;
    }
    worker.shutdown(TIME_LIMIT).await?;
    Ok(())
}
