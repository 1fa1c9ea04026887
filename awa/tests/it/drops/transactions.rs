//! Calls that run on a caller's connection, for any client library. `awa-sqlx` includes this file in
//! its tests.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use awa::engine::Executor;
use awa::{
    Attempt, Client, Failure, Job, JobArgs, JobId, JobState, NewSchedule, RunningWorker, Worker,
    testing,
};
use awa_driver::Begin;
use tokio::sync::mpsc;

use super::harness::{Cut, Effect, Observer, Subject, drop_everywhere};

/// Calls in a transaction of the caller, which commits afterwards. A word after the name is a variant.
pub const IN_TRANSACTION: &[(&str, Effect)] = &[
    ("Enqueue::tx", Effect::Atomic),
    ("Enqueue::tx mixed", Effect::Atomic),
    ("Enqueue::tx keyed", Effect::Atomic),
    ("Enqueue::tx token", Effect::Atomic),
    ("Track::tx", Effect::Atomic),
    ("NewBatch::tx", Effect::Atomic),
    ("OnJobs::tx", Effect::Atomic),
    ("OnQueue::tx pause", Effect::Atomic),
    ("OnQueue::tx resume", Effect::Atomic),
    ("SetSchedule::tx", Effect::Atomic),
    ("Enqueued::tx", Effect::Nothing),
];

/// Calls of a handler's transaction.
pub const IN_HANDLER: &[(&str, Effect)] = &[
    ("Attempt::begin", Effect::Nothing),
    ("AttemptTransaction::rollback", Effect::Nothing),
    ("AttemptTransaction::commit", Effect::Atomic),
    ("AttemptTransaction::enqueue", Effect::Atomic),
    ("AttemptTransaction::enqueue_many", Effect::Atomic),
];

/// A connection, or a pool of one connection.
pub trait Caller {
    /// Runs a simple query, and returns the first column of its last row.
    async fn query(&mut self, sql: &'static str) -> Option<String>;

    fn source(&mut self) -> impl Begin;

    /// Empties the statement cache, so that the next call is also dropped while it prepares.
    async fn forget_statements(&mut self);
}

/// A connection that can be passed to `.tx`.
pub trait Connection: Caller {
    fn executor(&mut self) -> impl Executor;
}

const SETTINGS: &str =
    "select string_agg(name || '=' || setting, ' ') from pg_settings where setting <> reset_val";
const OUTSIDE_TRANSACTION: &str = "select (now() = statement_timestamp())::text";

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "listed", queue = "q")]
struct Listed;

fn job() -> Job {
    Job::new("k", &1).queue("q")
}

/// A batch that is stored in two tables.
pub fn mixed() -> [Job; 3] {
    [job(), job().run_in(Duration::from_secs(3600)), job()]
}

/// Runs [`IN_TRANSACTION`] on an installation with the queue `q`.
pub async fn drop_in_transaction(client: &Client, observer: &Observer, on: &mut impl Connection) {
    let job = client.enqueue(Listed).await.unwrap();
    for &(name, effect) in IN_TRANSACTION {
        let mut subject = InTransaction { name, client, job, on };
        drop_everywhere(name, effect, observer, &mut subject).await;
    }
    client.cancel_waiting(job).await.unwrap();

    let ids = client.enqueue_many(mixed()).tx(on.executor()).await.unwrap();
    let states = [JobState::Available, JobState::Scheduled, JobState::Available];
    assert_eq!(ids.len(), states.len());
    for (id, state) in ids.into_iter().zip(states) {
        assert_eq!(client.load(id).await.unwrap().unwrap().state, state, "ids are in input order");
    }
}

struct InTransaction<'a, C> {
    name: &'static str,
    client: &'a Client,
    job: JobId,
    on: &'a mut C,
}

impl<C: Connection> InTransaction<'_, C> {
    async fn call(&mut self) -> Result<(), awa::Error> {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let fresh = format!("in a transaction {}", CALLS.fetch_add(1, Ordering::Relaxed));
        let (client, tx) = (self.client, self.on.executor());
        match self.name {
            "Enqueue::tx" => client.enqueue(job()).tx(tx).await.map(drop),
            "Enqueue::tx mixed" => client.enqueue_many(mixed()).tx(tx).await.map(drop),
            "Enqueue::tx keyed" => client.enqueue(job().key(&fresh)).tx(tx).await.map(drop),
            "Enqueue::tx token" => client.enqueue_once(&fresh, mixed()).tx(tx).await.map(drop),
            "Track::tx" => client.track(job().key(&fresh)).tx(tx).await.map(drop),
            "NewBatch::tx" => client.batch([job(), job()]).tx(tx).await.map(drop),
            "OnJobs::tx" => client.retry(self.job).tx(tx).await.map(drop),
            "OnQueue::tx pause" => client.pause(Some("q"), "ops", "test", None).tx(tx).await,
            "OnQueue::tx resume" => client.resume(Some("q")).tx(tx).await,
            "SetSchedule::tx" => {
                let schedule = NewSchedule::new("@yearly", "UTC", job());
                client.set_schedule(&fresh, schedule).tx(tx).await.map(drop)
            }
            "Enqueued::tx" => testing::enqueued::<Listed>(client).tx(tx).await.map(drop),
            name => panic!("no such case: {name}"),
        }
    }
}

impl<C: Connection> Subject for InTransaction<'_, C> {
    async fn arrange(&mut self) {
        if self.name == "OnQueue::tx resume" {
            self.client.pause(Some("q"), "ops", "test", None).await.unwrap();
        } else {
            self.client.resume(Some("q")).await.unwrap();
        }
    }

    async fn trial(&mut self, cut: Cut) -> bool {
        self.on.forget_statements().await;
        let begin = "begin; set local search_path = app, public; set local lock_timeout = '77s'; set local jit = off";
        self.on.query(begin).await;
        let settings = self.on.query(SETTINGS).await;
        let result = cut.run(self.call()).await.transpose().unwrap();
        assert_eq!(self.on.query(SETTINGS).await, settings, "{} at {cut:?}", self.name);
        self.on.query("commit").await;
        result.is_some()
    }
}

/// A worker on the queue `held` whose handlers pass their attempts to the test and never return.
pub struct Attempts {
    client: Client,
    started: mpsc::UnboundedReceiver<Attempt>,
    _worker: RunningWorker,
}

impl Attempts {
    pub async fn start(client: &Client) -> Self {
        client.declare_queue("held", 1).await.unwrap();
        let (start, started) = mpsc::unbounded_channel();
        let handler = move |attempt: Attempt, _: i64| {
            start.send(attempt).unwrap();
            std::future::pending::<Result<(), Failure>>()
        };
        let worker = Worker::new(client.clone()).queue("held", 1_000).maintenance(None);
        let worker = worker.handler_of("k", handler).start().await.unwrap();
        Self { client: client.clone(), started, _worker: worker }
    }

    pub async fn next(&mut self) -> Attempt {
        self.client.enqueue(job().queue("held")).await.unwrap();
        self.started.recv().await.unwrap()
    }
}

/// Runs [`IN_HANDLER`].
pub async fn drop_in_handler(attempts: &mut Attempts, observer: &Observer, on: &mut impl Caller) {
    for &(name, effect) in IN_HANDLER {
        let mut subject = InHandler { name, attempts, attempt: None, on };
        drop_everywhere(name, effect, observer, &mut subject).await;
    }
}

struct InHandler<'a, C> {
    name: &'static str,
    attempts: &'a mut Attempts,
    /// An attempt that is still running.
    attempt: Option<Attempt>,
    on: &'a mut C,
}

impl<C: Caller> InHandler<'_, C> {
    async fn call(&mut self, attempt: &Attempt, cut: Cut) -> bool {
        let begin = attempt.begin(self.on.source());
        if self.name == "Attempt::begin" {
            return cut.run(begin).await.transpose().unwrap().is_some();
        }
        let mut transaction = begin.await.unwrap();
        let enqueued = match self.name {
            "AttemptTransaction::enqueue" => {
                cut.run(transaction.enqueue(job())).await.map(|result| result.map(drop))
            }
            "AttemptTransaction::enqueue_many" => {
                cut.run(transaction.enqueue_many(mixed())).await.map(|result| result.map(drop))
            }
            "AttemptTransaction::rollback" => {
                transaction.enqueue(job()).await.unwrap();
                return cut.run(transaction.rollback()).await.transpose().unwrap().is_some();
            }
            "AttemptTransaction::commit" => {
                transaction.enqueue(job()).await.unwrap();
                return cut.run(transaction.commit()).await.transpose().unwrap().is_some();
            }
            name => panic!("no such case: {name}"),
        };
        transaction.commit().await.unwrap();
        enqueued.transpose().unwrap().is_some()
    }
}

impl<C: Caller> Subject for InHandler<'_, C> {
    async fn arrange(&mut self) {
        if self.attempt.is_none() {
            self.attempt = Some(self.attempts.next().await);
        }
    }

    fn is_spent(&self) -> bool {
        self.attempt.is_none()
    }

    async fn trial(&mut self, cut: Cut) -> bool {
        let attempt = self.attempt.take().unwrap();
        let (name, client) = (self.name, self.attempts.client.clone());
        let available = async || client.counts("q").await.unwrap().available;
        self.on.forget_statements().await;
        let (settings, before) = (self.on.query(SETTINGS).await, available().await);
        let is_complete = self.call(&attempt, cut).await;
        let outside = self.on.query(OUTSIDE_TRANSACTION).await;
        assert_eq!(outside.as_deref(), Some("true"), "{name} left a transaction open at {cut:?}");
        assert_eq!(self.on.query(SETTINGS).await, settings, "{name} at {cut:?}");
        let state = client.load(attempt.job()).await.unwrap().unwrap().state;
        if name == "AttemptTransaction::commit" {
            let has_follow_up = available().await > before;
            assert_eq!(state == JobState::Completed, has_follow_up, "{name} at {cut:?}");
        }
        self.attempt = (state == JobState::Running).then_some(attempt);
        is_complete
    }
}
