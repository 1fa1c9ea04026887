//! Plays scenario files and random histories: PostgreSQL must do what the World does.

use std::cell::RefCell;

use awa::engine::Span;
use awa::engine::rules::Floor;
use awa_model_tests::history::random::{Clock, as_text, history, mixed_history};
use awa_model_tests::history::scenario::{all, check_all};
use awa_model_tests::history::{OnWorld, Op, Player, Rings, Storage, Wrong, comparable};
use awa_model_tests::random_tests;
use awa_model_tests::world::{Mutation, World};

use super::OnPostgres;

const RINGS: Rings = Rings::SMALL;

/// The time between two operations.
const TICK: Span = Span::from_ms(1);

/// The scenario files of a default run.
const SAMPLE: [&str; 3] =
    ["r026_19_operators.txt", "h51_lanes_share_a_promotion.txt", "r026_23_two_queues.txt"];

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

/// Resets PostgreSQL and runs the operations on both. The World may have a deliberate defect.
pub fn conform(
    mutation: Mutation,
    mut postgres: OnPostgres,
    ops: &[Op],
) -> (OnPostgres, Result<(), Wrong>) {
    let mut world = World::new(RINGS.queue, RINGS.lease, RINGS.claim);
    world.mutation = mutation;
    world.record_history(Floor::new(Span::ZERO));
    postgres.reset_at(RINGS, Some(world.now));
    let (mut world, mut postgres) =
        (played(Player::new(OnWorld::new(world))), played(Player::new(postgres)));
    let mut play = || {
        for (n, op) in ops.iter().enumerate() {
            let at = |wrong: Wrong| Wrong(format!("line {}, {op}: {wrong}", n + 1));
            world.storage.advance(TICK);
            postgres.storage.advance(TICK);
            let said = world.play(op).map_err(|w| at(Wrong(format!("World: {w}"))))?;
            let too = postgres.play(op).map_err(|w| at(Wrong(format!("PostgreSQL: {w}"))))?;
            agree("answers", &said, &too).map_err(at)?;
            let (dump, too) = (world.storage.world.dump_with_times(), postgres.storage.dump());
            agree("tables", &comparable(&dump), &comparable(&too)).map_err(at)?;
            world.storage.check().map_err(|broken| at(Wrong(format!("World: {broken}"))))?;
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
/// and the tables must be equal. Half of them, rounded down, use keys, promises and limits.
pub(super) fn histories(
    cases: u32,
    regressions: Option<&'static str>,
    open: impl Fn() -> OnPostgres,
) -> Result<(), String> {
    let postgres = RefCell::new(Some(open()));
    let play = |ops: Vec<Op>| {
        // There is none after a history that ended in a panic.
        let (used, played) = conform(Mutation::None, postgres.take().unwrap_or_else(&open), &ops);
        postgres.replace(Some(used));
        played.map_err(|wrong| format!("{wrong}\n{}", as_text(&ops)))
    };
    random_tests::try_run(cases.div_ceil(2), regressions, &history(Clock::Goes, 10..=40), play)?;
    random_tests::try_run(cases / 2, None, &mixed_history(4), play)
}

/// Runs the scenario files, or a sample of them, and expects the same text as on the World.
pub(super) fn scenarios(plays_all: bool, postgres: OnPostgres) -> Result<(), String> {
    let mut scenarios = all().map_err(|wrong| wrong.to_string())?;
    if plays_all {
        scenarios.retain(|scenario| !scenario.only_world);
        assert!(scenarios.len() >= 14, "{} scenarios", scenarios.len());
    } else {
        scenarios.retain(|scenario| SAMPLE.iter().any(|name| scenario.path.ends_with(name)));
        assert_eq!(scenarios.len(), SAMPLE.len(), "{SAMPLE:?}");
    }
    let fresh = |mut postgres: OnPostgres, rings| {
        postgres.reset(rings);
        postgres
    };
    check_all(&scenarios, postgres, fresh).map_err(|wrong| wrong.to_string())
}
