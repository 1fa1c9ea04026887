//! Takes one sample at a distance.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use awa::{Attempt, Failure, Job, JobArgs, JobState, State, Worker};
use serde::{Deserialize, Serialize};
use tokio::time::{interval, sleep};

use super::{SCENARIO, Setup};
use crate::calls::Times;
use crate::contender::{Contender, Ours, Pool, System, Task, TaskProducer, queue_name};
use crate::lab::{Lab, Place};
use crate::meter::Cost;
use crate::processes::{Processes, Work, now_us};
use crate::report::Sample;
use crate::route::Route;
use crate::scenario::steady;
use crate::scenario::workers::{Mark, Pickup};

/// Jobs a second that no fleet reaches: 80 handlers of 27.5 ms can run 2,909.
const RATE_MAX: u64 = 3_000;
/// The backlog also lasts for this long before the last worker has started.
const STARTUP: Duration = Duration::from_secs(2);
const PICKUPS_PER_SECOND: u32 = 10;

const BURST: u64 = 20_000;
/// How often arriving jobs are enqueued.
const ARRIVE_EVERY: Duration = Duration::from_millis(20);

/// Where a fleet's jobs come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Supply {
    Backlog,
    Arrivals,
}

pub(super) struct Run<'a> {
    pub(super) lab: &'a Lab,
    pub(super) case: &'a str,
    pub(super) setup: Setup<'a>,
    pub(super) route: Route,
    pub(super) span: Duration,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "steps", queue = &queue_name(0))]
struct Steps(u64);

async fn timed_steps(
    attempt: Attempt,
    State(times): State<Times>,
    job: Steps,
) -> Result<(), Failure> {
    for step in 0..job.0 {
        let begun = Instant::now();
        attempt.step(&step.to_string(), async || Ok::<_, Failure>(step)).await?;
        times.record(begun.elapsed());
    }
    Ok(())
}

/// The first workers of an installation give its history an identity, which later workers only verify.
async fn run_first_job(url: &str) -> Result<()> {
    TaskProducer::connect(System::Awa, url).await?.fill(1, Task::sleeping).await?;
    let work = Work { pool: Pool::Sqlx, tasks: true, ..Work::new(url, 1, 1) };
    let mut worker = Processes::spawn(1, &work)?;
    worker.begin(now_us()).await?;
    worker.complete(1).await?;
    worker.stop().await.map(drop)
}

/// Enqueues more jobs than any fleet can run, until it fails.
async fn feed(producer: TaskProducer) -> Result<Infallible> {
    let jobs = (RATE_MAX as f64 * ARRIVE_EVERY.as_secs_f64()) as u64;
    let mut ticks = interval(ARRIVE_EVERY);
    let mut first = 0;
    loop {
        ticks.tick().await;
        producer.enqueue((first..first + jobs).map(Task::sleeping).collect()).await?;
        first += jobs;
    }
}

impl Run<'_> {
    fn sample(&self, cost: Cost) -> Sample {
        Sample::new(SCENARIO, self.case, self.setup.name, cost)
    }

    async fn install(&self) -> Result<Place> {
        let Setup { system, limits, .. } = self.setup;
        let place = self.lab.place().await?;
        Task::install(system, &place).await?;
        if matches!(system, System::Awa) {
            run_first_job(&place.url).await?;
        }
        if let Some(limits) = limits {
            Pool::Own.connect(&place.url).await?.set_limits(&queue_name(0), limits()).await?;
        }
        Ok(place)
    }

    /// Counts the jobs that worker processes complete from a supply that outlasts them.
    pub(super) async fn fleet(
        &self,
        processes: usize,
        concurrency: u32,
        supply: Supply,
    ) -> Result<Sample> {
        let Setup { system, pool, .. } = self.setup;
        let place = self.install().await?;
        let warm_up = self.span * 3 / 4;
        let backlog = RATE_MAX * (STARTUP + warm_up + self.span).as_secs();
        if supply == Supply::Backlog {
            TaskProducer::connect(system, &place.url).await?.fill(backlog, Task::sleeping).await?;
        }
        if !matches!(system, System::Awa) {
            place.sql.batch_execute("analyze").await?;
        }

        let link = self.lab.link(&place, self.route).await?;
        let url = if pool == Pool::Own { system.url(&link) } else { link.url.clone() };
        let work = Work { pool, tasks: true, ..Work::new(&url, 1, concurrency) };
        let mut workers = Processes::spawn_of(system, processes, work)?;
        workers.begin(now_us()).await?;
        let measure = async {
            workers.reach(1).await?;
            sleep(warm_up).await;
            let warm = Mark::now(self.lab, workers.completed())?;
            sleep(self.span).await;
            anyhow::Ok(Mark::now(self.lab, workers.completed())?.since(&warm))
        };
        let arrive = async { feed(TaskProducer::connect(system, &place.url).await?).await };
        let cost = tokio::select! {
            cost = measure => cost?,
            Err(error) = arrive, if supply == Supply::Arrivals => return Err(error),
        };
        ensure!(workers.completed() < backlog, "the backlog ran out");
        workers.stop().await?;
        let sample = self.sample(cost).with_delay(link.added);
        drop(link);
        self.lab.clear(place).await?;
        Ok(sample)
    }

    /// Times the claim of one tenant's job, which follows another tenant's burst into a running fleet.
    pub(super) async fn quiet_tenant(&self) -> Result<Sample> {
        let place = self.install().await?;
        let client = Pool::Own.connect(&place.url).await?;
        let link = self.lab.link(&place, self.route).await?;
        let work = Work { tasks: true, ..Work::new(&self.setup.system.url(&link), 1, 10) };
        let mut workers = Processes::spawn(8, &work)?;
        workers.begin(now_us()).await?;
        client.enqueue_many((0..1_000).map(Task::sleeping).map(Job::from)).await?;
        workers.reach(1_000).await?;

        let begun = Mark::now(self.lab, 0)?;
        client.copy((0..BURST).map(Task::of_burst).map(Job::from).collect()).await?;
        let quiet = client.enqueue(Task::sleeping(1)).await?;
        let enqueued = Instant::now();
        while client.load(quiet).await?.context("the job is stored")?.state == JobState::Available {
            sleep(Duration::from_millis(20)).await;
        }
        let times = Times::new();
        times.record(enqueued.elapsed());
        let cost = Mark::now(self.lab, BURST)?.since(&begun);
        workers.stop().await?;
        let sample = self.sample(cost).with_latency(times.latency()).with_delay(link.added);
        drop((client, link));
        self.lab.clear(place).await?;
        Ok(sample)
    }

    pub(super) async fn pickup(&self) -> Result<Sample> {
        let pickup = Pickup {
            load: steady::Case::at_random(Duration::from_secs(1) / PICKUPS_PER_SECOND, 1),
            jobs: (2 * self.span * PICKUPS_PER_SECOND).as_secs(),
            system: self.setup.system,
            pool: self.setup.pool,
            route: self.route,
            ..Pickup::default()
        };
        pickup.measure(self.lab, SCENARIO, self.case, self.setup.name).await
    }

    /// Times the consecutive steps of one workflow.
    pub(super) async fn steps(&self) -> Result<Sample> {
        let place = self.lab.place().await?;
        Ours::install(&place, 1).await?;
        let link = self.lab.link(&place, self.route).await?;
        let client = self.setup.pool.connect(&link.url).await?;
        let times = Times::new();
        let worker = Worker::new(client.clone()).queue(&queue_name(0), 1).state(times.clone());
        let worker = worker.workflow(timed_steps).start().await?;
        let steps = (20 * self.span.as_secs()).min(500);
        let begun = Mark::now(self.lab, 0)?;
        client.track(Steps(steps)).await?;
        let mut watch = worker.watch();
        let ended = watch.wait_for(|stats| stats.completed + stats.failed > 0);
        ensure!(ended.await.context("the worker ended")?.failed == 0, "the workflow failed");
        let cost = Mark::now(self.lab, steps)?.since(&begun);
        worker.shutdown(Duration::from_secs(10)).await?;
        self.lab.clear(place).await?;
        Ok(self.sample(cost).with_latency(times.latency()).with_delay(link.added))
    }
}
