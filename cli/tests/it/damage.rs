//! Output of the commands for rows and counters that somebody changed by hand.

use serde_json::{Value, json};

use crate::common::Bench;

/// H75, H76: a count below zero is no number, for a person or a program, and names the command that corrects it; that
/// says by how much. A job without a body stands in its list with what to do, beside the others.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn what_was_changed_by_hand_is_named_with_its_remedy() {
    let bench = Bench::new();
    let jobs = bench.enqueue("{\"kind\":\"k\",\"args\":1}\n{\"kind\":\"k\",\"args\":2}");
    bench.run(&["cancel", &jobs[0].to_string()]).done();
    let lane = format!("from {}.queue_lanes where queue = 'q' limit 1", bench.schema);
    let spoil = format!(
        "insert into {0}.done_entries (ready_slot, ready_generation, lane_id, lane_seq, job_id, attempt, run_lease,
                finalized_at, state, kind)
         select 0, 1, lane_id, 1000, 1000, 1, 1, now(), 'cancelled', 'k' {lane};
         insert into {0}.queue_terminal_count_deltas
                (ready_slot, counter_bucket, ready_generation, lane_id, delta, state)
         select 0, 0, 1, lane_id, -9, 'cancelled' {lane}",
        bench.schema
    );
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    sql.batch_execute(&spoil).await.unwrap();

    let told = bench.run(&["counts", "q"]);
    assert_eq!(told.code, Some(1), "{told:?}");
    for part in [
        "available                    1",
        "invalid",
        "run `awa --schema=tested_schema rebuild-counts`",
    ] {
        assert!(told.out.contains(part), "{part:?} is not in {told:?}");
    }
    let counts = &bench.run(&["counts", "q", "--json"]).json()["q"];
    let read = ["available", "cancelled", "total"].map(|name| &counts[name]);
    assert_eq!(read, [&json!(1), &Value::Null, &Value::Null]);
    assert!(counts["wrong"].as_str().unwrap().contains("the count of cancelled is -8"), "{counts}");

    let listed = bench.run(&["list", "--state", "cancelled", "--json"]).done().json();
    assert_eq!((&listed[0]["job"], &listed[1]["job"]), (&json!(1000), &json!(jobs[0])));
    let remedy = "`awa --schema=tested_schema discard 1000`";
    assert!(listed[0]["unreadable"].as_str().unwrap().contains(remedy), "{listed}");
    assert!(bench.run(&["list", "--state", "cancelled"]).done().out.contains(remedy));

    let rebuilt = bench.run(&["rebuild-counts", "--json"]).done();
    let corrected = json!([{"queue": "q", "state": "cancelled", "counter": -8, "rows": 2}]);
    assert_eq!(rebuilt.json()["corrected"], corrected);
    assert!(
        rebuilt.err.contains("said -8 cancelled where history has 2: 10 too few"),
        "{rebuilt:?}"
    );
    assert_eq!(bench.count("cancelled"), 2);
}

/// H73: a copy of the rows alone, as logical replication makes it, leaves sequences behind them. Each command that
/// connects says so, and so does `migrate`; nothing is said of a sound installation.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn sequences_behind_their_rows_are_reported_on_connecting() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\"}\n{\"kind\":\"k\"}");
    assert_eq!(bench.run(&["counts", "q"]).done().err, "");
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    let set_back =
        "select setval('{0}.position_seq', 1, false), setval('{0}.open_segment_seq', 1, false)";
    sql.batch_execute(&set_back.replace("{0}", &bench.schema)).await.unwrap();
    for command in [&["counts", "q"][..], &["migrate"]] {
        let told = bench.run(command).done().err;
        assert!(told.contains("a sequence is behind its rows"), "{told}");
        assert!(told.contains("sequence=\"position_seq\" last=0 needed="), "{told}");
    }
}

/// H72: whatever shows pauses shows that a database counts as a copy, here after what `docs/operations/moves.md` runs on a copied disk, with the command that ends it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_copy_is_accepted_by_the_command_that_is_named() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\"}");
    let in_advance = bench.run(&["accept-copy", "--in-advance"]).done();
    assert!(in_advance.out.contains("run their jobs if first used before 2"));
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    sql.batch_execute(&format!("truncate {}.schema_home", bench.schema)).await.unwrap();

    bench.run(&["work", "q", "--drain", "--exec", "true"]).fails(3, &["is a copy", "accept-copy"]);
    assert_eq!(bench.count("available"), 1);
    let counts = bench.run(&["counts", "q"]).done();
    assert!(
        counts.out.contains("until you run `awa --schema=tested_schema accept-copy`"),
        "{counts:?}"
    );
    assert_eq!(bench.run(&["accept-copy", "--in-advance"]).code, Some(3));
    assert_eq!(bench.run(&["accept-copy", "--json"]).done().json()["accepted"], true);
    assert_eq!(bench.run(&["accept-copy", "--json"]).done().json()["accepted"], false);
    bench.run(&["work", "q", "--drain", "--exec", "true"]).done();
    assert_eq!(bench.count("completed"), 1);
}
