//! The repair of sequences gives the same results and tables on PostgreSQL and on the World.

use std::ops::ControlFlow;

use awa_core::ask::{DeclareQueue, DiscardTerminal, EnqueueReady, MatchTerminal};
use awa_core::ops::{
    Claim, ClaimOutcome, Close, CompareSequences, Finished, IsPassedOver, Prune, RepairSequences,
    Rotate,
};
use awa_core::rules::Floor;
use awa_core::sequences::{Repaired, Undecided, Witness};
use awa_core::{
    ClaimedJob, Exit, Kind, LaneId, LaneSeq, NewJob, QueueName, Ring, Slot, Span, Step,
    TerminalFilter, Window,
};
use awa_model_tests::history::{OnWorld, Rings, Storage, comparable};
use awa_model_tests::world::World;

use crate::conformance::tokio_postgres;
use crate::installation::run;

const RINGS: Rings = Rings::SMALL;
const LANE: LaneId = LaneId(1);

fn jobs(n: usize) -> Vec<NewJob> {
    vec![NewJob::new(LANE, Kind::new("send").unwrap(), "{}".to_owned(), 3, None).unwrap(); n]
}

fn claim(db: &mut impl Storage) -> Vec<ClaimedJob> {
    match run(db, Claim::new(LANE, Window::default(), 100, 1 << 20, None).unwrap()) {
        ClaimOutcome::Claimed { jobs, .. } => jobs,
        ClaimOutcome::Rotated { .. } => panic!("an empty window names no segment"),
    }
}

fn repair(db: &mut impl Storage, witness: Option<Witness>) -> Repaired {
    let mut repair = RepairSequences::new(witness);
    loop {
        match run(db, repair) {
            ControlFlow::Continue(next) => repair = next,
            ControlFlow::Break(repaired) => return repaired,
        }
    }
}

/// Five jobs run in slot 0. If `discards`, a sixth fails in slot 1 and is discarded without a trace.
fn prepare(db: &mut impl Storage, discards: bool) {
    run(db, DeclareQueue::new(QueueName::new("mail").unwrap(), 1).unwrap());
    run(db, EnqueueReady { jobs: jobs(5) });
    let receipts = claim(db).iter().map(|job| job.receipt).collect();
    run(db, Close::compact(receipts));
    run(db, Rotate::ring(Ring::Queue));
    if !discards {
        return;
    }
    run(db, EnqueueReady { jobs: jobs(1) });
    let job = claim(db).remove(0);
    let ending = Finished::failed_for_good(&job, b"boom").ending;
    run(db, Close::general(vec![Exit { receipt: job.receipt, ending }]));
    let filter = TerminalFilter::Jobs(vec![job.receipt.job]);
    let rows = run(db, MatchTerminal { filter, after: None, limit: 1 });
    assert_eq!(run(db, DiscardTerminal { rows }).len(), 1);
    run(db, Rotate::ring(Ring::Claim));
    run(db, Prune::oldest(Ring::Claim, Floor::new(Span::ZERO)));
}

/// Returns everything that the two databases must agree on.
fn history<S: Storage>(db: &mut S, discards: bool, set_back: impl Fn(&mut S)) -> Vec<String> {
    prepare(db, discards);
    assert_eq!(run(db, CompareSequences), []);
    set_back(db);
    run(db, EnqueueReady { jobs: jobs(2) });
    db.begin(0, false);
    db.say(0, vec![Step::EnqueueReady { jobs: jobs(1) }]).unwrap();
    assert_eq!(claim(db), []);
    let behind = run(db, CompareSequences);
    let is_passed_over = [0, 1].map(|slot| run(db, IsPassedOver::new(Slot(slot), LaneSeq(1))));

    let mut first = repair(db, None);
    assert_eq!((&first.advanced, run(db, CompareSequences)), (&behind, vec![]));
    let witness = first.witness.take();
    assert!(witness.is_some(), "a producer is open");
    db.end(0, true);
    let second = repair(db, witness);
    assert_eq!(second.witness, None);
    if discards {
        assert_eq!(second.undecided, [Undecided { slot: Slot(1), lane: LANE, jobs: 3 }]);
    } else {
        assert_eq!(is_passed_over, [false, true]);
        assert_eq!((first.requeued.len(), second.requeued.len()), (2, 1));
    }
    let claimed: Vec<_> = claim(db).iter().map(|job| job.receipt).collect();
    assert_eq!(claimed.len(), if discards { 0 } else { 3 });
    let said = format!("{is_passed_over:?} {first:?} {second:?} {claimed:?}");
    comparable(&db.dump()).lines().map(str::to_owned).chain([said]).collect()
}

/// H73.
#[test]
#[ignore = "slow tier"]
fn postgresql_repairs_sequences_as_the_world_does() {
    let mut postgres = tokio_postgres(false).on_postgres();
    for discards in [false, true] {
        let mut world = OnWorld::ticking(World::new(RINGS.queue, RINGS.lease, RINGS.claim));
        let expected = history(&mut world, discards, |db| db.world.set_sequences_back());
        postgres.reset(RINGS);
        let found = history(&mut postgres, discards, |db| {
            db.execute(
                "select setval('conformance.position_seq', 1, false), setval('conformance.lease_claim_receipt_id_seq', 4096, false),
                        setval('conformance.queue_lanes_lane_id_seq', 1, false), setval('conformance.open_segment_seq', 1, false),
                        setval('conformance.strays_seq', 1, false)",
            );
        });
        assert_eq!(found, expected);
    }
}
