//! Slots that waiting jobs hold.

use awa_core::limits::WAITING_CARRIED_MAX;
use awa_core::runtime::policy::FullCause;
use awa_core::{JobId, LaneId, LaneSeq, WaitingJobs};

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

/// H90: if nothing else can be pruned, slots that only a few waiting jobs hold are, oldest first,
/// if that costs little beside the dropped rows or the slot was sealed long ago. Only as many as
/// the ring needs.
#[test]
fn waiting_jobs_go_along_where_the_ring_needs_their_slots() {
    let (mut policy, mut observed) = (queue_policy(), crowded());
    let now = observed.view.now;
    for slot in 0..15 {
        hold(&mut observed, slot, if slot == 2 { 32_000 } else { 320 }, 0);
        observed.view.slots[slot].sealed_at = Some(now);
        let jobs = if slot < 2 { WAITING_CARRIED_MAX + 1 } else { 11 };
        policy.handle_blocked(
            observed.view.slots[slot].segment(),
            waiting(Some("idle"), jobs, 1),
            now,
        );
    }
    let along =
        |slot: usize| Ok(RingAction::PruneWithWaiting { slot: segments(&observed, &[slot])[0] });
    assert_eq!(policy.decide(&observed), along(2));
    let third = observed.view.slots[2].segment();
    policy.handle_blocked(third, BlockedReason::Active, now);
    let retry_at = now.after(Span::from_secs(1));
    assert_eq!(policy.decide(&observed), Ok(RingAction::Nothing { until: retry_at }));

    let mut later = observed.clone();
    later.view.now = now.after(Span::from_secs(2 * HOUR));
    hold(&mut later, 15, 0, 0);
    for slot in [0, 1, 2] {
        policy.handle_blocked(
            later.view.slots[slot].segment(),
            BlockedReason::Active,
            later.view.now,
        );
    }
    assert_eq!(policy.decide(&later), along(3));
    for slot in [3, 4] {
        later.view.slots[slot].state = SlotState::Pruned;
    }
    let decided = policy.decide(&later);
    assert!(!matches!(decided, Ok(RingAction::PruneWithWaiting { .. })), "{decided:?}");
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
