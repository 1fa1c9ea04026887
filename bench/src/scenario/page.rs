//! The operator's page beside a large history: how soon it answers, and what it takes from a worker.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use awa::engine::Ring;
use awa::{Client, Job};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

use crate::calls::Times;
use crate::contender::{Contender, KIND, Ours, args, queue_name};
use crate::lab::Place;
use crate::meter::{Cost, Sessions};
use crate::processes::{Processes, Work, now_us};
use crate::report::Sample;
use crate::scenario::history::{Ending, forget_claims, rotate};
use crate::scenario::{Bench, SMALL, fill, metered};

pub(crate) const SCENARIO: &str = "page";
pub(crate) const NOTE: &str = "fifty times --jobs are retained in 4 queues, ended 100 at a time, one of which failed. Half of --jobs \
    wait for a retry. While 1,000 jobs/s \
    flow, each page is asked of a router that has read nothing yet: a call lasts until the answer begins. Then a worker process is measured \
    without the page, and while the first page and that of the queues are open, in turn.";

const QUEUES: usize = 4;
/// Slots that the history is spread over.
const SLOTS: u64 = 10;
/// Jobs that end together in the history.
const BATCH: u64 = 100;
/// Time of one measurement of the worker.
const FLOW_FOR: Duration = Duration::from_secs(20);
const PATHS: &[&str] = &[
    "/",
    "/?range=week",
    "/metrics",
    "/queues",
    "/queue?name=q0",
    "/jobs?state=failed",
    "/jobs?state=available",
    "/jobs?state=completed",
    "/jobs?state=failed&error=absent",
    "/jobs?state=completed&kind=absent",
    "/jobs/7",
    "/failures",
    "/failures?queue=q0",
    "/failures/change",
    "/jobs?state=retryable",
    "/jobs?state=failed&args=absent",
    "/jobs?state=completed&tag=absent",
    "/jobs/change?state=retryable",
    "/queues/pause?queue=q0",
    "/schedules",
    "/ring",
    "/workers",
];

/// A worker process, and the producer that feeds it.
struct Flow {
    client: Client,
    worker: Processes,
    enqueued: u64,
}

impl Flow {
    async fn enqueue(&mut self, queue: usize) -> Result<()> {
        let job = Job::from_json(KIND, args(SMALL, 0)).queue(&queue_name(queue));
        self.enqueued += self.client.enqueue_many(vec![job; 10]).await?.len() as u64;
        Ok(())
    }

    /// Enqueues 1,000 jobs a second until `is_over`, and waits until they are completed.
    async fn steady(&mut self, is_over: impl Fn() -> bool) -> Result<()> {
        let mut ticks = interval(Duration::from_millis(10));
        for queue in (0..QUEUES).cycle().take_while(|_| !is_over()) {
            ticks.tick().await;
            self.enqueue(queue).await?;
        }
        self.worker.complete(self.enqueued).await
    }

    /// The same without pauses, unless the worker falls behind.
    async fn flat_out(&mut self, is_over: impl Fn() -> bool) -> Result<()> {
        while !is_over() {
            self.enqueue(0).await?;
            self.worker.reach(self.enqueued.saturating_sub(5_000)).await?;
        }
        self.worker.complete(self.enqueued).await
    }
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: writing history")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let ours = Ours::install(&place, QUEUES).await?;
    write_history(&ours, 50 * bench.jobs, bench.jobs / 2).await?;
    let work = Work::new(&place.url, QUEUES, 64);
    let mut worker = Processes::spawn(1, &work)?;
    worker.begin(now_us()).await?;
    let mut flow = Flow { client: ours.client().await?, worker, enqueued: 0 };
    let reader = ours.client().await?;
    let asked = tokio::spawn(time_pages(reader.clone(), bench.runs));
    flow.steady(|| asked.is_finished()).await?;
    asked.await??.into_iter().for_each(|sample| bench.take(sample));
    let mut tasks = JoinSet::new();
    let site = serve(&reader, false, &mut tasks).await?;
    for is_steady in [true, false] {
        for run in 0..bench.runs {
            // Each goes first in turn, because history grows.
            for is_open in [run % 2 == 1, run % 2 == 0] {
                time_worker(bench, &place, &mut flow, is_steady, is_open.then_some(site)).await?;
            }
        }
    }
    flow.worker.stop().await?;
    bench.lab.clear(place).await
}

async fn write_history(ours: &Ours, jobs: u64, retryable: u64) -> Result<()> {
    let (client, mut ending) = (ours.client().await?, Ending::of(ours, QUEUES).await?);
    let batches = jobs.div_ceil(SLOTS * BATCH * QUEUES as u64);
    for _ in 0..SLOTS {
        fill(ours, QUEUES, batches * BATCH, SMALL).await?;
        for queue in 0..QUEUES {
            for _ in 0..batches {
                ending.end(queue, BATCH, 1).await?;
            }
            forget_claims(&client).await?;
        }
        ensure!(rotate(&client, Ring::Queue).await?, "the ring is full");
        client.rollup().await?;
    }
    fill(ours, 1, retryable, SMALL).await?;
    ending.postpone(0).await?;
    forget_claims(&client).await
}

/// Serves a new router until `tasks` is dropped.
pub(super) async fn serve(
    client: &Client,
    may_write: bool,
    tasks: &mut JoinSet<std::io::Result<()>>,
) -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let site = listener.local_addr()?;
    let settings = awa_page::Settings { may_write, ..awa_page::Settings::default() };
    tasks.spawn(axum::serve(listener, awa_page::router(client.clone(), settings)).into_future());
    Ok(site)
}

/// Asks for a page. Gives the times until its answer began and ended.
pub(super) async fn get(
    site: SocketAddr,
    path: &str,
    accept: &str,
) -> Result<(Duration, Duration)> {
    let begun = Instant::now();
    let mut stream = TcpStream::connect(site).await?;
    let head = format!("host: {site}\r\naccept: {accept}\r\nconnection: close");
    stream.write_all(format!("GET {path} HTTP/1.1\r\n{head}\r\n\r\n").as_bytes()).await?;
    let mut answer = String::from(char::from(stream.read_u8().await?));
    let first = begun.elapsed();
    stream.read_to_string(&mut answer).await?;
    let is_page = answer.contains("<h1") && !answer.contains("<h1>The database");
    let is_shown = is_page || answer.contains("\nawa_db_jobs{");
    ensure!(answer.starts_with("HTTP/1.1 2") && is_shown, "{path}: {answer}");
    Ok((first, begun.elapsed()))
}

async fn time_pages(client: Client, runs: usize) -> Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for &path in PATHS {
        let (begins, ends, begun) = (Times::new(), Times::new(), Instant::now());
        for _ in 0..runs {
            let mut tasks = JoinSet::new();
            let may_write = path.contains("change") || path.contains("pause");
            let site = serve(&client, may_write, &mut tasks).await?;
            let (first, last) = get(site, path, "text/html").await?;
            begins.record(first);
            ends.record(last);
            // Each page starts the doctor, which would go on beside the next one.
            get(site, "/", "text/html").await?;
        }
        let cost =
            Cost { jobs: runs as u64, seconds: begun.elapsed().as_secs_f64(), ..Cost::default() };
        let sample = Sample::new(SCENARIO, path, Ours::NAME, cost).with_latency(begins.latency());
        samples
            .push(sample.with("whole answer, p50 ms", ends.latency().context("it was asked")?.p50));
    }
    Ok(samples)
}

/// Keeps a page open, as a browser does.
async fn watch(site: Option<SocketAddr>, path: &str) -> Result<Infallible> {
    let Some(site) = site else { return std::future::pending().await };
    loop {
        get(site, path, "text/event-stream").await?;
    }
}

async fn time_worker(
    bench: &mut Bench,
    place: &Place,
    flow: &mut Flow,
    is_steady: bool,
    site: Option<SocketAddr>,
) -> Result<()> {
    let before = flow.enqueued;
    let cost = metered(&bench.lab, place, Sessions::Stay, 0, || async {
        let begun = Instant::now();
        let is_over = || begun.elapsed() > FLOW_FOR;
        let work = async {
            if is_steady { flow.steady(is_over).await } else { flow.flat_out(is_over).await }
        };
        tokio::select! {
            worked = work => worked,
            Err(error) = watch(site, "/") => Err(error),
            Err(error) = watch(site, "/queues") => Err(error),
        }
    })
    .await?;
    let load = if is_steady { "1,000 jobs/s" } else { "flat out" };
    let case = format!("{load}, {}", if site.is_some() { "two pages open" } else { "no page" });
    bench.take(Sample::new(
        SCENARIO,
        case,
        Ours::NAME,
        Cost { jobs: flow.enqueued - before, ..cost },
    ));
    Ok(())
}
