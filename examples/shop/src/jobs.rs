//! The shop's jobs, and the functions that handle them.

use std::time::Duration;

use anyhow::Context;
use awa::{Attempt, Failure, JobArgs, State, Worker};
use serde::{Deserialize, Serialize};

use crate::{Shop, mail, views};

/// Takes the money for an order.
#[derive(Debug, PartialEq, Serialize, Deserialize, JobArgs)]
#[job(kind = "charge_card", queue = "orders", priority = 1, max_attempts = 10)]
pub struct ChargeCard {
    pub order: i64,
}

/// Writes to the customer.
#[derive(Debug, PartialEq, Serialize, Deserialize, JobArgs)]
#[job(kind = "send_receipt", queue = "orders")]
pub struct SendReceipt {
    pub order: i64,
}

/// Writes all that a customer has bought to a file. One at a time for each customer, and each may take an hour.
#[derive(Debug, PartialEq, Serialize, Deserialize, JobArgs)]
#[job(kind = "export", queue = "exports", key = "{customer}", deadline = Duration::from_secs(3600))]
pub struct Export {
    pub customer: String,
    pub rows: u64,
}

/// Adds up what was sold since the night before.
#[derive(Debug, Serialize, Deserialize, JobArgs)]
#[job(kind = "report", queue = "orders", priority = 4)]
pub struct Report {}

/// A worker for all jobs of the shop.
pub fn worker(shop: &Shop) -> Worker {
    Worker::new(shop.jobs.clone())
        .queue("orders", 16)
        .queue("exports", 2)
        .queue("views", 2 * views::CHUNK_SIZE)
        .queue("webhooks", 64)
        .handler(crate::webhooks::send)
        .state(shop.clone())
        .handler(charge_card)
        .handler(send_receipt)
        .handler(export)
        .handler(report)
        .chunk_handler(views::CHUNK_SIZE, views::CHUNK_DELAY, views::record)
        .handler(crate::transfers::collect)
        .workflow(crate::refunds::review)
        .workflow(crate::checkout::checkout)
        .workflow(crate::checkout::ship)
        .cron("nightly", "30 2 * * *", "Europe/London", Report {})
}

/// May run again after a crash: the bank is told the order's number, and takes the money for it once.
async fn charge_card(State(shop): State<Shop>, card: ChargeCard) -> anyhow::Result<()> {
    let find = sqlx::query_scalar("select cents from orders where id = $1").bind(card.order);
    let cents: i64 = find.fetch_one(&shop.pool).await.context("find the order")?;
    if cents <= 0 {
        anyhow::bail!(Failure::permanent("there is nothing to pay"));
    }
    println!("charging {cents} cents for order {}", card.order);
    let charged = sqlx::query("update orders set is_charged = true where id = $1").bind(card.order);
    charged.execute(&shop.pool).await?;
    Ok(())
}

async fn send_receipt(
    State(shop): State<Shop>,
    attempt: Attempt,
    receipt: SendReceipt,
) -> anyhow::Result<()> {
    let find = sqlx::query_as("select email, is_charged from orders where id = $1");
    let (email, is_charged): (String, bool) =
        find.bind(receipt.order).fetch_one(&shop.pool).await?;
    if !is_charged {
        anyhow::bail!(Failure::snooze(Duration::from_secs(5)));
    }
    mail::send(&attempt, &email, &format!("thank you for order {}", receipt.order)).await?;
    Ok(())
}

/// Goes on where the last attempt stopped, and stops when it is cancelled.
async fn export(State(shop): State<Shop>, attempt: Attempt, export: Export) -> anyhow::Result<()> {
    let first: u64 = attempt.checkpoint()?.unwrap_or(0);
    for line in first..export.rows {
        if attempt.is_cancelled() {
            anyhow::bail!(Failure::cancelled());
        }
        let insert = "insert into exported values ($1, $2) on conflict do nothing";
        let insert = sqlx::query(insert).bind(&export.customer).bind(line as i64);
        insert.execute(&shop.pool).await?;
        attempt.set_checkpoint(&(line + 1))?;
    }
    mail::send(&attempt, &export.customer, "your export is ready").await?;
    Ok(())
}

async fn report(State(shop): State<Shop>, attempt: Attempt, _report: Report) -> anyhow::Result<()> {
    let from = attempt.previous_due_at().context("not a scheduled job")?.rfc3339();
    let until = attempt.due_at().context("not a scheduled job")?.rfc3339();
    let sum = "select coalesce(sum(cents), 0)::bigint from orders
                where placed_at >= $1::timestamptz and placed_at < $2::timestamptz";
    let cents: i64 = sqlx::query_scalar(sum).bind(&from).bind(until).fetch_one(&shop.pool).await?;
    println!("sold since {from}: {cents} cents");
    Ok(())
}
