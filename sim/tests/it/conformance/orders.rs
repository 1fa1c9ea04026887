//! Checks when a dependant gives up its ordering key.

use awa_model_tests::history::{OnWorld, Player, Rings};
use awa_model_tests::world::World;

/// A dependant is promoted early and snoozed, with jobs behind it. Then `parent` happens to its parent.
fn history(parent: &str) -> String {
    format!(
        "limit queue=a ordered=true; track queue=b parents=0; advance 200s; promote 20; track queue=a parents=1; run any 0; \
         work queue=a rows=20; fill queue=a jobs=9; snooze all by 50s; work queue=b rows=20; {parent}; work queue=a rows=20"
    )
}

/// The number of jobs in the history's last claim.
fn started(history: &str) -> usize {
    super::assert_agree(history.split("; "));
    let Rings { queue, lease, claim } = Rings::SMALL;
    let world = OnWorld::ticking(World::new(queue, lease, claim));
    let mut player = Player::new(world).map_err(|(_, wrong)| wrong).unwrap();
    let mut reply = String::new();
    for line in history.split("; ") {
        reply = player.play(&line.parse().unwrap()).unwrap();
    }
    reply.matches("ClaimedJob").count()
}

#[test]
#[ignore = "slow tier"]
fn a_deferred_dependant_keeps_its_key_only_after_its_parent_has_succeeded() {
    let of_other_keys = started(&history("complete all"));
    for parent in ["hand back all", "fail all", "fail all; retry any 0"] {
        assert_eq!(started(&history(parent)), of_other_keys + 1, "{parent}");
    }
}
