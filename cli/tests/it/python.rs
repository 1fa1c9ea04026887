//! Runs the tests of the Python package in `python/`, and the examples beside it, with the built command as their worker.
//!
//! `.ci/run python` makes the environment in `target/python` and runs them, and `.ci/tests python` runs them again.
//! `AWA_TEST_PYTHON_FILES="test_calls.py test_work.py"` selects files.

use std::io::{self, Write};
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::{env, fs, thread};

use awa::engine::limits::SCHEMA_VERSION;
use awa_devpg::{Options, Server};

use crate::common::{Ended, awa};

/// The tests mostly wait for timers, so more files than cores finish sooner.
const CONCURRENT_FILES: usize = 4;

/// The files that `.ci/deep` runs. Most of them start Django again for each test.
const LARGE_FILES: [&str; 12] = [
    "test_discovery.py",
    "test_django_bookkeeping.py",
    "test_django_parameters.py",
    "test_django_project.py",
    "test_django_versions.py",
    "test_input_limits.py",
    "test_isolation.py",
    "test_manage.py",
    "test_queries.py",
    "test_stopped_writes.py",
    "test_tenants.py",
    "test_wheels.py",
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

#[test]
fn the_wheels_have_the_schema_version() {
    let expected = format!("version = \"0.1.{SCHEMA_VERSION}\"");
    for file in ["cli/pyproject.toml", "python/pyproject.toml"] {
        let project = fs::read_to_string(root().join(file)).unwrap();
        assert!(
            project.lines().any(|line| line == expected),
            "set `{expected}` in {file}, or pip will not upgrade the wheel"
        );
    }
}

#[test]
#[ignore = "needs Python packages"]
fn the_python_package_does_what_sql_does() {
    all_pass(test_files());
}

mod slow {
    #[test]
    #[ignore = "needs Python packages"]
    fn the_large_files_pass() {
        super::all_pass(super::LARGE_FILES.map(str::to_owned).into());
    }
}

fn all_pass(files: Vec<String>) {
    assert!(!files.is_empty(), "no test file is selected");
    let pending = Mutex::new(files);
    let next = || pending.lock().unwrap().pop();
    let failed = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..CONCURRENT_FILES {
            scope.spawn(|| {
                while let Some(file) = next() {
                    if !passes(&file) {
                        failed.lock().unwrap().push(file);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "pytest failed in {failed:?}");
}

fn test_files() -> Vec<String> {
    if let Ok(selected) = env::var("AWA_TEST_PYTHON_FILES") {
        return selected.split_whitespace().map(str::to_owned).collect();
    }
    let mut files: Vec<_> = fs::read_dir(root().join("python/tests"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.starts_with("test_") && !LARGE_FILES.contains(&name.as_str()))
        .collect();
    files.sort();
    files
}

/// Runs one file on its own server, because the tests use the schema `awa` and change the server's settings.
fn passes(file: &str) -> bool {
    report(&format!("--- {file} started\n"));
    let options = Options { ignore_database_url: true, ..Options::default() };
    let server = Server::acquire(&options).unwrap_or_else(|e| panic!("{e}"));
    let migrated = awa(&["migrate"]).env("DATABASE_URL", server.url()).output().unwrap();
    Ended::from(migrated).done();

    let python = root().join("target/python/bin/python");
    let tested = Command::new(&python)
        .args(["-m", "pytest", "--quiet", "-p", "no:cacheprovider"])
        .arg(Path::new("tests").join(file))
        .current_dir(root().join("python"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("DATABASE_URL", server.url())
        .env("AWA", env!("CARGO_BIN_EXE_awa"))
        .output()
        .unwrap_or_else(|e| panic!("{}: {e}; `.ci/run` makes it", python.display()));
    let output = [tested.stdout, tested.stderr].concat();
    report(&format!("--- {file} finished\n{}", String::from_utf8_lossy(&output)));
    tested.status.success()
}

/// Prints at once. The harness would capture `println!`, and lose the text if the run timed out.
fn report(text: &str) {
    io::stdout().write_all(text.as_bytes()).unwrap();
}
