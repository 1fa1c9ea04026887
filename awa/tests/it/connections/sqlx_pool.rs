//! A sqlx pool that the application or the network has left in a bad state.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Worker};
use awa_devpg::proxy::Proxy;
use sqlx_core_0_8::executor::Executor as _;
use sqlx_postgres_0_8::PgPoolOptions;
use tracing::level_filters::LevelFilter;

use crate::common::log::Log;
use crate::common::{Bench, SCHEMA, drivers, exclusive, job};

/// sqlx 0.8 leaves a transaction open if the future of `pool.begin()` is dropped.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_enqueue_commits_on_a_connection_that_was_left_in_a_transaction() {
    let bench = Bench::new().await;
    let url = drivers::sqlx_url(&bench.url);
    let pool = PgPoolOptions::new().max_connections(1).connect(&url).await.unwrap();
    let client = Client::with_driver(awa_sqlx::driver(pool.clone()), SCHEMA).await.unwrap();
    let mut lost = Vec::new();
    // The second round finds its statements prepared.
    for call in ["one", "many", "later", "tracked"].repeat(2) {
        pool.execute("begin").await.unwrap();
        let id = match call {
            "one" => client.enqueue(job(1)).await.unwrap(),
            "many" => client.enqueue_many([job(1), job(2)]).await.unwrap()[1],
            "later" => client.enqueue(job(1).run_in(Duration::from_secs(3_600))).await.unwrap(),
            _ => client.track(job(1)).await.unwrap().id(),
        };
        pool.execute("rollback").await.unwrap();
        client.flush_notifications().await;
        if bench.client.load(id).await.unwrap().is_none() {
            lost.push(call);
        }
    }
    assert!(lost.is_empty(), "{lost:?}");
}

/// sqlx retries a refused connection until its timeout, so the pool itself shows no difference.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_dead_pooler_is_not_reported_as_an_exhausted_pool() {
    let bench = Bench::new().await;
    let pooler = Proxy::to(exclusive()).unwrap();
    let url = format!("{} dbname={}", pooler.url(), bench.database());
    let client = drivers::client_on("sqlx-0.8", &url, SCHEMA).await;
    let (log, _guard) = Log::start(LevelFilter::DEBUG);
    let worker = Worker::new(client).queue("q", 1).direct_url(&*bench.url);
    let worker = worker.fallback(|_: Attempt| async { Ok::<_, Failure>(()) });
    let _running = worker.start().await.unwrap();
    drop(pooler);
    log.until("connecting to the database or its pooler failed").await;
    assert_eq!(log.count("exhausted pool"), 0);
}
