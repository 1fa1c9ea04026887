//! One process enqueues single jobs: keyed, scheduled, or in its own transactions.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;

use super::{SCENARIO, beside_river};
use crate::calls::Times;
use crate::contender::{Peer, Shape, SingleProducer, Via, args};
use crate::lab::Place;
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::{Bench, SMALL, as_in_a_service, measured};
use crate::target::{Metric, Target};
use crate::timed::ms;

/// Untimed calls, after which connections are open and the server has chosen its plans.
const WARM_UP: usize = 10;
const NETWORK: Route = Route::Delayed(Duration::from_millis(1));
/// A delay that dwarfs the work of a call, so that its latency gives its number of round trips.
const DISTANT: Route = Route::Delayed(Duration::from_millis(25));
const ROUND_TRIPS: &str = "round trips";

#[derive(Clone, Copy)]
struct Case {
    scenario: &'static str,
    shape: Shape,
    /// Whether the caller begins and commits a transaction around each job.
    within: bool,
    /// Whether sqlx and the SQL functions are measured too.
    has_all_interfaces: bool,
    route: Route,
    /// Tasks that enqueue concurrently through one client, and the jobs of each.
    tasks: u64,
    jobs: u64,
}

impl Case {
    /// One task on a direct connection, outside a transaction.
    const fn of(shape: Shape, jobs: u64) -> Self {
        Self {
            scenario: SCENARIO,
            shape,
            within: false,
            has_all_interfaces: false,
            route: Route::Direct,
            tasks: 1,
            jobs,
        }
    }

    fn is_skipped(self, bench: &Bench, name: &str, contender: &str) -> bool {
        bench.skips(format!("{}: {name}: {contender}", self.scenario))
    }
}

pub(crate) async fn keyed_concurrently(bench: &mut Bench, scenario: &'static str) -> Result<()> {
    for (how, within, of_river) in [("alone", false, 2.0), ("in transactions", true, 0.9)] {
        let case = Case { scenario, within, tasks: 8, ..Case::of(Shape::Keyed, bench.jobs / 80) };
        let targets = [rate(), beside_river(Metric::Rate).at_least(of_river)];
        compare(bench, &format!("unique keys from 8 tasks, {how}"), case, &targets).await?;
    }
    Ok(())
}

pub(super) async fn keyed(bench: &mut Bench) -> Result<()> {
    for (how, within, of_river) in [("alone", false, 1.0), ("in a transaction", true, 0.75)] {
        let case = Case { within, ..Case::of(Shape::Keyed, bench.jobs / 20) };
        let name = format!("unique key, {how}");
        let targets = [rate(), beside_river(Metric::Rate).at_least(of_river)];
        compare(bench, &format!("{name}, rate"), case, &targets).await?;
        count_round_trips(bench, &name, case).await?;
    }
    Ok(())
}

pub(super) async fn unprepared(bench: &mut Bench) -> Result<()> {
    let case =
        Case { within: true, route: NETWORK, ..Case::of(Shape::Immediate, bench.jobs / 100) };
    compare(bench, "plain enqueue in a transaction, 1 ms away", case, &[rate().at_least(0.85)])
        .await
}

/// What the most common enqueues cost the server.
pub(super) async fn in_transactions(bench: &mut Bench) -> Result<()> {
    for (what, shape, of_river) in
        [("a job", Shape::Immediate, 0.85), ("a keyed job", Shape::Keyed, 1.0)]
    {
        let case =
            Case { within: true, has_all_interfaces: true, ..Case::of(shape, bench.jobs / 20) };
        let target = beside_river(Metric::ServerCpu).at_most(of_river);
        compare(bench, &format!("cost of {what} in a transaction"), case, &[target]).await?;
    }
    Ok(())
}

pub(super) async fn scheduled(bench: &mut Bench) -> Result<()> {
    let case = Case::of(Shape::Scheduled, bench.jobs / 20);
    compare(bench, "scheduled, rate", case, &[rate()]).await?;
    count_round_trips(bench, "scheduled", case).await
}

fn rate() -> Target {
    Target::on(Metric::Rate).relative_to(Via::Plain.name())
}

async fn count_round_trips(bench: &mut Bench, name: &str, case: Case) -> Result<()> {
    let case = Case { route: DISTANT, jobs: 9, ..case };
    let target = Target::on_figure(ROUND_TRIPS).at_most(1.0);
    compare(bench, &format!("{name}, round trips"), case, &[target]).await
}

async fn compare(bench: &mut Bench, name: &str, case: Case, targets: &[Target]) -> Result<()> {
    // A count of round trips does not vary between runs.
    let runs = if case.route == DISTANT { 1 } else { bench.runs };
    for _ in 0..runs {
        for via in [Via::Awa, Via::AwaPrepared, Via::AwaSqlx, Via::AwaSql, Via::Plain] {
            let applies = match via {
                Via::Awa | Via::Plain => true,
                Via::AwaPrepared => case.within,
                Via::AwaSqlx | Via::AwaSql => case.has_all_interfaces,
            };
            if applies && !case.is_skipped(bench, name, via.name()) {
                let targets = if matches!(via, Via::Plain | Via::AwaSql) { &[] } else { targets };
                let sample = measure(bench, name, case, via).await?;
                bench.take(sample.with_targets(targets.to_vec()));
            }
        }
        for peer in bench.peers.clone() {
            if case.shape != Shape::Scheduled && !case.is_skipped(bench, name, peer.name) {
                let sample = measure_peer(bench, name, case, &peer).await?;
                bench.take(sample);
            }
        }
    }
    Ok(())
}

async fn measure(bench: &Bench, name: &str, case: Case, via: Via) -> Result<Sample> {
    let place = bench.lab.place().await?;
    via.install(&place, case.shape).await?;
    timed(bench, place, case, (name, via.name()), async |url, jobs| {
        let producers = SingleProducer::connect(url, via, case.shape, case.tasks).await?;
        let tasks = producers.into_iter().zip(0..).map(|(mut producer, task)| {
            as_in_a_service(async move {
                let mut calls = Vec::new();
                for n in task * jobs..(task + 1) * jobs {
                    let called = Instant::now();
                    producer.enqueue(n, args(SMALL, n), case.within).await?;
                    calls.push(called.elapsed());
                }
                Ok(calls)
            })
        });
        try_join_all(tasks).await
    })
    .await
}

async fn measure_peer(bench: &Bench, name: &str, case: Case, peer: &Peer) -> Result<Sample> {
    let place = bench.lab.place().await?;
    peer.install(&place, 0).await?;
    let enqueue =
        async |url: &str, jobs| peer.singles(url, case.tasks, jobs, case.shape, case.within).await;
    timed(bench, place, case, (name, peer.name), enqueue).await
}

/// Measures `enqueue`, which takes a URL and the number of jobs per task, and returns the durations of each task's calls.
async fn timed(
    bench: &Bench,
    place: Place,
    case: Case,
    (name, contender): (&str, &str),
    enqueue: impl AsyncFnOnce(&str, u64) -> Result<Vec<Vec<Duration>>>,
) -> Result<Sample> {
    let link = bench.lab.link(&place, case.route).await?;
    let each = WARM_UP as u64 + case.jobs.max(1);
    let (mut tasks, jobs) = (Vec::new(), case.tasks * each);
    let mut cost = measured(&bench.lab, &place, jobs, || async {
        tasks = enqueue(&link.url, each).await?;
        Ok(())
    })
    .await?;
    bench.lab.clear(place).await?;
    let count = tasks.iter().map(Vec::len).sum::<usize>();
    ensure!(count as u64 == jobs, "{count} of {jobs} calls were timed");
    let calls: Vec<_> = tasks.iter().flat_map(|calls| &calls[WARM_UP..]).copied().collect();
    let times = Times::new();
    calls.iter().for_each(|call| times.record(*call));
    // Costs include the warm-up; the rate is that of the later calls.
    cost.seconds = calls.iter().sum::<Duration>().as_secs_f64() * each as f64 / calls.len() as f64;
    let latency = times.latency().context("no call was timed")?;
    let mut sample = Sample::new(case.scenario, name, contender, cost).with_latency(Some(latency));
    if let Some(added) = link.added.filter(|_| case.route == DISTANT) {
        let callers = if case.within { 2.0 } else { 0.0 };
        sample = sample.with(ROUND_TRIPS, (latency.p50 / ms(added)).round() - callers);
    }
    Ok(sample.with_delay(link.added))
}
