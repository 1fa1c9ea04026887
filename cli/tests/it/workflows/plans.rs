//! Plans and confirmations, and the effects that commands report however their jobs are selected.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use awa::{Attempt, Client, Failure, Job, Worker};
use serde_json::{Value, json};

use super::{EVAL, drain, handles, id, line, result, track};
use crate::common::commands::{Marks, ended};
use crate::common::{Bench, Ended};
use crate::incidents::execute;

fn run(bench: &Bench, command: &str) -> Ended {
    bench.run(&Vec::from_iter(command.split(' ')))
}

/// Runs the command after its dry run, and checks that both report the same effects.
fn planned(bench: &Bench, command: &str) -> Value {
    let plan = run(bench, &format!("{command} --json --dry-run")).done().json();
    let done = run(bench, &format!("{command} --json")).done().json();
    assert_eq!(plan["effects"], done.get(0).unwrap_or(&done)["effects"], "{command}");
    plan["effects"].clone()
}

/// Answers yes after `meanwhile`, which runs once the plan is shown.
fn confirmed(bench: &Bench, command: &str, meanwhile: impl FnOnce()) -> Ended {
    let args = Vec::from_iter(command.split(' ').chain(["--confirm", "--json"]));
    let mut child = bench.command(&args).stdin(Stdio::piped()).spawn().unwrap();
    BufReader::new(child.stderr.as_mut().unwrap()).skip_until(b'?').unwrap();
    meanwhile();
    child.stdin.take().unwrap().write_all(b"Yes\n").unwrap();
    ended(child)
}

#[test]
#[ignore = "slow tier"]
fn a_confirmation_changes_only_the_previewed_jobs() {
    let bench = Bench::new();
    let older = bench.enqueue(r#"{"kind": "receipt", "run_at": "1h"}"#)[0];
    let newer = bench.enqueue(&line("newsletter"))[0];
    for answer in ["", "\n", "no\n", "yes, but\n"] {
        let declined = bench.feed(&["cancel", "--all", "--confirm", "--json"], answer);
        assert_eq!((declined.code, &declined.json()["confirmed"]), (Some(1), &json!(false)));
        assert!(declined.err.contains("newsletter"), "{declined:?}");
    }
    let empty = run(&bench, "cancel kind:other --confirm").done();
    assert!(!empty.err.contains("Proceed"), "{empty:?}");
    assert_eq!(bench.count("cancelled"), 0);
    let done = confirmed(&bench, "cancel queue:q state:available", || {
        run(&bench, &format!("reschedule {older}")).done();
    });
    assert_eq!(done.done().json()["cancelled"], 1);
    assert_eq!(run(&bench, "list state:cancelled --json").json()[0]["job"], newer);
    assert_eq!(confirmed(&bench, &format!("retry {newer} 999999"), || ()).code, Some(4));
    assert_eq!(bench.count("available"), 2);
}

#[test]
#[ignore = "slow tier"]
fn a_pending_retry_is_withdrawn_only_after_the_confirmation() {
    let bench = Bench::new();
    let job = bench.enqueue(&line("receipt"))[0];
    let cancel = format!("cancel {job}");
    run(&bench, &cancel).done();
    execute(&bench, &format!("select S.retry({job})"));
    assert_eq!(run(&bench, &format!("{cancel} --confirm")).code, Some(1));
    let show = format!("show {job}");
    let pending =
        || run(&bench, &format!("{show} --json")).done().json()["pending_requests"].take();
    assert_eq!(pending(), json!([{ "id": 1, "action": "retry" }]));
    assert!(bench.on_terminal(&show, "").out.contains("retry (request 1), pending"));
    let done = confirmed(&bench, &cancel, || ());
    assert_eq!(pending(), Value::Null);
    assert!(done.out.contains("retry_withdrawn"), "{done:?}");
    assert!(!done.err.contains("discard"), "{done:?}");
    drain(&bench, "true", &[]);
    assert_eq!([bench.count("cancelled"), bench.count("completed")], [1, 0]);
}

#[test]
#[ignore = "slow tier"]
fn the_advice_about_a_pending_cancellation_lets_the_job_run() {
    let bench = Bench::new();
    let job = bench.enqueue(&line("receipt"))[0];
    execute(&bench, &format!("select S.cancel({job})"));
    let skipped = run(&bench, &format!("retry {job}"));
    assert_eq!(skipped.code, Some(3));
    for command in skipped.err.split('`').filter(|part| part.starts_with("awa ")) {
        bench.pasted(command).done();
    }
    drain(&bench, "true", &[]);
    assert_eq!([bench.count("cancelled"), bench.count("completed")], [0, 1]);
}

#[test]
#[ignore = "slow tier"]
fn a_key_is_freed_only_for_the_previewed_job() {
    let bench = Bench::new();
    let keyed = r#"{"kind": "k", "key": "a", "until": "forever"}"#;
    let job = bench.enqueue(keyed)[0];
    let free = "cancel --kind k --key a --free-key";
    assert_eq!(run(&bench, &format!("{free} --dry-run --json")).json()["frees"]["job"], job);
    assert_eq!(run(&bench, &format!("{free} --confirm")).code, Some(1));
    run(&bench, &format!("cancel {job}")).done();
    assert_eq!(run(&bench, &format!("{free} --confirm")).code, Some(1));
    let late = confirmed(&bench, free, || {
        assert_eq!(run(&bench, &format!("{free} --json")).done().json()["freed"], true);
        bench.enqueue(keyed);
    });
    assert_eq!(late.code, Some(3));
    assert_eq!(confirmed(&bench, free, || ()).done().json()["freed"], true);
}

#[test]
#[ignore = "slow tier"]
fn a_plan_shows_its_jobs_and_early_runs() {
    let bench = Bench::new();
    let job =
        json!({ "kind": "notice\u{202e}", "args": "ada\u{9b}", "run_at": "2099-01-02T00:00:00Z" });
    bench.enqueue(&job.to_string().repeat(3));
    run(&bench, "cancel --all").done();
    let retry = "retry queue:q state:cancelled";
    let text = run(&bench, &format!("{retry} --dry-run")).done().out;
    assert!(
        ["3 cancelled", "notice", "ada", "2099-01-02"].iter().all(|it| text.contains(it)),
        "{text}"
    );
    assert!(!text.contains(['\u{202e}', '\u{9b}']), "{text:?}");
    let plan = run(&bench, &format!("{retry} --dry-run --json")).json();
    assert_eq!(
        plan["counts"],
        json!([{ "kind": job["kind"], "queue": "q", "state": "cancelled", "jobs": 3 }])
    );
    assert_eq!(plan["sample"][2]["due_at"], "2099-01-02T00:00:00Z");
    assert_eq!(planned(&bench, retry)["runs_early"]["count"], 3);
}

#[test]
#[ignore = "large"]
fn a_cancellation_reports_dependants_and_follow_ups() {
    let bench = Bench::new();
    let parents = handles(&bench, &["track"], &["a", "b", "c", "d"]);
    for parent in &parents {
        track(&bench, "true", &["--after", parent]);
    }
    let [a, b, c] = [0, 1, 2].map(|at| id(&parents[at]));
    for (which, count) in [(a, 1), (&format!("{b} {c}"), 2), ("kind:d", 1)] {
        assert_eq!(planned(&bench, &format!("cancel {which}"))["also_cancelled"]["count"], count);
    }
    let parent = handles(&bench, &["track"], &["e"]).remove(0);
    let dependant = track(&bench, "true", &["--after", &parent]);
    let done = run(&bench, &format!("cancel {}", id(&parent))).done();
    assert!(done.err.contains("no worker is running"), "{done:?}");
    let shown = run(&bench, &format!("show {} --json", id(&dependant))).done().json();
    assert_eq!(shown["state"], "waiting_external");
    let create = ["batch", "create", "--then", &line("true")];
    let [whole, emptied] = ["x", "y"].map(|kind| handles(&bench, &create, &[kind; 2]));
    assert!(planned(&bench, &format!("cancel {} --tree", id(&whole[0])))["starts"].is_null());
    assert_eq!(planned(&bench, "cancel kind:y")["starts"]["count"], 1);
    drain(&bench, EVAL, &[]);
    assert_eq!([&whole[1], &emptied[1]].map(|then| result(&bench, then).0), [Some(7), Some(0)]);

    run(&bench, &format!("discard {a}")).done();
    let retry = format!("retry {a} --downstream");
    assert_eq!(planned(&bench, &retry)["not_found"]["count"], 1);
    let again = run(&bench, &format!("{retry} --json"));
    assert_eq!((again.code, &again.json()["not_found"]), (Some(4), &json!(1)));
}

#[test]
#[ignore = "slow tier"]
fn a_move_by_id_keeps_the_order_of_its_key() {
    let bench = Bench::new();
    let marks = Marks::new();
    run(&bench, "limit set q --order-by account").done();
    let kinds = ["created", "renamed", "closed"];
    let jobs = kinds.map(|kind| json!({ "kind": kind, "args": { "account": 7 } }).to_string());
    let first = bench.enqueue(&jobs.concat())[0];
    planned(&bench, &format!("move {first} --priority 1"));
    run(&bench, &format!("move {first} --priority 1")).done();
    drain(&bench, &format!("echo $AWA_KIND >> {}", marks.quoted()), &[]);
    assert_eq!(marks.lines(), kinds);
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    if attempt.kind() == "checkout" {
        let label = attempt.spawn_job::<()>("label", Job::new("label", &()).queue("q")).await?;
        let _failure = label.try_result().await?;
        attempt.step("refund", async || Ok::<_, Failure>(())).await?;
    }
    Err(Failure::permanent("the courier is down"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn abandoned_children_are_marked_and_skipped() {
    let bench = Bench::new();
    let parents = bench.enqueue(&line("checkout").repeat(5));
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    awa::testing::drain(Worker::new(client).queue("q", 1).fallback(handle)).await.unwrap();
    assert_eq!(
        run(&bench, "list kind:label --oldest --json").json()[0]["abandoned_by"],
        parents[0]
    );
    for command in ["list queue:q", "find queue:q"] {
        assert_eq!(run(&bench, command).out.matches("abandoned").count(), 5);
    }
    assert_eq!(planned(&bench, "retry kind:label --downstream")["given_up"]["count"], 5);
    assert_eq!(bench.count("failed"), 10);
    for command in [
        &format!("retry {} {} --forget-failures", parents[0], parents[1]),
        "retry kind:checkout --limit 2 --forget-failures",
    ] {
        let effects = planned(&bench, command);
        assert_eq!([&effects["forgets"]["count"], &effects["revived"]["count"]], [2, 2]);
    }
    assert_eq!(
        planned(&bench, "retry kind:label --include-abandoned")["runs_unawaited"]["count"],
        1
    );
    assert_eq!(bench.count("failed"), 1);
}
