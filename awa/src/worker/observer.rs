//! Reports the outcome of every attempt to the service's observers.

use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::ops::{AWAITS_PRODUCERS, Finished, OUT_OF_TURN};
use awa_driver::core::{Ending, JobState};

use super::Worker;
use crate::catch_panic::attempted;
use crate::failure::{Again, By, Failure};
use crate::handler::Attempt;

/// Why an attempt ended. [`AttemptOutcome::state`] says what becomes of its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OutcomeKind {
    /// The handler succeeded, or committed its transaction.
    Completed,
    /// The handler returned a retryable error, or left its transaction uncommitted.
    Failed,
    /// The handler returned [`Failure::permanent`], or the job is too large or too deeply nested to
    /// read.
    FailedPermanently,
    /// The handler or a layer panicked.
    Panicked,
    /// The handler was stopped at its deadline.
    DeadlineExceeded,
    /// The job was snoozed.
    Snoozed,
    /// This worker cannot run the job ([`Failure::unsupported`]).
    Unsupported,
    /// The handler was not called, because the job must wait for its unique key.
    OutOfTurn,
    /// The job was cancelled, or replaced by a newer job with its unique key.
    Cancelled,
    /// The handler was stopped by a shutdown or a lost lease.
    Interrupted,
    /// The job was released before its handler was called, or by
    /// [`Client::hand_back`](crate::Client::hand_back).
    Released,
}

/// How an attempt ended, as passed to [`Worker::observe`].
#[derive(Clone, Debug)]
pub struct AttemptOutcome {
    attempt: Attempt,
    queue: String,
    kind: OutcomeKind,
    state: JobState,
    error: Option<String>,
    delay: Option<Duration>,
    duration: Option<Duration>,
}

impl AttemptOutcome {
    /// The attempt, which has the job's id, kind and args.
    #[must_use]
    pub const fn attempt(&self) -> &Attempt {
        &self.attempt
    }

    /// The job's queue.
    #[must_use]
    pub fn queue(&self) -> &str {
        &self.queue
    }

    /// Why the attempt ended.
    #[must_use]
    pub const fn kind(&self) -> OutcomeKind {
        self.kind
    }

    /// The job's state once the outcome is stored. For example, a panic leaves the job
    /// [`JobState::Retryable`], or [`JobState::Failed`] if it was the last attempt.
    #[must_use]
    pub const fn state(&self) -> JobState {
        self.state
    }

    /// The error to be stored, or the reason why the worker deferred the job.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// The time until the next attempt, if the job is deferred.
    #[must_use]
    pub const fn delay(&self) -> Option<Duration> {
        self.delay
    }

    /// How long the attempt ran, or `None` if it never started.
    #[must_use]
    pub const fn duration(&self) -> Option<Duration> {
        self.duration
    }
}

impl Worker {
    /// Adds an observer, which is called once with the outcome of each attempt. Unlike a
    /// [layer](Worker::layer), it also sees panics, deadlines, shutdowns and jobs whose handler was
    /// never called, and it cannot change the outcome.
    ///
    /// ```
    /// # fn add(worker: awa::Worker) -> awa::Worker {
    /// worker.observe(|outcome| {
    ///     if outcome.state() == awa::JobState::Failed {
    ///         let (job, error) = (outcome.attempt().job(), outcome.error().unwrap_or_default());
    ///         eprintln!("job {job} failed ({:?}): {error}", outcome.kind());
    ///     }
    /// })
    /// # }
    /// ```
    ///
    /// Observers run in the order added, after the handler has ended and **before the outcome is
    /// stored**, unless the handler stored it itself ([`Attempt::begin`],
    /// [`Client::hand_back`](crate::Client::hand_back)). The worker can still die before storing
    /// it, or find that the attempt was rescued or the job cancelled meanwhile. Observers do not
    /// see the attempts of a killed or dropped worker, or jobs that a claim itself cancels or
    /// fails. Use them for monitoring, not for work that must happen.
    ///
    /// An observer must not block; send a clone of the outcome to a channel for slow work. If it
    /// panics, the panic is logged, the other observers still run, and the outcome is stored.
    #[must_use]
    pub fn observe(mut self, observer: impl Fn(&AttemptOutcome) + Send + Sync + 'static) -> Self {
        self.handlers.observers.0.push(Arc::new(observer));
        self
    }
}

type Observer = Arc<dyn Fn(&AttemptOutcome) + Send + Sync>;

/// The observers of a worker.
#[derive(Clone, Default)]
pub(crate) struct Observers(Vec<Observer>);

/// What a handler returned, if it did, and how long it ran.
pub(super) type Ran<'a> = (Option<&'a Result<(), Failure>>, Duration);

impl Observers {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Calls every observer. `ran` is `None` if the attempt never started.
    pub(super) fn notify(&self, attempt: &Attempt, queue: &str, end: &Finished, ran: Option<Ran>) {
        let (state, error, delay) = match &end.ending {
            _ if end.interrupted => (JobState::Available, None, None),
            Ending::Completed => (JobState::Completed, None, None),
            Ending::Failed { error } => (JobState::Failed, Some(error), None),
            Ending::Cancelled { error } => (JobState::Cancelled, Some(error), None),
            Ending::Retry { error, delay } => (JobState::Retryable, Some(error), Some(*delay)),
            Ending::Snooze { why, delay, .. } => (JobState::Scheduled, why.as_ref(), Some(*delay)),
        };
        let outcome = AttemptOutcome {
            attempt: attempt.clone(),
            queue: queue.to_owned(),
            kind: kind(end, ran),
            state,
            error: error.cloned(),
            delay: delay.map(Into::into),
            duration: ran.map(|(_, duration)| duration),
        };
        for observer in &self.0 {
            if let Err(error) = attempted(|| observer(&outcome)) {
                tracing::error!(job = attempt.job().0, error, "an observer panicked");
            }
        }
    }
}

fn kind(end: &Finished, ran: Option<Ran>) -> OutcomeKind {
    if end.interrupted {
        let was_aborted = matches!(ran, Some((None, _)));
        return if was_aborted { OutcomeKind::Interrupted } else { OutcomeKind::Released };
    }
    let failure = ran.and_then(|(handled, _)| handled?.as_ref().err());
    match (&end.ending, failure.map(|failure| (failure.by, failure.how))) {
        (Ending::Completed, _) => OutcomeKind::Completed,
        (_, Some((By::Panic, _))) => OutcomeKind::Panicked,
        (Ending::Cancelled { .. }, _) => OutcomeKind::Cancelled,
        (_, Some((By::Deadline, _))) => OutcomeKind::DeadlineExceeded,
        (_, Some((_, Again::Elsewhere))) => OutcomeKind::Unsupported,
        (_, Some((_, Again::Never))) => OutcomeKind::FailedPermanently,
        (Ending::Snooze { why: Some(why), .. }, _)
            if why == OUT_OF_TURN || why == AWAITS_PRODUCERS =>
        {
            OutcomeKind::OutOfTurn
        }
        (Ending::Snooze { .. }, _) => OutcomeKind::Snoozed,
        (Ending::Retry { .. } | Ending::Failed { .. }, _) => OutcomeKind::Failed,
    }
}
