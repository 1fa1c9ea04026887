//! sqlx reports a cancelled wait for the standby only in its log. Logging is global, so each setup runs in its own process.

use std::process::Stdio;
use std::time::Duration;

use awa::{Attempt, Client, ClientOptions, Error, Failure, Worker};
use tracing_subscriber::prelude::*;

use crate::common::faults::{private, until};
use crate::common::log::Log;
use crate::common::process::{self, Process};
use crate::common::{Bench, SCHEMA, drivers, job, standby, with_settings};

const SERVERS_WARNING: &str = "canceling wait for synchronous replication";
pub(super) const UNDETECTED: &str = "cannot detect a cancelled wait";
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

#[tokio::test]
#[ignore = "a process of the test below"]
async fn service() {
    let Some(local) = process::client().await else { return };
    match process::setting("LOGGING").as_str() {
        "none" => {}
        "log" => {
            log::set_logger(&Stdout).unwrap();
            log::set_max_level(log::LevelFilter::Warn);
        }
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
#[ignore = "slow tier"]
async fn a_cancelled_wait_is_detected_without_changing_the_services_log() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let lines = ["unknown: true", UNDETECTED, SERVERS_WARNING, "still logging"];
    let mut found = Vec::new();
    let expected = [
        ("log", [0, 1, 1, 1]),
        ("none", [1, 0, 0, 0]),
        ("error", [1, 0, 0, 1]),
        ("info,sqlx=off", [1, 0, 0, 1]),
        ("debug", [1, 0, 1, 1]),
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
#[ignore = "slow tier"]
async fn a_cancelled_wait_is_detected_on_a_callers_connection() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    let url = with_settings(&bench.url, &["synchronous_commit=on"]);
    let client = Client::connect(&url, SCHEMA).await.unwrap();
    let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&drivers::sqlx_url(&url)).unwrap();
    let mut connection = pool.acquire().await.unwrap();
    let enqueue = client.enqueue(job(1)).tx(awa_sqlx::Sqlx(&mut *connection));
    let result = standby::with_watchdog(&bench.sql, enqueue).await;
    assert!(result.as_ref().is_err_and(Error::is_outcome_unknown), "{result:?}");
}

fn checking_often() -> ClientOptions {
    ClientOptions { answer_within: Duration::from_secs(2), ..Default::default() }
}

#[tokio::test]
#[ignore = "a process of the test below"]
async fn service_with_two_pools() {
    let Some(_local) = process::client().await else { return };
    let admin = awa::connect(process::setting("ADMIN")).await.unwrap();
    let url = with_settings(&process::setting("URL"), &["synchronous_commit=on"]);
    let client = Client::connect_with(&url, SCHEMA, checking_often()).await.unwrap();
    let pool = sqlx_postgres_0_8::PgPool::connect_lazy(&drivers::sqlx_url(&url)).unwrap();
    admin.batch_execute("alter system set synchronous_standby_names = 'down'").await.unwrap();
    admin.batch_execute("select pg_reload_conf()").await.unwrap();
    until("a cancelled wait is detected", async || {
        let mut connection = pool.acquire().await.unwrap();
        let result = client.enqueue(job(1)).tx(awa_sqlx::Sqlx(&mut *connection)).await;
        result.as_ref().is_err_and(Error::is_outcome_unknown)
    })
    .await;
    println!("unknown: true");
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
    let pooled = ClientOptions { behind_pooler: true, ..checking_often() };
    let clients = [
        Client::with_driver_options(awa_sqlx::driver(pool), SCHEMA, checking_often())
            .await
            .unwrap(),
        Client::connect_with(&url, SCHEMA, pooled).await.unwrap(),
    ];
    assert_eq!(log.count(HIDDEN), 0);

    let test = "connections::sqlx_warnings::service_with_two_pools";
    let service = Process::start(&bench, test, &[("ADMIN", &bench.url)], Stdio::inherit());
    let output = tokio::task::spawn_blocking(|| service.finish());
    let output = standby::with_watchdog(&bench.sql, output).await.unwrap();
    assert!(output.contains("unknown: true"), "{output}");

    // These clients are older than the service's, so their checks are due too.
    for client in clients.iter().chain(&clients) {
        let result = standby::with_watchdog(&bench.sql, client.enqueue(job(2))).await;
        assert!(result.as_ref().is_err_and(Error::is_outcome_unknown), "{result:?}");
    }
    assert_eq!(log.count(HIDDEN), clients.len());
}
