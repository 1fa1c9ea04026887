//! Latency at offered rates: jobs come on a fixed schedule, whatever happens to those before them,
//! and a job's time runs from when it was due. This avoids coordinated omission.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use awa::tokio_postgres::types::{ToSql, Type};
use awa::tokio_postgres::{self, Statement};
use awa::{Client, ClientOptions, Job, Worker, WorkerStats};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::calls::Times;
use crate::chance::Chance;
use crate::contender::{
    Contender, KIND, Notifying, Ours, PeerProducer, Plain, PlainWorker, SCHEMA, System, queue_name,
};
use crate::lab::connect;
use crate::meter::Cost;
use crate::processes::Due;
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::{Bench, measured};
use crate::timed::ms;

pub(crate) const SCENARIO: &str = "steady";
pub(crate) const NOTE: &str = "a call is a job's way from when it was to be enqueued to where its handler begins. \
    \"drained ms\" is from when the last job was due to when all had ended: while it is small, the ends keep the \
    rate (R026-32). The plain table's worker claims up to 512, completes them in one update and waits by LISTEN; its \
    producers NOTIFY in their transaction.";
const SQL_ENQUEUE: &str = "select awa.enqueue($1::text, $2::text, $3::text::jsonb)";
const SPAN: Duration = Duration::from_secs(10);
const CONCURRENCY: u32 = 1_024;

#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) name: &'static str,
    /// Jobs of a tick, which is one transaction.
    batch: u64,
    tick: Duration,
    /// Whether transactions are independent of one another, so that `tick` is only the mean time between two.
    is_random: bool,
    /// Each transaction goes to one of this many queues, at random.
    queues: usize,
}

pub(crate) const SLOW: Case = Case {
    name: "500/s, one a transaction",
    batch: 1,
    tick: Duration::from_millis(2),
    is_random: false,
    queues: 1,
};
const FAST: Case = Case {
    name: "10,000/s, 100 a transaction",
    batch: 100,
    tick: Duration::from_millis(10),
    ..SLOW
};

impl Case {
    /// Single jobs that arrive independently, with this mean time between them.
    pub(crate) const fn at_random(tick: Duration, queues: usize) -> Self {
        Self { name: "single jobs at random", tick, is_random: true, queues, ..SLOW }
    }
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for _ in 0..bench.runs {
        ours(bench, FAST).await?;
        plain(bench, FAST).await?;
    }
    Ok(())
}

/// The jobs offered in one run, and their latencies.
#[derive(Clone)]
pub(crate) struct Offer {
    case: Case,
    ticks: u64,
    /// From when a job was due to when its handler began.
    picked_up: Times,
    /// From when a job was due to the COMMIT.
    enqueued: Times,
}

impl Offer {
    pub(crate) fn of(case: Case) -> Self {
        Self::of_ticks(case, (SPAN.as_micros() / case.tick.as_micros()) as u64)
    }

    pub(crate) fn of_ticks(case: Case, ticks: u64) -> Self {
        let (picked_up, enqueued) = (Times::new(), Times::new());
        Self { case, ticks, picked_up, enqueued }
    }

    /// How long jobs are offered.
    pub(crate) fn span(&self) -> Duration {
        self.case.tick.mul_f64(self.ticks as f64)
    }

    pub(crate) fn jobs(&self) -> u64 {
        self.ticks * self.case.batch
    }

    /// Records that a handler begins now.
    fn pick_up(&self, begun: Instant, due: Due) {
        self.picked_up.record(begun.elapsed().saturating_sub(Duration::from_micros(due.at)));
    }

    /// Starts a transaction each tick, whether or not those before it have ended. Due times count from `begun`.
    /// Returns when the last transaction was due.
    pub(crate) async fn make(&self, begun: Instant, sending: &Sending) -> Result<Instant> {
        // The worker's first claims would measure a new connection, not the rate.
        let mut due = Instant::now() + Duration::from_millis(500);
        let mut under_way = JoinSet::new();
        let mut chance = Chance::new(1, 0);
        for tick in 0..self.ticks {
            let Case { tick: mean, is_random, .. } = self.case;
            due += if is_random { chance.exponential(mean) } else { mean };
            tokio::time::sleep_until(due).await;
            let due_at = Due { at: (due - begun).as_micros() as u64 };
            let queue = chance.below(self.case.queues as u64) as usize;
            let sent = sending.clone().send(tick, queue, due_at, self.case.batch);
            let enqueued = self.enqueued.clone();
            under_way.spawn(async move {
                sent.await?;
                enqueued.record(due.elapsed());
                anyhow::Ok(())
            });
            while let Some(done) = under_way.try_join_next() {
                done??;
            }
        }
        while let Some(done) = under_way.join_next().await {
            done??;
        }
        Ok(due)
    }

    fn sample(&self, contender: &str, cost: Cost, drained: Duration) -> Sample {
        let mut sample = Sample::new(SCENARIO, self.case.name, contender, cost)
            .with_latency(self.picked_up.latency())
            .with("drained ms", ms(drained));
        if let Some(enqueued) = self.enqueued.latency() {
            sample = sample
                .with("enqueue p50 ms", enqueued.p50)
                .with("enqueue p99 ms", enqueued.p99)
                .with("enqueue p99.9 ms", enqueued.p999);
        }
        sample
    }
}

/// The side that enqueues.
#[derive(Clone)]
pub(crate) enum Sending {
    Ours(Client),
    /// Calls Awa's SQL function, by a prepared statement if there is one.
    Sql(Arc<tokio_postgres::Client>, Option<Statement>),
    /// As many connections as Awa's client has.
    Plain(Arc<[Arc<Notifying>]>),
    Peer(Arc<PeerProducer>),
}

impl Sending {
    pub(crate) async fn to(url: &str, system: System<'_>) -> Result<Self> {
        Ok(match system {
            System::Awa => Self::Ours(Client::connect(url, SCHEMA).await?),
            System::Plain => {
                let connections = ClientOptions::default().connections;
                Self::Plain(Plain::at(url).notifying(connections).await?.into())
            }
            System::Peer(peer) => Self::Peer(Arc::new(peer.producer(url)?)),
        })
    }

    pub(crate) async fn from_sql(url: &str, route: Route) -> Result<Self> {
        let sql = connect(url).await?;
        let prepared = match route {
            Route::Pooled | Route::DistantPooler(_) => None,
            Route::Direct | Route::Delayed(_) => Some(sql.prepare(SQL_ENQUEUE).await?),
        };
        Ok(Self::Sql(Arc::new(sql), prepared))
    }

    /// Enqueues `jobs` jobs in one transaction, the `tick`th.
    async fn send(self, tick: u64, queue: usize, due: Due, jobs: u64) -> Result<()> {
        match self {
            Self::Ours(client) => {
                let job = || Ok(Job::new(KIND, &due).queue(&queue_name(queue)));
                let jobs = (0..jobs).map(|_| job()).collect::<Result<Vec<_>>>()?;
                client.enqueue_many(jobs).await?;
            }
            Self::Sql(sql, prepared) => {
                ensure!(jobs == 1, "a SQL producer enqueues single jobs");
                let (queue, args) = (queue_name(queue), serde_json::to_string(&due)?);
                let values: [&(dyn ToSql + Sync); 3] = [&queue, &KIND, &args];
                match prepared {
                    Some(enqueue) => sql.query(&enqueue, &values).await?,
                    None => {
                        sql.query_typed(SQL_ENQUEUE, &values.map(|value| (value, Type::TEXT)))
                            .await?
                    }
                };
            }
            Self::Plain(producers) => {
                let args = serde_json::to_string(&due)?;
                let producer = &producers[tick as usize % producers.len()];
                producer.enqueue(queue, vec![args; jobs as usize]).await?;
            }
            Self::Peer(producer) => {
                ensure!(jobs == 1, "a peer's producer enqueues single jobs");
                producer.enqueue(queue, &serde_json::to_string(&due)?).await?;
            }
        }
        Ok(())
    }

    /// Disconnects, and reports a producer process that failed.
    pub(crate) async fn finish(self) -> Result<()> {
        if let Self::Peer(producer) = self { producer.finish().await } else { Ok(()) }
    }
}

async fn ours(bench: &mut Bench, case: Case) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {}: {}", case.name, Ours::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = Ours::install(&place, 1).await?;
    let offer = Offer::of(case);
    let jobs = offer.jobs();
    let mut drained = Duration::ZERO;
    let cost = measured(&bench.lab, &place, jobs, || async {
        let (worker, sending) =
            (contender.client().await?, Sending::to(&place.url, System::Awa).await?);
        let begun = Instant::now();
        let worker = work(worker, begun, offer.clone()).await?;
        let last = offer.make(begun, &sending).await?;
        let mut watch = worker.watch();
        let all = |stats: &WorkerStats| stats.completed >= jobs;
        watch.wait_for(all).await.context("the worker ended")?;
        drained = last.elapsed();
        worker.shutdown(Duration::from_secs(10)).await?;
        Ok(())
    })
    .await?;
    bench.take(offer.sample(Ours::NAME, cost, drained));
    bench.lab.clear(place).await
}

/// Works the queue and records, for each job, how long after its due time its handler began.
async fn work(client: Client, begun: Instant, offer: Offer) -> Result<awa::RunningWorker> {
    let worker = Worker::new(client)
        .queue(&queue_name(0), CONCURRENCY)
        .handler_of(KIND, move |_attempt, due: Due| {
            offer.pick_up(begun, due);
            async { Ok(()) }
        })
        .start()
        .await?;
    Ok(worker)
}

async fn plain(bench: &mut Bench, case: Case) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {}: {}", case.name, Plain::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = Plain::install(&place, 1).await?;
    let offer = Offer::of(case);
    let jobs = offer.jobs();
    let mut drained = Duration::ZERO;
    let cost = measured(&bench.lab, &place, jobs, || async {
        let worker = PlainWorker::of(&contender, 1).await?;
        let sending = Sending::to(&place.url, System::Plain).await?;
        let begun = Instant::now();
        let worked = offer.clone();
        let handle = move |args: &str| {
            worked.pick_up(begun, serde_json::from_str(args)?);
            Ok(())
        };
        let working = tokio::spawn(worker.work(jobs, handle, watch::Sender::new(0)));
        let last = offer.make(begun, &sending).await?;
        working.await??;
        drained = last.elapsed();
        Ok(())
    })
    .await?;
    bench.take(offer.sample(Plain::NAME, cost, drained));
    bench.lab.clear(place).await
}
