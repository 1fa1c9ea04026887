//! Reads the stored activity of queues, and samples of their errors.

use awa_driver::core::{Instant, QueueName};
use awa_driver::{Error, Survey};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::looks;
use crate::client::Client;

/// The activity of one queue or all queues during one period, from [`Client::activity`].
///
/// Workers report about once a minute, and each report is divided among the periods that it covers.
/// Attempt counts are therefore fractional, and incomplete for the last two minutes.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[non_exhaustive]
pub struct ActivitySample {
    start_us: i64,
    /// Whether anything is known about the period. If not, the other fields are zero or `None`.
    pub is_recorded: bool,
    /// Attempts that succeeded.
    pub completed: f64,
    /// Attempts that failed, permanently or not.
    pub failed: f64,
    /// Jobs that were claimed.
    pub claimed: f64,
    /// The total time for which those jobs had been due, in seconds. Accurate to about 12%.
    #[serde(rename = "wait_s")]
    pub wait_seconds: f64,
    /// Handlers that ran.
    pub ran: f64,
    /// The total run time of those handlers, in seconds. Accurate to about 12%.
    #[serde(rename = "run_s")]
    pub run_seconds: f64,
    /// The largest number of available jobs that was seen, or `None` if no leader counted them.
    pub backlog: Option<i64>,
    /// Whether the backlog was too large to count, so that it is only a lower bound.
    pub is_lower_bound: bool,
}

impl ActivitySample {
    /// The start of the period, by the database clock.
    #[must_use]
    pub const fn start(&self) -> Instant {
        Instant::from_unix_us(self.start_us)
    }
}

/// A job's last error, from [`Client::sample_failed_errors`] or [`Client::sample_retryable_errors`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct JobError {
    /// The queue name.
    pub queue: String,
    /// The job kind.
    pub kind: String,
    /// The error, which may contain job args.
    pub error: String,
}

impl Client {
    pub(super) async fn survey<T: DeserializeOwned>(
        &self,
        survey: Survey,
        queue: Option<&str>,
    ) -> Result<Vec<T>, Error> {
        let queue = queue.map(QueueName::existing).transpose()?;
        looks::read(survey, &self.checkout().await?.survey(survey, queue.as_ref()).await?)
    }
}
