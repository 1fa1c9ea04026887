//! Runs jobs: the [`Worker`], its health and statistics, and the types for layers and observers.

pub(crate) mod blocking;
mod cancels;
mod chunks;
mod claims;
pub(crate) mod completions;
mod connections;
mod copies;
mod deadlines;
pub(crate) mod failed_tries;
mod handlers;
mod health;
pub(crate) mod heartbeat;
pub(crate) mod holdings;
mod listen;
pub(crate) mod measure;
pub(crate) mod places;
mod restarts;
pub(crate) mod run;
mod running;
#[cfg(feature = "cron")]
pub(crate) mod schedules;
mod stalls;
mod stats;
mod suspects;
mod times;
mod turns;
mod variables;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::rules::UNSUPPORTED_LIMIT;
use awa_driver::core::runtime::batcher::{BatcherConfig, BatcherSettings};
use awa_driver::core::runtime::heartbeat::HeartbeatTimes;
use awa_driver::core::runtime::scheduler::SchedulerConfig;
use awa_driver::core::{Field, QueueName, Span, UserError, in_range, limits};
#[doc(inline)]
pub use awa_driver::core::{WorkerId, attempt::OutcomeKind};
use awa_driver::{BoxFuture, Connector, Error};
pub use health::Health;
pub use running::{RunningWorker, ShutdownError};
pub use stats::WorkerStats;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

pub use crate::attempt::StopReason;
use crate::attempt::WorkerContext;
pub use crate::attempt::extend::ExtendError;
use crate::client::Client;
pub use crate::failure::{IntoFailure, Reason};
use crate::handler::Handlers;
pub use crate::handler::chunk::{ChunkHandler, ChunkOutcomes};
pub use crate::handler::layer::Next;
pub use crate::handler::observer::AttemptOutcome;
use crate::maintenance::Maintenance;
use crate::maintenance::candidacy::Candidate;
#[cfg(feature = "metrics")]
pub use crate::maintenance::measure::enable_leader_metrics;
pub use crate::maintenance::{MaintenanceService, MaintenanceStats};
use crate::worker::copies::Copies;
use crate::worker::deadlines::Deadlines;
pub use crate::worker::failed_tries::FailedTry;
use crate::workflow::wake_ups;

/// Number of notifications that are kept for the claimer; then the listener waits.
const WAKES_KEPT: usize = 16;

/// A builder for a worker: its queues, concurrency and handlers.
pub struct Worker {
    pub(crate) client: Client,
    pub(crate) queues: BTreeMap<QueueName, u32>,
    pub(crate) handlers: Handlers,
    claim_rows: u16,
    claims_ahead: bool,
    pub(crate) deadlines: Deadlines,
    pub(crate) unsupported_limit: Span,
    maintenance: Option<Maintenance>,
    direct: Option<Result<Connector, Error>>,
    heartbeats: HeartbeatTimes,
    /// Set if the concurrency is shared with the workers of other installations.
    places: Option<places::Member>,
    #[cfg(feature = "cron")]
    pub(crate) schedules: schedules::Schedules,
    /// First invalid setting; `start` returns it.
    flaw: Option<UserError>,
}

impl Worker {
    /// Creates a worker for the installation of `client`, with maintenance enabled.
    #[must_use]
    pub fn new(client: Client) -> Self {
        Self {
            heartbeats: client.heartbeats(),
            places: None,
            client,
            queues: BTreeMap::new(),
            handlers: Handlers::default(),
            claim_rows: limits::CLAIM_ROWS_DEFAULT,
            claims_ahead: true,
            deadlines: Deadlines::default(),
            unsupported_limit: UNSUPPORTED_LIMIT,
            maintenance: Some(Maintenance::default()),
            direct: None,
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

    pub(crate) fn sharing(mut self, places: Arc<places::SharedPlaces>, member: usize) -> Self {
        self.places = Some(places.join(member, &self.queues));
        self
    }

    /// The names of the schedules that this worker declares.
    #[cfg(not(feature = "cron"))]
    pub(crate) const fn schedule_names(&self) -> Vec<String> {
        Vec::new()
    }

    #[cfg(not(feature = "cron"))]
    pub(crate) const fn without_schedules(self, _names: &[String]) -> Self {
        self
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
    ///
    /// That would fail a job with only one attempt. So once the worker has claimed such a job, it releases the queue's
    /// prefetched jobs and stops prefetching from that queue.
    ///
    /// From a queue with [`Limits`](crate::Limits), it prefetches for up to 200 ms, but never under a rate or a job's last attempt.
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
    /// heartbeat ([`Worker::heartbeat_timeout`]); from the third time that this stops the same job, the attempt counts as failed.
    /// A handler that blocks its thread cannot be aborted and may overlap the next
    /// attempt; its result is rejected, and the worker logs a warning. See
    /// [`Attempt::stopping`](crate::Attempt::stopping).
    ///
    /// These environment variables control how attempt outcomes are batched:
    ///
    /// | variable | meaning | range | default |
    /// |---|---|---|---|
    /// | `AWA_COMPLETION_BATCH_SIZE` | maximum outcomes per batch | 1 to 4096 | 512 |
    /// | `AWA_COMPLETION_FLUSH_MS` | milliseconds to wait for more outcomes | 0 to 10000 | 1, or 10 for a success while prefetched jobs wait |
    /// | `AWA_COMPLETION_SHARDS` | concurrent flushes | 1 to 64 | 1, or 4 with concurrency of 512 or more |
    ///
    /// # Errors
    /// Fails if a queue is not declared or the server is unreachable. These are rejected before any
    /// query: no queue or no handler ([`UserError::Empty`] with [`Field::Queues`] or
    /// [`Field::Handlers`]); a duplicate queue, handler or fallback ([`UserError::Twice`]); an
    /// invalid kind; a deadline out of range ([`UserError::SpanOutOfRange`]); and an invalid
    /// environment variable ([`UserError::Variable`]).
    pub async fn start(mut self) -> Result<RunningWorker, Error> {
        self.check()?;
        self.check_chunk_sizes()?;
        self.deadlines.warn_of_capped_types();
        self.deadlines.warn_of_unhandled_kinds(&self.handlers);
        #[cfg(feature = "cron")]
        self.warn_of_schedule_mistakes();
        self.client = self.client.for_worker();
        let batching = variables::batching(|name| std::env::var_os(name))?;
        self.launch_boxed(batching).await
    }

    /// Without the box, every crate that starts a worker would compile its tasks again.
    fn launch_boxed(
        self,
        batching: BatcherSettings,
    ) -> BoxFuture<'static, Result<RunningWorker, Error>> {
        Box::pin(self.launch(batching))
    }

    async fn launch(mut self, batching: BatcherSettings) -> Result<RunningWorker, Error> {
        let stats = Arc::new(watch::channel(WorkerStats::default()).0);
        let (events, inbox) = mpsc::unbounded_channel();
        let (wake, wakes) = mpsc::channel(WAKES_KEPT);
        let (seed, copies) = (self.client.seed(), Copies::unchecked());
        let batching = BatcherConfig::from_settings(batching, self.concurrency(), seed);
        let scheduler = self.scheduler(seed);

        let dedicated = connections::reserve(&self.client, self.direct.take()).await?;
        let is_published = self.maintenance.unwrap_or_default().publish(&self.client).await;
        let (heartbeats, lease) = heartbeat::start(&self, &dedicated.driver).await?;
        let maintenance = self.reserve_maintenance().await;
        #[cfg(feature = "cron")]
        let (schedules, lease) = match self.declare_schedules(lease).await {
            Ok(declared) => declared,
            Err(error) => return Err(heartbeats.not_started(error).await),
        };
        let (cancels, states) = (heartbeats.cancels().clone(), self.handlers.states.clone());
        let tries = failed_tries::TryReporter::new(&self.handlers, heartbeats.times());
        let context = WorkerContext::new(self.client.clone(), cancels, states, tries);
        let (ends, flusher) =
            completions::start(&context, batching, lease.clone(), Arc::clone(&stats));
        let deadline = self.deadlines.of_claims();
        let runner = run::Runner {
            events,
            stats: Arc::clone(&stats),
            reporter: run::Reporter { times: heartbeats.times(), ..Default::default() },
            ..self.runner(Arc::clone(&context), ends, lease.holdings().clone())
        };
        let plan = claims::Plan {
            client: self.client.clone(),
            scheduler,
            copies: copies.clone(),
            deadline,
            runner: Arc::new(runner),
            queues: self.queues,
            places: self.places,
            lease,
            stats: Arc::clone(&stats),
        };
        let queues: Vec<_> = plan.queues.keys().cloned().collect();
        let claimer = match claims::start(plan, inbox, wakes, context.drain.subscribe()).await {
            Ok(claimer) => claimer,
            Err(error) => return Err(heartbeats.not_started(error).await),
        };
        // Only now, so that these tasks don't compete with the start for the client's last connection.
        let (client, mut helpers) = (self.client.clone(), JoinSet::new());
        let process = Arc::clone(client.process());
        process.spawn_in(&mut helpers, copies.clone().watch(client.clone()));
        process.spawn_in(&mut helpers, wake_ups::run(client.clone(), context.wake_ups.clone()));
        let heard = (context.cancels.clone(), Arc::clone(&context.wake_ups));
        let listening = listen::listen(client.clone(), queues.clone(), dedicated, wake, heard);
        process.spawn_in(&mut helpers, listening);
        #[cfg(feature = "cron")]
        process.spawn_in(&mut helpers, schedules.run(client.clone(), copies));
        Ok(RunningWorker {
            client,
            queues,
            drain: context.drain.clone(),
            stats,
            claimer,
            flusher,
            helpers,
            confirmed: heartbeats.confirmed(),
            heartbeats: Some(heartbeats),
            maintenance: maintenance.map(|(m, own)| m.start(self.client, is_published, own)),
        })
    }

    /// Moves the handlers and their settings into a runner, whose events and statistics have no reader yet.
    pub(crate) fn runner(
        &mut self,
        context: Arc<WorkerContext>,
        ends: completions::Ends,
        holdings: holdings::Holdings,
    ) -> run::Runner {
        run::Runner {
            context,
            handlers: std::mem::take(&mut self.handlers),
            ends,
            events: mpsc::unbounded_channel().0,
            deadlines: std::mem::take(&mut self.deadlines),
            unsupported_limit: self.unsupported_limit,
            queues: self.queues.keys().cloned().collect(),
            stats: Arc::default(),
            reporter: run::Reporter::default(),
            restarts: restarts::Restarts::default(),
            holdings,
            shares_places: self.places.is_some(),
        }
    }

    /// The maintenance settings, with a connected candidate for the leader election.
    async fn reserve_maintenance(&self) -> Option<(Maintenance, Candidate)> {
        Some((self.maintenance?, Candidate::reserve(&self.client).await))
    }

    fn concurrency(&self) -> u32 {
        self.queues.values().fold(0, |sum, n| sum.saturating_add(*n))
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
    pub(crate) fn check(&self) -> Result<(), UserError> {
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
        self.deadlines.check()?;
        self.check_chunk_delays()
    }
}
