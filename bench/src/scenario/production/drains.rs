//! Worker processes drain a backlog: behind a pooler, with large args, and at two sizes.

use anyhow::Result;

use super::{POOLED, SCENARIO, has_named_statements, peer_routes, skips};
use crate::contender::{Contender, Ours, Plain, System};
use crate::report::short;
use crate::route::Route;
use crate::scenario::Bench;
use crate::scenario::workers::{COST_GROWTH, Drain, PEAK_MEMORY};
use crate::target::{Metric, Target};

/// The largest ratio at which two costs count as the same.
const SAME: f64 = 1.2;

/// A contender's name, its drain and its targets.
type Entry<'a> = (&'a str, Drain<'a>, Vec<Target>);

async fn compare(bench: &mut Bench, case: &str, runs: usize, entries: &[Entry<'_>]) -> Result<()> {
    for _ in 0..runs {
        for (contender, drain, targets) in entries {
            if !skips(bench, case, contender, drain.route) {
                let sample = drain.measure(&bench.lab, SCENARIO, case, contender).await?;
                bench.take(sample.with_targets(targets.clone()));
            }
        }
    }
    Ok(())
}

fn rate(reference: &str) -> Target {
    Target::on(Metric::Rate).relative_to(reference)
}

/// Two queues whose jobs alternate, so that claims can't merge their evidence into ranges.
fn interleaved(jobs: u64, route: Route) -> Drain<'static> {
    Drain { queues: 2, places: 128, interleaved: true, route, ..Drain::of(jobs) }
}

pub(super) async fn history(bench: &mut Bench) -> Result<()> {
    let jobs = 4 * bench.jobs;
    let flat = || Target::on_figure(COST_GROWTH).at_most(SAME);
    let entries = [
        (POOLED, interleaved(jobs, Route::Pooled), vec![flat(), rate(Ours::NAME)]),
        (Ours::NAME, interleaved(jobs, Route::Direct), vec![flat()]),
    ];
    compare(bench, "two interleaved queues", bench.runs_of_long_cases(), &entries).await
}

pub(super) async fn pooled(bench: &mut Bench) -> Result<()> {
    // Without support for named statements in the pooler, Awa has a lower target.
    let target = if has_named_statements(bench) { 0.8 } else { 0.7 };
    let peers = peer_routes(bench);
    // The two concurrencies take turns, so that a change in the machine's speed affects both.
    for places in [64, 1_024].repeat(bench.runs) {
        let direct = Drain { places, ..Drain::of(bench.jobs) };
        let pooled = Drain { route: Route::Pooled, ..direct };
        let mut entries = vec![
            (POOLED, pooled, vec![rate(Ours::NAME).at_least(target)]),
            (Ours::NAME, direct, vec![]),
            (Plain::NAME, Drain { system: System::Plain, ..direct }, vec![]),
        ];
        entries.extend(peers.iter().map(|(name, peer, route)| {
            let drain = Drain { system: System::Peer(peer), route: *route, ..direct };
            (name.as_str(), drain, vec![rate(Ours::NAME)])
        }));
        let case = format!("pooled drain, concurrency {}", short(places.into()));
        compare(bench, &case, 1, &entries).await?;
    }
    Ok(())
}

pub(super) async fn large_args(bench: &mut Bench) -> Result<()> {
    let ours = Drain { bytes: 10_000, ..Drain::of(bench.jobs / 5) };
    let entries = [
        (Ours::NAME, ours, vec![rate(Plain::NAME).at_least(0.9)]),
        (Plain::NAME, Drain { system: System::Plain, ..ours }, vec![]),
    ];
    compare(bench, "args of 10 kB", bench.runs, &entries).await?;

    let ours = Drain { places: 64, bytes: 10_000, ..Drain::of(bench.jobs * 32 / 100) };
    let cost = |metric, bound| Target::on(metric).relative_to(Plain::NAME).at_most(bound);
    let entries = [
        (Ours::NAME, ours, vec![cost(Metric::ServerCpu, 1.2), cost(Metric::ClientCpu, 1.4)]),
        (Plain::NAME, Drain { system: System::Plain, ..ours }, vec![]),
    ];
    compare(bench, "cost of 10 kB at concurrency 64", bench.runs, &entries).await
}

pub(super) async fn eight_workers(bench: &mut Bench) -> Result<()> {
    const ONE: &str = "awa, 1 worker";
    let one = Drain::of(3 * bench.jobs);
    let entries = [
        ("awa, 8 workers", Drain { processes: 8, ..one }, vec![rate(ONE).at_least(0.85)]),
        (ONE, one, vec![]),
    ];
    compare(bench, "worker processes", bench.runs, &entries).await
}

pub(super) async fn sizes(bench: &mut Bench) -> Result<()> {
    let (small, large) = (bench.jobs, 10 * bench.jobs);
    let [small_name, large_name] = [small, large].map(|n| format!("awa, {} jobs", short(n as f64)));
    let targets = [Target::on(Metric::ServerCpu), Target::on_figure(PEAK_MEMORY)]
        .map(|target| target.relative_to(&small_name).at_most(SAME));
    for (case, route) in [("size, direct", Route::Direct), ("size, pooled", Route::Pooled)] {
        let entries = [
            (&*small_name, interleaved(small, route), vec![]),
            (&*large_name, interleaved(large, route), targets.to_vec()),
        ];
        compare(bench, case, bench.runs_of_long_cases(), &entries).await?;
    }
    Ok(())
}
