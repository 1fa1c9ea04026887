//! Help, completions, defaults and suggested commands.

use serde_json::{Value, json};

use crate::common::{Bench, Ended, awa, run, signal, until};

#[test]
#[ignore = "slow tier"]
fn help_is_grouped_and_wrapped_and_every_command_completes() {
    let help = |args: &[&str]| Ended::from(awa(args).env("COLUMNS", "80").output().unwrap()).done();
    let root = help(&["--help"]).out;
    let (topics, options) = root.split_once("Global options:").unwrap();
    assert!(topics.contains("\nMonitor:\n  serve ") && options.contains("--schema"), "{root}");
    let names = topics.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let names: Vec<_> = names.filter(|name| !name.is_empty()).collect();
    assert!(names.len() > 30, "{root}");
    for name in &names {
        let text = help(&[name, "--help"]).out + &root;
        let long =
            text.lines().find(|line| line.chars().count() > 80 && !line.starts_with("Usage"));
        assert_eq!(long, None, "{name}");
    }
    for shell in ["bash", "zsh", "fish"] {
        let script = run(&["completions", shell]).done().out;
        assert!(names.iter().all(|name| script.contains(name)), "{shell}");
    }
}

#[test]
#[ignore = "slow tier"]
fn the_schema_comes_from_the_flag_or_the_environment() {
    let bench = Bench::new();
    let with = |variable: &str, args: &[&str]| -> Ended {
        let mut command = awa(args);
        command.env("DATABASE_URL", &bench.url).env("AWA_SCHEMA", variable).output().unwrap().into()
    };
    with(&bench.schema, &["counts", "q"]).done();
    with("other", &["counts", "q", "--schema", &bench.schema]).done();
    let suggested = format!("`awa --schema={} declare-queue 'nope'`", bench.schema);
    with(&bench.schema, &["counts", "nope"]).fails(65, &[&suggested]);
    with("other", &["counts", "q", "--schema=awa"]).fails(65, &["`awa --schema=awa migrate`"]);

    bench.enqueue(r#"{"kind":"k"}"#);
    let exec = format!(r#"test "$AWA_SCHEMA" = {}"#, bench.schema);
    with(&bench.schema, &["work", "q", "--drain", "--exec", &exec]).done();
    assert_eq!(bench.count("completed"), 1);
}

#[test]
#[ignore = "slow tier"]
fn a_list_without_a_state_has_all_states_and_pages_by_id() {
    let bench = Bench::new();
    assert_eq!(bench.run(&["list"]).done().out, "No jobs match.\n");
    let mut ids = bench.enqueue("{\"kind\":\"k\"}{\"kind\":\"k\",\"in_s\":999}{\"kind\":\"k\"}");
    bench.run(&["cancel", &ids[0].to_string()]).done();
    ids.sort_unstable();
    let list = |args: &[&str]| -> Vec<i64> {
        let rows = bench.run(&[&["list", "--json"], args].concat()).done().json();
        rows.as_array().unwrap().iter().map(|row| row["job"].as_i64().unwrap()).collect()
    };
    assert_eq!(list(&["--oldest"]), ids);
    assert_eq!(list(&["--limit=2"]), [ids[2], ids[1]]);
    assert_eq!(list(&["--after", &ids[1].to_string()]), [ids[0]]);
}

#[test]
#[ignore = "slow tier"]
fn workers_are_listed() {
    let bench = Bench::new();
    let listed = || -> Value { bench.run(&["workers", "--json"]).done().json() };
    assert_eq!(listed(), json!([]));
    let mut worker = bench.start(&["work", "q", "--exec=true"]);
    until("the worker is listed", || listed()[0]["process"] == worker.id());
    assert_eq!((&listed()[0]["queues"], &listed()[0]["state"]), (&json!(["q"]), &json!("active")));
    let text = bench.run(&["workers"]).done().out;
    assert!(text.starts_with("host") && text.contains(&format!(" {} ", worker.id())), "{text}");
    let schema = bench.run(&["migrate", "--json"]).done().json()["known"].clone();
    assert_eq!(listed()[0]["schema_version"], schema);
    assert_eq!(crate::common::run(&["version", "--json"]).done().json()["schema_version"], schema);
    for text in [text, crate::common::run(&["version"]).done().out] {
        assert!(text.contains(&format!(" v0{schema}")), "{text}");
    }
    signal(&worker, "TERM");
    worker.wait().unwrap();
}

#[test]
#[ignore = "slow tier"]
fn a_pause_needs_no_user_variable_and_similar_names_look_different() {
    let bench = Bench::new();
    let mut pause = bench.command(&["pause", "q", "--reason=r", "--json"]);
    let paused = Ended::from(pause.env("USER", "").env_remove("LOGNAME").output().unwrap());
    assert_ne!(paused.done().json()["by"].as_str().unwrap(), "");
    for name in ["q ", "q\u{200b}"] {
        bench.run(&["declare-queue", name]).done();
    }
    let queues = bench.run(&["queues"]).done().out;
    assert!(queues.contains("\n\"q \" ") && queues.contains("\nq\\u{200b} "), "{queues}");
}
