//! Tests of a service that reminds its customers a day after their order.

use std::time::Duration;

use awa::testing::{self, Database};
use awa::{Attempt, Client, Failure, Job, JobArgs, JobState, Worker};
use awa_sqlx::Sqlx;
use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgPool};

const DAY: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, PartialEq, Serialize, Deserialize, JobArgs)]
#[job(kind = "remind", queue = "mail")]
struct Remind {
    order: i64,
}

async fn place_order(postgres: &mut PgConnection, jobs: &Client, order: i64) -> anyhow::Result<()> {
    sqlx::query("insert into orders values ($1)").bind(order).execute(&mut *postgres).await?;
    jobs.enqueue(Job::from(Remind { order }).run_in(DAY)).tx(Sqlx(postgres)).await?;
    Ok(())
}

async fn remind(attempt: Attempt, remind: Remind) -> Result<(), Failure> {
    attempt.progress("writing")?;
    if remind.order > 0 { Ok(()) } else { Err(Failure::permanent("no such order")) }
}

/// On PostgreSQL: each test gets its own database.
#[tokio::test]
async fn an_order_has_a_reminder() -> anyhow::Result<()> {
    let server = awa_devpg::Server::shared()?; // $DATABASE_URL, or a private server
    let database = Database::new(&server.uri()).await?;
    let jobs = database.client().await?;
    jobs.declare_queue("mail", 1).await?;
    let pool = PgPool::connect(database.url()).await?;
    sqlx::query("create table orders (id bigint)").execute(&pool).await?;

    let mut transaction = pool.begin().await?;
    place_order(&mut transaction, &jobs, 17).await?;
    let reminders: Vec<Remind> = testing::enqueued(&jobs).tx(Sqlx(&mut *transaction)).await?;
    assert_eq!(reminders, [Remind { order: 17 }]);
    Ok(())
}

/// In memory: the test controls the clock.
#[tokio::test]
async fn the_reminder_waits_for_a_day() -> anyhow::Result<()> {
    let jobs = testing::client(&["mail"]).await?;
    jobs.enqueue(Job::from(Remind { order: 17 }).run_in(DAY)).await?;
    let worker = || Worker::new(jobs.clone()).queue("mail", 1).handler(remind);
    assert!(testing::drain(worker()).await?.is_empty());
    testing::advance(&jobs, DAY).await?;
    assert_eq!(testing::drain(worker()).await?[0].state, JobState::Completed);
    Ok(())
}

/// The handler alone.
#[tokio::test]
async fn a_reminder_without_an_order_fails_permanently() -> anyhow::Result<()> {
    let attempt = testing::attempt(Remind { order: 0 }).await?;
    let result = remind(attempt.clone(), Remind { order: 0 }).await;
    assert_eq!(result, Err(Failure::permanent("no such order")));
    assert_eq!(testing::progress::<String>(&attempt)?.as_deref(), Some("writing"));
    Ok(())
}
