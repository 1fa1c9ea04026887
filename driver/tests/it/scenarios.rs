//! Runs the scenario files on PostgreSQL: the same expected text as on the World
//! (`model-tests/tests/it/scenarios.rs`).

use awa_driver::Session;

use crate::on_postgres::suite::{named_scenarios, scenarios};

#[test]
fn a_few_scenarios_say_on_postgresql_what_their_files_say() {
    named_scenarios::<Session>(&[
        "r026_19_operators.txt",
        "h51_lanes_share_a_promotion.txt",
        "r026_23_two_queues.txt",
    ]);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow tier"]
    fn every_scenario_says_on_postgresql_what_its_file_says() {
        scenarios::<Session>();
    }
}
