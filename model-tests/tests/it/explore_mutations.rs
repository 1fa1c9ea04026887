//! Tests the explorer with mutations: each must be caught, by the promise that it breaks. Variants
//! are called as in the study of positions and visibility; run with `--nocapture` for the
//! counterexamples and the table.

mod carry;
mod claims;
mod dead_letters;
mod history;
mod keys;
mod leases;
mod moves;
pub(crate) mod pooled;
mod schedules;
pub(crate) mod tla;

use std::collections::BTreeSet;
use std::fmt::Write as _;

use awa_core::rules::Floor;
use awa_core::{JobId, Ring, Slot, Span};
use awa_model_tests::explore::scene::{Enqueue, How, Look, Opening, Scene, Task, Twist, promise};
use awa_model_tests::explore::{Counterexample, DEADLOCK, explore};
use awa_model_tests::world::{Mutation, Patience, invariant};
use claims::claims;
use dead_letters::dead_letters;
use history::{books, cancels, ends, history, locks, ring, unbalanced, waiting};
use keys::{keys, turns};
use moves::moves;
use schedules::schedules;

const HOUR: Span = Span::from_secs(3600);
const STATES_MAX: usize = 1_000_000;

const ENQUEUE: Task = Task::enqueue(&[1]);
const TRY: Task = Task::Enqueue(Enqueue::of(&[1]).or_abort());
const LOOK: Task = Task::Enqueue(Enqueue::of(&[1]).looking(Look::Before));
const CLAIM: Task = Task::claim(1, 10);
const CLAIM_ONE: Task = Task::claim(1, 1);
const TRY_CLAIM: Task = Task::claim_unless_busy(1, 10);
const COMPLETE: Task = Task::Close(How::Completed);
const FAIL: Task = Task::Close(How::Failed);
const ROTATE: Task = Task::Rotate(Ring::Queue);
const PRUNE: Task = Task::Prune(Ring::Queue);

/// A mutation, and the promises that catch it.
struct Case {
    id: &'static str,
    wrong: &'static str,
    scene: Scene,
    /// The promise that the shortest counterexample breaks.
    breaks: &'static str,
    /// The promise that the Ledger and the last claims find broken by themselves; `None`: they find
    /// nothing wrong.
    by_ledger: Option<&'static str>,
    /// Steps of the study's counterexample, if it has one. Its steps are coarser.
    study_steps: Option<usize>,
}

/// Variants of the study that don't apply to this engine, and why.
const NOT_OURS: &[(&str, &str)] = &[
    ("A2", "the true next transaction id: no SQL reads it, so no step gives it"),
    ("A5", "claims without a sweep, order not promised: every claim looks back (see B7)"),
    ("B12b", "holds: the failover scope of the explorer"),
    ("B13", "a persisted bound: none is kept, a new process looks at every position"),
];

/// Promises that no mutation breaks first, and why.
const NO_CASE: &[(&str, &str)] = &[
    (
        DEADLOCK,
        "every wait in the World ends: transactions do, and who closes a circle is undone, which is \
         NoDeadlock's; explorer.rs breaks it in a model of its own",
    ),
    (invariant::LIVE_JOB_IS_PENDING, "these scenes have no sweep; promises.rs breaks it"),
];

/// The same scene without its mutation.
fn sound(scene: &Scene) -> Scene {
    let right = |task: &Task| match task {
        Task::ClaimFromCursor { lane } => Task::claim(*lane, 1),
        other => *other,
    };
    let actors = scene.actors.iter().map(|script| script.iter().map(right).collect()).collect();
    Scene { actors, mutation: Mutation::None, twist: Twist::None, ..scene.clone() }
}

fn caught(scene: &Scene) -> Counterexample {
    let stopped = explore(scene, STATES_MAX).expect_err("it passes");
    let text = stopped.to_string();
    stopped.counterexample().unwrap_or_else(|| panic!("{text}"))
}

/// Checks that the case breaks its promise first, and returns the shortest counterexample.
fn is_caught(case: &Case) -> Counterexample {
    let found = caught(&case.scene);
    println!("{}: {}\n{found}", case.id, case.wrong);
    assert_eq!(found.broken.name, case.breaks, "{}: {found}", case.id);
    found
}

/// Also checks that each scene passes without its mutation, and what the Ledger finds alone.
fn catches(cases: Vec<Case>) {
    let mut table = String::new();
    for case in cases {
        let found = is_caught(&case);
        explore(&sound(&case.scene), STATES_MAX)
            .unwrap_or_else(|broken| panic!("{} breaks without being wrong: {broken}", case.id));
        let study = case.study_steps.map_or_else(|| "-".to_owned(), |steps| steps.to_string());
        let steps = found.trace.len();
        let alone = Scene { ledger_only: true, ..case.scene };
        let alone = match case.by_ledger {
            Some(name) => {
                let alone = caught(&alone);
                assert_eq!(alone.broken.name, name, "{}: {alone}", case.id);
                format!("{name} after {}", alone.trace.len())
            }
            None => {
                explore(&alone, STATES_MAX).unwrap_or_else(|seen| panic!("{}: {seen}", case.id));
                "nothing".to_owned()
            }
        };
        writeln!(
            table,
            "{:12} {:2} steps (study: {study:>2})  {} in {} states; the Ledger: {alone}",
            case.id, steps, found.broken.name, found.states,
        )
        .unwrap();
    }
    println!("{table}");
}

/// H02, H13, H58: the wrong ways of claiming.
#[test]
#[ignore = "slow tier"]
fn wrong_claims_are_caught() {
    for case in claims() {
        is_caught(&case);
    }
}

/// H03, H23: the wrong ways of pruning.
#[test]
#[ignore = "slow tier"]
fn wrong_prunes_are_caught() {
    for case in ring() {
        is_caught(&case);
    }
    catches(unbalanced());
    catches(locks());
}

/// H90: the wrong ways to take waiting jobs along.
#[test]
fn wrong_ways_with_waiting_jobs_are_caught() {
    catches(waiting());
}

/// H27, H28, H59: the wrong ways with history.
#[test]
fn wrong_histories_are_caught() {
    catches(history());
}

/// H14, H22: the wrong ways to end attempts.
#[test]
fn wrong_ends_are_caught() {
    catches(ends());
}

/// H13, H15: the wrong ways to cancel a running job.
#[test]
fn wrong_cancels_are_caught() {
    catches(cancels());
}

/// H29, H36: the wrong ways with what is counted, closed and kept.
#[test]
fn wrong_books_are_caught() {
    catches(books());
}

/// H13: the wrong ways to move a waiting job to another lane.
#[test]
fn wrong_moves_are_caught() {
    catches(moves());
}

/// H27, H36: the wrong ways to keep dead letters.
#[test]
fn wrong_ways_with_dead_letters_are_caught() {
    catches(dead_letters());
}

/// H48, H78: the wrong ways to find out whether a key is free.
#[test]
#[ignore = "slow tier"]
fn wrong_ways_with_keys_are_caught() {
    catches(keys());
}

/// H80: the wrong ways to let jobs of one key run in turn.
#[test]
#[ignore = "slow tier"]
fn wrong_turns_are_caught() {
    catches(turns());
}

#[test]
fn missed_changes_are_caught() {
    catches(keys::changes());
}

/// H82: a wrong way to fire a schedule.
#[test]
fn wrong_schedules_are_caught() {
    catches(schedules());
}

/// H58: behind a pooler, no window may survive a failover, a crash or a restore.
#[test]
fn windows_of_another_history_are_caught() {
    catches(pooled::pooled());
}

/// R026-08, H11: mistakes in extending attempts.
#[test]
fn wrong_extensions_are_caught() {
    catches(leases::leases());
}

/// R026-07, R026-13: mistakes in carrying receipts.
#[test]
fn wrong_carries_are_caught() {
    catches(carry::carry());
}

fn all() -> Vec<Case> {
    [
        claims(),
        ring(),
        unbalanced(),
        waiting(),
        history(),
        ends(),
        cancels(),
        books(),
        locks(),
        keys(),
        turns(),
        keys::changes(),
        moves(),
        dead_letters(),
        schedules(),
        pooled::pooled(),
        leases::leases(),
        carry::carry(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

#[test]
fn every_mutation_of_the_world_is_explored() {
    let cases = all();
    let mut explored: BTreeSet<_> = cases.iter().map(|case| case.scene.mutation).collect();
    explored.extend(tla::scenes().iter().map(|(scene, _)| scene.mutation));
    explored.extend(
        crate::promises::CASES.iter().chain(crate::limits::CASES).map(|(_, mutation, _)| *mutation),
    );
    let missing: Vec<_> = Mutation::ALL.iter().filter(|m| !explored.contains(m)).collect();
    assert!(missing.is_empty(), "{missing:?}");
    for (id, why) in NOT_OURS {
        println!("{id}: not ours: {why}");
        assert!(cases.iter().all(|case| case.id != *id), "{id} is explored after all");
    }
}

/// Every promise must be broken first by some case: otherwise checking it is useless.
#[test]
fn every_promise_is_broken_first_by_some_way_of_being_wrong() {
    let cases = all();
    let mut promises: Vec<&str> = [invariant::ALL, promise::ALL, &[DEADLOCK]].concat();
    let broken: BTreeSet<_> = cases.iter().map(|case| case.breaks).collect();
    for (name, why) in NO_CASE {
        println!("{name}: no case: {why}");
        assert!(promises.contains(name), "{name} is no promise");
        assert!(!broken.contains(name), "{name} has a case after all");
    }
    promises.retain(|name| NO_CASE.iter().all(|(without, _)| without != name));
    let distinct: BTreeSet<_> = promises.iter().copied().collect();
    assert_eq!(distinct.len(), promises.len(), "two promises have one name: {promises:?}");
    let unbroken: Vec<_> = distinct.difference(&broken).collect();
    assert!(unbroken.is_empty(), "nothing breaks {unbroken:?} first");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow tier"]
    fn wrong_claims_are_caught() {
        catches(claims());
    }

    #[test]
    #[ignore = "slow tier"]
    fn wrong_prunes_are_caught() {
        catches(ring());
    }
}
