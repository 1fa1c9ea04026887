//! The state of an attempt, and what it shares with the other attempts of its worker.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex, PoisonError};

use awa_driver::core::attempt::OwnEnd;
use awa_driver::core::{Instant, JobId, QueueName, WorkerId};
use tokio::sync::watch;

use super::cancels::Cancels;
use super::log::Log;
use super::progress_store::{Progress, ProgressStore};
use super::stop::{Deadline, StopSignal, Stopping};
use crate::client::Client;
use crate::handler::states::States;
use crate::job::held::HeldJob;
use crate::worker::failed_tries::TryReporter;
use crate::workflow::journal::Journal;
use crate::workflow::wake_ups::WakeUps;
use crate::workflow::writes::StepWrites;

/// The parts of a worker that its attempts use.
#[derive(Debug)]
pub(crate) struct WorkerContext {
    pub(crate) client: Client,
    pub(crate) cancels: Cancels,
    pub(crate) progress: Arc<ProgressStore>,
    pub(crate) wake_ups: Arc<WakeUps>,
    pub(crate) step_writes: Arc<StepWrites>,
    pub(crate) tries: TryReporter,
    /// Holds the end of the handlers' grace period, once a shutdown has begun.
    pub(crate) drain: watch::Sender<Option<tokio::time::Instant>>,
    states: States,
}

impl WorkerContext {
    pub(crate) fn new(
        client: Client,
        cancels: Cancels,
        states: States,
        tries: TryReporter,
    ) -> Arc<Self> {
        let progress = Arc::new(ProgressStore::new(client.clone(), cancels.worker()));
        Arc::new(Self {
            client,
            cancels,
            progress,
            wake_ups: Arc::default(),
            step_writes: Arc::default(),
            tries,
            drain: watch::Sender::default(),
            states,
        })
    }

    pub(crate) fn id(&self) -> WorkerId {
        self.cancels.worker()
    }
}

/// One attempt to run a job, as seen by its handler.
#[derive(Clone, Debug)]
pub struct Attempt {
    claimed: Arc<HeldJob>,
    shared: Arc<Shared>,
}

// An attempt shares only `Sync` state, and the library recovers its own mutexes from poisoning.
impl UnwindSafe for Attempt {}
impl RefUnwindSafe for Attempt {}

/// State that all clones of an attempt share.
#[derive(Debug)]
pub(crate) struct Shared {
    worker: Arc<WorkerContext>,
    /// The names of the worker's queues, and the index of the job's.
    queue: (Arc<[QueueName]>, usize),
    own_end: Mutex<OwnEnd>,
    journal: Journal,
    pub(super) progress: Progress,
    pub(super) log: Log,
    pub(super) stopping: Stopping,
    pub(crate) deadline: Deadline,
}

impl Shared {
    pub(crate) fn own_end(&self) -> OwnEnd {
        *self.own_end.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note(&self, end: OwnEnd) {
        *self.own_end.lock().unwrap_or_else(PoisonError::into_inner) = end;
    }
}

impl Attempt {
    pub(crate) fn new(
        claimed: Arc<HeldJob>,
        worker: Arc<WorkerContext>,
        queue: (Arc<[QueueName]>, usize),
        deadline: Deadline,
        signal: Option<StopSignal>,
    ) -> Self {
        let (own_end, journal, progress, log) = Default::default();
        let stopping = Stopping { signal, ..Stopping::default() };
        Self {
            claimed,
            shared: Arc::new(Shared {
                worker,
                queue,
                own_end,
                journal,
                progress,
                log,
                stopping,
                deadline,
            }),
        }
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    pub(crate) fn worker(&self) -> &WorkerContext {
        &self.shared.worker
    }

    pub(crate) fn journal(&self) -> &Journal {
        &self.shared.journal
    }

    /// See [`Process::aside`](crate::process::Process::aside).
    pub(crate) async fn aside<T: Send + 'static, Fut>(&self, work: impl FnOnce(Self) -> Fut) -> T
    where
        Fut: Future<Output = T> + Send + 'static,
    {
        self.client().process().aside(Box::pin(work(self.clone()))).await
    }

    /// Whether the job's attempts start over, because of a new step or a new checkpoint.
    fn has_advanced(&self) -> bool {
        self.journal().has_advanced(self.claimed()) || self.has_new_checkpoint()
    }

    /// How many failed attempts the backoff counts, if this attempt fails.
    pub(crate) fn failed_attempts(&self) -> u32 {
        if self.has_advanced() { 1 } else { self.number().unsigned_abs().into() }
    }

    pub(crate) fn claimed(&self) -> &Arc<HeldJob> {
        &self.claimed
    }

    /// The client of the installation that the job belongs to.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.worker().client
    }

    /// The job id.
    #[must_use]
    pub fn job(&self) -> JobId {
        self.claimed.receipt.job
    }

    /// The attempt number, starting at 1.
    #[must_use]
    pub fn number(&self) -> i16 {
        self.claimed.attempt.0
    }

    /// The job's maximum number of attempts.
    #[must_use]
    pub fn max_attempts(&self) -> i16 {
        self.claimed.max_attempts
    }

    /// The job kind, which is useful in a handler for several kinds.
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.claimed.kind
    }

    pub(crate) fn queue_index(&self) -> usize {
        self.shared.queue.1
    }

    /// The job's queue.
    #[must_use]
    pub fn queue(&self) -> &str {
        let (names, index) = &self.shared.queue;
        names[*index].as_str()
    }

    /// The args as JSON text.
    #[must_use]
    pub fn args(&self) -> &str {
        &self.claimed.args
    }

    /// The job's metadata, tags and earlier errors as JSON text, if it has any.
    #[must_use]
    pub fn payload(&self) -> Option<&str> {
        self.claimed.payload.as_deref()
    }

    /// The `traceparent` that the job was enqueued with
    /// ([`Job::trace_parent`](crate::Job::trace_parent)), or else the one in its metadata.
    #[must_use]
    pub fn trace_parent(&self) -> Option<String> {
        self.claimed.payload().trace_parent()
    }

    /// The schedule occurrence that this job is for, if a schedule enqueued it.
    #[must_use]
    pub fn due_at(&self) -> Option<Instant> {
        self.claimed.payload().due_at()
    }

    /// The schedule's occurrence before [`Attempt::due_at`], whether or not that had a job. The two bound the
    /// period that a periodic job covers, which for a daily schedule is 23 or 25 hours when the clocks change.
    ///
    /// `None` if no schedule enqueued the job, or if a worker of v063 or a client without the `cron` feature did.
    #[must_use]
    pub fn previous_due_at(&self) -> Option<Instant> {
        self.claimed.payload().previous_due_at()
    }

    /// The value of type `S` registered with [`Worker::state`](crate::Worker::state), if any.
    #[must_use]
    pub fn state<S: 'static>(&self) -> Option<&S> {
        self.worker().states.get()
    }

    /// The attempt's deadline, if it has one. [`Attempt::extend`] moves it.
    #[must_use]
    pub fn deadline(&self) -> Option<tokio::time::Instant> {
        self.shared.deadline.get()
    }

    /// When the job was first enqueued, by the database's clock.
    #[must_use]
    pub fn enqueued_at(&self) -> Instant {
        self.claimed.created_at
    }

    /// When the job [expires](crate::Job::expires_in), by the database's clock. That does not stop a running attempt.
    #[must_use]
    pub fn expires_at(&self) -> Option<Instant> {
        self.claimed.payload().expires_at(self.claimed.created_at)
    }

    /// When this attempt was claimed, by the database's clock.
    #[must_use]
    pub fn claimed_at(&self) -> Instant {
        self.claimed.claimed_at
    }
}
