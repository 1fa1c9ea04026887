//! Runs the worker processes, restarts those that die, and injects faults.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use awa::Error;
use awa::testing::World;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::network::Network;
use super::scheduler::Process;
use super::stage::Stage;
use super::{Workload, handler};

/// The most seconds by which a standby lags.
const LAG_MAX: usize = 8;
/// The most milliseconds by which the database's clock is wrong.
const SKEW_MAX: u64 = 60_000;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Fault {
    /// A worker is killed.
    Kill,
    /// A worker is frozen for up to a minute.
    Freeze,
    /// A worker is cut off from the database for up to a minute.
    Partition,
    /// A request or a response is lost, which can leave the outcome of a commit unknown. A pooler may also deliver a claim
    /// after its connection was lost.
    LostMessage,
    /// A producer drops the future of a call.
    DroppedFuture,
    /// The database's clock jumps forwards or backwards.
    ClockStep,
    /// A worker shuts down gracefully while its replacement starts.
    Deploy,
    /// A lagging standby is promoted, so that recent commits are lost.
    Failover,
    /// A job kills every worker that runs it.
    Poison,
}

impl Fault {
    /// Every kind.
    pub const ALL: &[Self] = &[
        Self::Kill,
        Self::Freeze,
        Self::Partition,
        Self::LostMessage,
        Self::DroppedFuture,
        Self::ClockStep,
        Self::Deploy,
        Self::Failover,
        Self::Poison,
    ];
}

/// Whether a fault or contention can cause the error, so that it is no violation.
pub(super) fn is_transient(error: &Error) -> bool {
    error.is_connection() || error.as_refusal().is_some()
}

struct Worker {
    process: Process,
    network: Network,
    /// Dropping it shuts the worker down.
    _running: oneshot::Sender<()>,
    task: JoinHandle<()>,
    thaws_at: Option<Instant>,
}

pub(super) struct Nemesis {
    stage: Arc<Stage>,
    workers: Vec<Worker>,
    /// Recent states of the database, with the oracle's clock at each.
    standbys: VecDeque<(World, usize)>,
    /// Milliseconds by which the database's clock is ahead, plus [`SKEW_MAX`].
    skew: u64,
}

impl Nemesis {
    pub(super) fn new(stage: &Arc<Stage>) -> Self {
        let workers = (0..stage.fleet.workers).map(|_| start_worker(stage)).collect();
        Self { stage: Arc::clone(stage), workers, standbys: VecDeque::new(), skew: SKEW_MAX }
    }

    /// Lets about a second pass, and now and then injects a fault.
    pub(super) async fn step(&mut self) {
        let stage = Arc::clone(&self.stage);
        self.supervise();
        if stage.injects(Fault::Failover) {
            self.standbys.truncate(LAG_MAX - 1);
            let tick = stage.oracle.lock().mark();
            self.standbys.push_front((stage.memory.with_world(|world| world.clone()), tick));
        }
        sleep(stage.random.millis(500..=1_500)).await;
        let fault = stage.random.pick(Fault::ALL);
        if stage.injects(fault) && stage.random.percent(12) {
            self.inject(fault);
        }
        // A deploy tests a workflow only if it arrives during a step that has a successor.
        let runs_programs = stage.fleet.workload == Workload::Programs;
        if runs_programs && stage.injects(Fault::Deploy) && stage.random.percent(10) {
            self.inject(Fault::Deploy);
        }
    }

    /// Restarts dead workers, and thaws those whose time is up.
    pub(super) fn supervise(&mut self) {
        for worker in &mut self.workers {
            if worker.process.is_dead() {
                *worker = start_worker(&self.stage);
            } else if worker.thaws_at.take_if(|at| *at <= Instant::now()).is_some() {
                worker.process.set_frozen(false);
            }
        }
    }

    pub(super) async fn stop_workers(&mut self) {
        let thaw = |worker: Worker| {
            worker.process.set_frozen(false);
            (worker.process, worker.task)
        };
        let stopping: Vec<_> = self.workers.drain(..).map(thaw).collect();
        for (process, task) in stopping {
            while !task.is_finished() && !process.is_dead() {
                sleep(Duration::from_millis(100)).await;
            }
        }
    }

    fn inject(&mut self, fault: Fault) {
        let stage = Arc::clone(&self.stage);
        let at = stage.random.within(0..=self.workers.len() as u64 - 1) as usize;
        let (worker, lasts) = (&mut self.workers[at], stage.random.millis(100..=60_000));
        let id = worker.process.id;
        let event = match fault {
            Fault::Kill => {
                worker.process.kill();
                format!("process {id} is killed")
            }
            Fault::Freeze if worker.thaws_at.is_none() => {
                worker.process.set_frozen(true);
                worker.thaws_at = Some(Instant::now() + lasts);
                format!("process {id} freezes for {lasts:?}")
            }
            Fault::Partition => {
                worker.network.cut(lasts);
                format!("process {id} is cut off for {lasts:?}")
            }
            Fault::Deploy if worker.thaws_at.is_none() => {
                *worker = start_worker(&stage);
                format!("process {id} shuts down for process {}", worker.process.id)
            }
            Fault::ClockStep => self.step_clock(),
            Fault::Failover => self.fail_over(),
            // The network and the producers inject the last three.
            Fault::Freeze
            | Fault::Deploy
            | Fault::LostMessage
            | Fault::DroppedFuture
            | Fault::Poison => return,
        };
        stage.oracle.lock().injected(fault, id, event);
    }

    fn step_clock(&mut self) -> String {
        let before = std::mem::replace(&mut self.skew, self.stage.random.within(0..=2 * SKEW_MAX));
        let (step, is_forward) =
            (Duration::from_millis(self.skew.abs_diff(before)), self.skew > before);
        // The oracle must see the latest time that the clock has shown.
        self.stage.audit();
        self.stage.memory.with_world(|world| {
            world.now = if is_forward {
                world.now.after(step.into())
            } else {
                world.now.before(step.into())
            };
            if is_forward {
                self.stage.oracle.lock().clock_jumped(world.now);
            }
        });
        format!(
            "the database's clock jumps {} by {step:?}",
            if is_forward { "ahead" } else { "back" }
        )
    }

    fn fail_over(&mut self) -> String {
        let lag = self.stage.random.within(0..=self.standbys.len() as u64 - 1) as usize;
        let (standby, tick) = &self.standbys[lag];
        self.stage.memory.fail_over(standby);
        self.stage.oracle.lock().rewind(*tick);
        self.standbys.clear();
        format!("a failover loses about {} s of commits", lag + 1)
    }
}

fn start_worker(stage: &Arc<Stage>) -> Worker {
    let (process, network) = (stage.scheduler.start_process(), Network::new(stage));
    let (_running, stop) = oneshot::channel();
    let task =
        process.spawn(handler::work(Arc::clone(stage), process.clone(), network.clone(), stop));
    Worker { process, network, _running, task, thaws_at: None }
}
