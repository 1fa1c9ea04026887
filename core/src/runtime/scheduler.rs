//! Chooses the lane that a worker process claims from next, and the number of jobs.
//!
//! A lane is claimed while it is believed to hold work: a claim that hit its limit, a poll or a
//! notification says so; a claim that came back short says otherwise. One statement polls all
//! queues together (H43), ever more rarely while nothing is found. Within a queue the more urgent
//! lane goes first, but each [`SchedulerConfig::aging_every`]th claim goes to the lane that has
//! waited longest, so that every lane has a stated longest wait ([`Scheduler::longest_wait`], H10).
//!
//! If jobs end quickly, some are claimed before there is a place for them, so that places are not
//! empty while the next claim is under way: as many as should get one within a few milliseconds,
//! or within a few claims' time if the server is far away.
//! Jobs that get no place in time are handed back. A queue of a single place is for jobs that must
//! follow one another, and nothing is claimed ahead there. Nor is it in a queue that has had a job with only
//! one attempt, which the worker's death would fail although it never started.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::num::NonZeroU32;

use super::{Backoff, Pace, Tick, earlier};
use crate::claim::lane::LaneLock;
use crate::fault::Fault;
use crate::ids::{LaneId, Priority, Shard};
use crate::limits::CLAIM_ROWS_DEFAULT;
use crate::time::Span;
use contention::Contention;
use lane_state::LaneState;
use standby::Standby;

mod choice;
mod contention;
mod inputs;
mod lane_state;
mod limited;
mod pauses;
mod shared;
mod standby;

/// A queue by its place in the list that the scheduler was made with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueNo(pub usize);

/// A queue to claim from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct QueueSpec {
    /// Jobs of this queue that may run at a time in this process; 0 pauses it.
    pub limit: u32,
    /// Its lanes.
    pub lanes: Vec<LaneSpec>,
}

/// One lane of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LaneSpec {
    /// Its id.
    pub lane: LaneId,
    /// Its priority; 1 goes first.
    pub priority: Priority,
    /// Its shard; lanes of one priority take turns.
    pub shard: Shard,
}

/// Configuration of a [`Scheduler`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SchedulerConfig {
    /// The most jobs of one claim: `claim_batch_size` (`R026-31`).
    pub claim_rows: u16,
    /// Claims in flight over all lanes. A lane never has more than one: `claimers` (`R026-31`).
    pub claims_in_flight_max: u32,
    /// Every `aging_every`th claim of a queue goes to the lane that has waited longest.
    pub aging_every: NonZeroU32,
    /// How long a claim waits for more than a few free places, so that places which free up one by
    /// one are filled together.
    pub linger: Span,
    /// Time without a free place after which waiting jobs are handed back. Jobs are claimed ahead
    /// only if they may be expected to wait for a hundredth of it, or a twentieth if claims are slow.
    pub patience: Span,
    /// The most jobs that a queue claims ahead; 0 for none.
    pub ahead_max: u32,
    /// The wait between polls when they start over.
    pub poll_first: Span,
    /// The longest wait between polls of an idle process.
    pub poll_longest: Span,
    /// The wait after a first error.
    pub retry_first: Span,
    /// The longest wait after errors in a row.
    pub retry_longest: Span,
    /// Spreads retries of several processes.
    pub seed: u64,
}

/// Two claims of the default size: more would not make them cheaper.
const AHEAD_MAX_DEFAULT: u32 = 1_024;

/// Every 8th claim of a queue goes to the lane that has waited longest.
const AGING_EVERY_DEFAULT: NonZeroU32 = NonZeroU32::new(8).expect("not zero");

impl SchedulerConfig {
    /// The defaults for attempts that must be over `deadline` after their claim: a job that waits
    /// for a place has most of that time left when it gets one.
    #[must_use]
    pub fn new(deadline: Option<Span>, seed: u64) -> Self {
        let tenth = deadline.map_or(Span::FOREVER, |span| Span::from_us(span.us() as u64 / 10));
        Self {
            claim_rows: CLAIM_ROWS_DEFAULT,
            claims_in_flight_max: 4,
            aging_every: AGING_EVERY_DEFAULT,
            linger: Span::from_ms(1),
            patience: Span::from_secs(1).min(tenth),
            ahead_max: AHEAD_MAX_DEFAULT,
            poll_first: Span::from_ms(50),
            poll_longest: Span::from_secs(2),
            retry_first: Span::from_ms(100),
            retry_longest: Span::from_secs(10),
            seed,
        }
    }
}

/// The next action for the host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SchedulerAction {
    /// Begin this many of the queue's jobs that wait for a place, in the order of their claims;
    /// then [`Scheduler::handle_finished`] for each.
    Begin {
        /// The queue.
        queue: QueueNo,
        /// Never 0.
        jobs: u32,
    },
    /// Claim up to `rows` jobs of the lane; then [`Scheduler::handle_claimed`],
    /// [`Scheduler::handle_lane_busy`], [`Scheduler::handle_paused`] or
    /// [`Scheduler::handle_claim_failed`].
    Claim {
        /// The lane's queue.
        queue: QueueNo,
        /// The lane.
        lane: LaneId,
        /// The most jobs to take; room for them is kept.
        rows: u16,
        /// How the lane is locked, from which another session may claim.
        lock: LaneLock,
        /// Ask first, in a transaction of its own, whether the lane is free. A claim sends all of its statements together, and the server
        /// prepares a search even if the first one finds the lane busy.
        asks_first: bool,
    },
    /// Find out, in one statement, which lanes of these queues hold unclaimed jobs; then
    /// [`Scheduler::handle_polled`] or [`Scheduler::handle_poll_failed`].
    Poll {
        /// The queues, by number.
        queues: Vec<QueueNo>,
    },
    /// Hand back the queue's jobs that wait for a place: none came free in time, or the worker shuts
    /// down (H60). Then report them by [`Scheduler::handle_finished`].
    HandBack {
        /// The queue.
        queue: QueueNo,
        /// Never 0.
        jobs: u32,
    },
    /// The drain's deadline has passed: stop what still runs and hand it back, then report it by
    /// [`Scheduler::handle_finished`].
    Stop {
        /// Jobs that still run.
        running: u32,
    },
    /// The drain is complete: nothing runs or is being claimed any more.
    Drained,
}

/// The result of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Claimed {
    /// Jobs taken; each is in hand until [`Scheduler::handle_finished`].
    pub rows: u16,
    /// The claim stopped at a limit, of rows or of bytes (H47), so the lane may hold more.
    pub more: bool,
    /// The longest time that one of them had waited for its claim.
    pub waited: Span,
}

/// The subject of a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Wake {
    /// A lane got a job: it is claimed without asking first.
    Lane(LaneId),
    /// Some lane of the queue got a job: the queue is polled at once.
    Queue(QueueNo),
    /// Anything may have happened, as after a reconnect: all queues are polled at once.
    All,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Queue {
    limit: u32,
    /// Whether the queue has stored limits.
    is_limited: bool,
    /// When the limited claim in flight was sent, and the most jobs that it can take.
    limited_claim: Option<(Tick, u16)>,
    /// When each waiting job of a limited claim must begin or be released, oldest first.
    begin_by: VecDeque<Tick>,
    /// Whether `limit` is the queue's current part of a shared concurrency.
    is_shared: bool,
    /// Whether a claim has returned a job with only one attempt. This never ends, or each new prefetch could send such a job to
    /// the back of its lane again.
    has_single_attempts: bool,
    /// While outcomes pause the queue: how many of them are not stored yet. Nothing is claimed or begun meanwhile.
    pausing: Option<u32>,
    running: u32,
    /// Claimed jobs without a place yet.
    waiting: u32,
    /// Since when no place came free for the waiting jobs.
    waits_since: Option<Tick>,
    run_times: RunTimes,
    /// Moving average of the duration of claims that returned jobs.
    claim_time: Span,
    /// Rows of claims in flight.
    asked: u32,
    /// Claims so far, by which the waits of lanes are measured.
    claims: u64,
    /// The process's claim count at this queue's last claim.
    served: u64,
    /// Whether the queue may have new jobs in lanes that are not known to hold any.
    woken: bool,
    /// When its last poll was sent.
    polled_at: Tick,
    /// Since when a claim has been held up for more places to free.
    lingers_since: Option<Tick>,
    /// Indexes into `Scheduler::lanes`.
    lanes: Vec<usize>,
}

impl Queue {
    const fn in_hand(&self) -> u32 {
        self.running.saturating_add(self.waiting)
    }

    fn add_claim_time(&mut self, took: Span) {
        let (average, took) = (self.claim_time.us() as u64, took.us() as u64);
        self.claim_time = Span::from_us(average - average / 8 + took / 8);
    }

    /// When the waiting jobs are handed back, unless a place comes free first.
    fn hands_back_at(&self, patience: Span) -> Option<Tick> {
        let patience = if self.has_single_attempts { Span::ZERO } else { patience };
        earlier(Some(self.waits_since?.after(patience)), self.begin_by.front().copied())
    }

    /// Counts the oldest waiting jobs as running.
    fn stop_waiting(&mut self, jobs: u32) {
        self.waiting -= jobs;
        self.running += jobs;
        self.begin_by.drain(..self.begin_by.len().saturating_sub(self.waiting as usize));
    }

    /// The number of waiting jobs that can begin now.
    fn can_begin(&self) -> u32 {
        self.waiting.min(self.limit.saturating_sub(self.running))
    }
}

/// Run time of a queue's last jobs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct RunTimes {
    jobs: u32,
    ran: Span,
}

impl RunTimes {
    /// Minimum sample size.
    const FEW: u32 = 16;
    /// Sample size at which both sums are halved, so that older jobs count less.
    const MANY: u32 = 64;

    fn add(&mut self, jobs: u32, ran: Span) {
        self.jobs = self.jobs.saturating_add(jobs);
        self.ran = Span::from_us((self.ran.us() as u64).saturating_add(ran.us() as u64));
        while self.jobs >= Self::MANY {
            self.jobs /= 2;
            self.ran = Span::from_us(self.ran.us() as u64 / 2);
        }
    }

    fn mean_us(self) -> u64 {
        (self.ran.us() as u64 / u64::from(self.jobs.max(1))).max(1)
    }

    /// The number of jobs that get one of `places` within `span`, if they run as long as the last
    /// ones. None if jobs run much longer than `span`: jobs that began together end together.
    fn begin_within(self, span: Span, places: u32) -> u64 {
        if self.jobs < Self::FEW || places == 1 {
            return 0;
        }
        let span = span.us() as u64;
        let mean = self.mean_us();
        if mean / 10 > span { 0 } else { u64::from(places).saturating_mul(span) / mean }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Lane {
    spec: LaneSpec,
    queue: usize,
    state: LaneState,
    /// When its last claim was sent.
    asked_at: Tick,
    /// The queue's claim count at this lane's last claim.
    served: u64,
    backoff: Backoff,
    retry_at: Tick,
    /// Until when the lane is taken to get new jobs all the time.
    frequent_until: Tick,
    /// The time between claims meanwhile.
    assumed: Pace,
    contention: Contention,
    standby: Standby,
}

impl Lane {
    fn is_eligible(&self, now: Tick) -> bool {
        self.state.is_ready() && self.retry_at <= now
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Polling {
    in_flight: bool,
    /// Whether the poll in flight covers all queues.
    covers_all: bool,
    next_at: Tick,
    retry_at: Tick,
    /// When all queues are polled because one may have been resumed, and when they last were.
    resumed_at: Option<Tick>,
    resumed_before: Option<Tick>,
    pace: Pace,
    backoff: Backoff,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Drain {
    deadline: Tick,
    stopped: bool,
    drained_said: bool,
}

/// The claim scheduler of one worker process.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Scheduler {
    config: SchedulerConfig,
    queues: Vec<Queue>,
    lanes: Vec<Lane>,
    claims: u64,
    claims_in_flight: u32,
    /// Limited claims have their own allowance, because a busy limited queue always has one in flight.
    limited_in_flight: u32,
    polling: Polling,
    drain: Option<Drain>,
    /// When the pauses end that this worker's outcomes have stored.
    pause_ends: BTreeSet<(Tick, QueueNo)>,
}

impl Scheduler {
    /// A scheduler over `queues`, which polls them all first.
    #[must_use]
    pub fn new(config: SchedulerConfig, queues: Vec<QueueSpec>) -> Self {
        let backoff = |n: u64| {
            Backoff::new(config.retry_first, config.retry_longest, config.seed.wrapping_add(n))
        };
        let mut scheduler = Self {
            config,
            queues: Vec::with_capacity(queues.len()),
            lanes: Vec::new(),
            claims: 0,
            claims_in_flight: 0,
            limited_in_flight: 0,
            polling: Polling {
                in_flight: false,
                covers_all: false,
                next_at: Tick::default(),
                retry_at: Tick::default(),
                resumed_at: None,
                resumed_before: None,
                pace: Pace::new(config.poll_first, config.poll_longest),
                backoff: backoff(0),
            },
            drain: None,
            pause_ends: BTreeSet::new(),
        };
        for spec in queues {
            let queue = QueueNo(scheduler.queues.len());
            scheduler.queues.push(Queue {
                limit: spec.limit,
                is_limited: false,
                limited_claim: None,
                begin_by: VecDeque::new(),
                is_shared: false,
                has_single_attempts: false,
                pausing: None,
                running: 0,
                waiting: 0,
                waits_since: None,
                run_times: RunTimes::default(),
                claim_time: Span::ZERO,
                asked: 0,
                claims: 0,
                served: 0,
                woken: true,
                polled_at: Tick::default(),
                lingers_since: None,
                lanes: Vec::new(),
            });
            for lane in spec.lanes {
                scheduler.add_lane(queue, lane);
            }
        }
        scheduler
    }

    /// The most claims of `queue` that pass between two of any of its lanes that holds work, with
    /// steady work in all the others (H10). A job at the lane's head waits no longer; one that has
    /// `n` before it, `n / claim_rows` times as long again. Several workers that share the queue may together make as many
    /// times more claims meanwhile as there are workers.
    #[must_use]
    pub fn longest_wait(&self, queue: QueueNo) -> u64 {
        u64::from(self.config.aging_every.get()) * self.queues[queue.0].lanes.len() as u64
    }

    /// The lanes of `queue` that a poll must search. The others are claimed anyway, and searching a backlog is expensive.
    #[doc(hidden)]
    pub fn unknown_lanes(&self, queue: QueueNo) -> impl Iterator<Item = LaneId> {
        let lanes = self.queues[queue.0].lanes.iter().map(|&place| &self.lanes[place]);
        lanes.filter(|lane| lane.state.is_unknown()).map(|lane| lane.spec.lane)
    }

    /// Jobs that were claimed and have not finished, of all queues.
    #[must_use]
    pub fn in_hand(&self) -> u32 {
        self.queues.iter().fold(0, |sum, queue| sum.saturating_add(queue.in_hand()))
    }

    /// Jobs of `queue` that run.
    #[must_use]
    pub fn running_of(&self, queue: QueueNo) -> u32 {
        self.queues[queue.0].running
    }

    /// Claims in flight.
    #[must_use]
    pub const fn claims_in_flight(&self) -> u32 {
        self.claims_in_flight + self.limited_in_flight
    }

    fn lane_index(&self, lane: LaneId) -> Option<usize> {
        self.lanes.iter().position(|l| l.spec.lane == lane)
    }
}
