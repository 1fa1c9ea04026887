//! A worker whose standard error is read slowly, or not at all.

use std::io::{BufRead as _, BufReader, PipeReader, Read as _};
use std::process::Child;
use std::time::Duration;

use crate::common::commands::ended;
use crate::common::{Bench, signal, until};
use crate::handshake::PRELUDE;

/// Starts a worker whose standard output and standard error are one pipe, as under a log collector.
fn start(bench: &Bench, flags: &[&str]) -> (Child, PipeReader) {
    let (reader, writer) = std::io::pipe().unwrap();
    let mut command = bench.command(&[&["work", "q", "--pass-output"], flags].concat());
    command.env("TOKIO_WORKER_THREADS", "1").stdout(writer.try_clone().unwrap()).stderr(writer);
    (command.spawn().unwrap(), reader)
}

fn enqueue(bench: &Bench, jobs: usize) {
    bench.enqueue(&"{\"kind\":\"k\",\"max_attempts\":1}\n".repeat(jobs));
}

#[test]
#[ignore = "large"]
fn deadlines_and_sigterm_work_in_every_mode() {
    let noisy = "seq 100000 >&2; sleep 600";
    let reused = format!("read -r line; {noisy}");
    let shared = format!(r#"{PRELUDE} send '{{"ready":true}}'; {reused}"#);
    let bench = Bench::new();
    for (round, mode) in (1..).zip([
        &["--exec", noisy][..],
        &["--reuse", "--exec", &reused],
        &["--reuse", "--handshake", "--exec", &shared],
    ]) {
        enqueue(&bench, 4);
        let (mut worker, _unread) =
            start(&bench, &[mode, &["--deadline-s=1", "--grace-s=2"]].concat());
        until("the deadlines end the jobs", || bench.count("failed") == 4 * round);
        signal(&worker, "TERM");
        until("the worker exits", || worker.try_wait().unwrap().is_some());
    }
}

#[test]
#[ignore = "large"]
fn dropped_lines_are_counted() {
    let bench = Bench::new();
    let lines = 50_000;
    enqueue(&bench, 1);
    let print = format!("yes {} | head -n {lines}", "x".repeat(999));
    let (worker, log) = start(&bench, &["--quiet", "--exec", &print]);
    until("the job completes", || bench.count("completed") == 1);
    let mut log = BufReader::new(log).lines().map(Result::unwrap);
    let mut written = 0;
    let report = log.find(|line| {
        written += usize::from(line.len() == 999);
        line.starts_with("awa: ")
    });
    let dropped: usize =
        report.unwrap().split(' ').nth(2).unwrap().replace(',', "").parse().unwrap();
    assert!(dropped > 0);
    assert_eq!(written + dropped, lines);
    signal(&worker, "TERM");
    assert!(log.last().unwrap().starts_with("Claimed 1 job"));
    ended(worker).done();
}

/// The output is larger than the queue, and comes faster than it is read.
#[test]
#[ignore = "large"]
fn a_slow_reader_gets_every_line_before_the_exit() {
    let lines = 50_000;
    let print = format!("yes {} | head -n {lines} >&2", "x".repeat(999));
    let reused = format!(r#"while read -r line; do {print}; echo '{{"exit":0}}'; done"#);
    let bench = Bench::new();
    for mode in [&["--exec", &print][..], &["--reuse", "--exec", &reused]] {
        enqueue(&bench, 1);
        let (worker, mut log) = start(&bench, &[mode, &["--quiet", "--drain"]].concat());
        let mut text = String::new();
        while log.by_ref().take(256 << 10).read_to_string(&mut text).unwrap() > 0 {
            std::thread::sleep(Duration::from_millis(20));
        }
        ended(worker).done();
        assert_eq!(text.lines().filter(|line| line.len() == 999).count(), lines);
        assert!(text.lines().last().unwrap().starts_with("Claimed 1 job: 1 completed"));
    }
}
