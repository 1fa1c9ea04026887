//! Reads of a day's history of single jobs: counts, one job by id, the dashboard and a worker's start.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use awa::{Client, Failure, Job, JobId, JobState, Maintenance, Worker};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::SCENARIO;
use super::page::{get, serve};
use crate::calls::Times;
use crate::chance::Chance;
use crate::contender::{Contender, KIND, Ours, Plain, args, queue_name};
use crate::meter::Cost;
use crate::report::{Sample, short};
use crate::scenario::history::{summarize, write_day};
use crate::scenario::{Bench, SMALL};
use crate::target::{Metric, Target};

const HISTORY: &str = include_str!("../../../sql/plain/history.sql");
const COUNT: &str = include_str!("../../../sql/plain/count.sql");
const NAME: &str = "history";
const GROWTH: &str = "× a tenth of the history";
/// Queues that finish jobs. One more is paused.
pub(super) const QUEUES: usize = 4;
/// Calls of each case. The first ones prepare and plan, and are not counted.
const CALLS: u64 = 30;
const WARM_UP: u64 = 8;

pub(super) async fn run(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {NAME}")) {
        return Ok(());
    }
    let small = ours(bench, bench.jobs).await?;
    let large = ours(bench, 10 * bench.jobs).await?;
    for (small, large) in small.into_iter().zip(large) {
        let median = |sample: &Sample| sample.latency.map(|l| l.p50).context("calls were timed");
        let (growth, target) = (median(&large)? / median(&small)?, Target::on_figure(GROWTH));
        let to_plain = Target::on(Metric::MedianLatency).relative_to(Plain::NAME);
        let targets = match large.case.rsplit(": ").next() {
            Some(COUNTS) => vec![target, to_plain.at_most(1.0)],
            Some(LOOKUP) => vec![target.at_most(2.0), to_plain],
            _ => vec![target],
        };
        bench.take(small);
        bench.take(large.with(GROWTH, growth).with_targets(targets));
    }
    for sample in plain(bench, 10 * bench.jobs).await? {
        bench.take(sample);
    }
    Ok(())
}

const COUNTS: &str = "exact counts";
const LOOKUP: &str = "one job by id";

async fn timed(
    (jobs, read, contender): (u64, &str, &str),
    mut call: impl AsyncFnMut() -> Result<Duration>,
) -> Result<Sample> {
    let (times, mut total) = (Times::new(), Duration::ZERO);
    for nth in 0..WARM_UP + CALLS {
        let took = call().await?;
        if nth >= WARM_UP {
            times.record(took);
            total += took;
        }
    }
    let cost = Cost { jobs: CALLS, seconds: total.as_secs_f64(), ..Cost::default() };
    let case = format!("{NAME} of {}: {read}", short(jobs as f64));
    Ok(Sample::new(SCENARIO, case, contender, cost).with_latency(times.latency()))
}

async fn elapsed(call: impl Future<Output = Result<()>>) -> Result<Duration> {
    let begun = Instant::now();
    call.await?;
    Ok(begun.elapsed())
}

async fn ours(bench: &Bench, jobs: u64) -> Result<Vec<Sample>> {
    let place = bench.lab.place().await?;
    let ours = Ours::install(&place, QUEUES + 1).await?;
    let client = ours.client().await?;
    let ids = write_day(&place, &ours, QUEUES, jobs).await?;
    let count = "select count(*) from awa.terminal_jobs where queue = $1";
    let expected: i64 = place.sql.query_one(count, &[&queue_name(0)]).await?.get(0);

    let count = async || {
        let completed = client.counts(&queue_name(0)).await?.completed;
        ensure!(completed == expected, "{completed} of {expected} jobs are counted");
        Ok(())
    };
    let direct = (jobs, "exact counts without summaries", Ours::NAME);
    let mut samples = vec![timed(direct, async || elapsed(count()).await).await?];
    summarize(&client).await?;
    samples.push(timed((jobs, COUNTS, Ours::NAME), async || elapsed(count()).await).await?);

    let mut chance = Chance::new(jobs, 0);
    let mut load = async || {
        let (first, count) = ids[chance.below(ids.len() as u64) as usize];
        let job = client.load(JobId(first + chance.below(count) as i64)).await?;
        ensure!(job.is_some_and(|job| job.state == JobState::Completed), "a job is not completed");
        Ok(())
    };
    samples.push(timed((jobs, LOOKUP, Ours::NAME), async || elapsed(load()).await).await?);

    for (read, path) in [("the overview", "/"), ("/metrics", "/metrics")] {
        let request = async || {
            // A new router has cached nothing.
            let mut tasks = JoinSet::new();
            let site = serve(&client, &mut tasks).await?;
            get(site, path).await
        };
        samples.push(timed((jobs, read, Ours::NAME), request).await?);
    }
    let start = async || start_worker(&ours, &client).await;
    samples.push(timed((jobs, "a worker's start", Ours::NAME), start).await?);
    drop(client);
    bench.lab.clear(place).await?;
    Ok(samples)
}

/// The time from connecting until a new worker's handler has a job that was waiting.
async fn start_worker(ours: &Ours, producer: &Client) -> Result<Duration> {
    producer.enqueue(Job::from_json(KIND, args(SMALL, 0)).queue(&queue_name(0))).await?;
    let (started, mut has_started) = mpsc::unbounded_channel();
    let begun = Instant::now();
    let worker = Worker::new(ours.client().await?).maintenance(Some(Maintenance::default()));
    let worker = (0..QUEUES).fold(worker, |worker, queue| worker.queue(&queue_name(queue), 8));
    let handler = move |_| std::future::ready(started.send(()).map_err(Failure::retry));
    let worker = worker.fallback(handler).start().await?;
    has_started.recv().await.context("the worker has stopped")?;
    let took = begun.elapsed();
    worker.shutdown(Duration::from_secs(25)).await?;
    Ok(took)
}

async fn plain(bench: &Bench, jobs: u64) -> Result<Vec<Sample>> {
    let place = bench.lab.place().await?;
    Plain::install(&place, QUEUES).await?;
    let each = (jobs / QUEUES as u64) as i64;
    for queue in 0..QUEUES {
        place.sql.execute(HISTORY, &[&queue_name(queue), &each]).await?;
    }
    Plain::settle(&place).await?;
    let (sql, mut chance) = (&place.sql, Chance::new(jobs, 0));
    let count = sql.prepare(COUNT).await?;
    let load = sql.prepare("select * from plain_jobs where id = $1").await?;
    let count = async || Ok(sql.query_one(&count, &[&queue_name(0)]).await.map(drop)?);
    let mut load = async || {
        let id = 1 + chance.below(each as u64) as i64;
        Ok(sql.query_one(&load, &[&id]).await.map(drop)?)
    };
    let samples = vec![
        timed((jobs, COUNTS, Plain::NAME), async || elapsed(count()).await).await?,
        timed((jobs, LOOKUP, Plain::NAME), async || elapsed(load()).await).await?,
    ];
    bench.lab.clear(place).await?;
    Ok(samples)
}
