//! The flags of `awa migrate --sql`, which needs no server.

use awa::{MigrationScript, SchemaName};

use crate::common::run;

#[test]
#[ignore = "slow tier"]
fn it_prints_the_scripts_of_the_library() {
    let schema = SchemaName::new("awa").unwrap();
    let upgrade = MigrationScript::upgrade(&schema, 44).unwrap();
    for (flags, script) in [
        (&[][..], MigrationScript::install(&schema)),
        (&["--no-transaction"], MigrationScript::install(&schema).without_transaction()),
        (&["--from", "44"], upgrade.clone()),
        (&["--from", "044", "--no-transaction"], upgrade.without_transaction()),
    ] {
        let printed = run(&[&["migrate", "--sql"], flags].concat()).done();
        assert!(printed.out == script.to_string(), "{flags:?}");
    }
}

#[test]
fn bad_flags_are_rejected() {
    run(&["migrate", "--sql", "--from", "9999"]).fails(65, &["no schema version 9999"]);
    run(&["migrate", "--from", "44"]).fails(2, &["--sql"]);
    run(&["migrate", "--no-transaction"]).fails(2, &["--sql"]);
}
