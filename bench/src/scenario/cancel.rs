//! Cancels a whole backlog by a filter.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use awa::{Job, Selection};

use crate::contender::{Contender, KIND, Ours, args, queue_name};
use crate::meter::Sessions;
use crate::report::Sample;
use crate::scenario::{Bench, SMALL, metered};

pub(crate) const SCENARIO: &str = "cancel";
pub(crate) const NOTE: &str =
    "all jobs of a queue are cancelled by one call: ten times --jobs. No baseline is measured.";

const CASE: &str = "scheduled";

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {CASE}")) {
        return Ok(());
    }
    let (jobs, queue) = (10 * bench.jobs, queue_name(0));
    let place = bench.lab.place().await?;
    let client = Ours::install(&place, 1).await?.client().await?;
    let job =
        Job::from_json(KIND, args(SMALL, 0)).queue(&queue).run_in(Duration::from_secs(86_400));
    for first in (0..jobs).step_by(1_000) {
        client.enqueue_many((first..jobs.min(first + 1_000)).map(|_| job.clone())).await?;
    }
    let cost = metered(&bench.lab, &place, Sessions::Stay, jobs, || async {
        client.jobs(Selection::all().queue(&queue)).cancel(Duration::ZERO).await?;
        Ok(())
    })
    .await?;
    let begun = Instant::now();
    let counts = client.counts(&queue).await?;
    ensure!(counts.cancelled.unsigned_abs() == jobs, "{counts:?}");
    let sample = Sample::new(SCENARIO, CASE, Ours::NAME, cost);
    bench.take(sample.with("counts afterwards, ms", begun.elapsed().as_secs_f64() * 1e3));
    bench.lab.clear(place).await
}
