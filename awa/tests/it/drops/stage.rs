//! The installation and the client on which calls are dropped.

use std::cell::Cell;
use std::pin::Pin;
use std::time::Duration;

use awa::{Attempt, Batch, Client, ClientOptions, JobId, Until, Worker, testing};
use awa_core::ops::{Claim, Finished, PruneOutcome};
use awa_core::{Ring, Span, Window, limits};

use super::harness::{Cut, Effect, Observer, Subject, drop_everywhere};
use super::transactions::Attempts;
use crate::common::calendar::distant_cron;
use crate::common::{Bench, job, pause};

pub const HOUR: Duration = Duration::from_secs(3600);

/// A call on a client or on a connection string.
pub struct Case {
    /// The public functions that it covers, separated by spaces.
    pub names: &'static str,
    pub needs: Needs,
    pub effect: Effect,
    pub call: for<'a> fn(&'a Stage) -> Pin<Box<dyn Future<Output = ()> + 'a>>,
}

/// The state in which a call has something to do.
#[derive(Clone, Copy)]
pub enum Needs {
    Any,
    Sql(&'static str),
    Waiting,
    Scheduled,
    Due,
    Completed,
    Failed,
    Overdue,
    Running,
    Sealed,
    Keyed,
    Paused,
    /// A batch with a member, and a running job's signal.
    Promises,
    Schedule {
        is_paused: bool,
    },
}

pub struct Stage {
    pub bench: Bench,
    /// The client under test. It has one connection.
    pub client: Client,
    /// For calls that open their own connections.
    pub url: String,
    /// The job that the call is about.
    pub job: JobId,
    pub attempt: Option<Attempt>,
    pub batch: Option<Batch>,
    pub token: String,
    attempts: Option<Attempts>,
    /// The number of the last [`Stage::fresh`] name.
    pub serial: Cell<u64>,
}

impl Stage {
    pub async fn on(bench: Bench) -> Self {
        for queue in ["other", "idle"] {
            bench.client.declare_queue(queue, 1).await.unwrap();
        }
        let client = one_connection(&bench, "tested").await;
        let (url, job, serial) = (named(&bench, "own"), JobId(1), Cell::new(0));
        Self {
            bench,
            client,
            url,
            job,
            attempt: None,
            batch: None,
            token: String::new(),
            attempts: None,
            serial,
        }
    }

    /// Makes later calls use this client, or this connection string.
    pub fn connect_by(&mut self, client: Client, url: String) {
        self.batch = self.batch.as_ref().map(|batch| client.tracked_batch(batch.handle()));
        self.client = client;
        self.url = url;
    }

    /// A name that has not been used yet.
    pub fn fresh(&self) -> String {
        self.serial.set(self.serial.get() + 1);
        format!("name{}", self.serial.get())
    }

    /// The batch of [`Needs::Promises`].
    pub fn batch(&self) -> &Batch {
        self.batch.as_ref().unwrap()
    }

    /// The key of [`Needs::Keyed`].
    pub fn key(&self) -> String {
        format!("name{}", self.serial.get())
    }

    async fn complete_waiting(&self) {
        loop {
            let jobs = self.bench.claim(512).await;
            if jobs.is_empty() {
                return;
            }
            self.bench.finish(jobs.iter().map(Finished::completed).collect()).await;
        }
    }

    pub async fn arrange(&mut self, needs: Needs) {
        let (bench, client) = (&self.bench, &self.bench.client);
        bench.execute("delete from S.pauses; delete from S.deferred_jobs").await;
        self.complete_waiting().await;
        match needs {
            Needs::Any => {}
            Needs::Sql(script) => bench.execute(script).await,
            Needs::Waiting => self.job = bench.enqueue(2).await[0],
            Needs::Scheduled => self.job = client.enqueue(job(1).run_in(HOUR)).await.unwrap(),
            Needs::Due => {
                client.enqueue_many([job(1).run_in(HOUR), job(2).run_in(HOUR)]).await.unwrap();
                bench.execute("update S.deferred_jobs set run_at = now()").await;
            }
            Needs::Completed => {
                self.job = bench.enqueue(1).await[0];
                bench.complete(1).await;
            }
            Needs::Failed => {
                client.retry_failed_by_queue("q").await.unwrap();
                self.complete_waiting().await;
                self.job = bench.fail(2).await[0];
            }
            Needs::Overdue => {
                bench.enqueue(2).await;
                let (lane, deadline) = (bench.lane().await, Some(Span::from_us(1)));
                let claim =
                    Claim::new(lane, Window::default(), 2, limits::CLAIM_BYTES_MAX, deadline);
                client.run(claim.unwrap()).await.unwrap().unwrap();
            }
            Needs::Running | Needs::Promises => {
                if self.attempts.is_none() {
                    let client = one_connection(bench, "worker").await;
                    self.attempts = Some(Attempts::start(&client).await);
                }
                self.attempt = Some(self.attempts.as_mut().unwrap().next().await);
                if let (Needs::Promises, Some(attempt)) = (needs, &self.attempt) {
                    self.token = attempt.signal("s").await.unwrap().token().to_owned();
                    let batch = client.batch([job(1)]).await.unwrap().handle();
                    self.batch = Some(self.client.tracked_batch(batch));
                }
            }
            Needs::Sealed => self.seal_one_slot().await,
            Needs::Keyed => {
                let keyed = job(1).key(&self.fresh()).unique(Until::Forever);
                self.job = client.enqueue(keyed).await.unwrap();
            }
            Needs::Paused => drop(client.pause(Some("q"), "ops", "test", None).await.unwrap()),
            Needs::Schedule { is_paused } => {
                bench.execute("delete from S.schedules").await;
                let worker = idle_worker(client).cron("yearly", distant_cron(), "UTC", job(1));
                testing::drain(worker).await.unwrap();
                if is_paused {
                    client.pause_schedule("yearly", "ops").await.unwrap();
                }
            }
        }
    }

    /// Leaves one sealed slot, with two completed jobs.
    async fn seal_one_slot(&self) {
        let client = &self.bench.client;
        client.rotate(Ring::Queue).await.unwrap();
        while let PruneOutcome::Pruned { .. } = client.prune_oldest(Duration::ZERO).await.unwrap() {
        }
        self.bench.enqueue(2).await;
        self.bench.complete(2).await;
        client.rotate(Ring::Queue).await.unwrap();
        let expire = "update S.queue_ring_slots set sealed_at = sealed_at - interval '2 days';
                      update S.receipt_completion_batches set finalized_at = now() - interval '2 days'";
        self.bench.execute(expire).await;
    }

    async fn check_connections(&self) {
        // This waits for the pool's only permit, and fails in a leaked read-only or aborted transaction.
        self.client.keep_dead_letters("idle", false).await.unwrap();
        self.client.flush_notifications().await;
        // An attempt's calls use its worker's client.
        if let Some(attempt) = &self.attempt {
            attempt.client().keep_dead_letters("idle", false).await.unwrap();
        }
        let sessions = "select array(select concat(application_name, ' ', state) from pg_stat_activity
                                      where datname = current_database() and application_name in ('own', 'tested'))";
        loop {
            let sessions: Vec<String> =
                self.bench.sql.query_one(sessions, &[]).await.unwrap().get(0);
            if sessions == ["tested idle"] {
                return;
            }
            pause().await;
        }
    }
}

fn named(bench: &Bench, application: &str) -> String {
    format!("{} application_name={application}", bench.url)
}

/// A client whose next call starts only after the server has finished with a dropped one.
async fn one_connection(bench: &Bench, application: &str) -> Client {
    let options = ClientOptions { connections: 1, ..ClientOptions::default() };
    Client::connect_with(named(bench, application), &bench.schema, options).await.unwrap()
}

/// A worker whose queue stays empty.
pub fn idle_worker(client: &Client) -> Worker {
    let worker = Worker::new(client.clone()).queue("idle", 1).maintenance(None);
    worker.handler_of("k", |_, _: i64| async { Ok(()) })
}

impl Subject for (&mut Stage, &Case) {
    async fn arrange(&mut self) {
        self.0.arrange(self.1.needs).await;
    }

    async fn trial(&mut self, cut: Cut) -> bool {
        let is_complete = cut.run((self.1.call)(self.0)).await.is_some();
        self.0.check_connections().await;
        is_complete
    }
}

/// Runs the cases in order on a new installation.
pub async fn drop_all(cases: &[Case]) {
    let mut stage = Stage::on(Bench::new().await).await;
    let observer = Observer::new(&stage.bench.url, &stage.bench.schema).await;
    for case in cases {
        drop_everywhere(case.names, case.effect, &observer, &mut (&mut stage, case)).await;
    }
}
