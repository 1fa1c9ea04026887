//! Measures Awa beside a plain `SKIP LOCKED` table and the floor, on a private server, in one run.

#![forbid(unsafe_code)]
#![allow(clippy::print_stdout)]

mod calls;
mod chart;
mod contender;
mod meter;
mod processes;
mod report;
mod scenario;
mod soak;
mod tables;
mod target;
mod timed;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use awa_lab::{chance, conditions, lab, route};
use clap::{Parser, Subcommand, ValueEnum};

use contender::Peer;
use lab::Lab;
use report::Report;
use scenario::Bench;

/// Measures Awa beside a plain SKIP LOCKED table and the floor. Figures are medians of several runs.
#[derive(Parser)]
#[command(
    name = "awa-bench",
    version,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    /// What to measure.
    #[arg(required = true, value_enum)]
    scenarios: Vec<Scenario>,
    /// Jobs of a measurement; expensive cases take a part of it.
    #[arg(long, default_value_t = 100_000)]
    jobs: u64,
    /// How long `distance` measures a fleet. Its other cases, `mix` and their warm-ups scale with it.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// Runs of each case of enqueue, drain, fleet, distance, mix and steady. The others' cases take minutes and a
    /// third of it, rounded up, as do those of steady that are beside no baseline; the largest of them one. Growth
    /// takes its own number of samples from one fill.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Measure only cases whose name contains this text, as in `workers --only "8 worker(s), 500/s"`. Names are as printed.
    /// May be repeated.
    #[arg(long)]
    only: Vec<String>,
    /// Leave out cases whose name contains this text, even if --only selects them. May be repeated.
    #[arg(long)]
    skip: Vec<String>,
    /// The program built from bench/peers: adds River and Graphile Worker to `production`, `fleet` and `everyday`, River to
    /// `distance` and `mix`, and DBOS to `workflows`.
    #[arg(long, value_name = "PROGRAM")]
    peers: Option<PathBuf>,
    /// Where report.json and the chart go.
    #[arg(long, default_value = "target/bench")]
    out: PathBuf,
    /// PostgreSQL's major version; any that is there unless told.
    #[arg(long)]
    postgres: Option<u32>,
}

#[derive(Subcommand)]
enum Command {
    /// Tries the queue under random faults, and audits each change to its tables.
    Soak(soak::Soak),
    /// Rewrites the tables of the README and docs/benchmarks.md from bench/report.json and bench/network.json.
    Tables {
        /// A run's report.json, which replaces bench/report.json.
        report: Option<PathBuf>,
        /// The report.json of a run of `distance` and `mix`, which replaces bench/network.json.
        #[arg(long, value_name = "REPORT")]
        network: Option<PathBuf>,
    },
    /// A worker process of the soak.
    #[command(hide = true)]
    SoakWorker {
        /// Serves the queue of `soak --limits`.
        #[arg(long)]
        limits: bool,
        #[arg(long, default_value = "built-in", conflicts_with = "limits")]
        driver: soak::Driver,
        /// How it connects.
        url: String,
    },
    /// A worker process of a measurement.
    #[command(hide = true)]
    WorkerProcess(processes::Work),
    /// The process that makes the call of `downstream`.
    #[command(hide = true)]
    DownstreamProcess(scenario::downstream::Call),
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Scenario {
    /// Everything below.
    All,
    /// Ways in.
    Enqueue,
    /// Claim and complete by storage calls.
    Drain,
    /// Several worker processes.
    Workers,
    /// Offered rates: latency.
    Steady,
    /// Unique keys, progress, rows of the handler's own and so on, beside a plain job.
    Abilities,
    /// Cost a job as the backlog grows.
    Growth,
    /// Emptying a slot, with failures to carry.
    Prune,
    /// Jobs of killed workers.
    Killed,
    /// Cancelling a backlog.
    Cancel,
    /// Previewing and retrying failures with their dependants, against the targets for memory and time.
    Downstream,
    /// Concurrent requests that enqueue the same refresh keys, against the target for spare jobs.
    Refresh,
    /// PgBouncer, network latency, unique keys and SQL producers, against their targets.
    Production,
    /// From 1 to 30 workers with a few single jobs a second or none, against their targets.
    Fleet,
    /// Unique keys, a day's history and a paused queue, against their targets.
    Everyday,
    /// Batches, tracked jobs, steps and signals, beside plain jobs.
    Workflows,
    /// Concurrency limits, groups and ordering keys, beside a plain queue.
    Limited,
    /// Calls that take one named rate, also under an old snapshot, against their target.
    Rates,
    /// Erasing failed and completed jobs, against a discard.
    Erasure,
    /// Both drivers, PgBouncer and limits at round trips of 2 and 20 ms, against their targets.
    Distance,
    /// Scheduled, retried, keyed and tracked jobs together, also under an old snapshot, against their targets.
    Mix,
}

impl Scenario {
    const EACH: [Self; 20] = [
        Self::Enqueue,
        Self::Drain,
        Self::Workers,
        Self::Steady,
        Self::Abilities,
        Self::Growth,
        Self::Prune,
        Self::Killed,
        Self::Cancel,
        Self::Downstream,
        Self::Refresh,
        Self::Production,
        Self::Fleet,
        Self::Everyday,
        Self::Workflows,
        Self::Limited,
        Self::Rates,
        Self::Erasure,
        Self::Distance,
        Self::Mix,
    ];

    /// The scenarios that this one stands for.
    fn each(self) -> Vec<Self> {
        if self == Self::All { Self::EACH.to_vec() } else { vec![self] }
    }

    async fn run(self, bench: &mut Bench) -> Result<()> {
        match self {
            Self::Enqueue => scenario::enqueue::run(bench).await,
            Self::Drain => scenario::drain::run(bench).await,
            Self::Workers => scenario::workers::run(bench).await,
            Self::Steady => scenario::steady::run(bench).await,
            Self::Abilities => scenario::abilities::run(bench).await,
            Self::Growth => scenario::growth::run(bench).await,
            Self::Prune => scenario::prune::run(bench).await,
            Self::Killed => scenario::killed::run(bench).await,
            Self::Cancel => scenario::cancel::run(bench).await,
            Self::Refresh => scenario::refresh::run(bench).await,
            Self::Downstream => scenario::downstream::run(bench).await,
            Self::Production => scenario::production::run(bench).await,
            Self::Fleet => scenario::fleet::run(bench).await,
            Self::Everyday => scenario::everyday::run(bench).await,
            Self::Limited => scenario::limited::run(bench).await,
            Self::Rates => scenario::rates::run(bench).await,
            Self::Erasure => scenario::erasure::run(bench).await,
            Self::Workflows => scenario::workflows::run(bench).await,
            Self::Distance => scenario::distance::run(bench).await,
            Self::Mix => scenario::mix::run(bench).await,
            Self::All => unreachable!("`each` has replaced it"),
        }
    }
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let options = Options::parse();
    match options.command {
        Some(Command::Soak(soak)) => {
            return Ok(if soak.run().await? { ExitCode::SUCCESS } else { ExitCode::FAILURE });
        }
        Some(Command::Tables { report, network }) => {
            tables::publish(report.as_deref(), network.as_deref())?
        }
        Some(Command::SoakWorker { url, driver, limits }) => {
            soak::work(&url, driver, limits).await?
        }
        Some(Command::WorkerProcess(work)) => work.run().await?,
        Some(Command::DownstreamProcess(call)) => call.run().await?,
        None => measure(options).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn measure(options: Options) -> Result<()> {
    let peers = options.peers.as_deref().map(Peer::all).transpose()?.unwrap_or_default();
    let progress = indicatif::ProgressBar::new_spinner();
    let lab = Lab::start(options.postgres).await?;
    let conditions = lab.conditions().await?;
    let (jobs, runs) = (options.jobs.max(1), options.runs.max(1));
    let report = Report { conditions, samples: Vec::new() };
    let only = options.only.clone();
    let skip = options.skip.clone();
    let span = Duration::from_secs(options.seconds);
    let mut bench = Bench { lab, jobs, span, runs, only, skip, peers, report, progress };
    let mut failed = 0;
    for scenario in options.scenarios.into_iter().flat_map(Scenario::each) {
        // A run takes long, so a failed scenario neither ends it nor loses its samples.
        if let Err(error) = scenario.run(&mut bench).await {
            eprintln!("Error: {error:?}");
            failed += 1;
        }
        write(&bench.report, &options.out)?;
    }
    bench.progress.finish_and_clear();
    anyhow::ensure!(failed == 0, "{failed} scenario(s) failed: see the errors above");
    anyhow::ensure!(
        !bench.report.samples.is_empty(),
        "no case was measured: check --only and --skip"
    );
    println!("{}", bench.report.text());
    Ok(())
}

/// Writes report.json and the chart.
fn write(report: &Report, directory: &Path) -> Result<()> {
    std::fs::create_dir_all(directory).context("making the directory of --out")?;
    let json = serde_json::to_string_pretty(report)?;
    std::fs::write(directory.join("report.json"), json).context("writing report.json")?;
    chart::write(report, directory)
}
