//! Fixed seeds of the fleet simulator. `sim/examples/fleet.rs` searches for new failures.

use std::time::Duration;

use awa_model_tests::world::Mutation;
use awa_sim::fleet::{Fault, Fleet, Report};

const MINUTE: Duration = Duration::from_secs(60);

fn passes(fleet: &Fleet) -> Report {
    fleet.run().unwrap_or_else(|violation| panic!("{violation}"))
}

#[test]
fn a_seed_replays_exactly() {
    let run = |seed| passes(&Fleet::new(seed).duration(MINUTE / 2).faults(Fault::ALL.to_vec()));
    let first = run(1);
    assert!(first.jobs > 0 && !first.faults.is_empty(), "{first:?}");
    assert_eq!(run(1), first);
    assert_ne!(run(2).digest, first.digest);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow tier"]
    fn guarantees_hold_under_every_kind_of_fault() {
        let reports: Vec<_> = (1..=20).map(|seed| passes(&Fleet::new(seed))).collect();
        for fault in Fault::ALL {
            assert!(reports.iter().any(|report| report.faults.contains_key(fault)), "no {fault:?}");
        }
    }

    #[test]
    #[ignore = "slow tier"]
    fn guarantees_hold_under_limits() {
        let run = |seed| passes(&Fleet::new(seed).duration(MINUTE));
        let reports: Vec<_> = (2_000_000..2_000_003).map(run).collect();
        for check in ["full queues", "full groups", "ordered pairs", "pauses"] {
            assert!(reports.iter().any(|report| report.limits.contains_key(check)), "no {check}");
        }
    }

    /// Checks that one of the first seeds with limits finds the bug, and blames the right guarantee.
    fn finds(mutation: Mutation, expected: &str) {
        let run = |seed| Fleet::new(seed).duration(MINUTE).mutation(mutation).run().err();
        let violation = (2_000_000..2_000_020).find_map(run).expect("the bug is found");
        assert!(violation.summary().contains(expected), "{violation}");
    }

    #[test]
    #[ignore = "slow tier"]
    fn claims_that_ignore_limits_are_caught() {
        finds(Mutation::LimitsUnseen, "limit of");
    }

    #[test]
    #[ignore = "slow tier"]
    fn an_overtaken_head_is_caught() {
        finds(Mutation::ReturningHeadUnseen, "out of order");
    }

    #[test]
    #[ignore = "slow tier"]
    fn guarantees_hold_for_workflows() {
        let run = |seed| passes(&Fleet::new(seed).duration(2 * MINUTE));
        let reports: Vec<_> = (1_000_000..1_000_004).map(run).collect();
        for feature in [
            "results",
            "steps",
            "received signals",
            "dependencies",
            "hooks",
            "follow-ups",
            "carried receipts",
        ] {
            assert!(
                reports.iter().any(|report| report.workflows.contains_key(feature)),
                "no {feature}"
            );
        }
    }
}
