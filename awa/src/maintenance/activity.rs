//! Samples the activity of all queues, in a transaction that the leader sends anyway.

use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::ask::{CheckActivity, ReadLastId, SampleActivity};
use awa_driver::core::ops::{Ask, Briefly};
use tokio::time::Instant;

use super::Shared;

/// Samples are taken every 30 s. After a longer pause, the time in between was not observed.
const PAUSE_MAX: Duration = Duration::from_secs(90);
/// Even an idle leader reads the rows this often, in case they were changed from outside.
const AUDIT_EVERY: Duration = Duration::from_secs(300);

/// What the last round of sampling has left.
#[derive(Clone, Copy)]
pub(super) struct Quiet {
    /// The run of samples that found nothing to store. The next stored sample records that time as idle.
    since: Instant,
    until: Instant,
    /// The last sample, unless jobs were being enqueued or run.
    sample: Option<Audit>,
    /// Whether that sample found nothing, not even a standing backlog.
    is_empty: bool,
}

/// A read of the rings' rows. It need not be repeated while no job is enqueued or run.
#[derive(Clone, Copy)]
pub(super) struct Audit {
    /// The last position before the read.
    last: JobId,
    at: Instant,
}

impl Audit {
    pub(super) fn new(last: JobId) -> Self {
        Self { last, at: Instant::now() }
    }

    fn is_recent(&self) -> bool {
        self.at.elapsed() < AUDIT_EVERY
    }
}

impl Shared {
    fn quiet(&self) -> MutexGuard<'_, Option<Quiet>> {
        self.quiet.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether `audit` is recent, and the last round saw no activity since.
    pub(super) fn is_idle_since(&self, audit: Audit) -> bool {
        let sample = self.quiet().and_then(|quiet| quiet.sample);
        audit.is_recent() && sample.is_some_and(|sample| sample.last == audit.last)
    }

    /// Runs `other` in one transaction with a sample. If that fails, it runs `other` alone.
    pub(super) async fn sample_with<Q>(&self, other: Q) -> Result<Q::Answer, Error>
    where
        Q: Ask + Clone,
    {
        match self.try_sample_with(other.clone()).await {
            Err(error) if !error.is_connection() && !error.is_not_leading() => {
                let answer = self.client.run_settled(other).await?;
                self.client.log_failed("sampling the activity of queues", &error);
                Ok(answer)
            }
            sampled => sampled,
        }
    }

    async fn try_sample_with<Q>(&self, other: Q) -> Result<Q::Answer, Error>
    where
        Q: Ask + Clone,
    {
        let now = Instant::now();
        let observed = self.quiet().take().filter(|quiet| now - quiet.until <= PAUSE_MAX);
        let since = observed.map_or(now, |quiet| quiet.since);
        let idle = (now - since).into();
        // In this order, a producer with an earlier position either counts as activity or has committed before the sample.
        let sample = (ReadLastId, CheckActivity { last: None }, SampleActivity { idle });
        let empty = observed.filter(|quiet| quiet.is_empty).and_then(|quiet| quiet.sample);
        let empty = empty.filter(Audit::is_recent);
        let ((last, is_active, is_stored), answer) = if let Some(Audit { last, .. }) = empty {
            let check = CheckActivity { last: Some(last) };
            let (is_active, answer) = self.client.run_settled((check, other)).await?;
            if !is_active {
                *self.quiet() = Some(Quiet { since, until: now, sample: empty, is_empty: true });
                return Ok(answer);
            }
            (self.client.run_settled(Briefly(sample)).await?, answer)
        } else {
            self.client.run_settled(Briefly((sample, other))).await?
        };
        *self.quiet() = Some(Quiet {
            since: if is_stored { now } else { since },
            until: now,
            sample: (!is_active).then(|| Audit::new(last)),
            is_empty: !is_stored,
        });
        Ok(answer)
    }
}
