//! Requests that enqueue the same two refresh keys, in either order.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use awa::{Client, Job, Until, Worker};
use futures_util::future::try_join_all;
use tokio::time::{sleep, timeout};

use crate::contender::{Contender, KIND, Ours, queue_name};
use crate::lab::{Place, connect};
use crate::meter::Sessions;
use crate::report::Sample;
use crate::scenario::{Bench, metered};
use crate::target::Target;

pub(crate) const SCENARIO: &str = "refresh";
pub(crate) const NOTE: &str = "16 producers enqueue two keys in either order, in transactions of 50 ms, for a tenth of --jobs \
    enqueues. The run fails if a request fails, no run follows a commit, or InTurn runs overlap. There is no baseline.";

const PRODUCERS: u64 = 16;
/// The time that a request works after each of its two enqueues, and the length of a run.
const WORK: Duration = Duration::from_millis(25);
/// How many requests each producer makes before the runs are checked. Without such pauses, later requests would hide a missed run.
const BURST: u64 = 10;
const WAITING: &str = "waiting jobs per key";

/// What the handlers of one key have done.
#[derive(Default)]
struct Runs {
    running: AtomicU64,
    overlaps: AtomicU64,
    count: AtomicU64,
    /// The most committed requests that a run has seen.
    seen: AtomicU64,
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for until in [Until::Started, Until::InTurn] {
        for (workers, has_worker) in [("running", true), ("stopped", false)] {
            let case = format!("{until:?}, workers {workers}");
            if bench.skips(format!("{SCENARIO}: {case}")) {
                continue;
            }
            let place = bench.lab.place().await?;
            let sample = measure(bench, &place, case, until, has_worker).await?;
            bench.take(sample);
            bench.lab.clear(place).await?;
        }
    }
    Ok(())
}

async fn measure(
    bench: &Bench,
    place: &Place,
    case: String,
    until: Until,
    has_worker: bool,
) -> Result<Sample> {
    let client = Ours::install(place, 1).await?.client().await?;
    place.sql.batch_execute("create table public.requests ()").await?;
    let keys = Arc::<[Runs; 2]>::default();
    let working =
        if has_worker { Some(worker(place, &client, &keys).await?.start().await?) } else { None };
    let mut connections = try_join_all((0..PRODUCERS).map(|_| connect(&place.url))).await?;
    let bursts = bench.jobs.div_ceil(10 * 2 * PRODUCERS * BURST);
    let enqueues = bursts * 2 * PRODUCERS * BURST;
    let cost = metered(&bench.lab, place, Sessions::Stay, enqueues, || async {
        for burst in 1..=bursts {
            let producers = connections.iter_mut().zip([[0, 1], [1, 0]].into_iter().cycle());
            try_join_all(producers.map(|(sql, order)| produce(sql, &client, order, until))).await?;
            if has_worker {
                until_seen(&keys, burst * PRODUCERS * BURST).await?;
            }
        }
        Ok(())
    })
    .await?;

    let sample = Sample::new(SCENARIO, case, Ours::NAME, cost);
    let Some(working) = working else {
        let most =
            "select count(*)::float8 from awa.ready_entries group by args order by 1 desc limit 1";
        let target = Target::on_figure(WAITING).at_most(PRODUCERS as f64);
        return Ok(sample
            .with(WAITING, place.sql.query_one(most, &[]).await?.get(0))
            .with_targets([target]));
    };
    working.shutdown(Duration::from_secs(30)).await?;
    let overlaps: u64 = keys.iter().map(|runs| runs.overlaps.load(Ordering::SeqCst)).sum();
    ensure!(overlaps == 0 || until == Until::Started, "{overlaps} runs overlapped another");
    let runs: u64 = keys.iter().map(|runs| runs.count.load(Ordering::SeqCst)).sum();
    let jobs = client.counts(&queue_name(0)).await?.total();
    Ok(sample.with("runs", runs as f64).with("jobs stored", jobs as f64))
}

async fn produce(
    sql: &mut awa::tokio_postgres::Client,
    client: &Client,
    order: [usize; 2],
    until: Until,
) -> Result<()> {
    for _ in 0..BURST {
        let transaction = sql.transaction().await?;
        transaction.batch_execute("insert into public.requests default values").await?;
        for key in order {
            let job = Job::new(KIND, &key).queue(&queue_name(0)).key(&key.to_string());
            client.enqueue(job.unique(until)).tx(&transaction).await?;
            sleep(WORK).await;
        }
        transaction.commit().await?;
    }
    Ok(())
}

async fn worker(place: &Place, client: &Client, keys: &Arc<[Runs; 2]>) -> Result<Worker> {
    let sql = Arc::new(connect(&place.url).await?);
    let keys = Arc::clone(keys);
    let handler = move |_, key: usize| {
        let sql = Arc::clone(&sql);
        let keys = Arc::clone(&keys);
        async move {
            let runs = &keys[key];
            let others = runs.running.fetch_add(1, Ordering::SeqCst);
            runs.overlaps.fetch_add(u64::from(others > 0), Ordering::SeqCst);
            let seen: i64 =
                sql.query_one("select count(*) from public.requests", &[]).await?.get(0);
            sleep(WORK).await;
            runs.seen.fetch_max(seen.unsigned_abs(), Ordering::SeqCst);
            runs.count.fetch_add(1, Ordering::SeqCst);
            runs.running.fetch_sub(1, Ordering::SeqCst);
            Ok(())
        }
    };
    Ok(Worker::new(client.clone()).queue(&queue_name(0), 16).handler_of(KIND, handler))
}

async fn until_seen(keys: &[Runs; 2], requests: u64) -> Result<()> {
    let poll = async {
        while keys.iter().any(|runs| runs.seen.load(Ordering::SeqCst) < requests) {
            sleep(WORK).await;
        }
    };
    timeout(Duration::from_secs(60), poll).await.context("no run followed the last commit")
}
