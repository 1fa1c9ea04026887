//! Workers across a network: on both drivers, behind PgBouncer and under limits.

mod sample;

use std::time::Duration;

use anyhow::Result;
use awa::{Limit, Limits, Rate};

use crate::contender::{Contender, Ours, Peer, Plain, Pool, RIVER, System};
use crate::route::{Route, is_at_least_1_24};
use crate::scenario::Bench;
use crate::target::{Metric, Target};
use sample::{Run, Supply};

pub(crate) const SCENARIO: &str = "distance";
pub(crate) const NOTE: &str = "fleets work a backlog of jobs that take 5 to 50 ms, and their figures exclude the warm-up. In \
    pickups a call runs from a job's enqueue time to the start of its handler, and for the quiet tenant to its claim; \
    in steps it is one durable step.";

const FAR: Duration = Duration::from_millis(20);
pub(super) const ROUND_TRIPS: [Duration; 2] = [Duration::from_millis(2), FAR];

#[derive(Clone, Copy)]
enum Case {
    Fleet,
    /// As `Fleet`, but the jobs are enqueued during the run.
    Arrivals,
    QuietTenant,
    RateLimit,
    Pickup,
    Step,
}

/// How a contender is deployed.
#[derive(Clone, Copy)]
struct Setup<'a> {
    name: &'static str,
    system: System<'a>,
    pool: Pool,
    has_pooler: bool,
    limits: Option<fn() -> Limits>,
}

const OWN: Setup = Setup {
    name: Ours::NAME,
    system: System::Awa,
    pool: Pool::Own,
    has_pooler: false,
    limits: None,
};
const SQLX: Setup = Setup { name: "awa, sqlx", pool: Pool::Sqlx, ..OWN };
const POOLED: Setup = Setup { name: "awa, PgBouncer", has_pooler: true, ..OWN };
const POOLED_SQLX: Setup = Setup { name: "awa, PgBouncer, sqlx", pool: Pool::Sqlx, ..POOLED };
const UNCACHED: Setup =
    Setup { name: "awa, PgBouncer, uncached sqlx", pool: Pool::SqlxUncached, ..POOLED };
const LIMITED: Setup = Setup { name: "awa, limited", limits: Some(unreached), ..OWN };
const LIMITED_SQLX: Setup = Setup { name: "awa, limited, sqlx", pool: Pool::Sqlx, ..LIMITED };
const GROUPED: Setup = Setup { name: "awa, groups", limits: Some(grouped), ..OWN };
const GROUPED_SQLX: Setup = Setup { name: "awa, groups, sqlx", pool: Pool::Sqlx, ..GROUPED };
const RATED: Setup = Setup {
    name: "awa, groups under a rate",
    limits: Some(|| grouped().rate(Rate::per_second(100_000))),
    ..OWN
};
const REACHED: Setup =
    Setup { name: "awa, limit of 40", limits: Some(|| Limits::new().running(40)), ..OWN };
const ORDERED: Setup =
    Setup { name: "awa, ordering keys", limits: Some(|| grouped().order_by_arg("key")), ..OWN };

fn unreached() -> Limits {
    Limits::new().running(1_000)
}

fn grouped() -> Limits {
    unreached().group_by_arg("group").each_group(Limit::running(100))
}

fn rate_limit() -> Limits {
    Limits::new().rate(Rate::per_second(100))
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    let lab = bench.lab.another().await?;
    let river = bench.river();
    for case in
        [Case::Fleet, Case::Arrivals, Case::QuietTenant, Case::RateLimit, Case::Pickup, Case::Step]
    {
        for round_trip in ROUND_TRIPS.repeat(bench.runs) {
            let name = format!("{}, {round_trip:?}", case.name());
            for (setup, target) in case.entries(round_trip, river.as_ref()) {
                if setup.is_skipped(bench, &name) {
                    continue;
                }
                let route = setup.route(round_trip);
                let run = Run { lab: &lab, case: &name, setup, route, span: bench.span };
                let sample = match case {
                    Case::Fleet => run.fleet(8, 10, Supply::Backlog).await?,
                    Case::Arrivals => run.fleet(8, 10, Supply::Arrivals).await?,
                    Case::QuietTenant => run.quiet_tenant().await?,
                    Case::RateLimit => run.fleet(2, 64, Supply::Backlog).await?,
                    Case::Pickup => run.pickup().await?,
                    Case::Step => run.steps().await?,
                };
                bench.take(sample.with_targets(target));
            }
        }
    }
    Ok(())
}

impl Case {
    const fn name(self) -> &'static str {
        match self {
            Self::Fleet => "eight workers",
            Self::Arrivals => "arriving jobs",
            Self::QuietTenant => "quiet tenant",
            Self::RateLimit => "rate limit",
            Self::Pickup => "pickup",
            Self::Step => "durable step",
        }
    }

    /// The contenders and their targets. Most targets have a bound only at the longer round trip.
    fn entries(
        self,
        round_trip: Duration,
        river: Option<&Peer>,
    ) -> Vec<(Setup<'_>, Option<Target>)> {
        let is_far = round_trip == FAR;
        let at_least = |target: Target, min| if is_far { target.at_least(min) } else { target };
        let at_most = |target: Target, max| if is_far { target.at_most(max) } else { target };
        let rate = |reference| Target::on(Metric::Rate).relative_to(reference);
        let share = |of, near, far| rate(of).at_least(if is_far { far } else { near });
        let latency = || Target::on(Metric::MedianLatency);
        let ours = match self {
            Self::Fleet => vec![
                (OWN, rate(RIVER)),
                (SQLX, rate(RIVER).at_least(if is_far { 1.1 } else { 0.9 })),
                (POOLED, at_least(rate(RIVER), 1.1)),
                (POOLED_SQLX, at_least(rate(RIVER), 1.1)),
                (UNCACHED, at_least(rate(RIVER), 1.1)),
                (LIMITED, share(OWN.name, 0.9, 0.8)),
                (LIMITED_SQLX, at_least(rate(SQLX.name), 0.4)),
                (REACHED, rate(OWN.name)),
                (GROUPED, share(OWN.name, 0.85, 0.7)),
                (GROUPED_SQLX, share(SQLX.name, 0.8, 0.5)),
                (ORDERED, share(OWN.name, 0.8, 0.6)),
                (RATED, share(OWN.name, 0.3, 0.12)),
            ],
            Self::Arrivals => vec![(OWN, Target::on(Metric::Rate)), (GROUPED, rate(OWN.name))],
            Self::QuietTenant => vec![(GROUPED, latency().at_most(500.0))],
            Self::RateLimit => [OWN, SQLX, POOLED, UNCACHED]
                .map(|setup| Setup { limits: Some(rate_limit), ..setup })
                .map(|setup| (setup, Target::on(Metric::Rate).at_least(95.0)))
                .into(),
            Self::Pickup => vec![
                (OWN, latency().relative_to(RIVER)),
                (SQLX, at_most(latency().relative_to(RIVER), 1.2)),
            ],
            Self::Step => vec![(OWN, latency()), (SQLX, at_most(latency(), 85.0))],
        };
        let mut entries: Vec<_> =
            ours.into_iter().map(|(setup, target)| (setup, Some(target))).collect();
        if matches!(self, Self::Fleet | Self::Pickup) {
            let reference = |name, system| (Setup { name, system, ..OWN }, None);
            entries.extend(river.map(|river| reference(RIVER, System::Peer(river))));
            entries.push(reference(Plain::NAME, System::Plain));
        }
        entries
    }
}

impl Setup<'_> {
    const fn route(self, round_trip: Duration) -> Route {
        if self.has_pooler { Route::DistantPooler(round_trip) } else { Route::Delayed(round_trip) }
    }

    fn is_skipped(self, bench: &Bench, case: &str) -> bool {
        let name = format!("{SCENARIO}: {case}: {}", self.name);
        if bench.skips(name.clone()) {
            return true;
        }
        let version = bench.report.conditions.pgbouncer.as_deref();
        let suffices = |version| self.pool != Pool::Sqlx || is_at_least_1_24(version);
        let lacks_pooler = self.has_pooler && !version.is_some_and(suffices);
        if lacks_pooler {
            eprintln!("{name}: skipped, because PgBouncer 1.24 or later is not on PATH");
        }
        lacks_pooler
    }
}
