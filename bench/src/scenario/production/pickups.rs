//! Pickup latency: behind a pooler, and of jobs that an idle worker gets from SQL.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use awa::tokio_postgres::{self, Statement};
use awa::{Client, RunningWorker, Worker};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, interval, sleep, timeout};

use super::{POOLED, SCENARIO, beside_river, skips};
use crate::calls::Times;
use crate::contender::{
    Contender, KIND, NOTIFYING_ENQUEUE, Ours, Plain, PlainWorker, SCHEMA, System, queue_name,
};
use crate::lab::connect;
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::workers::Pickup;
use crate::scenario::{Bench, measured};
use crate::target::{Metric, Target};

const SQL_ENQUEUE: &str =
    "select awa.enqueue(($1::text[])[1], ($2::text[])[1], ($3::text[])[1]::jsonb)";
/// The queue whose pickups are timed, and the first busy queue beside it.
const IDLE: usize = 0;
const BUSY: usize = 1;
const IDLE_ARGS: &str = r#"{"timed": true}"#;
/// The time between two jobs of a busy producer.
const BUSY_TICK: Duration = Duration::from_millis(5);
const PICKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The load beside the idle queue. Only the first of its queues has a worker.
#[derive(Clone, Copy)]
pub(super) struct Neighbours {
    pub(super) queues: usize,
    pub(super) producers: usize,
}

fn median(reference: &str) -> Target {
    Target::on(Metric::MedianLatency).relative_to(reference)
}

pub(super) async fn pooled(bench: &mut Bench) -> Result<()> {
    const CASE: &str = "pooled pickup at 500/s";
    let direct = Pickup { jobs: (bench.jobs / 20).max(1_000), ..Pickup::default() };
    let pooled = Pickup { route: Route::Pooled, ..direct };
    let listening = Pickup { direct_url: true, ..pooled };
    let like_river = beside_river(Metric::MedianLatency).at_most(1.0);
    let peers = bench.peers.clone();
    let mut entries = vec![
        (POOLED, pooled, vec![median(Ours::NAME)]),
        ("awa, PgBouncer and direct URL", listening, vec![median(Ours::NAME), like_river]),
        (Ours::NAME, direct, vec![]),
        (Plain::NAME, Pickup { system: System::Plain, ..direct }, vec![]),
    ];
    // Peers connect directly, because they rely on LISTEN.
    entries.extend(
        peers
            .iter()
            .map(|peer| (peer.name, Pickup { system: System::Peer(peer), ..direct }, vec![])),
    );
    for _ in 0..bench.runs {
        for (contender, pickup, targets) in &entries {
            if !skips(bench, CASE, contender, pickup.route) {
                let sample = pickup.measure(&bench.lab, SCENARIO, CASE, contender).await?;
                bench.take(sample.with_targets(targets.clone()));
            }
        }
    }
    Ok(())
}

pub(super) async fn from_sql(bench: &mut Bench) -> Result<()> {
    let targets = [Target::on(Metric::MedianLatency).at_most(50.0), median(Plain::NAME)];
    for (case, producers) in [("pickup from SQL, idle", 0), ("pickup from SQL, busy neighbour", 1)]
    {
        let busy = Neighbours { queues: 1, producers };
        for _ in 0..bench.runs_of_long_cases() {
            if !skips(bench, case, Ours::NAME, Route::Direct) {
                let sample = idle::<Ours>(bench, case, busy, false).await?;
                bench.take(sample.with_targets(targets.clone()));
            }
            if !skips(bench, case, Plain::NAME, Route::Direct) {
                let sample = idle::<Plain>(bench, case, busy, true).await?;
                bench.take(sample);
            }
        }
    }
    Ok(())
}

/// Times the pickup of jobs that are far enough apart for their worker to become idle.
pub(super) async fn idle<C: Contender>(
    bench: &Bench,
    case: &str,
    busy: Neighbours,
    plain: bool,
) -> Result<Sample> {
    let place = bench.lab.place().await?;
    C::install(&place, BUSY + busy.queues).await?;
    let (jobs, times) = ((bench.jobs / 5_000).max(5), Times::new());
    let enqueued = Arc::new(AtomicU64::new(0));
    let mut cost = measured(&bench.lab, &place, jobs, || async {
        let (started, mut starts) = mpsc::unbounded_channel();
        let workers = Workers::start(&place.url, busy.producers > 0, plain, started).await?;
        let producer = SqlProducer::connect(&place.url, plain).await?;
        let mut neighbours = JoinSet::new();
        for _ in 0..busy.producers {
            let neighbour = SqlProducer::connect(&place.url, plain).await?;
            neighbours.spawn(neighbour.keep_busy(busy.queues, Arc::clone(&enqueued)));
        }
        let timing = async {
            for n in 0..jobs {
                // From 1 to 2 s, in steps that spread the jobs evenly over any poll interval.
                sleep(Duration::from_millis(1_000 + n * 618 % 1_000)).await;
                let sent = Instant::now();
                producer.enqueue(IDLE, IDLE_ARGS).await?;
                let start =
                    timeout(PICKUP_TIMEOUT, starts.recv()).await.context("a job is lost")?;
                times.record(start.context("the worker ended")? - sent);
            }
            anyhow::Ok(())
        };
        tokio::select! {
            timed = timing => timed?,
            Some(failed) = neighbours.join_next() => failed??,
        }
        neighbours.shutdown().await;
        workers.stop().await
    })
    .await?;
    bench.lab.clear(place).await?;
    cost.jobs += enqueued.load(Ordering::Relaxed);
    Ok(Sample::new(SCENARIO, case, C::NAME, cost).with_latency(times.latency()))
}

/// A producer without a client library. The plain table's statement notifies its worker.
struct SqlProducer {
    sql: tokio_postgres::Client,
    enqueue: Statement,
}

impl SqlProducer {
    async fn connect(url: &str, plain: bool) -> Result<Self> {
        let sql = connect(url).await?;
        let enqueue = sql.prepare(if plain { NOTIFYING_ENQUEUE } else { SQL_ENQUEUE }).await?;
        Ok(Self { sql, enqueue })
    }

    async fn enqueue(&self, queue: usize, args: &str) -> Result<()> {
        let (queues, kinds, args) = (vec![queue_name(queue)], vec![KIND], vec![args]);
        self.sql.execute(&self.enqueue, &[&queues, &kinds, &args]).await?;
        Ok(())
    }

    /// Enqueues to the busy queues in turn, until an error occurs.
    async fn keep_busy(self, queues: usize, enqueued: Arc<AtomicU64>) -> Result<()> {
        let mut ticks = interval(BUSY_TICK);
        loop {
            ticks.tick().await;
            let number = usize::try_from(enqueued.fetch_add(1, Ordering::Relaxed))?;
            self.enqueue(BUSY + number % queues, "{}").await?;
        }
    }
}

enum Workers {
    /// A worker per queue, so that the busy queue's claims don't find the timed jobs.
    Ours(Vec<RunningWorker>),
    Plain(JoinHandle<Result<()>>),
}

impl Workers {
    /// Starts workers that report when each timed job starts.
    async fn start(
        url: &str,
        busy: bool,
        plain: bool,
        started: mpsc::UnboundedSender<Instant>,
    ) -> Result<Self> {
        let queues = 1 + usize::from(busy);
        if plain {
            let worker = PlainWorker::of(&Plain::at(url), queues).await?;
            let handle = move |args: &str| {
                if args == IDLE_ARGS { Ok(started.send(Instant::now())?) } else { Ok(()) }
            };
            let working = worker.work(u64::MAX, handle, watch::Sender::new(0));
            return Ok(Self::Plain(tokio::spawn(working)));
        }
        let mut workers = Vec::new();
        for queue in 0..queues {
            let started = started.clone();
            let worker = Worker::new(Client::connect(url, SCHEMA).await?);
            let worker = worker.queue(&queue_name(queue), 16).fallback(move |_attempt| {
                let sent = if queue == IDLE { started.send(Instant::now()) } else { Ok(()) };
                async move { Ok(sent?) }
            });
            workers.push(worker.start().await?);
        }
        Ok(Self::Ours(workers))
    }

    async fn stop(self) -> Result<()> {
        match self {
            Self::Ours(workers) => {
                for worker in workers {
                    worker.shutdown(Duration::from_secs(10)).await?;
                }
            }
            Self::Plain(working) if working.is_finished() => working.await??,
            Self::Plain(working) => working.abort(),
        }
        Ok(())
    }
}
