//! Claims jobs as the scheduler says and starts their handlers.

mod eras;
mod limited;
mod obstacles;
mod polls;
mod shared;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::TryLane;
use awa_driver::core::ops::{ClaimOutcome, LaneLock};
use awa_driver::core::runtime::lane_discovery::{LaneDiscovery, Look};
use awa_driver::core::runtime::limited::LimitedClaims;
use awa_driver::core::runtime::scheduler::{
    Claimed, LaneSpec, QueueNo, QueueSpec, Scheduler, SchedulerAction, SchedulerConfig, Wake,
};
use awa_driver::core::runtime::windows::Windows;
use awa_driver::core::{Fault, Lane, LaneId, QueueName, Refusal, Span, Window};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

use crate::attempt::{StopReason, StopSignal};
use crate::catch_panic::operate;
use crate::client::Client;
use crate::clock::HostClock;
use crate::job::held::HeldJob;
use crate::worker::cancels::honour_cancels;
use crate::worker::copies::Copies;
use crate::worker::heartbeat::HeldLease;
use crate::worker::listen::Woken;
use crate::worker::places::Member;
use crate::worker::run::{Event, PlaceFreed, Runner};
use crate::worker::{WorkerStats, measure};
use eras::{Era, KnownHistory};
use limited::{Limited, LimitedDone};
use obstacles::{claim_readable, tell_holder};
use polls::PollDone;

pub(crate) struct Plan {
    pub(crate) client: Client,
    pub(crate) scheduler: SchedulerConfig,
    pub(crate) queues: BTreeMap<QueueName, u32>,
    pub(crate) places: Option<Member>,
    pub(crate) runner: Arc<Runner>,
    pub(crate) deadline: Option<Duration>,
    pub(crate) lease: HeldLease,
    pub(crate) copies: Copies,
    pub(crate) stats: Arc<watch::Sender<WorkerStats>>,
}

/// The result of a task that talks to the server.
enum Done {
    Claim { queue: QueueNo, lane: LaneId, result: Result<ClaimDone, Error> },
    Poll { result: Result<PollDone, Error> },
    Look { look: Look, result: Result<LanesFound, Error> },
    Limits { result: Result<BTreeSet<QueueName>, Error> },
    Limited { queue: QueueNo, result: Result<LimitedDone, Error> },
    LimitedPoll { queues: Vec<QueueNo>, result: Result<Option<Vec<LaneId>>, Error> },
}

/// A claim that got an answer.
struct ClaimDone {
    /// When it began, which is no later than the time from which the server counts deadlines.
    begun: tokio::time::Instant,
    era: Option<Era>,
    from: Window,
    outcome: Result<ClaimOutcome, Refusal>,
}

/// The lanes that queues have now.
type LanesFound = Vec<(QueueNo, Arc<[Lane]>)>;

pub(crate) async fn start(
    plan: Plan,
    inbox: mpsc::UnboundedReceiver<Event>,
    wakes: mpsc::Receiver<Woken>,
    draining: watch::Receiver<Option<tokio::time::Instant>>,
) -> Result<JoinHandle<()>, Error> {
    let mut specs = Vec::new();
    let mut lanes_of = Vec::new();
    let mut waiting = Vec::new();
    for (name, limit) in &plan.queues {
        let lanes = plan.client.find_lanes(name).await?;
        lanes_of.push(lanes.iter().map(|l| l.lane).collect());
        waiting.push(VecDeque::new());
        let limit = if plan.places.is_some() { 0 } else { *limit };
        specs.push(QueueSpec { limit, lanes: lanes.iter().map(spec).collect() });
    }
    let (clock, process) = (HostClock::start(), Arc::clone(plan.client.process()));
    let holdings = plan.lease.holdings().clone();
    let claimer = Claimer {
        lane_discovery: LaneDiscovery::new(specs.len(), clock.now()),
        scheduler: Scheduler::new(plan.scheduler, specs),
        history: KnownHistory::new(plan.copies.clone(), holdings, plan.deadline.map(Into::into)),
        plan,
        lanes_of,
        windows: Windows::default(),
        paused: BTreeSet::new(),
        limited: Limited::default(),
        is_congested: false,
        waiting,
        talking: JoinSet::new(),
        running: JoinSet::new(),
        clock,
        stop: watch::channel(None).0,
    };
    Ok(process.spawn(claimer.run(inbox, wakes, draining)))
}

fn spec(lane: &Lane) -> LaneSpec {
    LaneSpec { lane: lane.lane, priority: lane.priority, shard: lane.shard }
}

/// A stop signal that is set already: the runner hands the job back without a try.
fn stopped() -> StopSignal {
    watch::channel(Some(StopReason::Shutdown)).1
}

struct Claimer {
    plan: Plan,
    scheduler: Scheduler,
    lanes_of: Vec<Vec<LaneId>>,
    lane_discovery: LaneDiscovery,
    windows: Windows<Era>,
    /// The lanes that were paused at their last poll.
    paused: BTreeSet<LaneId>,
    limited: Limited,
    /// Whether it takes no shared places, because the flushers are full.
    is_congested: bool,
    history: KnownHistory,
    /// Claimed jobs that wait for a place, by queue, in the order of their claims, with the time
    /// when the claim began.
    waiting: Vec<VecDeque<(HeldJob, tokio::time::Instant)>>,
    talking: JoinSet<Done>,
    running: JoinSet<()>,
    clock: HostClock,
    /// Holds a reason when handlers must stop.
    stop: watch::Sender<Option<StopReason>>,
}

impl Claimer {
    async fn run(
        mut self,
        mut inbox: mpsc::UnboundedReceiver<Event>,
        mut wakes: mpsc::Receiver<Woken>,
        mut draining: watch::Receiver<Option<tokio::time::Instant>>,
    ) {
        let (mut drains, holdings) = (false, self.plan.lease.holdings().clone());
        loop {
            self.end_pauses();
            self.share_places(self.clock.now());
            if self.act() {
                break;
            }
            self.claim_limited();
            self.poll_limited();
            let now = self.clock.now();
            self.share_places(now);
            let mut due = [
                self.scheduler.next_wake(),
                None,
                self.limited_wake(),
                self.demand_changes_at(now),
                self.scheduler.next_pause_end(),
            ];
            if !drains {
                self.look();
                due[1] = self.lane_discovery.next_wake();
            }
            let wake = self.clock.at(due.into_iter().flatten().min());
            tokio::select! {
                biased;
                must_stop = self.plan.lease.changed() => if must_stop {
                    self.stop_handlers();
                },
                // Before the claims: jobs of one that ends after the worker was told to stop must not begin.
                _ = draining.changed(), if !drains => {
                    drains = true;
                    self.drain(&draining);
                }
                Some(done) = self.talking.join_next() => match done {
                    Ok(Done::Claim { queue, lane, result }) => self.claimed(queue, lane, result),
                    Ok(Done::Poll { result }) => self.polled(result),
                    Ok(Done::Look { look, result }) => self.looked(look, result),
                    Ok(Done::Limits { result }) => self.found_limited(result),
                    Ok(Done::Limited { queue, result }) => self.claimed_limited(queue, result),
                    Ok(Done::LimitedPoll { queues, result }) => self.polled_limited(&queues, result),
                    Err(error) => {
                        // The scheduler would wait for ever for that task's result.
                        tracing::error!(%error, "a claim task panicked or was aborted; the worker is stopping");
                        self.plan.lease.note_claim_lost();
                        break;
                    }
                },
                Some(freed) = inbox.recv() => {
                    self.hear(freed);
                    // Thousands of attempts may end at once: take all that are there before
                    // deciding again.
                    while let Ok(freed) = inbox.try_recv() {
                        self.hear(freed);
                    }
                }
                closed = holdings.closed(), if !self.limited.is_empty() => self.note_closed(closed),
                () = shared::dealt(self.plan.places.as_ref()) => {}
                Some(woken) = wakes.recv() => self.wake(woken),
                Some(ended) = self.running.join_next() => {
                    if let Err(error) = ended && error.is_panic() {
                        tracing::error!(%error, "an attempt panicked outside its handler");
                    }
                }
                () = tokio::time::sleep_until(wake) => {}
            }
        }
        self.join_runners(&draining).await;
    }

    /// Waits for all runners: the batcher's channel closes with the last one. The scheduler no longer counts attempts that have
    /// freed their capacity, so they are stopped from here.
    async fn join_runners(&mut self, draining: &watch::Receiver<Option<tokio::time::Instant>>) {
        let mut stop_at = *draining.borrow();
        loop {
            let grace_over =
                tokio::time::sleep_until(stop_at.unwrap_or_else(tokio::time::Instant::now));
            tokio::select! {
                biased;
                ended = self.running.join_next() => if ended.is_none() {
                    return;
                },
                must_stop = self.plan.lease.changed() => if must_stop {
                    self.stop_handlers();
                },
                () = grace_over, if stop_at.is_some() => {
                    stop_at = None;
                    self.stop.send_replace(Some(StopReason::Shutdown));
                }
            }
        }
    }

    /// Stops claiming jobs.
    fn drain(&mut self, draining: &watch::Receiver<Option<tokio::time::Instant>>) {
        // If the sender is gone, the worker was dropped: stop at once.
        let deadline = (*draining.borrow()).unwrap_or_else(tokio::time::Instant::now);
        self.scheduler.drain(self.clock.tick(deadline));
    }

    /// Stops the handlers that run now, because the worker's lease is over.
    fn stop_handlers(&mut self) {
        // A shutdown's stop is permanent.
        if self.stop.borrow().is_none() {
            self.stop.send_replace(Some(StopReason::LeaseLost));
            self.stop = watch::channel(None).0;
        }
    }

    fn hear(&mut self, event: Event) {
        match event {
            Event::Freed(freed) => self.free_place(freed),
            Event::Released(queue) => self.poll_soon(queue),
            Event::Pausing(queue) => self.scheduler.handle_pausing(queue),
            Event::PauseSettled(queue, span) => {
                self.scheduler.handle_pause_settled(queue, span, self.clock.now());
            }
            Event::GroupPausing(queue, group) => self.note_group_pause(queue, &group, false),
            Event::GroupPauseSettled(queue, group) => self.note_group_pause(queue, &group, true),
        }
    }

    /// When a pause that a handler of this worker requested has ended, wakes all workers as a resume does.
    fn end_pauses(&mut self) {
        if self.scheduler.poll_pause_ends(self.clock.now()) {
            self.tell_limited(None, LimitedClaims::handle_wake);
            self.plan.client.wake_resumed();
        }
    }

    fn poll_soon(&mut self, queue: QueueNo) {
        if let Some(lane) = self.lanes_of[queue.0].first().copied() {
            self.scheduler.handle_throttled(lane, self.clock.now());
            self.tell_limited(Some(&[lane]), LimitedClaims::handle_wake);
        }
    }

    fn free_place(&mut self, PlaceFreed { queue, ran }: PlaceFreed) {
        if let Err(fault) = self.scheduler.handle_finished(queue, 1, ran.map(Into::into)) {
            tracing::error!(%fault, "scheduler invariant violated; this is a bug, please report it");
        }
    }

    /// Handles a notification. Unknown lanes belong to other queues, or are new lanes of this
    /// worker's queues.
    fn wake(&mut self, woken: Woken) {
        match woken {
            Woken::Lanes(lanes) => {
                self.tell_limited(Some(&lanes), LimitedClaims::handle_announced);
                self.notified(lanes, false);
            }
            Woken::Throttled(lanes) => {
                self.tell_limited(Some(&lanes), LimitedClaims::handle_wake);
                self.notified(lanes, true);
            }
            Woken::Unannounced => {
                let now = self.clock.now();
                for lane in self.lanes_of.iter().filter_map(|lanes| lanes.first()) {
                    self.scheduler.handle_throttled(*lane, now);
                }
                self.tell_limited(None, LimitedClaims::handle_wake);
                self.scheduler.handle_wake(Wake::All);
            }
            Woken::All => {
                self.tell_limited(None, LimitedClaims::handle_wake);
                self.scheduler.handle_wake(Wake::All);
                self.lane_discovery.handle_missed();
            }
            Woken::Often(lanes, pause) => {
                let until = self.clock.now().after(pause);
                self.tell_limited(Some(&lanes), |claims| claims.handle_frequent(until));
                lanes.into_iter().for_each(|lane| self.scheduler.handle_frequent(lane, until));
            }
            Woken::Resumed => {
                self.tell_limited(None, LimitedClaims::handle_wake);
                self.scheduler.handle_resumed(self.clock.now());
            }
        }
    }

    fn notified(&mut self, lanes: Vec<LaneId>, is_throttled: bool) {
        for lane in lanes {
            if self.lanes_of.iter().flatten().any(|known| *known == lane) {
                self.scheduler.handle_notified(lane, is_throttled, self.clock.now());
            } else {
                self.lane_discovery.handle_wake(lane);
            }
        }
    }

    /// Looks for lanes that were declared since the last look, if it is time to.
    fn look(&mut self) {
        let Some(look) = self.lane_discovery.poll(self.clock.now()) else { return };
        let names = self.plan.queues.keys().enumerate().map(|(no, name)| (QueueNo(no), name));
        let wanted = names.filter(|(no, _)| look.queues.contains(no));
        let wanted: Vec<_> = wanted.map(|(no, name)| (no, name.clone())).collect();
        let client = self.plan.client.patient();
        self.plan.client.process().spawn_in(&mut self.talking, async move {
            let find = async {
                let mut found = Vec::with_capacity(wanted.len());
                for (queue, name) in wanted {
                    found.push((queue, client.find_lanes(&name).await?));
                }
                Ok(found)
            };
            Done::Look { look, result: operate("look for lanes", find).await }
        });
    }

    fn looked(&mut self, look: Look, result: Result<LanesFound, Error>) {
        let found = match result {
            Ok(found) => found,
            Err(error) => {
                self.plan.client.log_failed("looking for new lanes", &error);
                return self.lane_discovery.handle_failed(self.clock.now());
            }
        };
        for (queue, lanes) in found {
            let known = &mut self.lanes_of[queue.0];
            for lane in lanes.iter().filter(|lane| !known.contains(&lane.lane)) {
                tracing::info!(lane = %lane.lane, "discovered a new lane; claiming its jobs too");
                self.scheduler.add_lane(queue, spec(lane));
            }
            *known = lanes.iter().map(|lane| lane.lane).collect();
        }
        self.lane_discovery.handle_looked(look, self.clock.now());
    }

    /// Carries out the scheduler's actions. True when it is drained.
    fn act(&mut self) -> bool {
        while let Some(action) = self.scheduler.poll(self.clock.now()) {
            match action {
                SchedulerAction::Begin { queue, jobs } => {
                    let stop = self.stop.subscribe();
                    self.begin(queue, jobs, &stop);
                }
                SchedulerAction::Claim { queue, lane, rows, lock, asks_first } => {
                    self.claim(queue, lane, (rows, lock), asks_first);
                }
                SchedulerAction::Poll { queues } => self.poll(&queues),
                SchedulerAction::HandBack { queue, jobs } => {
                    tracing::debug!(jobs, "releasing prefetched jobs that have not started");
                    self.begin(queue, jobs, &stopped());
                }
                SchedulerAction::Stop { running } => {
                    tracing::info!(
                        running,
                        "the shutdown grace period has expired; stopping handlers and releasing their jobs"
                    );
                    self.stop.send_replace(Some(StopReason::Shutdown));
                }
                SchedulerAction::Drained => return true,
            }
        }
        false
    }

    fn claim(&mut self, queue: QueueNo, lane: LaneId, how: (u16, LaneLock), asks_first: bool) {
        self.paused.remove(&lane);
        let (learned, history) = (self.windows.begin_claim(lane), self.history.clone());
        let deadline = self.plan.deadline.map(Into::into);
        let (client, lease) = (self.plan.client.clone(), self.plan.lease.clone());
        self.plan.client.process().spawn_in(&mut self.talking, async move {
            let claim = async {
                let (mut session, era) = history.checkout(&client).await?;
                let begun = tokio::time::Instant::now();
                let worker = lease.claim()?;
                let from = learned.in_era(era);
                if asks_first && session.run(TryLane { lane }).await? == Ok(false) {
                    return Ok(ClaimDone { begun, era, from, outcome: Err(Refusal::LaneBusy) });
                }
                let pending = lease.holdings().begin_claim();
                let from = (from, era);
                let (from, outcome) =
                    claim_readable(&mut session, &history, lane, from, how, deadline, worker)
                        .await?;
                if let Err(Refusal::LockTimeout) = outcome {
                    tell_holder(&client, &mut session, lane).await;
                }
                drop(session);
                let is_covered = |now| lease.covers(now)(begun);
                let outcome = honour_cancels(&client, outcome, is_covered).await;
                pending.hold(&outcome);
                Ok(ClaimDone { begun, era, from, outcome })
            };
            Done::Claim { queue, lane, result: operate("claim", claim).await }
        });
    }

    fn claimed(&mut self, queue: QueueNo, lane: LaneId, result: Result<ClaimDone, Error>) {
        let now = self.clock.now();
        let ClaimDone { begun, era, from, outcome } = match result {
            Ok(done) => done,
            Err(error) => {
                self.windows.handle_claim_failed(lane);
                self.claim_failed(queue, &error);
                return tell_fault(self.scheduler.handle_claim_failed(lane, now));
            }
        };
        self.windows.handle_claim(lane, era, from, &outcome);
        tell_fault(match outcome {
            Ok(outcome) if outcome.is_of_another_history() => {
                self.history_changed(era);
                self.scheduler.handle_claim_failed(lane, now)
            }
            Ok(ClaimOutcome::Claimed { jobs, bounded: more, attempted_at, .. }) => {
                let rows = jobs.len() as u16;
                let since = jobs.iter().map(|job| job.run_at).min().unwrap_or(attempted_at);
                let waited = attempted_at.since(since);
                if jobs.iter().any(|job| job.max_attempts <= 1) {
                    self.scheduler.handle_single_attempt(queue);
                }
                let jobs = jobs.into_iter().map(|job| HeldJob::new(job, attempted_at)).collect();
                self.take_jobs(queue, jobs, begun);
                self.scheduler.handle_claimed(lane, Claimed { rows, more, waited }, now)
            }
            Ok(ClaimOutcome::Rotated { .. }) => self.scheduler.handle_claimed(
                lane,
                Claimed { rows: 0, more: true, waited: Span::ZERO },
                now,
            ),
            Err(Refusal::LaneBusy) => self.scheduler.handle_lane_busy(lane, now),
            Err(Refusal::QueuePaused) => {
                self.plan.copies.paused.notify_one();
                self.find_limited();
                self.scheduler.handle_paused(lane, now)
            }
            Err(refusal @ (Refusal::LockTimeout | Refusal::Conflict)) => {
                tracing::debug!(%refusal, %lane, "a claim was refused");
                self.scheduler.handle_claim_failed(lane, now)
            }
        });
    }

    fn claim_failed(&self, queue: QueueNo, error: &Error) {
        self.history.forget();
        // An answer that can't be read may have come after COMMIT.
        if error.is_outcome_unknown() || error.is_bug() {
            self.plan.lease.note_claim_lost();
        }
        let name = self.plan.queues.keys().nth(queue.0).map_or("", QueueName::as_str);
        self.plan.client.log_failed(&format!("claiming jobs of queue {name:?}"), error);
    }

    /// Measures the jobs of a claim, and lets them wait for a place.
    fn take_jobs(&mut self, queue: QueueNo, jobs: Vec<HeldJob>, begun: tokio::time::Instant) {
        if let Some(name) = self.plan.queues.keys().nth(queue.0) {
            for job in &jobs {
                let kind = self.plan.runner.handlers.label(&job.kind);
                measure::claimed(&self.plan.client, name, kind, job.run_at, job.claimed_at);
            }
            self.plan.runner.reporter.times.claimed(name, &jobs);
        }
        self.plan.stats.send_modify(|s| s.claimed += jobs.len() as u64);
        self.waiting[queue.0].extend(jobs.into_iter().map(|job| (job, begun)));
    }

    /// Starts this many of the waiting jobs, oldest first. Those that were claimed under an earlier lease are handed
    /// back: other workers may run them.
    fn begin(&mut self, queue: QueueNo, jobs: u32, stop: &StopSignal) {
        let is_covered = self.plan.lease.covers(tokio::time::Instant::now());
        let is_followed = self.waiting[queue.0].len() > jobs as usize;
        for _ in 0..jobs {
            let Some((job, begun)) = self.waiting[queue.0].pop_front() else { break };
            let job = HeldJob { is_followed, ..job };
            let runner = Arc::clone(&self.plan.runner);
            let is_lost = runner.holdings.is_lost(job.attempt_id().claim());
            let stop = if is_covered(begun) && !is_lost { stop.clone() } else { stopped() };
            let attempt = runner.run(queue, Arc::new(job), begun, stop);
            self.plan.client.process().spawn_in(&mut self.running, attempt);
        }
        // Removes finished tasks in bulk, without a wake-up for each.
        while self.running.try_join_next().is_some() {}
    }

    fn history_changed(&self, era: Option<Era>) {
        if self.history.forget_era(era) {
            tracing::info!("the server may have restarted or been restored; searching lanes again");
        }
    }
}

fn tell_fault(noted: Result<(), Fault>) {
    if let Err(fault) = noted {
        tracing::error!(%fault, "scheduler invariant violated; this is a bug, please report it");
    }
}
