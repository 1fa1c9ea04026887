//! Fulfils an order with a child job, and returns typed results.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "order", queue = "orders", output = String)]
struct Order {
    id: u64,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "print_label", queue = "orders", output = u64)]
struct PrintLabel {
    order: u64,
}

async fn order(attempt: Attempt, order: Order) -> Result<String, Failure> {
    let label = attempt.spawn("label", PrintLabel { order: order.id }).await?;
    let parcel = label.result().await?;
    Ok(format!("order {} is in parcel {parcel}", order.id))
}

async fn print_label(label: PrintLabel) -> std::io::Result<u64> {
    println!("printing a label for order {}", label.order);
    Ok(9_000 + label.order)
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("orders", 1).await?;
    let worker = Worker::new(jobs.clone()).queue("orders", 8);
    let worker = worker.workflow(order).workflow(print_label).start().await?;

    let order = jobs.track(Order { id: 17 }).await?;
    println!("{}", order.result::<String>(Duration::from_secs(60)).await?);
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
