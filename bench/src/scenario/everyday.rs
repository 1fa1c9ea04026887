//! An ordinary day: a few jobs a second arrive one by one, or none at all.

mod day;
mod paused;
mod search;

use std::time::Duration;

use anyhow::{Context, Result};

use crate::contender::{Contender, Ours, Plain, RIVER, System};
use crate::meter::Cost;
use crate::processes::{Processes, Work, now_us};
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::production::enqueues::keyed_concurrently;
use crate::scenario::workers::{Pickup, WARM_COST, install};
use crate::scenario::{Bench, steady};
use crate::target::{Metric, Target};

pub(crate) const SCENARIO: &str = "everyday";
pub(crate) const NOTE: &str = "single jobs arrive at random, and a call runs from a job's enqueue time to the start of its \
    handler. Transactions include the start of the producer and the worker. With unique keys, a call is one enqueue. The idle \
    worker's units are seconds, and a history's units are reads.";

const TRANSACTIONS: &str = "transactions per job";
const TRAFFIC: &str = "kB a minute";
const IDLE: &str = "idle worker";
/// Time for a new worker to prepare its statements and to reach its longest poll intervals.
const SETTLE: Duration = Duration::from_secs(35);
const MINUTE: Duration = Duration::from_secs(60);

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    let peers = bench.peers.clone();
    let mut systems = vec![(Ours::NAME, System::Awa), (Plain::NAME, System::Plain)];
    systems.extend(peers.iter().map(|peer| (peer.name, System::Peer(peer))));
    for (load, share) in [(steady::QUIET, 400), (steady::TRICKLE, 100)] {
        for (name, system) in systems.repeat(bench.runs) {
            if !bench.skips(format!("{SCENARIO}: {}: {name}", load.name)) {
                let jobs = (bench.jobs / share).max(60);
                let pickup = Pickup { load, jobs, system, ..Pickup::default() };
                let sample = single_jobs(bench, name, pickup).await?;
                bench.take(sample);
            }
        }
    }
    keyed_concurrently(bench, SCENARIO).await?;
    for (name, system) in systems {
        if !bench.skips(format!("{SCENARIO}: {IDLE}: {name}")) {
            let sample = idle(bench, name, system).await?;
            bench.take(sample);
        }
    }
    day::run(bench).await?;
    search::run(bench).await?;
    paused::run(bench).await
}

async fn single_jobs(bench: &Bench, name: &str, pickup: Pickup<'_>) -> Result<Sample> {
    let sample = pickup.measure(&bench.lab, SCENARIO, pickup.load.name, name).await?;
    let each = sample.cost.each(sample.cost.transactions).context("transactions are counted")?;
    let targets = match pickup.system {
        System::Awa => vec![
            Target::on_figure(WARM_COST).relative_to(RIVER).at_most(0.6),
            Target::on_figure(WARM_COST).relative_to(Plain::NAME),
            Target::on(Metric::MedianLatency).relative_to(RIVER).at_most(1.0),
            Target::on_figure(TRANSACTIONS).at_most(4.5),
        ],
        System::Plain | System::Peer(_) => Vec::new(),
    };
    Ok(sample.with(TRANSACTIONS, each).with_targets(targets))
}

/// Counts the bytes of the wire protocol in both directions.
async fn idle(bench: &Bench, name: &str, system: System<'_>) -> Result<Sample> {
    let place = bench.lab.place().await?;
    install(system, &place).await?;
    let link = bench.lab.link(&place, Route::Delayed(Duration::from_millis(1))).await?;
    let traffic = link.traffic.as_ref().context("a proxy counts its traffic")?;
    let mut worker = Processes::spawn_of(system, 1, Work::new(&link.url, 1, 64))?;
    worker.begin(now_us()).await?;
    tokio::time::sleep(SETTLE).await;
    let before = traffic.bytes();
    tokio::time::sleep(MINUTE).await;
    let kilobytes = (traffic.bytes() - before) as f64 / 1e3;
    worker.stop().await?;
    bench.lab.clear(place).await?;
    let cost = Cost { jobs: MINUTE.as_secs(), seconds: MINUTE.as_secs_f64(), ..Cost::default() };
    let target = matches!(system, System::Awa).then(|| Target::on_figure(TRAFFIC).at_most(60.0));
    Ok(Sample::new(SCENARIO, IDLE, name, cost).with(TRAFFIC, kilobytes).with_targets(target))
}
