//! What a fleet of workers costs the server at a light load, including its polls and its maintenance.
//!
//! These loads leave the machine mostly idle, and a sample takes over a minute. So the contenders of a case run at the same
//! time, each on a server of its own, and all see the same noise.

mod sample;

use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;

use crate::contender::{Contender, Ours, Peer, Plain, RIVER, System};
use crate::route::Route;
use crate::scenario::Bench;
use crate::target::{Metric, Target};
use sample::{COST, IDLE_COST, TRAFFIC};

pub(crate) const SCENARIO: &str = "fleet";
pub(crate) const NOTE: &str = "single jobs arrive at random, and a call runs from a job's enqueue time to the start of its \
    handler. Only the latencies and the named figures exclude the warm-up. The idle worker's units are seconds.";

/// Every worker serves every queue.
#[derive(Clone, Copy)]
struct Case {
    name: &'static str,
    workers: usize,
    queues: usize,
    /// The mean time between two jobs. `None`: there are no jobs.
    every: Option<Duration>,
    /// Awa's setups, each with the target for its server time as a multiple of the plain table's.
    setups: &'static [(Setup, Option<f64>)],
    /// Whether the contenders would slow each other down, and so take turns.
    is_heavy: bool,
}

/// How a contender is deployed.
#[derive(Clone, Copy)]
struct Setup {
    name: &'static str,
    route: Route,
    has_direct_url: bool,
    is_from_sql: bool,
    /// Whether the queues have a concurrency limit, which is never reached.
    is_limited: bool,
}

#[derive(Clone)]
enum Entrant {
    Awa,
    Plain,
    Peer(Peer),
}

const AWA: Setup = Setup {
    name: Ours::NAME,
    route: Route::Direct,
    has_direct_url: false,
    is_from_sql: false,
    is_limited: false,
};
const FROM_SQL: Setup = Setup { name: "awa, from SQL", is_from_sql: true, ..AWA };
const LIMITED: Setup = Setup { name: "awa, limited", is_limited: true, ..AWA };
const POLLING: Setup = Setup { name: "awa, polling", route: Route::Pooled, ..AWA };
const POOLED: Setup = Setup { route: Route::Pooled, has_direct_url: true, ..AWA };
const POOLED_FROM_SQL: Setup = Setup { route: Route::Pooled, has_direct_url: true, ..FROM_SQL };

const ALONE: Case = Case {
    name: "one worker",
    workers: 1,
    queues: 1,
    every: Some(Duration::from_millis(100)),
    setups: &[(AWA, Some(1.7)), (LIMITED, None)],
    is_heavy: false,
};
const THREE: Case = Case {
    name: "three workers",
    workers: 3,
    queues: 8,
    setups: &[(AWA, Some(2.1)), (FROM_SQL, Some(2.8))],
    ..ALONE
};
const CASES: [Case; 6] = [
    ALONE,
    THREE,
    Case {
        name: "behind PgBouncer",
        setups: &[(POOLED, None), (POOLED_FROM_SQL, None), (POLLING, None)],
        ..THREE
    },
    Case {
        name: "one job a second",
        every: Some(Duration::from_secs(1)),
        setups: &[(AWA, Some(2.7))],
        ..ALONE
    },
    Case { name: "idle", every: None, setups: &[(AWA, None)], ..ALONE },
    Case {
        name: "thirty workers",
        workers: 30,
        queues: 50,
        setups: &[(AWA, None)],
        is_heavy: true,
        ..ALONE
    },
];

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for case in CASES {
        let entries = case.entries(bench);
        let has_cost_target = case.setups.iter().any(|(_, bound)| bound.is_some());
        let runs = if has_cost_target { bench.runs } else { bench.runs_of_long_cases() };
        let together = if case.is_heavy { 1 } else { usize::MAX };
        for entries in (0..runs).flat_map(|_| entries.chunks(together)) {
            let mut running = JoinSet::new();
            for (entrant, setup, targets) in entries.iter().cloned() {
                let lab = bench.lab.another().await?;
                let history = bench.jobs;
                running.spawn(async move {
                    let sample = sample::take(&lab, case, entrant.system(), setup, history).await?;
                    anyhow::Ok((lab, sample.with_targets(targets)))
                });
            }
            // Stopping a server would disturb those that are still being measured.
            for taken in running.join_all().await {
                let (_lab, sample) = taken?;
                bench.take(sample);
            }
        }
    }
    Ok(())
}

impl Case {
    /// The contenders to measure. The references always connect directly, because they rely on LISTEN.
    fn entries(&self, bench: &Bench) -> Vec<(Entrant, Setup, Vec<Target>)> {
        let reference = |entrant, name| (entrant, Setup { name, ..AWA }, Vec::new());
        let mut entries = Vec::new();
        for &(setup, bound) in self.setups {
            if setup.route == Route::Pooled && bench.report.conditions.pgbouncer.is_none() {
                eprintln!("{SCENARIO}: {}: skipped, because `pgbouncer` is not on PATH", self.name);
                return Vec::new();
            }
            entries.push((Entrant::Awa, setup, self.targets(setup, bound)));
        }
        entries.push(reference(Entrant::Plain, Plain::NAME));
        // Graphile Worker's named queues run their jobs one at a time, so they are not comparable.
        let peers = bench.peers.iter().filter(|peer| self.queues == 1 || peer.name == RIVER);
        entries.extend(peers.map(|peer| reference(Entrant::Peer(peer.clone()), peer.name)));
        entries.retain(|(_, setup, _)| {
            !bench.skips(format!("{SCENARIO}: {}: {}", self.name, setup.name))
        });
        entries
    }

    fn targets(&self, setup: Setup, bound: Option<f64>) -> Vec<Target> {
        let cost = |reference| Target::on_figure(COST).relative_to(reference);
        if self.every.is_none() {
            let time = |reference| Target::on_figure(IDLE_COST).relative_to(reference);
            let traffic = Target::on_figure(TRAFFIC).at_most(60.0);
            return vec![traffic, time(Plain::NAME), time(RIVER).at_most(1.0)];
        }
        if setup.is_limited {
            return vec![cost(Plain::NAME), cost(Ours::NAME)];
        }
        vec![
            bound.into_iter().fold(cost(Plain::NAME), Target::at_most),
            if self.name == ALONE.name { cost(RIVER).at_most(0.8) } else { cost(RIVER) },
            Target::on(Metric::MedianLatency).relative_to(Plain::NAME),
        ]
    }
}

impl Entrant {
    fn system(&self) -> System<'_> {
        match self {
            Self::Awa => System::Awa,
            Self::Plain => System::Plain,
            Self::Peer(peer) => System::Peer(peer),
        }
    }
}
