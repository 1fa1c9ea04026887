//! Runs the scenario files on PostgreSQL: the same expected text as on the World
//! (`model-tests/tests/it/scenarios.rs`).

use crate::on_postgres;
/// Each file cites the rules that it shows.
#[test]
fn every_scenario_says_on_postgresql_what_its_file_says() {
    on_postgres::suite::scenarios::<awa_driver::Session>();
}
