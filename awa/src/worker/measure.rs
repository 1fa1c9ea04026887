//! Reports what the worker does through the facade `metrics`, with the feature of that name. Without it these functions do nothing.

use std::time::Duration;

use awa_driver::core::ops::Finished;
use awa_driver::core::{Ending, Instant};

/// The outcome of an attempt, as a label.
pub(super) fn outcome_of(end: &Finished) -> &'static str {
    match &end.ending {
        _ if end.interrupted => "handed_back",
        Ending::Completed => "completed",
        Ending::Failed { .. } => "failed",
        Ending::Retry { .. } => "retried",
        Ending::Snooze { .. } => "snoozed",
        Ending::Cancelled { .. } => "cancelled",
    }
}

#[cfg(feature = "metrics")]
mod reported {
    use awa_driver::core::QueueName;
    use metrics::{counter, histogram};

    use super::{Duration, Instant};

    /// A job that was due at `run_at` was claimed at `at`.
    pub(in crate::worker) fn claimed(queue: &QueueName, kind: &str, run_at: Instant, at: Instant) {
        let waited = Duration::from(at.since(run_at)).as_secs_f64();
        let labels = [("queue", queue.as_str().to_owned()), ("kind", kind.to_owned())];
        histogram!("awa_wait_seconds", &labels).record(waited);
    }

    /// An attempt has ended. `ran`: its handler was called.
    pub(in crate::worker) fn ended(
        queue: Option<&str>,
        kind: &str,
        outcome: &'static str,
        ran: Option<Duration>,
    ) {
        let queue = queue.unwrap_or_default().to_owned();
        let labels = [("queue", queue), ("kind", kind.to_owned()), ("outcome", outcome.to_owned())];
        counter!("awa_attempts_total", &labels).increment(1);
        if let Some(ran) = ran {
            histogram!("awa_run_seconds", &labels).record(ran.as_secs_f64());
        }
    }
}

#[cfg(not(feature = "metrics"))]
mod reported {
    use awa_driver::core::QueueName;

    use super::{Duration, Instant};

    pub(in crate::worker) const fn claimed(
        _: &QueueName,
        _kind: &str,
        _run_at: Instant,
        _at: Instant,
    ) {
    }

    pub(in crate::worker) const fn ended(
        _queue: Option<&str>,
        _kind: &str,
        _outcome: &'static str,
        _ran: Option<Duration>,
    ) {
    }
}

pub(super) use reported::{claimed, ended};
