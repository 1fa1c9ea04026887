//! `awa work` under supervisors: Docker, Kubernetes, systemd and a shell stop it, freeze it or make
//! it the first process.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::common::commands::{Marks, ended, lives, state};
use crate::common::{Bench, Ended, awa, signal, until};

/// A worker whose command finds the file of `marks` in $MARKS.
fn command(bench: &Bench, marks: &Marks, options: &[&str], exec: &str) -> Command {
    let args = [&["work", "q", "--quiet", "--exec", exec], options].concat();
    let mut command = bench.command(&args);
    command.env("MARKS", &marks.path);
    command
}

fn start(bench: &Bench, marks: &Marks, options: &[&str], exec: &str) -> Child {
    command(bench, marks, options, exec).spawn().unwrap()
}

fn send(name: &str, pid: &str) {
    assert!(Command::new("kill").args([&format!("-{name}"), pid]).status().unwrap().success());
}

/// Waits until the process has stopped for SIGSTOP: the signal takes its way.
fn frozen(worker: &Child) {
    signal(worker, "STOP");
    let pid = worker.id().to_string();
    until("the worker to be frozen", || state(&pid).starts_with('T'));
}

/// H70: systemd and Heroku signal all processes of a service, and the commands get theirs first.
/// The jobs are back in their lane, their attempt uncounted, also where a shell waited for the
/// command and says 143. A job with one attempt fails instead.
#[test]
#[ignore = "slow tier"]
fn a_signal_to_all_processes_costs_no_attempt() {
    let bench = Bench::new();
    for (kind, attempts) in [("direct", 2), ("waits", 2), ("direct", 1)] {
        bench.enqueue(&format!(r#"{{"kind":"{kind}","max_attempts":{attempts}}}"#));
    }
    let marks = Marks::new();
    let sleeps = "echo $$ >> \"$MARKS\"; exec sleep 600";
    let exec = format!("test $AWA_KIND = direct && {{ {sleeps}; }}; sh -c '{sleeps}'; exit $?");
    let worker = start(&bench, &marks, &["--grace-s", "3600"], &exec);
    until("three commands at work", || marks.lines().len() == 3);
    for pid in marks.lines() {
        send("TERM", &pid);
    }
    // The worker has seen the end of its commands before it hears of its own.
    until("the end of the commands", || marks.lines().iter().all(|pid| state(pid).is_empty()));
    signal(&worker, "TERM");
    let done = ended(worker).done();
    assert!(
        done.out.ends_with("1 failed, 0 will be retried, 0 cancelled, 2 released.\n"),
        "{done:?}"
    );
    assert_eq!((bench.count("available"), bench.count("total")), (2, 3));

    // A command that somebody ends while the worker goes on has failed.
    let done = bench.run(&["work", "q", "--drain", "--json", "--exec", "kill -TERM $$"]).done();
    assert_eq!(done.json()["retried"], 2, "{done:?}");
}

/// H70: a command that ignores its end is killed before the grace is over, and its job is back in its lane, uncounted.
#[test]
#[ignore = "slow tier"]
fn a_command_that_ignores_its_end_is_killed_and_its_job_handed_back() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\",\"max_attempts\":2}");
    let marks = Marks::new();
    let exec = "trap '' TERM INT HUP; echo $$ >> \"$MARKS\"; while :; do sleep 1; done";
    let worker = start(&bench, &marks, &["--grace-s", "1"], exec);
    until("a command at work", || marks.lines().len() == 1);
    send("TERM", &marks.lines()[0]);
    signal(&worker, "TERM");
    let done = ended(worker).done();
    assert!(done.out.ends_with(" 1 released.\n"), "{done:?}");
    assert_eq!((bench.count("available"), bench.count("total")), (1, 1));
    assert!(!lives(&marks.lines()[0]));
}

/// The status of the answer to a probe; `None`: nobody listens.
fn probe(address: SocketAddr, path: &str) -> Option<u16> {
    let mut stream = TcpStream::connect(address).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: worker\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    Some(answer.split(' ').nth(1).unwrap().parse().unwrap())
}

/// A worker that shuts down is alive until it has ended, and takes no jobs.
#[test]
fn kubernetes_learns_the_health_of_a_worker() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\"}");
    let marks = Marks::new();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let exec = "trap '' TERM; echo $$ >> \"$MARKS\"; while test -e \"$MARKS\"; do sleep 0.05; done";
    let options = ["--grace-s", "3600", "--health", &address.to_string()];
    let worker = start(&bench, &marks, &options, exec);
    until("a command at work", || marks.lines().len() == 1);
    assert_eq!(
        ["/livez", "/readyz", "/"].map(|path| probe(address, path)),
        [200, 200, 404].map(Some)
    );
    signal(&worker, "TERM");
    until("it is not ready", || probe(address, "/readyz") == Some(503));
    assert_eq!(probe(address, "/livez"), Some(200));
    drop(marks);
    ended(worker).done();
    assert_eq!(probe(address, "/livez"), None);
}

/// A worker that is still connecting ends when it is told to, and not when the server has not answered for long enough.
#[test]
fn a_worker_that_has_not_begun_ends_at_once() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("postgresql://nobody@{}/none", silent.local_addr().unwrap());
    let args = ["--database-url", &url, "work", "q", "--exec", "true"];
    let worker =
        awa(&args).env("PGSSLMODE", "disable").env("PGCONNECT_TIMEOUT", "0").spawn().unwrap();
    let _connection = silent.accept().unwrap();
    signal(&worker, "TERM");
    assert!(ended(worker).done().out.starts_with("Claimed 0 jobs: "));
}

/// A worker is frozen while its command ends in time, and thawed when the deadline has passed: the
/// job is completed, and neither the attempt's own limit nor the rescue of overdue attempts fails
/// it.
#[test]
#[ignore = "slow tier"]
fn a_command_that_ended_in_time_has_not_failed_for_its_deadline() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\",\"max_attempts\":1}");
    let marks = Marks::new();
    let deadline = Duration::from_secs(6);
    let exec = "echo $$ >> \"$MARKS\"; while test -e \"$MARKS\"; do sleep 0.05; done";
    let seconds = deadline.as_secs().to_string();
    let mut command = command(&bench, &marks, &["--drain", "--deadline-s", &seconds], exec);
    // The end is stored so much later than a rescue would be there.
    let worker = command.env("AWA_COMPLETION_FLUSH_MS", "1500").spawn().unwrap();
    until("a command at work", || marks.lines().len() == 1);
    let begun = Instant::now();
    frozen(&worker);
    let pid = marks.lines().remove(0);
    drop(marks);
    until("the end of the command", || !lives(&pid));
    until("the deadline", || begun.elapsed() > deadline);
    signal(&worker, "CONT");
    let done = ended(worker).done();
    assert!(done.out.starts_with("Claimed 1 job: 1 completed, 0 failed,"), "{done:?}");
    assert_eq!((bench.count("completed"), bench.count("total")), (1, 1));
}

/// `--pass-output` passes on what commands write, and no line is cut by another's.
#[test]
#[ignore = "slow tier"]
fn output_is_passed_on_by_lines() {
    let bench = Bench::new();
    bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(8));
    let says =
        "for n in 1 2 3; do printf 'job %s ' $AWA_JOB_ID; echo says $n; done; printf end >&2";
    let args = ["work", "q", "--drain", "--concurrency", "8", "--exec", says];
    assert_eq!(bench.run(&[&args[..], &["--json"]].concat()).done().err, "");
    bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(8));
    let done = bench.run(&[&args[..], &["--pass-output", "--quiet"]].concat()).done();
    let whole = |line: &&str| {
        let words: Vec<_> = line.split(' ').collect();
        *line == "end" || matches!(words[..], ["job", _, "says", "1" | "2" | "3"])
    };
    assert_eq!(done.err.lines().filter(whole).count(), 8 * 4, "{}", done.err);
    assert_eq!(done.err.lines().count(), 8 * 4, "{}", done.err);
    assert_eq!(done.out.lines().count(), 1);
}

/// A drain goes on when one look at the counts takes too long, and says why it does not end.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_drain_looks_again_when_the_counts_take_too_long() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"k\"}");
    let mut sql = awa::connect(bench.url.as_str()).await.unwrap();
    let lock = format!("lock table \"{}\".queue_terminal_rollups", bench.schema);
    let holding = sql.transaction().await.unwrap();
    holding.batch_execute(&lock).await.unwrap();
    let mut command = bench.command(&["work", "q", "--drain", "--exec", "true"]);
    let mut worker = command.env("PGOPTIONS", "-c statement_timeout=500").spawn().unwrap();
    let mut said = String::new();
    let mut stderr = BufReader::new(worker.stderr.take().unwrap());
    while !said.contains("awa: could not count the remaining jobs, retrying: ") {
        assert!(stderr.read_line(&mut said).unwrap() > 0, "it ended: {said}");
    }
    holding.rollback().await.unwrap();
    stderr.read_to_string(&mut said).unwrap();
    let done = Ended::from(worker.wait_with_output().unwrap()).done();
    assert!(done.out.starts_with("Claimed 1 job: 1 completed"), "{done:?} {said}");
}

/// As the first process of a container, or another that inherits those left behind, a worker reaps
/// them, and still learns how its own commands ended.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow tier"]
fn what_commands_leave_behind_is_reaped() {
    let bench = Bench::new();
    bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(20));
    let marks = Marks::new();
    let exec = "sleep 600 & echo $! >> \"$MARKS\"; exit 0";
    let awa = bench.command(&["work", "q", "--quiet", "--exec", exec]);
    let args: Vec<_> = awa.get_args().map(|arg| arg.to_str().unwrap()).collect();
    let worker = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "stops::becomes_a_worker_that_inherits", "--ignored", "--nocapture"])
        .env("AWA_TEST_ARGS", args.join("\u{1f}"))
        .envs(awa.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .env("MARKS", &marks.path)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    until("all commands to end", || bench.count("completed") == 20);
    assert_eq!(marks.lines().len(), 20);
    for pid in marks.lines() {
        until("what was left behind to be reaped", || state(&pid).is_empty());
    }
    signal(&worker, "TERM");
    let done = ended(worker).done();
    assert!(done.out.contains("Claimed 20 jobs: 20 completed"), "{done:?}");
}

/// The worker of the test above: this process inherits what its descendants leave behind, as the
/// first one of a container does, and becomes the command.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "other tests run it"]
fn becomes_a_worker_that_inherits() {
    let Ok(args) = std::env::var("AWA_TEST_ARGS") else { return };
    rustix::process::set_child_subreaper(Some(rustix::process::getpid())).unwrap();
    let error = Command::new(env!("CARGO_BIN_EXE_awa")).args(args.split('\u{1f}')).exec();
    panic!("{error}");
}
