//! The running worker of `awa work`, on one installation or on a list of them.

use std::fmt;
use std::time::Duration;

use awa::{Health, RunningWorker, RunningWorkers, ShutdownError, WorkerStats, WorkersHealth};
use tokio::sync::watch;

pub(super) enum Working {
    One(Box<RunningWorker>),
    Listed(RunningWorkers),
}

/// A live view for probes and the progress bar.
#[derive(Clone)]
pub(super) enum View {
    One(Health, watch::Receiver<WorkerStats>),
    Listed(WorkersHealth),
    /// The worker waits for its command's handshake.
    Starting,
}

impl Working {
    pub(super) fn view(&self) -> View {
        match self {
            Self::One(worker) => View::One(worker.health(), worker.watch()),
            Self::Listed(workers) => View::Listed(workers.health()),
        }
    }

    pub(super) async fn shutdown(self, grace: Duration) -> Result<WorkerStats, ShutdownError> {
        match self {
            Self::One(worker) => worker.shutdown(grace).await,
            Self::Listed(workers) => workers.shutdown(grace).await,
        }
    }
}

impl View {
    pub(super) fn is_live(&self) -> bool {
        match self {
            Self::One(health, _) => health.is_live(),
            Self::Listed(health) => health.is_live(),
            Self::Starting => true,
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        match self {
            Self::One(health, _) => health.is_ready(),
            Self::Listed(health) => health.is_ready(),
            Self::Starting => false,
        }
    }

    pub(super) fn stats(&self) -> WorkerStats {
        match self {
            Self::One(_, stats) => *stats.borrow(),
            Self::Listed(health) => health.stats(),
            Self::Starting => WorkerStats::default(),
        }
    }
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(health, _) => health.fmt(f),
            Self::Listed(health) => health.fmt(f),
            Self::Starting => f.write_str("waiting for the command to report ready"),
        }
    }
}
