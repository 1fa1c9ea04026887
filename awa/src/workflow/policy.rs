//! The attempts, backoff and timeout of one step.

use std::time::Duration;

use awa_driver::core::rules::BACKOFF_CAP;
use awa_driver::core::{Field, UserError, in_range, limits, span_in_range};

/// Each failed try takes three of a job's entries.
const ATTEMPTS_MAX: i64 = 100;
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 86_400);

/// How [`Attempt::try_step`](crate::Attempt::try_step) tries a step. An invalid value fails the job before the step begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct StepPolicy {
    pub(super) attempts: u32,
    backoff: Duration,
    pub(super) timeout: Option<Duration>,
}

impl Default for StepPolicy {
    fn default() -> Self {
        Self::new()
    }
}

impl StepPolicy {
    /// Three tries, a backoff that starts at one second, and no timeout.
    pub const fn new() -> Self {
        Self { attempts: 3, backoff: Duration::from_secs(1), timeout: None }
    }

    /// Sets how often the step is tried, from 1 to 100. A try that fails uses none of the job's attempts.
    pub const fn attempts(self, attempts: u32) -> Self {
        Self { attempts, ..self }
    }

    /// Sets the delay after the first try, up to a day. It doubles with each try, up to a day, plus 0 to 25% of jitter.
    ///
    /// The job is suspended meanwhile, for at least a second. With zero, the next try begins at once.
    pub const fn backoff(self, first: Duration) -> Self {
        Self { backoff: first, ..self }
    }

    /// Sets the time after which a try is dropped, from 1 ms to a year.
    pub const fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    pub(super) fn check(&self) -> Result<(), UserError> {
        in_range(Field::MaxAttempts, self.attempts.into(), 1, ATTEMPTS_MAX)?;
        span_in_range(Field::RetryAfter, self.backoff, Duration::ZERO, BACKOFF_CAP.into())?;
        let check =
            |timeout| span_in_range(Field::Timeout, timeout, limits::DEADLINE_MIN, TIMEOUT_MAX);
        self.timeout.map(check).transpose().map(drop)
    }

    /// The delay after the `nth` try.
    pub(super) fn delay(&self, nth: u32, random: u64) -> Duration {
        let delay =
            self.backoff.saturating_mul(2_u32.saturating_pow(nth - 1)).min(BACKOFF_CAP.into());
        delay + delay * (random % 251) as u32 / 1_000
    }
}
