//! What idle limited queues cost, as `pg_stat_statements` counts it on a server of their own.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use awa::{Attempt, Client, Failure, Limits, QueueName, Worker};
use awa_core::Window;
use awa_core::ops::{ClaimLimited, LimitedOutcome};
use tokio::time::sleep;

use super::{CONCURRENCY, SCENARIO, fill};
use crate::contender::{Contender, Ours, queue_name};
use crate::lab::{Lab, Place};
use crate::meter::Cost;
use crate::report::Sample;
use crate::scenario::Bench;
use crate::scenario::workflows::complete;
use crate::target::Target;

const QUEUES: &str = "ten idle queues";
const PINNED: &str = "idle claim under a pinned snapshot";
const STATEMENTS: &str = "statements";
const BUFFERS: &str = "buffers";

pub(super) async fn run(bench: &mut Bench) -> Result<()> {
    // Five seconds at the default size.
    let unit = Duration::from_micros(bench.jobs.min(100_000) * 50);
    for (contender, limits) in [("plain", None), ("limited", Some(Limits::new().running(10)))] {
        if !bench.skips(format!("{SCENARIO}: {QUEUES}: {contender}")) {
            let target = Target::on_figure(STATEMENTS).relative_to("plain").at_most(1.5);
            let target = limits.as_ref().map(|_| target);
            let Counted { cost, statements, .. } = idle_worker(limits, unit).await?;
            let sample = Sample::new(SCENARIO, QUEUES, contender, cost).with_targets(target);
            bench.take(sample.with(STATEMENTS, statements));
        }
    }
    let few = bench.jobs.div_ceil(100);
    for keys in [few, 16 * few] {
        let name = |keys| format!("after {keys} keys");
        if !bench.skips(format!("{SCENARIO}: {PINNED}: {}", name(keys))) {
            let target = Target::on_figure(BUFFERS).relative_to(&name(few)).at_most(1.5);
            let Counted { cost, buffers, .. } = idle_claim(keys).await?;
            let sample = Sample::new(SCENARIO, PINNED, &name(keys), cost);
            let sample = sample.with_targets((keys > few).then_some(target));
            bench.take(sample.with(BUFFERS, buffers));
        }
    }
    Ok(())
}

async fn install(lab: &Lab, queues: usize) -> Result<(Place, Client)> {
    let place = lab.place().await?;
    let counts_others =
        "create extension pg_stat_statements; set pg_stat_statements.track = 'none'";
    place.sql.batch_execute(counts_others).await?;
    let client = Ours::install(&place, queues).await?.client().await?;
    Ok((place, client))
}

struct Counted {
    cost: Cost,
    statements: f64,
    buffers: f64,
}

async fn counted(place: &Place, work: impl Future<Output = Result<()>>) -> Result<Counted> {
    place.sql.batch_execute("select pg_stat_statements_reset()").await?;
    let begun = Instant::now();
    work.await?;
    let cost = Cost { jobs: 1, seconds: begun.elapsed().as_secs_f64(), ..Cost::default() };
    let sums = "select sum(calls)::float8, sum(shared_blks_hit + shared_blks_read)::float8 from pg_stat_statements";
    let row = place.sql.query_one(sums, &[]).await?;
    Ok(Counted { cost, statements: row.try_get(0)?, buffers: row.try_get(1)? })
}

async fn nothing(_: Attempt) -> Result<(), Failure> {
    Ok(())
}

/// The statements of a worker in four `unit`s of time, after one in which its polls slow down.
async fn idle_worker(limits: Option<Limits>, unit: Duration) -> Result<Counted> {
    let lab = Lab::quiet(None).await?;
    let (place, client) = install(&lab, 10).await?;
    let mut worker = Worker::new(client.clone()).fallback(nothing);
    for queue in (0..10).map(queue_name) {
        if let Some(limits) = &limits {
            client.set_limits(&queue, limits.clone()).await?;
        }
        worker = worker.queue(&queue, 8);
    }
    let worker = worker.start().await?;
    sleep(unit).await;
    let wait = async {
        sleep(4 * unit).await;
        Ok(())
    };
    let idle = counted(&place, wait).await?;
    complete(worker, 0).await?;
    Ok(idle)
}

/// The buffers of a claim with all its checks, after one job of each of `keys` ordering keys has finished.
async fn idle_claim(keys: u64) -> Result<Counted> {
    let lab = Lab::quiet(None).await?;
    let (place, client) = install(&lab, 1).await?;
    let queue = queue_name(0);
    client.set_limits(&queue, Limits::new().order_by_arg("key")).await?;
    let _pin = place.pin().await?;
    fill(&client, keys, (1, keys)).await?;
    let worker = Worker::new(client.clone()).queue(&queue, CONCURRENCY).fallback(nothing);
    complete(worker.start().await?, keys).await?;
    let claim = async |window| {
        let claim = ClaimLimited::new(QueueName::new(&queue)?, window, 8, None)?.checking_all();
        match client.run(claim).await?.ok().context("an idle claim was refused")? {
            LimitedOutcome::Claimed(claim) => Ok(claim.window),
            other => bail!("an idle claim ended with {other:?}"),
        }
    };
    // These release the last attempts, and load the catalogs.
    let window = claim(claim(Window::default()).await?).await?;
    counted(&place, async { claim(window).await.map(drop) }).await
}
