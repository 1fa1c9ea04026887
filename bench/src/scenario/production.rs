//! Production conditions: a pooler, network latency, unique keys, callers' transactions and SQL
//! producers. Each case has its references in the same run, and its targets.

mod drains;
mod enqueues;
mod handlers;
mod pickups;

use anyhow::Result;

use crate::route::Route;
use crate::scenario::Bench;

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
    enqueues::unprepared(bench).await?;
    enqueues::scheduled(bench).await?;
    handlers::run(bench).await?;
    drains::large_args(bench).await?;
    drains::eight_workers(bench).await?;
    drains::sizes(bench).await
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
