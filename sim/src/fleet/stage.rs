//! The state that all parts of a simulation share, and the course of a run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa::engine::rules::Floor;
use awa::testing::{Memory, World};
use awa::{Client, Error};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::faults::{Fault, Nemesis};
use super::limits::operator::Operator;
use super::network::Network;
use super::oracle::SharedOracle;
use super::random::Random;
use super::scheduler::{Process, Scheduler};
use super::{Fleet, Workload, operator, producer, programs, scripted, timing, workflows};

/// The queues. The first has two shards, and the second keeps dead letters.
pub(super) const QUEUES: [&str; 2] = ["a", "b"];
pub(super) const FAILED_RETENTION: Duration = Duration::from_secs(120);
/// How long jobs have to finish after the last fault. Retries back off, and each death costs up to 45 s.
const SETTLE_WITHIN: Duration = Duration::from_secs(1_800);

pub(super) struct Stage {
    pub(super) fleet: Fleet,
    pub(super) memory: Memory,
    pub(super) random: Random,
    pub(super) scheduler: Arc<Scheduler>,
    pub(super) oracle: Arc<SharedOracle>,
    /// Whether producers and faults have stopped.
    is_calm: AtomicBool,
}

impl Stage {
    pub(super) fn new(fleet: Fleet) -> Arc<Self> {
        let random = Random::new(!fleet.seed);
        // Small rings wrap around sooner, and cost fewer locks.
        let mut world = World::new(6, 2, 4);
        world.mutation = fleet.mutation;
        // The programs are repaired after a prune without a floor.
        let runs_programs = fleet.workload == Workload::Programs;
        let floor = if runs_programs { Duration::ZERO } else { FAILED_RETENTION };
        world.record_history(Floor::new(floor.into()));
        Arc::new(Self {
            memory: awa::testing::driver(world),
            scheduler: Scheduler::new(random.next()),
            oracle: Arc::new(SharedOracle::new()),
            is_calm: AtomicBool::new(false),
            fleet,
            random,
        })
    }

    pub(super) fn is_calm(&self) -> bool {
        self.is_calm.load(Ordering::Relaxed)
    }

    pub(super) fn injects(&self, fault: Fault) -> bool {
        let is_allowed = match self.fleet.workload {
            Workload::Mixed => true,
            Workload::Scripted => false,
            // A replay may take another path once a stored step is lost.
            Workload::Programs => fault != Fault::Failover,
        };
        self.fleet.faults.contains(&fault) && is_allowed && !self.is_calm()
    }

    pub(super) async fn client(
        &self,
        process: &Process,
        network: Network,
    ) -> Result<Client, Error> {
        Ok(Client::with_driver(network, "awa").await?.on_host(Arc::new(process.clone())))
    }

    /// Compares the database with what was observed.
    pub(super) fn audit(&self) {
        self.memory.with_world(|world| self.oracle.lock().audit(world));
    }

    /// Checks the database's invariants, and the safety properties of the TLA+ models.
    pub(super) fn check_safety(&self) {
        let check =
            |world: &mut World| world.check_safety().and_then(|()| world.check_invariants());
        if let Err(broken) = self.memory.with_world(check) {
            self.oracle.lock().violate(&[], broken.to_string());
        }
    }

    /// Runs the simulation to its end or its first violation.
    pub(super) async fn play(self: &Arc<Self>) {
        tokio::spawn(Arc::clone(&self.scheduler).run());
        let process = self.scheduler.start_process();
        let directed = process.spawn(Arc::clone(self).direct(process.clone())).await;
        let failure = match directed {
            Ok(Ok(())) => return self.check_safety(),
            Ok(Err(error)) => format!("a call failed although no fault was active: {error:#}"),
            Err(error) => format!("the simulation ended early: {error}"),
        };
        self.oracle.lock().violate(&[], failure);
    }

    async fn direct(self: Arc<Self>, process: Process) -> Result<(), Error> {
        if self.fleet.is_scripted() {
            scripted::play(self).await;
            return Ok(());
        }
        let admin = Client::with_driver(self.memory.clone(), "awa").await?;
        let admin = admin.on_host(Arc::new(process));
        admin.declare_queue(QUEUES[0], 2).await?;
        admin.declare_queue(QUEUES[1], 1).await?;
        admin.keep_dead_letters(QUEUES[1], self.random.percent(50)).await?;
        if self.fleet.workload == Workload::Programs {
            return programs::play(&self, &admin).await;
        }

        let mut nemesis = Nemesis::new(&self);
        let mut users = Vec::new();
        for is_operator in [false, false, true] {
            let (stage, process) = (Arc::clone(&self), self.scheduler.start_process());
            let client = self.client(&process, Network::new(&self)).await?;
            users.push(if is_operator {
                process.spawn(operator::operate(stage, client))
            } else {
                process.spawn(producer::produce(stage, client, process.clone()))
            });
        }
        if self.fleet.has_workflows {
            let (stage, process) = (Arc::clone(&self), self.scheduler.start_process());
            let client = self.client(&process, Network::new(&self)).await?;
            users.push(process.spawn(workflows::producer::produce(stage, client, process.clone())));
        }
        if let Some(queue) = self.fleet.limited_queue {
            let (stage, process) = (Arc::clone(&self), self.scheduler.start_process());
            let client = self.client(&process, Network::new(&self)).await?;
            users.push(process.spawn(Operator { stage, client, queue }.operate()));
        }
        if self.fleet.faults.is_empty() {
            self.scheduler.start_process().spawn(timing::watch_progress(Arc::clone(&self)));
        }
        self.inject_faults(&mut nemesis, users).await;
        for queue in QUEUES {
            admin.resume(Some(queue)).await?;
        }
        if let Some(queue) = self.fleet.limited_queue {
            let operator = Operator { stage: Arc::clone(&self), client: admin.clone(), queue };
            operator.relax().await?;
            self.settle(&mut nemesis).await;
            if self.is_sound() {
                operator.conclude(&mut nemesis).await?;
            }
        }
        self.settle(&mut nemesis).await;
        nemesis.stop_workers().await;
        self.conclude(&admin).await
    }

    /// Injects faults for the fleet's duration, and then waits for the users to stop.
    pub(super) async fn inject_faults(
        &self,
        nemesis: &mut Nemesis,
        users: impl IntoIterator<Item = JoinHandle<()>>,
    ) {
        let end = Instant::now() + self.fleet.duration;
        while Instant::now() < end && self.is_sound() {
            nemesis.step().await;
        }
        self.is_calm.store(true, Ordering::Relaxed);
        for user in users {
            if let Err(error) = user.await {
                self.oracle.lock().violate(&[], format!("a client ended early: {error}"));
            }
        }
    }

    pub(super) fn is_sound(&self) -> bool {
        self.oracle.lock().violation.is_none()
    }

    /// Waits until no job is unfinished.
    async fn settle(&self, nemesis: &mut Nemesis) {
        let give_up = Instant::now() + SETTLE_WITHIN;
        while self.is_sound() {
            nemesis.supervise();
            sleep(Duration::from_secs(2)).await;
            let Some(row) = self.memory.with_world(|world| self.oracle.lock().audit(world)) else {
                return;
            };
            if Instant::now() >= give_up {
                self.oracle.lock().never_finished(&row);
            }
        }
    }

    async fn conclude(&self, admin: &Client) -> Result<(), Error> {
        let retention = admin.retention().await?.failed;
        if self.fleet.faults.is_empty() && retention != Some(FAILED_RETENTION) {
            self.oracle.lock().violate(&[], format!("the stored retention is {retention:?}"));
        }
        let mut counts = Vec::new();
        for queue in QUEUES {
            counts.push(admin.counts(queue).await?);
        }
        let restored = admin.restored_counts().await?.values().sum();
        self.memory.with_world(|world| self.oracle.lock().conclude(world, &counts, restored));
        workflows::conclude(self, admin).await
    }
}
