//! Suspends an order until the payment provider calls back.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, State, Worker};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "order", queue = "orders", output = String)]
struct Order {}

/// Stands in for a payment provider, which receives the token as part of a callback URL.
type Provider = mpsc::Sender<String>;

async fn order(
    State(provider): State<Provider>,
    attempt: Attempt,
    _: Order,
) -> Result<String, Failure> {
    let paid = attempt.signal("paid").await?;
    attempt.step("request payment", || provider.send(paid.token().to_owned())).await?;
    match paid.wait::<u64>(Duration::from_secs(3 * 86_400)).await? {
        Some(cents) => Ok(format!("received {cents} cents")),
        None => Err(Failure::permanent("not paid within three days")),
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("orders", 1).await?;
    let (provider, mut requests): (Provider, _) = mpsc::channel(8);
    let worker = Worker::new(jobs.clone()).queue("orders", 8).state(provider);
    let worker = worker.workflow(order).start().await?;

    let order = jobs.track(Order {}).await?;
    if let Some(token) = requests.recv().await {
        // Your webhook does this. Providers often deliver twice.
        println!("{}", jobs.signal(&token, &1000).await?);
        println!("{}", jobs.signal(&token, &1000).await?);
    }
    println!("{}", order.result::<String>(Duration::from_secs(60)).await?);
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
