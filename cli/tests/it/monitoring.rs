//! The read-only commands and routes work with any stored settings, and beside a check that fails.

use std::collections::BTreeSet;

use crate::common::Bench;
use crate::common::dashboard::Dashboard;

/// Commands that together give every stored setting a non-default value.
const SETTINGS: [&str; 12] = [
    "declare-queue q --shards=3",
    "declare-queue removed",
    "remove-queue removed",
    "keep-dead-letters q --completed",
    "retention --failed-retention-s=9d --dead-letter-retention-s=30d --completed-retention-s=7d",
    "limit set q --running=9 --rate=900/s --burst=90 --group-by-path=shop.id --fair-by=running \
     --group-running=3 --group-rate=300/s --group-burst=30 --order-by=order",
    "limit override q 1 --running=2 --rate=200/s --burst=20",
    "limit pause q 2 --for=1h",
    r#"schedule set yearly --cron=@yearly --job={"kind":"k"} --queue=q --zone=Europe/Paris --catch-up=3 --skip-overlap"#,
    "schedule pause yearly --by=ops",
    "pause default --reason=repair --by=ops --until=2999-01-01T00:00:00Z",
    "accept-copy --in-advance",
];

/// `JOB` and `BATCH` stand for handles, and `ID` for a job's id.
const READS: [&str; 26] = [
    "batch show BATCH",
    "cancel --all --dry-run",
    "counts",
    "dead-letter --all --dry-run",
    "discard --all --dry-run",
    "doctor",
    "erase --all --dry-run",
    "explain prune",
    "explain prune --ring=dead-letter",
    "find order=1",
    "limit groups q",
    "limit show",
    "limit show q",
    "list --state=completed",
    "list --state=failed",
    "queues",
    "rate show",
    "rerun --all --dry-run",
    "result JOB",
    "retention",
    "retry --all --dry-run",
    "schedules",
    "show ID",
    "tree ID",
    "workers",
    "workflows",
];

/// The commands that only write, run until they are stopped, or use no installation.
const OTHERS: &str = "completions demo drain enqueue grants hold-pruning migrate move prune rebuild-counts \
                      reschedule resume rotate send serve signal track version work";

const ROUTES: [&str; 14] = [
    "/",
    "/failures",
    "/health",
    "/jobs?state=failed",
    "/jobs/find?q=order%3D1",
    "/jobs/{job}",
    "/metrics",
    "/now",
    "/queue?name=q",
    "/queues",
    "/ring",
    "/schedules",
    "/workers",
    "/workflows",
];

fn run(bench: &Bench, command: &str) -> String {
    let ended = bench.run(&Vec::from_iter(command.split_whitespace()));
    assert_eq!(ended.code, Some(0), "{command}: {ended:?}");
    ended.out
}

async fn execute(bench: &Bench, script: &str) {
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    sql.batch_execute(&script.replace("S.", &format!("{}.", bench.schema))).await.unwrap();
}

#[test]
fn the_lists_cover_every_command_and_view() {
    let listed = SETTINGS.iter().chain(&READS).filter_map(|command| command.split(' ').next());
    let listed: BTreeSet<_> = listed.chain(OTHERS.split_whitespace()).collect();
    let reference = include_str!("../../../docs/reference/cli.md").lines();
    let documented = reference.filter_map(|line| line.strip_prefix("## awa ")?.split(' ').next());
    assert_eq!(listed, documented.collect());

    let router = include_str!("../../../page/src/lib.rs").lines();
    let is_view = |line: &&str| !line.contains("asset(") && !line.contains("/sign-in");
    let served = router.filter(|line| line.contains("\", get(")).filter(is_view);
    let served: BTreeSet<_> = served.filter_map(|line| line.split('"').nth(1)).collect();
    assert_eq!(served, ROUTES.iter().filter_map(|route| route.split('?').next()).collect());
}

#[tokio::test]
#[ignore = "large"]
async fn everything_can_be_read_with_every_setting_changed() {
    let bench = Bench::new();
    for setting in SETTINGS {
        run(&bench, setting);
    }
    execute(&bench, "select S.set_notifications(false)").await;
    let job = |kind| {
        format!(
            r#"{{"kind": "{kind}", "queue": "q", "args": {{"shop": {{"id": 1}}, "order": 1}}}}"#
        )
    };
    let id = bench.enqueue(&job("fails"))[0].to_string();
    let tracked = bench.feed(&["track"], &job("k")).done().out;
    let batch = bench.feed(&["batch", "create"], &job("k")).done().out;
    let exec = "--exec=[ $AWA_KIND = k ] || exit 198";
    bench.run(&["work", "q", "--drain", exec, "--heartbeat-timeout=2m", "--store-output"]).done();
    assert_eq!((bench.count("completed"), bench.count("failed")), (2, 1));
    run(&bench, "rotate");
    // The doctor would otherwise report that maintenance has stopped.
    execute(&bench, "update S.leadership set expires_at = now() + interval '1 h'").await;

    for read in READS {
        let read = read.replace("ID", &id).replace("JOB", &tracked).replace("BATCH", &batch);
        assert!(!run(&bench, &read).contains("Could not"), "{read}");
        run(&bench, &format!("{read} --json"));
    }
    let dashboard = Dashboard::start(&bench);
    for route in ROUTES {
        let page = dashboard.get(&route.replace("{job}", &id));
        assert!(!page.contains("Could not") && !page.contains("not_seen"), "{route}: {page}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_check_that_fails_hides_nothing_else() {
    let bench = Bench::new();
    // This finding comes from the last check.
    run(&bench, "limit set q --running=1 --group-by=absent");
    bench.enqueue(&"{\"kind\": \"k\", \"args\": {}}\n".repeat(20));
    let unreadable = "alter table S.retentions drop constraint retentions_retention_us_check;
                      insert into S.retentions values ('failed', -1)";
    for (damage, code) in [(unreadable, 1), ("alter table S.retentions rename to lost", 2)] {
        execute(&bench, damage).await;
        let doctor = bench.run(&["doctor"]);
        assert_eq!(doctor.code, Some(code), "{doctor:?}");
        let dashboard = Dashboard::start(&bench);
        for report in [doctor.out, dashboard.get("/")] {
            assert!(report.contains("Could not check the stored retention"), "{report}");
            assert!(report.contains("absent"), "{report}");
        }
        let metrics = dashboard.get("/metrics");
        for part in ["state=\"available\"} 20", "\"not_seen\"", "\"limit_arg_missing\""] {
            assert!(metrics.contains(part), "{part}: {metrics}");
        }
    }
}
