//! Production conditions: a pooler, network latency, unique keys, callers' transactions and SQL
//! producers. Each case has its references in the same run, and its targets.

mod commits;
mod drains;
pub(super) mod enqueues;
mod handlers;
mod pickups;

use anyhow::Result;

use crate::contender::{Peer, RIVER};
use crate::route::{Route, is_at_least_1_24};
use crate::scenario::Bench;
use crate::target::{Metric, Target};

pub(crate) const SCENARIO: &str = "production";
pub(crate) const NOTE: &str = "in pickups a call runs from a job's enqueue time to the start of its handler; elsewhere it is one \
    enqueue, with the caller's BEGIN and COMMIT if any. Round trips exclude those two. Client time includes PgBouncer \
    and the delaying proxy.";

/// The contender that works behind PgBouncer.
const POOLED: &str = "awa, PgBouncer";

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    drains::history(bench).await?;
    drains::pooled(bench).await?;
    pickups::pooled(bench).await?;
    enqueues::keyed(bench).await?;
    pickups::from_sql(bench).await?;
    commits::run(bench).await?;
    enqueues::unprepared(bench).await?;
    enqueues::in_transactions(bench).await?;
    enqueues::scheduled(bench).await?;
    handlers::run(bench).await?;
    drains::large_args(bench).await?;
    drains::eight_workers(bench).await?;
    drains::sizes(bench).await
}

/// A comparison with River, which is reported as not measured without `--peers`.
fn beside_river(metric: Metric) -> Target {
    Target::on(metric).relative_to(RIVER)
}

/// Whether the installed PgBouncer supports named statements by default.
fn has_named_statements(bench: &Bench) -> bool {
    bench.report.conditions.pgbouncer.as_deref().is_some_and(is_at_least_1_24)
}

/// Each peer's name and route: direct, and behind PgBouncer if that supports their named statements.
fn peer_routes(bench: &Bench) -> Vec<(String, Peer, Route)> {
    let mut routes = Vec::new();
    for peer in &bench.peers {
        routes.push((peer.name.to_owned(), peer.clone(), Route::Direct));
        if has_named_statements(bench) {
            routes.push((format!("{}, PgBouncer", peer.name), peer.clone(), Route::Pooled));
        }
    }
    routes
}

/// Whether to leave out a measurement, because of `--only` or because PgBouncer is not installed.
fn skips(bench: &Bench, case: &str, contender: &str, route: Route) -> bool {
    let name = format!("{SCENARIO}: {case}: {contender}");
    if bench.skips(name.clone()) {
        return true;
    }
    let lacks_pooler = route == Route::Pooled && bench.report.conditions.pgbouncer.is_none();
    if lacks_pooler {
        eprintln!("{name}: skipped, because `pgbouncer` is not on PATH");
    }
    lacks_pooler
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_compare_by_number() {
        let newer = ["1.9.0", "1.18.0", "1.24.0", "1.100.1", "2.0"].map(super::is_at_least_1_24);
        assert_eq!(newer, [false, false, true, true, true]);
    }
}
