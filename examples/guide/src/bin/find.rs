//! Answers "what happened to order 123?" from the job's timeline and log.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, LogLayer, TimelineEvent, Worker};
use serde::{Deserialize, Serialize};
use tracing_subscriber::{filter::LevelFilter, prelude::*};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "ship")]
struct Ship {
    order: u64,
}

async fn ship(attempt: Attempt, Ship { order }: Ship) -> Result<(), Failure> {
    tracing::info!(order, "booking a courier");
    if attempt.number() == 1 { Err(Failure::retry("no courier is free")) } else { Ok(()) }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::registry().with(LogLayer::default().with_filter(LevelFilter::INFO)).init();
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let client = Client::connect(&url, "awa").await?;
    client.enqueue_many([123, 1234].map(|order| Ship { order })).await?;
    let worker = Worker::new(client.clone()).queue("default", 8).handler(ship).start().await?;
    worker.watch().wait_for(|stats| stats.completed == 2).await?;
    worker.shutdown(Duration::from_secs(8)).await?;

    for found in client.jobs("order=123".parse()?).find(50).await?.found() {
        println!("job {} is {}", found.row.job, found.row.state);
        for entry in client.timeline(found.row.job).await? {
            if let TimelineEvent::Attempt(attempt) = entry.event {
                println!("attempt {} {}", attempt.number, attempt.end.as_str());
                print!("{}", attempt.log.map(|log| log.text).unwrap_or_default());
            }
        }
    }
    Ok(())
}
