//! `awa rate`.

use serde_json::json;

use crate::common::{Bench, Ended};

fn run(bench: &Bench, line: &str) -> Ended {
    bench.run(&Vec::from_iter(line.split(' ')))
}

#[test]
#[ignore = "slow tier"]
fn rates_are_set_changed_and_removed() {
    let bench = Bench::new();
    assert_eq!(run(&bench, "rate show").done().out, "There are no named rates.\n");
    assert_eq!(run(&bench, "rate set sms 50/s").done().out, "Rate sms: 50/s (burst 6)\n");
    run(&bench, "rate set llm 90000/m --burst 8000").done();
    let lowered = run(&bench, "rate set llm 600/m").done().out;
    assert_eq!(lowered, "Rate llm: 600/min (burst 8000)\n", "the burst stays");

    let rate = json!({ "count": 600, "period_s": 60.0, "burst": 8000 });
    let llm = json!({ "name": "llm", "rate": rate, "declared": null });
    assert_eq!(run(&bench, "rate show llm --json").done().json(), llm);
    assert_eq!(run(&bench, "rate remove sms").done().out, "Removed rate sms.\n");
    assert_eq!(run(&bench, "rate show --json").done().json(), json!([llm]));
    for line in ["rate remove sms", "rate show sms"] {
        let ended = run(&bench, line);
        assert_eq!((ended.code, ended.out.as_str()), (Some(3), "There is no rate sms.\n"));
    }
    let rejected = run(&bench, "rate set llm 1/s --burst 0");
    assert!(rejected.err.contains("burst is 0"), "{}", rejected.err);
}
