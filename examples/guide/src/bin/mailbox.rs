//! Collects two approvals, each from a different reviewer.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

const DAY: Duration = Duration::from_secs(86_400);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "review", queue = "reviews", output = String)]
struct Review {
    id: i64,
}

async fn review(attempt: Attempt, review: Review) -> Result<String, Failure> {
    let mut approvals = attempt.mailbox_at("approvals", &format!("review/{}", review.id)).await?;
    let mut reviewers = Vec::new();
    for n in 1..=2 {
        let reviewer = approvals.next::<String>(&format!("approval {n}"), DAY).await?;
        reviewers.push(reviewer.ok_or_else(|| Failure::permanent("no approval for a day"))?);
    }
    reviewers.extend(approvals.close::<String>().await?);
    Ok(format!("approved by {}", reviewers.join(" and ")))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("reviews", 1).await?;
    let worker = Worker::new(jobs.clone()).queue("reviews", 8).workflow(review).start().await?;

    let review = jobs.track(Review { id: 7 }).await?;
    for reviewer in ["Ada", "Ada", "Bob"] {
        println!("{}", jobs.send("review/7", reviewer).id(reviewer).await?);
    }
    println!("{}", review.result::<String>(Duration::from_secs(60)).await?);
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
