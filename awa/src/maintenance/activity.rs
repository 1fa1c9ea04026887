//! Samples the activity of all queues, in a transaction that the leader sends anyway.

use std::sync::PoisonError;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::SampleActivity;
use awa_driver::core::ops::{Ask, Briefly};
use tokio::time::Instant;

use super::Shared;

/// Samples are taken every 30 s. After a longer pause, the time in between was not observed.
const PAUSE_MAX: Duration = Duration::from_secs(90);

/// A run of samples that found nothing to store. The next stored sample records that time as idle.
#[derive(Clone, Copy)]
pub(super) struct Quiet {
    since: Instant,
    until: Instant,
}

impl Shared {
    /// Runs `other` in one transaction with a sample. If that fails, it runs `other` alone.
    pub(super) async fn sample_with<Q>(&self, other: Q) -> Result<Q::Answer, Error>
    where
        Q: Ask + Clone,
    {
        let quiet = || self.quiet.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let observed = quiet().take().filter(|quiet| now - quiet.until <= PAUSE_MAX);
        let since = observed.map_or(now, |quiet| quiet.since);
        let sample = SampleActivity { idle: (now - since).into() };
        match self.client.run_settled(Briefly((sample, other.clone()))).await {
            Ok((is_stored, answer)) => {
                *quiet() = Some(Quiet { since: if is_stored { now } else { since }, until: now });
                Ok(answer)
            }
            Err(error) if error.is_connection() || error.is_not_leading() => Err(error),
            Err(error) => {
                let answer = self.client.run_settled(other).await?;
                self.client.log_failed("sampling the activity of queues", &error);
                Ok(answer)
            }
        }
    }
}
