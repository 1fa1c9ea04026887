//! Commands on many jobs: lists with filters, retries, discards and cancels of all that match.

use serde_json::{Value, json};

use crate::common::{Bench, run};

/// Fails jobs for good, with an error that names the args.
const FAIL: &str = "echo \"no address $(cat)\" >&2; exit 198";

/// Enqueues jobs of the kinds `a` and `b`, and fails them.
fn failed(bench: &Bench) -> Vec<String> {
    let lines = ["a", "b", "a"].iter().enumerate();
    let lines = lines.map(|(n, kind)| json!({ "kind": kind, "args": n }).to_string());
    let ids = bench.enqueue(&lines.collect::<Vec<_>>().join("\n"));
    bench.run(&["work", "q", "--drain", "--exec", FAIL]).done();
    ids.iter().map(i64::to_string).collect()
}

fn jobs(listed: &Value) -> Vec<String> {
    listed.as_array().unwrap().iter().map(|row| row["job"].to_string()).collect()
}

/// A list shows the last error of each job, and takes filters, both orders and pages.
#[test]
#[ignore = "slow tier"]
fn a_list_shows_errors_and_takes_filters() {
    let bench = Bench::new();
    let ids = failed(&bench);
    let list = |args: &[&str]| {
        let args = [&["list", "--state", "failed"][..], args].concat();
        jobs(&bench.run(&[&args[..], &["--json"]].concat()).done().json())
    };
    let text = bench.run(&["list", "--state", "failed", "--error", "address 1"]).done().out;
    assert!(text.contains("no address 1") && text.lines().count() == 3, "{text}");
    assert_eq!(list(&["--oldest"]), ids);
    assert_eq!(list(&["--kind", "a", "--limit", "1"]), ids[2..]);
    assert_eq!(list(&["--kind", "a", "--after", &ids[2]]), ids[..1]);
    assert_eq!(list(&["--oldest", "--after", &ids[0], "--limit", "1"]), ids[1..2]);
    assert_eq!(list(&["--since", "1h", "--until", "0s"]).len(), 3);
    assert_eq!(list(&["--until", "1h"]).len(), 0);
    bench
        .run(&["list", "--state", "failed", "--error", ""])
        .fails(65, &["error must not be empty"]);
    run(&["list", "--state", "failed", "--since", "soon"]).fails(2, &["--since", "such as 30m"]);
}

/// A dry run says how many jobs match, and when it looked: with that time, the command takes no later ones.
#[test]
#[ignore = "large"]
fn a_dry_run_changes_nothing() {
    let bench = Bench::new();
    let ids = failed(&bench);
    let dry = bench.run(&["retry", "--kind", "a", "--dry-run", "--json"]).done().json();
    assert_eq!((&dry["matched"], bench.count("failed")), (&json!(2), 3));
    let until = dry["until"].as_str().unwrap();
    failed(&bench);
    let said = bench.run(&["retry", "--kind", "a", "--until", until]).done().out;
    assert_eq!(said, "Retried 2 failed jobs.\n");
    let said = bench.run(&["discard", "--all", "--until", until, "--dry-run"]).done().out;
    assert!(said.starts_with("Would discard 1 failed job. Pass --until 2"), "{said}");
    let cancelled = bench.run(&["cancel", "--all", "--limit", "1", "--json"]).done().json();
    assert_eq!((&cancelled["matched"], &cancelled["cancelled"]), (&json!(1), &json!(1)));
    let open = bench.run(&["cancel", "--queue", "q", "--dry-run"]).done().out;
    assert!(open.starts_with("Would cancel 1 unfinished job."), "{open}");
    assert_eq!(bench.run(&["cancel", "--all"]).done().out, "Cancelled 1 job.\n");
    assert_eq!(
        bench.run(&["cancel", "--all"]).done().out,
        "No jobs matched; nothing was cancelled.\n"
    );
    let again = ["retry", "--state", "cancelled", "--error", "address 0"];
    assert_eq!(bench.run(&again).done().out, "Retried 1 cancelled job.\n");
    assert_eq!(bench.run(&["show", &ids[0], "--json"]).done().json()["state"], json!("available"));
}

/// Without a job or a condition nothing is selected, and never everything. Times and states only narrow a choice.
#[test]
#[ignore = "slow tier"]
fn everything_must_be_asked_for() {
    for command in ["cancel", "retry", "discard"] {
        for args in [&[][..], &["--since", "1h"], &["--limit", "5"], &["--dry-run"]] {
            run(&[&[command][..], args].concat()).fails(2, &["--queue <QUEUE>", "--all"]);
        }
        run(&[command, "7", "--queue", "q"]).fails(2, &["cannot be used with"]);
        run(&[command, "7", "--kind", "k"]).fails(2, &["cannot be used with"]);
    }
    run(&["cancel", "--all", "--state", "failed"]).fails(2, &["available, scheduled"]);
    run(&["retry", "--all", "--state", "running"]).fails(2, &["failed, cancelled"]);
}

/// Several jobs are changed by their ids: each has its sentence, and the numbers add up.
#[test]
#[ignore = "slow tier"]
fn several_jobs_are_named() {
    let bench = Bench::new();
    let ids = failed(&bench);
    let waiting = bench.enqueue("{\"kind\":\"k\"}")[0].to_string();
    let retried = bench.run(&["retry", &ids[0], &waiting, "999999", &ids[1]]);
    assert_eq!(retried.code, Some(4), "{retried:?}");
    let lines: Vec<_> = retried.out.lines().collect();
    assert_eq!(
        lines[..2],
        [format!("Retried job {}.", ids[0]), format!("Retried job {}.", ids[1])]
    );
    assert!(lines[2].contains("is available: only failed and cancelled"), "{retried:?}");
    assert!(lines[3].contains("999999 was not found"), "{retried:?}");
    let mut discarded = bench.run(&["discard", &ids[2], &ids[1], "--json"]).done().json();
    let effects = discarded.as_object_mut().unwrap().remove("effects").unwrap();
    assert_eq!(effects["wrong_state"]["count"], 1);
    let sum = json!({ "matched": 2, "discarded": 1, "conflicts": [], "not_failed": 1, "not_found": 0, "unreadable": 0 });
    assert_eq!(discarded, sum);
    for which in [&[&ids[0][..], &ids[1]][..], &["--queue", "q"], &["--kind", "a"], &["--all"]] {
        let refused = bench.run(&[&["retry", "--args", "1"], which].concat());
        assert!(refused.code != Some(0) && refused.err.contains("--args"), "{refused:?}");
    }
    let freed = bench.run(&["cancel", &waiting, "--free-key"]);
    assert!(freed.code != Some(0) && freed.err.contains("--key"), "{freed:?}");
    assert_eq!(bench.count("available"), 3, "two that were retried, and one that has waited");
}

/// `counts` without names lists all queues, with the kinds that workers met and could not run.
#[test]
#[ignore = "slow tier"]
fn queues_name_kinds_that_no_worker_could_run() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind": "a", "args": 1}"#);
    bench.run(&["work", "q", "--drain", "--exec", "exit 127"]);
    let text = bench.run(&["counts"]).done().out;
    assert!(text.contains("workers could not run 1 job of kind a: "), "{text}");
    assert_eq!(bench.run(&["queues", "--json"]).done().json()["q"]["unsupported"][0]["jobs"], 1);
}
