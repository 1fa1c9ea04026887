//! Batches, tracked jobs, steps and signals, each beside plain jobs.

mod throughput;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use awa::engine::limits::ENQUEUE_ROWS_MAX;
use awa::{Attempt, Client, Failure, Job, RunningWorker, SignalOutcome, Worker, tokio_postgres};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::calls::Times;
use crate::contender::{Contender, KIND, Ours, args, queue_name};
use crate::lab::connect;
use crate::meter::Sessions;
use crate::report::Sample;
use crate::scenario::{Bench, SMALL, as_in_a_service, measured, metered};
use crate::target::{Metric, Target};

pub(crate) const SCENARIO: &str = "workflows";
pub(crate) const NOTE: &str = "costs cover a job's whole life, and those of `step` and `64 workflows` are per step. In wake-ups a call \
    runs from the start of the signal or the enqueue to the start of the handler. In counts it is one exact count.";

const PLAIN: &str = "plain job";
const WAL: &str = "WAL B per job";
const CONCURRENCY: u32 = 64;
const STEPS: u64 = 10;
const COUNTS: u64 = 20;
const DAY: Duration = Duration::from_secs(86_400);
const GRACE: Duration = Duration::from_secs(10);

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    use Life::{Member, Plain, PlainAlone, Steps, Tracked};
    for _ in 0..bench.runs {
        for life in [Plain, Member, Steps, PlainAlone, Tracked] {
            life.measure(bench).await?;
        }
        for sender in [Sender::Rust, Sender::Transaction, Sender::Sql] {
            sender.measure(bench, false).await?;
            sender.measure(bench, true).await?;
        }
        throughput::run(bench).await?;
    }
    for _ in 0..bench.runs_of_long_cases() {
        counts(bench, false).await?;
        counts(bench, true).await?;
    }
    Ok(())
}

fn job(number: u64) -> Job {
    Job::from_json(KIND, args(SMALL, number)).queue(&queue_name(0))
}

/// Splits the numbers below `jobs` into the largest enqueues.
pub(super) fn chunks(jobs: u64) -> impl Iterator<Item = std::ops::Range<u64>> {
    let starts = (0..jobs).step_by(ENQUEUE_ROWS_MAX);
    starts.map(move |first| first..jobs.min(first + ENQUEUE_ROWS_MAX as u64))
}

fn worker(client: &Client) -> Worker {
    Worker::new(client.clone()).queue(&queue_name(0), CONCURRENCY)
}

pub(super) async fn complete(worker: RunningWorker, jobs: u64) -> Result<()> {
    worker.watch().wait_for(|stats| stats.completed >= jobs).await.context("the worker ended")?;
    worker.shutdown(GRACE).await?;
    Ok(())
}

/// A job's way from its enqueue to its stored success.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Life {
    Plain,
    Member,
    Steps,
    PlainAlone,
    Tracked,
}

impl Life {
    async fn measure(self, bench: &mut Bench) -> Result<()> {
        let (case, contender, share) = match self {
            Self::Plain => ("in bulk", PLAIN, 1),
            Self::Member => ("in bulk", "batch member", 1),
            Self::Steps => ("in bulk", "step", 5 * STEPS),
            Self::PlainAlone => ("one by one", PLAIN, 20),
            Self::Tracked => ("one by one", "tracked job", 20),
        };
        if bench.skips(format!("{SCENARIO}: {case}: {contender}")) {
            return Ok(());
        }
        let place = bench.lab.place().await?;
        let ours = Ours::install(&place, 1).await?;
        let jobs = (bench.jobs / share).max(1);
        let units = if self == Self::Steps { jobs * STEPS } else { jobs };
        let live = || as_in_a_service(async move { self.live(ours.client().await?, jobs).await });
        let cost = measured(&bench.lab, &place, units, live).await?;
        let wal = cost.each(cost.wal_bytes).context("WAL is always measured")?;
        let ratios = [Target::on(Metric::ServerCpu), Target::on_figure(WAL)];
        let targets = ratios.into_iter().filter(|_| contender != PLAIN).map(|target| {
            let target = target.relative_to(PLAIN);
            if self == Self::Member { target.at_most(3.0) } else { target }
        });
        let sample = Sample::new(SCENARIO, case, contender, cost);
        bench.take(sample.with(WAL, wal).with_targets(targets));
        bench.lab.clear(place).await
    }

    async fn live(self, client: Client, jobs: u64) -> Result<()> {
        let mut follow_ups = 0;
        for numbers in chunks(jobs) {
            let jobs = numbers.map(job);
            match self {
                Self::Plain | Self::Steps => drop(client.enqueue_many(jobs).await?),
                Self::Member => {
                    client.batch(jobs).then(job(0)).await?;
                    follow_ups += 1;
                }
                Self::PlainAlone => {
                    for job in jobs {
                        client.enqueue(job).await?;
                    }
                }
                Self::Tracked => {
                    for job in jobs {
                        client.track(job).await?;
                    }
                }
            }
        }
        let worker = worker(&client).fallback(move |attempt| self.handle(attempt));
        complete(worker.start().await?, jobs + follow_ups).await
    }

    async fn handle(self, attempt: Attempt) -> Result<(), Failure> {
        match self {
            Self::Plain | Self::PlainAlone | Self::Member => {}
            Self::Tracked => attempt.set_result(&attempt.job().0)?,
            Self::Steps => {
                for step in 0..STEPS {
                    attempt.step(&step.to_string(), async || Ok::<_, Failure>(step)).await?;
                }
            }
        }
        Ok(())
    }
}

async fn wait_for_signal(attempt: &Attempt) -> Result<(), Failure> {
    attempt.signal("go").await?.wait::<()>(DAY).await?;
    Ok(())
}

/// Enqueues jobs whose handler is [`wait_for_signal`], and returns their ids once all are suspended.
async fn suspend(client: &Client, jobs: u64) -> Result<Vec<awa::JobId>> {
    let mut ids = Vec::new();
    for numbers in chunks(jobs) {
        ids.extend(client.enqueue_many(numbers.map(job)).await?);
    }
    let worker = worker(client).fallback(async |attempt| wait_for_signal(&attempt).await);
    let worker = worker.start().await?;
    while client.counts(&queue_name(0)).await?.waiting_external.unsigned_abs() < jobs {
        sleep(Duration::from_millis(200)).await;
    }
    worker.shutdown(GRACE).await?;
    Ok(ids)
}

/// How a signal or a plain job is sent.
#[derive(Clone, Copy)]
enum Sender {
    Rust,
    Transaction,
    Sql,
}

impl Sender {
    async fn measure(self, bench: &mut Bench, signals: bool) -> Result<()> {
        let case = match self {
            Self::Rust => "wake-up from Rust",
            Self::Transaction => "wake-up in a transaction",
            Self::Sql => "wake-up from SQL",
        };
        let contender = if signals { "signal" } else { PLAIN };
        if bench.skips(format!("{SCENARIO}: {case}: {contender}")) {
            return Ok(());
        }
        let place = bench.lab.place().await?;
        let client = Ours::install(&place, 1).await?.client().await?;
        let calls = (bench.jobs / 500).max(1);
        let mut tokens = vec![None; calls as usize];
        if signals {
            for (token, id) in tokens.iter_mut().zip(suspend(&client, calls).await?) {
                let signal = client.workflow(id).await?.awaited.and_then(|signal| signal.handle);
                *token = Some(signal.context("a suspended job has a token")?.to_string());
            }
        }
        let (times, sql) = (Times::new(), connect(&place.url).await?);
        let wake = || as_in_a_service(self.wake_all(client, sql, tokens, times.clone()));
        let cost = metered(&bench.lab, &place, Sessions::Stay, calls, wake).await?;
        let median = || Target::on(Metric::MedianLatency);
        let targets = [median().at_most(50.0), median().relative_to(PLAIN)];
        let sample = Sample::new(SCENARIO, case, contender, cost).with_latency(times.latency());
        bench.take(sample.with_targets(targets.into_iter().filter(|_| signals)));
        bench.lab.clear(place).await
    }

    /// Starts one handler at a time on an idle worker: by a token's signal, or else by a plain job.
    async fn wake_all(
        self,
        client: Client,
        mut sql: tokio_postgres::Client,
        tokens: Vec<Option<String>>,
        times: Times,
    ) -> Result<()> {
        let (started, mut starts) = mpsc::unbounded_channel();
        let (calls, signals) = (tokens.len() as u64, tokens.iter().any(Option::is_some));
        let handler = move |attempt: Attempt| {
            let sent = started.send(Instant::now());
            async move {
                sent?;
                if signals { wait_for_signal(&attempt).await } else { Ok(()) }
            }
        };
        let worker = worker(&client).fallback(handler).start().await?;
        for (token, number) in tokens.into_iter().zip(0..) {
            // Pauses of 10 to 109 ms, so that calls keep in step with no timer.
            sleep(Duration::from_millis(10 + number * 37 % 100)).await;
            let begun = Instant::now();
            self.send(&client, &mut sql, token).await?;
            times.record(starts.recv().await.context("the worker ended")? - begun);
        }
        complete(worker, calls).await
    }

    async fn send(
        self,
        client: &Client,
        sql: &mut tokio_postgres::Client,
        token: Option<String>,
    ) -> Result<()> {
        let accepted = |outcome| {
            ensure!(outcome == SignalOutcome::Accepted, "a signal's outcome is {outcome}");
            Ok(())
        };
        match (self, token) {
            (Self::Rust, Some(token)) => accepted(client.signal(&token, &()).await?)?,
            (Self::Rust, None) => drop(client.enqueue(job(0)).await?),
            (Self::Transaction, token) => {
                let transaction = sql.transaction().await?;
                match token {
                    Some(token) => accepted(client.signal(&token, &()).tx(&transaction).await?)?,
                    None => drop(client.enqueue(job(0)).tx(&transaction).await?),
                }
                transaction.commit().await?;
            }
            (Self::Sql, Some(token)) => {
                let row = sql.query_one("select awa.signal($1)", &[&token]).await?;
                accepted(SignalOutcome::from_word(row.get(0)).context("an unknown outcome")?)?;
            }
            (Self::Sql, None) => {
                sql.execute("select awa.enqueue($1, $2, '{}')", &[&queue_name(0), &KIND]).await?;
            }
        }
        Ok(())
    }
}

/// Times exact counts beside suspended jobs, or beside as many scheduled jobs.
async fn counts(bench: &mut Bench, are_suspended: bool) -> Result<()> {
    const SCHEDULED: &str = "scheduled jobs";
    let (case, jobs) = ("exact counts", bench.jobs);
    let contender = if are_suspended { "suspended jobs" } else { SCHEDULED };
    if bench.skips(format!("{SCENARIO}: {case}: {contender}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let client = Ours::install(&place, 1).await?.client().await?;
    if are_suspended {
        suspend(&client, jobs).await?;
    } else {
        for numbers in chunks(jobs) {
            client.enqueue_many(numbers.map(|number| job(number).run_in(DAY))).await?;
        }
    }
    place.sql.batch_execute("vacuum analyze awa.deferred_jobs, awa.watches").await?;
    let times = Times::new();
    let cost = metered(&bench.lab, &place, Sessions::Stay, COUNTS, || async {
        for _ in 0..COUNTS {
            let counts = times.time(client.counts(&queue_name(0))).await?;
            let counted = if are_suspended { counts.waiting_external } else { counts.scheduled };
            ensure!(counted.unsigned_abs() == jobs, "{counts:?}");
        }
        Ok(())
    })
    .await?;
    let ratio = are_suspended.then(|| Target::on(Metric::MedianLatency).relative_to(SCHEDULED));
    let sample = Sample::new(SCENARIO, case, contender, cost).with_latency(times.latency());
    bench.take(sample.with_targets(ratio));
    bench.lab.clear(place).await
}
