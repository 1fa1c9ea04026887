//! Several worker processes share a lane: simulates their schedulers, with a database that answers after
//! fixed times, and counts transactions and waits. `--nocapture` prints a table.

use std::collections::{BTreeMap, VecDeque};

use awa_core::ops::LaneLock;
use awa_core::runtime::Tick;
use awa_core::runtime::listening::{Listening, ListeningAction};
use awa_core::runtime::notify_debounce::NotifyDebounce;
use awa_core::runtime::scheduler::{
    Claimed, LaneSpec, QueueNo, QueueSpec, Scheduler, SchedulerAction, SchedulerConfig, Wake,
};
use awa_core::{LaneId, Priority, Shard, Span};

use crate::dice::Dice;

const LANE: LaneId = LaneId(1);
/// Microseconds that transactions take.
const ROUND_TRIP: u64 = 100;
const SEARCH: u64 = 400;
const COMMIT: u64 = 400;
const PER_JOB: u64 = 6;
const TRY: u64 = 200;
const POLL: u64 = 300;
const NOTIFY: u64 = 300;

/// A load on a number of workers.
#[derive(Clone, Copy)]
struct Load {
    workers: usize,
    /// Jobs of a worker that run at a time.
    places: u32,
    /// Mean time between two jobs; 0: all are there at the start.
    every_us: u64,
    jobs: usize,
    run_us: u64,
    /// When the worker dies that has claimed most jobs.
    dies_us: Option<u64>,
}

/// The next event of the simulation.
#[derive(Clone, Copy, Debug)]
enum Event {
    /// A job is committed.
    Arrives,
    /// A producer may send a notification.
    Notifies,
    /// A notification reaches all workers.
    Woken,
    /// A worker's claim reaches the server.
    Claims { worker: usize, rows: u16, lock: LaneLock },
    /// The claim that has the lane commits.
    Frees,
    /// A worker hears of its claim; `None`: the lane was busy.
    Hears { worker: usize, claimed: Option<Claimed> },
    /// A worker's poll is answered.
    Polled { worker: usize, holds: bool },
    /// A job of a worker ends.
    Ends { worker: usize },
    /// A worker decides again.
    Decides { worker: usize },
    /// A worker's listener decides again.
    Listens { worker: usize },
    /// The worker that has claimed most jobs dies.
    Dies,
}

#[derive(Default)]
struct Counts {
    claims: usize,
    vain: usize,
    busy: usize,
    polls: usize,
    notifications: usize,
    /// Transactions of sessions that listen.
    heard: usize,
    waits: Vec<u64>,
}

struct Simulation {
    load: Load,
    events: BTreeMap<(u64, u64), Event>,
    numbered: u64,
    dice: Dice,
    workers: Vec<Scheduler>,
    /// Jobs that a worker claimed and that have no place yet, by when they were committed.
    waiting: Vec<VecDeque<u64>>,
    listeners: Vec<(Listening, bool)>,
    debounce: NotifyDebounce,
    committed: VecDeque<u64>,
    /// Jobs that each worker has claimed.
    claimed: Vec<usize>,
    dead: Option<usize>,
    /// Claims that wait for the lane, behind the one that has it.
    queue: VecDeque<(usize, u16)>,
    is_locked: bool,
    /// Whether every worker claims after every notification.
    always_races: bool,
    counts: Counts,
}

/// When a timer for `wake` fires: hosts' timers count whole milliseconds, and are rounded up.
fn timer(wake: Tick, now: u64) -> u64 {
    if wake.0 <= now { now + 1 } else { wake.0.next_multiple_of(1_000) + 500 }
}

impl Simulation {
    fn new(load: Load) -> Self {
        let lane = LaneSpec { lane: LANE, priority: Priority(2), shard: Shard(0) };
        let scheduler = |seed| {
            let queue = QueueSpec { limit: load.places, lanes: vec![lane] };
            Scheduler::new(SchedulerConfig::new(None, seed), vec![queue])
        };
        let mut simulation = Self {
            load,
            events: BTreeMap::new(),
            numbered: 0,
            dice: Dice(7),
            workers: (0..load.workers as u64).map(scheduler).collect(),
            waiting: vec![VecDeque::new(); load.workers],
            listeners: vec![(Listening::default(), true); load.workers],
            debounce: NotifyDebounce::default(),
            committed: VecDeque::new(),
            claimed: vec![0; load.workers],
            dead: None,
            queue: VecDeque::new(),
            is_locked: false,
            always_races: false,
            counts: Counts::default(),
        };
        let mut at = 50_000;
        for _ in 0..load.jobs {
            at += simulation.between_jobs();
            simulation.at(at, Event::Arrives);
        }
        if let Some(at) = load.dies_us {
            simulation.at(at, Event::Dies);
        }
        for worker in 0..load.workers {
            simulation.at(60_000 + 2_000 * worker as u64, Event::Decides { worker });
        }
        simulation
    }

    /// An exponential distribution.
    fn between_jobs(&mut self) -> u64 {
        let part = (self.dice.below(1 << 31) as f64 + 1.0) / f64::from(1_u32 << 31);
        (-part.ln() * self.load.every_us as f64) as u64
    }

    fn at(&mut self, at: u64, event: Event) {
        self.numbered += 1;
        self.events.insert((at, self.numbered), event);
    }

    /// Runs until all jobs have begun.
    fn run(mut self) -> Counts {
        while self.counts.waits.len() < self.load.jobs {
            let ((now, _), event) = self.events.pop_first().expect("a worker always polls again");
            assert!(now < 3_000_000_000, "{} jobs wait for ever", self.committed.len());
            self.happens(now, event);
        }
        self.counts
    }

    fn happens(&mut self, now: u64, event: Event) {
        let tick = Tick(now);
        match event {
            Event::Arrives => {
                self.committed.push_back(now);
                self.debounce.handle_enqueued(vec![LANE], tick);
                self.at(now, Event::Notifies);
            }
            Event::Notifies => {
                if self.debounce.poll(tick).is_some() {
                    self.counts.notifications += 1;
                    self.at(now + NOTIFY, Event::Woken);
                } else if let Some(due) = self.debounce.next_wake() {
                    self.at(due.0.max(now + 1), Event::Notifies);
                }
            }
            Event::Woken => {
                for worker in 0..self.workers.len() {
                    let (listening, listens) = &mut self.listeners[worker];
                    if *listens {
                        self.counts.heard += 1;
                        listening.handle_notified(&[LANE], tick);
                        self.notify(worker, now);
                        self.listen(worker, now);
                    }
                }
            }
            Event::Claims { worker, rows, lock } => {
                if !self.is_locked {
                    self.claim(worker, rows, now);
                } else if lock == LaneLock::Wait {
                    self.queue.push_back((worker, rows));
                } else {
                    self.counts.busy += 1;
                    self.at(now + TRY, Event::Hears { worker, claimed: None });
                }
            }
            Event::Frees => {
                self.is_locked = false;
                if let Some((worker, rows)) = self.queue.pop_front() {
                    self.claim(worker, rows, now);
                }
            }
            Event::Hears { worker, claimed: None } => {
                self.workers[worker].handle_lane_busy(LANE, tick).unwrap();
                self.decide(worker, now);
            }
            Event::Hears { worker, claimed: Some(claimed) } => {
                self.workers[worker].handle_claimed(LANE, claimed, tick).unwrap();
                self.decide(worker, now);
            }
            Event::Polled { worker, holds } => {
                let holding: &[LaneId] = if holds { &[LANE] } else { &[] };
                self.workers[worker].handle_polled(holding, tick).unwrap();
                self.decide(worker, now);
            }
            Event::Ends { worker } => {
                let ran = Some(Span::from_us(self.load.run_us));
                self.workers[worker].handle_finished(QueueNo(0), 1, ran).unwrap();
                self.decide(worker, now);
            }
            Event::Decides { worker } => self.decide(worker, now),
            Event::Dies => {
                let dead = (0..self.workers.len()).max_by_key(|&n| self.claimed[n]).unwrap();
                self.dead = Some(dead);
                // Others get what it had claimed and not begun.
                self.committed.extend(self.waiting[dead].drain(..));
                self.committed.make_contiguous().sort_unstable();
            }
            Event::Listens { worker } => self.listen(worker, now),
        }
    }

    fn notify(&mut self, worker: usize, now: u64) {
        if self.always_races {
            return self.wake(worker, now, Wake::Lane(LANE));
        }
        self.workers[worker].handle_notified(LANE, false, Tick(now));
        self.decide(worker, now);
    }

    fn wake(&mut self, worker: usize, now: u64, wake: Wake) {
        self.workers[worker].handle_wake(wake);
        self.decide(worker, now);
    }

    fn listen(&mut self, worker: usize, now: u64) {
        while let Some(action) = self.listeners[worker].0.poll(Tick(now)) {
            match action {
                ListeningAction::Stop { lanes, pause } => {
                    self.listeners[worker].1 = false;
                    let until = Tick(now).after(pause);
                    self.workers[worker].handle_frequent(lanes[0], until);
                    self.decide(worker, now);
                }
                ListeningAction::Start => {
                    self.listeners[worker].1 = true;
                    self.wake(worker, now, Wake::All);
                }
            }
        }
        if let Some(wake) = self.listeners[worker].0.next_wake() {
            self.at(timer(wake, now), Event::Listens { worker });
        }
    }

    /// A claim gets the lane, and takes what is committed by then.
    fn claim(&mut self, worker: usize, rows: u16, now: u64) {
        let rows = if self.dead == Some(worker) { 0 } else { rows };
        self.is_locked = true;
        let taken = self.committed.len().min(rows.into());
        let waited = self.committed.front().map_or(Span::ZERO, |at| Span::from_us(now - at));
        self.waiting[worker].extend(self.committed.drain(..taken));
        self.claimed[worker] += taken;
        self.counts.claims += 1;
        self.counts.vain += usize::from(taken == 0);
        let commit = if taken == 0 { 0 } else { COMMIT };
        let done = now + SEARCH + PER_JOB * taken as u64 + commit;
        self.at(done, Event::Frees);
        let claimed = Claimed { rows: taken as u16, more: taken == usize::from(rows), waited };
        self.at(done + ROUND_TRIP, Event::Hears { worker, claimed: Some(claimed) });
    }

    fn decide(&mut self, worker: usize, now: u64) {
        if self.dead == Some(worker) {
            return;
        }
        while let Some(action) = self.workers[worker].poll(Tick(now)) {
            match action {
                SchedulerAction::Begin { jobs, .. } => {
                    for _ in 0..jobs {
                        let committed = self.waiting[worker].pop_front().unwrap();
                        self.counts.waits.push(now - committed);
                        self.at(now + self.load.run_us, Event::Ends { worker });
                    }
                }
                SchedulerAction::Claim { rows, lock, .. } => {
                    self.at(now + ROUND_TRIP, Event::Claims { worker, rows, lock });
                }
                SchedulerAction::Poll { .. } => {
                    self.counts.polls += 1;
                    let holds = !self.committed.is_empty();
                    self.at(now + POLL, Event::Polled { worker, holds });
                }
                other => panic!("{other:?}"),
            }
        }
        if let Some(wake) = self.workers[worker].next_wake() {
            self.at(timer(wake, now), Event::Decides { worker });
        }
    }
}

/// Transactions of workers and notifications for each job, and the median and the 99th percentile of the
/// waits in microseconds.
fn simulated(load: Load) -> (f64, u64, u64) {
    let Load { workers, places, every_us, jobs, run_us, .. } = load;
    let mut counts = Simulation::new(load).run();
    counts.waits.sort_unstable();
    let (p50, p99) = (counts.waits[jobs / 2], counts.waits[jobs * 99 / 100]);
    let Counts { claims, vain, busy, polls, notifications, heard, .. } = counts;
    let each = (claims + busy + polls + notifications + heard) as f64 / jobs as f64;
    println!(
        "{workers:2} workers, {places:4} places, each {every_us:5} µs, runs {run_us:6} µs: {each:5.2} a job \
         {claims:6} claims {vain:6} vain {busy:6} busy {polls:5} polls {notifications:5} notif {heard:5} heard, p50 {p50:6} p99 {p99:6} µs"
    );
    (each, p50, p99)
}

/// H68: a lane that another session has is tried again and again, with its place free for other lanes meanwhile, until a
/// claim waits for its turn.
#[test]
fn a_busy_lane_is_tried_again_until_a_claim_waits_for_it() {
    let load = Load { workers: 1, places: 4, every_us: 0, jobs: 0, run_us: 0, dies_us: None };
    let mut scheduler = Simulation::new(load).workers.remove(0);
    scheduler.handle_wake(Wake::Lane(LANE));
    let (mut now, mut tries) = (Tick(0), 0);
    loop {
        match scheduler.poll(now) {
            Some(SchedulerAction::Claim { lock: LaneLock::Wait, .. }) => break,
            Some(SchedulerAction::Claim { lock: LaneLock::Try, .. }) => {
                tries += 1;
                scheduler.handle_lane_busy(LANE, now).unwrap();
                assert_eq!(scheduler.claims_in_flight(), 0);
            }
            Some(SchedulerAction::Poll { .. }) => scheduler.handle_polled(&[], now).unwrap(),
            Some(other) => panic!("{other:?}"),
            None => now = scheduler.next_wake().unwrap(),
        }
    }
    assert_eq!(tries, 10);
}

/// One worker takes single jobs as if it were alone, and the others stand by. Without that, each would claim for each job.
#[test]
fn single_jobs_cost_few_transactions_however_many_workers_there_are() {
    let load =
        Load { workers: 1, places: 1_024, every_us: 2_000, jobs: 2_000, run_us: 0, dies_us: None };
    let limits = [(1, 1.2, 7), (2, 1.3, 7), (4, 1.4, 7), (8, 1.6, 7), (32, 2.2, 14)];
    for (workers, each_max, p99_max) in limits {
        let (each, p50, p99) = simulated(Load { workers, ..load });
        assert!(each < each_max, "{workers} workers: {each} transactions a job");
        assert!(p50 < 2_500 && p99 < p99_max * 1_000, "{workers} workers: {p50} and {p99} µs");
    }
}

/// If the worker dies that takes the jobs, another one soon takes its place.
#[test]
fn a_worker_that_dies_is_replaced() {
    for (workers, every_us) in [(2, 2_000), (8, 2_000), (2, 20_000), (8, 20_000)] {
        let load = Load {
            workers,
            places: 64,
            every_us,
            jobs: 2_000,
            run_us: 0,
            dies_us: Some(3_000_000),
        };
        let (_, p50, p99) = simulated(load);
        assert!(p50 < 2_500 && p99 < 30_000, "{workers} workers: {p50} and {p99} µs");
    }
}

/// A worker that is busy with its one job leaves the others to those that are free.
#[test]
fn workers_with_few_places_share_the_jobs() {
    let load = Load {
        workers: 8,
        places: 1,
        every_us: 20_000,
        jobs: 2_000,
        run_us: 100_000,
        dies_us: None,
    };
    let (_, p50, p99) = simulated(load);
    assert!(p50 < 10_000 && p99 < 100_000, "{p50} and {p99} µs");
    simulated(Load { places: 2, every_us: 5_000, run_us: 30_000, ..load });
}

/// Of a backlog each claim takes as many as it can, and hardly any is in vain.
#[test]
fn a_backlog_is_shared() {
    for workers in [1, 4, 8] {
        let load =
            Load { workers, places: 1_024, every_us: 0, jobs: 100_000, run_us: 0, dies_us: None };
        let (each, ..) = simulated(load);
        assert!(each < 0.02, "{workers} workers: {each} transactions a job");
    }
}

#[test]
fn at_a_light_load_only_one_worker_claims() {
    for workers in [2, 3, 30] {
        let load =
            Load { workers, places: 64, every_us: 400_000, jobs: 1_000, run_us: 0, dies_us: None };
        let Counts { vain, busy, polls, .. } = Simulation::new(load).run();
        assert!(vain + busy < 30 * workers, "{workers} workers: {vain} and {busy}");
        assert!(polls < 1_300 * workers, "{workers} workers: {polls}");
    }
}

/// The workers of the first loads are often full, and those of the last never are.
#[test]
fn standing_by_hardly_delays_jobs() {
    for (workers, places, run_us) in
        [(8, 1, 300_000), (4, 4, 800_000), (3, 8, 1_200_000), (3, 64, 0)]
    {
        let load = Load { workers, places, every_us: 100_000, jobs: 3_000, run_us, dies_us: None };
        let late = |always_races| {
            let counts = Simulation { always_races, ..Simulation::new(load) }.run();
            counts.waits.iter().filter(|wait| **wait > 10_000).count()
        };
        let (standing_by, racing) = (late(false), late(true));
        assert!(
            standing_by <= racing + racing / 10 + 10,
            "{workers} × {places}: {standing_by} and {racing}"
        );
    }
}

/// A job that follows a notification from SQL gets none of its own, and the serving worker may be gone.
#[test]
fn a_worker_that_stands_by_polls_after_the_last_unannounced_job() {
    let load = Load { workers: 1, places: 4, every_us: 0, jobs: 0, run_us: 0, dies_us: None };
    let mut scheduler = Simulation::new(load).workers.remove(0);
    let (mut claims, mut polls) = (Vec::new(), Vec::new());
    for ms in 0..11_000 {
        let now = Tick(ms * 1_000);
        if [1_000, 2_000, 3_000, 4_000, 10_000, 10_060].contains(&ms) {
            scheduler.handle_notified(LANE, ms >= 10_000, now);
        }
        while let Some(action) = scheduler.poll(now) {
            if let SchedulerAction::Poll { .. } = action {
                polls.extend((ms >= 10_000).then_some(ms));
                scheduler.handle_polled(&[], now).unwrap();
            } else {
                claims.push(ms);
                scheduler
                    .handle_claimed(LANE, Claimed { rows: 0, more: false, waited: Span::ZERO }, now)
                    .unwrap();
            }
        }
    }
    assert_eq!((claims, polls), (vec![1_000, 2_000, 3_000, 4_000], vec![10_070, 10_130, 10_500]));
}

#[test]
fn a_backlog_does_not_hide_an_urgent_job_from_a_worker_that_stands_by() {
    let lanes =
        [1, 4].map(|n| LaneSpec { lane: LaneId(n), priority: Priority(n as i16), shard: Shard(0) });
    // The backlog begins before the urgent job's notification, or before its check.
    for backlog_ms in [9_000, 10_010] {
        let queue = QueueSpec { limit: 4, lanes: lanes.to_vec() };
        let mut scheduler = Scheduler::new(SchedulerConfig::new(None, 7), vec![queue]);
        let mut urgent = Vec::new();
        for ms in 0..10_050 {
            let now = Tick(ms * 1_000);
            if [1_000, 2_000, 3_000, 4_000, 5_000, 10_000].contains(&ms) {
                scheduler.handle_notified(LANE, false, now);
            } else if ms == backlog_ms {
                scheduler.handle_notified(LaneId(4), false, now);
            }
            scheduler.handle_finished(QueueNo(0), scheduler.in_hand().min(1), None).unwrap();
            while let Some(action) = scheduler.poll(now) {
                if let SchedulerAction::Claim { lane, rows, .. } = action {
                    urgent.extend((lane == LANE).then_some(ms / 1_000));
                    let rows = if lane == LANE { 0 } else { rows };
                    scheduler
                        .handle_claimed(
                            lane,
                            Claimed { rows, more: rows > 0, waited: Span::ZERO },
                            now,
                        )
                        .unwrap();
                } else if let SchedulerAction::Poll { .. } = action {
                    scheduler.handle_polled(&[], now).unwrap();
                }
            }
        }
        assert_eq!(urgent, [1, 2, 3, 4, 10]);
    }
}

/// Retries would leave the lane and the handlers idle, although there are jobs for every worker.
#[test]
fn workers_queue_for_a_shared_backlog_until_it_ends_or_a_claim_is_slow_or_fails() {
    fn next_lock(scheduler: &mut Scheduler, now: &mut Tick) -> LaneLock {
        scheduler.handle_wake(Wake::Lane(LANE));
        loop {
            match scheduler.poll(*now) {
                Some(SchedulerAction::Claim { lock, .. }) => return lock,
                Some(SchedulerAction::Poll { .. }) => scheduler.handle_polled(&[], *now).unwrap(),
                Some(_) => {}
                None => *now = scheduler.next_wake().unwrap(),
            }
        }
    }
    let backlog = Claimed { rows: 1, more: true, waited: Span::from_secs(1) };
    let drained = Claimed { more: false, ..backlog };
    let recent = Claimed { waited: Span::ZERO, ..backlog };
    for (last, took_ms) in [(Some(drained), 1), (Some(recent), 1), (Some(backlog), 100), (None, 1)]
    {
        let load = Load { workers: 1, places: 64, every_us: 0, jobs: 0, run_us: 0, dies_us: None };
        let mut scheduler = Simulation::new(load).workers.remove(0);
        let mut now = Tick(0);
        assert_eq!(next_lock(&mut scheduler, &mut now), LaneLock::Try);
        scheduler.handle_claimed(LANE, backlog, now).unwrap();
        assert_eq!(next_lock(&mut scheduler, &mut now), LaneLock::Try);
        scheduler.handle_lane_busy(LANE, now).unwrap();
        assert_eq!(next_lock(&mut scheduler, &mut now), LaneLock::Wait);
        scheduler.handle_claimed(LANE, backlog, now).unwrap();
        assert_eq!(next_lock(&mut scheduler, &mut now), LaneLock::Wait);
        now = now.after(Span::from_ms(took_ms));
        match last {
            Some(claimed) => scheduler.handle_claimed(LANE, claimed, now).unwrap(),
            None => scheduler.handle_claim_failed(LANE, now).unwrap(),
        }
        assert_eq!(next_lock(&mut scheduler, &mut now), LaneLock::Try, "{last:?}");
    }
}
