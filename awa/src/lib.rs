//! A job queue for Rust services on PostgreSQL.
//!
//! A [`Client`] enqueues jobs and a [`Worker`] runs them. Jobs are rows in your own database, so
//! you can enqueue them in the transaction that changes your data. Delivery is at least once:
//! handlers must be idempotent.
//!
//! This page is a short tour. The repository's `docs/guide` has one page per task, and
//! `docs/reference` lists the settings, guarantees and metrics.
//!
//! # Set up
//!
//! [`migrate`] and [`Client::declare_queue`] are idempotent, so every process can call them at
//! startup.
//!
//! ```no_run
//! # async fn set_up(url: &str) -> Result<(), awa::Error> {
//! awa::migrate(url, "awa").await?; // "awa" is the schema
//! let client = awa::Client::connect(url, "awa").await?;
//! client.declare_queue("mail", 1).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Enqueue
//!
//! Derive [`JobArgs`] to give a type its job kind and default settings. With [`Enqueue::tx`], the
//! job exists only if your transaction commits. The `awa-sqlx` crate adds support for `sqlx`
//! transactions, and a driver for `sqlx` pools.
//!
//! ```no_run
//! #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
//! #[job(kind = "welcome", queue = "mail", max_attempts = 5)]
//! struct Welcome {
//!     to: String,
//! }
//!
//! # async fn enqueue(client: awa::Client, url: &str) -> Result<(), Box<dyn std::error::Error>> {
//! client.enqueue(Welcome { to: "ada@example.org".into() }).await?;
//!
//! let mut postgres = awa::connect(url).await?;
//! let transaction = postgres.transaction().await?;
//! transaction.execute("insert into accounts (name) values ('bob')", &[]).await?;
//! client.enqueue(Welcome { to: "bob@example.org".into() }).tx(&transaction).await?;
//! transaction.commit().await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Job`] sets per-job options, such as a delay or a unique key. [`Until`] describes how long a
//! key is held, and [`Client::enqueue_once`] makes an enqueue safe to retry.
//!
//! ```no_run
//! # async fn unique(client: awa::Client) -> Result<(), awa::Error> {
//! use std::time::Duration;
//!
//! // Debounce: reindex the product a minute after its last change.
//! let job = awa::Job::new("index_product", &17).run_in(Duration::from_secs(60));
//! client.enqueue(job.key("product-17").unique(awa::Until::Replaced)).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Run jobs
//!
//! A [`Handler`] is an async function. If it returns an error, the job is retried with exponential
//! backoff; [`Failure`] selects other outcomes. Any number of workers can run, and they elect a
//! leader to run [`Maintenance`].
//!
//! ```no_run
//! use awa::{Failure, State};
//!
//! # #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)] #[job(kind = "welcome", queue = "mail")] struct Welcome { to: String }
//! # #[derive(Clone)] struct App; impl App { async fn mail(&self, to: &str) -> std::io::Result<()> { Ok(()) } }
//! async fn send(State(app): State<App>, job: Welcome) -> Result<(), Failure> {
//!     if !job.to.contains('@') {
//!         return Err(Failure::permanent("invalid address"));
//!     }
//!     app.mail(&job.to).await?;
//!     Ok(())
//! }
//!
//! # async fn run(client: awa::Client) -> Result<(), Box<dyn std::error::Error>> {
//! let worker = awa::Worker::new(client)
//!     .queue("mail", 64) // up to 64 concurrent jobs
//!     .state(App)
//!     .handler(send)
//!     .start()
//!     .await?;
//!
//! // On SIGTERM: finish or release running jobs before the supervisor kills the process.
//! worker.shutdown(std::time::Duration::from_secs(25)).await?;
//! # Ok(())
//! # }
//! ```
//!
//! A handler can also take the [`Attempt`], to commit its writes atomically with the job's
//! completion ([`Attempt::begin`]), save a checkpoint ([`Attempt::set_checkpoint`]), or learn
//! that it should stop ([`Attempt::shutting_down`], [`Attempt::stopping`]).
//!
//! # Schedule
//!
//! With the `cron` feature, workers enqueue one job for each occurrence of a schedule.
//!
//! ```no_run
//! # #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)] #[job(kind = "report", queue = "reports")] struct Report { of: String }
//! # #[cfg(feature = "cron")]
//! # fn schedules(worker: awa::Worker) -> awa::Worker {
//! worker.cron("nightly", "30 2 * * *", "Europe/London", Report { of: "sales".into() })
//! # }
//! ```
//!
//! # Monitor and operate
//!
//! Failed jobs are retained for [`Maintenance::failed_retention`], and can be retried or discarded
//! individually or by [`Selection`]. The `awa` command and the `awa-page` dashboard are built on
//! the same methods.
//!
//! ```no_run
//! # async fn operate(client: awa::Client, job: awa::JobId) -> Result<(), awa::Error> {
//! let counts = client.counts("mail").await?;
//! println!("{} available, {} failed", counts.available, counts.failed);
//!
//! let timed_out = awa::Selection::all().queue("mail").error("timed out");
//! println!("{}", client.jobs(timed_out).retry().limit(1_000).await?);
//! client.cancel(&[job], std::time::Duration::from_secs(10)).await?;
//! client.pause(Some("mail"), "ada", "the mail server is down", None).await?;
//!
//! for finding in client.diagnose().await? {
//!     println!("{finding}");
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Workers log through `tracing`, and run each handler in a span named `attempt`. See also
//! [`Worker::observe`], [`Client::queues`], [`RunningWorker::health`] and
//! [`Client::with_trace_parents`].
//!
//! # Modules
//!
//! The crate root has what most services need. The items of [`admin`], [`doctor`], [`flow_control`],
//! [`schedule`], [`schema`], [`worker`] and [`workflow`] can be
//! imported from the root as well: `awa::Selection` is `awa::admin::Selection`.
//!
//! # Cargo features
//!
//! | Feature | Enables |
//! |---|---|
//! | `cron` | `Worker::cron` and `Client::set_schedule`; workers fire all stored schedules |
//! | `logs` | `LogLayer`, which stores the `tracing` events of handlers with their jobs |
//! | `metrics` | reporting through the `metrics` crate |
//! | `parse` | the `parse` module: times and durations as people type them |
//! | `testing` | the `testing` module: an in-memory queue and per-test databases |
//! | `tls` | TLS connections from a connection string; the only default feature |
//!
//! # Cancellation safety
//!
//! You can drop any call of a [`Client`] or an [`AttemptTransaction`], for example with a timeout.
//! Its outcome is then unknown, but its change happens completely or not at all; calls that process
//! jobs in batches, such as an [`Action`], keep the batches that committed. The pool stays within its
//! size, and your own transaction keeps its settings, except in `SetSchedule::tx`.
//!
//! # Compatibility
//!
//! Errors such as [`UserError`] and counters such as [`WorkerStats`] are `#[non_exhaustive]` and
//! can grow in any release. [`JobState`] and outcomes such as [`CancelOutcome`] are exhaustive, so
//! you can match on them without a wildcard. Low-level types for tools are in [`engine`].

// First, so that rustdoc begins the methods of `Client` with these.
mod enqueue;

pub mod admin;
mod attempt;
mod catch_panic;
mod client;
mod clock;
#[cfg(feature = "cron")]
mod cron;
pub mod doctor;
pub mod engine;
mod error_pattern;
mod error_summary;
mod failure;
pub mod flow_control;
mod handler;
mod installations;
mod job;
mod jobs;
mod maintenance;
#[cfg(feature = "parse")]
pub mod parse;
mod payload;
mod process;
pub mod schedule;
pub mod schema;
#[cfg(feature = "testing")]
pub mod testing;
mod timeline;
pub mod worker;
pub mod workflow;

#[cfg(feature = "logs")]
pub use attempt::LogLayer;
pub use attempt::{Attempt, AttemptTransaction, CommitError};
pub use awa_driver::core::ops::{EnqueueOutcome, KeyConflict};
#[doc(inline)]
pub use awa_driver::core::{
    Instant, JobId, JobRow, JobState, Kind, QueueCounts, QueueName, RateName, Until, UserError,
};
pub use awa_driver::{Connector, Error, Prepared, tokio_postgres};
pub use awa_macros::JobArgs;
pub use client::{Client, ClientOptions, connect, migrate};
pub use enqueue::Enqueue;
pub use failure::Failure;
pub use handler::typed::{Handler, State};
pub use job::digest::key_digest;
pub use job::time::{IntoInstant, system_time};
pub use job::{Job, JobArgs};
pub use maintenance::Maintenance;
#[doc(inline)]
pub use worker::{RunningWorker, Worker};

#[doc(hidden)]
pub use self::jobs::VerbWording;
// The items of the topic modules are documented there, and can be imported from here too.
#[doc(hidden)]
pub use self::{
    admin::*, doctor::*, flow_control::*, schedule::*, schema::*, worker::*, workflow::*,
};

/// The README's example is a test.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;
