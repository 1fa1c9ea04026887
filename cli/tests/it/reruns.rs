//! `awa rerun`.

use std::io::{BufRead as _, BufReader};

use serde_json::json;

use crate::common::commands::ended;
use crate::common::{Bench, signal, unique_name};

fn work(bench: &Bench) {
    bench.typed("work q --drain --exec true").done();
}

#[test]
#[ignore = "large"]
fn a_selection_is_rerun_only_with_consent() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"k","args":{"n":1},"deadline_s":30}"#);
    assert_eq!(bench.typed("rerun 1").code, Some(3));
    assert_eq!(bench.typed("rerun 99").code, Some(4));
    work(&bench);
    bench.typed("rerun n=1").fails(2, &["Would rerun 1 completed job", "add --yes"]);
    assert!(bench.typed("rerun n=1 --dry-run --json").done().json()["retained_since"].is_string());
    assert_eq!(bench.on_terminal("rerun n=1", "\n").code, Some(1));
    assert_eq!(bench.count("total"), 1);

    let confirmed = bench.on_terminal("rerun n=1", "y\n").done();
    assert!(confirmed.out.contains("job 2, a rerun of job 1"), "{confirmed:?}");
    let shown = bench.on_terminal("show 2", "").done().out;
    for line in
        ["rerun_of      job 1", "deadline      30 s", "obstacle      its queue has no workers"]
    {
        assert!(shown.contains(line), "{shown}");
    }
    assert_eq!(bench.typed("show 2 --json").json()["rerun_of"], 1);
    for (line, enqueued) in [("n=1 --yes", 1), ("n=1 --yes", 0), ("1", 0)] {
        let done = bench.typed(&format!("rerun {line} --token t --json")).done().json();
        assert_eq!(done["jobs"], json!([{ "job": 3, "rerun_of": 1 }]));
        assert_eq!(done["enqueued"], enqueued);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_held_key_can_be_freed_as_advised() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"KIND","key":"KEY","until":"forever"}"#);
    work(&bench);
    let held = bench.typed("rerun 1");
    assert_eq!(held.code, Some(3));
    bench.pasted(held.out.split('`').nth(1).unwrap()).done();
    bench.typed("rerun 1").done();
    assert_eq!(bench.count("available"), 1);
}

#[test]
#[ignore = "slow tier"]
fn a_rerun_that_skips_a_held_key_is_finished_without_duplicates() {
    let bench = Bench::new();
    let keyed = r#"{"kind":"k","key":"a"}"#;
    bench.enqueue(r#"{"kind":"k"}"#);
    bench.enqueue(keyed);
    work(&bench);
    bench.enqueue(keyed);
    let first = bench.typed("rerun kind:k --yes").done();
    assert!(first.out.contains("Enqueued 1 new job"), "{first:?}");
    bench.typed("cancel 3").done();
    let rest = bench.pasted(first.out.split('`').nth(1).unwrap()).done();
    assert!(rest.out.contains("a rerun of job 2"), "{rest:?}");
    assert_eq!(bench.count("available"), 2);
}

#[tokio::test]
#[ignore = "large"]
async fn an_interrupted_rerun_is_finished_without_duplicates() {
    // One more than fit in a transaction.
    const JOBS: i64 = 251;
    let bench = Bench::new();
    let job = |key: i64| json!({ "kind": "k", "key": key.to_string() }).to_string();
    bench.enqueue(&String::from_iter((0..JOBS).map(job)));
    work(&bench);
    let connection = awa::connect(bench.url.as_str()).await.unwrap();
    let execute = async |sql: String| connection.batch_execute(&sql).await.unwrap();
    let table = format!("{}.ready_entries", bench.schema);

    execute(format!("alter table {table} add constraint fault check (job_id < 2 * {JOBS})")).await;
    let failed = bench.typed("rerun --all --since 1h --yes --json");
    failed.fails(1, &["would duplicate"]);
    assert_eq!(bench.count("available"), JOBS - 1);
    execute(format!("alter table {table} drop constraint fault")).await;
    work(&bench);
    for _ in 0..2 {
        bench.pasted(failed.suggested()).done();
        assert_eq!(bench.count("available"), 1);
    }

    execute(format!("begin; lock table {table} in share mode")).await;
    let mut child = bench.start(&["rerun", "kind:k", "--limit=2", "--yes"]);
    BufReader::new(child.stderr.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
    signal(&child, "INT");
    let stopped = ended(child);
    stopped.fails(130, &["would duplicate"]);
    execute("rollback".to_owned()).await;
    assert!(!stopped.suggested().contains("--yes"), "{stopped:?}");
    bench.pasted(&format!("echo y | {}", stopped.suggested())).done();
    assert_eq!(bench.count("available"), 3);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_reader_is_told_which_grants_it_lacks() {
    let mut bench = Bench::new();
    bench.enqueue(r#"{"kind":"k"}"#);
    work(&bench);
    bench.enqueue(r#"{"kind":"k"}"#);
    let role = unique_name();
    let grants =
        ["reader", "worker"].map(|it| bench.run(&["grants", it, "--to", &role]).done().out);
    let admin = awa::connect(&*bench.url).await.unwrap();
    admin.batch_execute(&format!("create role {role} login; {}", grants[0])).await.unwrap();
    bench.url = format!("{} user={role}", bench.url);

    let lines = ["rerun 1", "rerun kind:k --yes", "cancel 2"];
    for line in lines {
        let denied = bench.typed(line);
        assert_eq!(denied.code, Some(1));
        assert!(denied.err.contains("grants worker"), "{denied:?}");
        assert!(!denied.err.contains("may already"), "{denied:?}");
    }
    admin.batch_execute(&grants[1]).await.unwrap();
    for line in lines {
        bench.typed(line).done();
    }
    assert_eq!(bench.count("available"), 2);
}
