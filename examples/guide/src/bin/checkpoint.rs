//! Runs a paged import that survives errors and deploys, and can be cancelled.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "import", queue = "imports", deadline = Duration::from_secs(3600))]
struct Import {
    pages: u32,
}

async fn import(attempt: Attempt, import: Import) -> Result<(), Failure> {
    let first = attempt.checkpoint()?.unwrap_or(0); // pages imported by earlier attempts
    for page in first..import.pages {
        if attempt.is_shutting_down() || page - first == 1000 {
            return Err(Failure::snooze(Duration::ZERO)); // continue in a new attempt
        }
        tokio::select! {
            imported = import_page(page) => imported?,
            () = attempt.cancelled() => return Err(Failure::cancelled()),
        }
        attempt.set_checkpoint(&(page + 1))?;
    }
    Ok(())
}

/// Takes a second, and is idempotent.
async fn import_page(_page: u32) -> std::io::Result<()> {
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("imports", 1).await?;
    let worker = Worker::new(jobs.clone()).queue("imports", 2).handler(import).start().await?;

    let job = jobs.enqueue(Import { pages: 50_000 }).await?;
    while jobs.progress::<u32>(job).await?.is_none() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    println!("import in progress");
    let stats = worker.shutdown(Duration::from_secs(25)).await?; // waits for the current page
    println!("{} snoozed, {} failed", stats.snoozed, stats.failed);
    let outcomes = jobs.cancel(&[job], Duration::from_secs(10)).await?;
    println!("{:?}", outcomes[&job]);
    Ok(())
}
