//! Several worker processes on the same queues: the rate at which they drain them, and how soon they pick up
//! single jobs.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use tokio::time::Instant;

use crate::contender::{Contender, Ours, Plain, Pool, System};
use crate::lab::{Lab, Place};
use crate::meter::{Cost, server_cpu};
use crate::processes::{Processes, Work, now_us};
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::steady::Offer;
use crate::scenario::{Bench, SMALL, fill, measured, steady};

pub(crate) const SCENARIO: &str = "workers";
pub(crate) const NOTE: &str = "each worker is a process, and all claim up to 512 jobs at a time. At 500 jobs/s a call is a job's way from when it was \
    to be enqueued to where its handler begins, from the fourth second on.";
/// Jobs of a queue that a process runs at a time: more than a claim brings.
const PLACES: u32 = 1_024;
const PROCESSES: [usize; 3] = [1, 4, 8];
/// Jobs to drain, in multiples of the bench's: connecting and planning should take a small part of the time.
const BACKLOG: u64 = 3;
/// The rate once the first third of the jobs is done: workers have connected and planned by then.
const WARM_RATE: &str = "jobs/s once warm";
/// Server time per job in the last third of a drain, divided by that in the first third. The first
/// tenth is left out, because connecting and planning would hide a growth.
pub(super) const COST_GROWTH: &str = "cost growth";
/// Server time per offered job after the warm-up, in which connections are opened and statements planned.
const WARM_COST: &str = "server µs per job once warm";
pub(super) const PEAK_MEMORY: &str = "peak worker MiB";
const CONTENDERS: [(&str, System); 2] = [(Ours::NAME, System::Awa), (Plain::NAME, System::Plain)];

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for processes in PROCESSES {
        let case = format!("{}, a queue drained", count(processes));
        for (contender, system) in CONTENDERS.repeat(bench.runs) {
            if !bench.skips(format!("{SCENARIO}: {case}: {contender}")) {
                let drain = Drain { processes, system, ..Drain::of(BACKLOG * bench.jobs) };
                let sample = drain.measure(&bench.lab, SCENARIO, &case, contender).await?;
                bench.take(sample.with("workers", processes as f64));
            }
        }
    }
    for processes in PROCESSES {
        let case = format!("{}, {}", count(processes), steady::SLOW.name);
        for (contender, system) in CONTENDERS.repeat(bench.runs) {
            if !bench.skips(format!("{SCENARIO}: {case}: {contender}")) {
                let pickup = Pickup { processes, system, ..Pickup::default() };
                let sample = pickup.measure(&bench.lab, SCENARIO, &case, contender).await?;
                bench.take(sample);
            }
        }
    }
    Ok(())
}

/// The same words for each number: cases that differ only in that are one line of the chart.
fn count(processes: usize) -> String {
    format!("{processes} worker(s)")
}

/// Worker processes drain a backlog.
#[derive(Clone, Copy)]
pub(super) struct Drain<'a> {
    /// Jobs of all queues together.
    pub(super) jobs: u64,
    pub(super) bytes: usize,
    pub(super) queues: usize,
    /// Whether Awa's jobs alternate between the queues, instead of filling one queue after another.
    pub(super) interleaved: bool,
    pub(super) processes: usize,
    pub(super) places: u32,
    pub(super) system: System<'a>,
    pub(super) route: Route,
}

/// A point in a drain.
pub(super) struct Mark {
    at: Instant,
    completed: u64,
    server_cpu: Duration,
}

impl Mark {
    pub(super) fn now(lab: &Lab, completed: u64) -> Result<Self> {
        Ok(Self { at: Instant::now(), completed, server_cpu: server_cpu(lab.pid()?)? })
    }

    pub(super) fn since(&self, earlier: &Self) -> Cost {
        let server_cpu = self.server_cpu.saturating_sub(earlier.server_cpu);
        Cost {
            jobs: self.completed - earlier.completed,
            seconds: (self.at - earlier.at).as_secs_f64(),
            server_cpu_us: Some(server_cpu.as_secs_f64() * 1e6),
            ..Cost::default()
        }
    }

    fn rate_since(&self, earlier: &Self) -> f64 {
        self.since(earlier).rate()
    }

    fn cost_since(&self, earlier: &Self) -> f64 {
        let time = self.server_cpu.saturating_sub(earlier.server_cpu);
        time.as_secs_f64() / (self.completed - earlier.completed) as f64
    }
}

impl Drain<'_> {
    /// One Awa worker on a direct connection drains small jobs from one queue.
    pub(super) fn of(jobs: u64) -> Self {
        Self {
            jobs,
            bytes: SMALL,
            queues: 1,
            interleaved: false,
            processes: 1,
            places: PLACES,
            system: System::Awa,
            route: Route::Direct,
        }
    }

    /// Installs the contender and enqueues the backlog. Returns its size.
    async fn load(&self, place: &Place) -> Result<u64> {
        let each = (self.jobs / self.queues as u64).max(1);
        match self.system {
            System::Awa if self.interleaved => {
                let ours = Ours::install(place, self.queues).await?;
                ours.fill_interleaved(self.queues, each, self.bytes).await?;
            }
            System::Awa => {
                let ours = Ours::install(place, self.queues).await?;
                fill(&ours, self.queues, each, self.bytes).await?;
            }
            System::Plain => {
                let plain = Plain::install(place, self.queues).await?;
                fill(&plain, self.queues, each, self.bytes).await?;
                Plain::settle(place).await?;
            }
            System::Peer(peer) => {
                ensure!(
                    (self.queues, self.bytes) == (1, SMALL),
                    "peers have one queue of small jobs"
                );
                peer.install(place, each).await?;
            }
        }
        Ok(each * self.queues as u64)
    }

    pub(super) async fn measure(
        &self,
        lab: &Lab,
        scenario: &str,
        case: &str,
        contender: &str,
    ) -> Result<Sample> {
        let place = lab.place().await?;
        let jobs = self.load(&place).await?;
        let link = lab.link(&place, self.route).await?;
        let work = Work::new(&self.system.url(&link), self.queues, self.places);
        let mut workers = Processes::spawn_of(self.system, self.processes, work)?;
        let (mut marks, mut memory) = (Vec::new(), 0.0);
        let mut cost = measured(lab, &place, jobs, || async {
            marks.push(Mark::now(lab, 0)?);
            workers.begin(now_us()).await?;
            for completed in [jobs / 10, jobs / 3, 2 * jobs / 3, jobs] {
                marks.push(Mark::now(lab, workers.reach(completed).await?)?);
            }
            workers.complete(jobs).await?;
            memory = workers.peak_memory()?;
            workers.stop().await?;
            drop(link);
            Ok(())
        })
        .await?;
        lab.clear(place).await?;
        let [start, tenth, third, two_thirds, end] = &marks[..] else {
            bail!("the drain did not finish");
        };
        // Without the time in which processes end.
        cost.seconds = (end.at - start.at).as_secs_f64();
        Ok(Sample::new(scenario, case, contender, cost)
            .with(WARM_RATE, end.rate_since(third))
            .with(COST_GROWTH, end.cost_since(two_thirds) / third.cost_since(tenth))
            .with(PEAK_MEMORY, memory))
    }
}

/// Worker processes pick up single jobs, offered at 500 per second by default.
#[derive(Clone, Copy)]
pub(super) struct Pickup<'a> {
    pub(super) load: steady::Case,
    pub(super) jobs: u64,
    pub(super) processes: usize,
    pub(super) system: System<'a>,
    pub(super) pool: Pool,
    /// The route of the producer and the workers.
    pub(super) route: Route,
    /// Whether the workers also get a direct URL.
    pub(super) direct_url: bool,
}

impl Default for Pickup<'_> {
    fn default() -> Self {
        let (load, system, route) = (steady::SLOW, System::Awa, Route::Direct);
        Self {
            load,
            jobs: Offer::of(load).jobs(),
            processes: 1,
            system,
            pool: Pool::Own,
            route,
            direct_url: false,
        }
    }
}

impl Pickup<'_> {
    pub(super) async fn measure(
        &self,
        lab: &Lab,
        scenario: &str,
        case: &str,
        contender: &str,
    ) -> Result<Sample> {
        let place = lab.place().await?;
        install(self.system, &place).await?;
        let link = lab.link(&place, self.route).await?;
        let offer = Offer::of_ticks(self.load, self.jobs);
        let warm_up = (offer.span() * 3 / 10).max(Duration::from_secs(1));
        let work = Work {
            pool: self.pool,
            timed: Some(warm_up.as_millis() as u64),
            direct_url: self.direct_url.then(|| place.url.clone()),
            ..Work::new(&self.system.url(&link), 1, PLACES)
        };
        let mut workers = Processes::spawn_of(self.system, self.processes, work)?;
        let (mut picked_up, mut warm_cost) = (None, 0.0);
        let cost = measured(lab, &place, self.jobs, || async {
            let sending = match self.pool {
                Pool::Own => steady::Sending::to(&self.system.url(&link), self.system).await?,
                sqlx => steady::Sending::Ours(sqlx.connect(&link.url).await?),
            };
            let (begun, begun_us) = (Instant::now(), now_us());
            workers.begin(begun_us).await?;
            let watching = async {
                let warm = Mark::now(lab, workers.reach(self.jobs * 3 / 10).await?)?;
                workers.complete(self.jobs).await?;
                anyhow::Ok(Mark::now(lab, self.jobs)?.cost_since(&warm))
            };
            (_, warm_cost) = tokio::try_join!(offer.make(begun, &sending), watching)?;
            picked_up = workers.stop().await?.latency();
            sending.finish().await?;
            drop(link);
            Ok(())
        })
        .await?;
        lab.clear(place).await?;
        let sample = Sample::new(scenario, case, contender, cost);
        Ok(sample.with_latency(picked_up).with(WARM_COST, warm_cost * 1e6))
    }
}

/// Creates a system's tables, with one empty queue.
async fn install(system: System<'_>, place: &Place) -> Result<()> {
    match system {
        System::Awa => Ours::install(place, 1).await.map(drop),
        System::Plain => Plain::install(place, 1).await.map(drop),
        System::Peer(peer) => peer.install(place, 0).await,
    }
}
