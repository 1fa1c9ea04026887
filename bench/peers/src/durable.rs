//! DBOS Transact for Rust.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Result, bail, ensure};
use dbos::{Config, DBOS, WorkflowRef};
use serde_json::json;
use tokio::task::JoinSet;

use crate::CONNECTIONS;

type Workflow = WorkflowRef<u64, u64>;

pub(crate) async fn run(url: &str, command: &[&str]) -> Result<()> {
    ensure!(std::env::var_os(dbos::CLOUD_ENV).is_none(), "unset {}", dbos::CLOUD_ENV);
    let dbos = match command {
        ["install", "0"] => launch(url, CONNECTIONS).await?.0,
        ["workflows", connections, concurrency, workflows, steps] => {
            let (dbos, workflow) = launch(url, connections.parse()?).await?;
            let begun = Instant::now();
            run_all(workflow, concurrency.parse()?, workflows.parse()?, steps.parse()?).await?;
            println!("{}", json!(begun.elapsed()));
            dbos
        }
        _ => bail!("unknown command {command:?}"),
    };
    dbos.shutdown().await;
    Ok(())
}

/// Connects, and creates the tables that are missing.
async fn launch(url: &str, max_connections: u32) -> Result<(DBOS, Workflow)> {
    let app_version = Some("1".to_owned());
    let dbos = DBOS::new(Config { max_connections, app_version, ..Config::new("bench", url) });
    let workflow = dbos.register_workflow("sum", sum)?;
    dbos.launch().await?;
    Ok((dbos, workflow))
}

async fn sum(steps: u64) -> dbos::Result<u64> {
    let mut sum = 0;
    for step in 0..steps {
        sum += dbos::step(&step.to_string(), move || async move { dbos::Result::Ok(step) }).await?;
    }
    Ok(sum)
}

/// Runs the workflows in this process. A queue would add its polling interval.
async fn run_all(workflow: Workflow, concurrency: u64, workflows: u64, steps: u64) -> Result<()> {
    let started = Arc::new(AtomicU64::new(0));
    let mut tasks = JoinSet::new();
    for _ in 0..concurrency {
        let (workflow, started) = (workflow.clone(), Arc::clone(&started));
        tasks.spawn(async move {
            while started.fetch_add(1, Ordering::Relaxed) < workflows {
                let sum = workflow.run(steps).await?;
                ensure!(sum == (0..steps).sum::<u64>(), "a workflow returned {sum}");
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}
