//! `awa work`: the results of jobs by how their command ends, and how a worker is stopped.

use std::io::{BufRead as _, BufReader, Read as _};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::common::commands::{Marks, ended, hears, lives};
use crate::common::{Bench, Ended, signal, until};

fn work(bench: &Bench, exec: &str) -> Value {
    bench.run(&["work", "q", "--drain", "--json", "--exec", exec]).done().json()
}

/// Each way in which an attempt can end is reported separately, to a program and to a person.
#[test]
fn ends_are_told_apart() {
    let bench = Bench::new();
    let args = ["0", "0", "198", "1", "75", "126", "127"];
    let lines: String = args.map(|n| format!("{{\"kind\":\"k\",\"args\":{n}}}\n")).concat();
    // Its last attempt: there is nothing to be retried.
    bench.enqueue(&format!("{lines}{{\"kind\":\"k\",\"args\":1,\"max_attempts\":1}}"));
    let done = work(&bench, "exit $(cat)");
    let number = |key: &str| done[key].as_i64().unwrap();
    // On a slow machine one that is retried may be due again before the worker has ended.
    assert!(number("retried") >= 4 && number("not_run") == 2, "{done}");
    assert_eq!(number("claimed"), 4 + number("retried"), "{done}");
    let ends = ["completed", "failed", "handed_back", "stale", "rejected"].map(number);
    assert_eq!(ends, [2, 2, 0, 0, 0], "{done}");
    let counts = ["completed", "failed", "cancelled", "total"].map(|state| bench.count(state));
    assert_eq!(counts, [2, 2, 0, 8]);

    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\"}");
    let said = bench.run(&["work", "q", "--drain", "--exec", "true"]).done();
    assert_eq!(
        (said.out.as_str(), said.err.as_str()),
        (
            "Claimed 1 job: 1 completed, 0 failed, 0 will be retried, 0 cancelled, 0 released.\n",
            "awa: serving queue q in schema tested_schema, with concurrency 4\n"
        )
    );
}

/// A command that can't be run fails no job for good: the jobs are tried again, and that is
/// reported once.
#[test]
#[ignore = "slow tier"]
fn a_command_that_cannot_be_run_is_said_and_fails_no_job() {
    let bench = Bench::new();
    let ids = bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(3));
    let ran = bench.run(&["work", "q", "--drain", "--exec", "/no/such/handler"]).done();
    assert_eq!(ran.err.matches("could not be run (exit status: 127)").count(), 1, "{ran:?}");
    assert!(ran.err.contains("/no/such/handler"), "{ran:?}");
    assert!(ran.out.contains("0 completed, 0 failed, "), "{ran:?}");
    assert!(ran.out.contains("The command could not be run in "), "{ran:?}");
    assert_eq!((bench.count("failed"), bench.count("completed"), bench.count("total")), (0, 0, 3));
    let shown = bench.run(&["show", &ids[0].to_string(), "--json"]).done().json();
    assert!(shown["payload"].to_string().contains("could not be run"), "{shown}");
}

/// A shortage on the worker's host costs the jobs no attempt: they wait. The commands that run go
/// on until the shortage was reported.
#[test]
#[ignore = "slow tier"]
fn a_host_that_can_start_no_more_commands_costs_no_attempt() {
    let bench = Bench::new();
    bench.enqueue(&"{\"kind\":\"k\",\"max_attempts\":1}\n".repeat(40));
    let file = Marks::new();
    std::fs::write(&file.path, "").unwrap();
    let exec = format!("while test -e {}; do sleep 0.05; done", file.quoted());
    let args = ["work", "q", "--drain", "--json", "--concurrency", "40", "--exec", &exec];
    let whole = bench.command(&args);
    // Its connections to the server, and half a dozen commands.
    let mut limited = Command::new("sh")
        .args(["-c", "ulimit -n 48; exec \"$@\"", "sh"])
        .arg(whole.get_program())
        .args(whole.get_args())
        .envs(whole.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stderr = BufReader::new(limited.stderr.take().unwrap());
    let mut said = String::new();
    stderr.read_line(&mut said).unwrap();
    assert!(said.contains("this host cannot start"), "{said}");
    drop(file);
    stderr.read_to_string(&mut said).unwrap();
    let done = Ended::from(limited.wait_with_output().unwrap()).done();
    assert_eq!(said.matches("this host cannot start").count(), 1, "{said}");
    let json = done.json();
    let ends =
        ["claimed", "completed", "retried", "failed", "not_run"].map(|key| json[key].as_i64());
    assert_eq!(ends, [40, 40, 0, 0, 0].map(Some), "{json}");
}

/// A second signal kills the commands and hands their jobs back: they are in their lane at once, no
/// attempt the poorer, and the worker ends well.
#[test]
#[ignore = "slow tier"]
fn a_second_signal_hands_jobs_back_at_once() {
    let bench = Bench::new();
    bench.enqueue(&"{\"kind\":\"k\",\"max_attempts\":2}\n".repeat(2));
    let marks = Marks::new();
    let exec = format!("echo $$ >> {}; exec sleep 600", marks.quoted());
    let mut worker =
        bench.start(&["work", "q", "--grace-s", "3600", "--concurrency", "2", "--exec", &exec]);
    until("two commands at work", || marks.lines().len() == 2);
    signal(&worker, "INT");
    // Two signals that come together are one.
    hears(&mut worker);
    signal(&worker, "INT");
    let done = ended(worker).done();
    assert_eq!(
        done.out,
        "Claimed 2 jobs: 0 completed, 0 failed, 0 will be retried, 0 cancelled, 2 released.\n"
    );
    // Nothing went wrong, so there are no warnings.
    assert_eq!(
        done.err,
        "awa: stopping now: killing running commands and releasing their jobs; \
         a third signal exits immediately\n"
    );
    assert_eq!((bench.count("available"), bench.count("total")), (2, 2));
    for pid in marks.lines() {
        until("the end of a command that was killed", || !lives(&pid));
    }
}

#[test]
#[ignore = "slow tier"]
fn no_shutdown_releases_a_started_job_with_one_attempt() {
    for (grace, is_hurried) in [("0", false), ("3600", true)] {
        let bench = Bench::new();
        let marks = Marks::new();
        bench.enqueue(r#"{"kind":"k","max_attempts":1}"#);
        let exec = format!("echo $$ >> {}; exec sleep 600", marks.quoted());
        let mut worker = bench.start(&["work", "q", "--grace-s", grace, "--exec", &exec]);
        until("a command at work", || marks.lines().len() == 1);
        signal(&worker, "INT");
        if is_hurried {
            hears(&mut worker);
            signal(&worker, "INT");
        }
        ended(worker).done();
        assert_eq!((bench.count("failed"), bench.count("total")), (1, 1));
    }
}

/// One signal lets commands that run finish, and claims nothing more.
#[test]
#[ignore = "slow tier"]
fn one_signal_lets_commands_finish() {
    let bench = Bench::new();
    bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(3));
    let marks = Marks::new();
    let file = marks.quoted();
    let exec = format!("echo $$ >> {file}; while test -e {file}; do sleep 0.05; done");
    let mut worker =
        bench.start(&["work", "q", "--grace-s", "3600", "--concurrency", "1", "--exec", &exec]);
    until("a command at work", || marks.lines().len() == 1);
    signal(&worker, "TERM");
    hears(&mut worker);
    drop(marks);
    let done = ended(worker).done();
    assert_eq!(
        done.out,
        "Claimed 1 job: 1 completed, 0 failed, 0 will be retried, 0 cancelled, 0 released.\n"
    );
    assert_eq!((bench.count("completed"), bench.count("available")), (1, 2));
}

/// `awa cancel` has the worker end a command that runs, and says so for each job.
#[test]
#[ignore = "slow tier"]
fn a_running_command_is_cancelled() {
    let bench = Bench::new();
    let job = bench.enqueue("{\"kind\":\"k\"}")[0];
    let marks = Marks::new();
    // It goes on after the SIGTERM.
    let exec = format!("trap '' TERM; echo $$ >> {}; exec sleep 600", marks.quoted());
    let worker = bench.start(&["work", "q", "--exec", &exec]);
    until("a command at work", || marks.lines().len() == 1);
    let done = bench.run(&["cancel", &job.to_string(), "999", "--grace-s", "0"]);
    let said = format!(
        "Cancelled job {job}: its worker stopped it.\n\
         Job 999 was not found: it never existed, or was pruned or discarded.\n"
    );
    assert_eq!((done.code, done.out), (Some(4), said));
    until("the end of the command", || !lives(&marks.lines()[0]));
    let again = bench.run(&["cancel", &job.to_string(), "--json"]);
    assert_eq!((again.code, again.json()["cancelled"].as_bool()), (Some(3), Some(false)));
    signal(&worker, "TERM");
    let told = ended(worker).done().out;
    assert!(told.ends_with(" 0 will be retried, 1 cancelled, 0 released.\n"), "{told}");
    assert_eq!((bench.count("cancelled"), bench.count("total")), (1, 1));
}

/// A command whose job is cancelled gets SIGTERM at once, and decides how the job ends. One that the signal ends has not failed.
#[test]
#[ignore = "slow tier"]
fn a_cancelled_command_gets_a_signal_and_time_to_end() {
    let bench = Bench::new();
    let marks = Marks::new();
    let jobs: Vec<_> = (0..3)
        .map(|args| bench.enqueue(&format!("{{\"kind\":\"k\",\"args\":{args}}}"))[0].to_string())
        .collect();
    let exec = format!(
        "case $(cat) in
             1) trap 'echo tidied up >&2; exit 3' TERM;;
             2) trap 'exit 0' TERM;;
         esac
         echo $$ >> {}
         while :; do sleep 0.05; done",
        marks.quoted()
    );
    let worker = bench.start(&["work", "q", "--json", "--exec", &exec]);
    until("three commands at work", || marks.lines().len() == 3);
    let [first, second, third] = &jobs[..] else { panic!("{jobs:?}") };
    bench.run(&["cancel", first, second, third, "--grace-s", "3600"]).done();
    signal(&worker, "TERM");
    let told = ended(worker).done().json();
    let ends = ["completed", "cancelled", "failed", "retried", "handed_back"];
    assert_eq!(ends.map(|key| told[key].as_i64()), [1, 2, 0, 0, 0].map(Some), "{told}");
    for (job, why) in [(first, "signal: 15"), (second, "tidied up")] {
        let shown = bench.run(&["show", job, "--json"]).done().json();
        assert!(shown["payload"].to_string().contains(why), "{why}: {shown}");
    }
}

/// The shell that starts a program must not cut its grace period short, or hide that it has finished its job.
#[test]
#[ignore = "large"]
fn a_cancelled_program_gets_its_grace_period_under_any_shell() {
    let program = Marks::new();
    let script = r#"trap 'sleep 0.3; echo tidied >> "$MARKS"; echo {\"exit\":0}; exit 0' TERM
        read -r line; echo started >> "$MARKS"; while :; do sleep 0.05; done"#;
    std::fs::write(&program.path, script).unwrap();
    let alone = format!("sh {}", program.quoted());
    let first = format!("{alone}; echo continued >> \"$MARKS\"");
    for (exec, flags, state) in [
        (&alone, &[][..], "completed"),
        (&alone, &["--reuse"], "completed"),
        (&first, &[], "cancelled"),
    ] {
        let bench = Bench::new();
        let marks = Marks::new();
        let job = bench.enqueue(r#"{"kind":"k"}"#)[0].to_string();
        let mut command = bench.command(&[&["work", "q", "--exec", exec], flags].concat());
        let worker = command.env("MARKS", &marks.path).spawn().unwrap();
        until("a program at work", || marks.lines().len() == 1);
        bench.run(&["cancel", &job, "--grace-s", "3600"]);
        signal(&worker, "TERM");
        ended(worker).done();
        assert_eq!(marks.lines(), ["started", "tidied"], "{exec} {flags:?}");
        assert_eq!(bench.count(state), 1, "{exec} {flags:?}");
    }
}
