//! Keeps an installation in shape: promotes, rescues, rotates, prunes and rolls up. One process
//! leads; `awa-core`'s election, duties and ring policy decide.

mod activity;
mod cancels;
pub(crate) mod candidacy;
mod checks;
mod keys;
#[cfg(feature = "metrics")]
pub(crate) mod measure;
mod promotion;
mod pruning;
mod requests;
mod rescue;
mod retention;
mod sequences;
pub(crate) mod settings;
pub(crate) mod shortcut;
mod silence;
mod summaries;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ops::{MeasureRetained, MeasureRings, RollupOutcome, RotateOutcome};
use awa_driver::core::runtime::leader::{Election, ElectionAction, ElectionConfig};
use awa_driver::core::runtime::maintenance_schedule::{
    Duty, DutyReport, MaintenanceSchedule, MaintenanceScheduleConfig,
};
use awa_driver::core::runtime::policy::{RingAction, RingObservation, RingPolicy, RingReport};
use awa_driver::core::runtime::ring_forecast::RingForecast;
use awa_driver::core::runtime::sequence_repair::SequenceRepair;
use awa_driver::core::runtime::silence::Silence;
use awa_driver::core::sequences::Witness;
use awa_driver::core::{
    Instant, JobKey, Ring, Segment, Slot, Span, StoredRetention, limits, map_of,
};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use self::candidacy::Candidate;
use self::pruning::{Tried, Waiting};
pub use self::settings::Maintenance;
use crate::catch_panic::operate;
use crate::client::Client;
use crate::clock::HostClock;

/// The longest wait for the lease of leadership: well below the lease's duration, to leave time for
/// another try.
const LEASE_WITHIN: Duration = Duration::from_secs(3);

/// Time for duties under way to end at a shutdown: less than the 10 s after which Docker kills.
pub(crate) const FINISH_WITHIN: Duration = Duration::from_secs(8);

/// A timer that fires this much too late means that the process was frozen.
const FROZEN: Duration = Duration::from_secs(1);

/// Maintenance counters and ring state, updated while this process is the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MaintenanceStats {
    /// Whether this process is the leader.
    pub leading: bool,
    /// Due jobs made available.
    pub promoted: u64,
    /// Attempts failed because of their deadline or an unresponsive worker.
    pub rescued: u64,
    /// Slots opened.
    pub rotated: u64,
    /// Slots pruned.
    pub pruned: u64,
    /// Waiting jobs carried to the open slot so that their slot could be pruned.
    pub carried_waiting_jobs: u64,
    /// Failed jobs carried. Divided by the number of failures, this is the rewrites per job.
    pub carried_failed_rows: u64,
    /// Slots rolled up.
    pub rolled_up: u64,
    /// The last observed state of each ring.
    pub rings: BTreeMap<Ring, RingReport>,
}

/// Runs maintenance in the background whenever this process is the leader.
pub struct MaintenanceService {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
    stats: Arc<watch::Sender<MaintenanceStats>>,
    /// Stores this process's retention. It stops when this is dropped.
    _publisher: Option<JoinSet<()>>,
    /// Reports metrics. It stops when this is dropped.
    #[cfg(feature = "metrics")]
    _reporter: JoinSet<()>,
}

impl MaintenanceService {
    /// Joins the leader election, and stores the retention in the background.
    #[must_use]
    pub fn start(client: Client, maintenance: Maintenance) -> Self {
        let candidate = Candidate::new(&client);
        Self::start_with(client, maintenance, false, candidate)
    }

    /// Like [`MaintenanceService::start`]. `is_published`: the retention is already stored.
    fn start_with(
        client: Client,
        maintenance: Maintenance,
        is_published: bool,
        candidate: Candidate,
    ) -> Self {
        let publish =
            || client.process().spawn_owned(maintenance.publish_eventually(client.clone()));
        let _publisher = (!is_published).then(publish);
        let (stop, stopped) = watch::channel(false);
        let stats = Arc::new(watch::channel(MaintenanceStats::default()).0);
        let (client, seed) = (client.patient().for_maintenance(), client.seed());
        let clock = HostClock::start();
        #[cfg(feature = "metrics")]
        let _reporter =
            client.process().spawn_owned(measure::report(client.clone(), stats.subscribe()));
        let shared = Arc::new(Shared {
            policies: Mutex::new(policies(maintenance)),
            stored: Mutex::default(),
            client: client.led_by(Some(candidate.leader)),
            maintenance,
            clock,
            forecast: Mutex::default(),
            blockers: Mutex::default(),
            quiet: Mutex::default(),
            may_need_summaries: AtomicBool::new(true),
            summarized_at: Mutex::default(),
            looked_at: Mutex::new(Some(keys::anywhere(seed))),
            promotions: tokio::sync::Mutex::default(),
            requests: Mutex::new(requests::Progress::START),
            sequences: Mutex::default(),
            compared: Mutex::default(),
            overdue: Mutex::default(),
            silence: Mutex::new(Silence::new(client.heartbeats())),
            stats: Arc::clone(&stats),
        });
        let leader = Leader {
            election: Election::new(ElectionConfig::new(seed)),
            duties: MaintenanceSchedule::new(MaintenanceScheduleConfig::new(seed)),
            candidate,
            working: JoinSet::new(),
            tasks: Vec::new(),
            clock,
            shared,
            watching: JoinSet::new(),
            said_forbidden: false,
        };
        Self {
            stop,
            task: client.process().spawn(leader.run(stopped)),
            stats,
            _publisher,
            #[cfg(feature = "metrics")]
            _reporter,
        }
    }

    /// Returns the current statistics.
    #[must_use]
    pub fn stats(&self) -> MaintenanceStats {
        self.stats.borrow().clone()
    }

    /// Subscribes to changes in the statistics.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<MaintenanceStats> {
        self.stats.subscribe()
    }

    /// Finishes running tasks and resigns leadership. A task still blocked on a lock or an
    /// unreachable server after 8 s is aborted and rolled back.
    pub async fn shutdown(self) {
        self.end_by(tokio::time::Instant::now() + FINISH_WITHIN).await;
    }

    /// Like [`MaintenanceService::shutdown`], with another limit.
    pub(crate) async fn end_by(mut self, limit: tokio::time::Instant) {
        self.stop.send_replace(true);
        match tokio::time::timeout_at(limit, &mut self.task).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::error!(%error, "maintenance stopped unexpectedly in this process")
            }
            // Dropping the task stops its duties where they are.
            Err(_) => tracing::warn!(
                "maintenance did not stop in time; aborting its tasks and rolling back their uncommitted work"
            ),
        }
    }
}

impl Drop for MaintenanceService {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn policies(maintenance: Maintenance) -> BTreeMap<Ring, RingPolicy> {
    let policy = |ring| RingPolicy::new(maintenance.policy(ring, StoredRetention::default()));
    map_of(Ring::ALL.map(|ring| (ring, policy(ring))))
}

struct Shared {
    client: Client,
    maintenance: Maintenance,
    policies: Mutex<BTreeMap<Ring, RingPolicy>>,
    forecast: Mutex<Option<RingForecast>>,
    blockers: Mutex<pruning::Blockers>,
    stored: Mutex<StoredRetention>,
    clock: HostClock,
    /// The last unique key that was looked at; `None`: begin with the first.
    looked_at: Mutex<Option<JobKey>>,
    quiet: Mutex<Option<activity::Quiet>>,
    /// Whether the rings were measured, or slots were found, since the last search for slots to summarise.
    may_need_summaries: AtomicBool,
    summarized_at: Mutex<BTreeMap<Slot, tokio::time::Instant>>,
    promotions: tokio::sync::Mutex<promotion::Promotions>,
    requests: Mutex<requests::Progress>,
    sequences: Mutex<SequenceRepair<Witness>>,
    /// The last comparison of the sequences, if it found them right.
    compared: Mutex<Option<activity::Audit>>,
    overdue: Mutex<rescue::Overdue>,
    silence: Mutex<Silence>,
    stats: Arc<watch::Sender<MaintenanceStats>>,
}

struct Leader {
    election: Election,
    duties: MaintenanceSchedule,
    candidate: Candidate,
    working: JoinSet<Result<DutyReport, Error>>,
    /// Duties under way, by their tasks.
    tasks: Vec<(tokio::task::Id, Duty)>,
    clock: HostClock,
    shared: Arc<Shared>,
    /// A look for silent workers while another process leads.
    watching: JoinSet<()>,
    said_forbidden: bool,
}

impl Leader {
    async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        let mut stopping = false;
        loop {
            self.stand().await;
            while let Some(duty) = self.duties.poll(self.clock.now()) {
                let shared = Arc::clone(&self.shared);
                let work = async move { operate("a duty", shared.work(duty)).await };
                let task = self.shared.client.process().spawn_in(&mut self.working, work);
                self.tasks.push((task.id(), duty));
            }
            if self.election.is_out() && self.duties.running() == 0 {
                return;
            }
            let wakes = [self.election.next_wake(), self.duties.next_wake()];
            let wake = self.clock.at(wakes.into_iter().flatten().min());
            let frozen_after = wake.max(tokio::time::Instant::now()) + FROZEN;
            tokio::select! {
                biased;
                Some(done) = self.working.join_next_with_id() => match done {
                    Ok((task, done)) => self.done(task, done),
                    // A duty that panicked is repeated like any failed one.
                    Err(error) => self.done(error.id(), Err(Error::panicked("a duty", error.to_string()))),
                },
                // This also fires when the owner was dropped.
                _ = stopped.changed(), if !stopping => {
                    stopping = true;
                    self.election.resign();
                }
                () = tokio::time::sleep_until(wake) => {}
            }
            if tokio::time::Instant::now() > frozen_after {
                self.duties.handle_thawed(self.clock.now());
            }
        }
    }

    fn done(&mut self, task: tokio::task::Id, done: Result<DutyReport, Error>) {
        let now = self.clock.now();
        let Some(place) = self.tasks.iter().position(|(id, _)| *id == task) else { return };
        let (_, duty) = self.tasks.swap_remove(place);
        match done {
            Ok(report) => self.duties.handle_done(duty, report, now),
            Err(error) if error.is_not_leading() => {
                tracing::info!(
                    ?duty,
                    "skipped a maintenance task: this process has lost the leader lease"
                );
                self.duties.handle_done(duty, DutyReport::default(), now);
            }
            Err(error) => {
                self.shared.client.log_failed(&format!("maintenance ({duty:?})"), &error);
                self.duties.handle_failed(duty, now);
            }
        }
    }

    /// Carries out the election's actions.
    async fn stand(&mut self) {
        while let Some(action) = self.election.poll(self.clock.now()) {
            match action {
                ElectionAction::Ask => self.ask_to_lead().await,
                ElectionAction::Lead => {
                    tracing::info!("this process is now the maintenance leader");
                    self.shared.sequences().lead();
                    *self.shared.compared() = None;
                    self.shared.forget_overdue();
                    self.stop_watching();
                    self.duties.lead(self.clock.now());
                    self.lead(true);
                }
                ElectionAction::StepDown => {
                    tracing::info!("this process is no longer the maintenance leader");
                    self.duties.step_down();
                    self.shared.silence().clear();
                    self.lead(false);
                }
                ElectionAction::Release => {
                    if let Err(error) = self.ask_for(Span::ZERO).await {
                        tracing::debug!(error = %format_args!("{error:#}"), "could not release the leader lease; it will expire");
                    }
                    self.election.handle_released();
                }
            }
        }
    }

    fn lead(&self, leading: bool) {
        self.shared.stats.send_modify(|s| s.leading = leading);
    }
}

impl Shared {
    async fn work(&self, duty: Duty) -> Result<DutyReport, Error> {
        match duty {
            Duty::Promote => self.promote().await,
            Duty::Rescue => self.rescue().await,
            Duty::TendRings => self.tend_rings().await,
            Duty::Rollup => self.roll_up().await,
        }
    }

    async fn roll_up(&self) -> Result<DutyReport, Error> {
        let outcomes = self.client.rollup().await;
        // This also samples the activity, which matters most while something is failing.
        if let Err(error) = self.forget_keys().await {
            self.client.log_failed("deleting unused unique keys", &error);
        }
        if let Err(error) = self.summarize().await {
            self.client.log_failed("summarising sealed slots", &error);
        }
        let outcomes = outcomes?;
        for outcome in &outcomes {
            if let RollupOutcome::Deferred { pinned_by } = outcome {
                tracing::debug!(pinned_by, "rollup deferred: the horizon is pinned");
            }
        }
        let folded = |o: &&RollupOutcome| matches!(o, RollupOutcome::Folded { .. });
        let done = outcomes.iter().filter(folded).count() as u64;
        self.stats.send_if_modified(|s| {
            s.rolled_up += done;
            done > 0
        });
        Ok(DutyReport { done, more: false, next_due: None })
    }

    /// Maintains all rings. A failure in one ring does not stop the others (law 7).
    async fn tend_rings(&self) -> Result<DutyReport, Error> {
        if let Err(error) = self.tend_sequences().await {
            self.client.log_failed("comparing sequences with their rows", &error);
        }
        let (mut all, mut failed) = (DutyReport::default(), None);
        let mut observed = self.forecast_or_observe().await?;
        for ring in Ring::ALL {
            let tended = self.tend(ring, observed.remove(&ring)).await;
            if !matches!(tended, Ok(DutyReport { done: 0, .. })) {
                // It may have taken minutes.
                observed.clear();
            }
            match tended {
                Ok(DutyReport { done, next_due, .. }) => {
                    all.done += done;
                    all.next_due = all.next_due.into_iter().chain(next_due).min();
                }
                Err(error) if error.is_connection() || error.is_not_leading() => return Err(error),
                Err(error) => {
                    tracing::debug!(%ring, error = %format_args!("{error:#}"), "maintenance of a ring failed");
                    failed = failed.or(Some(error));
                }
            }
        }
        failed.map_or(Ok(all), Err)
    }

    /// Maintains a ring. `observed`: a look at it that was just taken.
    async fn tend(
        &self,
        ring: Ring,
        mut observed: Option<RingObservation>,
    ) -> Result<DutyReport, Error> {
        let mut report = DutyReport::default();
        // Upper bound, in case a policy is never content: a ring has at most this many slots to
        // prune and one to open.
        for _ in 0..=limits::QUEUE_SLOTS {
            let observed = match observed.take() {
                Some(observed) => observed,
                None => self.observe(ring).await?,
            };
            let now = observed.view.now;
            match self.decide(ring, &observed)? {
                RingAction::Nothing { until } => {
                    report.next_due = Some(until.since(now));
                    break;
                }
                RingAction::Full { until, report: full, is_alarm } => {
                    if is_alarm {
                        pruning::warn_full(ring, &full, self.client.sql());
                    }
                    report.next_due = Some(until.since(now));
                    break;
                }
                RingAction::Rotate => {
                    report.done += self.rotate(ring, observed.view.current).await?;
                }
                RingAction::Prune { slots, wanted } => {
                    report.done += self.prune(ring, &slots, wanted, now).await?;
                }
                RingAction::PruneWithWaiting { slot } => {
                    let tried = self.try_to_prune(ring, slot, Waiting::GoAlong, now).await?;
                    report.done += u64::from(tried == Tried::Pruned);
                }
            }
        }
        Ok(report)
    }

    /// Looks at all rings in one transaction; at none if one of them can't be read, so that this keeps nobody from the others.
    async fn observe_all(&self) -> Result<BTreeMap<Ring, RingObservation>, Error> {
        self.may_need_summaries.store(true, Ordering::Relaxed);
        let floor = |ring| (ring, self.maintenance.floor(ring, StoredRetention::default()));
        let measure = MeasureRings { rings: Ring::ALL.into_iter().map(floor).collect() };
        match self.client.run_settled(MeasureRetained::new(measure)).await {
            Ok((stored, all)) => {
                self.adopt(stored);
                let observed = all.into_iter().map(|(view, loads)| RingObservation { view, loads });
                Ok(map_of(Ring::ALL.into_iter().zip(observed)))
            }
            Err(error) if error.is_connection() || error.is_not_leading() => Err(error),
            Err(error) => {
                tracing::debug!(error = %format_args!("{error:#}"), "a ring can't be observed");
                Ok(BTreeMap::new())
            }
        }
    }

    async fn observe(&self, ring: Ring) -> Result<RingObservation, Error> {
        let (view, loads) = self.client.measure_ring(ring, self.retention_of(ring)).await?;
        Ok(RingObservation { view, loads })
    }

    fn decide(&self, ring: Ring, observed: &RingObservation) -> Result<RingAction, Error> {
        let mut policies = self.policies();
        let Some(policy) = policies.get_mut(&ring) else {
            return Ok(RingAction::Nothing { until: Instant::LAST });
        };
        let decided = policy.decide(observed);
        let report = policy.report(observed);
        let alarms = policy.take_alarms(observed.view.now);
        drop(policies);
        for held in alarms {
            tracing::error!(%ring, slot = held.segment.slot.0, "{held}");
        }
        self.stats.send_if_modified(|s| s.rings.insert(ring, report.clone()) != Some(report));
        decided.map_err(|fault| Error::fault("plan the maintenance of a ring", fault))
    }

    async fn rotate(&self, ring: Ring, from: Segment) -> Result<u64, Error> {
        match self.client.rotate_away_from(ring, from).await? {
            RotateOutcome::Rotated { sealed, opened } => {
                tracing::info!(%ring, %sealed, %opened, "rotated");
                self.stats.send_modify(|s| s.rotated += 1);
                Ok(1)
            }
            RotateOutcome::AlreadyRotated { .. } | RotateOutcome::RingFull { .. } => Ok(0),
        }
    }
}
