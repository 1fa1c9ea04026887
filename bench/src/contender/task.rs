//! Jobs whose args decide how they are enqueued and what their handler does. River's are in `bench/peers/src/river/task.rs`.

use std::time::Duration;

use anyhow::Result;
use awa::tokio_postgres::{self, Statement};
use awa::{Attempt, Client, Failure, Job, JobArgs, Until};
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::{ERROR, KIND, PeerProducer, SCHEMA, Shape, System, Via, queue_name};
use crate::lab::{Place, connect};

const INSTALL_RESULTS: &str = include_str!("../../sql/plain/install_results.sql");
const ENQUEUE: &str = include_str!("../../sql/plain/enqueue_tasks.sql");
/// The delay of a scheduled job and of a retry.
pub(super) const DELAY: Duration = Duration::from_secs(1);
const FILL_BATCH: u64 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    Plain,
    Scheduled,
    /// Fails its first attempt.
    Retried,
    Keyed,
    /// Stores a result, which is never awaited.
    Returns,
}

#[derive(Clone, Copy, Serialize, Deserialize, JobArgs)]
#[job(kind = "task", queue = &queue_name(0))]
pub(crate) struct Task {
    n: u64,
    role: Role,
    /// How long the handler sleeps.
    ms: u64,
    group: u64,
    key: u64,
}

/// A task that Awa tracks, because it has a result.
#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "tracked", queue = &queue_name(0), output = u64)]
struct Tracked(Task);

pub(super) enum Outcome {
    Completed,
    Returned(u64),
    Failed,
}

impl Task {
    /// A job of 5 to 50 ms, in one of 100 groups and with one of 1,000 ordering keys.
    pub(crate) const fn sleeping(n: u64) -> Self {
        Self { n, role: Role::Plain, ms: 5 + n * 29 % 46, group: n % 100, key: n % 1_000 }
    }

    /// A sleeping job of one busy tenant.
    pub(crate) const fn of_burst(n: u64) -> Self {
        Self { group: 0, ..Self::sleeping(n) }
    }

    /// A job of the mix: 20% are scheduled, 10% retried, 20% keyed and 20% have results.
    pub(crate) const fn mixed(n: u64) -> Self {
        let role = match n % 10 {
            0 | 5 => Role::Scheduled,
            1 | 6 => Role::Keyed,
            2 | 7 => Role::Returns,
            3 => Role::Retried,
            _ => Role::Plain,
        };
        Self { role, ms: 0, ..Self::sleeping(n) }
    }

    /// Creates a system's tables, with one queue.
    pub(crate) async fn install(system: System<'_>, place: &Place) -> Result<()> {
        match system {
            System::Awa => Via::Awa.install(place, Shape::Keyed).await,
            System::Plain => {
                Via::Plain.install(place, Shape::Keyed).await?;
                Ok(place.sql.batch_execute(INSTALL_RESULTS).await?)
            }
            System::Peer(peer) => peer.install(place, 0).await,
        }
    }

    pub(crate) fn add_handlers(worker: awa::Worker) -> awa::Worker {
        let worker = worker.workflow(async |Tracked(task)| Ok::<_, Failure>(task.n));
        worker.handler(async |attempt: Attempt, task: Self| {
            match task.run(attempt.number() == 1).await {
                Outcome::Completed | Outcome::Returned(_) => Ok(()),
                Outcome::Failed => Err(Failure::retry_after(ERROR, DELAY)),
            }
        })
    }

    pub(super) async fn run(self, is_first_attempt: bool) -> Outcome {
        if self.ms > 0 {
            tokio::time::sleep(Duration::from_millis(self.ms)).await;
        }
        match self.role {
            Role::Retried if is_first_attempt => Outcome::Failed,
            Role::Returns => Outcome::Returned(self.n),
            _ => Outcome::Completed,
        }
    }

    fn unique_key(&self) -> Option<String> {
        (self.role == Role::Keyed).then(|| format!("order-{}", self.n))
    }

    fn delay(&self) -> Duration {
        if self.role == Role::Scheduled { DELAY } else { Duration::ZERO }
    }

    fn job(self) -> Job {
        match self.unique_key() {
            Some(key) => Job::from(self).key(&key).unique(Until::Done),
            None if self.role == Role::Scheduled => Job::from(self).run_in(DELAY),
            None => self.into(),
        }
    }
}

pub(crate) enum TaskProducer {
    Ours(Client),
    Plain(tokio_postgres::Client, Statement),
    Peer(PeerProducer),
}

impl TaskProducer {
    pub(crate) async fn connect(system: System<'_>, url: &str) -> Result<Self> {
        Ok(match system {
            System::Awa => Self::Ours(Client::connect(url, SCHEMA).await?),
            System::Plain => {
                let sql = connect(url).await?;
                let enqueue = sql.prepare(ENQUEUE).await?;
                Self::Plain(sql, enqueue)
            }
            System::Peer(peer) => Self::Peer(peer.task_producer(url)?),
        })
    }

    /// Enqueues this many tasks in batches, and disconnects.
    pub(crate) async fn fill(self, jobs: u64, task: fn(u64) -> Task) -> Result<()> {
        for first in (0..jobs).step_by(FILL_BATCH as usize) {
            self.enqueue((first..jobs.min(first + FILL_BATCH)).map(task).collect()).await?;
        }
        self.finish().await
    }

    pub(crate) async fn enqueue(&self, tasks: Vec<Task>) -> Result<()> {
        match self {
            Self::Ours(client) => {
                let (tracked, others): (Vec<_>, Vec<_>) =
                    tasks.into_iter().partition(|task| task.role == Role::Returns);
                let track = |task| client.track(Tracked(task)).into_future();
                try_join_all(tracked.into_iter().map(track)).await?;
                if let [task] = others[..] {
                    client.enqueue(task.job()).await?;
                } else if !others.is_empty() {
                    client.enqueue_many(others.into_iter().map(Task::job)).await?;
                }
            }
            Self::Plain(sql, enqueue) => {
                let args: Vec<_> =
                    tasks.iter().map(serde_json::to_string).collect::<Result<_, _>>()?;
                let delays: Vec<_> = tasks.iter().map(|task| task.delay().as_secs_f64()).collect();
                let keys: Vec<_> = tasks.iter().map(Task::unique_key).collect();
                sql.execute(enqueue, &[&queue_name(0), &KIND, &args, &delays, &keys]).await?;
            }
            Self::Peer(producer) => producer.send(&serde_json::to_string(&tasks)?).await?,
        }
        Ok(())
    }

    /// Waits until all jobs have committed, and disconnects.
    pub(crate) async fn finish(self) -> Result<()> {
        if let Self::Peer(producer) = self { producer.finish().await } else { Ok(()) }
    }
}
