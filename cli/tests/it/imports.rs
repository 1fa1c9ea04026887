//! `awa enqueue` with input of several chunks: atomicity, keys, tokens and memory.

use std::io::Write as _;
use std::process::Stdio;

use awa::{Client, EnqueueOutcome, Job, tokio_postgres};
use serde_json::{Value, json};

use crate::common::commands::{Marks, ended};
use crate::common::{Bench, until};

/// More than one chunk.
const JOBS: usize = 5_200;
const ENQUEUE: [&str; 3] = ["enqueue", "--queue=q", "--json"];

fn numbers(count: usize) -> String {
    (0..count).map(|n| format!("{n}\n")).collect()
}

fn file(text: &str) -> (Marks, String) {
    let file = Marks::new();
    std::fs::write(&file.path, text).unwrap();
    let path = file.path.to_str().unwrap().to_owned();
    (file, path)
}

fn ids(outcomes: &[EnqueueOutcome]) -> Value {
    outcomes.iter().map(|outcome| outcome.id().0).collect()
}

#[test]
#[ignore = "slow tier"]
fn an_array_is_stored_whole_or_not_at_all() {
    let bench = Bench::new();
    let job = |n| format!(r#"{{"kind":"k","key":"{}","args":{n}}}"#, n % (JOBS - 10));
    let jobs = (0..JOBS).map(job).collect::<Vec<_>>().join(",");
    bench.feed(&ENQUEUE, &format!("[{jobs}")).fails(65, &["truncated"]);
    let unknown = format!(r#"[{jobs},{{"kind":"k","queue":"nope"}}]"#);
    bench.feed(&ENQUEUE, &unknown).fails(65, &["nope", "nothing was enqueued"]);
    assert_eq!(bench.count("total"), 0);

    let done = bench.feed(&ENQUEUE, &format!("[{jobs}]")).done().json();
    assert_eq!((&done["enqueued"], &done["existed"]), (&json!(JOBS - 10), &json!(10)));
    let ids = done["jobs"].as_array().unwrap();
    assert_eq!(ids[JOBS - 10..], ids[..10]);
    assert_eq!(bench.run(&["show", &ids[5_100].to_string(), "--json"]).json()["args"], 5_100);
}

#[test]
fn a_table_is_stored_whole_or_not_at_all() {
    let bench = Bench::new();
    let rows: String = (0..JOBS).map(|n| format!("{n};007\r\n")).collect();
    let table = format!("\u{feff}Orders\r\n\r\norder;zip\r\n{rows}");
    let typed = [&ENQUEUE[..], &["--kind=k", "--type=order=integer"]].concat();
    let place = format!("line {}, column \"order\"", JOBS + 4);
    bench.feed(&typed, &format!("{table}n/a;1")).fails(65, &[&place, "not an integer"]);
    bench.feed(&ENQUEUE, "order,zip\n1,2").fails(65, &["CSV", "pass --kind"]);
    assert_eq!(bench.count("total"), 0);

    let done = bench.feed(&typed, &table).done();
    assert_eq!(done.err.matches("skipped a title").count(), 1, "{}", done.err);
    let args = |job: &Value| bench.run(&["show", &job.to_string(), "--json"]).json()["args"].take();
    assert_eq!(args(&done.json()["jobs"][5_100]), json!({ "order": 5_100, "zip": "007" }));
    assert_eq!(bench.count("total"), JOBS as i64);

    // Only its name says that this is CSV.
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("ORDERS.CSV");
    std::fs::write(&path, "order\n7\n").unwrap();
    let tracked = bench.run(&["track", "--queue=q", "--kind=k", "--json", path.to_str().unwrap()]);
    assert_eq!(args(&tracked.done().json()["jobs"][0]), json!({ "order": "7" }));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_token_covers_the_whole_input_and_is_shared_with_the_library() {
    let bench = Bench::new();
    let client = Client::connect(&bench.url, &bench.schema).await.unwrap();
    let once = |token: &str, input: &str| {
        bench.feed(&[&ENQUEUE[..], &["--kind=k", "--token", token]].concat(), input)
    };
    for count in [2, JOBS] {
        let jobs = || (0..count).map(|n| Job::new("k", &n).queue("q"));
        let (ours, theirs) = (format!("command {count}"), format!("library {count}"));
        let first = once(&ours, &numbers(count)).done().json();
        assert_eq!((&first["enqueued"], &first["repeated"]), (&json!(count), &json!(0)));
        assert_eq!(ids(&client.enqueue_once(&ours, jobs()).await.unwrap()), first["jobs"]);
        once(&ours, &(numbers(count - 1) + "0")).fails(65, &["token"]);

        let stored = ids(&client.enqueue_once(&theirs, jobs()).await.unwrap());
        let repeated = json!({ "enqueued": 0, "existed": 0, "jobs": stored, "repeated": count });
        assert_eq!(once(&theirs, &numbers(count)).done().json(), repeated);
    }
    assert_eq!(bench.count("total"), 2 * (2 + JOBS as i64));
}

/// Runs `meanwhile` after `waiting` commands have validated their input, and before they send it.
async fn between_passes<T>(
    bench: &Bench,
    start: impl FnOnce() -> T,
    waiting: i64,
    meanwhile: impl FnOnce(),
) -> T {
    let mut link = awa::Connector::from_text(&bench.url).unwrap().connect().await.unwrap();
    let holder: tokio_postgres::Transaction<'_> = link.transaction().await.unwrap();
    holder.batch_execute(&format!("lock table {}.job_keys", bench.schema)).await.unwrap();
    let started = start();
    let query = format!(
        "select count(*) from pg_locks where not granted and relation = '{}.job_keys'::regclass",
        bench.schema
    );
    let waiters = async || holder.query_one(&query, &[]).await.unwrap().get::<_, i64>(0);
    crate::common::wait::until(&query, async || waiters().await >= waiting).await;
    meanwhile();
    holder.rollback().await.unwrap();
    started
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_file_that_changes_stores_nothing() {
    let bench = Bench::new();
    let text = numbers(JOBS);
    for changed in
        [numbers(JOBS - 1), numbers(JOBS + 1), text.replace('7', "8"), text.clone() + "x"]
    {
        let (_file, path) = file(&text);
        let start = || bench.start(&[&ENQUEUE[..], &["--kind=k", "--token=t", &path]].concat());
        let command = between_passes(&bench, start, 1, || std::fs::write(&path, changed).unwrap());
        ended(command.await).fails(1, &["changed while it was being read"]);
    }
    assert_eq!(bench.count("total"), 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn keys_in_opposite_orders_do_not_deadlock() {
    let bench = Bench::new();
    let keyed = |key: &str| format!("{{\"kind\":\"k\",\"key\":\"{key}\"}}\n");
    let plain = "{\"kind\":\"k\"}\n".repeat(JOBS);
    let files = [("a", "b"), ("b", "a")].map(|(x, y)| file(&(keyed(x) + &plain + &keyed(y))));
    let start = || files.each_ref().map(|(_, path)| bench.start(&["enqueue", "--queue=q", path]));
    for command in between_passes(&bench, start, 2, || ()).await {
        ended(command).done();
    }
    assert_eq!(bench.count("total"), 2 * JOBS as i64 + 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_busy_refresh_key_fails_no_import() {
    let bench = Bench::new();
    let upload = awa::connect(&bench.url).await.unwrap();
    let take = format!(
        "begin; select {}.enqueue_job('q', 'k', key => 'feed', until => 'started')",
        bench.schema
    );
    upload.batch_execute(&take).await.unwrap();
    let refresh = r#"{"kind":"k","key":"feed","until":"started"}"#;
    bench.feed(&["track", "--queue=q"], &format!("{refresh}\n{refresh}")).done();
    bench.feed(&ENQUEUE, &("{\"kind\":\"k\"}\n".repeat(JOBS) + refresh)).done();
    assert_eq!(bench.count("total"), JOBS as i64 + 1, "all three share a spare");

    upload.batch_execute("commit").await.unwrap();
    let report = bench.run(&["--json", "cancel", "--kind=k", "--key=feed"]).json();
    assert_eq!([&report["cancelled"], &report["others"][0]["cancelled"]], [true, true]);
    assert_eq!(bench.count("available"), JOBS as i64);
}

#[test]
#[ignore = "slow tier"]
fn tracked_keys_in_opposite_orders_do_not_deadlock() {
    let bench = Bench::new();
    let keyed = |key: u32| format!("{{\"kind\":\"k\",\"key\":\"{key}\"}}\n");
    let texts: [String; 2] = [(0..60).map(keyed).collect(), (0..60).rev().map(keyed).collect()];
    let files = texts.map(|text| file(&text));
    for command in files.each_ref().map(|(_, path)| bench.start(&["track", "--queue=q", path])) {
        ended(command).done();
    }
    assert_eq!(bench.count("total"), 60);
}

/// The input is one array on one line, which ends too early.
#[test]
#[ignore = "slow tier"]
#[cfg(target_os = "linux")]
fn memory_does_not_grow_with_piped_input() {
    let mut command = crate::common::awa(&["enqueue"]).stdin(Stdio::piped()).spawn().unwrap();
    let (mut input, process) = (command.stdin.take().unwrap(), command.id());
    let job = format!(r#"{{"kind":"k","args":"{}"}},"#, "x".repeat(1 << 16));
    input.write_all(b"[").unwrap();
    let [early, late] = [128, 192].map(|jobs| {
        (0..jobs).for_each(|_| input.write_all(job.as_bytes()).unwrap());
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        peak.trim_end_matches("kB").trim().parse::<u64>().unwrap()
    });
    assert!(late - early < 6 << 10, "12 MiB more input took {early} kB to {late} kB");
    drop(input);
    until("the command ends", || command.try_wait().unwrap().is_some());
    ended(command).fails(65, &["truncated"]);
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "slow tier"]
    fn a_token_returns_more_ids_than_one_library_call_can() {
        let (bench, count) = (Bench::new(), awa::engine::limits::ENQUEUE_ROWS_MAX + 7);
        let args = [&ENQUEUE[..], &["--kind=k", "--token=t"]].concat();
        let [first, again] = [(); 2].map(|()| bench.feed(&args, &numbers(count)).done().json());
        assert_eq!(again["repeated"], count);
        assert!(first["jobs"] == again["jobs"]);
        assert_eq!(bench.count("total"), count as i64);
    }
}
