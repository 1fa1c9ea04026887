//! Flags of release v033 that later releases replaced.

use serde_json::json;

use crate::common::{Bench, run};

/// `--job` names one job, with the exit codes and JSON fields of that release.
#[test]
#[ignore = "slow tier"]
fn the_job_flag_names_one_job() {
    let bench = Bench::new();
    let ids = bench.enqueue("{\"kind\":\"k\"}\n{\"kind\":\"k\"}\n{\"kind\":\"k\"}");
    bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    for (command, field, job, code, count) in [
        ("retry-failed", "retried", ids[0], 0, 1),
        ("discard-failed", "discarded", ids[1], 0, 1),
        ("retry-failed", "retried", ids[0], 3, 0),
        ("discard-failed", "discarded", ids[0], 3, 0),
        ("retry-failed", "retried", ids[1], 4, 0),
        ("discard-failed", "discarded", ids[1], 4, 0),
    ] {
        let ended = bench.run(&["--json", command, "--job", &job.to_string()]);
        let answer = ended.json();
        assert_eq!(
            (ended.code, &answer["matched"], &answer[field]),
            (Some(code), &json!(count), &json!(count)),
            "{command} --job {job}"
        );
    }
    assert_eq!((bench.count("available"), bench.count("failed")), (1, 1));
}

/// `--job` never combines with another selection, which it would silently override.
#[test]
#[ignore = "slow tier"]
fn the_job_flag_excludes_other_selections() {
    for command in ["retry-failed", "discard-failed"] {
        for other in ["2", "--queue=q", "--kind=k", "--all", "--dry-run", "--state=cancelled"] {
            run(&[command, "--job", "1", other]).fails(2, &["--job", "cannot be used with"]);
        }
    }
}
