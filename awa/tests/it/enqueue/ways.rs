//! Every way to enqueue a [`Job`].

use std::ops::ControlFlow::Continue;

use anyhow::{Result, bail};
use awa::engine::Executor;
use awa::workflow::JobOutput;
use awa::{Attempt, Client, Job, JobArgs, NewSchedule, Prepared, Worker, testing, tokio_postgres};
use awa_sqlx::Sqlx;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use crate::common::drivers::sqlx_url;
use crate::common::{Bench, SCHEMA};

/// The queue of the jobs that some ways need first. Those of the kind [`FAILS`] must fail.
pub const SETUP: &str = "setup";
pub const FAILS: &str = "fails";
/// A queue whose jobs never run.
const IDLE: &str = "idle";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    Enqueue,
    Many,
    Keyed,
    Once,
    Copy,
    ToSql,
    Track,
    Batch,
    Then,
    OnSuccess,
    Hook,
    CancelHook,
    Spawn,
    SpawnJob,
    SpawnBatch,
    SpawnAll,
    AddMembers,
    Cron,
    SetSchedule,
    RunSchedule,
}

/// What a call is made through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Via {
    Client,
    Postgres,
    Prepared,
    Sqlx8,
    Sqlx9,
    Attempt,
    Completion,
    Step,
}

pub type Way = (Call, Via);

pub fn setup(kind: &str) -> Job {
    Job::new(kind, &()).queue(SETUP).max_attempts(1)
}

/// A job type with any settings.
#[derive(Serialize, Deserialize)]
struct Typed {
    #[serde(skip)]
    job: Option<Job>,
}

impl JobArgs for Typed {
    const KIND: &'static str = "typed";

    fn job(&self) -> Job {
        self.job.clone().unwrap()
    }
}

impl JobOutput for Typed {
    type Output = ();
}

/// A service's client, and its own connections.
pub struct Producer {
    pub client: Client,
    postgres: Mutex<(tokio_postgres::Client, Prepared)>,
    sqlx8: sqlx_postgres_0_8::PgPool,
    sqlx9: sqlx_postgres_0_9::PgPool,
}

impl Producer {
    pub async fn new(bench: &Bench) -> Self {
        let client = bench.another_client().await;
        client.declare_queue(SETUP, 1).await.unwrap();
        client.declare_queue(IDLE, 1).await.unwrap();
        let postgres = awa::connect(bench.url.as_str()).await.unwrap();
        Self {
            client,
            postgres: Mutex::new((postgres, Prepared::default())),
            sqlx8: sqlx_postgres_0_8::PgPool::connect_lazy(&sqlx_url(&bench.url)).unwrap(),
            sqlx9: sqlx_postgres_0_9::PgPool::connect_lazy(&sqlx_url(&bench.url)).unwrap(),
        }
    }

    /// A worker that only declares and fires schedules.
    pub fn scheduler(&self) -> Worker {
        Worker::new(self.client.clone()).queue(IDLE, 1).fallback(|_| async { Ok(()) })
    }

    /// `name` is the token or the schedule's name. Schedules are yearly.
    pub async fn enqueue(
        &self,
        (call, via): Way,
        name: &str,
        job: Job,
        attempt: Option<&Attempt>,
    ) -> Result<()> {
        let mut connection = self.postgres.lock().await;
        let (postgres, prepared) = &mut *connection;
        match via {
            Via::Client => self.alone(call, name, job).await?,
            Via::Postgres if call == Call::ToSql => {
                let (sql, json) = job.to_sql(SCHEMA)?;
                postgres.query_one(&sql, &[&json]).await?;
            }
            Via::Postgres => {
                let transaction = postgres.transaction().await?;
                self.within(&transaction, call, name, job).await?;
                transaction.commit().await?;
            }
            Via::Prepared => {
                let transaction = postgres.transaction().await?;
                self.within(prepared.on(&transaction), call, name, job).await?;
                transaction.commit().await?;
            }
            Via::Sqlx8 => {
                let mut transaction = self.sqlx8.begin().await?;
                self.within(Sqlx(&mut *transaction), call, name, job).await?;
                transaction.commit().await?;
            }
            Via::Sqlx9 => {
                let mut transaction = self.sqlx9.begin().await?;
                self.within(Sqlx(&mut *transaction), call, name, job).await?;
                transaction.commit().await?;
            }
            Via::Attempt => as_child(attempt.unwrap(), call, job).await?,
            Via::Completion => {
                let mut transaction = attempt.unwrap().begin(Sqlx(&self.sqlx8)).await?;
                match call {
                    Call::Enqueue => _ = transaction.enqueue(job).await?,
                    Call::Many => _ = transaction.enqueue_many([job]).await?,
                    Call::Keyed => _ = transaction.enqueue_keyed([job]).await?,
                    _ => self.within(Sqlx(&mut *transaction), call, name, job).await?,
                }
                transaction.commit().await?;
            }
            Via::Step => {
                let step = attempt.unwrap().begin_step::<(), _>("step", Sqlx(&self.sqlx8)).await?;
                let Continue(mut step) = step else { bail!("the step has run before") };
                self.within(Sqlx(&mut *step), call, name, job).await?;
                step.commit(()).await?;
            }
        }
        Ok(())
    }

    async fn alone(&self, call: Call, name: &str, job: Job) -> Result<()> {
        let client = &self.client;
        let yearly = |job: Job| NewSchedule::new("@yearly", "UTC", job);
        match call {
            Call::Enqueue => _ = client.enqueue(job).await?,
            Call::Many => _ = client.enqueue_many([setup("other"), job]).await?,
            Call::Keyed => _ = client.enqueue_keyed([job]).await?,
            Call::Once => _ = client.enqueue_once(name, [job]).await?,
            Call::Copy => _ = client.copy(vec![job]).await?,
            Call::Track => _ = client.track(job).await?,
            Call::Batch => _ = client.batch([setup("other"), job]).await?,
            Call::Then => _ = client.batch([setup(FAILS)]).then(job).await?,
            Call::OnSuccess => _ = client.batch([setup("other")]).on_success(job).await?,
            Call::Hook => _ = client.track(setup(FAILS).on_failure(job)).await?,
            Call::CancelHook => {
                let other = setup("other").queue(IDLE).on_failure_or_cancel(job);
                let other = client.track(other).await?.id();
                client.cancel(&[other], std::time::Duration::ZERO).await?;
            }
            Call::Cron => {
                testing::drain(self.scheduler().cron(name, "@yearly", "UTC", job)).await?;
            }
            Call::SetSchedule => _ = client.set_schedule(name, yearly(job)).await?,
            Call::RunSchedule => {
                client.set_schedule(name, yearly(job)).await?;
                client.run_schedule(name).await?;
            }
            _ => panic!("{call:?} is not a call of the client"),
        }
        Ok(())
    }

    async fn within(&self, tx: impl Executor, call: Call, name: &str, job: Job) -> Result<()> {
        let client = &self.client;
        match call {
            Call::Enqueue => _ = client.enqueue(job).tx(tx).await?,
            Call::Many => _ = client.enqueue_many([job]).tx(tx).await?,
            Call::Keyed => _ = client.enqueue_keyed([job]).tx(tx).await?,
            Call::Once => _ = client.enqueue_once(name, [job]).tx(tx).await?,
            Call::Track => _ = client.track(job).tx(tx).await?,
            Call::Batch => _ = client.batch([job]).tx(tx).await?,
            Call::Then => _ = client.batch([setup("other")]).then(job).tx(tx).await?,
            _ => panic!("{call:?} takes no transaction"),
        }
        Ok(())
    }
}

async fn as_child(attempt: &Attempt, call: Call, job: Job) -> Result<()> {
    match call {
        Call::Spawn => _ = attempt.spawn("child", Typed { job: Some(job) }).await?,
        Call::SpawnJob => _ = attempt.spawn_job::<()>("child", job).await?,
        Call::SpawnBatch => _ = attempt.spawn_batch("children", [job]).await?,
        Call::SpawnAll => _ = attempt.spawn_all("children", [Typed { job: Some(job) }]).await?,
        Call::AddMembers => attempt.add_members("members", [job]).await?,
        _ => panic!("{call:?} is not a call of an attempt"),
    }
    Ok(())
}
