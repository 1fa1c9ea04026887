//! Erases failed and completed jobs, beside a discard of failed jobs.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use awa::{Attempt, Failure, Job, Selection, Worker};
use serde_json::json;
use tokio::time::timeout;

use crate::contender::{Contender, KIND, Ours, queue_name};
use crate::lab::Place;
use crate::meter::Sessions;
use crate::report::Sample;
use crate::scenario::{Bench, metered};
use crate::target::{Metric, Target};

pub(crate) const SCENARIO: &str = "erasure";
pub(crate) const NOTE: &str =
    "One call removes a user's jobs, which are every second of --jobs finished jobs.";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal {
    DiscardFailed,
    EraseFailed,
    EraseCompleted,
}

impl Removal {
    const fn name(self) -> &'static str {
        match self {
            Self::DiscardFailed => "discard failed",
            Self::EraseFailed => "erase failed",
            Self::EraseCompleted => "erase completed",
        }
    }
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: one user")) {
        return Ok(());
    }
    for _ in 0..bench.runs {
        for removal in [Removal::DiscardFailed, Removal::EraseFailed, Removal::EraseCompleted] {
            let place = bench.lab.place().await?;
            let sample = measure(bench, &place, removal).await?;
            bench.take(sample);
            bench.lab.clear(place).await?;
        }
    }
    Ok(())
}

async fn measure(bench: &Bench, place: &Place, removal: Removal) -> Result<Sample> {
    let client = Ours::install(place, 1).await?.client().await?;
    let job = |n: u64| Job::new(KIND, &json!({ "user": n % 2 })).queue(&queue_name(0));
    client.enqueue_many((0..bench.jobs).map(job)).await?;
    let finish = move |_: Attempt| async move {
        if removal == Removal::EraseCompleted { Ok(()) } else { Err(Failure::permanent("no")) }
    };
    let worker = Worker::new(client.clone()).queue(&queue_name(0), 256).maintenance(None);
    let worker = worker.fallback(finish).start().await?;
    let mut watch = worker.watch();
    let ended = watch.wait_for(|stats| stats.completed + stats.failed == bench.jobs);
    timeout(Duration::from_secs(600), ended).await.context("the jobs hang")??;
    worker.shutdown(Duration::from_secs(30)).await?;

    let expected = bench.jobs.div_ceil(2);
    let selection: Selection = "user=0".parse()?;
    let cost = metered(&bench.lab, place, Sessions::Stay, expected, || async {
        let jobs = client.jobs(selection);
        let report = match removal {
            Removal::DiscardFailed => jobs.discard().await?,
            Removal::EraseFailed | Removal::EraseCompleted => jobs.erase(Duration::ZERO).await?,
        };
        ensure!(report.changed() == expected, "removed {} of {expected} jobs", report.changed());
        Ok(())
    })
    .await?;

    let target = Target::on(Metric::Rate).relative_to(Removal::DiscardFailed.name()).at_least(0.5);
    let targets = (removal != Removal::DiscardFailed).then_some(target);
    Ok(Sample::new(SCENARIO, "one user".to_owned(), removal.name(), cost).with_targets(targets))
}
