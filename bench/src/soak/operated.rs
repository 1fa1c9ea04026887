//! The soak of limits: one limited queue under kills and an operator's actions. Handlers, the producer and the operator
//! append what they observe to one log, which alone decides the verdict.

mod audit;
mod operator;

use std::fs::File;
use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result};
use awa::{Attempt, Client, Failure, Job, RunningWorker, Worker};
use awa_devpg::PgBouncer;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::chance::Chance;
use crate::soak::clock::At;
use crate::soak::crew::Crew;
use crate::soak::events::Events;
use crate::soak::{DEADLINE, SCHEMA, Soak};
use operator::Operator;

const QUEUE: &str = "operated";
const WORKERS: usize = 4;
const PLACES: u32 = 8;
const TENANTS: u64 = 5;
/// Ordering keys of each tenant.
const TOPICS: u64 = 4;
const DRAIN_WITHIN: Duration = Duration::from_secs(10 * 60);
const POOL_SIZE: u32 = 20;
/// Violations that are printed.
const SHOWN: usize = 20;

/// A job's args.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Task {
    tenant: u64,
    topic: Option<u64>,
    ms: u64,
}

/// Something happened between these instants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Between(At, At);

/// Concurrency, and jobs per second with a burst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Bounds {
    running: u32,
    rate: u32,
    burst: u32,
}

/// A line of the log. A tenant of `None` stands for the whole queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Line {
    /// A job was enqueued, or retried by the operator.
    Arrived {
        job: i64,
        when: Between,
    },
    /// A handler started. `when` reaches back to the beginning of its claim.
    Started {
        job: i64,
        task: Task,
        when: Between,
    },
    /// A handler returned or was dropped. A killed process logs nothing.
    Stopped {
        job: i64,
        started: At,
        at: At,
    },
    Cancelled {
        job: i64,
        when: Between,
    },
    Limited {
        queue: Bounds,
        each_tenant: Bounds,
        when: Between,
    },
    /// A pause was certainly in force throughout `when`.
    Paused {
        tenant: Option<u64>,
        when: Between,
    },
}

impl Line {
    /// Appends the line with a single write, so that the lines of different processes don't mix.
    fn write(self, mut to: impl Write) -> Result<()> {
        Ok(to.write_all(format!("{}\n", serde_json::to_string(&self)?).as_bytes())?)
    }
}

impl Soak {
    pub(super) async fn run_operated(&self, lasts: Duration) -> Result<bool> {
        let server = self.server("on")?;
        awa::migrate(server.url(), SCHEMA).await?;
        let pooler = self.pgbouncer.then(|| PgBouncer::start(&server, POOL_SIZE)).transpose()?;
        let url = pooler.as_ref().map_or_else(|| server.url().to_owned(), PgBouncer::url);
        let client = Client::connect(&url, SCHEMA).await?;
        client.declare_queue(QUEUE, 2).await?;
        std::fs::create_dir_all(self.journal.parent().context("the journal has no directory")?)?;
        let Events { path, file } = Events::create(&self.beside_journal(".events"))?;
        let mut operator = Operator::new(&client, &file, Chance::new(self.seed, 1)).await?;
        let crew = Crew::start(&[["--limits", &url]; WORKERS], file.try_clone()?)?;

        let end = Instant::now() + lasts;
        let run = async {
            let (_, kills, actions) = tokio::try_join!(
                produce(&client, &file, Chance::new(self.seed, 2), end),
                kill(&crew, Chance::new(self.seed, 3), end),
                operator.act_until(end),
            )?;
            println!("seed {}: {kills} kills and {actions} actions; the queue drains", self.seed);
            drained(&client).await
        };
        let is_drained = tokio::select! {
            done = run => done?,
            Err(error) = crew.supervise() => return Err(error),
        };
        crew.stop().await?;

        let text = std::fs::read_to_string(&path)?;
        let lines = text.lines().map(serde_json::from_str).collect::<Result<Vec<Line>, _>>()?;
        let (mut violations, coverage) = audit::judge(&lines);
        violations.extend((!is_drained).then(|| "the queue did not drain".to_owned()));
        println!("observed: {coverage}");
        violations.iter().take(SHOWN).for_each(|violation| println!("{violation}"));
        println!("seed {}: {} violations", self.seed, violations.len());
        if violations.is_empty() {
            std::fs::remove_file(&path)?;
        } else {
            println!("all observations are in {}", path.display());
        }
        Ok(violations.is_empty())
    }
}

/// Enqueues about 60 jobs per second, with all priorities and shards. Tenant 0 has the most.
async fn produce(client: &Client, log: &File, mut chance: Chance, end: Instant) -> Result<()> {
    while Instant::now() < end {
        let jobs = Vec::from_iter((0..1 + chance.below(5)).map(|_| {
            let tenant = chance.below(TENANTS + 1) % TENANTS;
            let topic = (!chance.once_in(3)).then(|| chance.below(TOPICS));
            let task = Task { tenant, topic, ms: chance.of(&[0, 5, 20, 150]) };
            let job = Job::new("task", &task).queue(QUEUE);
            job.priority(chance.of(&[1, 2, 2, 4])).shard(chance.of(&[0, 1]))
        }));
        let begun = At::now();
        let jobs = client.enqueue_many(jobs).await?;
        let when = Between(begun, At::now());
        jobs.into_iter().try_for_each(|job| Line::Arrived { job: job.0, when }.write(log))?;
        sleep(chance.exponential(Duration::from_millis(50))).await;
    }
    Ok(())
}

/// Kills a worker about every ten seconds, and returns how many it killed.
async fn kill(crew: &Crew, mut chance: Chance, end: Instant) -> Result<u64> {
    let mut kills = 0;
    while tokio::time::timeout_at(end, sleep(chance.ms(3_000, 17_000))).await.is_ok() {
        crew.kill(chance.draw()).await?;
        kills += 1;
    }
    Ok(kills)
}

async fn drained(client: &Client) -> Result<bool> {
    let limit = Instant::now() + DRAIN_WITHIN;
    while Instant::now() < limit {
        let counts = client.counts(QUEUE).await?;
        if counts.available + counts.scheduled + counts.retryable + counts.running == 0 {
            return Ok(true);
        }
        sleep(Duration::from_millis(500)).await;
    }
    Ok(false)
}

/// Starts the worker of a worker process.
pub(super) async fn work(url: &str) -> Result<RunningWorker> {
    let worker = Worker::new(Client::connect(url, SCHEMA).await?).deadline(Some(DEADLINE));
    Ok(worker.queue(QUEUE, PLACES).handler_of("task", handle).start().await?)
}

/// Logs the end of a handler, also if that is aborted.
struct Running {
    job: i64,
    started: At,
}

impl Drop for Running {
    fn drop(&mut self) {
        let Self { job, started } = *self;
        // Without its log, a worker has lost its parent and is about to exit.
        let _ = Line::Stopped { job, started, at: At::now() }.write(std::io::stdout());
    }
}

async fn handle(attempt: Attempt, task: Task) -> Result<(), Failure> {
    // The deadline counts from the beginning of the claim. A delay between these readings only makes that earlier.
    let (job, before) = (attempt.job().0, At::now());
    let since_claim = attempt.deadline().map_or(DEADLINE, |at| Instant::now() + DEADLINE - at);
    let (claimed, started) = (At(before.0 - since_claim.as_micros() as i64), At::now());
    let line = Line::Started { job, task, when: Between(claimed, started) };
    line.write(std::io::stdout()).map_err(Failure::retry)?;
    let _running = Running { job, started };
    sleep(Duration::from_millis(task.ms)).await;
    let later = || Failure::retry_after("429", Duration::from_millis(300));
    // By the time, so that a job that the operator retries usually succeeds.
    match Chance::new(started.0.cast_unsigned(), 0).below(1_000) {
        0..2 => Err(later().for_queue()),
        2..10 => Err(later().for_group()),
        10..40 => Err(later()),
        40..60 => Err(Failure::permanent("never")),
        _ => Ok(()),
    }
}
