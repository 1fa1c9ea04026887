//! Waits for the value that a job computes.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, ResultError, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "quote", queue = "orders")]
struct Quote {
    items: u64,
}

async fn quote(attempt: Attempt, quote: Quote) -> Result<(), Failure> {
    if quote.items == 0 {
        return Err(Failure::permanent("the basket is empty"));
    }
    Ok(attempt.set_result(&(quote.items * 250))?)
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("orders", 1).await?;
    let worker = Worker::new(jobs.clone()).queue("orders", 8).handler(quote).start().await?;

    for items in [4, 0] {
        let handle = jobs.track(Quote { items }).await?.handle().to_string();
        // Any process that has the handle can wait.
        match jobs.tracked(handle.parse()?).result::<u64>(Duration::from_secs(60)).await {
            Ok(cents) => println!("{cents} cents"),
            Err(ResultError::Failed { error, .. }) => println!("{}", error.unwrap_or_default()),
            Err(other) => return Err(other.into()),
        }
    }
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
