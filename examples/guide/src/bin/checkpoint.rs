//! Runs a 20-minute export that reports progress, resumes and can be cancelled.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "export", queue = "exports", deadline = Duration::from_secs(3600))]
struct Export {
    pages: u32,
}

async fn export(attempt: Attempt, export: Export) -> Result<(), Failure> {
    let first = attempt.checkpoint()?.unwrap_or(0); // pages written by earlier attempts
    for page in first..export.pages {
        tokio::select! {
            written = write_page(page) => written?,
            () = attempt.cancelled() => return Err(Failure::cancelled()),
        }
        attempt.progress(&(page + 1))?;
    }
    Ok(())
}

/// Takes a second, and is idempotent.
async fn write_page(_page: u32) -> std::io::Result<()> {
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("exports", 1).await?;
    let worker = Worker::new(jobs.clone()).queue("exports", 2).handler(export).start().await?;

    let job = jobs.enqueue(Export { pages: 1200 }).await?;
    while jobs.progress::<u32>(job).await?.is_none() {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    println!("export in progress");
    let outcomes = jobs.cancel(&[job], Duration::from_secs(10)).await?;
    println!("{:?}", outcomes[&job]);
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
