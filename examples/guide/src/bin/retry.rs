//! Charges cards through an unreliable bank API.

use std::time::Duration;

use anyhow::bail;
use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "charge_card", queue = "orders", max_attempts = 10)]
#[job(backoff = |failed| Duration::from_secs(1) * failed)]
struct ChargeCard {
    order: i64,
}

#[derive(Debug)]
enum Response {
    Paid,
    TimedOut,
    Declined,
    BankClosed,
}

/// Simulates a network call.
fn call_bank(order: i64, attempt: i16) -> Response {
    match (order, attempt) {
        (1, 1) => Response::TimedOut,
        (2, _) => Response::Declined,
        (3, _) => Response::BankClosed,
        (_, _) => Response::Paid,
    }
}

async fn charge_card(attempt: Attempt, card: ChargeCard) -> anyhow::Result<()> {
    let response = call_bank(card.order, attempt.number());
    println!("order {}, attempt {}: {response:?}", card.order, attempt.number());
    match response {
        Response::Paid => Ok(()),
        Response::TimedOut => bail!("the bank timed out"),
        Response::Declined => bail!(Failure::permanent("card declined")),
        Response::BankClosed => bail!(Failure::snooze(Duration::from_secs(3600))),
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("orders", 1).await?;
    jobs.enqueue_many([1, 2, 3].map(|order| ChargeCard { order })).await?;

    let worker = Worker::new(jobs).queue("orders", 1).handler(charge_card).start().await?;
    worker.watch().wait_for(|stats| stats.completed == 1).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
