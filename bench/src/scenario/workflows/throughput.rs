//! Steps per second beside DBOS, and the time per child of an awaited batch.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use awa::{Attempt, Client, Failure, Job, JobArgs, RunningWorker};
use futures_util::{TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};

use super::{CONCURRENCY, GRACE, SCENARIO, STEPS, worker};
use crate::contender::{Contender, Ours, Peer, queue_name};
use crate::lab::Place;
use crate::meter::Cost;
use crate::report::Sample;
use crate::scenario::{Bench, as_in_a_service, measured};
use crate::target::{Metric, Target};

const CONCURRENT: &str = "64 workflows";
const AWAITED: &str = "awaited batch";
const STEP_RATE: &str = "steps/s";
const CHILD_TIME: &str = "µs per child";
/// A contender with as many connections as an Awa worker has.
const DBOS: (&str, u32) = ("dbos", 11);
/// A contender whose workflows never wait for a connection.
const DBOS_WIDE: (&str, u32) = ("dbos, 64 connections", CONCURRENCY);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "sum", output = u64)]
struct Sum {
    steps: u64,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "parent")]
struct Parent {
    children: u64,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "part", queue = &queue_name(0), output = u64)]
struct Part(u64);

pub(super) async fn run(bench: &mut Bench) -> Result<()> {
    let workflows = (bench.jobs / 20).max(1);
    our_steps(bench, workflows).await?;
    if let Some(dbos) = bench.peers.first().map(Peer::dbos) {
        for contender in [DBOS, DBOS_WIDE] {
            dbos_steps(bench, &dbos, contender, workflows).await?;
        }
    }
    let few = (bench.jobs / 100).max(1);
    awaited_batch(bench, few, None).await?;
    awaited_batch(bench, 10 * few, Some(few)).await
}

/// Measures `work`, which returns its duration without startup and shutdown.
async fn self_timed(
    bench: &Bench,
    place: &Place,
    units: u64,
    work: impl Future<Output = Result<Duration>>,
) -> Result<Cost> {
    let mut seconds = 0.0;
    let cost = measured(&bench.lab, place, units, || async {
        seconds = work.await?.as_secs_f64();
        Ok(())
    })
    .await?;
    Ok(Cost { seconds, ..cost })
}

/// Returns the time from the start of `enqueue` until the worker has stored the success of `jobs` jobs.
async fn time_to_complete(
    worker: RunningWorker,
    jobs: u64,
    enqueue: impl Future<Output = Result<()>>,
) -> Result<Duration> {
    let (begun, mut watch) = (Instant::now(), worker.watch());
    enqueue.await?;
    let ended = watch.wait_for(|stats| stats.completed >= jobs || stats.failed > 0);
    let failed = ended.await.context("the worker ended")?.failed;
    let elapsed = begun.elapsed();
    ensure!(failed == 0, "{failed} jobs failed");
    worker.shutdown(GRACE).await?;
    Ok(elapsed)
}

async fn track(client: &Client, job: impl Into<Job>) -> Result<()> {
    client.track(job.into().queue(&queue_name(0))).await?;
    Ok(())
}

async fn sum(attempt: Attempt, Sum { steps }: Sum) -> Result<u64, Failure> {
    let mut sum = 0;
    for step in 0..steps {
        sum += attempt.step(&step.to_string(), async || Ok::<_, Failure>(step)).await?;
    }
    Ok(sum)
}

/// Starts each workflow with a call of its own, as DBOS does.
async fn run_sums(ours: Ours, workflows: u64) -> Result<Duration> {
    let client = ours.client().await?;
    let worker = worker(&client).workflow(sum).start().await?;
    let calls = stream::iter(std::iter::repeat_n((), workflows as usize).map(Ok));
    let start = |()| track(&client, Sum { steps: STEPS });
    let enqueue = calls.try_for_each_concurrent(CONCURRENCY as usize, start);
    time_to_complete(worker, workflows, enqueue).await
}

fn step_sample(contender: &str, cost: Cost) -> Sample {
    let rate = cost.rate();
    Sample::new(SCENARIO, CONCURRENT, contender, cost).with(STEP_RATE, rate)
}

async fn our_steps(bench: &mut Bench, workflows: u64) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {CONCURRENT}: {}", Ours::NAME)) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let work = as_in_a_service(run_sums(Ours::install(&place, 1).await?, workflows));
    let cost = self_timed(bench, &place, workflows * STEPS, work).await?;
    let rate = || Target::on_figure(STEP_RATE);
    let targets = [rate().relative_to(DBOS.0).at_least(2.0), rate().relative_to(DBOS_WIDE.0)];
    bench.take(step_sample(Ours::NAME, cost).with_targets(targets));
    bench.lab.clear(place).await
}

async fn dbos_steps(
    bench: &mut Bench,
    dbos: &Peer,
    (contender, connections): (&str, u32),
    workflows: u64,
) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {CONCURRENT}: {contender}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    dbos.install(&place, 0).await?;
    let sizes = [connections.into(), CONCURRENCY.into(), workflows, STEPS].map(|n| n.to_string());
    let command = Vec::from_iter(["workflows"].into_iter().chain(sizes.iter().map(String::as_str)));
    let work = async { Ok(serde_json::from_slice(&dbos.output(&place.url, &command).await?)?) };
    let cost = self_timed(bench, &place, workflows * STEPS, work).await?;
    bench.take(step_sample(contender, cost));
    bench.lab.clear(place).await
}

async fn parent(attempt: Attempt, Parent { children }: Parent) -> Result<(), Failure> {
    let parts = attempt.spawn_all("children", (0..children).map(Part)).await?;
    let is_right = parts.results().await?.into_iter().eq(0..children);
    if is_right {
        Ok(())
    } else {
        Err(Failure::permanent("the results are not those of the children"))
    }
}

async fn run_parent(ours: Ours, children: u64) -> Result<Duration> {
    let client = ours.client().await?;
    let worker = worker(&client).workflow(parent).workflow(async |Part(n)| Ok::<_, Failure>(n));
    time_to_complete(worker.start().await?, children + 1, track(&client, Parent { children })).await
}

/// `reference` is the size of the batch that this batch is compared with.
async fn awaited_batch(bench: &mut Bench, children: u64, reference: Option<u64>) -> Result<()> {
    let name = |children| format!("{children} children");
    if bench.skips(format!("{SCENARIO}: {AWAITED}: {}", name(children))) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let work = as_in_a_service(run_parent(Ours::install(&place, 1).await?, children));
    let cost = self_timed(bench, &place, children, work).await?;
    let targets = reference.into_iter().flat_map(|reference| {
        let figures = [(Target::on_figure(CHILD_TIME), 1.5), (Target::on(Metric::ServerCpu), 1.2)];
        figures.map(|(figure, limit)| figure.relative_to(&name(reference)).at_most(limit))
    });
    let each = 1e6 / cost.rate();
    let sample = Sample::new(SCENARIO, AWAITED, &name(children), cost);
    bench.take(sample.with(CHILD_TIME, each).with_targets(targets));
    bench.lab.clear(place).await
}
