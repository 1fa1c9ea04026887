//! Extends an attempt's deadline.

use std::error::Error as StdError;
use std::fmt;
use std::sync::LazyLock;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::LeaseState;
use awa_driver::core::ops::ExtendAttempt;
use tokio::time::{Instant, sleep};

use super::stop::StopReason;
use crate::attempt::Attempt;
use crate::failure::Failure;

/// The first pause after an extension fails for a transient reason. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

impl Attempt {
    /// Gives the attempt at least `duration` from now, and moves [`Attempt::deadline`] accordingly.
    ///
    /// A deadline never shrinks, and an attempt without a deadline gets none. An extension does not
    /// delay a shutdown or a cancellation, or the rescue of a dead worker's jobs.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn convert(_: &str) {}
    /// async fn convert_all(attempt: awa::Attempt, files: Vec<String>) -> Result<(), awa::Failure> {
    ///     for file in &files {
    ///         attempt.extend(Duration::from_secs(600)).await?;
    ///         convert(file).await;
    ///     }
    ///     Ok(())
    /// }
    /// ```
    ///
    /// Each call commits a transaction, and the deadline moves only after that. Lost connections and
    /// lock timeouts are retried until the attempt is [stopping](Attempt::stopping), so call this
    /// well before the current deadline.
    ///
    /// # Errors
    /// See [`ExtendError`]. Return it from the handler with `?`.
    pub async fn extend(&self, duration: Duration) -> Result<(), ExtendError> {
        self.lease(duration, None).await
    }

    /// Extends the attempt and, given a `state`, shows the job in that state.
    pub(crate) async fn lease(
        &self,
        duration: Duration,
        state: Option<LeaseState>,
    ) -> Result<(), ExtendError> {
        self.aside(|attempt| async move { attempt.move_deadline(duration, state).await }).await
    }

    async fn move_deadline(
        &self,
        duration: Duration,
        state: Option<LeaseState>,
    ) -> Result<(), ExtendError> {
        let extend = ExtendAttempt::new(self.claimed().attempt_id(), duration);
        let extend = extend.map_err(|error| ExtendError::Failed(error.into()))?;
        let extend = state.into_iter().fold(extend, ExtendAttempt::with_state);
        // The server counts from a later moment, so its deadline is never the earlier one.
        let until = Instant::now() + duration;
        tokio::select! {
            biased;
            reason = self.stop_requested() => return Err(reason.into()),
            () = self.shared().deadline.passed() => {}
            stored = self.store_lease(extend) => stored?,
        }
        self.shared().deadline.extend(until);
        self.stop_reason().map_or(Ok(()), |reason| Err(reason.into()))
    }

    async fn store_lease(&self, extend: ExtendAttempt) -> Result<(), ExtendError> {
        let (client, mut pause) = (self.client(), PAUSE_MIN);
        loop {
            match client.run(extend.clone()).await {
                Ok(Ok(true)) => return Ok(()),
                Ok(Ok(false)) => return Err(ExtendError::Ended),
                Ok(Err(refusal)) => tracing::debug!(%refusal, "retrying an extension"),
                Err(error) if error.is_connection() => {
                    client.log_failed("extending an attempt", &error);
                }
                Err(error) => return Err(ExtendError::Failed(error)),
            }
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}

/// The error from [`Attempt::extend`]. The handler must not rely on the extension.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ExtendError {
    /// The attempt has already ended: it was rescued, force-cancelled, ended by the handler itself,
    /// or lost in a failover. The job may be running elsewhere.
    Ended,
    /// The attempt is [stopping](Attempt::stopping). Returned from a handler, this acts as
    /// [`Failure::stopped`].
    Stopping(StopReason),
    /// The duration exceeds 100 years, or the database rejected the extension.
    Failed(Error),
}

impl From<StopReason> for ExtendError {
    fn from(reason: StopReason) -> Self {
        if reason == StopReason::Ended { Self::Ended } else { Self::Stopping(reason) }
    }
}

impl fmt::Display for ExtendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the attempt cannot be extended")?;
        match self {
            Self::Ended => f.write_str(" because it has already ended"),
            Self::Stopping(reason) => write!(f, " because {reason}"),
            Self::Failed(_) => Ok(()),
        }
    }
}

impl StdError for ExtendError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        static STOPPED: LazyLock<Box<dyn StdError + Send + Sync>> =
            LazyLock::new(|| Box::new(Failure::stopped().into_error()));
        match self {
            Self::Ended => None,
            Self::Stopping(_) => Some(&**STOPPED),
            Self::Failed(error) => Some(error),
        }
    }
}
