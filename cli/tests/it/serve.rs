//! `awa serve`: the page answers, ends when it is told to, and needs a login.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::Value;

use crate::common::dashboard::{Dashboard, SERVE};
use crate::common::{Bench, Ended, signal};

const TOKEN: &str = "a-token-of-some-length";

fn status(dashboard: &Dashboard, path: &str, headers: &[&str]) -> u16 {
    dashboard.send(path, headers).split(' ').nth(1).unwrap().parse().unwrap()
}

#[test]
fn the_page_answers_until_it_is_told_to_end() {
    let bench = Bench::new();
    let mut dashboard = Dashboard::start(&bench);
    let answer = dashboard.get("/queues");
    assert!(answer.contains("queue-q"), "{answer}");
    let address = &dashboard.address;
    // A page that is open doesn't keep it from ending.
    let mut open = TcpStream::connect(address).unwrap();
    let login = dashboard.authorization();
    let head = format!(
        "GET / HTTP/1.1\r\nhost: {address}\r\n{login}\r\naccept: text/event-stream\r\n\r\n"
    );
    open.write_all(head.as_bytes()).unwrap();
    assert_eq!(open.read(&mut [0]).unwrap(), 1);
    signal(&dashboard.process, "TERM");
    assert_eq!(dashboard.process.wait().unwrap().code(), Some(0));
}

#[test]
#[ignore = "slow tier"]
fn a_mistyped_hidden_kind_is_reported() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"secret"}"#);
    bench.enqueue(r#"{"kind":"token"}"#);
    let hidden = ["--hide-args=token", "--hide-args=future", "--hide-args=secrt"];
    let process = bench.start(&[&["serve", "--listen=127.0.0.1:0"][..], &hidden].concat());
    let mut dashboard = Dashboard { process, address: String::new(), started: Value::Null };
    let mut line = String::new();
    BufReader::new(dashboard.process.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains(r#""secrt" matches no recent job. Did you mean "secret"?"#), "{line}");
}

#[test]
fn only_the_printed_address_signs_in() {
    let bench = Bench::new();
    let job = format!("/jobs/{}", bench.enqueue(r#"{"kind":"k","args":"a private link"}"#)[0]);
    let dashboard = Dashboard::start(&bench);
    assert_eq!(status(&dashboard, &job, &[]), 401);
    let other = Dashboard::start(&bench);
    assert_eq!(status(&dashboard, &job, &[&other.authorization()]), 401);

    let url = dashboard.started["sign_in_url"].as_str().unwrap();
    let signed_in = dashboard.send(url.split_once(&dashboard.address).unwrap().1, &[]);
    let cookie = signed_in.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    let cookie = format!("cookie: {}", cookie.split(';').next().unwrap());
    assert!(dashboard.send(&job, &[&cookie]).contains("a private link"));
}

#[test]
fn local_scrapers_need_only_a_configured_token() {
    let bench = Bench::new();
    let generated = Dashboard::start(&bench);
    assert_eq!(["/health", "/metrics"].map(|path| status(&generated, path, &[])), [200, 200]);
    assert_eq!(status(&generated, "/metrics", &["x-forwarded-for: 203.0.113.7"]), 401);

    let configured = Dashboard::of(bench.command(&SERVE).env("AWA_PAGE_TOKEN", TOKEN));
    assert!(!configured.started.to_string().contains(TOKEN));
    assert_eq!(["/health", "/metrics"].map(|path| status(&configured, path, &[])), [200, 401]);
    assert_eq!(status(&configured, "/metrics", &[&format!("authorization: Bearer {TOKEN}")]), 200);
}

#[test]
fn a_weak_login_is_rejected() {
    let bench = Bench::new();
    let header = ["--user-header", "X-User"];
    for (flags, token, error) in [
        (&header[..], None, "could send the header X-User"),
        (&header[..], Some("short"), "too short"),
        (&[][..], Some("short"), "too short"),
    ] {
        let mut command = bench.command(&[&SERVE[..], flags].concat());
        command.env_remove("AWA_PAGE_TOKEN").envs(token.map(|token| ("AWA_PAGE_TOKEN", token)));
        let mut process = command.spawn().unwrap();
        // Its output ends with it, or begins once it listens.
        if process.stdout.as_mut().unwrap().read(&mut [0]).unwrap() > 0 {
            process.kill().unwrap();
        }
        Ended::from(process.wait_with_output().unwrap()).fails(65, &[error]);
    }
}
