//! Steps in an order that no machine uses.

use super::*;

/// Applies steps in an order that no machine uses.
#[test]
fn a_ring_out_of_order_is_seen() {
    let ring = Ring::Queue;
    let of = |slot, generation| Segment { slot: Slot(slot), generation: Generation(generation) };
    let cases = [
        (Step::MarkPruned { ring, slot: Slot(0) }, invariant::ONE_OPEN_SLOT),
        (Step::Rotate { ring, seal: of(1, 0), open: of(2, 2) }, invariant::ONE_OPEN_SLOT),
    ];
    for (step, name) in cases {
        let mut w = world();
        alone(&mut w, B, &step);
        assert_eq!(checked(&w).as_deref(), Some(name), "{step}");
    }
    for ring in [Ring::Queue, Ring::Claim] {
        let mut w = world();
        enqueue(&mut w, 1);
        claim_all(&mut w);
        rotate(&mut w, ring);
        alone(&mut w, B, &Step::MarkPruned { ring, slot: Slot(0) });
        let broken = checked(&w);
        // Claimed rows of the queue ring may follow from a stale producer's; claims never do.
        let expected = (ring == Ring::Claim).then_some(invariant::PRUNED_IS_EMPTY_OF_LIVE);
        assert_eq!(broken.as_deref(), expected);
    }
    let mut w = world();
    alone(&mut w, A, &Step::EnqueueDeferred { jobs: vec![(job(), awa_core::Instant::FIRST)] });
    run(&mut w, A, Cancel::new(JobId(1))).unwrap().unwrap();
    rotate(&mut w, Ring::Queue);
    assert_eq!(checked(&w), None);
    alone(&mut w, B, &Step::MarkPruned { ring: Ring::Queue, slot: Slot(0) });
    assert_eq!(checked(&w).as_deref(), Some(invariant::PRUNED_IS_EMPTY_OF_LIVE));
}
