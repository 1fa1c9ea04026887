//! Test helpers: an in-memory queue, assertions on enqueued jobs, and handlers that run on demand.
//!
//! Requires the `testing` feature: add `awa = { .., features = ["testing"] }` to
//! `[dev-dependencies]`.
//!
//! ```
//! use awa::{Client, JobArgs, JobState, Worker, testing};
//! # use std::time::Duration;
//!
//! #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize, JobArgs)]
//! #[job(kind = "remind", queue = "mail")]
//! struct Remind {
//!     order: u64,
//! }
//!
//! async fn place_order(client: &Client, order: u64) -> Result<(), awa::Error> {
//!     let remind = awa::Job::from(Remind { order }).run_in(Duration::from_secs(86_400));
//!     client.enqueue(remind).await?;
//!     Ok(())
//! }
//!
//! async fn remind(remind: Remind) -> Result<(), awa::Failure> {
//!     if remind.order == 17 { Ok(()) } else { Err(awa::Failure::permanent("no such order")) }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), awa::Error> {
//! let client = testing::client(&["mail"]).await?; // needs no server
//! place_order(&client, 17).await?;
//! assert_eq!(testing::enqueued::<Remind>(&client).await?, [Remind { order: 17 }]);
//!
//! let worker = || Worker::new(client.clone()).queue("mail", 1).handler(remind);
//! assert!(testing::drain(worker()).await?.is_empty(), "not due yet");
//! testing::advance(&client, Duration::from_secs(86_400)).await?;
//! assert_eq!(testing::drain(worker()).await?[0].state, JobState::Completed);
//! # Ok(())
//! # }
//! ```
//!
//! The in-memory client runs the real operations against the model that Awa itself is tested with,
//! so claims, retries, unique keys and counts behave as on PostgreSQL. For caller transactions
//! ([`Enqueue::tx`](crate::Enqueue::tx)) and [`Worker::start`], use [`driver`]. The functions in this
//! module also accept a client connected to a real server.
//!
//! With `#[tokio::test(start_paused = true)]`, which needs tokio's `test-util` feature, handlers that
//! sleep finish instantly.
//!
//! The first [`drain`] registers the worker's schedules (`Worker::cron`), and later calls enqueue
//! the occurrences that are due. To test a schedule, drain, [`advance`] the clock, and drain again.

mod database;
mod disturb;
mod drain;
mod memory;

use std::future::{Future, IntoFuture};
use std::marker::PhantomData;
use std::pin::Pin;
use std::time::Duration;

use awa_driver::core::ask::{ChangeDeferred, ListJobs, LoadJob, PromoteJob};
use awa_driver::core::{Field, JobFilter, JobRow, JobState, Kind, ListFilter, UserError};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Error, Executor};
pub use awa_world::World;
pub use database::Database;
pub use disturb::disturb;
pub use memory::{Memory, MemoryTransaction};
use serde::de::DeserializeOwned;

use crate::attempt::Attempt;
use crate::client::Client;
use crate::job::{Job, JobArgs};
use crate::worker::Worker;

/// Jobs that are listed at a time.
const PAGE: u16 = 1_000;

/// States of jobs that are still to run. In this order, a job that becomes due meanwhile is still found.
const WAITING: [JobState; 4] =
    [JobState::WaitingExternal, JobState::Scheduled, JobState::Retryable, JobState::Available];

/// Returns a driver for an in-memory database whose clock follows tokio's, so that workers run on it
/// as on a server, and instantly if time is paused. Unlike [`client`], it declares no queues.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), awa::Error> {
/// let database = awa::testing::driver(awa::testing::World::default());
/// let client = awa::Client::with_driver(database.clone(), "awa").await?;
/// client.declare_queue("default", 1).await?;
///
/// let mut transaction = database.transaction().await;
/// client.enqueue(awa::Job::new("greet", &"ada")).tx(&mut transaction).await?;
/// drop(transaction); // rolls back
/// assert_eq!(client.counts("default").await?.available, 0);
/// # Ok(())
/// # }
/// ```
#[must_use]
pub fn driver(world: World) -> Memory {
    Memory::new(world, true)
}

/// Creates a client for a new in-memory installation with the queue `default` and the given queues.
/// Its clock stands still, except for [`advance`].
///
/// # Errors
/// Fails if a queue name is invalid.
pub async fn client(queues: &[&str]) -> Result<Client, Error> {
    let client = Client::with_driver(Memory::new(World::default(), false), "awa").await?;
    for queue in ["default"].iter().chain(queues) {
        client.declare_queue(queue, 1).await?;
    }
    Ok(client)
}

/// Returns the args of waiting jobs of type `A`, including scheduled jobs, in enqueue order. Use
/// [`Enqueued::tx`] to include jobs from an open transaction.
pub fn enqueued<A: JobArgs>(client: &Client) -> Enqueued<'_, A> {
    Enqueued { client, transaction: None, args: PhantomData }
}

/// A pending query for enqueued jobs, from [`enqueued`].
#[must_use = "nothing is read until this is awaited"]
pub struct Enqueued<'a, A, Tx = &'static awa_driver::tokio_postgres::Client> {
    client: &'a Client,
    transaction: Option<Tx>,
    args: PhantomData<fn() -> A>,
}

impl<'a, A> Enqueued<'a, A> {
    /// Includes jobs enqueued in this uncommitted transaction.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> Enqueued<'a, A, Tx> {
        Enqueued { client: self.client, transaction: Some(transaction), args: PhantomData }
    }
}

impl<'a, A: JobArgs, Tx: Executor + 'a> IntoFuture for Enqueued<'a, A, Tx> {
    type Output = Result<Vec<A>, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.read())
    }
}

impl<A: JobArgs, Tx: Executor> Enqueued<'_, A, Tx> {
    async fn read(mut self) -> Result<Vec<A>, Error> {
        let kind = Kind::existing(A::KIND)?;
        let mut rows = Vec::new();
        for state in WAITING {
            let mut after = None;
            loop {
                let kind = Some(kind.clone());
                let filter = ListFilter {
                    jobs: JobFilter { kind, ..JobFilter::default() },
                    after,
                    ..ListFilter::newest(state, PAGE)
                };
                let page = self.list(ListJobs { filter }).await?;
                after = page.last().map(|row| row.job);
                let is_last = page.len() < usize::from(PAGE);
                rows.extend(page);
                if is_last {
                    break;
                }
            }
        }
        rows.sort_by_key(|row| row.job);
        rows.dedup_by_key(|row| row.job);
        let mut found = Vec::with_capacity(rows.len());
        for row in rows {
            let args = self.load(LoadJob { job: row.job }).await?.and_then(|row| row.args);
            let read = serde_json::from_str(args.as_deref().unwrap_or("null"));
            let why = |error: serde_json::Error| error.to_string();
            found.push(read.map_err(|e| UserError::Misfit { field: Field::Args, why: why(e) })?);
        }
        Ok(found)
    }

    async fn list(&mut self, jobs: ListJobs) -> Result<Vec<JobRow>, Error> {
        let page = match &mut self.transaction {
            Some(transaction) => {
                self.client.embedded().keeping_search_path().drive(transaction, jobs).await?
            }
            None => self.client.run_settled(jobs).await?,
        };
        Ok(page.into_iter().flatten().collect())
    }

    async fn load(&mut self, job: LoadJob) -> Result<Option<JobRow>, Error> {
        match &mut self.transaction {
            Some(transaction) => {
                self.client.embedded().keeping_search_path().drive(transaction, job).await
            }
            None => self.client.run_settled(job).await,
        }
    }
}

/// Runs due jobs from the worker's queues until none remain, including jobs from due schedules and
/// follow-up jobs. Jobs run sequentially in the current task, highest priority first. A
/// [chunk handler](Worker::chunk_handler) therefore gets one job per call.
///
/// Returns a snapshot of the job after each attempt, so a job that is retried immediately appears
/// more than once.
///
/// # Errors
/// Same as [`Worker::start`]. Also fails on a copy that has not been [accepted](Client::accept_copy), and
/// after 2,000 attempts, in case a handler keeps enqueuing itself.
pub async fn drain(worker: Worker) -> Result<Vec<JobRow>, Error> {
    worker.drain().await
}

/// Creates a job's first attempt, for calling a handler directly. Use [`progress`] to read what the
/// handler reported. No other job exists, so the attempt has no parents and runs no failure hook.
///
/// # Errors
/// Fails if the job is invalid.
pub async fn attempt(job: impl Into<Job>) -> Result<Attempt, Error> {
    Attempt::alone(job.into().unlinked()).await
}

/// Returns the last value that the handler passed to [`Attempt::progress`] or
/// [`Attempt::set_checkpoint`].
///
/// # Errors
/// Fails if the value does not deserialize as `T`.
pub fn progress<T: DeserializeOwned>(attempt: &Attempt) -> Result<Option<T>, Error> {
    let why =
        |e: serde_json::Error| UserError::Misfit { field: Field::Progress, why: e.to_string() };
    let text = attempt.last_progress();
    Ok(text.map(|text| serde_json::from_str(&text)).transpose().map_err(why)?)
}

/// Signals cancellation to an [`attempt`] ([`Attempt::cancelled`]).
pub fn cancel(attempt: &Attempt) {
    attempt.cancel_alone();
}

/// Signals to an [`attempt`] that its worker has begun to shut down ([`Attempt::shutting_down`]).
/// The handler is not aborted.
pub fn shut_down(attempt: &Attempt) {
    let grace_ends = tokio::time::Instant::now() + Duration::from_secs(3600);
    attempt.worker().drain.send_replace(Some(grace_ends));
}

/// Advances time for deferred jobs, schedules, pauses, tokens and keys held for a period. Waiting and finished jobs
/// get older, for selections by age and for retention.
///
/// In memory, this moves the clock. On a real server, it moves their stored times earlier and
/// offsets the schedules of workers that use this client or its clones. Workers on other clients
/// are unaffected; use [`Client::run_schedule`] for them. The times inside a job's errors and logs stay, and so do
/// the deadlines of running attempts. A role that may not update keys and pauses gets a warning, and they stay as they are.
/// Likewise, only the schema's owner can age jobs.
///
/// # Errors
/// Fails on a database error, or if another role than the owner would have to age a job that [expires](Job::expires_in).
pub async fn advance(client: &Client, by: Duration) -> Result<(), Error> {
    let driver: &dyn std::any::Any = &**client.driver();
    if let Some(memory) = driver.downcast_ref::<Memory>() {
        memory.with_world(|world| world.now = world.now.after(by.into()));
        return Ok(());
    }
    shift(client, "keys, tokens and pauses", &client.sql().pass_time(by.into())).await?;
    shift(client, "the ages of jobs", &client.sql().age_jobs(by.into())).await?;
    *client.schedule_offset() += by;
    let now = client.database_time().await?;
    for state in [JobState::Scheduled, JobState::Retryable, JobState::WaitingExternal] {
        let mut after = None;
        loop {
            let filter = ListFilter { after, ..ListFilter::newest(state, PAGE) };
            let listed = client.run_settled(ListJobs { filter }).await?;
            let page: Vec<_> = listed.into_iter().flatten().collect();
            let mut later = Vec::new();
            // A dependent job has no time of its own.
            for row in page.iter().filter(|row| row.run_at < awa_driver::core::limits::RUN_AT_MAX) {
                let due = row.run_at.before(by.into());
                // Unlike `reschedule`, these also move suspended jobs, and leave their sleeps alone.
                let job = row.job;
                if due > now {
                    later.push(ChangeDeferred { job, run_at: Some(due), to: None });
                } else {
                    let moved = client.run_settled(PromoteJob { job }).await?;
                    client.wake(moved.into_iter().map(|(_, lane)| lane).collect());
                }
            }
            // Ascending, as cancellations lock them.
            later.sort_by_key(|change| change.job);
            if !later.is_empty() {
                client.run_settled(later).await?;
            }
            after = page.last().map(|row| row.job);
            if page.len() < usize::from(PAGE) {
                break;
            }
        }
    }
    Ok(())
}

/// Runs statements that move the stored times of `what`, if the role may.
async fn shift(client: &Client, what: &str, statements: &str) -> Result<(), Error> {
    match client.checkout().await?.query("advance time", statements).await {
        Err(error) if error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
            tracing::warn!(%error, "this role cannot advance time for {what}");
            Ok(())
        }
        shifted => shifted.map(drop),
    }
}
