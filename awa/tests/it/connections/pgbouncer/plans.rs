//! How claims and completions keep their plans behind PgBouncer. `.ci/run` uses an old version, and `.ci/deep` a new one.

use awa::{Client, Worker};
use awa_devpg::{PgBouncer, Server};

use crate::common::faults::{private, soon};
use crate::common::{self, Bench, WAIT_MAX, job};

/// A pooler with one server connection, so that a test can inspect it.
struct Single {
    bench: Bench,
    url: String,
    _pooler: PgBouncer,
    _server: Server,
}

impl Single {
    async fn new() -> Self {
        let server = private(&[("track_functions", "pl")]);
        let bench = Bench::on(&server).await;
        let pooler = PgBouncer::start(&server, 1).unwrap();
        let url = common::of_database(&pooler.url(), &bench.database());
        Self { bench, url, _pooler: pooler, _server: server }
    }

    /// Runs a job through the pooler. Returns whether claims are prepared on the server connection afterwards.
    async fn run_a_job(&self, prepared_statements: bool) -> bool {
        let url = format!("{} prepared_statements={prepared_statements}", self.url);
        let client = Client::connect(url, &self.bench.schema).await.unwrap();
        client.enqueue(job(1)).await.unwrap();
        let worker = Worker::new(client).queue("q", 1).maintenance(None);
        let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
        soon("the job completes", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
        // Asked before the shutdown: PgBouncer closes the server connection if a client leaves during a query, or if it is idle.
        let prepared = "select exists (select from pg_prepared_statements where statement like '%ready_claim_attempt_batches%')";
        let pooled = awa::connect(&self.url).await.unwrap();
        let is_prepared = pooled.query_typed(prepared, &[]).await.unwrap()[0].get(0);
        working.shutdown(WAIT_MAX).await.unwrap();
        is_prepared
    }

    /// Whether this PgBouncer replaces the names of prepared statements.
    async fn tracks_statements(&self) -> bool {
        let pooled = awa::connect(&self.url).await.unwrap();
        let own = "select name from pg_prepared_statements where statement = current_query()";
        pooled.query_one(own, &[]).await.unwrap().get::<_, &str>(0).starts_with("PGBOUNCER")
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn statements_are_prepared_only_if_the_pooler_tracks_them() {
    let single = Single::new().await;
    assert_eq!(single.run_a_job(true).await, single.tracks_statements().await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn functions_are_the_default() {
    let single = Single::new().await;
    assert!(!single.run_a_job(false).await);
    let called = "select count(*) from pg_stat_user_functions
                   where funcname in ('enqueue_one', 'cached_poll', 'cached_position', 'cached_claim', 'complete_single')";
    single.bench.until(called, |n| n == 5).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn jobs_run_without_the_functions() {
    let single = Single::new().await;
    single.bench.execute("drop function S.cached_claim").await;
    assert!(!single.run_a_job(false).await);
}
