//! `awa find`, exact filters, and the timeline of `awa show`.

use serde_json::json;

use crate::common::Bench;

#[test]
#[ignore = "slow tier"]
fn an_order_is_found_and_its_story_is_told() {
    let bench = Bench::new();
    let json = |args: &[&str]| bench.run(&[args, &["--json"]].concat()).done().json();
    let order = |args: &str| bench.enqueue(&format!(r#"{{"kind": "ship", "args": {args}}}"#))[0];
    let shipped = order(r#"{"order": 17, "to": "Ada \u001b[2J"}"#);
    bench.run(&["work", "q", "--drain", "--exec", "echo out of stock >&2; exit 198"]).done();
    bench.run(&["retry", &shipped.to_string()]).done();
    bench.run(&["work", "q", "--drain", "--exec", "true"]).done();
    let [waiting, other] = [r#"{"order": "17"}"#, r#"{"order": 170}"#].map(order);

    let found = json(&["find", "order=17"]);
    let states = Vec::from_iter(
        found["jobs"].as_array().unwrap().iter().map(|job| json!([job["job"], job["state"]])),
    );
    assert_eq!(states, [json!([waiting, "available"]), json!([shipped, "completed"])], "{found}");
    assert!(found["complete"] == true && found["history_since"].is_string(), "{found}");
    let text = bench.run(&["find", "order=17"]).done().out;
    assert!(
        text.contains("Found 2 jobs. The search is complete.\nHistory reaches back to 2")
            && !text.contains('\u{1b}'),
        "{text}"
    );
    let text = bench.run(&["find", "order=17", "--limit=1"]).done().out;
    assert!(text.contains(&format!("add --before {waiting} ")), "{text}");
    assert_eq!(
        json(&["find", "order=17", &format!("--before={waiting}")])["jobs"][0]["job"],
        shipped
    );
    assert!(
        bench
            .run(&["find", "order=18"])
            .done()
            .out
            .starts_with("Found 0 jobs with this reading. The search is complete.")
    );
    bench.run(&["find", "=17"]).fails(65, &["NAME=VALUE"]);
    bench.run(&["list", "--arg", "order"]).fails(2, &["NAME=VALUE"]);

    let timeline = json(&["show", &shipped.to_string()])["timeline"].clone();
    let events = Vec::from_iter(
        timeline.as_array().unwrap().iter().map(|entry| json!([entry["event"], entry["end"]])),
    );
    assert_eq!(
        json!(events),
        json!([
            ["enqueued", null],
            ["attempt", "failed"],
            ["retried", null],
            ["attempt", "succeeded"],
            ["finished", null]
        ])
    );
    let text = bench.run(&["show", &shipped.to_string()]).done().out;
    let told = Vec::from_iter(
        text.lines().skip_while(|line| !line.starts_with("timeline")).map(|line| &line[39..]),
    );
    assert!(
        told[1].starts_with("attempt 1 failed after ")
            && told[1].contains("out of stock")
            && told[2] == "retried manually"
            && told[4] == "completed",
        "{text}"
    );

    bench.run(&["cancel", "--arg", "order=17"]).done();
    let state = |job: i64| json(&["show", &job.to_string()])["state"].clone();
    assert_eq!([waiting, other].map(state), ["cancelled", "available"]);
}

#[test]
#[ignore = "large"]
fn every_command_takes_the_same_terms_and_flags_and_a_dry_run_changes_nothing() {
    let bench = Bench::new();
    let run = |line: &str| bench.run(&Vec::from_iter(line.split(' ')));
    let json = |line: &str| run(&format!("{line} --json")).done().json();
    let job = |tag| {
        bench.enqueue(
            &json!({ "kind": "k", "args": { "n": 1 }, "tags": [tag], "in_s": 900 }).to_string(),
        )[0]
    };
    let (id, other) = (job("vip"), job("other"));
    let untouched = json(&format!("show {other}"));
    for (command, state) in [
        ("move --priority 1", "scheduled"),
        ("reschedule", "scheduled"),
        ("cancel", "available"),
        ("retry", "cancelled"),
        ("cancel", "available"),
        ("discard", "cancelled"),
    ] {
        let (terms, before) = (format!("n=1 tag:vip state:{state}"), json(&format!("show {id}")));
        for selection in
            [terms.clone(), format!("--arg n=1 --tag vip --state {state}"), format!("id:{id}")]
        {
            assert_eq!(
                json(&format!("{command} {selection} --dry-run"))["matched"],
                1,
                "{command} {selection}"
            );
        }
        assert_eq!(json(&format!("list {terms} --count"))["count"], 1);
        assert_eq!(json(&format!("show {id}")), before);
        run(&format!("{command} {terms}")).done();
    }
    assert_eq!(
        (json("find --tag vip")["jobs"].clone(), json(&format!("show {other}"))),
        (json!([]), untouched)
    );
    assert_eq!(json("find n:1")["other_readings"][0], "n=1");
    assert!(run("list --by-due").done().out.contains(r#"{"n": 1}"#));
    run("cancel state:scheduled").fails(2, &["--all"]);
    run("cancel n:1").fails(65, &["unknown term \"n:1\""]);
    run(&format!("cancel {other} n=1")).fails(2, &["cannot be used with"]);
}

#[test]
#[ignore = "slow tier"]
fn flags_work_as_people_type_them() {
    let bench = Bench::new();
    let run = |line: &str| bench.run(&Vec::from_iter(line.split(' ')));
    run("declare-queue --queue emails").done();
    let enqueue = "enqueue --kind k --args [1,2] --queue";
    assert!(
        run(&format!("{enqueue} emails --dry-run"))
            .done()
            .out
            .contains("1 job.\n  line 1: k in emails: [1,2]")
    );
    assert_eq!(run(&format!("{enqueue} emails")).done().out, "Enqueued 1 job. Its id is 1.\n");
    for mistyped in
        [&format!("{enqueue} emials"), &format!("{enqueue} email --dry-run"), "counts Emails"]
    {
        run(mistyped).fails(65, &["Did you mean \"emails\"?"]);
    }
    run("enqueue --kind k --args 1,2").fails(65, &["args"]);
    run("work --queue emails --drain --exec ./missing");
    assert!(run("list reason:missing").done().out.contains("cannot run: "));
    assert!(
        run("pause --queue emails --for 1h --reason why --json").done().json()["until"].is_string()
    );
    assert!(run("reschedule --queue emails").done().err.contains("Still paused"));
}
