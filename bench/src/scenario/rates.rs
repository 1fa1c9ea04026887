//! Handlers that take one named rate, which is too high to make them wait.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use awa::{Attempt, Failure, Job, Rate, Worker};
use tokio::time::timeout;

use crate::contender::{Contender, KIND, Ours, queue_name};
use crate::lab::Place;
use crate::meter::Sessions;
use crate::report::Sample;
use crate::scenario::{Bench, metered};
use crate::target::{Metric, Target};

pub(crate) const SCENARIO: &str = "rates";
pub(crate) const NOTE: &str = "Calls of take_rate on one name, --jobs in all, from 16 handlers of one worker. The rate is \
    never reached. There is no baseline.";

const HANDLERS: u32 = 16;
const NAME: &str = "api";
const CALLS_PER_SECOND_MIN: f64 = 2_000.0;

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for (case, is_pinned) in [("one name", false), ("one name, old snapshot", true)] {
        if bench.skips(format!("{SCENARIO}: {case}")) {
            continue;
        }
        for _ in 0..bench.runs {
            let place = bench.lab.place().await?;
            let sample = measure(bench, &place, case, is_pinned).await?;
            bench.take(sample);
            bench.lab.clear(place).await?;
        }
    }
    Ok(())
}

async fn measure(bench: &Bench, place: &Place, case: &str, is_pinned: bool) -> Result<Sample> {
    let client = Ours::install(place, 1).await?.client().await?;
    client.declare_rate(NAME, Rate::per_second(1_000_000)).await?;
    let pin = if is_pinned { Some(place.pin().await?) } else { None };
    let worker = Worker::new(client.clone()).queue(&queue_name(0), HANDLERS).deadline(None);
    let worker = worker.handler_of(KIND, take_many).start().await?;

    let each = bench.jobs.div_ceil(HANDLERS.into());
    let jobs = (0..HANDLERS).map(|_| Job::new(KIND, &each).queue(&queue_name(0)));
    let calls = each * u64::from(HANDLERS);
    let cost = metered(&bench.lab, place, Sessions::Stay, calls, || async {
        client.enqueue_many(jobs).await?;
        let mut watch = worker.watch();
        let ended = watch.wait_for(|stats| stats.completed + stats.failed == u64::from(HANDLERS));
        let stats = timeout(Duration::from_secs(600), ended).await.context("the calls hang")??;
        ensure!(stats.failed == 0, "{} jobs could not take the rate", stats.failed);
        Ok(())
    })
    .await?;

    worker.shutdown(Duration::from_secs(30)).await?;
    drop(pin);
    let target = Target::on(Metric::Rate).at_least(CALLS_PER_SECOND_MIN);
    Ok(Sample::new(SCENARIO, case.to_owned(), Ours::NAME, cost).with_targets([target]))
}

/// A job that ran again would make more calls than are counted.
async fn take_many(attempt: Attempt, calls: u64) -> Result<(), Failure> {
    for _ in 0..calls {
        attempt
            .take_rate(NAME, 1)
            .await
            .map_err(|failure| Failure::permanent(failure.message()))?;
    }
    Ok(())
}
