//! Scenarios. In each run all contenders take their turn, so that a noisy minute hits all.

pub(crate) mod abilities;
pub(crate) mod cancel;
pub(crate) mod distance;
pub(crate) mod downstream;
pub(crate) mod drain;
pub(crate) mod enqueue;
pub(crate) mod erasure;
pub(crate) mod everyday;
pub(crate) mod fleet;
pub(crate) mod growth;
pub(crate) mod history;
pub(crate) mod killed;
pub(crate) mod limited;
pub(crate) mod mix;
pub(crate) mod production;
pub(crate) mod prune;
pub(crate) mod rates;
pub(crate) mod refresh;
pub(crate) mod steady;
pub(crate) mod workers;
pub(crate) mod workflows;

use std::fmt::Write as _;
use std::future::Future;
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
pub(crate) use awa_lab::jobs::SMALL;
use indicatif::ProgressBar;
use tokio::sync::Mutex;

use crate::calls::Calls;
use crate::contender::{Claimer, Clocked, Completer, Contender, Peer, Producer, RIVER, args};
use crate::lab::{Lab, Place};
use crate::meter::{Cost, Meter, Sessions};
use crate::report::{Report, Sample, short};

/// Rows of one COPY when a queue is filled.
const FILL_ROWS: u64 = 10_000;
/// Claims that may wait for their completion.
const PIPELINE: usize = 4;

/// A run under way: the server, the amount of work, and the results so far.
pub(crate) struct Bench {
    pub(crate) lab: Lab,
    pub(crate) jobs: u64,
    /// The unit of time of cases that run for a fixed time.
    pub(crate) span: Duration,
    /// Runs of a case that takes seconds.
    pub(crate) runs: usize,
    /// If there are any, only cases whose name contains one of these texts are measured.
    pub(crate) only: Vec<String>,
    /// Cases whose name contains one of these texts are never measured.
    pub(crate) skip: Vec<String>,
    /// Other libraries to compare with, if requested.
    pub(crate) peers: Vec<Peer>,
    /// Results so far.
    pub(crate) report: Report,
    pub(crate) progress: ProgressBar,
}

impl Bench {
    /// Adds a sample and prints a line about it.
    pub(crate) fn take(&mut self, sample: Sample) {
        let Sample { scenario, case, contender, cost, .. } = &sample;
        let mut line = format!("{scenario}: {case}: {contender} {}/s", short(cost.rate()));
        for (total, unit) in [(cost.server_cpu_us, "µs server"), (cost.wal_bytes, "B WAL")] {
            if let Some(each) = cost.each(total) {
                let _ = write!(line, ", {} {unit}", short(each));
            }
        }
        // `ProgressBar::println` prints nothing if the bar is not drawn.
        if std::io::stderr().is_terminal() {
            self.progress.println(line);
        } else {
            eprintln!("{line}");
        }
        self.report.samples.push(sample);
    }

    pub(crate) fn river(&self) -> Option<Peer> {
        self.peers.iter().find(|peer| peer.name == RIVER).cloned()
    }

    /// Runs of a case that takes minutes, mostly to fill tables before anything is measured: a
    /// third of the others' runs, rounded up.
    pub(crate) fn runs_of_long_cases(&self) -> usize {
        self.runs.div_ceil(3)
    }

    /// Shows the case that comes next in the progress bar, and tells whether `--only` or `--skip` leaves it out.
    pub(crate) fn skips(&self, case: String) -> bool {
        let is_named_in = |texts: &[String]| texts.iter().any(|text| case.contains(text));
        let is_selected = self.only.is_empty() || is_named_in(&self.only);
        let skips = !is_selected || is_named_in(&self.skip);
        if !skips {
            self.say(case);
        }
        skips
    }

    /// Shows the current activity in the progress bar.
    pub(crate) fn say(&self, what: impl Into<String>) {
        self.progress.set_message(what.into());
        self.progress.tick();
    }
}

/// A scenario's note: its units, its calls, and the baselines that Awa is compared with.
pub(crate) fn note(scenario: &str) -> &'static str {
    match scenario {
        enqueue::SCENARIO => enqueue::NOTE,
        drain::SCENARIO => drain::NOTE,
        workers::SCENARIO => workers::NOTE,
        steady::SCENARIO => steady::NOTE,
        abilities::SCENARIO => abilities::NOTE,
        fleet::SCENARIO => fleet::NOTE,
        growth::SCENARIO => growth::NOTE,
        prune::SCENARIO => prune::NOTE,
        killed::SCENARIO => killed::NOTE,
        cancel::SCENARIO => cancel::NOTE,
        refresh::SCENARIO => refresh::NOTE,
        downstream::SCENARIO => downstream::NOTE,
        production::SCENARIO => production::NOTE,
        everyday::SCENARIO => everyday::NOTE,
        limited::SCENARIO => limited::NOTE,
        rates::SCENARIO => rates::NOTE,
        erasure::SCENARIO => erasure::NOTE,
        workflows::SCENARIO => workflows::NOTE,
        distance::SCENARIO => distance::NOTE,
        mix::SCENARIO => mix::NOTE,
        _ => "",
    }
}

/// Measures `work`. All connections that it opens to the place must be gone when it returns.
pub(crate) async fn measured<F, Fut>(lab: &Lab, place: &Place, jobs: u64, work: F) -> Result<Cost>
where
    F: FnOnce() -> Fut,
    Fut: Future<Output = Result<()>>,
{
    metered(lab, place, Sessions::End, jobs, work).await
}

/// Measures `work`, whose sessions may also stay.
async fn metered<F, Fut>(
    lab: &Lab,
    place: &Place,
    sessions: Sessions,
    jobs: u64,
    work: F,
) -> Result<Cost>
where
    F: FnOnce() -> Fut,
    Fut: Future<Output = Result<()>>,
{
    let meter = Meter::start(lab, place, sessions).await?;
    let done = work().await;
    let stopped = meter.stop(lab)?;
    done?;
    stopped.read(lab, place, jobs).await
}

/// Runs calls on the runtime's own threads. On the thread of `main`, another one must be woken for each answer, which
/// takes more than the call.
async fn as_in_a_service<T: Send + 'static>(
    calls: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    tokio::spawn(calls).await?
}

/// Appends `jobs` jobs to each queue.
pub(crate) async fn fill<C: Contender>(
    contender: &C,
    queues: usize,
    jobs: u64,
    bytes: usize,
) -> Result<()> {
    let mut producer = contender.producer().await?;
    for queue in 0..queues {
        let mut filled = 0;
        while filled < jobs {
            let rows = FILL_ROWS.min(jobs - filled);
            let batch = (filled..filled + rows).map(|n| args(bytes, n)).collect();
            producer.copy(queue, batch).await?;
            filled += rows;
        }
    }
    Ok(())
}

/// Measures a [`Crew`] from when it connects, with the times of its calls.
pub(crate) async fn drained<C: Contender>(
    lab: &Lab,
    place: &Place,
    contender: &C,
    backlog: Backlog,
) -> Result<(Cost, Calls)> {
    let (clocked, calls) = Clocked::new(contender);
    let Backlog { jobs, queues, batch } = backlog;
    let drain = || async { Crew::of(&clocked, queues).await?.drain(jobs, batch).await };
    Ok((measured(lab, place, jobs, drain).await?, calls))
}

/// Jobs that are ready, and how they are claimed.
#[derive(Clone, Copy)]
pub(crate) struct Backlog {
    /// Jobs to drain, all queues together.
    pub(crate) jobs: u64,
    pub(crate) queues: usize,
    /// Most jobs of a claim.
    pub(crate) batch: usize,
}

/// Claims and completes on connections that stay: one task claims, queue by queue, another completes.
pub(crate) struct Crew<C: Contender> {
    claimers: Vec<C::Claimer>,
    completer: Arc<Mutex<C::Completer>>,
}

impl<C: Contender> Crew<C> {
    pub(crate) async fn of(contender: &C, queues: usize) -> Result<Self> {
        let claimers = contender.claimers(queues).await?;
        Ok(Self { claimers, completer: Arc::new(Mutex::new(contender.completer().await?)) })
    }

    /// Claims `jobs` jobs, up to `batch` at a time, and completes them.
    pub(crate) async fn drain(&mut self, jobs: u64, batch: usize) -> Result<()> {
        let completer = Arc::clone(&self.completer);
        let (claimed, mut waiting) = tokio::sync::mpsc::channel(PIPELINE);
        let completing = tokio::spawn(async move {
            let mut completer = completer.lock().await;
            while let Some(taken) = waiting.recv().await {
                completer.complete(taken).await?;
            }
            anyhow::Ok(())
        });
        let mut done = 0;
        // Claimers whose queues may hold more.
        let mut claimers: Vec<_> = self.claimers.iter_mut().collect();
        'all: while !claimers.is_empty() {
            let mut place = 0;
            while place < claimers.len() {
                let limit = batch.min((jobs - done) as usize);
                match claimers[place].claim(limit).await? {
                    Some((taken, count)) => {
                        done += count as u64;
                        if claimed.send(taken).await.is_err() {
                            break 'all;
                        }
                        place += 1;
                    }
                    None => drop(claimers.swap_remove(place)),
                }
                if done >= jobs {
                    break 'all;
                }
            }
        }
        drop(claimed);
        completing.await??;
        anyhow::ensure!(done == jobs, "{done} of {jobs} jobs were drained");
        Ok(())
    }
}
