//! sqlx reports a cancelled wait for the standby only in its log. Logging is global, so each setup runs in its own process.

use std::process::Stdio;
use std::time::Duration;

use awa::{Attempt, Client, ClientOptions, Error, Failure, Worker};
use awa_driver::core::ask::AwaitStandby;
use awa_driver::{Begin as _, Begun as _, Executor as _};
use awa_sqlx::Sqlx;
use tracing_subscriber::prelude::*;

use crate::common::faults::{private, until};
use crate::common::log::Log;
use crate::common::process::{self, Process};
use crate::common::{Bench, SCHEMA, drivers, job, standby, with_settings};

const SERVERS_WARNING: &str = "canceling wait for synchronous replication";
const UNDETECTED: &str = "cannot detect a cancelled wait";
pub(super) const HIDDEN: &str = "client_min_messages hides cancelled waits";

struct Stdout;

impl log::Log for Stdout {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        println!("{}", record.args());
    }

    fn flush(&self) {}
}

fn install_logger() {
    log::set_logger(&Stdout).unwrap();
    log::set_max_level(log::LevelFilter::Warn);
}

#[tokio::test]
#[ignore = "other tests run it"]
async fn service() {
    let Some(local) = process::client().await else { return };
    match process::setting("LOGGING").as_str() {
        "none" => {}
        filter => {
            let filter: tracing_subscriber::filter::Targets = filter.parse().unwrap();
            let layer = tracing_subscriber::fmt::layer().with_filter(filter);
            tracing_subscriber::registry().with(layer).init();
        }
    }
    let worker = Worker::new(local).queue("q", 1).maintenance(None);
    let worker = worker.fallback(|_: Attempt| async { Ok::<_, Failure>(()) });
    worker.start().await.unwrap().shutdown(Duration::from_secs(60)).await.unwrap();

    let url = with_settings(&process::setting("URL"), &["synchronous_commit=on"]);
    let client = drivers::client_on("sqlx-0.8", &url, SCHEMA).await;
    let local = drivers::client_on("sqlx-0.8", &process::setting("URL"), SCHEMA).await;
    local.enqueue(job(0)).await.unwrap();
    // The first warning decides whether `tracing` ever reports another.
    let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&drivers::sqlx_url(&url)).unwrap();
    let warn = sqlx_core_0_8::raw_sql::raw_sql("do $$ begin raise warning 'unrelated'; end $$");
    warn.execute(&pool).await.unwrap();

    let result = client.enqueue(job(1)).await;
    println!("unknown: {}", result.as_ref().is_err_and(Error::is_outcome_unknown));
    tracing::error!("still logging");
    process::released().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_cancelled_wait_is_detected_without_changing_the_services_log() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let lines = ["unknown: true", SERVERS_WARNING, "still logging"];
    let mut found = Vec::new();
    let expected = [
        ("none", [1, 0, 0]),
        ("error", [1, 0, 1]),
        ("info,sqlx=off", [1, 0, 1]),
        ("debug", [1, 1, 1]),
    ];
    for (logging, _) in expected {
        let test = "connections::sqlx_warnings::service";
        let service = Process::start(&bench, test, &[("LOGGING", logging)], Stdio::inherit());
        let output = tokio::task::spawn_blocking(|| service.finish());
        let output = standby::with_watchdog(&bench.sql, output).await.unwrap();
        found.push((logging, lines.map(|line| output.matches(line).count())));
    }
    assert_eq!(found, expected);
}

#[tokio::test]
#[ignore = "other tests run it"]
async fn service_with_only_a_logger() {
    let Some(_local) = process::client().await else { return };
    let local = process::setting("URL");
    let url = with_settings(&local, &["synchronous_commit=on"]);
    let early = drivers::client_on("sqlx-0.8", &url, SCHEMA).await;
    install_logger();
    let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&drivers::sqlx_url(&url)).unwrap();
    let created = Client::with_driver(awa_sqlx::driver(pool), SCHEMA).await.map(drop);
    for result in
        [created, early.enqueue(job(1)).await.map(drop), early.enqueue(job(2)).await.map(drop)]
    {
        println!("{result:?}");
    }
    // Neither needs `tracing` to see a cancelled wait.
    drivers::client_on("sqlx-0.8", &local, SCHEMA).await.enqueue(job(3)).await.unwrap();
    Client::connect(&url, SCHEMA).await.unwrap();
    tracing::error!("still logging");
    process::released().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_driver_that_cannot_see_a_cancelled_wait_is_rejected() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let test = "connections::sqlx_warnings::service_with_only_a_logger";
    let service = Process::start(&bench, test, &[], Stdio::inherit());
    let output = tokio::task::spawn_blocking(|| service.finish());
    let output = standby::with_watchdog(&bench.sql, output).await.unwrap();
    let rejections = output.matches(&format!("Err(this client {UNDETECTED}")).count();
    assert_eq!((rejections, output.matches("still logging").count()), (3, 1), "{output}");
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_cancelled_wait_is_detected_on_a_callers_connection() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let _finds_standby = Client::connect(standby::synchronous(&bench.url), SCHEMA).await.unwrap();
    let client = &bench.client;
    let mut missed = Vec::new();
    for level in ["notice", "error"] {
        let setting = format!("client_min_messages={level}");
        let url = with_settings(&bench.url, &["synchronous_commit=on", &setting]);
        let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&drivers::sqlx_url(&url)).unwrap();
        let mut connection = pool.acquire().await.unwrap();
        let enqueue = client.enqueue(job(1)).tx(Sqlx(&mut *connection));
        let enqueued = standby::with_watchdog(&bench.sql, enqueue).await.map(drop);

        let resume = client.resume(Some("q")).tx(Sqlx(&mut *connection));
        let resumed = standby::with_watchdog(&bench.sql, resume).await;

        let mut transaction = Sqlx(&mut *connection).begin().await.unwrap();
        client.embedded().end(transaction.executor(), AwaitStandby).await.unwrap().unwrap();
        let ended = standby::with_watchdog(&bench.sql, transaction.commit()).await;

        for (call, result) in [("enqueue", enqueued), ("resume", resumed), ("end", ended)] {
            if !result.as_ref().is_err_and(Error::is_outcome_unknown) {
                missed.push((level, call, result));
            }
        }

        // sqlx doesn't know of this transaction, which must stay the caller's.
        let mut own = Sqlx(&mut *connection);
        own.send_script("begin").await.unwrap();
        let undone = client.enqueue(job(2)).tx(&mut own).await.unwrap();
        let shown = own.send_script("show client_min_messages; rollback").await.unwrap();
        assert_eq!(shown[0].get(0), Some(level));
        assert!(client.load(undone).await.unwrap().is_none());
    }
    assert!(missed.is_empty(), "{missed:?}");
}

/// Skips the time until a client checks for a standby again.
async fn idle() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(30)).await;
    tokio::time::resume();
}

#[tokio::test]
#[ignore = "other tests run it"]
async fn service_with_two_pools() {
    let Some(_local) = process::client().await else { return };
    let admin = awa::connect(process::setting("ADMIN")).await.unwrap();
    let url = with_settings(&process::setting("URL"), &["synchronous_commit=on"]);
    let client = Client::connect(&url, SCHEMA).await.unwrap();
    let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&drivers::sqlx_url(&url)).unwrap();
    admin.batch_execute("alter system set synchronous_standby_names = 'down'").await.unwrap();
    admin.batch_execute("select pg_reload_conf()").await.unwrap();
    let probe = awa::connect(&url).await.unwrap();
    let write = format!("select {SCHEMA}.await_standby()");
    let (log, _guard) = Log::start(tracing::level_filters::LevelFilter::DEBUG);
    until("commits wait for the standby", async || {
        probe.batch_execute(&write).await.unwrap();
        log.count(SERVERS_WARNING) > 0
    })
    .await;
    idle().await;
    let mut connection = pool.acquire().await.unwrap();
    let result = client.enqueue(job(1)).tx(Sqlx(&mut *connection)).await;
    println!("unknown: {}", result.as_ref().is_err_and(Error::is_outcome_unknown));
    process::released().await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_client_finds_a_standby_that_becomes_synchronous_later() {
    let server = private(&[("synchronous_commit", "local")]);
    let bench = Bench::on(&server).await;
    let (log, _guard) = Log::start(tracing::level_filters::LevelFilter::WARN);
    let url = with_settings(&bench.url, &["synchronous_commit=on", "client_min_messages=error"]);
    let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&drivers::sqlx_url(&url)).unwrap();
    let pooled = ClientOptions { behind_pooler: true, ..Default::default() };
    let clients = [
        Client::with_driver(awa_sqlx::driver(pool), SCHEMA).await.unwrap(),
        Client::connect_with(&url, SCHEMA, pooled).await.unwrap(),
    ];
    assert_eq!(log.count(HIDDEN), 0);

    let test = "connections::sqlx_warnings::service_with_two_pools";
    let service = Process::start(&bench, test, &[("ADMIN", &bench.url)], Stdio::inherit());
    let output = tokio::task::spawn_blocking(|| service.finish());
    let output = standby::with_watchdog(&bench.sql, output).await.unwrap();
    assert!(output.contains("unknown: true"), "{output}");

    idle().await;
    for client in clients.iter().chain(&clients) {
        let result = standby::with_watchdog(&bench.sql, client.enqueue(job(2))).await;
        assert!(result.as_ref().is_err_and(Error::is_outcome_unknown), "{result:?}");
    }
    assert_eq!(log.count(HIDDEN), clients.len());
}
