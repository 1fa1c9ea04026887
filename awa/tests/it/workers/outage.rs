//! A worker whose server goes away, on a server of its own.

use std::time::Duration;

use awa::{Attempt, Maintenance, MaintenanceService, Worker};
use awa_devpg::proxy::{Connections, Direction, Flow};
use awa_devpg::{Options, Server};
use tokio::sync::{mpsc, oneshot};
use tracing::level_filters::LevelFilter;

use crate::common::faults::{Faulty, private, soon, until};
use crate::common::log::Log;
use crate::common::{Bench, WAIT_MAX, drivers};

/// H60: a worker that can't store how attempts ended does not wait for ever when it is to stop: it says
/// how many ends are lost with it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn a_worker_ends_though_the_server_is_gone() {
    let options = Options { ignore_database_url: true, ..Options::default() };
    let server = Server::acquire(&options).unwrap();
    let bench = Bench::at(server.url(), "awa").await;
    bench.enqueue(3).await;
    let (begun, mut running) = mpsc::unbounded_channel();
    let (go, wait) = tokio::sync::watch::channel(false);
    let handler = move |_attempt| {
        begun.send(()).unwrap();
        let mut wait = wait.clone();
        async move {
            wait.wait_for(|go| *go).await.unwrap();
            Ok(())
        }
    };
    let worker = Worker::new(bench.client.clone()).queue("q", 8).fallback(handler);
    let working = worker.start().await.unwrap();
    for _ in 0..3 {
        running.recv().await.unwrap();
    }
    drop(bench);
    server.stop().unwrap();
    go.send(true).unwrap();
    let lost = working.shutdown(Duration::ZERO).await.unwrap_err();
    assert_eq!(lost.unstored(), Some(3), "{lost}");
    assert!(lost.to_string().contains("outcomes of 3 attempts"), "{lost}");
}

/// Kubernetes must not restart a worker because its database is away: it is alive, not ready, and ready again by itself.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_without_its_database_is_alive_and_not_ready() {
    let faulty = Faulty::new().await;
    let client = faulty.client().await.with_heartbeats_every(Duration::from_millis(500));
    let worker = Worker::new(client).queue("q", 1).maintenance(None);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    let health = working.health();
    assert!(health.is_live() && health.is_ready(), "{health}");
    assert!(health.to_string().starts_with("ready; "), "{health}");
    faulty.proxy.set(Connections::All, Direction::ToServer, Flow::Cut);
    until("it is not ready", async || !health.is_ready()).await;
    assert!(health.is_live() && !health.is_stopping(), "{health}");
    assert!(health.to_string().starts_with("waiting for the database; "), "{health}");
    faulty.proxy.set(Connections::All, Direction::ToServer, Flow::Pass);
    until("it is ready again", async || health.is_ready()).await;
    working.shutdown(WAIT_MAX).await.unwrap();
    assert!(health.is_live() && health.is_stopping() && !health.is_ready(), "{health}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_outage_and_its_end_are_logged_on_every_driver() {
    let faulty = Faulty::new().await;
    for driver in ["own", "sqlx-0.8"] {
        let (log, _guard) = Log::start(LevelFilter::WARN);
        let client = drivers::client_on(driver, &faulty.url, &faulty.bench.schema).await;
        let maintenance = MaintenanceService::start(client, Maintenance::default());
        faulty.proxy.set(Connections::All, Direction::ToServer, Flow::Cut);
        log.until("PostgreSQL can't be reached").await;
        faulty.proxy.set(Connections::All, Direction::ToServer, Flow::Pass);
        log.until("PostgreSQL is reachable again").await;
        drop(maintenance);
    }
}

/// The outage is longer than the usual lease of 2 s and the 3 s after which the leader, who has no outage, usually rescues.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_handler_outlasts_an_outage_with_a_longer_heartbeat_timeout() {
    let (faulty, beat) = (Faulty::new().await, Duration::from_millis(500));
    let bench = &faulty.bench;
    let observer = bench.client.clone().with_heartbeats_every(beat);
    let leader = MaintenanceService::start(observer.clone(), Maintenance::default());
    let client = faulty.client().await.with_heartbeats_every(beat);
    let (go, wait) = tokio::sync::watch::channel(false);
    let worker = |timeout| {
        let wait = wait.clone();
        let worker = Worker::new(client.clone()).queue("q", 1).maintenance(None);
        worker.heartbeat_timeout(timeout).fallback(move |_| {
            let mut wait = wait.clone();
            async move { Ok(wait.wait_for(|go| *go).await.map(drop)?) }
        })
    };
    for invalid in [beat, Duration::from_secs(3_601)] {
        let error = worker(invalid).start().await.err().unwrap();
        assert!(error.to_string().contains("heartbeat timeout"), "{error}");
    }

    let working = worker(WAIT_MAX).start().await.unwrap();
    bench.enqueue(1).await;
    until("the job is claimed", async || working.stats().claimed == 1).await;
    faulty.proxy.set(Connections::All, Direction::ToServer, Flow::Cut);
    bench
        .until("select count(*) from S.workers where beat_at < now() - interval '7 s'", |n| n == 1)
        .await;
    let listed = &observer.workers().await.unwrap()[0];
    assert_eq!((listed.is_silent, listed.heartbeat_timeout), (false, WAIT_MAX));
    faulty.proxy.set(Connections::All, Direction::ToServer, Flow::Pass);
    go.send_replace(true);
    until("the job completes", async || working.stats().completed == 1).await;
    let stats = working.shutdown(WAIT_MAX).await.unwrap();
    assert_eq!((stats.claimed, leader.stats().rescued), (1, 0));
}

/// Behind PgBouncer the connections stay open, and the pooler queues what the server does not answer.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn only_a_handler_with_a_longer_heartbeat_timeout_outlasts_a_frozen_server() {
    let server = private(&[]);
    let bench = Bench::on(&server).await;
    let client = bench.client.clone().with_heartbeats_every(Duration::from_millis(500));
    let (go, wait) = tokio::sync::watch::channel(false);
    let (begun, mut handlers) = mpsc::unbounded_channel();
    let mut start = async |configure: fn(Worker) -> Worker| {
        let (wait, begun) = (wait.clone(), begun.clone());
        let worker = Worker::new(client.clone()).queue("q", 1).fallback(move |attempt: Attempt| {
            let (mut wait, (alive, ended)) = (wait.clone(), oneshot::channel::<()>());
            begun.send((attempt.job_ref(), ended)).unwrap();
            async move {
                wait.wait_for(|go| *go).await?;
                drop(alive);
                Ok(())
            }
        });
        let working = configure(worker).start().await.unwrap();
        bench.enqueue(1).await;
        (working, soon("the handler starts", handlers.recv()).await.unwrap())
    };
    let (patient, (first, mut outlasting)) =
        start(|worker| worker.heartbeat_timeout(WAIT_MAX)).await;
    let (plain, (second, stopped)) = start(|worker| worker).await;

    server.freeze().unwrap();
    soon("the plain worker stops its handler", stopped).await.unwrap_err();
    // The other worker's last heartbeat may be one interval younger.
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(outlasting.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    server.thaw().unwrap();
    go.send_replace(true);
    until("both jobs complete", async || patient.stats().completed + plain.stats().completed == 2)
        .await;
    let restarted: Vec<_> = std::iter::from_fn(|| Some(handlers.try_recv().ok()?.0)).collect();
    assert!(restarted.contains(&second) && !restarted.contains(&first), "{restarted:?}");
    for working in [patient, plain] {
        working.shutdown(WAIT_MAX).await.unwrap();
    }
}
