//! The layer that the guide's page on retries shows.

use anyhow::Context;
use awa::testing::{self, Database};
use awa::worker::Next;
use awa::{Attempt, CommitError, Failure, JobArgs, JobState, State, Worker};
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool};

async fn constraints_are_permanent(attempt: Attempt, next: Next) -> Result<(), Failure> {
    let rule = |error: &sqlx::Error, failure: Failure| {
        // SQLSTATE class 23 covers all constraint violations.
        match error.as_database_error().and_then(|error| error.code()) {
            Some(code) if code.starts_with("23") => Failure::permanent(failure.into_error()),
            _ => failure,
        }
    };
    // Deferred constraints are checked when the transaction of `attempt.begin` commits.
    let at_commit = |error: &CommitError, failure: Failure| {
        let CommitError::Failed(error) = error else { return failure };
        match error.sqlstate().map(|state| state.code()) {
            Some(code) if code.starts_with("23") => Failure::permanent(failure.into_error()),
            _ => failure,
        }
    };
    next.classify(rule).classify(at_commit).run(attempt).await
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "query", backoff = |_| std::time::Duration::from_secs(3600))]
struct Query {
    sql: String,
}

async fn direct(State(pool): State<PgPool>, query: Query) -> sqlx::Result<()> {
    sqlx::query(AssertSqlSafe(query.sql)).execute(&pool).await.map(drop)
}

async fn converted(pool: State<PgPool>, query: Query) -> Result<(), Failure> {
    Ok(direct(pool, query).await?)
}

async fn with_context(pool: State<PgPool>, query: Query) -> anyhow::Result<()> {
    direct(pool, query).await.context("store the order")
}

#[tokio::test]
async fn only_constraint_violations_are_permanent() -> anyhow::Result<()> {
    let database = Database::new(&awa_devpg::Server::shared()?.uri()).await?;
    let pool = PgPool::connect(database.url()).await?;
    sqlx::query("create table orders (id int primary key)").execute(&pool).await?;
    let jobs = testing::client(&["default"]).await?;
    let worker = || Worker::new(jobs.clone()).queue("default", 1).state(pool.clone());
    for worker in
        [worker().handler(direct), worker().handler(converted), worker().handler(with_context)]
    {
        let queries = ["insert into orders values (1), (1)", "select 1 / 0"];
        jobs.enqueue_many(queries.map(|sql| Query { sql: sql.into() })).await?;
        let ran = testing::drain(worker.layer(constraints_are_permanent)).await?;
        let states = Vec::from_iter(ran.iter().map(|job| job.state));
        assert_eq!(states, [JobState::Failed, JobState::Retryable]);
    }
    Ok(())
}

async fn commits(State(pool): State<PgPool>, attempt: Attempt, query: Query) -> anyhow::Result<()> {
    let mut transaction = attempt.begin(awa_sqlx::Sqlx(&pool)).await?;
    sqlx::query(AssertSqlSafe(query.sql)).execute(&mut *transaction).await.ok();
    Ok(transaction.commit().await?)
}

#[tokio::test]
async fn a_deferred_violation_is_permanent_too() -> anyhow::Result<()> {
    let database = Database::new(&awa_devpg::Server::shared()?.uri()).await?;
    let pool = PgPool::connect(database.url()).await?;
    sqlx::query("create table orders (id int unique initially deferred)").execute(&pool).await?;
    let jobs = database.client().await?;
    jobs.declare_queue("default", 1).await?;
    // The second commit fails because its transaction is aborted.
    let queries = ["insert into orders values (1), (1)", "select 1 / 0"];
    jobs.enqueue_many(queries.map(|sql| Query { sql: sql.into() })).await?;
    let worker = Worker::new(jobs).queue("default", 1).state(pool).handler(commits);
    let ran = testing::drain(worker.layer(constraints_are_permanent)).await?;
    let states = Vec::from_iter(ran.iter().map(|job| job.state));
    assert_eq!(states, [JobState::Failed, JobState::Retryable]);
    Ok(())
}
