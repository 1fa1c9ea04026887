//! A worker learns nothing from a read-only server.

use std::time::Duration;

use awa::{Client, Limits, Worker};
use awa_core::ops::{Claim, LaneLock};
use awa_core::{Window, limits};
use awa_devpg::{Options, proxy::Proxy};
use awa_driver::core::ops::SamplingPoll;

use crate::common::drivers::{self, DRIVERS};
use crate::common::faults::{private, soon, until};
use crate::common::{Bench, SCHEMA, job, of_database};

/// A standby's snapshot omits open transactions, so a window that kept it would skip their jobs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn no_poll_or_empty_claim_returns_a_standbys_snapshot() {
    let primary = private(&[]);
    let bench = Bench::on(&primary).await;
    let lane = bench.lane().await;
    let known = bench.known_window().await;
    let standby = primary.standby(&Options::default()).unwrap();
    let url = of_database(standby.url(), &bench.database());
    for driver in DRIVERS {
        let client = drivers::client_on(driver, &url, SCHEMA).await;
        for window in [Window::default(), known.clone()] {
            let polled = client.run(SamplingPoll::new(vec![(lane, window.clone())])).await;
            assert!(polled.unwrap_err().is_read_only(), "{driver}");
            let claim = Claim::new(lane, window, 1, limits::CLAIM_BYTES_MAX, None).unwrap();
            assert!(client.run(claim).await.unwrap_err().is_read_only(), "{driver}");
        }
        // Dashboards and reports may still read there.
        assert_eq!(client.counts("q").await.unwrap().available, 0);
        assert!(client.requiring_writable().counts("q").await.unwrap_err().is_read_only());
    }
}

async fn make_read_only(bench: &Bench) {
    bench.execute("alter system set default_transaction_read_only = on").await;
    bench.execute("select pg_reload_conf()").await;
    let is_read_only = "select current_setting('transaction_read_only')::boolean::int";
    bench.until(is_read_only, |is| is == 1).await;
}

/// A connection uses the shortcut for single jobs only after its first claim.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_empty_claim_of_one_job_fails_on_a_read_only_server() {
    let server = private(&[]);
    let bench = Bench::on(&server).await;
    let window = bench.known_window().await;
    let claim = Claim::new(bench.lane().await, window, 1, limits::CLAIM_BYTES_MAX, None).unwrap();
    let claim = claim.locking(LaneLock::Try);
    let client = Client::connect(&bench.url, SCHEMA).await.unwrap();
    client.run(claim.clone()).await.unwrap().unwrap();
    make_read_only(&bench).await;
    let fails = async || client.run(claim.clone()).await.is_err_and(|error| error.is_read_only());
    until("the claim fails", fails).await;
}

/// The old server keeps its sessions. These workers neither lead nor share a pool, so nothing but a poll can tell them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
async fn idle_workers_follow_a_switchover() {
    let old = private(&[]);
    let bench = Bench::on(&old).await;
    let proxy = Proxy::to(&old).unwrap();
    let url = of_database(&proxy.url(), &bench.database());
    let mut workers = Vec::new();
    for (driver, is_limited) in DRIVERS.into_iter().flat_map(|d| [(d, false), (d, true)]) {
        let queue = format!("{driver} {is_limited}");
        bench.client.declare_queue(&queue, 1).await.unwrap();
        if is_limited {
            bench.client.set_limits(&queue, Limits::new().running(2)).await.unwrap();
        }
        bench.client.enqueue(job(0).queue(&queue)).await.unwrap();
        let worker = Worker::new(drivers::client_on(driver, &url, SCHEMA).await).queue(&queue, 4);
        let worker = worker.maintenance(None).fallback(|_| async { Ok(()) }).start().await.unwrap();
        soon(&queue, worker.watch().wait_for(|stats| stats.completed == 1)).await.unwrap();
        workers.push((queue, worker));
    }
    bench.until("select count(*) from S.flow_attempts", |attempts| attempts == 0).await;
    let new = old.standby(&Options::default()).unwrap();
    make_read_only(&bench).await;
    new.promote().unwrap();
    proxy.redirect(&new).unwrap();

    let url = of_database(new.url(), &bench.database());
    let producer = Client::connect(&url, SCHEMA).await.unwrap();
    producer.enqueue_many(workers.iter().map(|(queue, _)| job(1).queue(queue))).await.unwrap();
    for (queue, worker) in &workers {
        soon(queue, worker.watch().wait_for(|stats| stats.completed == 2)).await.unwrap();
    }
    let others = "select count(*) from pg_stat_activity where query like 'listen %'";
    bench.until(others, |listeners| listeners == 0).await;
    for (_, worker) in workers {
        worker.shutdown(Duration::from_secs(30)).await.unwrap();
    }
}

/// A lagging standby would report an attempt as ended, a step as missing or a job as replaced.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_reads_of_an_attempt_fail_on_a_read_only_server() {
    let server = private(&[]);
    let bench = Bench::on(&server).await;
    let (sender, mut attempts) = tokio::sync::mpsc::unbounded_channel();
    let mut running = Vec::new();
    for driver in DRIVERS {
        let sender = sender.clone();
        let worker = Worker::new(drivers::client_on(driver, &bench.url, SCHEMA).await);
        let worker = worker.queue("q", 1).maintenance(None).fallback(move |attempt| {
            sender.send(attempt.client().clone()).unwrap();
            std::future::pending()
        });
        let worker = worker.start().await.unwrap();
        bench.enqueue(1).await;
        running.push((worker, soon(driver, attempts.recv()).await.unwrap()));
    }
    make_read_only(&bench).await;
    for (_, client) in &running {
        let fails = async || client.counts("q").await.is_err_and(|error| error.is_read_only());
        until("the read fails", fails).await;
    }
}
