//! Claims jobs, runs handlers and stores how they ended. `awa-core`'s scheduler and batcher decide;
//! this module owns tasks and timers.

mod blocking;
pub(crate) mod cancels;
mod claims;
mod completions;
mod copies;
mod deadlines;
#[cfg(feature = "testing")]
mod drain;
mod handlers;
mod health;
mod heartbeat;
mod holdings;
mod listen;
mod measure;
pub(crate) mod observer;
mod run;
#[cfg(feature = "cron")]
mod schedules;
mod suspects;
mod times;
mod turns;
mod variables;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ops::Finished;
use awa_driver::core::rules::UNSUPPORTED_LIMIT;
use awa_driver::core::runtime::batcher::BatcherConfig;
use awa_driver::core::runtime::scheduler::SchedulerConfig;
use awa_driver::core::runtime::shutdown::ShutdownLimits;
use awa_driver::core::{Ending, Field, QueueName, Span, UserError, in_range, limits};
pub use health::Health;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::attempt::ProgressStore;
use crate::client::Client;
use crate::handler::Handlers;
use crate::maintenance::{FINISH_WITHIN, Maintenance, MaintenanceService};
use crate::worker::copies::Copies;
use crate::worker::deadlines::Deadlines;
use crate::worker::heartbeat::Heartbeats;

/// Number of notifications that are kept for the claimer; then the listener waits.
const WAKES_KEPT: usize = 16;

/// Upper bound of a grace, so that adding it to an instant can't overflow.
const FOREVER: Duration = Duration::from_secs(100 * 366 * 86_400);

/// A builder for a worker: its queues, concurrency and handlers.
pub struct Worker {
    client: Client,
    queues: BTreeMap<QueueName, u32>,
    handlers: Handlers,
    claim_rows: u16,
    claims_ahead: bool,
    deadlines: Deadlines,
    unsupported_limit: Span,
    maintenance: Option<Maintenance>,
    #[cfg(feature = "cron")]
    schedules: schedules::Schedules,
    /// First invalid setting; `start` returns it.
    flaw: Option<UserError>,
}

/// A worker's counters since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerStats {
    /// Jobs claimed.
    pub claimed: u64,
    /// Successful attempts that have been stored.
    pub completed: u64,
    /// Failed attempts that have been stored.
    pub failed: u64,
    /// The subset of `failed` whose jobs will not be retried.
    pub failed_for_good: u64,
    /// Attempts snoozed by their handler, or deferred because this worker cannot run them.
    pub snoozed: u64,
    /// Cancelled attempts that have been stored.
    pub cancelled: u64,
    /// Jobs released by a shutdown, by their handler, or after waiting too long in prefetch.
    pub handed_back: u64,
    /// Outcomes rejected because the attempt had already ended, for example by a rescue.
    pub stale: u64,
    /// Outcomes that the server refused to store.
    pub rejected: u64,
}

impl WorkerStats {
    /// Counts an attempt that ended like this.
    pub(crate) fn count(&mut self, end: &Finished) {
        match &end.ending {
            _ if end.interrupted => self.handed_back += 1,
            Ending::Completed => self.completed += 1,
            Ending::Failed { .. } => {
                self.failed += 1;
                self.failed_for_good += 1;
            }
            Ending::Retry { .. } => self.failed += 1,
            Ending::Snooze { .. } => self.snoozed += 1,
            Ending::Cancelled { .. } => self.cancelled += 1,
        }
    }

    /// Claimed attempts without an end that is known to be stored.
    fn unstored(&self) -> u64 {
        let ended = self.completed + self.failed + self.snoozed + self.cancelled;
        let known = ended + self.handed_back + self.stale + self.rejected;
        self.claimed.saturating_sub(known)
    }
}

impl Worker {
    /// Creates a worker for the installation of `client`, with maintenance enabled.
    #[must_use]
    pub fn new(client: Client) -> Self {
        Self {
            client,
            queues: BTreeMap::new(),
            handlers: Handlers::default(),
            claim_rows: limits::CLAIM_ROWS_DEFAULT,
            claims_ahead: true,
            deadlines: Deadlines::default(),
            unsupported_limit: UNSUPPORTED_LIMIT,
            maintenance: Some(Maintenance::default()),
            #[cfg(feature = "cron")]
            schedules: schedules::Schedules::default(),
            flaw: None,
        }
    }

    /// Serves a declared queue, running up to `concurrency` (at least 1) of its jobs at a time.
    ///
    /// With concurrency above 1, short jobs are prefetched ([`Worker::claim_ahead`]) and started in
    /// claim order. A prefetched job is released if it has not started within a second or a tenth
    /// of the deadline.
    ///
    /// [`Worker::start`] requires at least one queue, and rejects invalid or duplicate names. To
    /// run only maintenance, use [`MaintenanceService`].
    #[must_use]
    pub fn queue(mut self, name: &str, concurrency: u32) -> Self {
        let added = self.add_queue(name, concurrency);
        self.noting(added)
    }

    fn add_queue(&mut self, name: &str, concurrency: u32) -> Result<(), UserError> {
        in_range(Field::Concurrency, concurrency.into(), 1, u32::MAX.into())?;
        let name = QueueName::existing(name)?;
        if self.queues.contains_key(&name) {
            let name = Some(name.as_str().to_owned());
            return Err(UserError::Twice { field: Field::Queue, name });
        }
        self.queues.insert(name, concurrency);
        Ok(())
    }

    fn noting(mut self, said: Result<(), UserError>) -> Self {
        self.flaw = self.flaw.or(said.err());
        self
    }

    /// Sets the maximum number of jobs per claim. Default: 512. [`Worker::start`] rejects values
    /// outside 1 to 4096.
    #[must_use]
    pub fn claim_batch_size(mut self, rows: i64) -> Self {
        let rows = in_range(Field::Limit, rows, 1, limits::CLAIM_ROWS_MAX.into());
        let set = rows.map(|rows| self.claim_rows = rows as u16);
        self.noting(set)
    }

    /// Sets whether to prefetch short jobs. Default: on, which makes them several times faster.
    ///
    /// The worker prefetches as many jobs as it expects to start within 10 ms (50 ms if claims are
    /// slow), up to 1,024 per queue. If it is killed, every claimed job may lose an attempt, started
    /// or not, and runs again within 45 s.
    #[must_use]
    pub fn claim_ahead(mut self, ahead: bool) -> Self {
        self.claims_ahead = ahead;
        self
    }

    /// Sets how long to keep deferring a job that has no handler or whose args do not deserialize,
    /// before it fails permanently. Default: one day. Zero fails such jobs immediately.
    #[must_use]
    pub fn unsupported_limit(mut self, limit: Duration) -> Self {
        self.unsupported_limit = limit.into();
        self
    }

    /// Sets the maintenance settings. With `None`, another process must run maintenance.
    #[must_use]
    pub fn maintenance(mut self, maintenance: Option<Maintenance>) -> Self {
        self.maintenance = maintenance;
        self
    }

    /// Starts the worker. Dropping the returned [`RunningWorker`] stops it immediately, like a
    /// crash, and other workers later rescue its jobs.
    ///
    /// Failed attempts are logged through `tracing` with the job, kind, queue, attempt and error.
    /// Retries log at `info`. Permanent failures, panics, missed deadlines and (once per kind) jobs
    /// that this worker cannot run log at `warn`.
    ///
    /// A dedicated thread sends a heartbeat every 5 s. After 30 s without one, the worker's
    /// attempts end and other workers retry the jobs; [`death`](crate::engine::death) explains
    /// which of those attempts count. To avoid running a job twice at
    /// once, the worker aborts its handlers and releases their jobs after 20 s without a confirmed
    /// heartbeat. A handler that blocks its thread cannot be aborted and may overlap the next
    /// attempt; its result is rejected, and the worker logs a warning. See
    /// [`Attempt::stopping`](crate::Attempt::stopping).
    ///
    /// These environment variables control how attempt outcomes are batched:
    ///
    /// | variable | meaning | range | default |
    /// |---|---|---|---|
    /// | `AWA_COMPLETION_BATCH_SIZE` | maximum outcomes per batch | 1 to 4096 | 512 |
    /// | `AWA_COMPLETION_FLUSH_MS` | milliseconds to wait for more outcomes | 0 to 10000 | 1 |
    /// | `AWA_COMPLETION_SHARDS` | concurrent flushes | 1 to 64 | 1, or 4 with concurrency of 512 or more |
    ///
    /// # Errors
    /// Fails if a queue is not declared or the server is unreachable. These are rejected before any
    /// query: no queue or no handler ([`UserError::Empty`] with [`Field::Queues`] or
    /// [`Field::Handlers`]); a duplicate queue, handler or fallback ([`UserError::Twice`]); an
    /// invalid kind; a deadline out of range ([`UserError::SpanOutOfRange`]); and an invalid
    /// environment variable ([`UserError::Variable`]).
    pub async fn start(self) -> Result<RunningWorker, Error> {
        self.check()?;
        let batching = variables::batching(|name| std::env::var_os(name))?;
        let workers_max = self.queues.values().fold(0_u32, |sum, n| sum.saturating_add(*n));
        let (drain, draining) = watch::channel(None);
        let stats = Arc::new(watch::channel(WorkerStats::default()).0);
        let (events, inbox) = mpsc::unbounded_channel();
        let (wake, wakes) = mpsc::channel(WAKES_KEPT);
        let seed = self.client.seed();
        let batching = BatcherConfig::from_settings(batching, workers_max, seed);
        let scheduler = self.scheduler(seed);

        let is_published = self.maintenance.unwrap_or_default().publish(&self.client).await;
        let (queues, kinds) = (self.queues.keys(), self.handlers.kinds());
        let (heartbeats, lease) = heartbeat::start(&self.client, queues, kinds).await?;
        #[cfg(feature = "cron")]
        let schedules = match self.schedules.declare(&self.client, lease.worker()).await {
            Ok(schedules) => schedules,
            Err(error) => return Err(heartbeats.not_started(error).await),
        };
        let progress = Arc::new(ProgressStore::new(self.client.clone(), lease.worker()));
        let of_ends = (Arc::clone(&stats), Arc::clone(&progress));
        let (ends, flusher) = completions::start(&self.client, batching, lease.clone(), of_ends);
        let copies = Copies::unchecked();
        let plan = claims::Plan {
            client: self.client.clone(),
            scheduler,
            copies: copies.clone(),
            deadline: self.deadlines.of_claims(),
            runner: Arc::new(run::Runner {
                client: self.client.clone(),
                progress,
                handlers: Arc::new(self.handlers),
                ends,
                events,
                deadlines: Arc::new(self.deadlines),
                unsupported_limit: self.unsupported_limit,
                queues: self.queues.keys().cloned().collect(),
                stats: Arc::clone(&stats),
                unsupported: Arc::default(),
                cancels: heartbeats.cancels().clone(),
                holdings: lease.holdings().clone(),
                times: heartbeats.times(),
            }),
            queues: self.queues,
            lease,
            stats: Arc::clone(&stats),
        };
        let queues: Vec<_> = plan.queues.keys().cloned().collect();
        let claimer = match claims::start(plan, inbox, wakes, draining).await {
            Ok(claimer) => claimer,
            Err(error) => return Err(heartbeats.not_started(error).await),
        };
        // Only now, so that these tasks don't compete with the start for the client's last connection.
        let (client, mut helpers) = (self.client.clone(), JoinSet::new());
        helpers.spawn(copies.clone().watch(client.clone()));
        helpers.spawn(listen::listen(client.clone(), wake, heartbeats.cancels().clone()));
        #[cfg(feature = "cron")]
        helpers.spawn(schedules.run(client.clone(), copies));
        Ok(RunningWorker {
            client,
            queues,
            drain,
            stats,
            claimer,
            flusher,
            helpers,
            confirmed: heartbeats.confirmed(),
            heartbeats: Some(heartbeats),
            maintenance: self.maintenance.map(|m| m.start(self.client, is_published)),
        })
    }

    fn scheduler(&self, seed: u64) -> SchedulerConfig {
        let mut scheduler = SchedulerConfig::new(self.deadlines.usual.map(Into::into), seed);
        scheduler.claim_rows = self.claim_rows;
        if !self.claims_ahead {
            scheduler.ahead_max = 0;
        }
        scheduler
    }

    /// Refuses invalid settings, and those with which the worker would do nothing.
    fn check(&self) -> Result<(), UserError> {
        if let Some(flaw) = &self.flaw {
            return Err(flaw.clone());
        }
        if self.queues.is_empty() {
            return Err(UserError::Empty { field: Field::Queues });
        }
        if self.handlers.is_empty() {
            return Err(UserError::Empty { field: Field::Handlers });
        }
        self.handlers.check()?;
        self.deadlines.check()
    }
}

/// A running worker. Dropping it stops the worker immediately; use [`RunningWorker::shutdown`] to
/// stop gracefully.
#[must_use = "the worker stops when this is dropped"]
pub struct RunningWorker {
    client: Client,
    queues: Vec<QueueName>,
    drain: watch::Sender<Option<tokio::time::Instant>>,
    stats: Arc<watch::Sender<WorkerStats>>,
    claimer: JoinHandle<()>,
    flusher: JoinHandle<()>,
    /// The tasks that listen for notifications and look for due schedules. They stop when this is dropped.
    helpers: JoinSet<()>,
    /// When the server confirmed the last heartbeat.
    confirmed: watch::Receiver<tokio::time::Instant>,
    heartbeats: Option<Heartbeats>,
    maintenance: Option<MaintenanceService>,
}

impl RunningWorker {
    /// Returns the current counters.
    #[must_use]
    pub fn stats(&self) -> WorkerStats {
        *self.stats.borrow()
    }

    /// Subscribes to changes in the counters.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<WorkerStats> {
        self.stats.subscribe()
    }

    /// Returns the worker's maintenance service, if it is enabled.
    #[must_use]
    pub fn maintenance(&self) -> Option<&MaintenanceService> {
        self.maintenance.as_ref()
    }

    /// Shuts down gracefully within `grace`. Choose less than your supervisor's kill timeout: for
    /// example 8 s for Docker's 10 s, or 25 s for Kubernetes' 30 s.
    ///
    /// The worker stops claiming and releases jobs that have not started. Handlers may run for
    /// three quarters of `grace`, or until 5 s before it ends if that is later; they are then
    /// aborted and their jobs released. The remaining time is for storing outcomes, notifying other
    /// workers and finishing maintenance. If `grace` is under 8 s, handlers get less time but
    /// shutdown can still take 8 s. A `grace` of 100 years or more means no limit.
    ///
    /// A released job is available to other workers immediately. The attempt is not counted and
    /// records no error, so deploys do not use up attempts (`run_lease` still counts every claim).
    /// If a worker dies instead, its attempts may count as failed; its jobs run again within 45 s.
    ///
    /// # Errors
    /// Fails if a worker task panicked, or if outcomes could not be stored; those jobs are retried
    /// within a minute.
    pub async fn shutdown(mut self, grace: Duration) -> Result<WorkerStats, ShutdownError> {
        let limits = ShutdownLimits::new(grace.min(FOREVER).into());
        let begun = tokio::time::Instant::now();
        let end_by = begun + limits.whole.into();
        // Sending fails only if the claimer has ended already.
        let _ = self.drain.send(Some(begun + limits.handlers.into()));
        let maintenance = self.maintenance.take();
        let maintained = async {
            if let Some(maintenance) = maintenance {
                maintenance.end_by(end_by.min(begun + FINISH_WITHIN)).await;
            }
        };
        let (ended, ()) = tokio::join!(self.ended(end_by), maintained);
        self.helpers.abort_all();
        if let Some(heartbeats) = self.heartbeats.take() {
            let stats = *self.stats.borrow();
            let has_open = ended.is_err() || stats.unstored() + stats.rejected > 0;
            heartbeats.end(!has_open, end_by).await;
        }
        ended.map(|()| *self.stats.borrow())
    }

    /// Waits for the claimer with its handlers, and for the flusher; then notifies other workers of
    /// jobs that were handed back.
    async fn ended(&mut self, end_by: tokio::time::Instant) -> Result<(), ShutdownError> {
        let both = async {
            let claimer = (&mut self.claimer).await;
            // The claimer and its handlers held the last senders of finished attempts, so the
            // flusher ends now.
            claimer.and((&mut self.flusher).await)
        };
        match tokio::time::timeout_at(end_by, both).await {
            Ok(ended) => ended.map_err(|error| ShutdownError(Cause::Panicked(error)))?,
            // Tasks still under way are dropped with the worker.
            Err(_) => {
                let unstored = self.stats.borrow().unstored();
                return Err(ShutdownError(Cause::GivenUp { unstored }));
            }
        }
        if self.stats.borrow().handed_back > 0
            && tokio::time::timeout_at(end_by, self.wake_others()).await.is_err()
        {
            tracing::warn!(
                "jobs were handed back, but notifying other workers took too long: they find the jobs by polling"
            );
        }
        Ok(())
    }

    /// Notifies other workers. A lost notification costs them a poll interval.
    async fn wake_others(&self) {
        for queue in &self.queues {
            if let Err(error) = self.client.notify_workers(queue.as_str()).await {
                tracing::warn!(error = %format_args!("{error:#}"), %queue, "jobs were handed back, but other workers could not be notified: they find the jobs by polling");
            }
        }
    }
}

impl Drop for RunningWorker {
    fn drop(&mut self) {
        self.claimer.abort();
        self.flusher.abort();
    }
}

/// The error from [`RunningWorker::shutdown`].
#[derive(Debug)]
pub struct ShutdownError(Cause);

#[derive(Debug)]
enum Cause {
    Panicked(tokio::task::JoinError),
    GivenUp { unstored: u64 },
}

impl ShutdownError {
    /// The number of attempts whose outcomes were not stored in time; their jobs are retried within
    /// a minute. `None` if the error is a panic.
    #[must_use]
    pub fn unstored(&self) -> Option<u64> {
        match &self.0 {
            Cause::Panicked(_) => None,
            Cause::GivenUp { unstored } => Some(*unstored),
        }
    }
}

impl std::fmt::Display for ShutdownError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.0 {
            // `{:#}` includes the cause.
            Cause::Panicked(error) if f.alternate() => {
                write!(f, "a task of the worker ended early: {error}")
            }
            Cause::Panicked(_) => f.write_str("a task of the worker ended early"),
            Cause::GivenUp { unstored } => write!(
                f,
                "the results of {unstored} attempt(s) could not be stored in time: their jobs are tried \
                 again within a minute"
            ),
        }
    }
}

impl std::error::Error for ShutdownError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.0 {
            Cause::Panicked(error) => Some(error),
            Cause::GivenUp { .. } => None,
        }
    }
}
