//! What an operator needs during an incident: readable errors, running all retries, and a log of the dashboard's changes.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use awa::tokio_postgres::{self, NoTls};
use serde_json::{Value, json};

use crate::common::commands::ended;
use crate::common::{Bench, signal, until};

const TRACEBACK: &str = r#"printf 'Traceback (most recent call last):\n  File "h.py", line 8\n\t\033[1m\nKeyError: currency\n' >&2; exit 198"#;

pub fn execute(bench: &Bench, script: &str) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let (sql, connection) = tokio_postgres::connect(&bench.url, NoTls).await.unwrap();
        tokio::spawn(connection);
        sql.batch_execute(&script.replace("S.", &format!("{}.", bench.schema))).await.unwrap();
    });
}

/// Enqueues jobs that are `retryable` and due in the distant future.
fn retryable(bench: &Bench, jobs: usize) -> Vec<i64> {
    let ids = bench.enqueue(&"{\"kind\":\"k\",\"run_at\":\"2999-01-01T00:00:00Z\"}\n".repeat(jobs));
    execute(bench, "update S.deferred_jobs set state = 'retryable', attempt = 1, run_lease = 1");
    ids
}

#[test]
#[ignore = "slow tier"]
fn show_keeps_the_lines_of_an_error_and_names_key_and_worker() {
    let bench = Bench::new();
    let ids = bench.enqueue("{\"kind\":\"k\",\"key\":\"a\"}\n{\"kind\":\"k\"}");
    let show =
        |job: i64, flags: &[&str]| bench.run(&[&["show", &job.to_string()], flags].concat()).done();
    assert!(show(ids[0], &[]).out.contains("\nkey           yes"));
    let plain = show(ids[1], &["--json"]).json();
    assert_eq!((&plain["has_key"], &plain["worker"]), (&json!(false), &Value::Null));
    bench.run(&["work", "q", "--drain", "--exec", TRACEBACK]).done();
    let list = bench.run(&["list", "--state", "failed"]).done().out;
    assert_eq!(list.lines().nth(1).map(str::trim), Some("KeyError: currency"));
    let lines = format!("line 8\n{0:18}\\u{{1b}}[1m\n{0:14}KeyError: currency\n", "");
    assert!(show(ids[1], &[]).out.contains(&lines));

    bench.run(&["retry", &ids[1].to_string()]).done();
    let worker = bench.start(&["work", "q", "--exec", "exec sleep 600"]);
    until("the job runs", || bench.count("running") == 1);
    assert!(show(ids[1], &[]).out.contains(&format!(", process {}", worker.id())));
    bench.run(&["cancel", &ids[1].to_string()]).done();
    signal(&worker, "TERM");
    ended(worker);
}

#[test]
#[ignore = "slow tier"]
fn all_retryable_jobs_are_run_now() {
    let bench = Bench::new();
    retryable(&bench, 3);
    let retry = |flags: &[&str]| {
        bench.run(&[&["retry", "--state", "retryable", "--all"], flags].concat()).done()
    };
    assert!(retry(&["--dry-run"]).out.starts_with("Would run 3 retryable jobs."));
    assert_eq!(retry(&["--limit", "1"]).out, "Made 1 retryable job available.\n");
    assert_eq!(retry(&["--json"]).json(), json!({ "retried": 2, "matched": 2, "raced": 0 }));
    assert_eq!(bench.count("available"), 3);
}

const PROXY_TOKEN: &str = "a-token-of-the-proxy";

/// Sends a request as the proxy does for Zoë, and returns the response. HTTP/1.0 keeps that in one piece.
fn send(address: &str, method: &str, path: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    let head = format!(
        "host: {address}\r\norigin: http://{address}\r\nauthorization: Bearer {PROXY_TOKEN}\r\nx-user: Zoë\r\nconnection: close"
    );
    let form = format!(
        "content-type: application/x-www-form-urlencoded\r\ncontent-length: {}",
        body.len()
    );
    write!(stream, "{method} {path} HTTP/1.0\r\n{head}\r\n{form}\r\n\r\n{body}").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Plans a change of jobs, and confirms the plan.
fn change_jobs(address: &str, query: &str) {
    let plan = send(address, "GET", &format!("/jobs/change?{query}"), "");
    let fields = ["until", "plan", "digest"].map(|name| {
        let found = plan.split_once(&format!("name=\"{name}\" value=\""));
        let (_, rest) = found.unwrap_or_else(|| panic!("{plan}"));
        format!("{name}={}", rest.split('"').next().unwrap())
    });
    send(address, "POST", "/jobs/change", &format!("{query}&{}", fields.join("&")));
}

#[test]
#[ignore = "slow tier"]
fn each_change_on_the_dashboard_is_logged_once() {
    let bench = Bench::new();
    let ids = retryable(&bench, 250);
    let trigger = |body: &str| {
        format!(
            "create or replace function S.stop() returns trigger language plpgsql as $$ begin {body}; end $$"
        )
    };
    execute(&bench, &trigger("raise 'out of order'"));
    execute(
        &bench,
        &format!(
            "create trigger stop before delete on S.deferred_jobs for each row when (old.job_id = {}) execute function S.stop()",
            ids[150]
        ),
    );
    let mut serve = bench.command(&[
        "serve",
        "--listen",
        "127.0.0.1:0",
        "--json",
        "--write",
        "--user-header",
        "X-User",
    ]);
    let mut serving = serve.env("AWA_PAGE_TOKEN", PROXY_TOKEN).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(serving.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let url = serde_json::from_str::<Value>(&line).unwrap()["url"].take();
    let address = url.as_str().unwrap().trim_start_matches("http://").trim_end_matches('/');
    let post = |path, body| send(address, "POST", path, body);
    let mut log = BufReader::new(serving.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut logged = |parts: &[&str]| {
        let line = log.find(|line| line.contains("awa_page::audit")).unwrap();
        assert!(parts.iter().chain(&["user=\"Zoë\""]).all(|part| line.contains(part)), "{line}");
    };
    post("/queues/pause?queue=q", "reason=SMTP+%22down%22&until=2h");
    logged(&[
        "INFO",
        r#"action="pause" filter="queue q" count=1 reason="SMTP \"down\"" until="2h""#,
    ]);
    post("/schedules/run?name=a%0Ab", "");
    logged(&["WARN", r#"action="trigger" filter="schedule a\nb" count=0"#]);
    let run_now = "do=run-now&state=retryable&queue=q";
    change_jobs(address, &format!("{run_now}&job-{}=on&job-{}=on", ids[0], ids[1]));
    let ticked = format!(r#"filter="selected jobs {}, {}" count=2"#, ids[0], ids[1]);
    logged(&["INFO", r#"action="run-now""#, &ticked]);
    change_jobs(address, run_now);
    logged(&["WARN", r#"filter="retryable jobs in q""#, "count=100", "out of order"]);
    execute(&bench, &trigger("perform pg_sleep(20); return old"));
    change_jobs(address, run_now);
    signal(&serving, "TERM");
    logged(&["WARN", "count=0", "interrupted"]);
    assert_eq!(serving.wait().unwrap().code(), Some(0));
    assert_eq!(log.filter(|line| line.contains("audit")).count(), 0);
}
