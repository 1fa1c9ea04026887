//! Syncs an account's changes in order, although the first attempt fails.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Limits, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "sync", queue = "accounts")]
struct Change {
    account: u64,
    event: String,
}

async fn sync(attempt: Attempt, Change { account, event }: Change) -> Result<(), Failure> {
    println!("account {account}: {event}, attempt {}", attempt.number());
    if event == "created" && attempt.number() == 1 {
        return Err(Failure::retry("the CRM timed out"));
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("accounts", 1).await?;
    jobs.declare_limits("accounts", Limits::new().order_by_arg("account")).await?;
    for event in ["created", "renamed", "closed"] {
        jobs.enqueue(Change { account: 7, event: event.into() }).await?;
    }

    let worker = Worker::new(jobs).queue("accounts", 8).handler(sync).start().await?;
    worker.watch().wait_for(|stats| stats.completed == 3).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
