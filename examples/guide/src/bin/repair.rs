//! Retries a failed job with corrected args.

use std::time::Duration;

use awa::{Client, Failure, JobArgs, Selection, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "send_receipt", queue = "mail")]
struct SendReceipt {
    email: String,
}

async fn send_receipt(receipt: SendReceipt) -> Result<(), Failure> {
    if !receipt.email.contains('@') {
        println!("invalid address: {}", receipt.email);
        return Err(Failure::permanent("invalid address"));
    }
    println!("sent to {}", receipt.email);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("mail", 1).await?;
    let worker = Worker::new(jobs.clone()).queue("mail", 8).handler(send_receipt).start().await?;
    let mut stats = worker.watch();

    let job = jobs.enqueue(SendReceipt { email: "ada".to_owned() }).await?;
    stats.wait_for(|stats| stats.failed == 1).await?;
    let corrected = SendReceipt { email: "ada@example.org".to_owned() };
    jobs.jobs(Selection::ids([job])).retry().args(&corrected).await?;
    stats.wait_for(|stats| stats.completed == 1).await?;

    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
