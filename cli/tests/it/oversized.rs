//! Streams of 100 times their limit, in 512 MiB of memory. Each is rejected without being read to its end.
#![cfg(target_os = "linux")]

use std::io::{ErrorKind, Read as _, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::common::commands::{Marks, ended};
use crate::common::dashboard::{Dashboard, SERVE};
use crate::common::{Bench, Ended, signal, until};
use crate::handshake::PRELUDE;
use crate::input_limits::limit_of;

const MIB: usize = 1 << 20;
const LINE_BYTES: usize = 8 * MIB;

fn longer_than(input: &str) -> String {
    format!("longer than {} bytes", limit_of(input))
}

/// The command, with a cap on its memory.
fn capped(bench: &Bench, args: &[&str]) -> Command {
    let awa = bench.command(args);
    let mut command = Command::new("prlimit");
    command.args(["--core=0", &format!("--data={}", 512 * MIB)]);
    command.arg(awa.get_program()).args(awa.get_args());
    for (name, value) in awa.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Writes `start` and then `unit` for 100 times `limit` bytes. The reader must close the stream before that.
fn flood(mut stream: impl Write, start: &str, unit: &str, limit: usize) {
    let block = unit.repeat((64_usize << 10).div_ceil(unit.len()));
    let blocks = std::iter::repeat_n(&*block, (100 * limit).div_ceil(block.len()));
    let written =
        [start].into_iter().chain(blocks).try_for_each(|it| stream.write_all(it.as_bytes()));
    let kind = written.expect_err("the whole input was read").kind();
    assert!(matches!(kind, ErrorKind::BrokenPipe | ErrorKind::ConnectionReset), "{kind}");
}

fn flooded(mut command: Command, start: &str, unit: &str, limit: usize) -> Ended {
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    flood(child.stdin.take().unwrap(), start, unit, limit);
    let ended = ended(child);
    assert!(ended.err.len() < 1_000, "{ended:?}");
    ended
}

#[test]
#[ignore = "large"]
fn a_job_or_a_row() {
    let bench = Bench::new();
    let job = limit_of("Job in a file");
    let row = limit_of("Row of CSV");
    for (flags, start, unit, limit) in [
        (&["enqueue"][..], r#"{"kind":"k","args":""#, "x", job),
        (&["enqueue", "--dry-run"], r#"{"kind":"k","args":"#, "[", job),
        (&["track", "--kind=k"], "a,b\n1,\"", "x\n", row),
        (&["batch", "create", "--kind=k"], "a,b\n1,2\n", ",", row),
    ] {
        flooded(capped(&bench, flags), start, unit, limit)
            .fails(65, &[&format!("longer than {limit} bytes")]);
    }
}

#[test]
#[ignore = "slow tier"]
fn the_jobs_that_a_command_holds() {
    let bench = Bench::new();
    let small = "{\"kind\":\"k\"}\n";
    for command in [&["track"][..], &["batch", "create"]] {
        flooded(capped(&bench, command), "", small, 100_000 * small.len())
            .fails(65, &["line 100001", "at most 100000 jobs"]);
    }
    let hook = format!(r#"--on-failure={{"kind":"k","args":"{}"}}"#, "x".repeat(100_000));
    flooded(capped(&bench, &["batch", "create", &hook]), "", small, 100_000 * small.len())
        .fails(65, &["at most 134217728 bytes"]);
    assert_eq!(bench.count("total"), 0);
}

#[test]
#[ignore = "large"]
fn the_bytes_that_a_command_holds() {
    let bench = Bench::new();
    let large = format!("\"{}\"\n", "x".repeat(MIB));
    flooded(capped(&bench, &["batch", "create", "--kind=k"]), "", &large, 128 * MIB).fails(
        65,
        &[
            "line 128",
            &format!("at most {} bytes", limit_of("Input of `awa track` or `awa batch create`")),
        ],
    );
}

#[test]
#[ignore = "slow tier"]
fn the_queues_of_a_dry_run() {
    let bench = Bench::new();
    let jobs = String::from_iter((0..1_000).map(|n| format!(r#"{{"kind":"k","queue":"q{n}"}}"#)));
    flooded(capped(&bench, &["enqueue", "--dry-run"]), "", &jobs, jobs.len()).fails(65, &["q0"]);
}

#[test]
#[ignore = "slow tier"]
fn a_signal_a_confirmation_and_a_list_of_installations() {
    let bench = Bench::new();
    flooded(capped(&bench, &["signal", "--address=a", "-"]), "\"", "x", MIB)
        .fails(65, &[&longer_than("File with a result or a signal")]);
    flooded(capped(&bench, &["queues", "--installations=/dev/stdin"]), "", "# a\n", MIB)
        .fails(1, &[&longer_than("List of installations")]);
    bench.enqueue(r#"{"kind":"k"}"#);
    let asked = flooded(capped(&bench, &["cancel", "queue:q", "--confirm"]), "y", " ", MIB);
    asked.fails(65, &[&longer_than("Answer to a confirmation")]);
    assert_eq!(bench.count("available"), 1);
}

/// Runs a job with the args 1 and then a job with the args 0, and returns the first job's error. The second must succeed.
fn error_of_first_job(bench: &Bench, attempts: u8, flags: &[&str], script: &str) -> String {
    let job = |args| format!(r#"{{"kind":"k","args":{args},"max_attempts":{attempts}}}"#);
    let jobs = bench.enqueue(&(job(1) + &job(0)));
    let script = format!("{PRELUDE} xs() {{ head -c $1 /dev/zero | tr '\\0' x; }}; {script}");
    let work = [&["work", "q", "--drain", "--concurrency=1", "--exec", &script], flags].concat();
    Ended::from(capped(bench, &work).output().unwrap()).done();
    let shown = |job: i64| bench.run(&["show", &job.to_string(), "--json"]).done().json();
    let (first, second): (Value, Value) = (shown(jobs[0]), shown(jobs[1]));
    assert_eq!([&first["state"], &second["state"]], ["failed", "completed"], "{first}");
    assert_eq!(first["attempt"], 1);
    first["last_error"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "slow tier"]
fn a_response() {
    let bench = Bench::new();
    let flood = format!("xs {}", 100 * LINE_BYTES);
    let descriptor = "/dev/fd/$AWA_RESPONSE_FD";
    let serve = |start: &str, first: &str, second: &str| {
        format!("{start}; while next; do case $args in 1) {first};; *) {second};; esac; done")
    };
    let handshake = serve(
        r#"send '{"ready":true}'"#,
        &format!("{flood} > {descriptor}"),
        r#"respond '"exit":0'"#,
    );
    let on_descriptor =
        serve("send ''", &format!("{flood} > {descriptor}"), r#"send "{\"job\":$id,\"exit\":0}""#);
    let on_stdout = serve("true", &flood, r#"echo '{"exit":0}'"#);
    for (flags, script) in [
        (&["--reuse", "--handshake"][..], handshake),
        (&["--reuse"], on_descriptor),
        (&["--reuse"], on_stdout),
    ] {
        let error = error_of_first_job(&bench, 25, flags, &script);
        assert!(error.contains("longer than 8388608 bytes") && error.len() < 300, "{error}");
    }
    let unready = format!("head -c {} /dev/zero > {descriptor}", 100 * LINE_BYTES);
    let work = ["work", "q", "--reuse", "--handshake", "--exec", &unready];
    Ended::from(capped(&bench, &work).output().unwrap())
        .fails(1, &[&longer_than("Response of a process")]);
}

#[test]
#[ignore = "large"]
fn a_result_file_and_standard_error() {
    let bench = Bench::new();
    let result = format!("[ $(cat) = 0 ] || truncate -s {} $AWA_RESULT_FILE", 1_000 * MIB);
    let error = error_of_first_job(&bench, 25, &[], &result);
    assert!(error.contains("longer than 1048576 bytes") && error.len() < 300, "{error}");
    let noisy = format!("[ $(cat) = 0 ] || {{ xs {} >&2; echo end >&2; exit 1; }}", 600 * MIB);
    let error = error_of_first_job(&bench, 1, &[], &noisy);
    assert!(error.ends_with("xend") && error.len() < 8 << 10, "{error}");
}

/// Returns the whole response.
fn ask(address: &str, request: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response).map(|_| response)
}

#[test]
#[ignore = "slow tier"]
fn a_probe() {
    let bench = Bench::new();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let worker =
        capped(&bench, &["work", "q", "--exec=true", "--health", &address]).spawn().unwrap();
    let is_live = || {
        let response = ask(&address, "GET /livez HTTP/1.1\r\n\r\n");
        response.is_ok_and(|response| response.starts_with("HTTP/1.1 200"))
    };
    until("the worker is live", is_live);
    flood(TcpStream::connect(&address).unwrap(), "GET /livez HTTP/1.1\r\nx: ", "x", MIB);
    // Clients that send nothing take every connection, until the worker closes theirs.
    let silent = [(); 16].map(|()| TcpStream::connect(&address).unwrap());
    assert!(is_live());
    for mut stream in silent {
        assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    }
    signal(&worker, "TERM");
    ended(worker).done();
}

#[test]
#[ignore = "slow tier"]
fn a_request_to_the_dashboard() {
    let bench = Bench::new();
    let dashboard = Dashboard::of(capped(&bench, &SERVE).env_remove("AWA_PAGE_TOKEN"));
    let connect = || TcpStream::connect(&dashboard.address).unwrap();
    flood(connect(), "GET /jobs?q=", "x", MIB);
    flood(connect(), "GET /jobs HTTP/1.1\r\nx: ", "x", MIB);
    let host = &dashboard.address;
    let length = 200 * MIB;
    let form = format!(
        "POST /sign-in HTTP/1.1\r\nhost: {host}\r\norigin: http://{host}\r\n\
         content-type: application/x-www-form-urlencoded\r\ncontent-length: {length}\r\n\r\ntoken="
    );
    flood(connect(), &form, "x", 2 * MIB);
    let response = dashboard.send("/jobs", &[&dashboard.authorization()]);
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[test]
#[ignore = "large"]
fn the_members_of_a_batch_are_streamed() {
    let bench = Bench::new();
    let output = Marks::new();
    let members = 10_000;
    let create = ["batch", "create", "--queue=q"];
    let batch = bench.feed(&create, &"{\"kind\":\"k\"}\n".repeat(members)).done().out;
    let respond = format!(
        r#"{PRELUDE} xs=$(head -c 60000 /dev/zero | tr '\0' x); send '{{"ready":true,"concurrency":50}}'
        while next; do respond "\"exit\":0,\"result\":\"$xs\""; done"#
    );
    let work =
        ["work", "q", "--drain", "--reuse", "--handshake", "--concurrency=50", "--exec", &respond];
    bench.run(&work).done();
    for format in ["--quiet", "--json"] {
        let mut show = capped(&bench, &["batch", "show", batch.trim(), "--members=10000", format]);
        Ended::from(show.stdout(std::fs::File::create(&output.path).unwrap()).output().unwrap())
            .done();
        assert!(std::fs::metadata(&output.path).unwrap().len() > 60_000 * members as u64);
    }
}
