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
    let mend = format!("awa --schema={} work --exec=./handler q", bench.schema);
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

/// A monitor must not take silence for health.
#[test]
fn a_server_that_can_not_be_asked_is_urgent() {
    let url = "postgresql://nobody@127.0.0.1:1/nothing";
    run(&["doctor", "--database-url", url]).fails(2, &["127.0.0.1"]);
}
