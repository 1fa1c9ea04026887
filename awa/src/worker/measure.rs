//! Reports what the worker does through the facade `metrics`, with the feature of that name. Without it these functions do nothing.

use std::time::Duration;

use awa_driver::core::ops::Finished;
use awa_driver::core::{Ending, Instant};

use crate::client::Client;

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
    use metrics::{Gauge, counter, gauge, histogram};

    use super::{Client, Duration, Instant};

    /// Reports whether the worker reaches its installation. The leader's gauges cannot: without a leader they are all 0.
    pub(crate) struct Connected(Gauge);

    impl Connected {
        pub(crate) fn of(client: &Client) -> Self {
            Self(gauge!("awa_connected", &client.metric_labels(&[])))
        }

        pub(crate) fn set(&self, is_connected: bool) {
            self.0.set(f64::from(is_connected));
        }
    }

    /// A job that was due at `run_at` was claimed at `at`.
    pub(in crate::worker) fn claimed(
        client: &Client,
        queue: &QueueName,
        kind: &str,
        run_at: Instant,
        at: Instant,
    ) {
        let waited = Duration::from(at.since(run_at)).as_secs_f64();
        let labels = client.metric_labels(&[("queue", queue.as_str()), ("kind", kind)]);
        histogram!("awa_wait_seconds", &labels).record(waited);
    }

    pub(in crate::worker) fn try_failed(client: &Client, queue: &str, kind: &str, outcome: &str) {
        let labels =
            client.metric_labels(&[("queue", queue), ("kind", kind), ("outcome", outcome)]);
        counter!("awa_failed_tries_total", &labels).increment(1);
    }

    /// An attempt has ended. `ran`: its handler was called.
    pub(in crate::worker) fn ended(
        client: &Client,
        queue: &str,
        kind: &str,
        outcome: &'static str,
        ran: Option<Duration>,
    ) {
        let labels =
            client.metric_labels(&[("queue", queue), ("kind", kind), ("outcome", outcome)]);
        counter!("awa_attempts_total", &labels).increment(1);
        if let Some(ran) = ran {
            histogram!("awa_run_seconds", &labels).record(ran.as_secs_f64());
        }
    }
}

#[cfg(not(feature = "metrics"))]
mod reported {
    use awa_driver::core::QueueName;

    use super::{Client, Duration, Instant};

    pub(crate) struct Connected;

    impl Connected {
        pub(crate) const fn of(_: &Client) -> Self {
            Self
        }

        pub(crate) const fn set(&self, _is_connected: bool) {}
    }

    pub(in crate::worker) const fn claimed(
        _: &Client,
        _: &QueueName,
        _kind: &str,
        _run_at: Instant,
        _at: Instant,
    ) {
    }

    pub(in crate::worker) const fn try_failed(
        _: &Client,
        _queue: &str,
        _kind: &str,
        _outcome: &str,
    ) {
    }

    pub(in crate::worker) const fn ended(
        _: &Client,
        _queue: &str,
        _kind: &str,
        _outcome: &'static str,
        _ran: Option<Duration>,
    ) {
    }
}

pub(crate) use reported::Connected;
pub(super) use reported::{claimed, ended, try_failed};
