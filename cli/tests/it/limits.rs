//! `awa limit`, and what `awa show`, `awa queues` and `awa work` do with limits.

use serde_json::{Value, json};

use crate::common::commands::ended;
use crate::common::{Bench, Ended, signal, until};

fn run(bench: &Bench, line: &str) -> Ended {
    bench.run(&Vec::from_iter(line.split(' ')))
}

fn answer(bench: &Bench, line: &str) -> Value {
    run(bench, &format!("{line} --json")).done().json()
}

#[test]
#[ignore = "large"]
fn limits_are_set_changed_and_removed() {
    let bench = Bench::new();
    assert_eq!(run(&bench, "limit show").done().out, "No queue has limits.\n");
    run(&bench, "limit set q --running 9 --group-by tenant --group-rate 100/5m").done();
    let changed = run(&bench, "limit set q --running 4").done().out;
    let rest = "running in total; at most 100/300s (burst 1) for each \"tenant\"";
    assert_eq!(
        changed,
        format!("Limits of queue q: at most 4 {rest}\nPreviously: at most 9 {rest}\n")
    );
    let each = json!({ "running": null, "rate": { "count": 100, "period_s": 300.0, "burst": 1 } });
    let stored = json!({ "running": 4, "rate": null, "group_by": "tenant", "each_group": each, "order_by": null });

    for (line, code, error) in [
        ("set q", 2, "--running"),
        ("set q --rate 50", 2, "50/s"),
        ("set q --running 0", 65, "running"),
        ("set q --running 1 --rate 1/999d", 65, "period"),
        ("set q --burst 3", 65, "--burst needs a rate"),
        ("set q --unset running,group-by", 65, "remove"),
        ("set q --replace --group-running 1", 65, "group by"),
        ("set nowhere --running 1", 65, "nowhere"),
        ("show nowhere", 65, "nowhere"),
        ("override q a --running 0", 65, "running"),
        ("pause default a", 65, "no groups"),
        ("pause q a --for 0s", 65, "duration"),
    ] {
        run(&bench, &format!("limit {line}")).fails(code, &[error]);
    }
    assert_eq!(answer(&bench, "limit show"), json!({ "q": stored }));
    assert_eq!(answer(&bench, "limit groups q"), json!([]));

    run(&bench, "limit override q -7 --running 2").done();
    let both = run(&bench, "limit override q -7 --burst 5").done().out;
    let limits = "Group \"-7\" of queue q: at most 2 running, 100/300s (burst 5).\n";
    assert!(both.starts_with(limits) && both.contains("No job is in this group"), "{both}");
    assert!(answer(&bench, "limit pause q -7 --for 1h")["paused_until"].is_string());
    let group = &answer(&bench, "limit show q")["groups"][0];
    assert_eq!((&group["override"]["running"], &group["paused"]), (&json!(2), &json!(true)));
    for line in ["limit resume q -7", "limit reset q -7", "limit remove q"] {
        assert_eq!([(); 2].map(|()| run(&bench, line).code), [Some(0), Some(3)], "{line}");
    }
    assert_eq!(run(&bench, "limit show q").done().out, "Queue q has no limits.\n");

    for change in ["remove q", "set q --replace --running 1"] {
        run(&bench, "limit set q --group-by tenant").done();
        run(&bench, "limit pause q acme").done();
        let plan = run(&bench, &format!("limit {change}"));
        assert_eq!(plan.code, Some(3), "{plan:?}");
        assert!(plan.err.contains("acme") && plan.err.contains("--yes"), "{plan:?}");
        run(&bench, &format!("limit {change} --yes")).done();
    }
}

#[test]
#[ignore = "slow tier"]
fn a_reused_command_pauses_its_group_and_the_waits_are_explained() {
    let bench = Bench::new();
    let tenant = "a\u{1b}[2J\u{202e}";
    run(&bench, "limit set q --group-by tenant --group-running 1 --order-by key").done();
    let line =
        |key| format!("{}\n", json!({ "kind": "k", "args": { "tenant": tenant, "key": key } }));
    let jobs = bench.enqueue(&[1, 1, 2].map(line).concat());
    let response = r#"{"exit":1,"error":"429","retry_after_s":3600,"pause_group":true}"#;
    let script = format!("while read -r job; do echo '{response}'; done");
    let worker = bench.start(&["work", "q", "--reuse", "--exec", &script]);
    until("the first job is retryable", || bench.count("retryable") == 1);
    signal(&worker, "TERM");
    ended(worker).done();

    let reason = |job: i64| answer(&bench, &format!("show {job}"))["wait_reason"].clone();
    assert_eq!(reason(jobs[0]), Value::Null);
    assert_eq!(reason(jobs[1])["head"], jobs[0]);
    let paused = reason(jobs[2]);
    assert_eq!((&paused["reason"], &paused["group"]), (&json!("group_paused"), &json!(tenant)));
    let queue = &answer(&bench, "queues")["q"];
    assert_eq!(
        (&queue["limits"]["order_by"], &queue["groups"][0]["waiting"]),
        (&json!("key"), &json!(2))
    );
    let until = format!("paused until {}", paused["until"].as_str().unwrap());
    for line in [&format!("show {}", jobs[2]), "queues", "limit show q", "limit groups q"] {
        let out = run(&bench, line).done().out;
        assert!(out.contains(r#""a\u{1b}[2J\u{202e}""#) && out.contains(&until), "{out}");
        assert!(!out.contains(['\u{1b}', '\u{202e}']), "{out:?}");
    }
}

#[test]
#[ignore = "slow tier"]
fn a_reused_command_pauses_its_queue_and_a_drain_waits_for_the_end() {
    let bench = Bench::new();
    let jobs = bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(3));
    let response = r#"{"exit":1,"error":"429","retry_after_s":3600,"pause_queue":true}"#;
    let script = format!(
        r#"read -r job; echo '{response}'; while read -r job; do echo '{{"exit":0}}'; done"#
    );
    let mut worker =
        bench.start(&["work", "q", "--reuse", "--drain", "--concurrency=1", "--exec", &script]);
    until("the first job is retryable", || bench.count("retryable") == 1);
    let out = run(&bench, "queues").done().out;
    let reason = format!(": job {} requested a delay", jobs[0]);
    assert!(out.contains("Queue q: paused by a handler since ") && out.contains(&reason), "{out}");
    assert_eq!((bench.count("available"), worker.try_wait().unwrap()), (2, None));
    run(&bench, "resume q").done();
    ended(worker).done();
    assert_eq!(bench.count("completed"), 2);
}

#[test]
#[ignore = "slow tier"]
fn commands_on_jobs_select_one_group() {
    let bench = Bench::new();
    let line = |tenant| format!("{}\n", json!({ "kind": "k", "args": { "tenant": tenant } }));
    let jobs = bench.enqueue(&[json!(-7), json!("b"), json!("-7"), json!(null)].map(line).concat());
    let on_queue = ["list --queue q", "cancel --queue q", "retry --queue q"];
    for command in on_queue.into_iter().chain(["move --all-of q --priority 1"]) {
        run(&bench, &format!("{command} --group b")).fails(65, &["no groups"]);
    }
    for command in ["list", "cancel --all", "cancel 1", "retry 1", "move 1 --to q"] {
        run(&bench, &format!("{command} --group b")).fails(2, &[]);
    }

    run(&bench, "limit set q --group-by tenant").done();
    let listed = |options: &str| {
        let rows = answer(&bench, &format!("list --oldest {options}"));
        Vec::from_iter(rows.as_array().unwrap().iter().map(|row| row["job"].as_i64().unwrap()))
    };
    assert_eq!(listed("--queue q --group -7"), [jobs[0], jobs[2]]);
    assert_eq!(listed("--queue q --group="), [jobs[3]]);
    assert_eq!(answer(&bench, "cancel --queue q --group -7 --dry-run")["matched"], 2);
    assert_eq!(answer(&bench, "cancel --queue q --group -7")["cancelled"], 2);
    assert_eq!(answer(&bench, "cancel --queue q --group b")["cancelled"], 1);
    let retry = "retry --queue q --state cancelled";
    assert_eq!(answer(&bench, &format!("{retry} --group b --downstream --dry-run"))["roots"], 1);
    assert_eq!(answer(&bench, &format!("{retry} --group -7"))["retried"], 2);
    assert_eq!(listed("--state cancelled"), [jobs[1]]);
    assert_eq!(answer(&bench, "move --all-of q --group -7 --to default")["moved"], 2);
    assert_eq!(listed("--queue default"), [jobs[0], jobs[2]]);
}

#[test]
#[ignore = "slow tier"]
fn a_dotted_name_gets_advice_and_a_move_says_what_became_of_the_order() {
    let bench = Bench::new();
    let out = |line: &str| run(&bench, line).done().out;
    assert!(out("limit set q --order-by account.id").contains("--order-by-path"));
    bench.enqueue(
        &format!("{}\n", json!({ "kind": "k", "args": { "account": { "id": 7 } } })).repeat(3),
    );
    assert!(
        out("limit show q")
            .contains("none of the queue's newest jobs has the argument \"account.id\"")
    );
    for queue in ["q", "default"] {
        let set = answer(&bench, &format!("limit set {queue} --order-by-path account.id"));
        assert_eq!(
            (&set["limits"]["order_path"], &set["missing_args"]),
            (&json!(["account", "id"]), &Value::Null)
        );
    }

    let worker = bench.start(&["work", "q", "--grace-s=0", "--exec", "sleep 600"]);
    until("the head runs", || bench.count("running") == 1);
    assert!(out("move --all-of q --to default").starts_with("Moved 0 jobs. Left 2 jobs behind"));
    signal(&worker, "TERM");
    ended(worker).done();
    assert_eq!(
        answer(&bench, "move --all-of q --to default"),
        json!({ "moved": 3, "remaining": 0 })
    );
    out("limit remove q");
    assert!(out("move --all-of default --to q").contains("Moved, and may lose its place"));
}

#[test]
#[ignore = "slow tier"]
fn an_ordering_argument_that_would_fail_the_backlog_is_rejected() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"k","args":{"kwargs":{"account":7}}}"#);
    bench.enqueue(r#"{"kind":"k","args":{"kwargs":{"account":7},"account":7}}"#);
    run(&bench, "limit set q --order-by-path kwargs.account").done();
    run(&bench, "limit set q --order-by account").fails(3, &["would fail", "--allow-unordered"]);
    let allowed = answer(&bench, "limit set q --order-by account --allow-unordered");
    assert_eq!(allowed["limits"]["allow_unordered"], true);
    assert_eq!(answer(&bench, "limit set q --running 2")["limits"]["allow_unordered"], true);
    run(&bench, "limit set q --unset allow-unordered").fails(3, &["would fail"]);

    run(&bench, "limit set q --order-by-path kwargs.account --unset allow-unordered").done();
    bench.enqueue(r#"{"kind":"k","args":{"account":7}}"#);
    bench.run(&["work", "q", "--exec", "true", "--drain"]);
    assert_eq!((bench.count("completed"), bench.count("failed")), (2, 1));
}

#[test]
#[ignore = "slow tier"]
fn ordering_keys_are_paused_listed_and_resumed() {
    let bench = Bench::new();
    run(&bench, "limit pause q --key a").fails(65, &["is not ordered", "--order-by"]);
    run(&bench, "limit set q --order-by url --halt-on-failure").done();
    assert_eq!(answer(&bench, "limit set q --running 2")["limits"]["halt_on_failure"], true);
    run(&bench, "limit pause q --key -7").done();
    let listed = answer(&bench, "limit halted q");
    assert_eq!((&listed[0]["key"], &listed[0]["failed_job"]), (&json!("-7"), &Value::Null));
    run(&bench, "limit remove q --yes").fails(3, &["halted ordering keys", " limit halted`"]);
    assert_eq!(answer(&bench, "limit resume q --key -7")["resumed"], true);
    assert_eq!(run(&bench, "limit resume q --key -7").code, Some(3));

    run(&bench, "limit set q --group-by tenant --unset halt-on-failure").done();
    run(&bench, "limit pause q --key a").fails(65, &["name the key's group too"]);
    run(&bench, "limit pause q acme --key a").done();
    assert!(run(&bench, "limit halted q").done().out.contains("\"a\" in group \"acme\" is paused"));
}

#[test]
#[ignore = "slow tier"]
fn a_drain_does_not_wait_for_a_halted_key() {
    let bench = Bench::new();
    run(&bench, "limit set q --order-by url").done();
    run(&bench, "limit pause q --key a").done();
    for url in ["a", "a", "b"] {
        bench.enqueue(&json!({"kind": "k", "args": {"url": url}}).to_string());
    }
    bench.run(&["work", "q", "--exec", "true", "--drain"]).done();
    assert_eq!((bench.count("completed"), bench.count("available")), (1, 2));
    assert_eq!(answer(&bench, "limit halted q")[0]["waiting"], 2);
}
