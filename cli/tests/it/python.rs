//! Runs the tests of the Python package in `python/`, and the examples beside it, with the built command as their worker.
//!
//! Run it with `cargo test -p awa-cli --test it -- --ignored python::`, after `.ci/run` has made the environment in `target/python`.

use std::path::Path;
use std::process::Command;

use awa_devpg::{Options, Server};

use crate::common::{Ended, awa};

#[test]
#[ignore = "needs Python packages: .ci/run runs it"]
fn the_python_package_does_what_sql_does() {
    // Its documents name the schema `awa`, so no other test may use the server.
    let options = Options { ignore_database_url: true, ..Options::default() };
    let server = Server::acquire(&options).unwrap_or_else(|e| panic!("{e}"));
    let migrated = awa(&["migrate"]).env("DATABASE_URL", server.url()).output().unwrap();
    Ended::from(migrated).done();

    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let python = root.join("target/python/bin/python");
    let tested = Command::new(&python)
        .args(["-m", "pytest", "-p", "no:cacheprovider"])
        .current_dir(root.join("python"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("DATABASE_URL", server.url())
        .env("AWA", env!("CARGO_BIN_EXE_awa"))
        .status()
        .unwrap_or_else(|e| panic!("{}: {e}; `.ci/run` makes it", python.display()));
    assert!(tested.success());
}
