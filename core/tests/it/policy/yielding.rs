//! Prunes that yield to a backup pause the whole ring briefly.

use awa_core::Yield;
use awa_core::runtime::policy::{BlockedReason, RingAction};

use super::{HOUR, at, hold, open, queue_policy, ring, seal};

#[test]
fn a_yield_pauses_all_prunes_and_keeps_each_slots_backoff() {
    let (mut policy, mut observed) = (queue_policy(), ring(16));
    for slot in 0..2 {
        hold(&mut observed, slot, 10, 0);
        seal(&mut observed, slot, at(1));
    }
    open(&mut observed, 2, at(1));
    let (segment, dump) = (observed.view.slots[0].segment(), Yield::Dump { pid: 7 });
    policy.handle_blocked(segment, BlockedReason::Faulty, at(2));

    for attempt in 0..10 {
        let now = 48 * HOUR + 3 * attempt;
        observed.view.now = at(now);
        assert!(matches!(policy.decide(&observed), Ok(RingAction::Prune { wanted: 2, .. })));
        assert_eq!(policy.handle_yielded(segment, &dump, at(now)), attempt == 0);
        assert_eq!(policy.decide(&observed), Ok(RingAction::Nothing { until: at(now + 3) }));
    }
    let cause = policy.report(&observed).full_because()[0].to_string();
    assert!(cause.ends_with("pg_dump (process 7)"), "{cause}");

    policy.handle_blocked(segment, BlockedReason::Faulty, observed.view.now);
    let blocked = policy.report(&observed).blocked;
    assert_eq!((blocked.len(), blocked[0].tries, blocked[0].since), (1, 2, at(2)));
}
