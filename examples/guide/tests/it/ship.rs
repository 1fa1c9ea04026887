//! A handler that stores its own row together with its job's success, as the guide's page on handlers shows it.

use awa::testing::{self, Database};
use awa::{Attempt, JobArgs, JobState, State, Worker};
use awa_sqlx::Sqlx;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "ship", queue = "orders")]
struct Ship {
    order: i64,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, JobArgs)]
#[job(kind = "send_receipt", queue = "mail")]
struct SendReceipt {
    order: i64,
}

async fn ship(State(pool): State<PgPool>, attempt: Attempt, ship: Ship) -> anyhow::Result<()> {
    let mut transaction = attempt.begin(Sqlx(&pool)).await?;
    let update = sqlx::query("update orders set is_shipped = true where id = $1");
    update.bind(ship.order).execute(&mut *transaction).await?;
    transaction.enqueue(SendReceipt { order: ship.order }).await?;
    transaction.commit().await?; // the update, the new job and this job's completion
    Ok(())
}

#[tokio::test]
async fn a_handler_stores_its_row_with_its_success() -> anyhow::Result<()> {
    let server = awa_devpg::Server::shared()?;
    let database = Database::new(&server.uri()).await?;
    let jobs = database.client().await?;
    jobs.declare_queue("orders", 1).await?;
    jobs.declare_queue("mail", 1).await?;
    let pool = PgPool::connect(database.url()).await?;
    let table = "create table orders as select 17::bigint as id, false as is_shipped";
    sqlx::query(table).execute(&pool).await?;
    jobs.enqueue(Ship { order: 17 }).await?;
    let worker = Worker::new(jobs.clone()).queue("orders", 1).state(pool.clone()).handler(ship);
    assert_eq!(testing::drain(worker).await?[0].state, JobState::Completed);
    assert!(sqlx::query_scalar::<_, bool>("select is_shipped from orders").fetch_one(&pool).await?);
    let receipts: Vec<SendReceipt> = testing::enqueued(&jobs).await?;
    assert_eq!(receipts, [SendReceipt { order: 17 }]);
    Ok(())
}
