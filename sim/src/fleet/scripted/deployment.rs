//! A worker process, and the checks of its shutdown.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::worker::{AttemptOutcome, ShutdownError, WorkerStats};
use awa::{JobState, RunningWorker};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::mismatch::Checked;
use super::probe::Probe;
use super::site::Site;
use super::window::Window;
use crate::fleet::locked;
use crate::fleet::network::Network;
use crate::fleet::scheduler::Process;

/// What a worker's counters must be, given what its observers have seen.
#[derive(Clone, Copy, Default)]
struct Tally {
    stats: WorkerStats,
    /// Whether a fault may have made outcomes stale, or have hidden a claim from the worker.
    is_inexact: bool,
    /// Whether a claim may have lost its response, after which a shutdown leaves the row.
    was_disconnected: bool,
}

impl Tally {
    fn count(&mut self, outcome: &AttemptOutcome) {
        let stats = &mut self.stats;
        stats.claimed += 1;
        stats.failed_for_good += u64::from(outcome.state() == JobState::Failed);
        *match outcome.state() {
            JobState::Completed => &mut stats.completed,
            JobState::Failed | JobState::Retryable => &mut stats.failed,
            JobState::Scheduled | JobState::WaitingExternal => &mut stats.snoozed,
            JobState::Cancelled => &mut stats.cancelled,
            JobState::Available | JobState::Running => &mut stats.handed_back,
        } += 1;
    }
}

pub(super) struct Deployment {
    pub(super) process: Process,
    pub(super) network: Network,
    pub(super) worker: RunningWorker,
    tally: Arc<Mutex<Tally>>,
}

impl Deployment {
    pub(super) async fn start(site: &Site) -> Checked<Self> {
        let (process, network) = (site.stage.scheduler.start_process(), Network::new(&site.stage));
        let client = site.stage.client(&process, network.clone()).await?;
        let tally = Arc::<Mutex<Tally>>::default();
        let counting = Arc::clone(&tally);
        let worker = site.settings.worker(client, &site.desk, process.id);
        let worker = worker.observe(move |outcome| locked(&counting).count(outcome));
        let worker = process.spawn(worker.start()).await??;
        Ok(Self { process, network, worker, tally })
    }

    /// A fault may make an outcome stale, or hide a claim from the worker.
    pub(super) fn excuse(&self) {
        locked(&self.tally).is_inexact = true;
    }

    pub(super) fn disconnect(&self) {
        locked(&self.tally).was_disconnected = true;
        self.network.set_refusing(true);
    }

    pub(super) fn shut_down(self, grace: Duration) -> Shutdown {
        let Self { process, worker, tally, .. } = self;
        Shutdown { task: process.spawn(worker.shutdown(grace)), process, tally }
    }
}

/// A shutdown that is under way.
pub(super) struct Shutdown {
    task: JoinHandle<Result<WorkerStats, ShutdownError>>,
    process: Process,
    tally: Arc<Mutex<Tally>>,
}

impl Shutdown {
    /// Waits for the shutdown's result, after which the process exits.
    pub(super) async fn result(
        &mut self,
        probe: &Probe,
        window: Window,
    ) -> Checked<Result<WorkerStats, ShutdownError>> {
        let result = timeout_at(window.latest, &mut self.task).await.ok();
        let result = probe.found("end of a shutdown", result)??;
        probe.timely("end of a shutdown", Instant::now(), window)?;
        self.process.kill();
        Ok(result)
    }

    /// Checks that the shutdown succeeds in time, with the right counters, and removes the worker.
    pub(super) async fn check(mut self, probe: &Probe, window: Window) -> Checked<WorkerStats> {
        let stats = self.result(probe, window).await??;
        let tally = *locked(&self.tally);
        if tally.is_inexact {
            let stored = stats.completed + stats.failed + stats.snoozed + stats.cancelled;
            let counted = [stats.claimed, stored + stats.handed_back + stats.stale];
            probe.same("counters after a fault", counted, [tally.stats.claimed; 2])?;
        } else {
            probe.same("counters", stats, tally.stats)?;
        }
        if !tally.is_inexact && !tally.was_disconnected {
            probe.same("listed after a shutdown", probe.listed(&self.process).await?, None)?;
        }
        Ok(stats)
    }
}
