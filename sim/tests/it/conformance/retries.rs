//! Checks which rows each step of a retry takes.

use awa_core::JobId;
use awa_core::ask::{MatchEnded, RetakeKeys, RetryMixed, RetryTerminal};
use awa_model_tests::history::random::directed_histories;
use awa_model_tests::history::{OnWorld, Player, Rings, Storage};
use awa_model_tests::world::World;

use crate::installation::run;

/// Cancels a job with a unique key and one without. Returns whether a step that names both retries each.
fn retried(storage: impl Storage, keyed: Option<bool>) -> [bool; 2] {
    let mut player = Player::new(storage).map_err(|(_, wrong)| wrong).unwrap();
    let unique = "unique queue=a key=Done jobs=1 later=false mixed=false token=0";
    for line in [unique, "enqueue 1 a/2", "cancel any 0", "cancel any 1"] {
        player.play(&line.parse().unwrap()).unwrap();
    }
    let db = &mut player.storage;
    let rows = run(db, MatchEnded { jobs: (1..10_000).map(JobId).collect(), until: None });
    let jobs = [rows[0].job, rows[1].job];
    let lock = RetakeKeys { rows: rows.clone() };
    let (_, moved) = match keyed {
        Some(keyed) => run(db, (lock, RetryTerminal { rows, args: None, keyed })),
        None => run(db, (lock, RetryMixed { rows, args: None })),
    };
    jobs.map(|job| moved.iter().any(|(moved, _)| *moved == job))
}

#[test]
#[ignore = "slow tier"]
fn only_a_mixed_retry_takes_jobs_with_and_without_keys() {
    for (keyed, expected) in
        [(Some(true), [true, false]), (Some(false), [false, true]), (None, [true, true])]
    {
        let Rings { queue, lease, claim } = Rings::SMALL;
        assert_eq!(retried(OnWorld::ticking(World::new(queue, lease, claim)), keyed), expected);
        let mut postgres = super::tokio_postgres(false).on_postgres();
        postgres.reset(Rings::SMALL);
        assert_eq!(retried(postgres, keyed), expected);
    }
}

#[test]
#[ignore = "slow tier"]
fn each_directed_repair_of_a_race_lists_its_timers() {
    let mut histories = directed_histories();
    histories.retain(|ops| ops.iter().any(|op| op.to_string().starts_with("race-again ")));
    assert!(!histories.is_empty());
    for ops in histories {
        let Rings { queue, lease, claim } = Rings::SMALL;
        let mut player = Player::new(OnWorld::ticking(World::new(queue, lease, claim))).unwrap();
        let lines = Vec::from_iter(ops.iter().map(ToString::to_string));
        super::assert_agree(&lines);
        let is_listed = ops.iter().any(|op| {
            player.play(op).unwrap();
            player.storage.world.dump().contains(r#""sleep": true"#)
        });
        assert!(is_listed, "{lines:?}");
    }
}
