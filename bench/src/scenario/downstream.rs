//! Previews and performs a downstream retry at two sizes, to show that memory is bounded and time is linear.

use anyhow::{Result, ensure};
use awa::{Client, Selection};

use crate::conditions::peak_memory;
use crate::contender::{Contender, Ours, SCHEMA, lane, queue_name};
use crate::lab::Place;
use crate::report::Sample;
use crate::scenario::{Bench, measured};
use crate::target::Target;

pub(crate) const SCENARIO: &str = "downstream";
pub(crate) const NOTE: &str = "one call previews or retries --jobs failures, and then ten times as many. Each failure has a \
    cancelled dependant, and a unit is such a pair. The client's CPU time is not measured, nor is a baseline.";

const MEMORY: &str = "peak memory, MiB";
const RATIO: &str = "time, × that of a tenth";

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    let mut earlier_seconds = [None; 2];
    for jobs in [bench.jobs, 10 * bench.jobs] {
        if bench.skips(format!("{SCENARIO}: {jobs} failures")) {
            continue;
        }
        let place = bench.lab.place().await?;
        let ours = Ours::install(&place, 1).await?;
        let lane = lane(&ours.client().await?, 0).await?;
        let fill = include_str!("../../sql/downstream/stopped_pairs.sql")
            .replace("{jobs}", &jobs.to_string())
            .replace("{lane}", &lane.0.to_string());
        place.sql.batch_execute(&fill).await?;

        for (verb, earlier) in ["preview", "retry"].into_iter().zip(&mut earlier_seconds) {
            let mut sample = measure(bench, &place, verb, jobs).await?;
            let seconds = sample.cost.seconds;
            if let Some(earlier) = earlier.replace(seconds) {
                let target = Target::on_figure(RATIO).at_most(12.0);
                sample = sample.with(RATIO, seconds / earlier).with_targets([target]);
            }
            bench.take(sample);
        }
        let counts = ours.client().await?.counts(&queue_name(0)).await?;
        ensure!(counts.failed == 0 && counts.cancelled == 0, "{counts:?}");
        ensure!(counts.total().unsigned_abs() == 2 * jobs, "{counts:?}");
        bench.lab.clear(place).await?;
    }
    Ok(())
}

async fn measure(bench: &Bench, place: &Place, verb: &str, jobs: u64) -> Result<Sample> {
    let mut command = tokio::process::Command::new(std::env::current_exe()?);
    command.args(["downstream-process", &place.url, verb, &jobs.to_string()]).kill_on_drop(true);
    let mut memory = f64::NAN;
    let mut cost = measured(&bench.lab, place, jobs, || async {
        let output = command.output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        memory = String::from_utf8(output.stdout)?.trim().parse()?;
        Ok(())
    })
    .await?;
    cost.client_cpu_us = None;
    let seconds = cost.seconds;
    Ok(Sample::new(SCENARIO, format!("{jobs} failures, {verb}"), Ours::NAME, cost)
        .with("seconds", seconds)
        .with(MEMORY, memory)
        .with_targets([Target::on_figure(MEMORY).at_most(64.0)]))
}

/// The measured call. It has its own process, because a process's peak memory never falls.
#[derive(clap::Args)]
pub(crate) struct Call {
    url: String,
    #[arg(value_parser = ["preview", "retry"])]
    verb: String,
    /// The number of failures that must match.
    jobs: u64,
}

impl Call {
    /// Prints the peak memory in MiB.
    pub(crate) async fn run(self) -> Result<()> {
        let client = Client::connect(&self.url, SCHEMA).await?;
        let action = client.jobs(Selection::all().kind("parent")).retry_downstream();
        let report = if self.verb == "preview" { action.plan().await? } else { action.await? };
        ensure!(report.matched() == self.jobs, "{report:?}");
        println!("{}", peak_memory(std::process::id())?);
        Ok(())
    }
}
