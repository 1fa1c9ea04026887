//! Prints the counts of all queues and the newest failures.

use std::time::Duration;

use awa::{Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "charge_card", queue = "orders")]
struct ChargeCard {
    order: i64,
}

async fn charge_card(card: ChargeCard) -> Result<(), Failure> {
    if card.order == 2 { Err(Failure::permanent("card declined")) } else { Ok(()) }
}

async fn print_queues(client: &Client) -> anyhow::Result<()> {
    for status in client.queues().await? {
        let counts = status.counts?;
        let waiting = counts.available + counts.scheduled + counts.retryable;
        println!(
            "{}: {waiting} waiting, {} running, {} failed",
            status.queue, counts.running, counts.failed
        );
    }
    for job in client.jobs("state:failed".parse()?).list(20).await? {
        let job = job?.row;
        println!("{} failed: awa show {}", job.kind, job.job);
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let client = Client::connect(&url, "awa").await?;
    client.declare_queue("orders", 1).await?;
    client.enqueue_many([1, 2, 3].map(|order| ChargeCard { order })).await?;

    let worker =
        Worker::new(client.clone()).queue("orders", 8).handler(charge_card).start().await?;
    worker.watch().wait_for(|stats| stats.completed + stats.failed == 3).await?;
    print_queues(&client).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
