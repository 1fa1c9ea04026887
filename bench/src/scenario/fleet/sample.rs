//! Takes one sample of a fleet.

use std::time::Duration;

use anyhow::{Context, Result};
use awa::Limits;
use tokio::time::{Instant, sleep, sleep_until};

use super::{Case, SCENARIO, Setup};
use crate::contender::{Contender, Ours, Plain, System, queue_name};
use crate::lab::{Lab, Place};
use crate::meter::{Cost, server_cpu};
use crate::processes::{Processes, Work, now_us};
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::history::{summarize, write_day};
use crate::scenario::measured;
use crate::scenario::steady::{self, Offer, Sending};

pub(super) const COST: &str = "server µs per job once warm";
pub(super) const IDLE_COST: &str = "server ms a minute";
pub(super) const TRAFFIC: &str = "kB a minute";

/// Time for new workers to prepare their statements and to reach their longest poll intervals.
const WARM_UP: Duration = Duration::from_secs(35);
const MINUTE: Duration = Duration::from_secs(60);
const CONCURRENCY: u32 = 64;

/// `history`: the number of jobs that Awa's ring holds from the day before.
pub(super) async fn take(
    lab: &Lab,
    case: Case,
    system: System<'_>,
    setup: Setup,
    history: u64,
) -> Result<Sample> {
    let place = lab.place().await?;
    match system {
        System::Awa => install(&place, case.queues, setup, history).await?,
        System::Plain => drop(Plain::install(&place, case.queues).await?),
        System::Peer(peer) => peer.install(&place, 0).await?,
    }
    // Autovacuum would take this minute to work through the whole day's history.
    place.autovacuum(false).await?;
    match case.every {
        Some(every) => busy(lab, &place, case, every, system, setup).await,
        None => idle(lab, &place, case, system, setup).await,
    }
}

async fn install(place: &Place, queues: usize, setup: Setup, history: u64) -> Result<()> {
    let ours = Ours::install(place, queues + 1).await?;
    write_day(place, &ours, queues, history).await?;
    let client = ours.client().await?;
    summarize(&client).await?;
    if setup.is_limited {
        for queue in 0..queues {
            client.set_limits(&queue_name(queue), Limits::new().running(1_000)).await?;
        }
    }
    Ok(())
}

async fn busy(
    lab: &Lab,
    place: &Place,
    case: Case,
    every: Duration,
    system: System<'_>,
    setup: Setup,
) -> Result<Sample> {
    let link = lab.link(place, setup.route).await?;
    let url = system.url(&link);
    let jobs_in = |span: Duration| (span.as_millis() / every.as_millis()) as u64;
    let jobs = jobs_in(WARM_UP + MINUTE);
    let offer = Offer::of_ticks(steady::Case::at_random(every, case.queues), jobs);
    let work = Work {
        timed: Some(WARM_UP.as_millis() as u64),
        direct_url: setup.has_direct_url.then(|| place.url.clone()),
        ..Work::new(&url, case.queues, CONCURRENCY)
    };
    let mut workers = Processes::spawn_of(system, case.workers, work)?;
    let mut latency = None;
    let mut each = Duration::ZERO;
    let cost = measured(lab, place, jobs, || async {
        let sending = if setup.is_from_sql {
            Sending::from_sql(&link.url, setup.route).await?
        } else {
            Sending::to(&url, system).await?
        };
        let begun = Instant::now();
        workers.begin(now_us()).await?;
        let warm_at = Instant::now() + WARM_UP;
        let watching = async {
            workers.reach(jobs_in(WARM_UP)).await?;
            sleep_until(warm_at).await;
            let (completed, before) = (workers.completed(), server_cpu(lab.pid()?)?);
            workers.complete(jobs).await?;
            let spent = server_cpu(lab.pid()?)?.saturating_sub(before);
            anyhow::Ok(spent.div_f64((jobs - completed) as f64))
        };
        (_, each) = tokio::try_join!(offer.make(begun, &sending), watching)?;
        latency = workers.stop().await?.latency();
        sending.finish().await?;
        drop(link);
        Ok(())
    })
    .await?;
    let sample = Sample::new(SCENARIO, case.name, setup.name, cost);
    Ok(sample.with_latency(latency).with(COST, each.as_secs_f64() * 1e6))
}

/// Counts the bytes of the wire protocol in both directions.
async fn idle(
    lab: &Lab,
    place: &Place,
    case: Case,
    system: System<'_>,
    setup: Setup,
) -> Result<Sample> {
    place.sql.batch_execute("checkpoint").await?;
    let link = lab.link(place, Route::Delayed(Duration::from_millis(1))).await?;
    let traffic = link.traffic.as_ref().context("a proxy counts its traffic")?;
    let work = Work::new(&link.url, case.queues, CONCURRENCY);
    let mut workers = Processes::spawn_of(system, case.workers, work)?;
    workers.begin(now_us()).await?;
    sleep(WARM_UP).await;
    let (bytes, time) = (traffic.bytes(), server_cpu(lab.pid()?)?);
    sleep(MINUTE).await;
    let kilobytes = (traffic.bytes() - bytes) as f64 / 1e3;
    let spent = server_cpu(lab.pid()?)?.saturating_sub(time);
    workers.stop().await?;
    let cost = Cost { jobs: MINUTE.as_secs(), seconds: MINUTE.as_secs_f64(), ..Cost::default() };
    let sample = Sample::new(SCENARIO, case.name, setup.name, cost);
    Ok(sample.with(TRAFFIC, kilobytes).with(IDLE_COST, spent.as_secs_f64() * 1e3))
}
