//! `awa-steps COUNT` runs one job with that many durable steps in the queue `q`, for `bench/scaling`.

use std::time::Duration;

use anyhow::Context as _;
use awa::{Attempt, Client, Failure, Job, Worker};

const TIMEOUT: Duration = Duration::from_secs(120);

async fn run_steps(attempt: Attempt, count: u32) -> Result<(), Failure> {
    for nth in 0..count {
        let name = nth.to_string();
        attempt.step(&name, move || async move { Ok::<_, Failure>(nth) }).await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let count: u32 = std::env::args().nth(1).context("usage: awa-steps COUNT")?.parse()?;
    let url = std::env::var("DATABASE_URL")?;
    let client = Client::connect(&url, "awa").await?;
    let job = client.track(Job::new("steps", &count).queue("q").max_attempts(1)).await?;
    let worker = Worker::new(client.clone()).queue("q", 1);
    let worker = worker.fallback(move |attempt: Attempt| run_steps(attempt, count)).start().await?;
    job.result::<()>(TIMEOUT).await?;
    worker.shutdown(TIMEOUT).await?;
    Ok(())
}
