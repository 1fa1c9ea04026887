//! Deduplicates an order that is submitted twice, and its invoice.

use awa::{Client, JobArgs, Until};
use awa_sqlx::Sqlx;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "charge_card", queue = "orders")]
struct ChargeCard {
    order: i64,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "send_invoice", queue = "orders", key = "order-{order}", unique = Until::Forever)]
struct SendInvoice {
    order: i64,
}

/// Idempotent: the browser chooses `number`, so a repeated request inserts nothing.
async fn place_order(pool: &PgPool, jobs: &Client, number: i64) -> anyhow::Result<()> {
    let mut transaction = pool.begin().await?;
    let insert = sqlx::query("insert into orders (number) values ($1) on conflict do nothing");
    let inserted = insert.bind(number).execute(&mut *transaction).await?;
    if inserted.rows_affected() == 1 {
        jobs.enqueue(ChargeCard { order: number }).tx(Sqlx(&mut *transaction)).await?;
    }
    transaction.commit().await?;
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("orders", 1).await?;
    let pool = PgPool::connect(&url).await?;
    let table = "create table if not exists orders (number bigint primary key)";
    sqlx::query(table).execute(&pool).await?;

    place_order(&pool, &jobs, 17).await?;
    place_order(&pool, &jobs, 17).await?; // the browser timed out and retried
    println!("{} card to charge", jobs.counts("orders").await?.available);

    let by_checkout = jobs.enqueue(SendInvoice { order: 17 }).await?;
    let by_bookkeeping = jobs.enqueue(SendInvoice { order: 17 }).await?;
    println!("one invoice: {}", by_checkout == by_bookkeeping);
    Ok(())
}
