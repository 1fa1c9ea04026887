//! Accepting a copy, including the manual's commands that keep the original's jobs from running.

use std::io::{BufRead as _, BufReader};

use awa::tokio_postgres::Client;
use awa_devpg::Server;

use crate::common::commands::{Marks, ended};
use crate::common::{Bench, signal, until, wait};

/// Jobs 1 to 3 are a chain, and batch 4 has the member 5 and the follow-up 6. Every job has a hook.
const WORKFLOWS: &str = "
    select S.track(JOB, array[S.track(JOB, array[S.track(JOB)])]);
    select S.batch(jsonb_build_array(JOB), JOB)";
const JOB: &str = r#"'{"queue": "q", "kind": "charge", "on_failure": {"queue": "q", "kind": "refund", "on_cancel": true}}'::jsonb"#;
const SET_BACK: &str =
    "alter sequence S.position_seq restart; alter sequence S.queue_lanes_lane_id_seq restart";

async fn execute(bench: &Bench, script: &str) -> Client {
    let session = awa::connect(bench.url.as_str()).await.unwrap();
    let script = script.replace("S.", &format!("{}.", bench.schema)).replace("JOB", JOB);
    session.batch_execute(&script).await.unwrap();
    session
}

async fn make_copy(bench: &Bench) {
    execute(bench, &format!("{WORKFLOWS}; truncate S.schema_home")).await;
}

fn has_psql() -> bool {
    let found = std::process::Command::new("psql").arg("--version").output();
    found.inspect_err(|_| eprintln!("no psql: the manual's commands are not tested")).is_ok()
}

/// Runs the page's shell block that contains `words`.
fn follow(bench: &Bench, page: &str, words: &str, jobs: &str) {
    let mut blocks = page.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    let schema = &bench.schema;
    let block = blocks.find(|block| block.contains(words)).unwrap();
    let block = block.replace("awa.", &format!("{schema}."));
    bench.pasted(&format!("set -e; export AWA_SCHEMA={schema}; JOBS='{jobs}'\n{block}")).done();
}

/// The kinds that a worker runs until no job or request is left.
async fn kinds_run(bench: &Bench) -> Vec<String> {
    let marks = Marks::new();
    let worker =
        bench.start(&["work", "q", "--exec", &format!("echo $AWA_KIND >> {}", marks.quoted())]);
    until("a job has run", || !marks.lines().is_empty());
    let session = execute(bench, "").await;
    let is_idle = format!(
        "select not exists (select from {0}.live_jobs) and not exists (select from {0}.requests)",
        bench.schema
    );
    wait::until("no job is left", async || session.query_one(&is_idle, &[]).await.unwrap().get(0))
        .await;
    signal(&worker, "TERM");
    ended(worker).done();
    marks.lines()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_test_copy_runs_no_hook_follow_up_or_schedule() {
    if !has_psql() {
        return;
    }
    let bench = Bench::new();
    make_copy(&bench).await;
    bench
        .typed(r#"schedule set --cron @hourly --queue q --job '{"kind":"tick"}' -- '-a b'"#)
        .done();
    let pending = "update S.schedules set next_at = now() - interval '2 h';
                   select S.set_schedule('pending', '* * * * *', JOB), S.retry(1)";
    execute(&bench, pending).await;
    follow(&bench, include_str!("../../../docs/operations/moves.md"), "cancel --all", "");
    // Only maintenance starts this job, so the worker has to lead.
    bench.enqueue(r#"{"kind":"new","in_s":1}"#);
    assert_eq!(kinds_run(&bench).await, ["new"]);
    let schedules = bench.run(&["schedules"]).done().out;
    assert_eq!(schedules.matches("paused by").count(), 2, "{schedules}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn restored_jobs_are_cancelled_without_their_hooks_and_follow_ups() {
    if !has_psql() {
        return;
    }
    let bench = Bench::new();
    make_copy(&bench).await;
    bench.enqueue(r#"{"kind":"unrelated","in_s":1}"#);
    let preview = bench.typed("cancel 1 5 --dry-run").done().out;
    assert!(preview.contains("(2, 3)") && preview.contains("(6: "), "{preview}");
    follow(&bench, include_str!("../../../docs/operations/backups.md"), "$JOBS", "1 5 2 3 6");
    bench.run(&["accept-copy"]).done();
    assert_eq!(kinds_run(&bench).await, ["unrelated"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn accepting_advances_the_sequences_or_fails() {
    // Other tests' transactions would delay the repair.
    let bench = Bench::on(Server::exclusive().unwrap());
    make_copy(&bench).await;
    let role = crate::common::unique_name();
    let grants = bench.run(&["grants", "worker", "--to", &role]).done().out;
    let session = execute(&bench, SET_BACK).await;
    session.batch_execute(&format!("create role {role}; {grants}")).await.unwrap();

    for (role, transaction) in
        [(role.as_str(), "begin"), ("none", "begin; select pg_current_xact_id()")]
    {
        session.batch_execute(transaction).await.unwrap();
        for args in [&["accept-copy"][..], &["accept-copy", "--accept-loss"]] {
            let mut accept = bench.command(args);
            let left = ended(accept.env("PGOPTIONS", format!("-c role={role}")).spawn().unwrap());
            left.fails(3, &["sequences are behind"]);
        }
        assert!(bench.run(&["doctor"]).out.contains("setval"));
        session.batch_execute("commit").await.unwrap();
    }
    let accepted = bench.run(&["accept-copy"]).done();
    assert_eq!(accepted.out, "Copy accepted: workers will now run its jobs.\n");
    assert!(bench.enqueue(r#"{"kind":"new"}"#)[0] > 6);
    bench.run(&["declare-queue", "new"]).done();

    // Not every copy is recognised as one.
    execute(&bench, SET_BACK).await;
    assert_eq!(bench.run(&["accept-copy", "--json"]).done().json()["accepted"], false);
    assert!(bench.enqueue(r#"{"kind":"new"}"#)[0] > 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incomplete_copy_runs_nothing_until_its_loss_is_accepted() {
    let bench = Bench::new();
    let drain = || bench.run(&["work", "q", "--drain", "--exec", "true"]);
    drain().done();
    bench.enqueue(r#"{"kind":"k"}"#);
    bench.run(&["accept-copy", "--in-advance"]).done();
    let truncated = awa_driver::core::TRUNCATION_STEP;
    let restore = format!(
        "create temporary table dump as select * from S.schema_home; truncate S.schema_home;
         insert into S.schema_home select * from dump; select setval('S.truncations_seq', {truncated})"
    );
    execute(&bench, &restore).await;

    let mut worker = bench.start(&["work", "q", "--exec", "true"]);
    let mut log = BufReader::new(worker.stderr.take().unwrap()).lines().map(Result::unwrap);
    let logged = log.find(|line| line.contains("jobs may be missing")).unwrap();
    signal(&worker, "TERM");
    ended(worker).done();
    assert!(logged.contains("--accept-loss"), "{logged}");
    bench.run(&["accept-copy"]).fails(3, &["jobs may be missing", "--accept-loss"]);
    drain().fails(3, &["jobs may be missing", "--accept-loss"]);
    assert_eq!(bench.count("available"), 1);

    let accepted = bench.run(&["accept-copy", "--accept-loss", "--json"]).done().json();
    assert_eq!(accepted, serde_json::json!({ "accepted": true, "incomplete": true }));
    drain().done();
    assert_eq!(bench.count("completed"), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_owner_removes_a_margin_that_another_role_had_to_leave() {
    let bench = Bench::on(Server::exclusive().unwrap());
    make_copy(&bench).await;
    let role = crate::common::unique_name();
    let grants = bench.run(&["grants", "worker", "--to", &role]).done().out;
    let session = execute(&bench, "select").await;
    session.batch_execute(&format!("create role {role}; {grants}")).await.unwrap();
    execute(&bench, "select setval('S.open_segment_seq', 1000)").await;
    let mut accept = bench.command(&["accept-copy", "--json"]);
    let accept = accept.env("PGOPTIONS", format!("-c role={role}")).spawn().unwrap();
    assert_eq!(ended(accept).done().json()["accepted"], true);

    let is_realigned = || {
        let repeated = bench.run(&["accept-copy", "--json"]).done();
        assert_eq!(repeated.json()["accepted"], false);
        repeated.err.contains("have been realigned")
    };
    assert!(is_realigned());
    assert!(!is_realigned());
    for margin in [
        "select setval('S.lease_claim_receipt_id_seq', last_value + 1000) from S.lease_claim_receipt_id_seq",
        "alter sequence S.lease_claim_receipt_id_seq restart with 9000000001",
    ] {
        execute(&bench, margin).await;
        assert!(is_realigned(), "{margin}");
        assert!(!is_realigned(), "{margin}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_terminal_reports_a_copy_once_and_without_a_time() {
    let bench = Bench::new();
    bench.run(&["declare-queue", "other"]).done();
    make_copy(&bench).await;
    for command in ["queues", "counts q", "show 1", "resume q"] {
        let shown = bench.on_terminal(command, "").out;
        assert_eq!(shown.matches("accept-copy").count(), 1, "{shown}");
        assert!(!shown.contains("since"), "{shown}");
        assert!(bench.typed(command).out.contains("All queues: paused by awa since"));
    }
}
