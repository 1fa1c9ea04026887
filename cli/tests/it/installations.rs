//! Commands on a list of installations.

use std::collections::BTreeMap;
use std::path::PathBuf;

use awa::tokio_postgres;
use serde_json::json;
use serde_json::value::RawValue;

use crate::common::commands::Marks;
use crate::common::{Bench, Ended, awa, unique_name};
use crate::handshake::PRELUDE;

/// Two installations, `eu` and `us`, and a file that lists them.
struct Shards {
    eu: Bench,
    us: Bench,
    file: PathBuf,
}

impl Shards {
    fn new(more: &str) -> Self {
        let (eu, us) = (Bench::new(), Bench::new());
        let file = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(unique_name());
        std::fs::write(&file, format!("eu = {}\n{more}us = {}\n", eu.url, us.url)).unwrap();
        Self { eu, us, file }
    }

    fn run(&self, args: &[&str]) -> Ended {
        let mut command = awa(args);
        command.args(["--schema", &self.eu.schema]).env("AWA_INSTALLATIONS", &self.file);
        command.output().unwrap().into()
    }
}

impl Drop for Shards {
    fn drop(&mut self) {
        std::fs::remove_file(&self.file).unwrap();
    }
}

#[test]
#[ignore = "slow tier"]
fn commands_reach_every_installation_and_report_the_unreachable() {
    let shards = Shards::new("down = host=/nonexistent dbname=shop\n");
    for command in [
        &["migrate"][..],
        &["declare-queue", "mail"],
        &["pause", "mail", "--reason", "r", "--by", "ada"],
    ] {
        let ended = shards.run(command);
        assert!(
            ended.out.starts_with("eu:\n  ") && ended.out.contains("\nus:\n  "),
            "{}",
            ended.out
        );
        assert!(ended.err.contains("awa: down: "), "{}", ended.err);
        assert!(ended.err.lines().all(|line| line.contains("down")), "{}", ended.err);
        assert_eq!(ended.code, Some(1));
    }
    let listed = shards.run(&["queues", "--json"]).json();
    let [eu, down, us] = [0, 1, 2].map(|place| &listed["installations"][place]);
    assert_eq!(
        (&down["name"], &down["exit_code"], down["error"].is_string()),
        (&json!("down"), &json!(1), true)
    );
    assert!([eu, us].iter().all(|of| of["result"]["mail"]["paused"][0]["by"] == "ada"));

    shards.run(&["resume", "mail", "--on", "eu"]).done();
    shards.run(&["resume", "mail", "--on", "eu", "--on", "us"]).done();
    assert_eq!(shards.run(&["resume", "mail", "--on", "eu", "--on", "us"]).code, Some(3));

    let set = [
        "schedule",
        "set",
        "nightly",
        "--cron",
        "@daily",
        "--queue",
        "q",
        "--job",
        r#"{"kind":"k"}"#,
    ];
    shards.run(&set).fails(2, &["--on", "eu, down, us"]);
    shards.eu.run(&set).done();
    shards.us.run(&set).done();
    let doctor = shards.run(&["doctor"]);
    assert!(doctor.out.contains("nightly is stored on eu and us"), "{}", doctor.out);
    assert_eq!(doctor.code, Some(2));
}

#[test]
#[ignore = "slow tier"]
fn a_job_is_addressed_with_its_installation() {
    let shards = Shards::new("");
    let ids = [&shards.eu, &shards.us].map(|bench| bench.enqueue(r#"{"kind":"k"}"#));
    assert_eq!(ids, [[1], [1]]);
    shards.run(&["cancel", "1"]).fails(2, &["--on"]);
    shards.run(&["cancel", "eu/1", "us/1"]).fails(2, &["same installation"]);
    shards.run(&["cancel", "eu/1", "2"]).fails(2, &["same installation"]);
    shards.run(&["cancel", "eu/1", "--on", "us"]).fails(2, &["same installation"]);
    shards.run(&["cancel", "asia/1"]).fails(65, &["asia", "eu, us"]);
    shards.run(&["queues", "--on", "eu,us"]).fails(65, &["once for each name"]);
    assert!(shards.run(&["show", "eu/9"]).out.starts_with("eu: Job 9 was not found"));
    shards.eu.run(&["cancel", "us/1"]).fails(2, &["no list"]);
    shards.run(&["cancel", "us/1"]).done();
    assert_eq!((shards.eu.count("available"), shards.us.count("cancelled")), (1, 1));
    shards.run(&["rerun", "1"]).fails(2, &["--on"]);
    assert!(shards.run(&["rerun", "us/1"]).suggested().ends_with("--on=us retry 1"));
    assert_eq!(shards.run(&["show", "eu/1", "--json"]).done().json()["state"], "available");
    let explicit = ["show", "1", "--json", "--database-url", &shards.us.url];
    assert_eq!(shards.run(&explicit).done().json()["state"], "cancelled");
}

#[test]
#[ignore = "slow tier"]
fn one_worker_drains_all_installations() {
    let (shards, marks) = (Shards::new(""), Marks::new());
    shards.eu.enqueue(r#"{"kind":"k"}"#);
    shards.us.enqueue("{\"kind\":\"k\"}\n{\"kind\":\"k\",\"in_s\":3600}");
    let drain = |name| shards.run(&["drain", "--on", name, "--timeout", "0s"]);
    assert_eq!((drain("eu").code, drain("us").code), (Some(5), Some(5)));

    let exec =
        format!("echo $AWA_INSTALLATION/$AWA_JOB_ID$AWA_INSTALLATIONS >> {}", marks.quoted());
    let work = ["work", "q", "--drain", "--json", "--heartbeat-timeout", "1min", "--exec", &exec];
    assert_eq!(shards.run(&work).done().json()["completed"], 2);
    let mut ran = marks.lines();
    ran.sort();
    assert_eq!(ran, ["eu/1", "us/1"]);
    assert_eq!(drain("eu").done().out, "No work is left.\n");
    assert_eq!(drain("us").out, "Timed out waiting for\n  queue q: 1 scheduled\n");
    shards.us.run(&["pause", "q", "--reason", "r"]).done();
    assert!(drain("us").out.contains("queue q (paused): 1 scheduled"));
}

#[test]
#[ignore = "slow tier"]
fn jobs_with_the_same_id_get_their_own_processes_and_outcomes() {
    let shards = Shards::new("");
    let marks = Marks::new();
    for bench in [&shards.eu, &shards.us] {
        assert_eq!(bench.enqueue(r#"{"kind":"k","max_attempts":1}"#), [1]);
    }
    let script = r#"send '{"ready":true,"concurrency":9}'
        while next; do
            echo $$ >> MARKS; until [ $(wc -l < MARKS) -ge 2 ]; do sleep 0.02; done
            case $line in *'"installation":"eu"'*) exit 3;; *) respond '"exit":0';; esac
        done"#;
    let exec = format!("--exec={PRELUDE}{}", script.replace("MARKS", &marks.quoted()));
    let work = ["work", "q", "--drain", "--deadline-s=60", &exec];
    shards.run(&[&work[..], &["--reuse", "--handshake", "--process-per-task"]].concat()).done();
    assert_eq!((shards.eu.count("failed"), shards.us.count("completed")), (1, 1));
    let processes = marks.lines();
    assert!(matches!(&processes[..], [first, second] if first != second), "{processes:?}");
}

/// Its number does not fit a double.
const WHOLE_JOB: &str = r#"{"kind":"k","queue":"q","args":{"n":123456789012345678901234567890},"priority":1,
    "max_attempts":3,"deadline_s":0.25,"tags":["a"],"metadata":{"b":1}}"#;

#[test]
#[ignore = "slow tier"]
fn a_schedule_is_recreated_from_its_listing() {
    let shards = Shards::new("");
    let copy = |name, job: &str| {
        shards
            .run(&["schedule", "set", "s", "--on", name, "--cron", "@daily", "--job", job])
            .done();
        let listed = shards.run(&["schedules", "--on", name, "--json"]).done().out;
        let listed: Vec<BTreeMap<&str, &RawValue>> = serde_json::from_str(&listed).unwrap();
        listed[0]["job"].get().to_owned()
    };
    let job = copy("eu", WHOLE_JOB);
    let mut expected: serde_json::Value = serde_json::from_str(WHOLE_JOB).unwrap();
    expected["shard"] = json!(0);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&job).unwrap(), expected);
    assert_eq!(copy("us", &job), job);
    let both = shards.run(&["schedules", "--json"]).done().out;
    assert_eq!(both.matches("123456789012345678901234567890").count(), 2, "{both}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn failed_jobs_and_dead_letters_are_exported_as_documented() {
    let Shards { eu, us, .. } = &Shards::new("");
    let plain = r#"{"kind":"plain","max_attempts":1}"#;
    let ids = eu.enqueue(&format!("{}\n{plain}", WHOLE_JOB.replace(":3,", ":1,")));
    eu.run(&["work", "q", "--drain", "--exec", "false"]).done();
    eu.run(&["dead-letter", &ids[0].to_string()]).done();

    let manual = include_str!("../../../docs/operations/installations.md");
    let query = manual.split("```sql").nth(1).unwrap().split("```").next().unwrap();
    let sql = awa::connect(eu.url.as_str()).await.unwrap();
    let rows = sql.simple_query(&query.replace("awa.", &format!("{}.", eu.schema))).await.unwrap();
    let lines = rows.iter().filter_map(|message| match message {
        tokio_postgres::SimpleQueryMessage::Row(row) => row.get(0),
        _ => None,
    });
    assert_eq!(us.enqueue(&lines.collect::<Vec<_>>().join("\n")), [1, 2]);
    let copy = us.run(&["show", "1", "--json"]).done();
    assert!(copy.out.contains("123456789012345678901234567890"), "{}", copy.out);
    let copy = copy.json();
    assert_eq!((&copy["priority"], &copy["max_attempts"]), (&json!(1), &json!(1)));
    assert_eq!(copy["payload"], json!({"tags": ["a"], "metadata": {"b": 1}}));
}
