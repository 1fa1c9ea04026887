//! The handle of a running worker, and its graceful shutdown.

use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::QueueName;
use awa_driver::core::runtime::shutdown::ShutdownLimits;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use super::WorkerStats;
use super::heartbeat::Heartbeats;
use crate::client::Client;
use crate::maintenance::{FINISH_WITHIN, MaintenanceService};

/// Upper bound of a grace, so that adding it to an instant can't overflow.
const FOREVER: Duration = Duration::from_secs(100 * 366 * 86_400);

/// A running worker. Dropping it stops the worker immediately; use [`RunningWorker::shutdown`] to
/// stop gracefully.
#[must_use = "the worker stops when this is dropped"]
pub struct RunningWorker {
    pub(super) client: Client,
    pub(super) queues: Vec<QueueName>,
    pub(super) drain: watch::Sender<Option<tokio::time::Instant>>,
    pub(super) stats: Arc<watch::Sender<WorkerStats>>,
    pub(super) claimer: JoinHandle<()>,
    pub(super) flusher: JoinHandle<()>,
    /// The tasks that listen for notifications and look for due schedules. They stop when this is dropped.
    pub(super) helpers: JoinSet<()>,
    /// When the server confirmed the last heartbeat.
    pub(super) confirmed: watch::Receiver<tokio::time::Instant>,
    pub(super) heartbeats: Option<Heartbeats>,
    pub(super) maintenance: Option<MaintenanceService>,
}

impl RunningWorker {
    /// Returns the current counters.
    #[must_use]
    pub fn stats(&self) -> WorkerStats {
        *self.stats.borrow()
    }

    /// Subscribes to changes in the counters.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<WorkerStats> {
        self.stats.subscribe()
    }

    /// Returns the worker's maintenance service, if it is enabled.
    #[must_use]
    pub fn maintenance(&self) -> Option<&MaintenanceService> {
        self.maintenance.as_ref()
    }

    /// Shuts down gracefully within `grace`. Choose less than your supervisor's kill timeout: for
    /// example 8 s for Docker's 10 s, or 25 s for Kubernetes' 30 s.
    ///
    /// The worker stops claiming and releases jobs that have not started. Handlers may run for
    /// three quarters of `grace`, or until 5 s before it ends if that is later; they are then
    /// aborted and their jobs released. The remaining time is for storing outcomes, notifying other
    /// workers and finishing maintenance. If `grace` is under 8 s, handlers get less time but
    /// shutdown can still take 8 s. A `grace` of 100 years or more means no limit.
    ///
    /// A released job is available to other workers immediately. The attempt is not counted and
    /// records no error, so deploys do not use up attempts (`run_lease` still counts every claim).
    /// If a worker dies instead, its attempts may count as failed; its jobs run again within 45 s.
    /// A job with only one attempt must not start twice, so it fails if its work is interrupted.
    ///
    /// # Errors
    /// Fails if a worker task panicked, or if outcomes could not be stored; those jobs are retried
    /// within a minute.
    pub async fn shutdown(mut self, grace: Duration) -> Result<WorkerStats, ShutdownError> {
        let limits = ShutdownLimits::new(grace.min(FOREVER).into());
        let begun = tokio::time::Instant::now();
        let end_by = begun + limits.whole.into();
        // Sending fails only if the claimer has ended already.
        let _ = self.drain.send(Some(begun + limits.handlers.into()));
        let maintenance = self.maintenance.take();
        let maintained = async {
            if let Some(maintenance) = maintenance {
                maintenance.end_by(end_by.min(begun + FINISH_WITHIN)).await;
            }
        };
        let (ended, ()) = tokio::join!(self.ended(end_by), maintained);
        self.helpers.abort_all();
        if let Some(heartbeats) = self.heartbeats.take() {
            let stats = *self.stats.borrow();
            let has_open = ended.is_err() || stats.unstored() + stats.rejected > 0;
            heartbeats.end(!has_open, end_by).await;
        }
        ended.map(|()| *self.stats.borrow())
    }

    /// Waits for the claimer with its handlers, and for the flusher; then notifies other workers of
    /// jobs that were handed back.
    async fn ended(&mut self, end_by: tokio::time::Instant) -> Result<(), ShutdownError> {
        let both = async {
            let claimer = (&mut self.claimer).await;
            // The claimer and its handlers held the last senders of finished attempts, so the
            // flusher ends now.
            claimer.and((&mut self.flusher).await)
        };
        match tokio::time::timeout_at(end_by, both).await {
            Ok(ended) => ended.map_err(ShutdownError::panicked)?,
            // Tasks still under way are dropped with the worker.
            Err(_) => {
                let unstored = self.stats.borrow().unstored();
                return Err(ShutdownError(Cause::GivenUp { unstored }));
            }
        }
        if self.stats.borrow().handed_back > 0
            && tokio::time::timeout_at(end_by, self.wake_others()).await.is_err()
        {
            tracing::warn!(
                "jobs were released, but notifying other workers timed out: they find the jobs by polling"
            );
        }
        Ok(())
    }

    /// Notifies other workers. A lost notification costs them a poll interval.
    async fn wake_others(&self) {
        if let Err(error) = self.client.notify_queues(&self.queues).await {
            tracing::warn!(error = %format_args!("{error:#}"), "jobs were released, but other workers could not be notified: they find the jobs by polling");
        }
    }
}

impl Drop for RunningWorker {
    fn drop(&mut self) {
        self.claimer.abort();
        self.flusher.abort();
    }
}

/// The error from [`RunningWorker::shutdown`].
#[derive(Debug)]
pub struct ShutdownError(Cause);

#[derive(Debug)]
enum Cause {
    Panicked(tokio::task::JoinError),
    GivenUp { unstored: u64 },
}

impl ShutdownError {
    pub(crate) const fn panicked(error: tokio::task::JoinError) -> Self {
        Self(Cause::Panicked(error))
    }

    /// The number of attempts whose outcomes were not stored in time; their jobs are retried within
    /// a minute. `None` if the error is a panic.
    #[must_use]
    pub fn unstored(&self) -> Option<u64> {
        match &self.0 {
            Cause::Panicked(_) => None,
            Cause::GivenUp { unstored } => Some(*unstored),
        }
    }
}

impl std::fmt::Display for ShutdownError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.0 {
            // `{:#}` includes the cause.
            Cause::Panicked(error) if f.alternate() => {
                write!(f, "a task of the worker ended early: {error}")
            }
            Cause::Panicked(_) => f.write_str("a task of the worker ended early"),
            Cause::GivenUp { unstored: 0 } => f.write_str(
                "shutdown timed out before the worker's tasks finished: any jobs that it still \
                 holds are retried within a minute",
            ),
            Cause::GivenUp { unstored: 1 } => f.write_str(
                "the outcome of 1 attempt could not be stored in time: its job is retried within \
                 a minute",
            ),
            Cause::GivenUp { unstored } => write!(
                f,
                "the outcomes of {unstored} attempts could not be stored in time: their jobs are \
                 retried within a minute"
            ),
        }
    }
}

impl std::error::Error for ShutdownError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.0 {
            Cause::Panicked(error) => Some(error),
            Cause::GivenUp { .. } => None,
        }
    }
}
