//! Two queues share one API's quota of tokens.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobArgs, Rate, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "prompt", queue = "chat")]
struct Prompt {
    tokens: u32,
}

async fn prompt(attempt: Attempt, Prompt { tokens }: Prompt) -> Result<(), Failure> {
    attempt.take_rate("llm", tokens).await?;
    println!("sending {tokens} tokens");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_rate("llm", Rate::per_minute(90_000).burst(2_000)).await?;
    for queue in ["chat", "summaries"] {
        jobs.declare_queue(queue, 1).await?;
        jobs.enqueue(Job::from(Prompt { tokens: 1_500 }).queue(queue)).await?;
    }

    let worker = Worker::new(jobs).queue("chat", 8).queue("summaries", 8);
    let worker = worker.handler(prompt).start().await?;
    worker.watch().wait_for(|stats| stats.completed == 2).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
