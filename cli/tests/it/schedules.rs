//! `awa schedule set`, stored schedules under `awa work`, and `awa remove-queue`.

use serde_json::json;

use crate::common::calendar::distant_cron;
use crate::common::{Bench, Ended, signal, unique_name, until};

const SET: [&str; 7] = ["schedule", "set", "nightly", "--queue", "q", "--job", r#"{"kind":"k"}"#];

#[test]
#[ignore = "slow tier"]
fn a_schedule_is_set_and_skips_overlapping_runs() {
    let bench = Bench::new();
    let set = |more: &[&str]| bench.run(&[&SET, more].concat());
    set(&[]).fails(2, &["--cron"]);
    set(&["--cron", "61 * * * *"]).fails(65, &["expression"]);
    set(&["--cron", "@daily", "--zone", "Mars"]).fails(65, &["Mars"]);
    set(&["--dry-run", "--cron", "61 * * * *"]).fails(65, &["expression"]);
    set(&["--dry-run", "--cron", "@daily"]).done();
    assert_eq!(bench.run(&["schedules", "--json"]).done().json(), json!([]));
    bench.run(&["schedule", "run", "s", "--cron", "@daily", "--job", "{}"]).fails(2, &["set"]);
    let stored = set(&["--cron", distant_cron(), "--skip-overlap", "--json"]).done().json();
    let listed = bench.run(&["schedules", "--json"]).done().json();
    assert_eq!(listed[0]["next_at"], stored["next_at"]);
    assert_eq!((&listed[0]["state"], &listed[0]["skip_overlap"]), (&json!("active"), &json!(true)));

    assert!(bench.run(&["schedules"]).done().out.contains("; enqueues k on queue q;"));
    bench.run(&["remove-queue", "q"]).fails(3, &["schedules` lists"]);

    bench.run(&["schedule", "run", "nightly"]).done();
    bench.run(&["schedule", "run", "nightly"]).fails(3, &["has not finished"]);
    assert!(bench.run(&["doctor"]).out.contains("no live worker can fire it"));
}

#[test]
#[ignore = "slow tier"]
fn a_schedule_has_a_key_and_a_hook() {
    let bench = Bench::new();
    let set = |job: &str, hook: &str| {
        let more = [job, "--cron", distant_cron(), "--on-failure", hook, "--on-cancel"];
        bench.run(&[&SET[..6], &more[..]].concat()).done();
        bench.run(&["schedules", "--json"]).done().json()[0].take()
    };
    let listed = set(
        r#"{"kind":"k","key":"a","until":"period","period_s":3000000000}"#,
        r#"{"kind":"alert"}"#,
    );
    let again = set(&listed["job"].to_string(), &listed["on_failure"].to_string());
    assert_eq!((&again["job"], &again["on_cancel"]), (&listed["job"], &json!(true)));
    assert!(bench.run(&["schedules"]).done().out.contains("failure hook alert"));
    bench.run(&["schedule", "run", "nightly"]).done();
    bench.run(&["schedule", "run", "nightly"]).fails(3, &["holds its unique key"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn awa_work_validates_and_fires_schedules_from_sql() {
    let bench = Bench::new();
    let script = r#"select S.set_schedule('good', 'YEARLY', '{"queue": "q", "kind": "k"}'),
                           S.set_schedule('bad', 'daily', '{"queue": "q", "kind": "k"}');
                    update S.schedules set declared_at = now() - interval '1 year'"#;
    let script = script.replace("YEARLY", distant_cron());
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    sql.batch_execute(&script.replace("S.", &format!("{}.", bench.schema))).await.unwrap();
    assert!(bench.run(&["schedules"]).done().out.contains("pending until a worker validates it"));
    let mut worker = bench.start(&["work", "q", "--exec", "true"]);
    until("the schedule's job completes", || bench.count("completed") == 1);
    signal(&worker, "TERM");
    assert!(worker.wait().unwrap().success());
    let listed = bench.run(&["schedules"]).done().out;
    assert!(listed.starts_with("bad: daily in UTC; invalid: expression"), "{listed}");
}

#[test]
#[ignore = "slow tier"]
fn an_unused_queue_is_removed() {
    let bench = Bench::new();
    let is_listed = || bench.run(&["queues", "--json"]).done().json().get("q").is_some();
    let job = bench.enqueue(r#"{"kind":"k"}"#)[0].to_string();
    bench.run(&["remove-queue", "q"]).fails(3, &["1 live job"]);
    bench.run(&["remove-queue", "none"]).fails(65, &["not declared"]);
    bench.run(&["cancel", &job]).done();
    assert_eq!(bench.run(&["remove-queue", "q"]).done().out, "Queue q is removed.\n");
    assert!(!is_listed());
    assert_eq!(bench.count("cancelled"), 1);
    bench.feed(&["enqueue", "--queue", "q"], r#"{"kind":"k"}"#).fails(65, &["was removed"]);
    bench.run(&["declare-queue", "q"]).done();
    assert!(is_listed());
}

#[test]
#[ignore = "slow tier"]
fn a_zone_that_the_host_lacks_is_known_anyway() {
    let bench = Bench::new();
    let zones = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(unique_name());
    std::fs::create_dir_all(&zones).unwrap();
    // The smallest zone file: no transitions, and one type of local time.
    let file = [b"TZif".as_slice(), &[0; 35], &[1, 0, 0, 0, 4], &[0; 6], b"UTC\0"].concat();
    std::fs::write(zones.join("UTC"), file).unwrap();
    let mut set =
        bench.command(&[&SET[..], &["--cron", "@daily", "--zone", "US/Eastern"]].concat());
    Ended::from(set.env("TZDIR", &zones).output().unwrap()).done();
    std::fs::remove_dir_all(zones).unwrap();
}
