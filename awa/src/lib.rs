//! A job queue that lives inside the PostgreSQL that a service already runs.
//!
//! A [`Client`] enqueues jobs, and a [`Worker`] runs a handler for each. Jobs are rows of your own
//! database, so they can be enqueued in the transaction that changes your data, and there is no
//! other server to run.
//!
//! # Enqueue
//!
//! A job has a kind, args that are stored as JSON, and a queue. A type that derives [`JobArgs`] knows them. [`Client::enqueue`]
//! stores the job. In a transaction of your own, hand it over first ([`Enqueue::tx`]): the job exists if it commits.
//!
//! ```no_run
//! #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
//! #[job(kind = "welcome", queue = "mail", max_attempts = 5)]
//! struct Welcome {
//!     to: String,
//! }
//!
//! # async fn enqueue(url: &str) -> Result<(), Box<dyn std::error::Error>> {
//! let client = awa::Client::connect(url, "awa").await?; // as psql connects; the schema `awa`
//! client.enqueue(Welcome { to: "ada@example.org".into() }).await?;
//!
//! let mut postgres = awa::connect(url).await?;
//! let transaction = postgres.transaction().await?;
//! transaction.execute("update accounts set is_welcome = true", &[]).await?;
//! client.enqueue(Welcome { to: "bob@example.org".into() }).tx(&transaction).await?;
//! transaction.commit().await?;
//! # Ok(())
//! # }
//! ```
//!
//! A [`Job`] has a kind that is given when the program runs, or settings of its own, such as a time: `Job::from(welcome).run_in(delay)`. The
//! package `awa-sqlx` does the same in transactions of `sqlx`.
//!
//! # Unique keys
//!
//! A key stands for one job of a kind, whatever the queue. While a job holds it, no other one is enqueued with it:
//!
//! ```no_run
//! # async fn unique(client: awa::Client) -> Result<(), Box<dyn std::error::Error>> {
//! let job = awa::Job::new("send_invoice", &17).key("order-17");
//! match client.enqueue_keyed([job]).await?[0] {
//!     awa::EnqueueOutcome::New(job) => println!("enqueued job {job}"),
//!     awa::EnqueueOutcome::Exists(job) | awa::EnqueueOutcome::Repeated(job) => {
//!         println!("job {job} will send it");
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`Job::unique`] says for how long. This becomes of the key:
//!
//! | the job | [`Until::Started`] | [`Until::InTurn`] | [`Until::Replaced`] | [`Until::Done`] | [`Until::For`], [`Until::Forever`] |
//! |---|---|---|---|---|---|
//! | waits for its time or its turn | held | held | free | held | held |
//! | is claimed | free | held until it runs | free | held | held |
//! | runs | free | free | free | held | held |
//! | failed, and is to be tried again; was put off or handed back | held again | held again | free | held | held |
//! | completed, failed for good, was cancelled or deleted | free | free | free | free | held |
//! | failed, and an operator retries it | held again | held again | free | held again | held |
//! | leaves history after its retention | free | free | free | free | held |
//! | moves to another queue, priority or slot, or is dumped and restored | as before | as before | as before | as before | as before |
//!
//! If another job gets the key while it is free, that job keeps it. The first one still runs when it is tried again or handed back: at the
//! same time with `Started`, and one after the other with `InTurn`. An operator's retry leaves it as it is until the other one has
//! ended, and reports it in [`RetryFailedOutcome::conflicts`]. (Not if the first one held the key for a period, or for ever.)
//!
//! In SQL, `awa.enqueue_keyed` and `awa.enqueue_job` take the argument `until`: `started`, `in_turn`, `replaced`, `done`, `forever`, or
//! `period` with its length as another argument. The keys are the same.
//!
//! [`Client::cancel_by_key`] cancels the job of a key. [`Client::free_key`] frees one that is held for a period or for ever.
//!
//! ## One at a time, and only the newest
//!
//! With [`Until::InTurn`] one job of a key runs and one waits: it is enqueued if something has changed since the first one began. With
//! [`Until::Replaced`] the newest job replaces the one that waits, so that a hundred changes within a minute are handled once:
//!
//! ```no_run
//! # async fn index(client: awa::Client) -> Result<(), Box<dyn std::error::Error>> {
//! let job = awa::Job::new("index_product", &17).run_in(std::time::Duration::from_secs(60));
//! client.enqueue(job.key("product-17").unique(awa::Until::Replaced)).await?;
//! # Ok(())
//! # }
//! ```
//!
//! | | jobs with `InTurn` or `Replaced` |
//! |---|---|
//! | a worker claims one while another one of the key runs | it is put off for a second, then for two, up to 30 s; no attempt is counted |
//! | the one that runs fails, is handed back, or loses its worker | the next one may run before it is tried again |
//! | one that was replaced is claimed | it ends as cancelled, with the job that replaced it; until then it is listed and counted as waiting |
//! | an operator retries one that was cancelled so | it runs, in turn with the others |
//! | new ones come faster than they can run | each replaces the one before: nothing bounds how long the key waits |
//! | a handler commits its job's success itself, and goes on | the next one may begin at the COMMIT |
//! | a worker of an earlier release claims one | it runs at once: update all workers first |
//! | another job of the key has another `Until` | that one doesn't wait: give all jobs of a key the same |
//!
//! # Handle
//!
//! A handler is an async function of a job type. Before it, it may take the [`Attempt`] and the [`State`] that your service gives to all
//! handlers. If it fails, the job is tried again, later each time, while attempts are left, unless it returns another [`Failure`]. A job
//! may run more than once, for example after its worker died, so its work must be safe to repeat.
//!
//! ```no_run
//! use awa::{Failure, State};
//!
//! # #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)] #[job(kind = "welcome", queue = "mail")] struct Welcome { to: String }
//! # #[derive(Clone)] struct App; impl App { async fn mail(&self, to: &str) -> std::io::Result<()> { Ok(()) } }
//! async fn send(State(app): State<App>, job: Welcome) -> Result<(), Failure> {
//!     if !job.to.contains('@') {
//!         return Err(Failure::permanent("no address"));
//!     }
//!     app.mail(&job.to).await?;
//!     Ok(())
//! }
//!
//! # async fn start(client: awa::Client) -> Result<(), awa::Error> {
//! let worker = awa::Worker::new(client)
//!     .queue("mail", 64) // up to 64 jobs at a time
//!     .state(App)
//!     .handler(send)
//!     .start()
//!     .await?;
//! # Ok(())
//! # }
//! ```
//!
//! The [`Attempt`] can do more: [`Attempt::begin`] gives a transaction that stores the handler's own rows and follow-up jobs
//! together with the job's success, and [`Attempt::progress`] keeps a value for the next attempt. Handlers are stopped after
//! [`Worker::deadline`], or after a limit of their kind or job.
//!
//! ```no_run
//! # fn register(worker: awa::Worker, url: &'static str) -> awa::Worker {
//! worker
//!     .kind_deadline("import", Some(std::time::Duration::from_secs(3600)))
//!     .handler_of("import", move |attempt, file: String| async move {
//!         let first: usize = attempt.checkpoint()?.unwrap_or(0);
//!         let mut postgres = awa::connect(url).await?;
//!         let lines = std::fs::read_to_string(&file)?;
//!         for (number, line) in lines.lines().enumerate().skip(first) {
//!             postgres.execute("insert into lines values ($1) on conflict do nothing", &[&line]).await?;
//!             attempt.progress(&(number + 1))?;
//!         }
//!         let mut transaction = attempt.begin(&mut postgres).await?;
//!         transaction.execute("update files set is_imported = true where name = $1", &[&file]).await?;
//!         transaction.enqueue(awa::Job::new("check", &file)).await?;
//!         transaction.commit().await?;
//!         Ok(())
//!     })
//! # }
//! ```
//!
//! # Schedules
//!
//! With the feature `cron`, a worker enqueues jobs at fixed times in a time zone. Each due time gets one job, however many workers declare the
//! schedule: it is stored in the database, and goes on through deploys.
//!
//! ```no_run
//! # #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)] #[job(kind = "report", queue = "reports")] struct Report { of: String }
//! # #[cfg(feature = "cron")]
//! # fn schedules(worker: awa::Worker) -> awa::Worker {
//! worker
//!     .cron("nightly", "30 2 * * *", "Europe/London", Report { of: "sales".into() })
//!     .cron("hourly", "0 * * * *", "UTC", Report { of: "stock".into() })
//!     .catch_up("hourly", 24) // jobs for up to a day of missed times; otherwise one
//!     .handler(|attempt: awa::Attempt, report: Report| async move {
//!         println!("{} until {:?}", report.of, attempt.due_at());
//!         Ok::<_, awa::Failure>(())
//!     })
//! # }
//! ```
//!
//! | the due time | |
//! |---|---|
//! | was missed, because no worker with schedules ran | the newest one gets a job, or as many as `Worker::catch_up` says |
//! | doesn't exist, because clocks go forward | it is due once, right after the gap |
//! | exists twice, because clocks go back | it is due once, at the first |
//! | lies in such an hour, and the hours begin with `*`, as in `*/10 * * * *` | it is due by the time that passes: in both hours, and never in the gap |
//! | comes while the schedule is paused | no job, not even later |
//!
//! The worker that started last decides what a schedule is. [`Client::schedules`] lists all, also those that no program declares any more: these
//! go on until [`Client::remove_schedule`].
//!
//! # Deploy
//!
//! [`migrate`] creates the schema or brings it up to date; each process can call it when it starts.
//! Queues are declared once. [`RunningWorker::shutdown`] ends a worker before its supervisor kills
//! it, and hands back unfinished jobs without counting the attempt.
//!
//! ```no_run
//! # async fn deploy(url: &str, worker: awa::RunningWorker) -> Result<(), Box<dyn std::error::Error>> {
//! awa::migrate(url, "awa").await?;
//! awa::Client::connect(url, "awa").await?.declare_queue("mail", 1).await?;
//! // At SIGTERM: Kubernetes kills after 30 s.
//! worker.shutdown(std::time::Duration::from_secs(25)).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Any number of workers can run. One of them does the [`Maintenance`]. [`grants_script`] gives a role
//! only the rights that it needs.
//!
//! # Watch
//!
//! Counts are exact and cheap, however many jobs there are. [`RunningWorker::stats`] counts what one
//! worker did. Everything else is logged through `tracing`.
//!
//! ```no_run
//! # async fn watch(client: awa::Client) -> Result<(), Box<dyn std::error::Error>> {
//! let counts = client.counts("mail").await?;
//! println!("{} wait, {} run, {} failed", counts.available, counts.running, counts.failed);
//!
//! let newest_failed = awa::ListFilter {
//!     jobs: awa::JobFilter::of_queue(awa::QueueName::new("mail")?),
//!     ..awa::ListFilter::newest(awa::JobState::Failed, 20)
//! };
//! for job in client.list(newest_failed).await? {
//!     let job = job?;
//!     println!("job {} of kind {} failed", job.job, job.kind);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! [`Client::queues`] lists all queues, with how long the oldest job of each has been due, and how long jobs of the last five minutes ran and
//! waited. [`RunningWorker::health`] answers the probes of
//! Kubernetes: it must restart a worker that will never run a job again, and not one whose database is away.
//!
//! [`Client::diagnose`] says what is wrong with the queues, the installation and its server, since when, and names the command that mends it; so does
//! `awa doctor`.
//!
//! Each handler runs in a span `attempt` of `tracing`, with the fields `job`, `kind`, `queue` and `attempt`. [`Client::with_trace_parents`] has jobs
//! belong to the trace that enqueued them. With the feature `metrics`, workers report through the facade of that name:
//!
//! | metric | type | labels | meaning |
//! |---|---|---|---|
//! | `awa_attempts_total` | counter | `queue`, `kind`, `outcome` | attempts that ended: `completed`, `retried`, `failed`, `snoozed`, `cancelled` or `handed_back` |
//! | `awa_run_seconds` | histogram | `queue`, `kind`, `outcome` | how long handlers took |
//! | `awa_wait_seconds` | histogram | `queue`, `kind` | how long after they were due jobs were claimed |
//! | `awa_jobs` | gauge | `queue`, `state` | jobs by state, as [`QueueCounts`] has them: `available` ones wait, `pruned_failed` ones were dropped after their retention |
//! | `awa_oldest_waiting_seconds` | gauge | `queue` | how long the oldest waiting job has been due; 0 if none waits |
//! | `awa_workers` | gauge | `queue` | worker processes that work the queue |
//! | `awa_paused` | gauge | `queue` | 1 while the queue is paused |
//! | `awa_ring_slots` | gauge | `ring`, `state` | slots of each ring: `open`, `sealed`, `blocked` (could not be emptied) or `pruned` (empty). The ring is full when no slot is `pruned` |
//! | `awa_ring_bytes` | gauge | `ring` | size of all slots |
//! | `awa_rescued_total` | counter | | attempts that were ended because their worker died, or for their deadline |
//! | `awa_pruned_slots_total` | counter | | slots that were emptied |
//!
//! The kind is `*` for jobs without a handler of their kind. Gauges are reported every 15 s, for all queues, by the one process that does the
//! maintenance; the others report 0, so add them up over all processes. `deploy/grafana/awa.json` in the repository is a
//! dashboard for Grafana, to be imported there. It needs histograms with buckets: of the crate `metrics-exporter-prometheus`, call `set_buckets`.
//!
//! # Cancel, pause and repair
//!
//! A job that failed for good is kept with its args for at least [`Maintenance::failed_retention`],
//! 72 hours by default. Until then it can be retried or discarded, alone or with all others that match a [`JobFilter`]. Queues with many failures
//! should keep dead letters ([`Client::keep_dead_letters`]): their failed jobs are kept apart, for 14 days by default.
//!
//! ```no_run
//! # async fn repair(client: awa::Client, job: awa::JobId, in_an_hour: std::time::SystemTime) -> Result<(), awa::Error> {
//! let done = client.retry_failed_by_queue("mail").await?;
//! println!("{} jobs run again", done.retried.len());
//! let timed_out = awa::JobFilter { error: Some("timed out".to_owned()), ..Default::default() };
//! client.retry_failed(awa::TerminalFilter::Failed(timed_out)).limit(1_000).await?; // of all queues
//! client.retry_with(job, &serde_json::json!({"to": "ada@example.org"})).await?; // with corrected args
//! client.discard_failed(awa::TerminalFilter::Jobs(vec![job])).await?;
//! // Also cancels a job that runs: its handler has 10 s to end.
//! let done = client.cancel(&[job], std::time::Duration::from_secs(10)).await?;
//! println!("{:?}", done[&job]);
//!
//! client.pause(Some("mail"), "ada", "the mail server is down", None).await?; // running jobs go on
//! client.move_jobs("mail", Some("slow-mail"), None).await?; // all that wait
//! client.resume(Some("mail")).await?;
//! client.reschedule(job, Some(in_an_hour)).await?; // or `None`: runs a scheduled job now
//! # Ok(())
//! # }
//! ```
//!
//! `cancel`, `retry`, `pause` and `resume` can be handed a transaction of your own before they are awaited, as an enqueue can:
//! `client.retry(job).tx(&transaction).await?`.
//!
//! The command `awa` does all of this, too. Types that only tools and tests need are in [`engine`].
//!
//! # Later releases
//!
//! Errors such as [`UserError`] and counters such as [`WorkerStats`] are `#[non_exhaustive]`: they
//! can grow in any release. Outcomes such as [`CancelOutcome`], and [`JobState`], are not: match
//! them by name, and the compiler tells you of a new one.

mod attempt;
mod catch_panic;
mod client;
mod clock;
mod compat;
#[cfg(feature = "cron")]
mod cron;
mod doctor;
pub mod engine;
mod failure;
mod handler;
mod job;
mod maintenance;
#[cfg(feature = "testing")]
pub mod testing;
mod worker;

pub use attempt::{AttemptTransaction, CommitError};
pub use awa_driver::core::ops::{
    CancelOutcome, DeleteOutcome, DiscardOutcome, EnqueueOutcome, KeyConflict, MoveOutcome,
    PauseOutcome, RescheduleOutcome, RetryFailedOutcome,
};
pub use awa_driver::core::{
    Histogram, Instant, JobFilter, JobId, JobRow, JobState, JobTimes, Kind, ListFilter, Pause,
    QueueCounts, QueueName, RequestId, RoleName, Schedule, SchemaName, TerminalFilter,
    UnreadableJob, Until, UserError, WorkerId,
};
pub use awa_driver::{
    Access, Connector, Damage, Error, Migrated, Mismatch, Prepared, grants_script,
    migration_script, tokio_postgres,
};
pub use awa_macros::JobArgs;
pub use client::{
    Bulk, Client, ClientOptions, Enqueue, OnJobs, OnQueue, QueueStatus, Search, WorkerStatus,
    connect, drop_installation, migrate, migrate_on,
};
pub use compat::*;
pub use doctor::{DiagnoseOptions, Finding, Problem, Severity, UnsupportedKind, diagnose};
pub use failure::{Failure, IntoFailure, Reason};
pub use handler::Attempt;
pub use handler::layer::Next;
pub use handler::typed::{Handler, State};
pub use job::digest::key_digest;
pub use job::time::system_time;
pub use job::{Job, JobArgs};
pub use maintenance::{Maintenance, MaintenanceService, MaintenanceStats};
pub use worker::{Health, RunningWorker, ShutdownError, Worker, WorkerStats};

/// The README's example is a test.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;
