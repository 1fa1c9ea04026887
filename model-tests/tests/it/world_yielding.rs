//! Truncations yield to holds, dumps and standbys, within their bounds.

use awa_core::limits::{FEEDBACK_WAIT, MARK_AGE_MAX, YIELD_AGE_MAX};
use awa_core::ops::{Prune, PruneOutcome, Rebuild, ReviewYield, Rollup, Yielding};
use awa_core::{Clearance, Operation, Readers, Ring, Slot, Span, Xid, Yield};
use awa_model_tests::drive::{Driving, Progress, run};
use awa_model_tests::world::World;

use crate::world_common::{B, claim_all, enqueue, fail, floor, rotate, world};

const DUMP: Yield = Yield::Dump { pid: 7 };
const MINUTE: Span = Span::from_secs(60);

/// A failed job, and a sealed slot in every ring.
fn sealed() -> World {
    let mut w = world();
    enqueue(&mut w, 1);
    let jobs = claim_all(&mut w);
    fail(&mut w, &jobs[0]);
    for ring in Ring::ALL {
        rotate(&mut w, ring);
    }
    w
}

fn readers(hold: Option<i64>, dump: Option<i64>, standby: Option<Xid>) -> Readers {
    let mut readers = Readers::default();
    (readers.hold, readers.dump) = (hold, dump);
    readers.standby = standby.map(|xmin| ("replica".to_owned(), xmin));
    readers
}

fn standby(awaits_feedback: bool) -> Yield {
    Yield::Standby { name: "replica".to_owned(), awaits_feedback }
}

/// Makes the standby report a snapshot that is taken now.
fn send_feedback(w: &mut World) {
    w.set_readers(readers(None, None, Some(w.snapshot_now().xmin)));
}

fn review(w: &mut World) -> Result<Clearance, Yield> {
    run(w, B, ReviewYield::default()).unwrap().unwrap()
}

fn prunes(w: &mut World, ring: Ring, clearance: Clearance) -> bool {
    let prune = Yielding::new(Prune::oldest(ring, floor(60)), clearance);
    matches!(run(w, B, prune).unwrap().unwrap(), Ok(PruneOutcome::Pruned { .. }))
}

/// Lets a reader arrive before each step in turn. Only one that arrives after the last check is missed.
fn yields_at_every_step<O: Operation + Clone>(operation: O) {
    let arrivals = [
        readers(Some(7), None, None),
        readers(None, Some(7), None),
        readers(None, None, Some(Xid(1))),
    ];
    for arrival in arrivals {
        for arrives_at in 0.. {
            let mut w = sealed();
            let before = w.dump();
            let mut driving =
                Driving::new(B, Yielding::new(operation.clone(), Clearance::default()));
            let mut steps = Vec::new();
            let outcome = loop {
                if steps.len() == arrives_at {
                    w.set_readers(arrival.clone());
                }
                steps.push(driving.next_step().map_or("end", |step| step.name()));
                match driving.step(&mut w) {
                    Progress::Stepped => {}
                    Progress::Done(outcome) => break outcome,
                    Progress::Waits { .. } | Progress::Failed(_) => panic!("stuck after {steps:?}"),
                }
            };
            if steps.contains(&"CountTruncation") {
                assert!(matches!(outcome, Ok(Ok(_))));
                assert_eq!(steps[arrives_at - 1..=arrives_at], ["FindReaders", "CountTruncation"]);
                break;
            }
            assert_eq!(w.dump(), before, "{steps:?}");
            let locks = steps.iter().skip(arrives_at + 1).any(|step| step.starts_with("Exclude"));
            assert!(!locks, "a lock was requested after the reader had arrived: {steps:?}");
        }
    }
}

#[test]
fn every_truncation_yields_until_its_last_check() {
    for ring in Ring::ALL {
        yields_at_every_step(Prune::oldest(ring, floor(60)));
    }
    yields_at_every_step(Rollup::new(Slot(0)));
    yields_at_every_step(Rebuild);
}

/// Reviews every minute for as long as the age limit, and returns the last result.
fn exhaust(w: &mut World, expected: &Yield) -> Result<Clearance, Yield> {
    for _ in 0..YIELD_AGE_MAX.us() / MINUTE.us() {
        assert_eq!(review(w).unwrap_err().cause(), expected.cause());
        w.now = w.now.after(MINUTE);
    }
    review(w)
}

#[test]
fn a_dump_delays_pruning_up_to_the_age_limit_and_the_next_dump_starts_from_zero() {
    let mut w = sealed();
    w.set_readers(readers(None, Some(7), None));
    let clearance = exhaust(&mut w, &DUMP).unwrap();
    assert_eq!(clearance.overridden(), [DUMP]);
    assert!(prunes(&mut w, Ring::Queue, clearance));
    assert!(review(&mut w).is_ok(), "a prune does not restart the delay");

    w.set_readers(Readers::default());
    assert!(!prunes(&mut w, Ring::Claim, Clearance::default()), "the delay must be reviewed");
    assert!(review(&mut w).is_ok());
    w.set_readers(readers(None, Some(7), None));
    assert_eq!(review(&mut w), Err(DUMP));

    w.now = w.now.after(YIELD_AGE_MAX);
    assert_eq!(review(&mut w), Err(DUMP), "nobody has observed that dump meanwhile");
}

#[test]
fn a_stuck_standby_does_not_use_up_the_protection_of_dumps_and_holds() {
    let mut w = sealed();
    w.set_readers(readers(None, None, Some(Xid(1))));
    let clearance = exhaust(&mut w, &standby(false)).unwrap();
    assert_eq!(clearance.overridden(), [standby(false)]);

    w.set_readers(readers(None, Some(7), Some(Xid(1))));
    assert!(!prunes(&mut w, Ring::Queue, clearance));
    let clearance = exhaust(&mut w, &DUMP).unwrap();

    w.set_readers(readers(Some(8), Some(7), Some(Xid(1))));
    assert!(!prunes(&mut w, Ring::Queue, clearance));
    assert_eq!(exhaust(&mut w, &Yield::Hold { pid: 8 }), Err(Yield::Hold { pid: 8 }));
}

#[test]
fn alternating_readers_reach_a_bound_but_a_dump_with_locks_is_never_overridden() {
    let mut w = sealed();
    let both = [readers(None, Some(7), None), readers(None, None, Some(Xid(1)))];
    for reader in both.iter().cycle().take((YIELD_AGE_MAX.us() / MINUTE.us()) as usize) {
        w.set_readers(reader.clone());
        assert!(review(&mut w).is_err());
        w.now = w.now.after(MINUTE);
    }
    let mut locking = both[0].clone();
    locking.dump_has_locks = true;
    w.set_readers(locking);
    assert_eq!(review(&mut w), Err(DUMP));
    w.set_readers(both[0].clone());
    assert_eq!(review(&mut w).unwrap().overridden(), [DUMP]);
}

#[test]
fn a_standby_must_reach_a_recent_mark() {
    let mut w = sealed();
    // A dump begins on the standby of an idle primary.
    send_feedback(&mut w);
    assert!(!prunes(&mut w, Ring::Queue, Clearance::default()));
    assert_eq!(review(&mut w), Err(standby(true)));
    w.now = w.now.after(FEEDBACK_WAIT);
    assert_eq!(review(&mut w), Err(standby(false)));

    // It ends much later, but another has begun since the mark.
    w.now = w.now.after(MARK_AGE_MAX);
    send_feedback(&mut w);
    assert!(!prunes(&mut w, Ring::Queue, Clearance::default()));
    assert_eq!(review(&mut w), Err(standby(true)));

    send_feedback(&mut w);
    let clearance = review(&mut w).unwrap();
    assert_eq!(clearance.overridden(), []);
    w.now = w.now.after(YIELD_AGE_MAX);
    assert!(prunes(&mut w, Ring::Queue, clearance), "a long carry does not outlive its clearance");
}
