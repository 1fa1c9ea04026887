//! The claim scheduler: capacity, priorities and aging, wakes and polls, errors, drain.

mod aging;
mod latency;

use awa_core::runtime::Tick;
use awa_core::runtime::scheduler::{
    Claimed, LaneSpec, QueueNo, QueueSpec, Scheduler, SchedulerAction, SchedulerConfig, Wake,
};
use awa_core::{LaneId, Priority, Shard, Span};

fn ms(n: u64) -> Tick {
    Tick(n * 1_000)
}

/// Queues with these limits and four priorities of `shards` shards each. Lane ids count
/// queue * 100 + priority * 10 + shard.
fn queues(limits: &[u32], shards: i16) -> Vec<QueueSpec> {
    let lanes = |queue: i64| {
        let lane = move |priority: i16, shard: i16| LaneSpec {
            lane: LaneId(queue * 100 + i64::from(priority) * 10 + i64::from(shard)),
            priority: Priority(priority),
            shard: Shard(shard),
        };
        (1..=4).flat_map(move |p| (0..shards).map(move |s| lane(p, s))).collect()
    };
    let queue = |(n, &limit)| QueueSpec { limit, lanes: lanes(n as i64) };
    limits.iter().enumerate().map(queue).collect()
}

fn scheduler(limits: &[u32]) -> Scheduler {
    Scheduler::new(SchedulerConfig::new(None, 7), queues(limits, 1))
}

/// The lane and rows of the claim that comes next.
fn claim(scheduler: &mut Scheduler, now: Tick) -> (LaneId, u16) {
    match scheduler.poll(now) {
        Some(SchedulerAction::Claim { queue, lane, rows, .. }) => {
            assert_eq!(queue.0 as i64, lane.0 / 100);
            (lane, rows)
        }
        other => panic!("{other:?}"),
    }
}

fn polled(scheduler: &mut Scheduler, holding: &[i64], now: Tick) -> Vec<QueueNo> {
    match scheduler.poll(now) {
        Some(SchedulerAction::Poll { queues }) => {
            let lanes: Vec<_> = holding.iter().map(|&lane| LaneId(lane)).collect();
            scheduler.handle_polled(&lanes, now).unwrap();
            queues
        }
        other => panic!("{other:?}"),
    }
}

/// Answers a claim with jobs, all of which get places.
fn claimed(scheduler: &mut Scheduler, lane: i64, rows: u16, more: bool, now: Tick) {
    scheduler
        .handle_claimed(LaneId(lane), Claimed { rows, more, waited: Span::ZERO }, now)
        .unwrap();
    if rows > 0 {
        begin(scheduler, lane / 100, rows.into(), now);
    }
}

fn begin(scheduler: &mut Scheduler, queue: i64, jobs: u32, now: Tick) {
    assert_eq!(scheduler.next_wake(), Some(Tick(0)));
    let begin = SchedulerAction::Begin { queue: QueueNo(queue as usize), jobs };
    assert_eq!(scheduler.poll(now), Some(begin));
}

/// Finishes jobs that ran for a minute each, so that none is claimed ahead.
fn finish(scheduler: &mut Scheduler, queue: usize, jobs: u32) {
    let ran = Span::from_secs(60 * u64::from(jobs));
    scheduler.handle_finished(QueueNo(queue), jobs, Some(ran)).unwrap();
}

/// H88: a claim may wait for a lane that another session holds. It keeps only one place then, and
/// free lanes have the others.
#[test]
fn a_lane_that_is_held_leaves_the_places_to_others() {
    let mut scheduler = scheduler(&[10]);
    let (held, free) = (LaneId(10), LaneId(20));
    polled(&mut scheduler, &[held.0], ms(0));
    assert_eq!(claim(&mut scheduler, ms(0)), (held, 10));
    scheduler.handle_claim_failed(held, ms(1_000)).unwrap();
    polled(&mut scheduler, &[], ms(60_000));
    assert_eq!(claim(&mut scheduler, ms(60_000)), (held, 1));
    scheduler.handle_wake(Wake::Lane(free));
    assert_eq!(claim(&mut scheduler, ms(60_000)), (free, 9));
}

/// H89: every role of the database can notify workers of a lane, also of one without jobs.
#[test]
fn a_flood_of_wakes_costs_a_bounded_number_of_claims() {
    let mut scheduler = scheduler(&[10]);
    polled(&mut scheduler, &[], ms(0));
    let mut claims = 0;
    for now in (1..=10_000).map(ms) {
        scheduler.handle_wake(Wake::Lane(LaneId(10)));
        match scheduler.poll(now) {
            Some(SchedulerAction::Claim { lane, .. }) => {
                claims += 1;
                claimed(&mut scheduler, lane.0, 0, false, now);
            }
            Some(SchedulerAction::Poll { .. }) => scheduler.handle_polled(&[], now).unwrap(),
            None => {}
            Some(other) => panic!("{other:?}"),
        }
    }
    assert!((90..=150).contains(&claims), "{claims} in ten seconds");
}

/// H43: one statement asks for 64 idle queues, ever more rarely.
#[test]
fn one_poll_covers_all_queues_and_backs_off() {
    let mut scheduler = scheduler(&[10; 64]);
    let mut now = ms(0);
    let mut waits = Vec::new();
    for _ in 0..7 {
        assert_eq!(polled(&mut scheduler, &[], now).len(), 64);
        assert_eq!(scheduler.poll(now), None);
        let wake = scheduler.next_wake().unwrap();
        waits.push(wake.since(now).ms_up());
        now = wake;
    }
    assert_eq!(waits, [50, 100, 200, 400, 800, 1_600, 2_000]);
}

#[test]
fn claims_ask_for_no_more_than_is_free() {
    let mut scheduler = scheduler(&[600, 60]);
    polled(&mut scheduler, &[20, 30, 110, 120], ms(0));
    // Queue 0: a whole batch. Queue 1: its limit. Then what is left of queue 0.
    assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(20), 512));
    assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(110), 60));
    assert_eq!(scheduler.poll(ms(0)), None, "lingers for more than 88 places");
    assert_eq!(scheduler.next_wake(), Some(ms(1)));
    assert_eq!(claim(&mut scheduler, ms(1)), (LaneId(30), 88));
    assert_eq!((scheduler.poll(ms(9)), scheduler.next_wake()), (None, Some(ms(2_000))));
    claimed(&mut scheduler, 20, 512, true, ms(9));
    claimed(&mut scheduler, 110, 60, true, ms(9));
    claimed(&mut scheduler, 30, 88, true, ms(9));
    assert_eq!((scheduler.in_hand(), scheduler.running_of(QueueNo(1))), (660, 60));
    assert_eq!((scheduler.poll(ms(9)), scheduler.next_wake()), (None, Some(ms(2_000))));
    finish(&mut scheduler, 1, 15);
    assert_eq!(claim(&mut scheduler, ms(9)), (LaneId(110), 15));
}

/// A scheduler with 20 places, after 20 jobs that ran for `ran` together.
fn after_jobs_that_ran(ran: Span) -> Scheduler {
    let mut scheduler = scheduler(&[20]);
    polled(&mut scheduler, &[10], ms(0));
    assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(10), 20), "nothing is known of them");
    claimed(&mut scheduler, 10, 20, true, ms(0));
    scheduler.handle_finished(QueueNo(0), 20, Some(ran)).unwrap();
    scheduler
}

/// A scheduler with 20 jobs that run and 20 that wait for a place.
fn with_jobs_ahead(more: bool) -> Scheduler {
    let mut scheduler = after_jobs_that_ran(Span::from_ms(200));
    assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(10), 40));
    scheduler
        .handle_claimed(LaneId(10), Claimed { rows: 40, more, waited: Span::ZERO }, ms(0))
        .unwrap();
    begin(&mut scheduler, 0, 20, ms(0));
    scheduler
}

#[test]
fn jobs_are_claimed_ahead_where_they_wait_shortly() {
    // The number of jobs in hand beyond 20, after jobs that ran so long each.
    let ahead = |ran_ms: u64| {
        let mut scheduler = after_jobs_that_ran(Span::from_ms(20 * ran_ms));
        claim(&mut scheduler, ms(0)).1 - 20
    };
    assert_eq!([0, 1, 2, 10, 20, 100, 110].map(ahead), [492, 200, 100, 20, 10, 2, 0]);
}

#[test]
fn a_short_deadline_leaves_little_time_to_wait() {
    let patience = |deadline| SchedulerConfig::new(deadline, 7).patience;
    let deadlines = [None, Some(Span::from_secs(900)), Some(Span::from_ms(300))];
    assert_eq!(deadlines.map(patience), [1_000, 1_000, 30].map(Span::from_ms));
}

#[test]
fn what_waits_in_vain_is_handed_back() {
    let mut scheduler = with_jobs_ahead(false);
    // The handlers hang, though the last ones took no time.
    assert_eq!((scheduler.poll(ms(999)), scheduler.next_wake()), (None, Some(ms(1_000))));
    let back = SchedulerAction::HandBack { queue: QueueNo(0), jobs: 20 };
    assert_eq!(scheduler.poll(ms(1_000)), Some(back));
    scheduler.handle_finished(QueueNo(0), 20, None).unwrap();
    assert_eq!((scheduler.in_hand(), scheduler.running_of(QueueNo(0))), (20, 20));
    // Nothing is claimed ahead now.
    scheduler.handle_wake(Wake::Lane(LaneId(10)));
    assert_eq!((scheduler.poll(ms(1_001)), scheduler.next_wake()), (None, Some(ms(2_000))));
}

#[test]
fn a_job_with_one_attempt_ends_prefetching() {
    let mut scheduler = with_jobs_ahead(true);
    scheduler.handle_single_attempt(QueueNo(0));
    let back = SchedulerAction::HandBack { queue: QueueNo(0), jobs: 20 };
    assert_eq!((scheduler.next_wake(), scheduler.poll(ms(0))), (Some(ms(0)), Some(back)));
    scheduler.handle_finished(QueueNo(0), 40, Some(Span::ZERO)).unwrap();
    assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(10), 20));
}

#[test]
fn where_jobs_follow_one_another_none_is_claimed_ahead() {
    let mut scheduler = scheduler(&[1]);
    polled(&mut scheduler, &[10], ms(0));
    for _ in 0..100 {
        assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(10), 1));
        claimed(&mut scheduler, 10, 1, true, ms(0));
        scheduler.handle_finished(QueueNo(0), 1, Some(Span::ZERO)).unwrap();
    }
}

#[test]
fn jobs_claimed_ahead_wait_for_a_place() {
    let mut scheduler = with_jobs_ahead(true);
    assert_eq!((scheduler.poll(ms(0)), scheduler.next_wake()), (None, Some(ms(1_000))));
    // A free place is taken by a waiting job, and a few free places are no reason to claim.
    for _ in 0..9 {
        scheduler.handle_finished(QueueNo(0), 1, Some(Span::from_ms(10))).unwrap();
        begin(&mut scheduler, 0, 1, ms(0));
        assert_eq!((scheduler.poll(ms(9)), scheduler.next_wake()), (None, Some(ms(50))), "a poll");
    }
    scheduler.handle_finished(QueueNo(0), 1, Some(Span::from_ms(10))).unwrap();
    begin(&mut scheduler, 0, 1, ms(9));
    assert_eq!(claim(&mut scheduler, ms(9)), (LaneId(10), 10));
    scheduler.handle_claim_failed(LaneId(10), ms(9)).unwrap();
    // H70: a drain hands them back at once, though places come free.
    scheduler.drain(ms(60));
    scheduler.handle_finished(QueueNo(0), 4, Some(Span::from_ms(40))).unwrap();
    assert_eq!((scheduler.in_hand(), scheduler.running_of(QueueNo(0))), (26, 16));
    assert_eq!(scheduler.next_wake(), Some(Tick(0)));
    let back = SchedulerAction::HandBack { queue: QueueNo(0), jobs: 10 };
    assert_eq!(scheduler.poll(ms(10)), Some(back));
    assert_eq!((scheduler.poll(ms(59)), scheduler.next_wake()), (None, Some(ms(60))));
    assert_eq!(scheduler.poll(ms(60)), Some(SchedulerAction::Stop { running: 26 }));
    assert_eq!((scheduler.poll(ms(60)), scheduler.next_wake()), (None, None));
    finish(&mut scheduler, 0, 26);
    assert_eq!(scheduler.poll(ms(60)), Some(SchedulerAction::Drained));
}

#[test]
fn a_full_claim_goes_on_and_a_short_one_waits() {
    let mut scheduler = scheduler(&[10_000]);
    polled(&mut scheduler, &[20], ms(0));
    for _ in 0..5 {
        assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(20), 512));
        assert_eq!(scheduler.poll(ms(0)), None, "one claim a lane");
        claimed(&mut scheduler, 20, 512, true, ms(0));
    }
    claim(&mut scheduler, ms(0));
    claimed(&mut scheduler, 20, 100, false, ms(0));
    assert_eq!(scheduler.poll(ms(0)), None);
    assert_eq!(scheduler.next_wake(), Some(ms(50)));
    // Stopped by bytes (H47): fewer rows than asked for, and the lane has more.
    polled(&mut scheduler, &[20], ms(50));
    claim(&mut scheduler, ms(50));
    claimed(&mut scheduler, 20, 3, true, ms(50));
    assert_eq!(claim(&mut scheduler, ms(50)), (LaneId(20), 512));
}

#[test]
fn a_wake_is_heeded_at_once_and_never_lost() {
    let mut scheduler = scheduler(&[50, 50, 50]);
    polled(&mut scheduler, &[], ms(0));
    assert_eq!(scheduler.poll(ms(1)), None);
    // Of a lane: claimed without asking. Of a queue: that queue is polled.
    scheduler.handle_wake(Wake::Lane(LaneId(230)));
    assert_eq!(claim(&mut scheduler, ms(1)), (LaneId(230), 50));
    scheduler.handle_wake(Wake::Queue(QueueNo(1)));
    scheduler.handle_wake(Wake::Queue(QueueNo(1)));
    assert_eq!(scheduler.next_wake(), Some(Tick(0)));
    assert_eq!(polled(&mut scheduler, &[140], ms(1)), [QueueNo(1)]);
    assert_eq!(claim(&mut scheduler, ms(1)), (LaneId(140), 50));
    // During its claim: the claim may have looked too early, so the lane is claimed again.
    scheduler.handle_wake(Wake::Lane(LaneId(140)));
    claimed(&mut scheduler, 140, 1, false, ms(2));
    claimed(&mut scheduler, 230, 0, false, ms(2));
    assert_eq!(claim(&mut scheduler, ms(2)).0, LaneId(140));
    claimed(&mut scheduler, 140, 1, false, ms(2));
    assert_eq!(scheduler.poll(ms(2)), None);
    // During a poll: polled again.
    scheduler.handle_wake(Wake::Queue(QueueNo(0)));
    assert!(matches!(scheduler.poll(ms(3)), Some(SchedulerAction::Poll { .. })));
    scheduler.handle_wake(Wake::Queue(QueueNo(0)));
    assert_eq!(scheduler.poll(ms(3)), None, "one poll at a time");
    scheduler.handle_polled(&[], ms(3)).unwrap();
    assert_eq!(polled(&mut scheduler, &[], ms(3)), [QueueNo(0)]);
    // While the queue has no place: polled as soon as it has one.
    scheduler.handle_wake(Wake::Lane(LaneId(220)));
    assert_eq!(claim(&mut scheduler, ms(4)), (LaneId(220), 50));
    claimed(&mut scheduler, 220, 50, false, ms(4));
    scheduler.handle_wake(Wake::All);
    assert_eq!(polled(&mut scheduler, &[], ms(4)), [QueueNo(0), QueueNo(1)]);
    assert_eq!(scheduler.poll(ms(4)), None);
    finish(&mut scheduler, 2, 50);
    assert_eq!(polled(&mut scheduler, &[], ms(4)), [QueueNo(2)]);
    // A newly declared lane.
    let spec = LaneSpec { lane: LaneId(215), priority: Priority(1), shard: Shard(5) };
    scheduler.add_lane(QueueNo(2), spec);
    assert_eq!(polled(&mut scheduler, &[215], ms(4)), [QueueNo(2)]);
    assert_eq!(claim(&mut scheduler, ms(4)), (LaneId(215), 50));
}

#[test]
fn queues_take_turns_where_claims_are_scarce() {
    let config = SchedulerConfig { claims_in_flight_max: 1, ..SchedulerConfig::new(None, 7) };
    let mut scheduler = Scheduler::new(config, queues(&[512, 512, 512], 1));
    polled(&mut scheduler, &[10, 110, 210], ms(0));
    let mut order = Vec::new();
    for _ in 0..6 {
        let (lane, rows) = claim(&mut scheduler, ms(0));
        assert_eq!(scheduler.poll(ms(0)), None);
        claimed(&mut scheduler, lane.0, rows, true, ms(0));
        let queue = QueueNo(lane.0 as usize / 100);
        finish(&mut scheduler, queue.0, rows.into());
        order.push(queue.0);
    }
    assert_eq!(order, [0, 1, 2, 0, 1, 2]);
}

#[test]
fn claims_in_flight_are_bounded() {
    let mut scheduler = scheduler(&[10; 9]);
    polled(&mut scheduler, &[10, 110, 210, 310, 410, 510], ms(0));
    let lanes: Vec<_> = (0..4).map(|_| claim(&mut scheduler, ms(0)).0.0).collect();
    assert_eq!((lanes, scheduler.claims_in_flight()), (vec![10, 110, 210, 310], 4));
    let next_poll = polled(&mut scheduler, &[], ms(50));
    assert_eq!(next_poll.len(), 5, "queues with places are still looked at");
    assert_eq!(scheduler.poll(ms(50)), None);
    claimed(&mut scheduler, 10, 0, false, ms(50));
    assert_eq!(polled(&mut scheduler, &[], ms(50)), [QueueNo(0)], "it has missed a poll");
    assert_eq!(claim(&mut scheduler, ms(50)).0, LaneId(410));
}

#[test]
fn a_failing_lane_backs_off_alone() {
    let config =
        SchedulerConfig { poll_first: Span::from_secs(2), ..SchedulerConfig::new(None, 7) };
    let mut scheduler = Scheduler::new(config, queues(&[50], 1));
    polled(&mut scheduler, &[10, 20], ms(0));
    let mut failed_ms = 0;
    for longest_ms in [100, 200, 400, 800] {
        assert_eq!(claim(&mut scheduler, ms(failed_ms)).0, LaneId(10));
        scheduler.handle_claim_failed(LaneId(10), ms(failed_ms)).unwrap();
        // The less urgent lane has all the places meanwhile.
        for wait_ms in [0, longest_ms / 2 - 1] {
            assert_eq!(claim(&mut scheduler, ms(failed_ms + wait_ms)), (LaneId(20), 50));
            claimed(&mut scheduler, 20, 0, true, ms(failed_ms + wait_ms));
        }
        failed_ms += longest_ms;
    }
    // A failing poll backs off too, and all queues are polled then.
    let mut alone = scheduler_failing_polls();
    let wake = alone.next_wake().unwrap();
    assert!(wake > ms(0) && wake <= ms(100));
    alone.handle_wake(Wake::All);
    assert_eq!(alone.poll(ms(1)), None, "a wake doesn't break the back-off");
    assert_eq!(polled(&mut alone, &[], wake), [QueueNo(0), QueueNo(1)]);
}

fn scheduler_failing_polls() -> Scheduler {
    let mut scheduler = scheduler(&[5, 5]);
    assert!(matches!(scheduler.poll(ms(0)), Some(SchedulerAction::Poll { .. })));
    scheduler.handle_poll_failed(ms(0)).unwrap();
    scheduler
}

#[test]
fn what_no_claim_can_take_does_not_make_it_spin() {
    let mut scheduler = scheduler(&[10]);
    let (mut now, mut actions) = (ms(0), 0);
    while now < ms(60_000) {
        match scheduler.poll(now) {
            Some(SchedulerAction::Poll { .. }) => {
                scheduler.handle_polled(&[LaneId(20)], now).unwrap()
            }
            Some(SchedulerAction::Claim { lane, .. }) => {
                claimed(&mut scheduler, lane.0, 0, false, now)
            }
            Some(other) => panic!("{other:?}"),
            None => {
                now = scheduler.next_wake().unwrap();
                continue;
            }
        }
        actions += 1;
    }
    assert!(actions < 135, "{actions} in a minute");
}

#[test]
fn a_drain_claims_nothing_more_and_ends() {
    let mut scheduler = scheduler(&[50, 50]);
    polled(&mut scheduler, &[10, 110], ms(0));
    claim(&mut scheduler, ms(0));
    claimed(&mut scheduler, 10, 50, true, ms(0));
    claim(&mut scheduler, ms(0));
    scheduler.drain(ms(100));
    scheduler.drain(ms(500));
    finish(&mut scheduler, 0, 20);
    scheduler.handle_wake(Wake::All);
    assert_eq!((scheduler.poll(ms(1)), scheduler.next_wake()), (None, Some(ms(100))));
    // A claim that was under way: its jobs go back (H60).
    scheduler
        .handle_claimed(LaneId(110), Claimed { rows: 4, more: true, waited: Span::ZERO }, ms(2))
        .unwrap();
    let back = SchedulerAction::HandBack { queue: QueueNo(1), jobs: 4 };
    assert_eq!(scheduler.poll(ms(2)), Some(back));
    finish(&mut scheduler, 1, 4);
    assert_eq!(scheduler.poll(ms(99)), None);
    assert_eq!(scheduler.poll(ms(100)), Some(SchedulerAction::Stop { running: 30 }));
    assert_eq!((scheduler.poll(ms(200)), scheduler.next_wake()), (None, None));
    finish(&mut scheduler, 0, 30);
    assert_eq!(scheduler.next_wake(), Some(Tick(0)));
    assert_eq!(scheduler.poll(ms(200)), Some(SchedulerAction::Drained));
    assert_eq!((scheduler.poll(ms(201)), scheduler.next_wake()), (None, None));
}

#[test]
fn replies_that_fit_nothing_are_faults() {
    let mut scheduler = scheduler(&[50]);
    let none = Claimed { rows: 0, more: false, waited: Span::ZERO };
    assert!(scheduler.handle_claimed(LaneId(10), none, ms(0)).is_err());
    assert!(scheduler.handle_claim_failed(LaneId(99), ms(0)).is_err());
    assert!(scheduler.handle_polled(&[], ms(0)).is_err());
    assert!(scheduler.handle_poll_failed(ms(0)).is_err());
    assert!(scheduler.handle_finished(QueueNo(0), 1, Some(Span::ZERO)).is_err());
    assert!(matches!(scheduler.poll(ms(0)), Some(SchedulerAction::Poll { .. })));
    assert!(scheduler.handle_polled(&[LaneId(99), LaneId(10)], ms(0)).is_err());
    // Known lanes are handled all the same; so are jobs beyond those asked for.
    assert_eq!(claim(&mut scheduler, ms(0)), (LaneId(10), 50));
    let over = Claimed { rows: 51, more: true, waited: Span::ZERO };
    assert!(scheduler.handle_claimed(LaneId(10), over, ms(0)).is_err());
    assert_eq!(scheduler.in_hand(), 51);
    begin(&mut scheduler, 0, 50, ms(60_000));
    polled(&mut scheduler, &[], ms(60_000));
    assert_eq!(scheduler.poll(ms(60_000)), None);
}
