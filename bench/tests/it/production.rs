//! The `production` scenario, through the delaying proxy and through PgBouncer.

use std::path::Path;
use std::process::Command;

/// Runs the matching cases and returns the table of targets.
fn run(only: &str, options: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_awa-bench"))
        .args(["production", "--jobs=300", "--runs=1", "--only", only, "--out"])
        .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join(only))
        .args(options)
        .output()
        .unwrap();
    let [report, progress] = [output.stdout, output.stderr].map(|b| String::from_utf8(b).unwrap());
    assert!(output.status.success(), "{progress}");
    let targets = report.split_once("production: targets");
    targets.unwrap_or_else(|| panic!("{progress}{report}")).1.to_owned()
}

fn is_judged(targets: &str) -> bool {
    targets.contains(" met") || targets.contains(" MISSED")
}

#[test]
#[ignore = "slow tier"]
fn a_delayed_enqueue_is_compared_with_the_plain_table() {
    let targets = run("plain enqueue", &[]);
    assert!(targets.contains("plain table") && is_judged(&targets), "{targets}");
    assert!(!targets.contains("not measured"), "{targets}");
}

#[test]
#[ignore = "slow tier"]
fn a_skipped_reference_is_reported_as_not_measured() {
    let targets = run("plain enqueue in a transaction", &["--skip", "plain table"]);
    assert!(targets.contains("not measured") && !is_judged(&targets), "{targets}");
}

mod pgbouncer {
    use super::{is_judged, run};

    #[test]
    #[ignore = "needs PgBouncer"]
    fn a_pooled_drain_is_compared_with_a_direct_one() {
        let targets = run("pooled drain, concurrency 64", &[]);
        assert!(targets.contains("awa, PgBouncer") && is_judged(&targets), "{targets}");
    }
}
