//! Converts videos for as long as each one makes progress.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

/// The time allowed for one part. A real service would allow minutes.
const PER_PART: Duration = Duration::from_secs(3);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "convert", queue = "videos", deadline = PER_PART)]
struct Convert {
    parts: u32,
}

async fn convert(attempt: Attempt, video: Convert) -> Result<(), Failure> {
    for part in 1..=video.parts {
        attempt.extend(PER_PART).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        println!("attempt {}: converted part {part}", attempt.number());
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("videos", 1).await?;
    jobs.enqueue(Convert { parts: 4 }).await?;

    let worker = Worker::new(jobs).queue("videos", 1).handler(convert).start().await?;
    worker.watch().wait_for(|stats| stats.completed == 1).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
