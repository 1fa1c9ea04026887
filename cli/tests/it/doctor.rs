//! `awa doctor`: its text, its JSON and its exit codes.

use crate::common::{Bench, run};

#[test]
fn it_exits_with_the_worst_severity() {
    let bench = Bench::new();
    let jobs = bench.enqueue("{\"kind\":\"k\"}");
    let well = bench.run(&["doctor", "--open-s", "100000"]);
    assert_eq!((well.code, well.err.as_str()), (Some(0), ""), "{well:?}");
    let urgent = bench.run(&["doctor", "--waiting-s", "0", "--open-s", "100000"]);
    assert_eq!(urgent.code, Some(2), "{urgent:?}");
    let lines: Vec<_> = urgent.out.lines().collect();
    let start = format!("urgent   Job {} in queue \"q\" has been waiting since 2", jobs[0]);
    assert!(lines[0].starts_with(&start), "{urgent:?}");
    let mend = format!("awa --schema={} counts q", bench.schema);
    assert_eq!(lines[1], format!("{:9}{mend}", ""));

    let told = bench.run(&["doctor", "--waiting-s", "0", "--open-s", "100000", "--json"]).json();
    let found = &told[0];
    assert_eq!(
        (&found["problem"], &found["severity"]),
        (&"oldest_job_waits".into(), &"urgent".into())
    );
    assert_eq!((&found["subject"], &found["mend"]), (&"q".into(), &mend.into()));
    assert!(found["since"].as_str().unwrap().ends_with('Z'), "{found}");
    assert!(found["sentence"].as_str().unwrap().starts_with("Job "), "{found}");
}

#[test]
fn the_suggested_retry_covers_only_the_reported_failures() {
    let bench = Bench::new();
    let fail = || bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    bench.enqueue("{\"kind\":\"k\"}");
    fail();
    let found = bench.run(&["doctor", "--failed-retention-s", "1800", "--json"]).json();
    let found = found.as_array().unwrap().iter().find(|f| f["problem"] == "failures_expire");
    // Without `awa --schema=..`.
    let retry: Vec<_> = found.unwrap()["mend"].as_str().unwrap().split(' ').skip(2).collect();
    bench.run(&retry).done();
    assert_eq!((bench.count("available"), bench.count("failed")), (1, 0));
    fail();
    bench.run(&retry);
    assert_eq!((bench.count("available"), bench.count("failed")), (0, 1));
}

/// A monitor must not take silence for health.
#[test]
fn a_server_that_can_not_be_asked_is_urgent() {
    let url = "postgresql://nobody@127.0.0.1:1/nothing";
    run(&["doctor", "--database-url", url]).fails(2, &["127.0.0.1"]);
}
