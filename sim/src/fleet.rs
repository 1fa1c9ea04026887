//! A deterministic simulation of a fleet: the shipped [`awa::Client`] and [`awa::Worker`] on an
//! in-memory database, under virtual time.
//!
//! A seed chooses the workload, the faults and the order in which tasks run, so a failing seed
//! replays exactly.
//!
//! ```
//! use std::time::Duration;
//!
//! let fleet = awa_sim::fleet::Fleet::new(7).duration(Duration::from_secs(20));
//! let report = fleet.run().unwrap_or_else(|violation| panic!("{violation}"));
//! assert!(report.jobs > 0);
//! ```

mod audit;
mod faults;
mod handler;
mod limits;
mod logs;
mod network;
mod operator;
mod oracle;
mod producer;
mod programs;
mod random;
mod rates;
mod scheduler;
mod scripted;
mod stage;
mod timing;
mod trace;
mod workflows;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use awa_model_tests::world::Mutation;
pub use faults::Fault;
use random::Random;
use stage::Stage;
use tokio::time::Instant;

/// The settings of one simulation. The seed chooses whatever is not set.
#[derive(Clone, Debug)]
pub struct Fleet {
    seed: u64,
    workers: u64,
    duration: Duration,
    faults: BTreeSet<Fault>,
    /// The mean time between two calls of a producer.
    enqueue_every: Duration,
    /// Whether connections go through a transaction pooler, which hides failovers.
    is_pooled: bool,
    /// Whether tracked jobs, signals, steps, dependencies, hooks and batches join the workload.
    has_workflows: bool,
    /// The queue on which an operator sets limits, if any.
    limited_queue: Option<&'static str>,
    workload: Workload,
    /// Whether all programs are orders.
    has_only_orders: bool,
    /// Whether workers pass several jobs to each call of their handler.
    has_chunks: bool,
    /// Whether each handler takes a cost from one named rate.
    has_named_rate: bool,
    mutation: Mutation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Workload {
    Mixed,
    /// A scene, which has its own faults.
    Scripted,
    Programs,
}

impl Fleet {
    /// Two to five workers for five minutes, with about half of the kinds of fault. Every fifth
    /// seed has no faults, and checks timing and progress instead.
    ///
    /// Half of the seeds add workflows to the workload, and half add limits. Those from 1,000,000
    /// always have workflows, and those from 2,000,000 always have both.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let random = Random::new(seed);
        Self {
            seed,
            workers: random.within(2..=5),
            duration: Duration::from_secs(300),
            faults: Fault::ALL
                .iter()
                .copied()
                .filter(|_| random.percent(50) && seed % 5 != 4)
                .collect(),
            enqueue_every: Duration::from_millis(random.pick(&[500, 1_500, 4_000, 15_000])),
            is_pooled: random.percent(30),
            has_workflows: seed >= 1_000_000 || random.percent(50),
            limited_queue: (seed >= 2_000_000 || random.percent(50))
                .then(|| random.pick(&stage::QUEUES)),
            workload: Workload::Mixed,
            has_only_orders: false,
            has_chunks: false,
            has_named_rate: false,
            mutation: Mutation::None,
        }
    }

    /// A scripted scene, in which every outcome and its time are predicted. The scene chooses its own
    /// workers, duration and faults.
    #[must_use]
    pub fn scripted(seed: u64) -> Self {
        Self {
            workload: Workload::Scripted,
            is_pooled: false,
            limited_queue: None,
            ..Self::new(seed)
        }
    }

    /// Random workflow programs for a minute, which meet an outage, an operator and faults other than
    /// [`Fault::Failover`]. They must end as a reference interpreter allows, before and after a downstream retry.
    #[must_use]
    pub fn programs(seed: u64) -> Self {
        let (workload, duration) = (Workload::Programs, Duration::from_secs(60));
        Self { workload, duration, workers: 2 + seed % 2, limited_queue: None, ..Self::new(seed) }
    }

    /// Like [`Fleet::programs`], but every program is an order, which must never be both shipped and refunded.
    #[must_use]
    pub fn orders(seed: u64) -> Self {
        Self { has_only_orders: true, ..Self::programs(seed) }
    }

    /// The mixed workload for two minutes, with kills and deploys, on workers that run it in chunks. A job can lose an attempt
    /// to another job of its chunk, which only runs with faults allow for.
    #[must_use]
    pub fn chunks(seed: u64) -> Self {
        let fleet = Self::new(seed).duration(Duration::from_secs(120));
        let fleet = fleet.faults([Fault::Kill, Fault::Deploy]);
        Self { has_chunks: true, enqueue_every: Duration::from_millis(500), ..fleet }
    }

    /// The mixed workload for a minute, with kills, freezes and deploys, in which all handlers share an overloaded named rate.
    /// Odd seeds run in chunks.
    #[must_use]
    pub fn named_rate(seed: u64) -> Self {
        let fleet = Self::new(seed).duration(Duration::from_secs(60));
        let fleet = fleet.faults([Fault::Kill, Fault::Freeze, Fault::Deploy]);
        let enqueue_every = Duration::from_secs(1);
        Self { has_named_rate: true, has_chunks: seed % 2 == 1, enqueue_every, ..fleet }
    }

    fn is_scripted(&self) -> bool {
        self.workload == Workload::Scripted
    }

    /// Sets the number of worker processes.
    #[must_use]
    pub fn workers(self, workers: std::num::NonZeroU8) -> Self {
        Self { workers: workers.get().into(), ..self }
    }

    /// Sets how long producers and faults go on. The run then continues until all jobs have finished.
    #[must_use]
    pub fn duration(self, duration: Duration) -> Self {
        Self { duration, ..self }
    }

    /// Sets the kinds of fault to inject.
    #[must_use]
    pub fn faults(self, faults: impl IntoIterator<Item = Fault>) -> Self {
        Self { faults: faults.into_iter().collect(), ..self }
    }

    /// Plants a bug in the database, to test that the simulation finds it.
    #[must_use]
    pub fn mutation(self, mutation: Mutation) -> Self {
        Self { mutation, ..self }
    }

    /// Runs the simulation on the current thread.
    ///
    /// # Errors
    /// Returns the first guarantee that did not hold.
    ///
    /// # Panics
    /// Panics if called inside a tokio runtime, or if no runtime can be created.
    pub fn run(&self) -> Result<Report, Violation> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build();
        let runtime = runtime.unwrap_or_else(|error| panic!("cannot create a runtime: {error}"));
        runtime.block_on(async {
            let (stage, begun) = (Stage::new(self.clone()), Instant::now());
            let _logs = logs::capture(Arc::clone(&stage.oracle));
            stage.play().await;
            let mut oracle = stage.oracle.lock();
            match oracle.violation.take() {
                Some((what, trace)) => Err(Violation { seed: self.seed, what, trace }),
                None => Ok(Report {
                    simulated: begun.elapsed(),
                    jobs: (oracle.stored.len() + oracle.programs.stored()) as u64,
                    attempts: oracle.attempts,
                    faults: std::mem::take(&mut oracle.faults),
                    workflows: std::mem::take(&mut oracle.workflows.coverage),
                    limits: std::mem::take(&mut oracle.limited.coverage),
                    timing: std::mem::take(&mut oracle.timing.coverage),
                    scripted: std::mem::take(&mut oracle.scripted),
                    digest: oracle.trace.digest(),
                }),
            }
        })
    }
}

/// What happened in a run in which every guarantee held.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The virtual time that passed.
    pub simulated: Duration,
    /// The jobs that were stored and finished.
    pub jobs: u64,
    /// The handlers that started.
    pub attempts: u64,
    /// How often each kind of fault was injected.
    pub faults: BTreeMap<Fault, u64>,
    /// How often each feature of workflows was checked, by name.
    pub workflows: BTreeMap<&'static str, u64>,
    /// How often each guarantee of limits was put to the test, by name.
    pub limits: BTreeMap<&'static str, u64>,
    /// How often each guarantee about time was checked, by name. A run with faults checks few.
    pub timing: BTreeMap<&'static str, u64>,
    /// How often each prediction of a scripted scene was checked, by name.
    pub scripted: BTreeMap<&'static str, u64>,
    /// A hash of all events and their times. Equal settings give equal digests.
    pub digest: u64,
}

/// A guarantee that did not hold. It displays with the events that led to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    seed: u64,
    what: String,
    trace: Vec<String>,
}

impl Violation {
    /// What went wrong, without the trace.
    #[must_use]
    pub fn summary(&self) -> &str {
        &self.what
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}: {}", self.seed, self.what)?;
        self.trace.iter().try_for_each(|event| write!(f, "\n  {event}"))
    }
}

impl std::error::Error for Violation {}

fn locked<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
