//! Slots that waiting jobs hold.

use awa_core::limits::WAITING_CARRIED_MAX;
use awa_core::ops::over_budget;
use awa_core::runtime::policy::{FullCause, Obstacle};
use awa_core::{JobId, LaneId, LaneSeq, WaitingJobs, Yield};

use super::*;

fn waiting(queue: Option<&str>, jobs: i64, oldest: i64) -> BlockedReason {
    BlockedReason::Waiting(WaitingJobs {
        jobs,
        bytes: 2,
        oldest: JobId(oldest),
        position: LaneSeq(oldest),
        lane: LaneId(9),
        queue: queue.map(str::to_owned),
        since: at(7),
    })
}

const MIB: i64 = 1 << 20;

/// A crowded ring whose slots take 500 MiB each and were just sealed. Slot `n` has a backlog of `mib(n)`.
fn backlogged(mib: impl Fn(usize) -> i64) -> (RingPolicy, RingObservation) {
    let (mut policy, mut observed) = (queue_policy(), crowded());
    let now = observed.view.now;
    policy.decide(&observed).unwrap();
    for slot in 0..15 {
        (observed.loads[slot].bytes, observed.view.slots[slot].sealed_at) = (500 * MIB, Some(now));
        let segment = observed.view.slots[slot].segment();
        let reason = waiting(Some("idle"), WAITING_CARRIED_MAX + 1, 1);
        let BlockedReason::Waiting(sample) = reason.clone() else { unreachable!() };
        policy.handle_blocked(segment, reason, now);
        assert!(policy.wants_backlog(segment, now));
        policy.handle_backlog(segment, &WaitingJobs { bytes: mib(slot) * MIB, ..sample }, now);
        assert!(!policy.wants_backlog(segment, now));
    }
    (policy, observed)
}

fn moved(policy: &mut RingPolicy, observed: &RingObservation) -> Option<i32> {
    match policy.decide(observed).unwrap() {
        RingAction::PruneWithWaiting { slot } => Some(slot.slot.0),
        _ => None,
    }
}

/// H90: the slot that frees the most per byte copied goes first, and only while the ring needs slots.
#[test]
fn waiting_jobs_go_along_where_the_ring_needs_their_slots() {
    let (mut policy, mut observed) = backlogged(|slot| [400, 200, 100, 300][slot.min(3)]);
    assert_eq!(moved(&mut policy, &observed), Some(2));
    let aborted = observed.view.slots[2].segment();
    policy.handle_blocked(aborted, BlockedReason::Active, observed.view.now);
    assert_eq!(moved(&mut policy, &observed), Some(1));
    observed.view.slots[1].state = SlotState::Pruned;
    assert_eq!(moved(&mut policy, &observed), None, "the others are mostly waiting jobs");

    let (mut policy, mut observed) = backlogged(|_| 1);
    observed.view.slots[1..3].iter_mut().for_each(|slot| slot.state = SlotState::Pruned);
    assert_eq!(moved(&mut policy, &observed), None, "the ring has its reserve");
}

#[test]
fn a_slot_of_mostly_waiting_jobs_moves_once_the_open_slot_has_outgrown_it() {
    let (mut policy, mut observed) = backlogged(|slot| 490 - slot as i64);
    hold(&mut observed, 15, 1, 0);
    observed.view.slots[15].opened_at = at(0);
    observed.loads[15].bytes = 400 * MIB;
    assert_eq!(moved(&mut policy, &observed), None);
    observed.loads[15].bytes = 500 * MIB;
    assert_eq!(moved(&mut policy, &observed), Some(14));
}

#[test]
fn a_small_backlog_moves_once_per_carry_life() {
    let (mut policy, mut observed) = backlogged(|_| 10);
    observed.loads.iter_mut().for_each(|load| load.bytes = 11 * MIB);
    assert_eq!(moved(&mut policy, &observed), None);
    observed.view.now = observed.view.now.after(Span::from_secs(2 * HOUR));
    assert_eq!(moved(&mut policy, &observed), Some(0));
}

#[test]
fn expired_history_is_freed_by_a_move_before_younger_history_is_dropped() {
    let (mut policy, mut observed) = backlogged(|_| 1);
    policy.handle_pruned(observed.view.slots[7].segment());
    let early = RingAction::Prune { slots: segments(&observed, &[7]), wanted: 1 };
    assert_eq!(policy.decide(&observed), Ok(early));
    observed.view.now = at(30 * HOUR);
    observed.view.slots[3].sealed_at = Some(at(HOUR));
    assert_eq!(moved(&mut policy, &observed), Some(3));
}

/// H74: whatever aborts them, moves stop once their copies waste a set share of the open slot.
#[test]
fn aborted_moves_have_a_budget() {
    let (mut policy, mut observed) = backlogged(|_| 100);
    (observed.loads[15].bytes, observed.loads[15].dead_bytes) = (400 * MIB, 200 * MIB);
    assert_eq!(moved(&mut policy, &observed), None);
    observed.loads[15].bytes = 600 * MIB;
    assert_eq!(moved(&mut policy, &observed), Some(0));
}

/// H74: between two failing moves, a plain try finds only the waiting jobs.
#[test]
fn a_failing_move_is_retried_ever_more_rarely() {
    let (mut policy, observed) = backlogged(|_| 1);
    let (segment, now) = (observed.view.slots[0].segment(), observed.view.now);
    let pauses = [(); 8].map(|()| {
        policy.handle_blocked(segment, waiting(Some("idle"), 1, 1), now);
        policy.handle_blocked(segment, BlockedReason::Faulty, now);
        policy.report(&observed).blocked[0].retry_at.since(now).whole_secs()
    });
    assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 64, 128]);
}

/// H90: a full ring is reported at once and each hour until it goes on: each queue whose jobs wait
/// in its slots, and one other cause.
#[test]
fn a_full_ring_is_reported_each_hour() {
    let (mut policy, mut observed) = (queue_policy(), crowded());
    hold(&mut observed, 15, 10_000_000, 0);
    observed.loads[15].bytes = 2 << 30;
    let many = |queue, slot| waiting(queue, WAITING_CARRIED_MAX + 1, slot as i64);
    let mut alarms = 0;
    for minute in 0..=180 {
        for (slot, view) in observed.view.slots.iter().take(15).enumerate() {
            let reason = match slot {
                3 => BlockedReason::Active,
                4 => BlockedReason::Contended(None),
                5 | 7 => many(None, slot),
                _ if slot % 2 == 0 => many(Some("even"), slot),
                _ => many(Some("odd"), slot),
            };
            policy.handle_blocked(view.segment(), reason, observed.view.now);
        }
        let Ok(RingAction::Full { report, is_alarm, .. }) = policy.decide(&observed) else {
            panic!("it is not full after {minute} minutes")
        };
        alarms += usize::from(is_alarm);
        let causes = report.full_because();
        let [
            FullCause::Waiting { queue, oldest, slots: 7, .. },
            odd,
            FullCause::Unreachable { lane: LaneId(9), slots: 2 },
            FullCause::Blocked(blocked),
        ] = &causes[..]
        else {
            panic!("{causes:?}")
        };
        assert_eq!(
            (queue.as_str(), *oldest, &blocked.reason),
            ("even", JobId(0), &BlockedReason::Active)
        );
        assert!(matches!(odd, FullCause::Waiting { slots: 4, bytes: 65_536, .. }), "{odd:?}");
        observed.view.now = observed.view.now.after(Span::from_secs(60));
    }
    assert_eq!(alarms, 4, "at once, and after each hour of three");
}

/// What a full ring logs now.
fn alarm(policy: &mut RingPolicy, observed: &RingObservation) -> String {
    match policy.decide(observed).unwrap() {
        RingAction::Full { report, is_alarm: true, .. } => {
            report.all_causes().iter().map(ToString::to_string).collect()
        }
        RingAction::Full { .. } => String::new(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_new_obstacle_of_a_full_ring_is_reported_once_with_its_remedy() {
    let (mut policy, mut observed) = backlogged(|_| 10_000);
    hold(&mut observed, 15, 1, 0);
    observed.loads[15].bytes = 2 << 30;
    let now = observed.view.now;
    assert!(alarm(&mut policy, &observed).contains("Start workers"));
    let cases = [
        (BlockedReason::Active, None, "`awa list --state running`"),
        (BlockedReason::Contended(None), None, "`awa doctor`"),
        (BlockedReason::Faulty, None, "Fix the cause"),
        (BlockedReason::Active, Some(Obstacle::MoveAborted), "`awa prune --slot 3`"),
        (BlockedReason::Active, Some(Obstacle::Retained), "`awa retention`"),
        (BlockedReason::Active, Some(Obstacle::PassedOver), "requeues"),
    ];
    for (slot, (reason, obstacle, remedy)) in observed.view.slots.iter().zip(cases) {
        policy.handle_blocked(slot.segment(), reason, now);
        if let Some(obstacle) = obstacle {
            policy.handle_obstacle(slot.segment(), obstacle);
        }
        assert!(alarm(&mut policy, &observed).contains(remedy), "{remedy}");
        assert_eq!(alarm(&mut policy, &observed), "");
    }
    policy.handle_yielded(observed.view.slots[9].segment(), &Yield::Dump { pid: 7 }, now);
    assert!(alarm(&mut policy, &observed).contains("let the backup finish"));
}

#[test]
fn a_full_ring_rechecks_old_causes_once_and_names_one_lock() {
    let mut policy = queue_policy();
    let mut observed = crowded();
    for slot in &observed.view.slots[..15] {
        for _ in 0..10 {
            policy.handle_blocked(slot.segment(), BlockedReason::Active, observed.view.now);
        }
    }
    observed.view.now = observed.view.now.after(Span::from_secs(5));
    assert!(matches!(policy.decide(&observed), Ok(RingAction::Nothing { .. })));

    hold(&mut observed, 15, 10_000_000, 0);
    observed.loads[15].bytes = 2 << 30;
    for _ in 0..4 {
        let action = policy.decide(&observed);
        let Ok(RingAction::Prune { slots, .. }) = action else { panic!("{action:?}") };
        for segment in slots {
            let slot = segment.slot.0;
            let holder = (slot > 0).then(|| format!("process 7, for {slot} s"));
            policy.handle_blocked(segment, BlockedReason::Contended(holder), observed.view.now);
        }
        observed.view.now = observed.view.now.after(Span::from_secs(5));
    }
    let logged = alarm(&mut policy, &observed);
    assert_eq!(logged.matches("could not be pruned").count(), 1, "{logged}");
    assert!(logged.contains("process 7"), "{logged}");
    assert_eq!(alarm(&mut policy, &observed), "");
}

/// H74: the policy stops moves without a try, by the server's statistics or by what a prune has measured.
#[test]
fn the_budget_for_dead_rows_is_reported_and_a_vacuum_restores_it() {
    for is_measured in [false, true] {
        let (mut policy, mut observed) = backlogged(|_| 1);
        hold(&mut observed, 15, 1, 0);
        observed.loads[15].bytes = 2 << 30;
        observed.loads[15].dead_bytes = if is_measured { MIB } else { 1 << 30 };
        if is_measured {
            policy.handle_waste(over_budget(2 << 30, 1 << 30).unwrap());
        }
        assert!(alarm(&mut policy, &observed).contains("ignores the budget, or VACUUM"));
        observed.loads[15].dead_bytes = 0;
        assert!(moved(&mut policy, &observed).is_some());
    }
}
