//! The installation in which a scene plays: its worker, its faults, and how soon it must react.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::engine::Step;
use awa::worker::{Health, MaintenanceService};
use awa::{Client, JobId};
use tokio::time::{Instant, sleep};

use super::deployment::Deployment;
use super::desk::Desk;
use super::mismatch::{Checked, Mismatch};
use super::probe::Probe;
use super::settings::{QUEUE, SIDE_QUEUE, Settings};
use super::window::{POLL, PROMPT, SECOND, Window};
use crate::fleet::locked;
use crate::fleet::network::{Effect, Loss, Network, Trap};
use crate::fleet::operator::promote;
use crate::fleet::random::Random;
use crate::fleet::scheduler::Process;
use crate::fleet::stage::Stage;
use crate::fleet::trace::Subject;

/// A queue that no worker serves.
pub(super) const UNSERVED: &str = "unserved";
/// How long a worker's tasks may back off after an outage.
pub(super) const RECOVERY: Duration = Duration::from_secs(20);
/// How long an installation may have no leader.
pub(super) const ELECTION: Duration = Duration::from_secs(10);

pub(super) struct Site {
    pub(super) stage: Arc<Stage>,
    pub(super) settings: Settings,
    pub(super) desk: Arc<Desk>,
    /// The process of the scene and its client.
    pub(super) process: Process,
    pub(super) client: Client,
    deployment: Mutex<Option<Deployment>>,
    /// When the worker has recovered from the last outage.
    recovered_at: Mutex<Instant>,
    /// When a leader is certain.
    led_at: Mutex<Instant>,
    numbers: AtomicU64,
    _maintenance: Option<MaintenanceService>,
}

impl Site {
    /// Creates the installation, and starts a worker.
    pub(super) async fn open(stage: &Arc<Stage>, settings: Settings) -> Checked<Arc<Self>> {
        stage.oracle.lock().trace.note(&[Subject::Fleet], format!("{settings:?}"));
        let process = stage.scheduler.start_process();
        let client = stage.client(&process, Network::new(stage)).await?;
        client.declare_queue(QUEUE, 1).await?;
        client.declare_queue(SIDE_QUEUE.0, 1).await?;
        client.declare_queue(UNSERVED, 1).await?;
        client.keep_dead_letters(QUEUE, stage.random.percent(30)).await?;
        let maintain = || MaintenanceService::start(client.clone(), settings.maintenance);
        let site = Arc::new(Self {
            stage: Arc::clone(stage),
            _maintenance: (!settings.maintains).then(maintain),
            settings,
            desk: Arc::default(),
            process,
            client,
            deployment: Mutex::default(),
            recovered_at: Mutex::new(Instant::now()),
            led_at: Mutex::new(Instant::now()),
            numbers: AtomicU64::new(1),
        });
        site.deploy().await?;
        Ok(site)
    }

    pub(super) fn random(&self) -> &Random {
        &self.stage.random
    }

    /// A number that has not been used.
    pub(super) fn fresh(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    pub(super) fn probe(self: &Arc<Self>) -> Probe {
        Probe { site: Arc::clone(self), number: self.fresh() }
    }

    /// Starts a worker, which takes the place of the current one.
    pub(super) async fn deploy(&self) -> Checked {
        let deployment = Deployment::start(self).await?;
        *locked(&self.deployment) = Some(deployment);
        Ok(())
    }

    /// Takes the current worker, which keeps running.
    pub(super) fn retire(&self) -> Checked<Deployment> {
        locked(&self.deployment).take().ok_or_else(no_worker)
    }

    pub(super) fn with_worker<T>(&self, read: impl FnOnce(&Deployment) -> T) -> Checked<T> {
        locked(&self.deployment).as_ref().map(read).ok_or_else(no_worker)
    }

    pub(super) fn health(&self) -> Checked<Health> {
        self.with_worker(|deployment| deployment.worker.health())
    }

    /// Makes the worker's next flush with such a step fail.
    pub(super) fn trap(&self, is_aimed_at: fn(&Step) -> bool) -> Checked {
        let loses = self.random().pick(&[Loss::Request, Loss::Response]);
        self.set_trap(is_aimed_at, Effect::Lose(loses))
    }

    pub(super) fn set_trap(&self, is_aimed_at: fn(&Step) -> bool, effect: Effect) -> Checked {
        self.with_worker(|worker| worker.network.set_trap(Some(Trap { is_aimed_at, effect })))
    }

    /// Whether a trap is still waiting for its step.
    pub(super) fn has_trap(&self) -> Checked<bool> {
        self.with_worker(|worker| worker.network.has_trap())
    }

    pub(super) fn remove_trap(&self) -> Checked {
        self.with_worker(|worker| worker.network.set_trap(None))
    }

    /// Resets the worker's connections, and rejects new ones until [`Site::reconnect`].
    pub(super) async fn disconnect(&self) -> Checked {
        self.with_worker(Deployment::disconnect)?;
        // Its listener notices with the next notification.
        Ok(self.client.notify_workers(UNSERVED).await?)
    }

    pub(super) fn reconnect(&self) -> Checked {
        *locked(&self.recovered_at) = Instant::now() + RECOVERY;
        self.with_worker(|worker| worker.network.set_refusing(false))
    }

    pub(super) fn recovered_at(&self) -> Instant {
        *locked(&self.recovered_at)
    }

    /// A worker that may have been the leader has stopped.
    pub(super) fn expect_election(&self) {
        if self.settings.maintains {
            *locked(&self.led_at) = Instant::now() + ELECTION;
        }
    }

    /// The window of an event that needs no poll after its cause.
    pub(super) fn promptly(&self, cause: Window) -> Window {
        Window { latest: cause.latest.max(self.recovered_at()) + PROMPT, ..cause }
    }

    pub(super) fn promptly_since(&self, cause: Instant) -> Window {
        self.promptly(Window::since(cause))
    }

    /// The window of an event that the leader brings about at `due`, given what was stored just now.
    pub(super) fn led(&self, due: Window) -> Window {
        let known_at = (Instant::now() + POLL).max(*locked(&self.led_at));
        self.promptly(Window { latest: due.latest.max(known_at), ..due })
    }

    /// Promotes a job even if it is suspended, and notifies the worker.
    pub(super) async fn promote(&self, id: JobId) -> Checked {
        promote(&self.client, id).await?;
        Ok(self.client.notify_workers(QUEUE).await?)
    }

    /// Lets the worker's polls slow down, so that they do not hide a missing notification.
    pub(super) async fn idle(&self) {
        sleep(self.random().millis(2_000..=4_500)).await;
    }

    /// The rows of a table, as the World prints them.
    pub(super) fn dumped(&self, table: &str) -> Vec<String> {
        let dump = self.stage.memory.with_world(|world| world.dump());
        let is_of_table = |row: &&str| row.split(':').next() == Some(table);
        dump.lines().filter(is_of_table).map(str::to_owned).collect()
    }

    /// Shuts down the worker, which must be idle.
    pub(super) async fn shut_down(&self, probe: &Probe) -> Checked {
        let window = self.promptly_since(Instant::now());
        self.retire()?.shut_down(SECOND * 25).check(probe, window).await.map(drop)
    }

    /// Checks that the worker has left nothing behind, and shuts it down.
    pub(super) async fn close(self: &Arc<Self>) -> Checked {
        let probe = self.probe();
        tokio::time::sleep_until(self.recovered_at().max(Instant::now() + POLL + SECOND)).await;
        let process = self.with_worker(|deployment| deployment.process.clone())?;
        let worker = probe.found("listed while running", probe.listed(&process).await?)?;
        // The rows of a dead worker stay until the leader removes that worker.
        let own = format!("worker_id={}", worker.0);
        let progress = self.dumped("attempt_progress").into_iter().find(|row| row.contains(&own));
        probe.same("progress rows after all attempts", progress, None)?;
        self.shut_down(&probe).await?;
        probe.same("unexpected events", self.desk.leftovers(), Vec::new())?;
        let (leader, invariants) =
            self.stage.memory.with_world(|world| (world.leader(), world.check_invariants()));
        probe.same("leader after a shutdown", leader.is_some(), !self.settings.maintains)?;
        probe.same("invariants", invariants.map_err(|broken| broken.to_string()), Ok(()))
    }
}

fn no_worker() -> Mismatch {
    Mismatch { subject: Subject::Fleet, what: "the scene needs a worker, and has none".to_owned() }
}
