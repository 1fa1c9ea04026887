//! The records' reference load, as far as it is the same on every machine.

use std::time::Duration;

use awa::Worker;
use awa_devpg::{Options, Server};
use tokio::sync::watch;

use crate::common::{Bench, job};

const OFFERED: i64 = 20_000;
/// Jobs of a transaction.
const BATCH: i64 = 100;
/// 1.8 KiB.
const WAL_BYTES_MAX: i64 = 1843;

/// R026-32: one shard, one claimer, claims of up to 512 and 1,024 no-op handlers, with jobs offered while
/// they work: every job is completed once, the backlog drains to nothing, and a job's whole life costs at
/// most 1.8 KiB of WAL. Whether completions keep up with 10,000/s is the machine's: `awa-bench` offers that
/// rate (`bench/src/scenario/steady.rs`) and measures what the same worker can do at most.
#[tokio::test(flavor = "multi_thread")]
async fn the_reference_load_drains_within_its_wal() {
    // Bytes of WAL are the whole server's.
    let settings = vec![("autovacuum".to_owned(), "off".to_owned())];
    let options = Options { ignore_database_url: true, settings, ..Options::default() };
    let server = Server::acquire(&options).unwrap();
    let bench = Bench::at(server.url(), "awa").await;
    let written = "pg_current_wal_insert_lsn() - '0/0'::pg_lsn";
    let before = bench.number(written).await;

    let (handled, mut seen) = watch::channel(0);
    let worker = Worker::new(bench.client.clone()).queue("q", 1024);
    let worker = worker.handler_of("k", move |_, _: i64| {
        handled.send_modify(|n| *n += 1);
        async { Ok(()) }
    });
    let worker = worker.start().await.unwrap();
    for first in (0..OFFERED).step_by(BATCH as usize) {
        let jobs: Vec<_> = (first..first + BATCH).map(job).collect();
        bench.client.enqueue_many(jobs).await.unwrap();
    }
    seen.wait_for(|n| *n >= OFFERED).await.unwrap();
    worker.shutdown(Duration::from_secs(60)).await.unwrap();

    let wal = (bench.number(written).await - before) / OFFERED;
    println!("the reference load: {wal} bytes of WAL a job");
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.total()), (OFFERED, OFFERED));
    assert_eq!(*seen.borrow(), OFFERED, "each once");
    let claims = "select count(*) from S.lease_claim_batches where n > 512";
    assert_eq!(bench.number(claims).await, 0);
    assert!(wal <= WAL_BYTES_MAX, "{wal} bytes of WAL a job");
}
