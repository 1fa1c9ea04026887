//! The commands of a worker that is killed.

use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};

use crate::common::commands::{Marks, lives};
use crate::common::{Bench, signal, until};
use crate::handshake::PRELUDE;

/// Ignores signals and the end of its input, as does its child. Both end with the test, which removes the file.
const STUBBORN: &str = r#"trap '' HUP INT TERM PIPE
    linger() { while test -e "$MARKS"; do sleep 0.1; done; }
    : >> "$MARKS"; linger & printf '%s\n' $$ $! >> "$MARKS"; linger"#;

fn start(bench: &Bench, marks: &Marks, flags: &[&str], exec: &str) -> Child {
    let mut command = bench.command(&[&["work", "q", "--exec", exec], flags].concat());
    command.env("MARKS", &marks.path).process_group(0).spawn().unwrap()
}

fn kill(target: &str) {
    assert!(Command::new("kill").args(["-KILL", "--", target]).status().unwrap().success());
}

/// The process id of the worker's watchdog.
fn watchdog(worker: &Child) -> String {
    let listed = Command::new("ps").args(["-A", "-ww", "-o", "ppid=,pid=,args="]).output().unwrap();
    let listed = String::from_utf8_lossy(&listed.stdout);
    let mut rows = listed.lines().map(|line| Vec::from_iter(line.split_whitespace()));
    let parent = worker.id().to_string();
    let found = rows.find(|row| row.first() == Some(&parent.as_str()) && row.contains(&"watchdog"));
    found.expect("the worker has a watchdog")[1].to_owned()
}

fn all_end(marks: &Marks) {
    until("the end of the commands", || !marks.lines().iter().any(|pid| lives(pid)));
}

#[test]
fn every_kind_of_command_dies_with_its_workers_group() {
    let ready = r#"send '{"ready":true,"concurrency":1}'; next"#;
    for (flags, setup) in [
        (&[][..], ":"),
        (&["--reuse"], "next"),
        (&["--reuse", "--handshake", "--processes=2"], ready),
        (&["--reuse", "--handshake", "--process-per-task"], ready),
    ] {
        let bench = Bench::new();
        let marks = Marks::new();
        bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(2));
        let flags = [flags, &["--concurrency=2"]].concat();
        let mut worker = start(&bench, &marks, &flags, &format!("{PRELUDE}{setup}\n{STUBBORN}"));
        until("two commands and their children", || marks.lines().len() == 4);
        kill(&format!("-{}", worker.id()));
        worker.wait().unwrap();
        all_end(&marks);
    }
}

/// `timeout` starts a process group of its own.
#[test]
#[ignore = "slow tier"]
fn a_program_in_its_own_group_ends_with_its_command() {
    let exec = format!("timeout 3600 sh -c '{}'; true", STUBBORN.replace('\'', "\""));
    for ending in ["deadline", "cancellation", "killed worker"] {
        let bench = Bench::new();
        let marks = Marks::new();
        let deadline_s = if ending == "deadline" { 3 } else { 3600 };
        bench.enqueue(&format!(r#"{{"kind":"k","max_attempts":1,"deadline_s":{deadline_s}}}"#));
        let mut worker = start(&bench, &marks, &[], &exec);
        until("the program and its child", || marks.lines().len() == 2);
        match ending {
            "cancellation" => _ = bench.run(&["cancel", "kind:k", "--grace-s=1"]).done(),
            "killed worker" => signal(&worker, "KILL"),
            _ => {}
        }
        all_end(&marks);
        worker.kill().unwrap();
        worker.wait().unwrap();
    }
}

#[test]
#[ignore = "slow tier"]
fn a_command_that_kills_its_worker_at_once_dies_too() {
    let bench = Bench::new();
    let marks = Marks::new();
    bench.enqueue(r#"{"kind":"k"}"#);
    let exec = format!(r#"echo $$ >> "$MARKS"; kill -KILL $PPID; {STUBBORN}"#);
    start(&bench, &marks, &[], &exec).wait().unwrap();
    assert!(!marks.lines().is_empty());
    all_end(&marks);
}

/// A service manager may send SIGTERM to every process, and then SIGKILL to the worker alone.
#[test]
#[ignore = "slow tier"]
fn the_watchdog_outlasts_a_shutdown_and_is_replaced_if_it_is_killed() {
    let bench = Bench::new();
    let marks = Marks::new();
    bench.enqueue(r#"{"kind":"k"}"#);
    let mut worker = start(&bench, &marks, &["--concurrency=2", "--grace-s=3600"], STUBBORN);
    until("the first command", || marks.lines().len() == 2);
    let first = watchdog(&worker);
    kill(&first);
    until("the end of the watchdog", || !lives(&first));
    bench.enqueue(r#"{"kind":"k"}"#);
    until("the second command", || marks.lines().len() == 4);
    assert!(marks.lines().iter().all(|pid| lives(pid)));

    let second = watchdog(&worker);
    assert!(Command::new("kill").args(["-TERM", &second]).status().unwrap().success());
    signal(&worker, "TERM");
    signal(&worker, "KILL");
    worker.wait().unwrap();
    all_end(&marks);
    until("the end of the watchdog", || !lives(&second));
}
