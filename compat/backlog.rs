//! Runs the jobs of the default queue, and prints how many ran and how many of them started out of order.

use std::sync::Mutex;
use std::time::Duration;

use awa::{Attempt, Client, Failure, Worker};

static STARTED: Mutex<Vec<i64>> = Mutex::new(Vec::new());

async fn note(attempt: Attempt) -> Result<(), Failure> {
    STARTED.lock().unwrap().push(attempt.job().0);
    Ok(())
}

/// On one thread, handlers start in the order of their claims.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    let jobs = client.counts("default").await?.available as u64;
    let worker = Worker::new(client).queue("default", 512).fallback(note).start().await?;
    worker.watch().wait_for(|stats| stats.completed >= jobs).await?;
    worker.shutdown(Duration::from_secs(25)).await?;
    let started = STARTED.lock().unwrap();
    println!("{} {}", started.len(), started.windows(2).filter(|ids| ids[0] >= ids[1]).count());
    Ok(())
}
