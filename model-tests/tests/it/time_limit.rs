//! Tests that `.cargo/run-with-limit` ends a test that hangs, and prints its name.

use std::path::Path;
use std::process::Command;

/// Environment variable that makes [`hangs_if_told_to`] hang.
const HANG: &str = "AWA_HANG";

#[test]
fn hangs_if_told_to() {
    while std::env::var_os(HANG).is_some() {
        std::thread::park();
    }
}

#[test]
#[ignore = "slow tier"]
fn a_test_that_hangs_fails_by_name() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let ran = Command::new(root.join(".cargo/run-with-limit"))
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", "time_limit::hangs_if_told_to", "--test-threads=2"])
        .env(HANG, "1")
        .env("AWA_TEST_LIMIT_S", "1")
        .env_remove("AWA_TEST_CASES")
        .output()
        .unwrap();
    let said = String::from_utf8(ran.stderr).unwrap();
    assert!(!ran.status.success(), "{said}");
    assert!(said.contains("has not ended within 1 s"), "{said}");
    // Only Linux's `ps` shows the names of threads. Elsewhere those of slow tests are on standard output.
    assert!(
        !cfg!(target_os = "linux") || said.contains("\ntest time_limit::hangs_if_told_to\n"),
        "{said}"
    );
}
