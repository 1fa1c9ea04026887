//! Enqueues jobs and ends attempts as a service on `sqlx` does: in its own transactions and savepoints.

use std::time::Duration;

use awa::{Attempt, Client, CommitError, Failure, Job, JobState, Worker, testing};
use awa_devpg::Server;
use awa_sqlx::Sqlx;
use sqlx_core_0_9::acquire::Acquire as _;
use sqlx_core_0_9::executor::Executor as _;
use sqlx_core_0_9::row::Row as _;
use sqlx_postgres_0_9::{PgConnection, PgPool, PgPoolOptions};

use crate::common::url;

/// Jobs exist if the caller's transaction commits; those of a savepoint, if it isn't rolled back.
/// Jobs that are due later go the same way.
#[tokio::test]
async fn jobs_share_the_fate_of_the_callers_transaction() {
    let server = Server::shared().unwrap();
    awa::migrate(server.url(), "over_sqlx").await.unwrap();
    let client = Client::connect(server.url(), "over_sqlx").await.unwrap();
    client.declare_queue("mail", 1).await.unwrap();
    let pool = PgPoolOptions::new().max_connections(1).connect(&url(server.url())).await.unwrap();
    let job = |to: &str| Job::new("send", &to).queue("mail");
    let total = async || client.counts("mail").await.unwrap().total();

    let mut undone = pool.begin().await.unwrap();
    client.enqueue_many(vec![job("nobody")]).tx(Sqlx(&mut *undone)).await.unwrap();
    undone.rollback().await.unwrap();
    assert_eq!(total().await, 0);

    let mut kept = pool.begin().await.unwrap();
    let first = client.enqueue_many(vec![job("ada")]).tx(Sqlx(&mut *kept)).await.unwrap();
    let mut savepoint = kept.begin().await.unwrap();
    client.enqueue_many(vec![job("eve"); 3]).tx(Sqlx(&mut *savepoint)).await.unwrap();
    savepoint.rollback().await.unwrap();
    let later = job("bob").run_in(Duration::from_secs(3600));
    let both = client.enqueue_many(vec![job("cy"), later]).tx(Sqlx(&mut *kept)).await.unwrap();
    assert_eq!(total().await, 0, "nothing is seen before the COMMIT");
    kept.commit().await.unwrap();
    assert_eq!(total().await, 3);
    let mut cancelling = pool.begin().await.unwrap();
    let grace = Duration::from_secs(10);
    let requests = client.cancel(&first, grace).tx(Sqlx(&mut *cancelling)).await.unwrap();
    cancelling.commit().await.unwrap();
    assert_eq!(requests.len(), 1, "one for each job");
    for job in [first, both].concat() {
        assert!(client.load(job).await.unwrap().is_some(), "{job}");
    }
}

/// A job that a constraint of the service's own refuses is no sign of a damaged schema.
#[tokio::test]
async fn a_refused_job_is_no_damage() {
    let server = Server::shared().unwrap();
    awa::migrate(server.url(), "refused_over_sqlx").await.unwrap();
    let client = Client::connect(server.url(), "refused_over_sqlx").await.unwrap();
    client.declare_queue("mail", 1).await.unwrap();
    let refuse =
        "alter table refused_over_sqlx.ready_entries add constraint no_spam check (kind <> 'spam')";
    awa::connect(server.url()).await.unwrap().batch_execute(refuse).await.unwrap();
    let pool = PgPoolOptions::new().max_connections(1).connect(&url(server.url())).await.unwrap();
    let mut transaction = pool.begin().await.unwrap();
    let spam = Job::new("spam", &1).queue("mail");
    let refused = client.enqueue_many(vec![spam]).tx(Sqlx(&mut *transaction)).await.unwrap_err();
    assert!(refused.as_mismatch().is_none(), "{refused:#}");
    assert_eq!(refused.sqlstate().map(|state| state.code()), Some("23514"), "{refused:#}");
}

/// A handler's own rows, a follow-up job and the success are stored together, on a pool or on a connection; nothing is stored if the attempt
/// has ended, or if the connection is in a transaction already, whose end the handler couldn't be sure of.
#[tokio::test]
async fn a_handler_commits_its_rows_with_its_success() {
    let server = Server::shared().unwrap();
    awa::migrate(server.url(), "ends_over_sqlx").await.unwrap();
    let client = Client::connect(server.url(), "ends_over_sqlx").await.unwrap();
    client.declare_queue("mail", 1).await.unwrap();
    let pool = PgPoolOptions::new().max_connections(1).connect(&url(server.url())).await.unwrap();
    execute(&mut pool.acquire().await.unwrap(), "create table ends_over_sqlx.sent (n int)")
        .await
        .unwrap();

    let shared = pool.clone();
    let handler = move |attempt: Attempt, step: u8| store(attempt, step, shared.clone());
    client.enqueue(Job::new("send", &0).queue("mail")).await.unwrap();
    let worker = Worker::new(client.clone()).queue("mail", 1).handler_of("send", handler);
    let ended = testing::drain(worker).await.unwrap();
    assert_eq!(ended.iter().map(|row| row.state).collect::<Vec<_>>(), [JobState::Completed; 2]);
    let sent = pool.fetch_one("select count(*) from ends_over_sqlx.sent").await.unwrap();
    assert_eq!(sent.get::<i64, _>(0), 2);
}

async fn execute(connection: &mut PgConnection, sql: &'static str) -> Result<(), Failure> {
    connection.execute(sql).await?;
    Ok(())
}

/// The handler of [`a_handler_commits_its_rows_with_its_success`].
async fn store(attempt: Attempt, step: u8, pool: PgPool) -> Result<(), Failure> {
    const INSERT: &str = "insert into ends_over_sqlx.sent values (1)";
    if step == 0 {
        let mut transaction = attempt.begin(Sqlx(&pool)).await?;
        execute(&mut transaction, INSERT).await?;
        transaction.enqueue(Job::new("send", &1).queue("mail")).await?;
        return Ok(transaction.commit().await?);
    }
    let mut connection = pool.acquire().await?;
    let mut outer = connection.begin().await?;
    assert!(attempt.begin(Sqlx(&mut *outer)).await.is_err(), "no savepoint");
    outer.rollback().await?;
    let mut transaction = attempt.begin(Sqlx(&mut *connection)).await?;
    execute(&mut transaction, INSERT).await?;
    transaction.commit().await?;
    let mut late = attempt.begin(Sqlx(&mut *connection)).await?;
    execute(&mut late, INSERT).await?;
    assert!(matches!(late.commit().await, Err(CommitError::Ended)));
    Ok(())
}
