//! `awa work --reuse`: commands that take many jobs, one after another.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::common::commands::{Marks, ended, lives};
use crate::common::{Bench, signal, until};

/// A command that answers each job as its args say, and writes its process id to MARKS before.
const COMMAND: &str = r#"while read -r job; do
    echo $$ >> MARKS
    args=${job##*:}
    case ${args%?} in
        0) echo '{"exit":0}';;
        1) echo '{"exit":198,"error":"no address"}';;
        2) echo '{"exit":75,"error":"busy"}';;
        3) echo 'out of paper' >&2; exit 3;;
        4) exit 0;;
        5) echo nonsense;;
        6) sleep 1000;;
    esac
done"#;

fn work(bench: &Bench, marks: &Marks, more: &[&str]) -> Value {
    let exec = COMMAND.replace("MARKS", &marks.quoted());
    let work = ["work", "q", "--drain", "--json", "--reuse", "--exec", &exec];
    bench.run(&[&work[..], more].concat()).done().json()
}

/// The only attempt of a job with these args.
fn line(args: usize) -> String {
    format!("{{\"kind\":\"k\",\"args\":{args},\"max_attempts\":1}}\n")
}

#[test]
#[ignore = "slow tier"]
fn a_command_takes_many_jobs() {
    let bench = Bench::new();
    let marks = Marks::new();
    bench.enqueue(&line(0).repeat(50));
    let done = work(&bench, &marks, &["--concurrency", "2"]);
    assert_eq!((&done["claimed"], &done["completed"]), (&50.into(), &50.into()));
    let ran = marks.lines();
    assert_eq!(ran.len(), 50);
    assert!(ran.iter().collect::<BTreeSet<_>>().len() <= 2, "{ran:?}");
    until("they end with the worker", || !ran.iter().any(|pid| lives(pid)));
}

/// A command that dies or answers nonsense fails its own job, and no other.
#[test]
fn each_job_has_an_end_of_its_own() {
    let bench = Bench::new();
    let marks = Marks::new();
    let ids = bench.enqueue(&[0, 1, 2, 3, 4, 5, 0].map(line).concat());
    let done = work(&bench, &marks, &["--concurrency", "1"]);
    assert_eq!((&done["completed"], &done["failed"]), (&2.into(), &5.into()), "{done}");
    let whys =
        ["no address", "busy", "exit status: 3: out of paper", "no answer", "no answer that can"];
    for (id, why) in ids[1..6].iter().zip(whys) {
        let shown = bench.run(&["show", &id.to_string(), "--json"]).done().json();
        assert!(shown["payload"].to_string().contains(why), "{why}: {shown}");
    }
    // One for the first four jobs, and a new one after each that had ended or was killed.
    let ran = marks.lines();
    assert_eq!(ran.iter().collect::<BTreeSet<_>>().len(), 4, "{ran:?}");
}

/// At its deadline a job is stopped with its command and what that has started. The next job gets a new one.
#[test]
#[ignore = "slow tier"]
fn a_command_is_killed_at_the_deadline() {
    let bench = Bench::new();
    let marks = Marks::new();
    bench.enqueue(&[6, 0].map(line).concat());
    let done = work(&bench, &marks, &["--concurrency", "1", "--deadline-s", "2"]);
    assert_eq!((&done["completed"], &done["failed"]), (&1.into(), &1.into()), "{done}");
    let ran = marks.lines();
    assert_ne!(ran[0], ran[1]);
    until("it is killed", || !lives(&ran[0]));
}

/// A command whose job is cancelled gets SIGTERM. One that answers all the same gets no other job.
#[test]
#[ignore = "slow tier"]
fn a_cancelled_job_ends_its_command() {
    let bench = Bench::new();
    let marks = Marks::new();
    let exec = r#"answer() { echo '{"exit":0}'; }
        while read -r job; do
            echo $$ >> MARKS
            case $job in
                *:2}) answer; continue;;
                *:1}) trap answer TERM;;
            esac
            sleep 600
        done"#;
    let exec = exec.replace("MARKS", &marks.quoted());
    let jobs = [0, 1].map(|args| bench.enqueue(&line(args))[0].to_string());
    let work = ["work", "q", "--json", "--reuse", "--concurrency", "2", "--exec", &exec];
    let worker = bench.start(&work);
    until("two commands at work", || marks.lines().len() == 2);
    bench.run(&["cancel", &jobs[0], &jobs[1], "--grace-s", "3600"]).done();
    bench.enqueue(&line(2).repeat(2));
    until("the next jobs", || marks.lines().len() == 4);
    signal(&worker, "TERM");
    let told = ended(worker).done().json();
    assert_eq!((&told["completed"], &told["cancelled"]), (&3.into(), &1.into()), "{told}");
    let ran = marks.lines();
    assert!(ran[2..].iter().all(|pid| !ran[..2].contains(pid)), "{ran:?}");
}
