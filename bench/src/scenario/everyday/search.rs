//! An exact search of a day's history, beside plain scans of the same args.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use awa::Client;
use awa_core::Ring;
use awa_core::ops::{Prune, PruneOutcome};
use awa_core::rules::Floor;

use super::SCENARIO;
use super::day::QUEUES;
use crate::calls::Times;
use crate::contender::{Contender, Ours};
use crate::meter::Cost;
use crate::report::{Sample, short};
use crate::scenario::Bench;
use crate::scenario::history::write_day;
use crate::target::{Metric, Target};

const NAME: &str = "exact search";
const SCAN: &str = "plain scan";
const PARALLEL_SCAN: &str = "parallel scan";
const COUNT: &str = "awa, count";
/// Rounds of one call by each contender, after one that is not counted.
const ROUNDS: u64 = 9;
const PRUNE_TRIES_MAX: u32 = 10;
const SCAN_SQL: &str = "select job_id from awa.ready_entries where args ->> 'n' = $1";

pub(super) async fn run(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {NAME}")) {
        return Ok(());
    }
    let (jobs, place) = (10 * bench.jobs, bench.lab.place().await?);
    let ours = Ours::install(&place, QUEUES + 1).await?;
    let client = ours.client().await?;
    // Each job's argument is its id. The second slot survives the prune below.
    let (sought, _) = write_day(&place, &ours, QUEUES, jobs).await?[1];
    place.sql.batch_execute("vacuum analyze awa.ready_entries").await?;
    let scan = async |workers: &str| {
        place
            .sql
            .batch_execute(&format!("set max_parallel_workers_per_gather = {workers}"))
            .await?;
        let begun = Instant::now();
        ensure!(
            place.sql.query(SCAN_SQL, &[&sought.to_string()]).await?.len() == 1,
            "one job has the argument"
        );
        Ok(begun.elapsed())
    };

    let (times, mut totals, mut steps) =
        ([(); 4].map(|()| Times::new()), [Duration::ZERO; 4], Vec::new());
    for round in 0..=ROUNDS {
        steps = search(&client, sought).await?;
        let counted = count(&client, sought).await?;
        let took = [steps.iter().sum(), counted, scan("0").await?, scan("default").await?];
        for (place, took) in took.into_iter().enumerate().filter(|_| round > 0) {
            times[place].record(took);
            totals[place] += took;
        }
    }
    let prune = async {
        tokio::time::sleep(steps[0] + Duration::from_millis(10)).await;
        let begun = Instant::now();
        let prune = Prune::oldest(Ring::Queue, Floor::DEFAULT).with_backlog();
        let mut tries = 1;
        // Like the leader, this tries again if the lock was not free in time.
        while !matches!(client.run(prune.clone()).await?, Ok(PruneOutcome::Pruned { .. })) {
            tries += 1;
            ensure!(tries <= PRUNE_TRIES_MAX, "a search has held up a prune");
        }
        Ok((begun.elapsed(), tries))
    };
    let (_, (pruned_in, tries)) = tokio::try_join!(search(&client, sought), prune)?;

    let [ours, counting, references @ ..] =
        [(0, Ours::NAME), (1, COUNT), (2, SCAN), (3, PARALLEL_SCAN)].map(|(place, name)| {
            let cost =
                Cost { jobs: ROUNDS, seconds: totals[place].as_secs_f64(), ..Cost::default() };
            Sample::new(SCENARIO, format!("{NAME} of {}", short(jobs as f64)), name, cost)
                .with_latency(times[place].latency())
        });
    let (ms, median) =
        (|took: Duration| took.as_secs_f64() * 1e3, || Target::on(Metric::MedianLatency));
    let ours = ours
        .with("steps", steps.len() as f64)
        .with("longest step ms", ms(steps.iter().copied().max().unwrap_or_default()))
        .with("tries to prune", f64::from(tries))
        .with("ms to prune meanwhile", ms(pruned_in))
        .with_targets([
            median().relative_to(SCAN).at_most(2.0),
            median().relative_to(PARALLEL_SCAN),
        ]);
    let counting = counting.with_targets([median().relative_to(SCAN).at_most(2.0)]);
    [ours, counting].into_iter().chain(references).for_each(|sample| bench.take(sample));
    drop(client);
    bench.lab.clear(place).await
}

async fn count(client: &Client, job: i64) -> Result<Duration> {
    let begun = Instant::now();
    let count = client.jobs(format!("n={job}").parse()?).count().await?;
    ensure!(count == 1, "{count} jobs have the argument");
    Ok(begun.elapsed())
}

/// Searches all jobs for one, and returns how long the start and each step took.
async fn search(client: &Client, job: i64) -> Result<Vec<Duration>> {
    let jobs = client.jobs(format!("n={job}").parse()?);
    let begun = Instant::now();
    let mut search = jobs.start_find(None, 50).await?;
    let mut steps = vec![begun.elapsed()];
    while !search.is_finished() {
        let (begun, before) = (Instant::now(), search.progress());
        search.advance().await?;
        steps.push(begun.elapsed());
        ensure!(search.progress() >= before, "the progress fell");
    }
    ensure!(
        search.is_complete() && search.found().iter().map(|found| found.row.job.0).eq([job]),
        "job {job} was not found alone"
    );
    Ok(steps)
}
