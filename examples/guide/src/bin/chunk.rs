//! Indexes five products with two calls to a search service.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "index_product", queue = "search")]
struct IndexProduct {
    name: String,
}

async fn index(jobs: Vec<(Attempt, IndexProduct)>) -> anyhow::Result<Vec<Result<(), Failure>>> {
    println!("indexing {} products", jobs.len());
    let outcomes = jobs.iter().map(|(_attempt, product)| match product.name.as_str() {
        "" => Err(Failure::permanent("the product has no name")),
        _ => Ok(()),
    });
    Ok(outcomes.collect())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("search", 1).await?;
    let names = ["kettle", "", "teapot", "cup", "saucer"];
    jobs.enqueue_many(names.map(|name| IndexProduct { name: name.into() })).await?;

    let worker = Worker::new(jobs)
        .queue("search", 6)
        .chunk_handler(3, Duration::from_secs(1), index) // up to 3 jobs, or after 1 s
        .start()
        .await?;
    worker.watch().wait_for(|stats| stats.completed + stats.failed == 5).await?;
    let stats = worker.shutdown(Duration::from_secs(8)).await?;
    println!("{} completed, {} failed", stats.completed, stats.failed);
    Ok(())
}
