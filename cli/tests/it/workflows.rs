//! Tracked jobs, results, signals and batches from the command line.

mod doubt;
mod ids;
mod messages;
mod plans;
mod repairs;

use std::path::Path;
use std::time::Duration;

use awa::{Attempt, Client, Failure, Worker};
use serde_json::{Value, json};

use crate::common::commands::{Marks, ended};
use crate::common::{Bench, Ended, WAIT_MAX};

const UNKNOWN: &str = "job_1_00000000000000000000000000000000";
/// Runs the kind as a shell command.
const EVAL: &str = "eval \"$AWA_KIND\"";

fn line(kind: &str) -> String {
    json!({ "kind": kind, "max_attempts": 1 }).to_string()
}

/// Runs a command that enqueues a job for each kind, and returns the handles that it prints.
fn handles(bench: &Bench, command: &[&str], kinds: &[&str]) -> Vec<String> {
    let input: Vec<_> = kinds.iter().map(|kind| line(kind)).collect();
    let done = bench.feed(&[command, &["--queue", "q"]].concat(), &input.join("\n")).done();
    done.out.lines().map(str::to_owned).collect()
}

fn track(bench: &Bench, kind: &str, flags: &[&str]) -> String {
    handles(bench, &[&["track"], flags].concat(), &[kind]).remove(0)
}

fn id(handle: &str) -> &str {
    handle.split('_').nth(1).unwrap()
}

fn drain(bench: &Bench, exec: &str, flags: &[&str]) {
    bench.run(&[&["work", "q", "--drain", "--exec", exec], flags].concat()).done();
}

fn result(bench: &Bench, handle: &str) -> (Option<i32>, Value) {
    let ended = bench.run(&["result", handle, "--json"]);
    (ended.code, ended.json())
}

#[test]
#[ignore = "slow tier"]
fn a_command_returns_its_result_in_a_private_file() {
    let (bench, marks) = (Bench::new(), Marks::new());
    let kinds = [
        "echo 12345678901234567890123 > \"$F\"",
        "echo 7",
        "printf '\"%065534d\"\\n' 0 > \"$F\"",
        "printf '\"%065535d\"\\n' 0 > \"$F\"",
        "yes | head -c 2000000 > \"$F\"",
        "echo '{oops' > \"$F\"",
        ": > \"$F\"",
        "mkdir \"$F\"",
        "echo 1 > \"$F\"; echo broken >&2; exit 1",
        "test -z \"$(ls \"${F%/*}\")\" && ls -ld \"${F%/*}\" | grep -q ^drwx------ && rmdir \"${F%/*}\"",
        "echo 2 > \"$F\"",
    ];
    let jobs = handles(&bench, &["track"], &kinds);
    bench.run(&["result", &jobs[0], "--wait", "0s"]).fails(5, &["has not finished yet"]);
    let waiting = bench.start(&["result", &jobs[0], "--wait", "3m"]);
    let exec = format!("F=$AWA_RESULT_FILE; echo \"$F\" >> {}; {EVAL}", marks.quoted());
    drain(&bench, &exec, &["--concurrency", "1"]);

    assert_eq!(ended(waiting).done().out, "12345678901234567890123\n");
    let printed = |job: usize| bench.run(&["result", &jobs[job]]);
    assert_eq!(printed(1).done().out, "null\n");
    assert_eq!(printed(2).done().out.len(), 65_537);
    for (job, why) in [(3, "65536"), (4, "1048576"), (5, "JSON"), (6, "JSON"), (7, "regular file")]
    {
        printed(job).fails(6, &["$AWA_RESULT_FILE is invalid", why]);
    }
    printed(8).fails(6, &["broken"]);
    bench.run(&["retry", jobs[8].split('_').nth(1).unwrap()]).done();
    bench.run(&["result", &jobs[8], "--wait", "0s"]).fails(5, &["has not finished yet"]);
    printed(8).fails(6, &["broken"]);
    printed(9).done();
    assert_eq!(result(&bench, &jobs[10]).1["value"], 2);
    assert!(!Path::new(&marks.lines()[0]).parent().unwrap().exists());
    bench.run(&["result", UNKNOWN]).fails(4, &["may have expired"]);
    bench.run(&["result", "job_7"]).fails(65, &["not a handle"]);
}

#[test]
#[ignore = "slow tier"]
fn a_worker_without_a_temporary_directory_still_runs_jobs() {
    let (bench, missing) = (Bench::new(), Marks::new());
    bench.enqueue(&line("test -z \"$AWA_RESULT_FILE\""));
    let mut work = bench.command(&["work", "q", "--drain", "--json", "--exec", EVAL]);
    let done = Ended::from(work.env("TMPDIR", &missing.path).output().unwrap()).done();
    assert!(done.json()["completed"] == 1 && done.err.contains("TMPDIR"), "{done:?}");
}

#[test]
#[ignore = "slow tier"]
fn jobs_still_run_after_the_temporary_directory_is_removed() {
    let (bench, directory) = (Bench::new(), Marks::new());
    std::fs::create_dir(&directory.path).unwrap();
    bench.enqueue(&line(&format!("rm -r {}", directory.quoted())));
    bench.enqueue(&line("true"));
    let mut work =
        bench.command(&["work", "q", "--drain", "--json", "--concurrency", "1", "--exec", EVAL]);
    let done = Ended::from(work.env("TMPDIR", &directory.path).output().unwrap()).done();
    assert!(done.json()["completed"] == 2 && done.err.contains("TMPDIR"), "{done:?}");
}

#[test]
#[ignore = "large"]
fn a_drain_runs_dependants_and_hooks_and_leaves_suspended_jobs() {
    let (bench, marks) = (Bench::new(), Marks::new());
    bench.run(&["declare-queue", "idle"]).done();
    let idle = bench.feed(&["track", "--queue", "idle"], &line("true")).done().out;
    let stuck = track(&bench, "true", &["--after", idle.trim()]);
    let mut last = track(&bench, "true", &[]);
    for _ in 0..5 {
        last = track(&bench, "true", &["--after", &last]);
    }
    let hook = line("echo \"$AWA_FAILED_JOB_ID $AWA_FAILED_STATE $AWA_FAILED_ERROR\" >> \"$M\"");
    let failing = track(&bench, "echo why >&2; exit 1", &["--after", &last, "--on-failure", &hook]);
    let flags = ["--after", &failing, "--on-failure", &hook, "--on-cancel"];
    let cancelled = track(&bench, "true", &flags);

    let shown = bench.run(&["show", id(&failing)]).done().out;
    assert!(shown.contains(&format!("waiting_for   job {} true (pending)", id(&last))), "{shown}");
    assert!(shown.contains("+-> this job") && !shown.contains("run_at"), "{shown}");
    drain(&bench, &format!("M={}; {EVAL}", marks.quoted()), &[]);
    let mut hooks = marks.lines();
    hooks.sort_by_key(|line| line.contains("cancelled"));
    assert_eq!(hooks.len(), 2, "{hooks:?}");
    assert!(
        hooks[0].starts_with(&format!("{} failed ", id(&failing))) && hooks[0].ends_with("why")
    );
    assert!(hooks[1].starts_with(&format!("{} cancelled ", id(&cancelled))), "{hooks:?}");
    bench.run(&["result", &cancelled]).fails(7, &["depends on job"]);

    let listed = bench.run(&["list", "--state", "waiting_external"]).done().out;
    assert!(listed.lines().count() == 1 && !listed.contains("9999-"), "{listed}");
    assert!(bench.run(&["queues"]).done().out.contains("1 job waiting for a signal"));
    assert_eq!(bench.run(&["reschedule", id(&stuck)]).code, Some(3));
    bench.run(&["move", id(&stuck), "--priority", "1"]).done();
    assert_eq!(bench.count("waiting_external"), 1);
    bench.run(&["cancel", id(&stuck)]).done();
    assert!(!bench.run(&["show", id(&stuck), "--json"]).done().out.contains("9999-"));
    assert_eq!(result(&bench, &stuck).0, Some(7));
}

#[test]
#[ignore = "slow tier"]
fn tracking_stores_all_jobs_or_none() {
    let bench = Bench::new();
    let input = "{\"kind\":\"k\"}\n{\"kind\":\"k\",\"queue\":\"nowhere\"}";
    let feed = |args: &[&str]| bench.feed(&[args, &["--queue", "q"]].concat(), input);
    feed(&["track"]).fails(65, &["line 2", "nowhere"]);
    feed(&["batch", "create"]).fails(65, &["line 2", "nowhere"]);
    feed(&["track", "--after", UNKNOWN]).fails(4, &["may have expired"]);
    feed(&["track", "--on-failure", "{}"]).fails(65, &["--on-failure", "kind"]);
    feed(&["batch", "create", "--then", ""]).fails(65, &["--then"]);
    assert_eq!(bench.count("total"), 0);
}

#[test]
fn a_batch_runs_its_follow_up_unless_it_is_cancelled() {
    let bench = Bench::new();
    let (then, hook) = (line("report"), line("hook"));
    let create = ["batch", "create", "--then", &then, "--on-failure", &hook];
    let kept = handles(&bench, &create, &["good", "bad", "silent"]);
    let dropped = handles(&bench, &create, &["good", "good"]);
    assert_eq!(bench.run(&["batch", "cancel", &dropped[0], "--json"]).done().json()["members"], 2);
    let exec = r#"while read -r job; do case $job in
        *failed_job*) echo "$job" > "$AWA_RESULT_FILE"; echo '{"exit":0}';;
        *bad*) echo 0 > "$AWA_RESULT_FILE"; echo '{"exit":198,"error":"why","error_detail":"line 7: why"}';;
        *silent*) echo '{"exit":0}';;
        *) echo 1 > "$AWA_RESULT_FILE"; echo '{"exit":0}';;
    esac done"#;
    drain(&bench, exec, &["--reuse", "--concurrency", "1"]);

    let shown = bench.run(&["batch", "show", &kept[0], "--members", "9", "--json"]).done().json();
    assert_eq!(
        json!([shown["state"], shown["total"], shown["failed"]]),
        json!(["completed", 3, 1])
    );
    let members = shown["members"].as_array().unwrap();
    let outcomes: Value = members.iter().map(|job| json!([job["value"], job["error"]])).collect();
    assert_eq!(outcomes, json!([[1, null], [null, "why"], [null, null]]));
    let listed = bench.run(&["batch", "show", &kept[0], "--members", "9"]).done().out;
    assert!(listed.contains("line 7: why"), "{listed}");
    let hooks = bench.run(&["list", "--state", "completed", "--kind", "hook", "--json"]).json();
    let hook = bench.run(&["show", &hooks[0]["job"].to_string(), "--json"]).done().json();
    let failed = json!({ "job": members[1]["job"], "state": "failed", "error": "why" });
    assert_eq!(hook["workflow"]["result"]["failed_job"], failed);
    assert_eq!(result(&bench, &kept[1]).1["value"], 1);
    assert_eq!(result(&bench, &dropped[1]).0, Some(7));
    assert!(bench.run(&["show", id(&kept[0])]).done().out.contains("3 members: 0 pending"));
    assert_eq!(bench.run(&["batch", "cancel", &kept[0]]).code, Some(3));
    bench.run(&["batch", "show", &kept[1]]).fails(65, &["not that of a batch"]);
}

async fn pay(attempt: Attempt) -> Result<(), Failure> {
    let timeout = if attempt.kind() == "late" { Duration::ZERO } else { WAIT_MAX };
    let cents = attempt.signal("paid").await?.wait::<i64>(timeout).await?;
    Ok(attempt.set_result(&cents)?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn each_outcome_of_a_signal_has_its_exit_code() {
    let bench = Bench::new();
    let jobs = handles(&bench, &["track"], &["order", "late"]);
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    let working = Worker::new(client).queue("q", 2).fallback(pay).start().await.unwrap();
    let has_run = |stats: &awa::WorkerStats| stats.completed == 1 && stats.snoozed == 1;
    tokio::time::timeout(WAIT_MAX, working.watch().wait_for(has_run)).await.unwrap().unwrap();
    let workflow = |job: &str| bench.run(&["show", id(job), "--json"]).json()["workflow"].take();
    let (awaited, late) = (workflow(&jobs[0])["waiting_for"].take(), workflow(&jobs[1]));
    let (token, late) = (awaited["token"].as_str().unwrap(), late["steps"][0]["token"].as_str());
    let shown = bench.run(&["show", id(&jobs[0])]).done().out;
    assert!(shown.contains(token) && shown.contains("signal \"paid\" until 2"), "{shown}");

    bench.run(&["signal", token, "paid"]).fails(65, &["JSON"]);
    bench.feed(&["signal", token, "-"], "-250\n").done();
    for (token, code, outcome) in
        [(token, 3, "duplicate"), ("nonsense", 4, "unknown_token"), (late.unwrap(), 5, "timed_out")]
    {
        let sent = bench.run(&["signal", token, "-1", "--json"]);
        assert_eq!((sent.code, sent.json()), (Some(code), json!({ "outcome": outcome })));
    }
    assert_eq!(bench.run(&["result", &jobs[0], "--wait", "3m"]).done().out, "-250\n");
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_retry_warns_of_stored_steps_and_can_forget_them() {
    async fn order(attempt: Attempt) -> Result<(), Failure> {
        let shipped =
            attempt.step("ship", async || Err::<(), _>(Failure::permanent("no stock"))).await;
        attempt.step("refund", async || Ok::<_, Failure>(())).await?;
        Ok(shipped?)
    }
    let bench = Bench::new();
    let handle = track(&bench, "order", &[]);
    let job = id(&handle);
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    let fail = async || {
        let worker =
            Worker::new(client.clone()).queue("q", 1).fallback(order).start().await.unwrap();
        let has_failed = |stats: &awa::WorkerStats| stats.failed == 1;
        tokio::time::timeout(WAIT_MAX, worker.watch().wait_for(has_failed)).await.unwrap().unwrap();
        worker.shutdown(WAIT_MAX).await.unwrap();
    };
    fail().await;
    assert!(bench.run(&["show", job]).done().out.contains("no stock\""));
    let warnings = bench.run(&["retry", job, "--args", "5"]).done().err;
    assert!(
        warnings.contains(&format!(r#"1 step ({job}: "ship")"#))
            && warnings.contains(r#"values of "refund""#)
    );

    assert_eq!(bench.run(&["retry", job, "--fresh"]).code, Some(3));
    fail().await;
    bench.run(&["retry", job, "--from-step", "shp"]).fails(65, &[r#"no step "shp""#]);
    bench.run(&["retry", "--queue", "q", "--fresh"]).fails(65, &["exactly one job id"]);
    let plan = bench.run(&["retry", job, "--from-step", "refund", "--dry-run"]).done().out;
    assert!(plan.contains(r#"repeat, "refund""#) && plan.contains(r#""ship""#), "{plan}");
    let rewound = bench.run(&["retry", job, "--from-step", "refund", "--json"]).done().json();
    assert_eq!((&rewound["retried"], &rewound["forgotten"]), (&json!(1), &json!(["refund"])));
    fail().await;
    for form in [&["--all"][..], &[job, "--downstream"], &[job, "999999"]] {
        let done = bench.run(&[&["retry", "--json"], form].concat());
        assert!(done.err.contains("--forget-failures"), "{}", done.err);
        assert_eq!(done.json()["replayed"][0]["step"], "ship");
        fail().await;
    }
    bench
        .run(&["retry", job, "--forget-failure", "refund"])
        .fails(65, &[r#"no failure of "refund""#]);
    for option in ["--forget-failure=ship", "--forget-failures"] {
        let plan = bench.run(&["retry", job, option, "--dry-run"]).done().out;
        assert!(plan.contains("may have compensated"), "{plan}");
        let said = bench.run(&["retry", job, option]).done().out;
        assert_eq!(said, format!("Retried job {job}. Forgot \"ship\".\n"));
        fail().await;
    }
    let said = bench.run(&["retry", job, "--fresh"]).done().out;
    assert_eq!(said, format!("Retried job {job}. Forgot \"refund\", \"ship\".\n"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn doubtful_children_and_a_failed_item_are_named() {
    async fn trip(attempt: Attempt) -> Result<(), Failure> {
        match attempt.kind() {
            "lost" => return Err(Failure::permanent(Failure::unknown("timeout").into_error())),
            "full" => return Err(Failure::permanent("no room")),
            _ => {}
        }
        for kind in ["lost", "full"] {
            let child = attempt.spawn_job::<()>(kind, awa::Job::new(kind, &1).queue("q")).await?;
            let _ = child.try_result().await?;
        }
        let book =
            async |seat: u8| if seat == 2 { Err(Failure::permanent("taken")) } else { Ok(()) };
        Ok(attempt.map("seat", 0..4, 1, book).await.map(drop)?)
    }
    let bench = Bench::new();
    let handle = track(&bench, "trip", &[]);
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    let worker = Worker::new(client).queue("q", 1).fallback(trip).start().await.unwrap();
    let have_failed = |stats: &awa::WorkerStats| stats.failed == 3;
    tokio::time::timeout(WAIT_MAX, worker.watch().wait_for(have_failed)).await.unwrap().unwrap();
    worker.shutdown(WAIT_MAX).await.unwrap();

    let shown = bench.run(&["show", id(&handle)]).done().out;
    assert!(shown.contains("\"lost result\" failed: it may have had its effect\n"), "{shown}");
    assert!(shown.contains("\"full result\" failed\n"), "{shown}");
    let warning = bench.run(&["retry", id(&handle), "--args", "5"]).done().err;
    assert!(warning.contains("--from-step seat/2") && !warning.contains("--fresh"), "{warning}");
}

/// A parent that waits for its child, with no worker left running.
async fn waiting_parent(bench: &Bench) -> String {
    async fn parent(attempt: Attempt) -> Result<(), Failure> {
        let child = awa::Job::new("child", &1).queue("q").run_in(Duration::from_secs(3600));
        Ok(attempt.spawn_job::<()>("child", child).await?.result().await?)
    }
    let handle = track(bench, "parent", &[]);
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    let worker = Worker::new(client).queue("q", 1).fallback(parent).start().await.unwrap();
    let is_waiting = |stats: &awa::WorkerStats| stats.snoozed == 1;
    tokio::time::timeout(WAIT_MAX, worker.watch().wait_for(is_waiting)).await.unwrap().unwrap();
    worker.shutdown(WAIT_MAX).await.unwrap();
    id(&handle).to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_wait_without_a_timeout_shows_no_date_on_a_terminal() {
    let bench = Bench::new();
    let show = format!("show {}", waiting_parent(&bench).await);
    let shown = bench.on_terminal(&show, "").out;
    assert!(shown.contains("\"child result\" pending with no timeout"), "{shown}");
    let piped = bench.typed(&show).done().out;
    assert!(piped.contains("\"child result\" pending until 21"), "{piped}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_downstream_retry_that_only_spares_children_succeeds() {
    let bench = Bench::new();
    let parent = waiting_parent(&bench).await;
    bench.run(&["cancel", &parent]).done();
    let warned = bench.run(&["retry", &parent, "--only-selected"]).done();
    let repaired = bench.pasted(warned.suggested()).done();
    assert!(repaired.out.contains("Allowed to continue"), "{repaired:?}");
    assert_eq!(bench.pasted(warned.suggested()).code, Some(3));
}

#[test]
fn members_are_listed_across_pages() {
    let bench = Bench::new();
    let create = ["batch", "create", "--queue=q"];
    let batch = bench.feed(&create, &"{\"kind\":\"k\"}\n".repeat(450)).done().out;
    let show =
        |flags: &[&str]| bench.run(&[&["batch", "show", batch.trim()], flags].concat()).done();
    let ids = |flags: &[&str]| {
        let shown = show(&[flags, &["--json"]].concat()).json();
        let members = shown["members"].as_array().unwrap().iter();
        Vec::from_iter(members.map(|member| member["job"].as_i64().unwrap()))
    };
    let all = ids(&["--members=1000"]);
    assert!(all.len() == 450 && all.is_sorted_by(|a, b| a < b), "{all:?}");
    assert_eq!(ids(&["--members=400"]), all[..400]);
    assert_eq!(ids(&["--members=201", &format!("--after={}", all[9])]), all[10..211]);
    assert_eq!(ids(&["--members=1", &format!("--after={}", all[449])]), [0; 0]);
    assert_eq!(show(&["--members=1000"]).out.lines().count(), 1 + 450);
}
