//! How busy a worker keeps slow handlers when the server is far away.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use awa::{Client, Worker};

use super::{SCENARIO, skips};
use crate::contender::{Contender, Ours, SCHEMA, queue_name};
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::{Bench, SMALL, fill, measured};
use crate::target::{Metric, Target};
use crate::timed::ms;

const CASE: &str = "256 handlers of 50 ms";
const CONCURRENCY: u32 = 256;
const HANDLER: Duration = Duration::from_millis(50);
const NETWORK: Route = Route::Delayed(Duration::from_millis(5));
/// The fewest jobs that leave several rounds of handlers after the warm-up.
const MIN_JOBS: u64 = 12 * CONCURRENCY as u64;
const OF_IDEAL: &str = "% of ideal";

/// When a handler started and ended.
type Span = (Instant, Instant);

pub(super) async fn run(bench: &mut Bench) -> Result<()> {
    let targets = vec![
        Target::on_figure(OF_IDEAL).at_least(98.0),
        Target::on(Metric::Rate).relative_to(Ours::NAME),
    ];
    let entries = [("awa, 5 ms away", NETWORK, targets), (Ours::NAME, Route::Direct, vec![])];
    for _ in 0..bench.runs {
        for (contender, route, targets) in &entries {
            if !skips(bench, CASE, contender, *route) {
                let sample = measure(bench, contender, *route).await?;
                bench.take(sample.with_targets(targets.clone()));
            }
        }
    }
    Ok(())
}

async fn measure(bench: &Bench, contender: &str, route: Route) -> Result<Sample> {
    let place = bench.lab.place().await?;
    let jobs = (bench.jobs / 4).max(MIN_JOBS);
    fill(&Ours::install(&place, 1).await?, 1, jobs, SMALL).await?;
    let link = bench.lab.link(&place, route).await?;
    let spans = Arc::new(Mutex::new(Vec::new()));
    let cost = measured(&bench.lab, &place, jobs, || async {
        let spans = Arc::clone(&spans);
        let worker = Worker::new(Client::connect(&link.url, SCHEMA).await?);
        let worker = worker.queue(&queue_name(0), CONCURRENCY).fallback(move |_attempt| {
            let spans = Arc::clone(&spans);
            async move {
                let started = Instant::now();
                tokio::time::sleep(HANDLER).await;
                let span = (started, Instant::now());
                spans.lock().unwrap_or_else(PoisonError::into_inner).push(span);
                Ok(())
            }
        });
        let worker = worker.start().await?;
        let mut watch = worker.watch();
        watch.wait_for(|stats| stats.completed >= jobs).await.context("the worker ended")?;
        worker.shutdown(Duration::from_secs(10)).await?;
        Ok(())
    })
    .await?;
    bench.lab.clear(place).await?;
    let spans = std::mem::take(&mut *spans.lock().unwrap_or_else(PoisonError::into_inner));
    let total: Duration = spans.iter().map(|(started, ended)| *ended - *started).sum();
    Ok(Sample::new(SCENARIO, CASE, contender, cost)
        .with("handler ms", ms(total) / spans.len() as f64)
        .with(OF_IDEAL, 100.0 * mean_running(spans) / f64::from(CONCURRENCY))
        .with_delay(link.added))
}

/// The mean number of running handlers, from when a third have started until the last one starts.
/// Unlike a rate, this does not blame the worker for a timer that fires late.
fn mean_running(mut spans: Vec<Span>) -> f64 {
    spans.sort();
    let (from, to) = (spans[spans.len() / 3].0, spans[spans.len() - 1].0);
    let overlap = |(started, ended): &Span| to.min(*ended).duration_since(from.max(*started));
    spans.iter().map(overlap).sum::<Duration>().div_duration_f64(to - from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_between_handlers_count_but_the_start_and_the_end_do_not() {
        let origin = Instant::now();
        let at = |seconds| origin + Duration::from_secs(seconds);
        let spans = [(0, 1), (50, 51), (100, 103), (104, 107), (108, 111), (112, 200)];
        assert_eq!(mean_running(spans.map(|(from, to)| (at(from), at(to))).to_vec()), 0.75);
    }
}
