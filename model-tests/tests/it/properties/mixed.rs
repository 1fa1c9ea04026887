//! The invariants and the safety properties hold with every feature in use.

use std::cell::RefCell;
use std::collections::BTreeSet;

use awa_core::JobId;
use awa_model_tests::history::random::directed_histories;

use super::*;

/// What the histories must do to an expired failure, in each ring that has history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Carried,
    DroppedAfterCarry,
    Restored,
}

type Fates = BTreeSet<(Ring, Fate)>;

/// The slot of each failure in the history.
fn failures(world: &World) -> BTreeMap<JobId, Slot> {
    let dump = world.dump();
    let rows = dump
        .lines()
        .filter(|row| row.starts_with("done_entries:") && row.contains(" state=failed"));
    let number = |row: &str, column: &str| -> i64 {
        row.split(' ').find_map(|word| word.strip_prefix(column)).unwrap().parse().unwrap()
    };
    rows.map(|row| (JobId(number(row, "job_id=")), Slot(number(row, "ready_slot=") as i32)))
        .collect()
}

fn play_mixed(ops: &[Op], fates: &mut Fates) -> Result<(), String> {
    let mut player = Player::new(OnWorld::ticking(world(Mutation::None).world)).unwrap();
    let mut carried = BTreeSet::new();
    let mut dropped = BTreeMap::new();
    for (n, op) in ops.iter().enumerate() {
        let has_no_floor = matches!(op, Op::Prune { keep_s: Some(0), .. })
            || op.to_string().starts_with("prune-as-v059");
        let before = has_no_floor.then(|| failures(&player.storage.world));
        let restored = player.storage.world.restored();
        let played = player.play(op).and_then(|_| player.check_counts());
        played.map_err(|wrong| format!("{wrong}\n{}", as_text(&ops[..=n])))?;

        let world = &player.storage.world;
        if world.restored() > restored {
            let stored = world.states();
            let back = dropped.iter().filter(|(job, _)| stored.contains_key(job));
            fates.extend(back.map(|(_, ring)| (*ring, Fate::Restored)));
        }
        let Some(before) = before else { continue };
        let after = failures(world);
        for (job, slot) in before {
            let ring = Ring::of_history(slot);
            match after.get(&job) {
                Some(now) if *now == slot => {}
                Some(_) => {
                    carried.insert(job);
                    fates.insert((ring, Fate::Carried));
                }
                None => {
                    dropped.insert(job, ring);
                    if carried.remove(&job) && matches!(op, Op::Prune { .. }) {
                        fates.insert((ring, Fate::DroppedAfterCarry));
                    }
                }
            }
        }
    }
    Ok(())
}

fn assert_reached(fates: &Fates) {
    for ring in [Ring::Queue, Ring::DeadLetter] {
        for fate in [Fate::Carried, Fate::DroppedAfterCarry, Fate::Restored] {
            assert!(fates.contains(&(ring, fate)), "no failure of the {ring} ring is {fate:?}");
        }
    }
}

#[test]
fn directed_histories_are_safe() {
    let mut fates = Fates::new();
    for ops in directed_histories() {
        play_mixed(&ops, &mut fates).unwrap_or_else(|why| panic!("{why}"));
    }
    assert_reached(&fates);
}

#[test]
#[ignore = "slow tier"]
fn mixed_histories_are_safe() {
    let fates = RefCell::new(Fates::new());
    let play = |ops: Vec<Op>| play_mixed(&ops, &mut fates.borrow_mut());
    random_tests::try_run(200, None, &mixed_history(5), play).unwrap_or_else(|why| panic!("{why}"));
    // Another sample may be too small to reach everything.
    let variables = ["AWA_TEST_SEED", "AWA_TEST_CASES", "AWA_TEST_SECONDS"];
    if variables.iter().all(|name| std::env::var_os(name).is_none()) {
        assert_reached(&fates.borrow());
    }
}
