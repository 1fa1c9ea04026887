//! Workers behind a PgBouncer with one server connection, with and without a direct URL.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use awa::{Client, JobState, Worker};
use awa_core::ask::LockLane;
use awa_devpg::PgBouncer;
use tokio::sync::watch;
use tracing::level_filters::LevelFilter;

use crate::common::faults::soon;
use crate::common::log::Log;
use crate::common::{self, Bench, Staged, WAIT_MAX, job};

struct Tight {
    bench: Bench,
    /// The connection string through the pooler.
    url: String,
    _pooler: PgBouncer,
}

impl Tight {
    async fn new() -> Self {
        let bench = Bench::new().await;
        let pooler = PgBouncer::start(common::exclusive(), 1).unwrap();
        let url = common::of_database(&pooler.url(), &bench.database());
        Self { bench, url, _pooler: pooler }
    }

    async fn worker(&self, beat_every: Duration) -> Worker {
        let client = Client::connect(&self.url, &self.bench.schema).await.unwrap();
        Worker::new(client.with_heartbeats_every(beat_every)).queue("q", 1).maintenance(None)
    }

    /// Adds a handler that holds the pooler's connection until `done`. Also returns how often it started.
    fn hogging(&self, worker: Worker, done: watch::Receiver<bool>) -> (Worker, Arc<AtomicU32>) {
        let (url, starts) = (self.url.clone(), Arc::new(AtomicU32::new(0)));
        let started = Arc::clone(&starts);
        let worker = worker.fallback(move |_| {
            started.fetch_add(1, Ordering::Relaxed);
            let (url, mut done) = (url.clone(), done.clone());
            async move {
                let connection = awa::connect(url).await.unwrap();
                connection.batch_execute("begin").await.unwrap();
                done.wait_for(|done| *done).await.unwrap();
                Ok(())
            }
        });
        (worker, starts)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn a_handler_that_starves_the_heartbeat_does_not_restart_for_ever() {
    let tight = Tight::new().await;
    let (_never, done) = watch::channel(false);
    let (worker, starts) = tight.hogging(tight.worker(Duration::from_millis(500)).await, done);
    let id = tight.bench.client.enqueue(job(1).max_attempts(2)).await.unwrap();
    let working = worker.start().await.unwrap();
    soon("an attempt fails", working.watch().wait_for(|s| s.failed == 1)).await.unwrap();
    let row = tight.bench.client.load(id).await.unwrap().unwrap();
    assert_eq!((row.state, starts.load(Ordering::Relaxed)), (JobState::Retryable, 3));
    assert!(row.payload.as_deref().unwrap().contains("--direct-url"), "{row:?}");
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn heartbeats_on_a_direct_url_pass_a_full_pooler() {
    let tight = Tight::new().await;
    let bench = &tight.bench;
    let (finish, done) = watch::channel(false);
    let (worker, starts) = tight.hogging(tight.worker(Duration::from_secs(1)).await, done);
    bench.enqueue(1).await;
    let working = worker.direct_url(&bench.url).start().await.unwrap();
    let beats_after_a_lease = "select count(*) from S.workers w, pg_stat_activity a
         where a.datname = current_database() and a.state = 'idle in transaction'
           and w.beat_at > a.xact_start + interval '4 s'";
    bench.until(beats_after_a_lease, |n| n == 1).await;
    finish.send_replace(true);
    soon("the job completes", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
    assert_eq!(starts.load(Ordering::Relaxed), 1);
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn a_notification_on_a_direct_url_wakes_the_worker() {
    let tight = Tight::new().await;
    assert_is_woken(&tight, &tight.bench.url).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PgBouncer"]
async fn a_direct_url_may_lead_through_a_session_pooler() {
    let tight = Tight::new().await;
    let pooler = PgBouncer::start_in_session_mode(common::exclusive(), 2).unwrap();
    assert_is_woken(&tight, &common::of_database(&pooler.url(), &tight.bench.database())).await;
}

#[tokio::test]
#[ignore = "needs PgBouncer"]
async fn a_worker_listens_neither_unasked_nor_through_a_transaction_pooler() {
    let tight = Tight::new().await;
    let (bench, (log, _guard)) = (&tight.bench, Log::start(LevelFilter::INFO));
    let pooler = PgBouncer::start_in_session_mode(common::exclusive(), 20).unwrap();
    let url = common::of_database(&pooler.url(), &bench.database());
    let client = Client::connect(url, &bench.schema).await.unwrap();
    let worker = || Worker::new(client.clone()).queue("q", 1).fallback(|_| async { Ok(()) });
    for (worker, reason) in [
        (worker(), "LISTEN needs a direct URL"),
        (worker().direct_url(&tight.url), "delivers no notifications"),
    ] {
        let working = worker.start().await.unwrap();
        log.until(reason).await;
        bench.enqueue(1).await;
        soon("a poll", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
        working.shutdown(WAIT_MAX).await.unwrap();
    }
    let shared = awa::connect(&tight.url).await.unwrap();
    assert!(shared.query_typed("select pg_listening_channels()", &[]).await.unwrap().is_empty());
}

#[tokio::test]
#[ignore = "needs PgBouncer"]
async fn the_doctor_finds_a_pooler_on_every_driver() {
    let tight = Tight::new().await;
    for driver in ["own", "sqlx-0.8-unprepared"] {
        for (url, is_pooled) in [(&tight.url, true), (&tight.bench.url, false)] {
            let client = common::drivers::client_on(driver, url, &tight.bench.schema).await;
            let found = client.diagnose().await.unwrap();
            let has_pooler = found.iter().any(|finding| finding.problem == awa::Problem::Pooler);
            assert_eq!(has_pooler, is_pooled, "{driver}");
        }
    }
}

/// The lane is empty, so no poll leads to a claim; and it is locked, so the claim can be seen waiting.
async fn assert_is_woken(tight: &Tight, direct_url: &str) {
    let bench = &tight.bench;
    let (holding, mut gate) = Staged::stopped(LockLane { lane: bench.lane().await });
    let client = bench.client.clone();
    let holding = tokio::spawn(async move { client.run(holding).await });
    gate.reached().await;
    let worker = tight.worker(Duration::from_secs(5)).await.direct_url(direct_url);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    let listening = "select count(*) from pg_stat_activity
         where datname = current_database() and state = 'idle' and query like 'listen _awa%'";
    bench.until(listening, |n| n == 1).await;
    assert_eq!(bench.ungranted().await, 0);
    bench.client.notify_workers("q").await.unwrap();
    bench.blocked(1).await;
    gate.open();
    holding.await.unwrap().unwrap().unwrap();
    assert_eq!(working.shutdown(WAIT_MAX).await.unwrap().claimed, 0);
}

/// PgBouncer reports this with the same SQLSTATE as a lost server.
#[tokio::test]
#[ignore = "needs PgBouncer"]
async fn a_rejected_login_is_no_connection_error() {
    let url = PgBouncer::shared().unwrap().url();
    let error = awa::connect(format!("{url} user=stranger")).await.unwrap_err();
    assert!(error.sqlstate().is_some() && !error.is_connection(), "{error:#}");
}
