//! Stores an order and its two jobs in one transaction.

use awa::{Client, JobArgs};
use awa_sqlx::Sqlx;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "charge_card", queue = "orders")]
struct ChargeCard {
    order: i64,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "send_receipt", queue = "orders")]
struct SendReceipt {
    order: i64,
}

async fn place_order(pool: &PgPool, jobs: &Client, email: &str) -> anyhow::Result<i64> {
    let mut transaction = pool.begin().await?;
    let insert = sqlx::query_scalar("insert into orders (email) values ($1) returning id");
    let order = insert.bind(email).fetch_one(&mut *transaction).await?;
    jobs.enqueue(ChargeCard { order }).tx(Sqlx(&mut *transaction)).await?;
    jobs.enqueue(SendReceipt { order }).tx(Sqlx(&mut *transaction)).await?;
    transaction.commit().await?;
    Ok(order)
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("orders", 1).await?;
    let pool = PgPool::connect(&url).await?;
    let table = "create table if not exists orders (
                   id bigint generated always as identity primary key, email text not null)";
    sqlx::query(table).execute(&pool).await?;

    let order = place_order(&pool, &jobs, "ada@example.org").await?;
    println!("order {order} stored with {} jobs", jobs.counts("orders").await?.available);
    Ok(())
}
