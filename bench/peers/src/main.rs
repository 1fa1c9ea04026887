//! Runs other queues through their public APIs. `awa-bench` starts this program as
//! `awa-bench-peers LIBRARY URL COMMAND`; `bench/src/contender/peer.rs` is the other side.

mod durable;
mod graphile;
mod river;

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail};
use riverqueue::sqlx::PgPool;
use riverqueue::sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// As many as an Awa worker has: a pool of eight and three dedicated connections.
const CONNECTIONS: u32 = 11;
const FILL_BATCH: u64 = 5_000;

/// The args of every job.
#[derive(Clone, Debug, Deserialize, Serialize, riverqueue::JobArgs)]
#[river(kind = "noop")]
struct Noop {
    /// When a timed job was due, in microseconds since the run began. Otherwise the job's number.
    at: u64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pad: String,
}

impl Noop {
    /// Args of 28 bytes, like those of the other contenders.
    fn numbered(number: u64) -> Self {
        Self { at: 10_000_000 + number, pad: "abcd".to_owned() }
    }
}

trait Library: Send + Sync + Sized + 'static {
    async fn migrate(pool: PgPool) -> Result<()>;
    async fn producer(pool: PgPool) -> Result<Self>;
    async fn enqueue_many(&self, jobs: Vec<Noop>) -> Result<()>;
    fn enqueue(&self, queue: usize, job: Noop) -> impl Future<Output = Result<()>> + Send;
    /// Enqueues with or without a unique key, alone or between the caller's BEGIN and COMMIT.
    fn enqueue_single(
        &self,
        job: Noop,
        is_keyed: bool,
        within: bool,
    ) -> impl Future<Output = Result<()>> + Send;
    /// Calls [`started`] in each handler and counts completions, until `stop` resolves.
    async fn work(
        pool: PgPool,
        queues: usize,
        concurrency: usize,
        completed: watch::Sender<u64>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> Result<()>;
}

/// Pickup latencies in microseconds, if the run is timed.
struct Pickups {
    begun: u64,
    warm_up: u64,
    latencies: Mutex<Vec<u64>>,
}

static PICKUPS: OnceLock<Pickups> = OnceLock::new();

fn started(job: &Noop) {
    if let Some(pickups) = PICKUPS.get().filter(|pickups| job.at >= pickups.warm_up) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970");
        let latency = (now.as_micros() as u64).saturating_sub(pickups.begun + job.at);
        pickups.latencies.lock().unwrap_or_else(PoisonError::into_inner).push(latency);
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match &args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["riverqueue", url, "tasks"] => {
            river::River::producer(pool(url)?).await?.produce_tasks().await
        }
        ["riverqueue", url, command @ ..] => run::<river::River>(url, command).await,
        ["graphile_worker", url, command @ ..] => run::<graphile::Graphile>(url, command).await,
        ["dbos", url, command @ ..] => durable::run(url, command).await,
        _ => bail!("pass this program's path to `awa-bench production --peers`"),
    }
}

fn pool(url: &str) -> Result<PgPool> {
    // PgBouncer rejects this startup parameter.
    let options = url.parse::<PgConnectOptions>()?.extra_float_digits(None);
    // The default check before each use of a connection would cost a round trip.
    let pool = PgPoolOptions::new().max_connections(CONNECTIONS).test_before_acquire(false);
    Ok(pool.connect_lazy_with(options))
}

async fn run<L: Library>(url: &str, command: &[&str]) -> Result<()> {
    let pool = pool(url)?;
    match command {
        ["install", jobs] => install::<L>(pool, jobs.parse()?).await,
        ["singles", tasks, jobs, is_keyed, within] => {
            singles::<L>(pool, tasks.parse()?, jobs.parse()?, is_keyed.parse()?, within.parse()?)
                .await
        }
        ["produce"] => produce::<L>(pool).await,
        ["work", queues, concurrency, warm_up_ms @ ..] => {
            let warm_up_ms = warm_up_ms.first().map(|ms| ms.parse()).transpose()?;
            work::<L>(pool, queues.parse()?, concurrency.parse()?, warm_up_ms).await
        }
        _ => bail!("unknown command {command:?}"),
    }
}

/// Creates the tables and enqueues a backlog.
async fn install<L: Library>(pool: PgPool, jobs: u64) -> Result<()> {
    L::migrate(pool.clone()).await?;
    let producer = L::producer(pool).await?;
    for first in (0..jobs).step_by(FILL_BATCH as usize) {
        let numbers = first..jobs.min(first + FILL_BATCH);
        producer.enqueue_many(numbers.map(Noop::numbered).collect()).await?;
    }
    Ok(())
}

/// Has each task enqueue `jobs` jobs one by one, and prints the durations of each task's calls.
async fn singles<L: Library>(
    pool: PgPool,
    tasks: u64,
    jobs: u64,
    is_keyed: bool,
    within: bool,
) -> Result<()> {
    let producer = Arc::new(L::producer(pool).await?);
    let mut running = JoinSet::new();
    for task in 0..tasks {
        let producer = Arc::clone(&producer);
        running.spawn(async move {
            let mut durations = Vec::new();
            for number in task * jobs..(task + 1) * jobs {
                let called = Instant::now();
                producer.enqueue_single(Noop::numbered(number), is_keyed, within).await?;
                durations.push(called.elapsed());
            }
            anyhow::Ok(durations)
        });
    }
    let calls = running.join_all().await.into_iter().collect::<Result<Vec<_>>>()?;
    println!("{}", json!(calls));
    Ok(())
}

/// Enqueues a job for each line, which has a queue's number and the args, without waiting for earlier jobs.
async fn produce<L: Library>(pool: PgPool) -> Result<()> {
    let producer = Arc::new(L::producer(pool).await?);
    let mut lines = BufReader::new(stdin()).lines();
    let mut calls = JoinSet::new();
    while let Some(line) = lines.next_line().await? {
        let (queue, args) = line.split_once(' ').context("a line has no queue")?;
        let (queue, job) = (queue.parse()?, serde_json::from_str(args)?);
        let producer = Arc::clone(&producer);
        calls.spawn(async move { producer.enqueue(queue, job).await });
        while let Some(done) = calls.try_join_next() {
            done??;
        }
    }
    calls.join_all().await.into_iter().collect()
}

/// Works like a worker process of `awa-bench`: from the line with the run's start time until
/// standard input closes, printing the same messages.
async fn work<L: Library>(
    pool: PgPool,
    queues: usize,
    concurrency: usize,
    warm_up_ms: Option<u64>,
) -> Result<()> {
    let mut lines = BufReader::new(stdin()).lines();
    let begun = lines.next_line().await?.context("the run did not begin")?.parse()?;
    if let Some(warm_up_ms) = warm_up_ms {
        let warm_up = warm_up_ms * 1_000;
        PICKUPS.get_or_init(|| Pickups { begun, warm_up, latencies: Mutex::default() });
    }
    println!("{}", json!("Works"));
    let (completed, mut progress) = watch::channel(0);
    tokio::spawn(async move {
        while progress.changed().await.is_ok() {
            let completed = *progress.borrow_and_update();
            println!("{}", json!({ "Completed": completed }));
            // These libraries report each job, and a line per job would slow them down.
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    });
    let stop = async move { while let Ok(Some(_)) = lines.next_line().await {} };
    L::work(pool, queues, concurrency, completed, stop).await?;
    let latencies = PICKUPS
        .get()
        .map(|pickups| pickups.latencies.lock().unwrap_or_else(PoisonError::into_inner).clone());
    println!("{}", json!({ "PickedUp": latencies.unwrap_or_default() }));
    Ok(())
}
