//! The conformance suite: PostgreSQL, over a client library, must do what the World does.

use std::cell::RefCell;

use awa_model_tests::history::random::{Clock, as_text, history};
use awa_model_tests::history::scenario::{Scenario, all, check_all};
use awa_model_tests::history::{OnWorld, Op, Player, Rings, Storage, Wrong, comparable};
use awa_model_tests::random_tests;
use awa_model_tests::world::{Mutation, World};

use super::{Connection, OnPostgres};

pub(crate) const RINGS: Rings = Rings::SMALL;

/// The lines that only one of the texts has.
fn difference(world: &str, postgres: &str) -> String {
    let only = |sign: &str, here: &str, there: &str| -> String {
        let there: Vec<&str> = there.lines().collect();
        here.lines().filter(|l| !there.contains(l)).map(|l| format!("{sign} {l}\n")).collect()
    };
    only("World:     ", world, postgres) + &only("PostgreSQL:", postgres, world)
}

fn agree(what: &str, world: &str, postgres: &str) -> Result<(), Wrong> {
    if world == postgres {
        return Ok(());
    }
    let differs = difference(world, postgres);
    Err(Wrong(format!("{what}: \n{}", if differs.is_empty() { "rows repeated" } else { &differs })))
}

fn played<S>(new: Result<Player<S>, (S, Wrong)>) -> Player<S> {
    new.unwrap_or_else(|(_, wrong)| panic!("{wrong}"))
}

/// Runs the operations on both. The World may have a deliberate defect.
pub(crate) fn conform<C: Connection>(
    mutation: Mutation,
    postgres: OnPostgres<C>,
    ops: &[Op],
) -> (OnPostgres<C>, Result<(), Wrong>) {
    let mut world = World::new(RINGS.queue, RINGS.lease, RINGS.claim);
    world.mutation = mutation;
    let (mut world, mut postgres) =
        (played(Player::new(OnWorld::ticking(world))), played(Player::new(postgres)));
    let mut play = || {
        for (n, op) in ops.iter().enumerate() {
            let at = |wrong: Wrong| Wrong(format!("line {}, {op}: {wrong}", n + 1));
            let said = world.play(op).map_err(|w| at(Wrong(format!("World: {w}"))))?;
            let too = postgres.play(op).map_err(|w| at(Wrong(format!("PostgreSQL: {w}"))))?;
            agree("answers", &said, &too).map_err(at)?;
            let (dump, too) = (world.storage.dump(), postgres.storage.dump());
            agree("tables", &comparable(&dump), &comparable(&too)).map_err(at)?;
            postgres.check_counts().map_err(at)?;
        }
        postgres.quiesce()?;
        postgres.check_counts()?;
        postgres.check_jobs()
    };
    let played = play();
    (postgres.storage, played)
}

/// Runs `cases` random histories on the World and on PostgreSQL: the answers after every operation
/// and the tables must be equal.
pub(crate) fn histories<C: Connection>(cases: u32) {
    let regressions =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../driver/tests/conformance.regressions");
    let postgres = RefCell::new(None);
    random_tests::run(cases, regressions, &history(Clock::Goes, 10..=40), |ops| {
        // None at first, and after a history that ended in a panic.
        let used = postgres.take();
        let mut fresh = used.unwrap_or_else(|| OnPostgres::<C>::migrated("conformance"));
        fresh.reset(RINGS);
        let (used, played) = conform(Mutation::None, fresh, &ops);
        postgres.replace(Some(used));
        played.map_err(|wrong| format!("{wrong}\n{}", as_text(&ops)))
    });
}

/// Runs the scenario files: the same expected text as on the World.
pub(crate) fn scenarios<C: Connection>() {
    let mut scenarios = all().unwrap();
    scenarios.retain(|scenario| !scenario.only_world);
    assert!(scenarios.len() >= 14, "{} scenarios", scenarios.len());
    play::<C>(&scenarios);
}

/// Runs the scenario files of these names.
pub(crate) fn named_scenarios<C: Connection>(names: &[&str]) {
    let mut scenarios = all().unwrap();
    scenarios.retain(|scenario| names.iter().any(|name| scenario.path.ends_with(name)));
    assert_eq!(scenarios.len(), names.len(), "{names:?}");
    play::<C>(&scenarios);
}

fn play<C: Connection>(scenarios: &[Scenario]) {
    let fresh = |mut postgres: OnPostgres<C>, rings| {
        postgres.reset(rings);
        postgres
    };
    let checked = check_all(scenarios, OnPostgres::migrated("scenarios"), fresh);
    checked.unwrap_or_else(|wrong| panic!("{wrong}"));
}
