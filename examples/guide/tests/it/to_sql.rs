//! Enqueues a typed job without a client.

use awa::testing::Database;
use awa::{Job, JobArgs, JobId};
use awa_devpg::Server;
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "charge_card")]
struct ChargeCard {
    order: i64,
}

async fn place_order(pool: &PgPool, order: i64) -> anyhow::Result<i64> {
    let mut transaction = pool.begin().await?;
    let (sql, json) = Job::from(ChargeCard { order }).to_sql("awa")?;
    let enqueue = sqlx::query_scalar(AssertSqlSafe(sql)).bind(json);
    let job = enqueue.fetch_one(&mut *transaction).await?;
    transaction.commit().await?;
    Ok(job)
}

#[tokio::test]
async fn a_job_is_enqueued_without_a_client() {
    let database = Database::new(&Server::shared().unwrap().uri()).await.unwrap();
    let pool = PgPool::connect(database.url()).await.unwrap();
    let id = JobId(place_order(&pool, 17).await.unwrap());
    let job = database.client().await.unwrap().load(id).await.unwrap().unwrap();
    assert_eq!((job.kind.as_str(), job.args.as_deref()), ("charge_card", Some(r#"{"order": 17}"#)));
}
