//! A command that cannot do what was meant names the real cause.

use crate::common::Bench;

/// Runs a command line, and checks its exit code and that it prints each of `parts`.
#[track_caller]
fn says(bench: &Bench, line: &str, code: i32, parts: &[&str]) -> String {
    let ended = bench.run(&line.split(' ').collect::<Vec<_>>());
    let text = format!("{}{}", ended.out, ended.err);
    assert!(ended.code == Some(code) && parts.iter().all(|part| text.contains(part)), "{ended:?}");
    text
}

#[test]
#[ignore = "slow tier"]
fn a_resume_names_the_pauses_that_remain() {
    let bench = Bench::new();
    says(&bench, "resume q", 3, &["Queue q is not paused."]);
    says(&bench, "limit groups q", 0, &["is not grouped"]);
    says(&bench, "limit resume q a", 65, &["has no groups", "the whole queue"]);
    let limits = "at most 1 running for each \"tenant\"\n";
    says(
        &bench,
        "limit set q --group-by=tenant --group-running=1",
        0,
        &[&format!("Limits of queue q: {limits}")],
    );
    says(&bench, "queues", 0, &[&format!("limits: {limits}")]);
    for group in ["a", "b"] {
        says(&bench, &format!("limit pause q {group}"), 0, &[]);
    }
    let groups = "Paused groups of queue q: \"a\", \"b\"";
    says(&bench, "resume q", 3, &["Queue q itself is not paused", groups, "limit resume"]);
    says(&bench, "limit resume q A", 3, &["not paused", groups]);
    says(&bench, "pause --all --reason=upgrade", 0, &[]);
    says(&bench, "resume q", 3, &["no pause of its own", "upgrade", "resume --all"]);
    says(&bench, "pause q --reason=repairs", 0, &[]);
    says(&bench, "resume --all", 0, &["Still paused. Queue q", groups]);
    says(&bench, "resume --all", 3, &["only a pause of all queues", "repairs"]);
    says(&bench, "limit resume q a", 0, &["resumed", "Still paused. Queue q"]);
}

#[test]
#[ignore = "slow tier"]
fn a_removed_queue_is_not_called_undeclared() {
    let bench = Bench::new();
    let job = bench.feed(&["enqueue", "--kind=k", "--json"], "1").done().json()["jobs"][0].take();
    says(&bench, "remove-queue q", 0, &[]);
    for command in [&["enqueue"][..], &["track"], &["batch", "create"]] {
        let ended = bench.feed(&[command, &["--queue=q", "--kind=k"]].concat(), "1");
        ended.fails(65, &["queue \"q\" was removed", "declare-queue 'q'"]);
    }
    let schedule = r#"schedule set s --cron=@daily --queue=q --job={"kind":"k"}"#;
    for line in [&format!("move {job} --to=q"), schedule] {
        assert!(!says(&bench, line, 65, &["was removed"]).contains("mistyped"));
    }
}

#[test]
#[ignore = "slow tier"]
fn a_change_of_no_jobs_says_where_they_are() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\"}");
    says(&bench, "move --all-of=q --to=q", 0, &["the queue that they are in"]);
    assert!(!says(&bench, "retry --queue=q", 0, &[]).contains("retryable"));
    let response = r#"read -r job; echo '{"exit":1,"retry_after_s":3600}'"#;
    bench.run(&["work", "q", "--drain", "--reuse", "--exec", response]).done();
    says(&bench, "retry --queue=q", 0, &["No failed jobs matched", "--state retryable"]);
}

#[test]
#[ignore = "slow tier"]
fn a_refused_prune_names_the_job_and_its_queue() {
    let bench = Bench::new();
    let job = bench.enqueue("{\"kind\":\"k\"}")[0];
    says(&bench, "pause q --reason=repairs", 0, &[]);
    says(&bench, "rotate", 0, &[]);
    says(
        &bench,
        "prune",
        3,
        &[&format!("job {job} in queue q is available, and the queue is paused")],
    );
    says(&bench, "prune --json", 3, &[&format!("\"job\":{job}"), "\"queue\":\"q\""]);
}
