//! Random histories of all operations on the World: the machines' answers agree with the Ledger,
//! the World's own invariants hold after every operation, and counts are exact.
#![cfg(feature = "random")]

mod mixed;

use std::collections::BTreeMap;

use awa_core::rules::Floor;
use awa_core::{Ring, Slot, Span};
use awa_model_tests::history::random::{Clock, as_text, history, mixed_history};
use awa_model_tests::history::{OnWorld, Op, Player, Rings, Wrong};
use awa_model_tests::random_tests;
use awa_model_tests::world::{Mutation, World};
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;

/// Number of answers that contain each of [`WORDS`].
type Census = BTreeMap<&'static str, usize>;

const WORDS: [&str; 20] = [
    "0 failures carried",
    "1 failures carried",
    "2 failures carried",
    "1 failures and",
    "is blocked",
    "pending ready rows",
    "open receipts",
    "full: ",
    " folded",
    "the horizon is pinned",
    "nobody heard",
    "crashed",
    "stale",
    "attempt 2",
    "lease 3",
    "is cancelled",
    "is deleted",
    "of 2 again",
    "pruned past the floor",
    "is retryable",
];

fn world(mutation: Mutation) -> OnWorld {
    let rings = Rings::SMALL;
    let mut world = World::new(rings.queue, rings.lease, rings.claim);
    world.mutation = mutation;
    // Mutants are left to the Ledger here.
    if mutation == Mutation::None {
        world.record_history(Floor::new(Span::ZERO));
    }
    OnWorld::new(world)
}

/// Plays a history, and counts its answers.
fn play(mutation: Mutation, ops: &[Op], census: &mut Census) -> Result<(), Wrong> {
    let mut player = Player::new(world(mutation)).map_err(|(_, wrong)| wrong)?;
    for (n, op) in ops.iter().enumerate() {
        let at = |wrong: Wrong| Wrong(format!("line {}, {op}: {wrong}", n + 1));
        let said = player.play(op).map_err(at)?;
        for word in WORDS.iter().filter(|word| said.contains(**word)) {
            *census.entry(word).or_default() += 1;
        }
        player.check_counts().map_err(at)?;
        player.check_jobs().map_err(at)?;
    }
    player.quiesce()?;
    player.check_counts()?;
    player.check_jobs()
}

/// Makes `n` random histories, the same in every run.
fn some(n: usize) -> Vec<Vec<Op>> {
    let mut runner = TestRunner::deterministic();
    let histories = history(Clock::Stands, 10..=60);
    (0..n).map(|_| histories.new_tree(&mut runner).unwrap().current()).collect()
}

/// H36, H52: histories of queues that keep dead letters. Their ring turns when the ring of leases, which is empty, would.
#[test]
#[ignore = "slow tier"]
fn histories_with_dead_letters_are_right() {
    with_dead_letters(15);
}

fn with_dead_letters(histories: usize) -> Census {
    let mut census = Census::new();
    for ops in some(histories) {
        let keep = ["completed a", "dead letters b"];
        let keep = keep.map(|what| format!("keep {what}").parse().unwrap());
        let turned = ops.into_iter().flat_map(|op| match op {
            Op::Rotate(Ring::Lease) => vec![Op::Rotate(Ring::DeadLetter)],
            Op::Prune { ring: Ring::Lease, slot, keep_s } => {
                vec![Op::Prune { ring: Ring::DeadLetter, slot, keep_s }]
            }
            // Also slots that are open, or in use.
            Op::Prune { ring: Ring::Queue, .. } => {
                (0..4).map(|slot| Op::KeepSlot(Slot(slot))).chain([op]).collect()
            }
            op => vec![op],
        });
        let ops: Vec<Op> = keep.into_iter().chain(turned).collect();
        if let Err(wrong) = play(Mutation::None, &ops, &mut census) {
            panic!("{wrong}\n{}", as_text(&ops));
        }
    }
    census
}

/// A failed history can be replayed as it was printed.
#[test]
fn operations_are_read_as_they_are_written() {
    let mixed = mixed_history(100).new_tree(&mut TestRunner::deterministic()).unwrap().current();
    for op in some(50).concat().into_iter().chain(mixed) {
        assert_eq!(op.to_string().parse(), Ok(op));
    }
}

/// H36, H26, R026-23, R032-02, R032-06, R032-08, R032-09: the World refines the Ledger, also
/// where a backend dies between any two statements.
#[test]
fn the_world_refines_the_ledger() {
    refines(25);
}

fn refines(cases: u32) {
    let regressions = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/properties.regressions");
    random_tests::run(cases, regressions, &history(Clock::Stands, 10..=60), |ops| {
        let played = play(Mutation::None, &ops, &mut Census::new());
        played.map_err(|wrong| format!("{wrong}\n{}", as_text(&ops)))
    });
}

mod slow {
    use super::*;

    /// Random histories get every kind of answer, often: the properties don't pass because nothing happens.
    #[test]
    #[ignore = "slow tier"]
    fn chance_gets_everywhere() {
        let mut census = Census::new();
        for ops in some(300) {
            play(Mutation::None, &ops, &mut census).unwrap();
        }
        for word in WORDS {
            assert!(census.get(word).is_some_and(|n| *n >= 10), "{word}: {census:#?}");
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn histories_with_dead_letters_are_right() {
        let census = with_dead_letters(150);
        assert!(census["1 failures and"] > 0 && census["of 2 again"] > 0, "{census:?}");
    }

    #[test]
    #[ignore = "slow tier"]
    fn the_world_refines_the_ledger() {
        refines(250);
    }

    /// The properties can fail: random histories find each of these mutations.
    #[test]
    #[ignore = "slow tier"]
    fn wrong_protocols_are_found() {
        let histories = some(300);
        for mutation in [
            Mutation::XmaxAsWitness,
            Mutation::FrontierForgotten,
            Mutation::CutoffFlipped,
            Mutation::CarryForgetsDelta,
            Mutation::CarriesCancelled,
            Mutation::CarriesNarrow,
            Mutation::ClosesTwice,
            Mutation::HostClock,
            Mutation::ClaimSkipsPruned,
        ] {
            let mut none = Census::new();
            let found = histories.iter().position(|ops| play(mutation, ops, &mut none).is_err());
            assert!(found.is_some(), "{mutation:?} is not found");
        }
    }
}
