//! Limited queues, beside a plain one.

mod idle;

use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use awa::{Attempt, Client, ClientOptions, Failure, Job, Limit, Limits, RunningWorker, Worker};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::calls::Times;
use crate::contender::{Contender, KIND, Ours, SCHEMA, queue_name};
use crate::meter::Sessions;
use crate::report::Sample;
use crate::scenario::workflows::{chunks, complete};
use crate::scenario::{Bench, as_in_a_service, measured, metered};
use crate::target::{Metric, Target};

pub(crate) const SCENARIO: &str = "limited";
pub(crate) const NOTE: &str = "costs cover claiming and completing a backlog with one worker. In `fairness` a call runs from the \
    start of the enqueue to the start of the handler.";

const PLAIN: &str = "plain queue";
const FEW: &str = "4 groups";
const MANY: &str = "a group for every 10 jobs";
const WHOLE: &str = "queue-wide limit";
const WAL: &str = "WAL per job";
const CONCURRENCY: u32 = 256;
/// The jobs that arrive together when the worker keeps up.
const BURST: u64 = 200;

/// A backlog, and what is expected of it.
struct Case {
    name: &'static str,
    contender: &'static str,
    limits: Option<Limits>,
    jobs: u64,
    /// How many groups and how many ordering keys the jobs are spread over.
    spread: (u64, u64),
    handler_ms: u64,
    concurrency: u32,
    /// The length of an argument that cannot be compressed.
    padding: usize,
    is_pinned: bool,
    /// Whether the worker calls the stored functions, as behind a pooler.
    calls_functions: bool,
    /// Whether the jobs are enqueued in bursts, each once the last has completed.
    keeps_up: bool,
    targets: Vec<Target>,
}

fn grouped() -> Limits {
    Limits::new().running(1_000).group_by_arg("tenant").each_group(Limit::running(CONCURRENCY))
}

fn cases(jobs: u64) -> Vec<Case> {
    let cpu = |reference: &str, bound: f64| {
        Target::on(Metric::ServerCpu).relative_to(reference).at_most(bound)
    };
    let rate = |bound: f64| Target::on(Metric::Rate).at_least(bound);
    let case = |contender: &'static str,
                limits: Option<Limits>,
                spread: (u64, u64),
                targets: &[Target]| Case {
        name: "backlog",
        contender,
        limits,
        jobs,
        spread,
        handler_ms: 0,
        concurrency: CONCURRENCY,
        padding: 0,
        is_pinned: false,
        calls_functions: false,
        keeps_up: false,
        targets: targets.to_vec(),
    };
    let (ordered, two) = (|| Some(grouped().order_by_arg("key")), Some(Limits::new().running(2)));
    let whole = || Some(Limits::new().running(1_000));
    let narrow = |case| Case {
        name: "concurrency 8",
        jobs: jobs.div_ceil(25),
        concurrency: 8,
        handler_ms: 10,
        ..case
    };
    let large =
        |case| Case { name: "20 kB of args", jobs: jobs.div_ceil(50), padding: 20_000, ..case };
    let bursts = |case| Case { name: "no backlog", jobs: jobs.div_ceil(5), keeps_up: true, ..case };
    let pooled = case("queue-wide limit, through functions", whole(), (1, 1), &[cpu(WHOLE, 1.4)]);
    vec![
        narrow(case(PLAIN, None, (1, 1), &[])),
        narrow(case(WHOLE, whole(), (1, 1), &[cpu(PLAIN, 2.0)])),
        narrow(Case { calls_functions: true, ..pooled }),
        large(case(WHOLE, whole(), (1, 1), &[Target::on_figure(WAL).at_most(1_000.0)])),
        bursts(case(PLAIN, None, (1, 1), &[])),
        bursts(case("1,000 groups", Some(grouped()), (1_000, 1), &[cpu(PLAIN, 5.0)])),
        case(PLAIN, None, (1, 1), &[]),
        case(WHOLE, whole(), (1, 1), &[]),
        case(FEW, Some(grouped()), (4, 1), &[cpu(PLAIN, 3.0), rate(5_000.0)]),
        Case {
            is_pinned: true,
            ..case("4 groups, pinned snapshot", Some(grouped()), (4, 1), &[cpu(FEW, 1.5)])
        },
        case("1,000 groups", Some(grouped()), (1_000, 1), &[cpu(PLAIN, 5.0)]),
        case(MANY, Some(grouped()), (jobs.div_ceil(10), 1), &[]),
        case("a group for every job", Some(grouped()), (jobs, 1), &[cpu(MANY, 1.5)]),
        case("100 groups, 1,000 ordering keys", ordered(), (100, 1_000), &[cpu(PLAIN, 7.0)]),
        Case {
            name: "serial",
            jobs: jobs.div_ceil(50),
            ..case("one ordering key", ordered(), (1, 1), &[rate(200.0)])
        },
        Case {
            name: "jobs of 50 ms",
            jobs: jobs.div_ceil(10).min(200),
            handler_ms: 50,
            ..case("limit of 2", two, (1, 1), &[rate(200.0 / 6.0)])
        },
    ]
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for _ in 0..bench.runs {
        for case in cases(bench.jobs) {
            backlog(bench, case).await?;
        }
    }
    for _ in 0..bench.runs_of_long_cases() {
        fairness(bench).await?;
        idle::run(bench).await?;
    }
    Ok(())
}

fn job(tenant: u64, key: u64) -> Job {
    Job::new(KIND, &json!({"tenant": tenant, "key": key})).queue(&queue_name(0))
}

fn padded_job(bytes: usize) -> Job {
    let random = RandomState::new();
    let word = |at: u64| format!("{:016x}", random.hash_one(at));
    let padding: String = (0..bytes as u64 / 16).map(word).collect();
    Job::new(KIND, &json!({ "padding": padding })).queue(&queue_name(0))
}

async fn fill(client: &Client, jobs: u64, (groups, keys): (u64, u64)) -> Result<()> {
    for numbers in chunks(jobs) {
        client.copy(numbers.map(|number| job(number % groups, number % keys)).collect()).await?;
    }
    Ok(())
}

/// Enqueues jobs in bursts, and waits for each burst to complete.
async fn feed(client: &Client, worker: &RunningWorker, jobs: u64, groups: u64) -> Result<()> {
    for first in (0..jobs).step_by(BURST as usize) {
        let end = jobs.min(first + BURST);
        client.enqueue_many((first..end).map(|number| job(number % groups, 0))).await?;
        worker.watch().wait_for(|stats| stats.completed >= end).await?;
    }
    Ok(())
}

async fn backlog(bench: &mut Bench, case: Case) -> Result<()> {
    let Case { name, contender, jobs, spread, handler_ms, concurrency, keeps_up, .. } = case;
    if bench.skips(format!("{SCENARIO}: {name}: {contender}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let client = Ours::install(&place, 1).await?.client().await?;
    if let Some(limits) = case.limits {
        client.set_limits(&queue_name(0), limits).await?;
    }
    if case.padding > 0 {
        client.copy((0..jobs).map(|_| padded_job(case.padding)).collect()).await?;
    } else if !keeps_up {
        fill(&client, jobs, spread).await?;
    }
    drop(client);
    let pin = if case.is_pinned { Some(place.pin().await?) } else { None };
    let handler = move |_: Attempt| async move {
        if handler_ms > 0 {
            sleep(Duration::from_millis(handler_ms)).await;
        }
        Ok::<(), Failure>(())
    };
    let (url, mut options) = (place.url.clone(), ClientOptions::default());
    options.behind_pooler = case.calls_functions;
    let work = || {
        as_in_a_service(async move {
            let client = Client::connect_with(&url, SCHEMA, options).await?;
            let worker = Worker::new(client.clone()).queue(&queue_name(0), concurrency);
            let worker = worker.fallback(handler).start().await?;
            if keeps_up {
                feed(&client, &worker, jobs, spread.0).await?;
            }
            complete(worker, jobs).await
        })
    };
    let cost = measured(&bench.lab, &place, jobs, work).await?;
    drop(pin);
    let wal = cost.each(cost.wal_bytes).filter(|_| case.padding > 0);
    let sample = Sample::new(SCENARIO, name, contender, cost).with_targets(case.targets);
    bench.take(wal.into_iter().fold(sample, |sample, bytes| sample.with(WAL, bytes)));
    bench.lab.clear(place).await
}

/// Times one tenant's jobs beside another's parked backlog, which keeps running at its limit.
async fn fairness(bench: &mut Bench) -> Result<()> {
    let (name, contender) = ("fairness", "another tenant's job");
    if bench.skips(format!("{SCENARIO}: {name}: {contender}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let client = Ours::install(&place, 1).await?.client().await?;
    client.set_limits(&queue_name(0), grouped().each_group(Limit::running(2))).await?;
    fill(&client, bench.jobs * 10, (1, 1)).await?;
    let (started, mut starts) = mpsc::unbounded_channel();
    let handler = move |attempt: Attempt| {
        let sent = if attempt.args().contains("\"tenant\": 1") {
            started.send(Instant::now())
        } else {
            Ok(())
        };
        async move {
            sleep(Duration::from_millis(20)).await;
            Ok::<(), Failure>(sent?)
        }
    };
    let worker = Worker::new(client.clone())
        .queue(&queue_name(0), CONCURRENCY)
        .fallback(handler)
        .start()
        .await?;
    // This job starts once the whole backlog is parked.
    client.enqueue(job(1, 0)).await?;
    starts.recv().await.context("the worker ended")?;
    let (times, calls) = (Times::new(), (bench.jobs / 500).clamp(1, 50));
    let recorded = times.clone();
    let send = async move {
        for number in 0..calls {
            // Pauses of 30 to 129 ms, so that calls keep in step with no timer.
            sleep(Duration::from_millis(30 + number * 37 % 100)).await;
            let begun = Instant::now();
            client.enqueue(job(1, 0)).await?;
            recorded.record(starts.recv().await.context("the worker ended")? - begun);
        }
        complete(worker, calls).await
    };
    let cost = metered(&bench.lab, &place, Sessions::Stay, calls, || as_in_a_service(send)).await?;
    let sample = Sample::new(SCENARIO, name, contender, cost).with_latency(times.latency());
    bench.take(sample.with_targets([Target::on(Metric::MedianLatency).at_most(50.0)]));
    bench.lab.clear(place).await
}
