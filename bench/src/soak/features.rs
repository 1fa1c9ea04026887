//! Producers that use unique keys, tokens, handler transactions, cancellations and poison jobs.
//!
//! Their jobs have a queue and kinds of their own, which operators leave alone: cancelling or
//! retrying them would void the guarantees that [`super::witness`] checks.

pub(crate) mod handlers;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use anyhow::Result;
use awa::{CancelOutcome, Client, Job, Until};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::chance::Chance;
use crate::soak::clock::At;
use crate::soak::driver::Driver;
use crate::soak::events::{Event, Events};
use crate::soak::limits;
use crate::soak::load::Told;

pub(crate) const KIND: &str = "feature";
/// The kind of [`Task::Transact`], which the audit must recognise in the tables.
pub(crate) const TRANSACTS: &str = "transacts";

/// How often each key and token is used. Keys are short-lived because a later change's job would
/// hide that an earlier change was missed.
const USES: i64 = 3;
/// A poison job takes over a minute to fail, and only one should be alive at a time.
const POISON_EVERY: Duration = Duration::from_secs(240);
const BYSTANDERS: usize = 12;

/// The args of these jobs: what the handler does.
#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub(crate) enum Task {
    /// Reads the key's row, and then takes `ms`.
    Refresh { key: i64, in_turn: bool, ms: u64 },
    /// Reports which token stored it.
    Once { token: i64, part: usize },
    /// Inserts a row in its attempt's transaction, and commits after `ms`. If `hesitates`, the
    /// first attempt drops the transaction instead.
    Transact { ms: u64, hesitates: bool },
    /// Takes `ms`, unless it is told to stop.
    Wait { ms: u64 },
    /// Kills its process.
    Kill,
    /// Outlives its first deadline by extending it every second.
    Extend,
}

impl Task {
    fn job(self) -> Job {
        let kind = if matches!(self, Self::Transact { .. }) { TRANSACTS } else { KIND };
        let is_ordered = match self {
            Self::Refresh { ms, .. } | Self::Transact { ms, .. } | Self::Wait { ms } => ms % 2 == 1,
            Self::Once { .. } => true,
            Self::Kill | Self::Extend => false,
        };
        limits::job(kind, self, is_ordered)
    }
}

#[derive(Clone, Copy)]
enum Feature {
    Keys,
    Tokens,
    Transactions,
    Cancellations,
    Poison,
    Extensions,
}

/// State that these producers share.
pub(crate) struct Producers {
    url: String,
    told: Arc<Told>,
    events: Arc<Events>,
    key_uses: AtomicI64,
    token_uses: AtomicI64,
}

impl Producers {
    pub(crate) fn new(url: String, told: Arc<Told>, events: Arc<Events>) -> Arc<Self> {
        let (key_uses, token_uses) = Default::default();
        Arc::new(Self { url, told, events, key_uses, token_uses })
    }

    /// Spawns the producers, which run until `stop` turns true.
    pub(crate) fn spawn(
        self: Arc<Self>,
        tasks: &mut JoinSet<Result<()>>,
        seed: u64,
        driver_of: impl Fn(u64) -> Driver,
        stop: &watch::Receiver<bool>,
    ) {
        use Feature::{Cancellations, Extensions, Keys, Poison, Tokens, Transactions};
        let all = [Keys, Keys, Tokens, Tokens, Transactions, Cancellations, Cancellations, Poison];
        for (feature, sequence) in all.into_iter().chain([Extensions]).zip(100..) {
            let chance = Chance::new(seed, sequence);
            tasks.spawn(Arc::clone(&self).produce(
                feature,
                driver_of(sequence),
                chance,
                stop.clone(),
            ));
        }
    }

    async fn produce(
        self: Arc<Self>,
        feature: Feature,
        driver: Driver,
        mut chance: Chance,
        stop: watch::Receiver<bool>,
    ) -> Result<()> {
        let mut poison_at = Instant::now();
        let Some(client) = &driver.keep_connecting(&self.url, &stop).await else { return Ok(()) };
        while !*stop.borrow() {
            sleep(chance.ms(1, 300)).await;
            match feature {
                // The server or the connection may be lost in the middle of the transaction.
                Feature::Keys => drop(self.change(client, &mut chance).await),
                Feature::Tokens => self.enqueue_once(client).await?,
                Feature::Transactions => {
                    let task =
                        Task::Transact { ms: chance.below(200), hesitates: chance.once_in(4) };
                    self.told.hear(client.enqueue(task.job()).await);
                }
                Feature::Cancellations => self.cancel(client, &mut chance).await?,
                Feature::Poison if poison_at <= Instant::now() => {
                    poison_at += POISON_EVERY;
                    self.poison(client).await;
                }
                Feature::Extensions if chance.once_in(20) => {
                    self.told.hear(client.enqueue(Task::Extend.job()).await);
                }
                Feature::Poison | Feature::Extensions => {}
            }
        }
        Ok(())
    }

    /// Updates a row and enqueues its refresh, leaving time for a waiting job to run before COMMIT.
    async fn change(&self, client: &Client, chance: &mut Chance) -> Result<()> {
        let key = self.key_uses.fetch_add(1, Ordering::Relaxed) / USES;
        let in_turn = key % 2 == 0;
        let job = Task::Refresh { key, in_turn, ms: chance.below(600) }.job();
        let job = job.key(&key.to_string());
        let job = job.unique(if in_turn { Until::InTurn } else { Until::Started });
        let job = if chance.once_in(2) { job.run_in(chance.ms(1, 200)) } else { job };
        let mut sql = awa::connect(&self.url).await?;
        let transaction = sql.transaction().await?;
        let update = "insert into soak.versions as v values ($1, 1)
                      on conflict (key) do update set version = v.version + 1";
        transaction.execute(update, &[&key]).await?;
        if self.told.hear(client.enqueue(job).tx(&transaction).await).is_some() {
            sleep(chance.ms(0, 300)).await;
            transaction.commit().await?;
        }
        Ok(())
    }

    /// Uses a token that other calls also use, whatever became of those calls.
    async fn enqueue_once(&self, client: &Client) -> Result<()> {
        let token = self.token_uses.fetch_add(1, Ordering::Relaxed) / USES;
        let jobs = [0, 1].map(|part| Task::Once { token, part }.job());
        let outcomes = self.told.hear(client.enqueue_once(&token.to_string(), jobs).await);
        for (part, outcome) in outcomes.into_iter().flatten().enumerate() {
            self.events.record(Event::Token { token, part, job: outcome.id().0 })?;
        }
        Ok(())
    }

    /// Enqueues a job and cancels it while it is scheduled, available or running.
    async fn cancel(&self, client: &Client, chance: &mut Chance) -> Result<()> {
        let job = Task::Wait { ms: chance.below(500) }.job();
        let job = if chance.once_in(2) { job.run_in(chance.ms(1, 200)) } else { job };
        let Some(job) = self.told.hear(client.enqueue(job).await) else { return Ok(()) };
        sleep(chance.ms(0, 200)).await;
        let outcomes = self.told.hear(client.cancel(&[job], chance.ms(0, 100)).await);
        if let Some(CancelOutcome::Cancelled | CancelOutcome::Stopped | CancelOutcome::Forced) =
            outcomes.and_then(|mut outcomes| outcomes.remove(&job))
        {
            self.events.record(Event::Cancelled { job: job.0, at: At::now() })?;
        }
        Ok(())
    }

    /// Enqueues a poison job among harmless jobs that two charged deaths would fail.
    async fn poison(&self, client: &Client) {
        let tasks = [Task::Kill].into_iter().chain([Task::Wait { ms: 400 }; BYSTANDERS]);
        let jobs: Vec<_> = tasks.map(|task| task.job().max_attempts(2)).collect();
        self.told.hear(client.enqueue_many(jobs).await);
    }
}
