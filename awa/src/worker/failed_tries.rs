//! Reports the failed tries of steps to the metrics, the doctor, the observers and the log.

use std::sync::{Arc, Weak};

use awa_driver::core::attempt::By;

use super::measure;
use super::times::Times;
use crate::attempt::Attempt;
use crate::handler::Handlers;
use crate::handler::observer::{TryObserver, call};

/// The target of these log lines, by which services filter them.
const TARGET: &str = "awa::workflow::tries";

/// A try of [`Attempt::try_step`] that did not succeed, as passed to [`Worker::observe_tries`](crate::Worker::observe_tries).
#[derive(Clone, Debug)]
pub struct FailedTry {
    attempt: Attempt,
    step: String,
    number: u32,
    error: String,
    is_unknown: bool,
    is_last: bool,
}

impl FailedTry {
    /// The attempt that reports the try, which has the job's id, queue, kind and args.
    #[must_use]
    pub const fn attempt(&self) -> &Attempt {
        &self.attempt
    }

    /// The step's name.
    #[must_use]
    pub fn step(&self) -> &str {
        &self.step
    }

    /// The try's number within its step, starting at 1.
    #[must_use]
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// The error, without the step's name.
    #[must_use]
    pub fn error(&self) -> &str {
        &self.error
    }

    /// Whether this try may have had its effect: it timed out, panicked, was interrupted or returned
    /// [`Failure::unknown`](crate::Failure::unknown). An earlier try can leave the step in doubt even if this is `false`.
    #[must_use]
    pub const fn is_unknown(&self) -> bool {
        self.is_unknown
    }

    /// Whether the step has failed permanently, so that no try follows.
    #[must_use]
    pub const fn is_last(&self) -> bool {
        self.is_last
    }
}

/// What a step knows about its [`FailedTry`].
#[derive(Clone, Copy)]
pub(crate) struct TryEnd<'a> {
    pub(crate) step: &'a str,
    pub(crate) nth: u32,
    pub(crate) error: &'a str,
    pub(crate) is_unknown: bool,
    /// Whether an earlier call of the step may have had its effect.
    pub(crate) follows_doubt: bool,
    pub(crate) is_last: bool,
    pub(crate) by: By,
}

/// The parts of a worker that failed tries are reported to.
#[derive(Debug, Default)]
pub(crate) struct TryReporter {
    /// The kinds that metrics may name.
    kinds: Vec<String>,
    /// Weak, because an observer may keep an attempt, which refers to this reporter.
    observers: Vec<Weak<TryObserver>>,
    times: Arc<Times>,
}

impl TryReporter {
    pub(crate) fn new(handlers: &Handlers, times: Arc<Times>) -> Self {
        let observers = handlers.try_observers.iter().map(Arc::downgrade).collect();
        Self { kinds: handlers.kinds(), observers, times }
    }
}

impl Attempt {
    pub(crate) fn report_try(&self, end: TryEnd<'_>) {
        let TryEnd { step, nth, error, is_unknown, is_last, .. } = end;
        let TryReporter { kinds, observers, times } = &self.worker().tries;
        let label = kinds.iter().find(|kind| *kind == self.kind()).map_or("*", String::as_str);
        let outcome = if is_unknown { "unknown" } else { "failed" };
        measure::try_failed(self.client(), self.queue(), label, outcome);
        times.try_failed(self.queue(), self.kind(), step, error);
        for observer in observers.iter().filter_map(Weak::upgrade) {
            let failed = FailedTry {
                attempt: self.clone(),
                step: step.to_owned(),
                number: nth,
                error: error.to_owned(),
                is_unknown,
                is_last,
            };
            call(self, || observer(&failed));
        }
        log(self, end);
    }
}

/// Uses the levels of failed attempts: `info` for a step's own error that is retried, and otherwise `warn`.
fn log(attempt: &Attempt, end: TryEnd<'_>) {
    macro_rules! log {
        ($level:ident) => {
            tracing::$level!(
                target: TARGET,
                job = attempt.job().0,
                kind = attempt.kind(),
                queue = attempt.queue(),
                step = end.step,
                nth = end.nth,
                last = end.is_last,
                unknown = end.is_unknown,
                step_in_doubt = end.is_unknown || end.follows_doubt,
                error = end.error,
                "a try of a step failed"
            )
        };
    }
    if !end.is_last && matches!(end.by, By::Handler | By::Stop) {
        log!(info);
    } else {
        log!(warn);
    }
}
