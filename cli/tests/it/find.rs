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
            .starts_with("Found 0 jobs. The search is complete.")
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
            && told[3] == "completed",
        "{text}"
    );

    bench.run(&["cancel", "--arg", "order=17"]).done();
    let state = |job: i64| json(&["show", &job.to_string()])["state"].clone();
    assert_eq!([waiting, other].map(state), ["cancelled", "available"]);
}
