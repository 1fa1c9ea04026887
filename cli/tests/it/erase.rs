//! `awa erase`.

use serde_json::json;

use crate::common::Bench;

#[test]
fn it_asks_first_and_names_what_it_leaves() {
    let bench = Bench::new();
    let job = json!({ "queue": "q", "kind": "mail", "args": { "user": 42 } });
    let hook = json!({ "queue": "q", "kind": "alert" });
    bench.feed(&["track", "--on-failure", &hook.to_string()], &job.to_string()).done();
    bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    bench.enqueue(&job.to_string());

    bench.run(&["erase", "user=42"]).fails(2, &["Would erase 2 jobs.", "add --yes"]);
    let done = bench.run(&["erase", "user=42", "--yes", "--json"]);
    assert_eq!(done.code, Some(3), "{done:?}");
    assert_eq!(done.json()["erased"], 2);
    assert_eq!(done.json()["effects"]["hook_has_run"]["count"], 1);
    assert_eq!(bench.run(&["erase", "kind:alert", "--yes"]).done().out, "Erased 1 job.\n");
    assert_eq!(["available", "failed", "cancelled"].map(|state| bench.count(state)), [0; 3]);
    assert_eq!(bench.run(&["erase", "999"]).code, Some(4));
}

#[test]
fn it_lists_every_undecided_job() {
    let bench = Bench::new();
    let job = json!({ "queue": "q", "kind": "mail", "args": { "to": Vec::from_iter(0..101) } });
    for _ in 0..11 {
        bench.feed(&["track"], &job.to_string()).done();
    }
    bench.run(&["work", "q", "--drain", "--exec", "true"]).done();
    bench.run(&["rotate"]).done();
    bench.run(&["prune", "--completed-retention-s", "0"]).done();

    let done = bench.run(&["erase", "to=42", "--yes", "--json"]);
    assert_eq!(done.code, Some(3), "{done:?}");
    assert_eq!(done.json()["undecided"].as_array().unwrap().len(), 11);
}
