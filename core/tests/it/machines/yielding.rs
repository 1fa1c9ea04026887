//! The exact bounds of yielding to backups. `model-tests/tests/it/world_yielding.rs` has whole histories.

use awa_core::ask::AwaitHolders;
use awa_core::limits::{FEEDBACK_WAIT, MARK_AGE_MAX, YIELD_AGE_MAX, YIELD_BYTES_MAX};
use awa_core::ops::{Prune, Replay, ReviewYield, Turn, Yielding, walk};
use awa_core::rules::Floor;
use awa_core::{
    Clearance, Delay, Instant, Mark, Readers, Reply, Ring, Slot, Span, Step, Xid, Yield, YieldState,
};

use super::script::{CLEAR, at_hour, observed, outcome, ring};

const NOW: Instant = at_hour(100);
const XMIN: Xid = Xid(50);
const BYTES: i64 = 2 * YIELD_BYTES_MAX;

fn ago(seconds: i64) -> Instant {
    NOW.before(Span::from_secs(seconds as u64))
}

fn made<T: Default>(change: impl FnOnce(&mut T)) -> T {
    let mut value = T::default();
    change(&mut value);
    value
}

fn dump() -> Readers {
    made(|readers: &mut Readers| readers.dump = Some(7))
}

fn standby(xmin: Xid) -> Readers {
    made(|readers: &mut Readers| readers.standby = Some(("replica".to_owned(), xmin)))
}

/// The verdict, and the state that is stored afterwards.
fn review(readers: &Readers, before: YieldState) -> (Result<Clearance, Yield>, YieldState) {
    let (mut after, mut script) = (
        before,
        vec![vec![
            Reply::YieldsRead { now: NOW, xmin: XMIN, bytes: BYTES, state: before },
            Reply::ReadersFound(readers.clone()),
        ]],
    );
    if let Turn::Last(steps) = Replay::new(ReviewYield::default()).resume(script[0].clone()) {
        let [Step::StoreYields { state }] = steps[..] else { panic!("{steps:?}") };
        after = state;
        script.push(vec![Reply::Marked]);
    }
    (outcome(ReviewYield::default(), script).unwrap(), after)
}

/// Whether a slot is truncated, if the first check finds these readers and the last check those.
fn truncates(clearance: &Clearance, found: [&Readers; 2]) -> bool {
    let (prune, mut found) = (Prune::oldest(Ring::Lease, Floor::DEFAULT), found.into_iter());
    let answer = |step: &Step| match step {
        Step::ObserveRing { .. } => observed(ring(Ring::Lease, "s1 o2")),
        Step::FindReaders => Reply::ReadersFound(found.next().unwrap().clone()),
        Step::Probe { .. } => CLEAR,
        Step::Truncate { .. } => Reply::Truncated,
        Step::LockRing { .. } | Step::LockSlot { .. } | Step::Exclude { .. } => Reply::Locked,
        _ => Reply::Marked,
    };
    let text = walk(Yielding::new(prune, clearance.clone()), answer, |ended| format!("{ended:?}"));
    let is_pruned = text.contains("commit: Ok(Ok(Pruned");
    let is_reported = text.contains("roll back: Ok(Err(Some(Blocked");
    assert!(is_pruned || is_reported || text.contains("roll back: Ok(Ok(Blocked"), "{text}");
    assert_eq!(is_reported, !text.contains("keep everyone out"), "{text}");
    is_pruned
}

#[test]
fn a_dump_is_overridden_at_either_bound_unless_it_has_its_locks() {
    let (age, growth) = (YIELD_AGE_MAX.whole_secs(), YIELD_BYTES_MAX);
    let mut locking = dump();
    locking.dump_has_locks = true;
    let hold = made(|readers: &mut Readers| readers.hold = Some(8));
    for (age, growth, is_over) in [(age - 1, growth - 1, false), (age, 0, true), (0, growth, true)]
    {
        let stored = made(|state: &mut YieldState| {
            state.dump = Some(Delay::new(ago(age), NOW, BYTES - growth))
        });
        assert_eq!(review(&locking, stored).0.unwrap_err().to_string(), "pg_dump (process 7)");
        let clearance = review(&dump(), stored).0.unwrap_or_default();
        assert_eq!(clearance.overridden() == [Yield::Dump { pid: 7 }], is_over);
        assert_eq!(truncates(&clearance, [&dump(); 2]), is_over);
        for other in [&locking, &hold, &standby(XMIN)] {
            assert!(!truncates(&clearance, [other; 2]));
            assert!(!truncates(&clearance, [&Readers::default(), other]));
        }
    }
}

#[test]
fn a_stored_state_needs_a_review() {
    let gone = made(|readers: &mut Readers| readers.has_state = true);
    assert!(!truncates(&Clearance::default(), [&gone; 2]));
    assert!(truncates(&Clearance::default(), [&Readers::default(), &gone]));
    assert!(truncates(&review(&gone, YieldState::default()).0.unwrap(), [&gone; 2]));
}

#[test]
fn a_delay_is_renewed_after_30_seconds_and_lapses_after_15_minutes() {
    let seen = |seconds| Delay::new(ago(3_600), ago(seconds), BYTES);
    for (unseen, expected) in
        [(29, seen(29)), (30, seen(0)), (899, seen(0)), (900, Delay::new(NOW, NOW, BYTES))]
    {
        let stored = made(|state: &mut YieldState| state.dump = Some(seen(unseen)));
        assert_eq!(review(&dump(), stored).1.dump, Some(expected), "{unseen}");
    }
}

#[test]
fn a_standby_must_reach_a_mark_that_is_recent_and_of_this_server() {
    let (old, due) = (MARK_AGE_MAX.whole_secs(), FEEDBACK_WAIT.whole_secs());
    let mark = |seconds| Mark::new(Xid(40), ago(seconds));
    for (mark, reached, awaits_feedback, is_kept) in [
        (mark(old), 40, None, true),
        (mark(old), 41, None, true),
        (mark(old + 1), 40, Some(true), false),
        (mark(old + 1), 39, Some(false), true),
        (mark(due - 1), 39, Some(true), true),
        (mark(due), 39, Some(false), true),
        (Mark::new(Xid(51), NOW), 39, Some(true), false),
        (Mark::new(Xid(40), at_hour(101)), 39, Some(true), false),
    ] {
        let readers = standby(Xid(reached));
        let (verdict, stored) =
            review(&readers, made(|state: &mut YieldState| state.mark = Some(mark)));
        assert_eq!(verdict.as_ref().err().map(Yield::awaits_feedback), awaits_feedback, "{mark:?}");
        assert_eq!(stored.mark, Some(if is_kept { mark } else { Mark::new(XMIN, NOW) }));
        if let Ok(clearance) = verdict {
            assert!(truncates(&clearance, [&readers; 2]));
            assert!(!truncates(&clearance, [&readers, &standby(Xid(39))]));
        }
    }
}

#[test]
fn a_carry_of_receipts_reports_a_dump_before_it_waits_for_it() {
    let wait = AwaitHolders { ring: Ring::Claim, slot: Slot(0), timeout_ms: 50 };
    let script = vec![vec![Reply::Marked, Reply::ReadersFound(dump())]];
    assert_eq!(outcome(Yielding::new(wait, Clearance::default()), script), Ok(Err(None)));
}
