//! `awa work --reuse`: the response descriptor, error texts, and how processes exit.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::common::commands::{Marks, ended, hears, lives};
use crate::common::{Bench, Ended, signal, until};

/// Shell functions. `next` reads a job into `$job` and `$args`, which must be a number.
const PRELUDE: &str = r#"
    next() { read -r line || return; job=${line#*:}; job=${job%%,*}; args=${line##*:}; args=${args%?}; }
    respond() { printf '%s\n' "$1" > /dev/fd/$AWA_RESPONSE_FD; }
"#;

fn enqueue(bench: &Bench, args: impl IntoIterator<Item = usize>) -> Vec<i64> {
    let line = |args| format!("{{\"kind\":\"k\",\"args\":{args},\"max_attempts\":1}}\n");
    bench.enqueue(&args.into_iter().map(line).collect::<String>())
}

fn drain(bench: &Bench, script: &str, flags: &[&str]) -> Ended {
    let exec = format!("{PRELUDE}{script}");
    let work = ["work", "q", "--drain", "--json", "--reuse", "--concurrency", "1", "--exec", &exec];
    bench.run(&[&work[..], flags].concat()).done()
}

fn completed_and_failed(worked: &Ended) -> [i64; 2] {
    ["completed", "failed"].map(|name| worked.json()[name].as_i64().unwrap())
}

fn error_of(bench: &Bench, job: i64) -> String {
    let shown: Value = bench.run(&["show", &job.to_string(), "--json"]).done().json();
    shown["payload"]["errors"][0]["error"].as_str().unwrap_or_else(|| panic!("{shown}")).to_owned()
}

#[test]
#[ignore = "slow tier"]
fn output_is_never_a_response_once_the_descriptor_is_selected() {
    let bench = Bench::new();
    let jobs = enqueue(&bench, [198, 0, 198, 0]);
    let script = r#"
        echo '{"exit":0}'; head -c 200000 /dev/zero | tr '\0' x; echo; echo starting
        respond ''
        while next; do
            echo "{\"job\":$job,\"exit\":$((198 - args))}"
            echo "ran $job"
            respond "{\"job\":$job,\"exit\":$args,\"error\":\"as asked\"}"
        done"#;
    // Every second job is the first of its process.
    let flags = ["--pass-output", "--max-jobs-per-process", "2", "--grace-s", "600"];
    let worked = drain(&bench, script, &flags);
    assert_eq!(completed_and_failed(&worked), [2, 2]);
    assert_eq!([jobs[0], jobs[2]].map(|job| error_of(&bench, job)), ["as asked"; 2]);
    assert_eq!(worked.err.matches("starting\n").count(), 2);
    assert!(jobs.iter().all(|job| worked.err.contains(&format!("ran {job}\n"))));
}

#[test]
#[ignore = "slow tier"]
fn a_response_on_the_descriptor_must_name_its_job() {
    let bench = Bench::new();
    let jobs = enqueue(&bench, [0, 1, 2]);
    let script = r#"exec > /dev/null
        while next; do case $args in
            0) respond '{"exit":0}';;
            1) respond '{"job":-1,"exit":0}';;
            2) respond "{\"job\":$job,\"exit\":0}";;
        esac; done"#;
    assert_eq!(completed_and_failed(&drain(&bench, script, &[])), [1, 2]);
    assert!(error_of(&bench, jobs[0]).contains(&format!("\"job\" is null instead of {}", jobs[0])));
    assert!(error_of(&bench, jobs[1]).contains(&format!("\"job\" is -1 instead of {}", jobs[1])));
}

#[test]
#[ignore = "slow tier"]
fn both_modes_accept_the_same_error_texts() {
    let bench = Bench::new();
    let text = r"printf 'a\377b\tc\000d'";
    let stored = "a\u{fffd}b\tc\u{2400}d";
    let job = enqueue(&bench, [0])[0];
    bench.run(&["work", "q", "--drain", "--exec", &format!("{text} >&2; exit 198")]).done();
    assert!(error_of(&bench, job).ends_with(stored));

    let jobs = enqueue(&bench, 0..6);
    let script = r#"while next; do case $args in
            0) printf '{"exit":198,"error":"'; TEXT; echo '"}';;
            1) TEXT >&2; echo '{"exit":198}';;
            2) TEXT >&2; echo '{"exit":198,"error":null}';;
            3) printf '%s\n' '{"exit":198,"error":"a\udc80"}';;
            4) printf '{"exit":198,"error":"'; head -c 1000000 /dev/zero | tr '\0' x; echo '"}';;
            5) printf '{"exit":0,"error":"\377"}\n';;
        esac; done"#;
    assert_eq!(completed_and_failed(&drain(&bench, &script.replace("TEXT", text), &[])), [1, 5]);
    let errors: Vec<_> = jobs[..5].iter().map(|job| error_of(&bench, *job)).collect();
    assert_eq!(errors[..3], [stored; 3]);
    assert!(errors[3].starts_with("a\u{fffd}"), "{}", errors[3]);
    assert!(errors[4].starts_with("xxx") && errors[4].ends_with("bytes cut]"));
}

#[test]
#[ignore = "slow tier"]
fn a_process_is_replaced_after_its_limit_and_gets_to_exit() {
    let bench = Bench::new();
    enqueue(&bench, [0; 7]);
    let script = r#"n=0
        while next; do n=$((n + 1)); echo '{"exit":0}'; done
        sleep 0.3; echo "exits after $n" >&2"#;
    let flags = ["--max-jobs-per-process", "3", "--pass-output", "--grace-s", "600"];
    let worked = drain(&bench, script, &flags);
    assert_eq!(completed_and_failed(&worked), [7, 0]);
    let exits = |jobs| worked.err.matches(&format!("exits after {jobs}\n")).count();
    assert_eq!([exits(3), exits(1)], [2, 1], "{worked:?}");
    let alone = ["work", "q", "--exec", "true", "--max-jobs-per-process", "3"];
    bench.run(&alone).fails(2, &["--reuse"]);
}

#[test]
#[ignore = "slow tier"]
fn a_process_that_exits_between_jobs_fails_no_job() {
    let bench = Bench::new();
    enqueue(&bench, [0; 3]);
    let worked = drain(&bench, r#"next; echo '{"exit":0}'; sleep 0.1"#, &[]);
    assert_eq!(completed_and_failed(&worked), [3, 0]);
}

#[test]
#[ignore = "slow tier"]
fn a_job_larger_than_a_pipe_reaches_a_process_that_prints_first() {
    let bench = Bench::new();
    bench.enqueue(&format!("{{\"kind\":\"k\",\"args\":\"{}\"}}\n", "x".repeat(300_000)));
    let script = r#"head -c 200000 /dev/zero; respond ''
        line=$(head -n 1); job=${line#*:}
        [ ${#line} -gt 300000 ] && respond "{\"job\":${job%%,*},\"exit\":0}""#;
    assert_eq!(completed_and_failed(&drain(&bench, script, &[])), [1, 0]);
}

#[test]
#[ignore = "slow tier"]
fn an_idle_process_that_does_not_exit_is_killed() {
    let bench = Bench::new();
    let marks = Marks::new();
    let script = r#"while next; do echo '{"exit":0}'; echo $$ >> MARKS; done
        echo $$ >> MARKS; sleep 1000"#;
    let script = script.replace("MARKS", &marks.quoted());

    // By a second signal.
    enqueue(&bench, [0]);
    let exec = format!("{PRELUDE}{script}");
    let mut worker = bench.start(&["work", "q", "--reuse", "--grace-s", "3600", "--exec", &exec]);
    until("the job has run", || marks.lines().len() == 1);
    signal(&worker, "TERM");
    hears(&mut worker);
    until("its input is closed", || marks.lines().len() == 2);
    signal(&worker, "TERM");
    ended(worker).done();

    // At the end of the grace period.
    enqueue(&bench, [0]);
    assert_eq!(completed_and_failed(&drain(&bench, &script, &["--grace-s", "1"])), [1, 0]);
    let processes: BTreeSet<_> = marks.lines().into_iter().collect();
    until("both are killed", || !processes.iter().any(|pid| lives(pid)));
}
