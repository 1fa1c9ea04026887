//! The stored retention: `awa retention`, and the commands that read it.

use serde_json::{Value, json};

use crate::common::Bench;

fn stored(failed: Option<u64>, dead_letter: Option<u64>) -> Value {
    json!({ "failed_retention_s": failed, "dead_letter_retention_s": dead_letter, "completed_retention_s": null })
}

#[test]
#[ignore = "slow tier"]
fn a_workers_retention_is_stored_shown_lowered_and_reset() {
    let bench = Bench::new();
    let json = |args: &[&str]| bench.run(&[args, &["--json"]].concat()).done().json();
    assert_eq!(json(&["retention"]), stored(None, None));
    bench.enqueue(r#"{"kind": "k"}"#);
    let month = "--failed-retention-s=2592000";
    bench.run(&["work", "q", "--drain", "--exec", "exit 198", month]).done();
    assert_eq!(json(&["retention"]), stored(Some(2_592_000), None));
    let shown = bench.run(&["retention"]).done().out;
    assert!(shown.contains("2592000 s (30 days)") && shown.contains("not stored"), "{shown}");

    let lowered = json(&["retention", "--failed-retention-s=0", "--dead-letter-retention-s=60"]);
    assert_eq!(lowered, stored(Some(0), Some(60)));
    let listed = json(&["list", "--state=failed"]);
    assert_eq!(listed[0]["retryable_until"], listed[0]["finalized_at"], "{listed}");

    // Without flags, a prune uses the stored retention.
    let forever = format!("--failed-retention-s={}", u64::MAX);
    assert!(json(&["retention", "--reset", &forever])["dead_letter_retention_s"].is_null());
    json(&["rotate"]);
    let plan = json(&["explain", "prune"]);
    assert!(plan["plan"].as_str().unwrap().contains("cutoff -4713"), "{plan}");
    let plan = &plan["prune_plan"];
    assert_eq!(
        (&plan["carry"]["rows"], &plan["deltas"]["failed"]),
        (&json!(1), &json!(1)),
        "{plan}"
    );
    assert_eq!(
        (&plan["carry"]["to"]["slot"], &plan["locks"][0]),
        (&json!(1), &json!("queue ring"))
    );
    let (from, to) = (&plan["segment"], &plan["carry"]["to"]);
    let moved = json!({ "cargo": "failed", "from": from, "to_ring": "queue", "to": to, "rows": 1 });
    assert_eq!(plan["transfers"], json!([moved]));
    let plan = &json(&["explain", "prune", "--failed-retention-s=0"])["prune_plan"];
    assert_eq!(
        (&plan["carry"], &plan["rollup"]),
        (&Value::Null, &json!({ "completed": 0, "failed": 1 }))
    );
    assert_eq!(json(&["prune", "--ring=dead_letter"])["left_copies"], false);
    assert!(json(&["explain", "prune", "--slot=1"])["prune_plan"].is_null(), "the slot is open");
    assert_eq!(json(&["prune", "--failed-retention-s=0"])["folded_failed"], 1);
    bench.run(&["work", "q", "--drain", "--exec", "true", "--completed-retention-s=604800"]).done();
    assert_eq!(json(&["retention"])["completed_retention_s"], 604_800);
    assert_eq!(json(&["retention", "--completed-retention-s=60"])["completed_retention_s"], 60);
    assert_eq!(json(&["retention", "--reset"]), stored(None, None));
}

#[test]
#[ignore = "large"]
fn a_worker_with_a_shorter_retention_names_the_command_that_lowers_it() {
    let bench = Bench::new();
    for jobs in ["failed", "dead-letter", "completed"] {
        let flag = format!("--{jobs}-retention-s");
        let work = |seconds| {
            bench.run(&["work", "q", "--drain", "--exec=true", &flag, seconds]).done().err
        };
        let field = format!("{}_retention_s", jobs.replace('-', "_"));
        let stored = || bench.run(&["retention", "--json"]).done().json()[&field].clone();
        assert!(!work("7200").contains(&flag));
        let log = work("3600");
        assert_eq!(stored(), 7_200);

        let command = log.split('`').find(|part| part.contains(&flag)).expect(&log);
        let args: Vec<_> = command.split(' ').skip(1).collect();
        assert!(
            crate::common::awa(&args)
                .env("DATABASE_URL", &bench.url)
                .output()
                .unwrap()
                .status
                .success()
        );
        assert_eq!(stored(), 3_600);
        assert!(!work("3600").contains(&flag));
    }
}

/// R026-17.
#[test]
#[ignore = "slow tier"]
fn failed_jobs_are_moved_to_the_dead_letters() {
    let bench = Bench::new();
    let json = |args: &[&str]| bench.run(&[args, &["--json"]].concat()).done().json();
    for _ in 0..3 {
        bench.enqueue(r#"{"kind": "k"}"#);
    }
    bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    bench.enqueue(r#"{"kind": "k"}"#);
    assert_eq!(bench.run(&["dead-letter", "1"]).done().out, "Moved job 1 to the dead letters.\n");
    assert_eq!(json(&["dead-letter", "1", "4"])["already_moved"], 1);
    assert_eq!(["4", "99"].map(|job| bench.run(&["dead-letter", job]).code), [Some(3), Some(4)]);
    assert_eq!(json(&["dead-letter", "--queue=q", "--dry-run"])["matched"], 2);
    for moved in [1, 1, 0] {
        let expected = json!({ "moved": moved, "matched": moved, "skipped": 0 });
        assert_eq!(json(&["dead-letter", "--all", "--limit=1"]), expected);
    }
    assert_eq!(json(&["list", "--state=failed"]).as_array().unwrap().len(), 3);
}

/// R032-18
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn dead_letters_are_kept_as_long_as_failed_jobs_unless_their_retention_is_explicit() {
    let bench = Bench::new();
    let json = |args: &[&str]| bench.run(&[args, &["--json"]].concat()).done().json();
    let work = |flag| bench.run(&["work", "q", "--drain", "--exec=exit 198", flag]).done().err;
    let prune = |flag| bench.run(&["prune", "--ring=dead-letter", flag]).code;
    let until = |flag| json(&["list", "--state=failed", flag])[0]["retryable_until"].clone();
    let month = "--failed-retention-s=30d";
    let fortnight = "--dead-letter-retention-s=14d";
    bench.enqueue(r#"{"kind": "k"}"#);
    json(&["keep-dead-letters", "q"]);
    assert!(!work(month).contains("is shorter"));
    assert_eq!(json(&["retention"]), stored(Some(2_592_000), None));
    json(&["dead-letter", "1"]);
    json(&["rotate", "--ring=dead-letter"]);
    let age = format!(
        "update {}.done_entries set finalized_at = now() - interval '20 days'",
        bench.schema
    );
    awa::connect(&*bench.url).await.unwrap().batch_execute(&age).await.unwrap();

    assert_eq!(until("--queue=q"), until("--dead-letter-retention-s=30d"));
    assert_ne!(until("--queue=q"), until(fortnight));
    assert!(json(&["explain", "prune", "--ring=dead-letter"])["prune_plan"].is_null());
    assert_eq!(prune("--json"), Some(3));
    json(&["retention", "--reset"]);
    assert_eq!(prune(month), Some(3));

    json(&["retention", month]);
    assert!(work(fortnight).contains("is shorter"));
    for command in [
        &["retention"][..],
        &["keep-dead-letters", "q"],
        &["keep-dead-letters", "q", "--completed"],
    ] {
        assert!(bench.run(command).done().err.contains("is shorter"));
    }
    assert_eq!((prune(month), bench.count("failed")), (Some(0), 0));
}

#[test]
#[ignore = "slow tier"]
fn a_longer_failed_retention_drops_no_completed_job() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind": "k"}"#);
    bench.run(&["work", "q", "--drain", "--exec=true"]).done();
    bench.run(&["rotate"]).done();
    for (failed, completed) in [("30d", 86_400), ("1h", 3_600)] {
        let kept = bench.typed(&format!("prune --failed-retention-s={failed}"));
        assert_eq!(kept.code, Some(3), "{kept:?}");
        assert!(kept.out.contains(&format!("completed retention is {completed} s")), "{kept:?}");
    }
    assert_eq!(bench.typed("prune --failed-retention-s=0 --json").done().json()["folded_other"], 1);
}

#[test]
#[ignore = "slow tier"]
fn a_prune_keeps_completed_and_cancelled_jobs_for_their_stored_retention() {
    let bench = Bench::new();
    let jobs = bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(2));
    bench.run(&["cancel", &jobs[0].to_string()]).done();
    bench.run(&["work", "q", "--drain", "--exec=true", "--completed-retention-s=30d"]).done();
    bench.run(&["rotate"]).done();
    for prune in ["prune", "prune --slot=0", "prune --failed-retention-s=0"] {
        let kept = bench.typed(prune);
        assert_eq!(kept.code, Some(3), "{kept:?}");
        assert!(kept.out.contains("2 of its jobs") && kept.out.contains("--completed-retention-s"));
        assert!(kept.out.contains("completed retention is 2592000 s"), "{kept:?}");
        let explained = bench.typed(&format!("explain {prune} --json")).done().json();
        assert!(explained["prune_plan"].is_null(), "{explained}");
    }
    let pruned = bench.typed("prune --completed-retention-s=0 --json").done().json();
    assert_eq!(pruned["folded_other"], 2);
}
