//! Reports how an attempt ended to the metrics, the observers and the log.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use awa_driver::core::attempt::{Again, By, Decision, HandlerError, HandlerRun, OutcomeKind};
use awa_driver::core::{ClaimedJob, Ending, QueueName};

use crate::attempt::Attempt;
use crate::handler::Handlers;
use crate::worker::measure;
use crate::worker::times::Times;

/// The target of these log lines, by which services filter them.
const TARGET: &str = "awa::worker::run";

/// Upper bound on the kinds that are logged at `warn` because this worker can't run them. Kinds
/// come from outside, so their number must be bounded.
pub(super) const UNSUPPORTED_KINDS_MAX: usize = 1_000;

#[derive(Default)]
pub(crate) struct Reporter {
    pub(crate) times: Arc<Times>,
    /// Kinds that this worker can't run and that were logged at `warn`.
    pub(crate) unsupported: Arc<Mutex<BTreeSet<String>>>,
}

impl Reporter {
    /// Records a handler's run time, unless it says nothing about how long the job takes.
    pub(super) fn time(
        &self,
        queue: &QueueName,
        kind: &str,
        run: &HandlerRun,
        ran: Option<Duration>,
    ) {
        let is_whole = match run {
            HandlerRun::Succeeded => true,
            HandlerRun::Failed(failure) => failure.how != Again::Elsewhere,
            HandlerRun::Denied(_) | HandlerRun::NotStarted | HandlerRun::Interrupted => false,
        };
        if let Some(ran) = ran.filter(|_| is_whole) {
            self.times.ran(queue, kind, ran);
        }
    }

    /// `ran` is `None` if the handler was not called.
    pub(super) fn report(
        &self,
        handlers: &Handlers,
        attempt: &Attempt,
        queue: &QueueName,
        decision: &Decision,
        ran: Option<Duration>,
    ) {
        let (end, kind) = (&decision.outcome.end, attempt.kind());
        let queue = queue.as_str();
        if decision.was_admitted {
            measure::ended(
                attempt.client(),
                queue,
                handlers.label(kind),
                measure::outcome_of(end),
                ran,
            );
            if !end.interrupted {
                if matches!(end.ending, Ending::Retry { .. }) && attempt.has_new_checkpoint() {
                    self.times.retried_with_progress(queue, kind);
                } else {
                    let detail =
                        decision.outcome.effects.as_ref().and_then(|it| it.detail.as_deref());
                    self.times.ended(queue, kind, &end.ending, detail);
                }
            }
        }
        handlers.observers.notify(attempt, queue, decision, ran);
        let Some(failure) = &decision.failure else { return };
        if !decision.is_stored {
            self.tell(queue, attempt.claimed(), failure, &end.ending);
        } else if decision.kind == OutcomeKind::Completed {
            tracing::warn!(
                target: TARGET,
                job = attempt.job().0,
                kind,
                error = shown(failure),
                "a handler failed after it had committed its job's success: the job is not retried"
            );
        }
    }

    /// Logs a failed attempt. The failure is also in the job's errors and in the counts.
    ///
    /// `warn`: a job failed for good, and somebody must look at it. `info`: a handler failed, and
    /// the job is tried again. There may be 10,000 of these a second when all jobs need something
    /// that is down, and `info` costs next to nothing when it is off. `warn`: a handler panicked or
    /// did not end, a fault that the service can't report itself. `warn`, but once a kind: this
    /// worker can't run the job. All jobs of a newer release may be among them.
    fn tell(&self, queue: &str, job: &ClaimedJob, failure: &HandlerError, ending: &Ending) {
        let for_good = matches!(ending, Ending::Failed { .. });
        macro_rules! tell {
            ($level:ident, $message:literal) => {
                // Texts are recorded as strings and not by `Display`, so that a line break in one
                // is escaped.
                tracing::$level!(
                    target: TARGET,
                    job = job.receipt.job.0,
                    kind = job.kind.as_str(),
                    queue,
                    attempt = job.attempt.0,
                    max_attempts = job.max_attempts,
                    for_good,
                    error = shown(failure),
                    $message
                )
            };
        }
        let unsupported = failure.how == Again::Elsewhere;
        if let Ending::Cancelled { .. } = ending {
            tell!(info, "an attempt of a cancelled job ended");
        } else if let Again::Snooze(_) = failure.how {
            tell!(debug, "a job was snoozed");
        } else if for_good {
            tell!(warn, "a job failed permanently");
        } else if unsupported && self.is_first_unsupported(&job.kind) {
            tell!(
                warn,
                "this worker can't run this job; more cases of its kind are logged at info"
            );
        } else if unsupported || matches!(failure.by, By::Handler | By::Stop) {
            tell!(info, "an attempt failed");
        } else {
            tell!(warn, "an attempt failed");
        }
    }

    /// Whether a kind that this worker can't run is new, and to be logged at `warn`.
    fn is_first_unsupported(&self, kind: &str) -> bool {
        let mut unsupported = self.unsupported.lock().unwrap_or_else(PoisonError::into_inner);
        unsupported.len() < UNSUPPORTED_KINDS_MAX
            && !unsupported.contains(kind)
            && unsupported.insert(kind.to_owned())
    }
}

fn shown(failure: &HandlerError) -> &str {
    failure.detail.as_deref().unwrap_or(&failure.error)
}
