//! What an ordinary mix of jobs costs the server, on new tables and after many jobs under one old snapshot.
//!
//! As in `fleet`, most contenders run at the same time, each on a server of its own.

mod keys;

use std::time::Duration;

use anyhow::Result;
use awa::tokio_postgres::Client;
use futures_util::future::try_join_all;
use futures_util::stream::{FuturesUnordered, TryStreamExt as _};
use tokio::time::{Instant, sleep_until};

use crate::chance::Chance;
use crate::contender::{Contender, Ours, Plain, RIVER, System, Task, TaskProducer};
use crate::lab::{Lab, Place};
use crate::processes::{Processes, Work, now_us};
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::Bench;
use crate::scenario::distance::ROUND_TRIPS;
use crate::scenario::workers::Mark;
use crate::target::{Metric, Target};

pub(crate) const SCENARIO: &str = "mix";
pub(crate) const NOTE: &str = "one worker runs single jobs, of which 20% are scheduled, 10% retried, 20% keyed and 20% have \
    results; the figures exclude the warm-up. Keys are only enqueued, on a local socket.";

const JOBS_PER_SECOND: u64 = 15;
const CONCURRENCY: u32 = 64;
/// The concurrency at which the jobs under an old snapshot are drained.
const BULK_CONCURRENCY: u32 = 1_024;

struct Entrant<'a> {
    name: String,
    system: System<'a>,
    target: Option<Target>,
    lab: Lab,
    place: Place,
    snapshot: Option<Client>,
    /// The number of jobs so far, which keeps later keys new.
    enqueued: u64,
}

fn case(round_trip: Duration) -> String {
    format!("{JOBS_PER_SECOND} jobs a second, {round_trip:?}")
}

fn skips(bench: &Bench, round_trip: Duration, contender: &str) -> bool {
    bench.skips(format!("{SCENARIO}: {}: {contender}", case(round_trip)))
}

/// Server time as a multiple of `reference`'s. The bound applies only to Awa.
fn cost_target(system: System<'_>, reference: &str, bound: f64) -> Target {
    let target = Target::on(Metric::ServerCpu).relative_to(reference);
    if matches!(system, System::Awa) { target.at_most(bound) } else { target }
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    let river = bench.river();
    let mut systems = vec![(Ours::NAME, System::Awa), (Plain::NAME, System::Plain)];
    systems.extend(river.as_ref().map(|river| (RIVER, System::Peer(river))));
    for (name, system) in systems.repeat(bench.runs) {
        keys::run(bench, name, system).await?;
    }

    let is_wanted = |name: &str| ROUND_TRIPS.iter().any(|trip| !skips(bench, *trip, name));
    let mut entrants = Vec::new();
    for (name, system) in systems {
        if is_wanted(name) {
            let target = (name != RIVER).then(|| cost_target(system, RIVER, 1.0));
            entrants.push(Entrant::new(bench, name.to_owned(), system, target).await?);
        }
        let aged = format!("{name}, old snapshot");
        if is_wanted(&aged) {
            let target = Some(cost_target(system, name, 1.3));
            entrants.push(Entrant::new(bench, aged, system, target).await?.pinned().await?);
        }
    }
    let pinned = entrants.iter_mut().filter(|entrant| entrant.snapshot.is_some());
    try_join_all(pinned.map(|entrant| entrant.age(bench.jobs))).await?;
    for round_trip in ROUND_TRIPS.repeat(bench.runs) {
        for is_heavy in [false, true] {
            let together = entrants.iter_mut().filter(|entrant| entrant.is_heavy() == is_heavy);
            let wanted = together.filter(|entrant| !skips(bench, round_trip, &entrant.name));
            let samples =
                try_join_all(wanted.map(|entrant| entrant.sample(round_trip, bench.span)));
            for sample in samples.await? {
                bench.take(sample);
            }
        }
    }
    Ok(())
}

impl<'a> Entrant<'a> {
    async fn new(
        bench: &Bench,
        name: String,
        system: System<'a>,
        target: Option<Target>,
    ) -> Result<Self> {
        let lab = bench.lab.another().await?;
        let place = lab.place().await?;
        place.autovacuum(false).await?;
        Task::install(system, &place).await?;
        Ok(Self { name, system, target, lab, place, snapshot: None, enqueued: 0 })
    }

    async fn pinned(self) -> Result<Self> {
        Ok(Self { snapshot: Some(self.place.pin().await?), ..self })
    }

    /// Under the old snapshot, the references take enough of the machine to disturb the other contenders.
    const fn is_heavy(&self) -> bool {
        self.snapshot.is_some() && !matches!(self.system, System::Awa)
    }

    async fn worker(&self, url: &str, concurrency: u32) -> Result<Processes> {
        let work = Work { tasks: true, ..Work::new(url, 1, concurrency) };
        let mut worker = Processes::spawn_of(self.system, 1, work)?;
        worker.begin(now_us()).await?;
        Ok(worker)
    }

    /// Runs this many jobs of the mix in bulk.
    async fn age(&mut self, jobs: u64) -> Result<()> {
        TaskProducer::connect(self.system, &self.place.url).await?.fill(jobs, Task::mixed).await?;
        self.enqueued = jobs;
        self.place.sql.batch_execute("analyze").await?;
        let mut worker = self.worker(&self.place.url, BULK_CONCURRENCY).await?;
        worker.complete(jobs).await?;
        worker.stop().await?;
        Ok(self.place.sql.batch_execute("analyze").await?)
    }

    async fn sample(&mut self, round_trip: Duration, span: Duration) -> Result<Sample> {
        let link = self.lab.link(&self.place, Route::Delayed(round_trip)).await?;
        let mut worker = self.worker(&link.url, CONCURRENCY).await?;
        let producer = TaskProducer::connect(self.system, &link.url).await?;
        let warm_up = self.offer(&producer, 4 * span).await?;
        let warm = Mark::now(&self.lab, 0)?;
        let jobs = self.offer(&producer, 6 * span).await?;
        let cost = Mark::now(&self.lab, jobs)?.since(&warm);
        producer.finish().await?;
        worker.complete(warm_up + jobs).await?;
        worker.stop().await?;
        let sample = Sample::new(SCENARIO, case(round_trip), &self.name, cost);
        Ok(sample.with_delay(link.added).with_targets(self.target.clone()))
    }

    /// Enqueues single jobs at random times within `span`, and returns their number.
    async fn offer(&mut self, producer: &TaskProducer, span: Duration) -> Result<u64> {
        let jobs = JOBS_PER_SECOND * span.as_secs();
        let begun = Instant::now();
        let mut chance = Chance::new(1, 0);
        let calls = (self.enqueued..self.enqueued + jobs).map(|number| {
            let due = begun + chance.ms(0, span.as_millis() as u64);
            async move {
                sleep_until(due).await;
                producer.enqueue(vec![Task::mixed(number)]).await
            }
        });
        calls.collect::<FuturesUnordered<_>>().try_collect::<()>().await?;
        self.enqueued += jobs;
        Ok(jobs)
    }
}
