//! Reports the outcome of every attempt to the service's observers.

use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::attempt::{Decision, OutcomeKind};
use awa_driver::core::{Ending, JobState};

use crate::attempt::Attempt;
use crate::catch_panic::attempted;
use crate::worker::FailedTry;

/// How an attempt ended, as passed to [`Worker::observe`](crate::Worker::observe).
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

type Observer = Arc<dyn Fn(&AttemptOutcome) + Send + Sync>;
pub(crate) type TryObserver = dyn Fn(&FailedTry) + Send + Sync;

/// The observers of a worker.
#[derive(Clone, Default)]
pub(crate) struct Observers(Vec<Observer>);

impl Observers {
    pub(crate) fn add(&mut self, observer: Observer) {
        self.0.push(observer);
    }

    /// Calls every observer. `duration` is `None` if the attempt never started.
    pub(crate) fn notify(
        &self,
        attempt: &Attempt,
        queue: &str,
        decision: &Decision,
        duration: Option<Duration>,
    ) {
        if self.0.is_empty() {
            return;
        }
        let end = &decision.outcome.end;
        let (error, delay) = match &end.ending {
            _ if end.interrupted => (None, None),
            Ending::Completed => (None, None),
            Ending::Failed { error } | Ending::Cancelled { error } => (Some(error), None),
            Ending::Retry { error, delay } => (Some(error), Some(*delay)),
            Ending::Snooze { why, delay, .. } => (why.as_ref(), Some(*delay)),
        };
        let outcome = AttemptOutcome {
            attempt: attempt.clone(),
            queue: queue.to_owned(),
            kind: decision.kind,
            state: decision.state(),
            error: error.cloned(),
            delay: delay.map(Into::into),
            duration,
        };
        for observer in &self.0 {
            call(attempt, || observer(&outcome));
        }
    }
}

/// Calls an observer, and logs its panic.
pub(crate) fn call(attempt: &Attempt, observer: impl FnOnce()) {
    if let Err(error) = attempted(observer) {
        tracing::error!(target: "awa::worker::observer", job = attempt.job().0, error, "an observer panicked");
    }
}
