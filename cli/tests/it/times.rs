//! Every kind of flag that takes a time or a duration.

use crate::common::{Bench, Ended};

#[test]
#[ignore = "slow tier"]
fn flags_accept_times_as_people_type_them() {
    let bench = Bench::new();
    let json = |args: &[&str]| bench.run(&[args, &["--json"]].concat()).done().json();
    let job = bench.enqueue(r#"{"kind":"k","run_at":"2090-11-30 08:15:00+01"}"#)[0].to_string();
    let run_at = || json(&["show", &job])["run_at"].as_str().unwrap().to_owned();
    assert_eq!(run_at(), "2090-11-30T07:15:00Z");
    json(&["reschedule", &job, "--at", "2090-07-01 09:00 Europe/London"]);
    assert_eq!(run_at(), "2090-07-01T08:00:00Z");
    json(&["reschedule", &job, "--at", "10m"]);
    assert!(run_at().as_str() < "2090" && bench.count("scheduled") == 1);

    let pause = json(&["pause", "q", "--by=a", "--reason=r", "--until=1h30m"]);
    assert!(pause["until"].as_str() > pause["since"].as_str(), "{pause}");
    assert_eq!(json(&["retention", "--failed-retention-s=3 days"])["failed_retention_s"], 259_200);
    bench.run(&["retention", "--failed-retention-s=1.5"]).fails(2, &["whole number of seconds"]);
    bench.run(&["work", "q", "--exec=true", "--deadline-s=366d"]).fails(2, &["is not in 1..="]);

    let day = json(&["show", &job])["created_at"].as_str().unwrap()[..10].to_owned();
    let list = ["list", "--state=scheduled"];
    let listed = json(&[&list[..], &["--since", &day, "--until", &day]].concat());
    assert_eq!(listed.as_array().unwrap().len(), 1);
}

#[test]
#[ignore = "slow tier"]
fn a_filter_needs_a_zone_unless_local_time_is_utc() {
    let bench = Bench::new();
    let list = |zone| -> Ended {
        let mut command = bench.command(&["list", "--state=failed", "--since=2026-01-30 08:15"]);
        command.env("TZ", zone).output().unwrap().into()
    };
    list("UTC").done();
    for zone in ["Europe/London", "Asia/Tokyo"] {
        list(zone).fails(2, &["no time zone"]);
    }
}

#[test]
#[ignore = "slow tier"]
fn a_period_that_ends_before_it_begins_is_empty() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"k"}"#);
    let run = |command: &[&str]| {
        let period = ["--queue=q", "--since=2999-01-01", "--until=2020-01-01", "--json"];
        let done = bench.run(&[command, &period].concat()).done();
        assert_eq!(done.err.matches("is before --since").count(), 1, "{done:?}");
        done.json()
    };
    assert_eq!(run(&["list"]), serde_json::json!([]));
    for command in ["cancel", "retry", "discard"] {
        run(&[command]);
    }
    assert_eq!(bench.count("available"), 1);
}
