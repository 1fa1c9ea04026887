//! The demo as a new user runs it, on a private server that it starts itself.

use crate::common::run;

#[test]
#[ignore = "large"]
fn the_demo_succeeds_without_warnings() {
    let demo = run(&["demo"]).done();
    assert_eq!(demo.err, "");
    assert!(demo.out.contains("3,000 jobs is accounted for"), "{}", demo.out);
    assert!(demo.out.lines().all(|line| line.chars().count() <= 80), "{}", demo.out);
    assert!(!demo.out.contains('\u{1b}'), "a pipe gets plain text: {:?}", demo.out);
}

mod slow {
    use serde_json::json;

    use crate::common::{Ended, awa};

    #[test]
    #[ignore = "slow tier"]
    fn the_demo_reports_as_json_and_logs_its_failures_on_request() {
        let output = awa(&["demo", "--json"]).env("AWA_LOG", "warn").output().unwrap();
        let demo = Ended::from(output).done();
        let logged = demo.err.lines().filter(|line| line.contains("intentional failure"));
        assert_eq!(logged.count(), 120, "{}", demo.err);
        let report = demo.json();
        assert_eq!(report["failed"], json!([]));
        assert!(report["held"].as_u64().unwrap() > 0, "{report}");
        let story = &report["story"];
        assert!(story["count_readings"].as_u64().unwrap() > 0, "{report}");
        let fields = ["jobs", "failed", "carried_rows", "dropped_past_floor", "retried"];
        assert_eq!(fields.map(|field| story[field].clone()), [3_000, 120, 420, 60, 25]);
    }
}
