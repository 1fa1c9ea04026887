//! `awa serve`: the page answers, ends when it is told to, and isn't open to others without a login.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use crate::common;
use crate::common::dashboard::Dashboard;
use crate::common::{Bench, Ended, run, signal};

#[test]
fn the_page_answers_until_it_is_told_to_end() {
    let bench = Bench::new();
    let mut dashboard = Dashboard::start(&bench);
    let answer = dashboard.get("/queues");
    assert!(answer.contains("queue-q"), "{answer}");
    let address = &dashboard.address;
    // A page that is open doesn't keep it from ending.
    let mut open = TcpStream::connect(address).unwrap();
    let head = format!("GET / HTTP/1.1\r\nhost: {address}\r\naccept: text/event-stream\r\n\r\n");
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
    let mut dashboard = Dashboard { process, address: String::new() };
    let mut line = String::new();
    BufReader::new(dashboard.process.stderr.as_mut().unwrap()).read_line(&mut line).unwrap();
    assert!(line.contains(r#""secrt" matches no recent job. Did you mean "secret"?"#), "{line}");
}

/// Refused before it connects: there is no server.
#[test]
fn others_reach_it_only_with_a_login() {
    let anywhere = ["serve", "--listen", "0.0.0.0:0"];
    run(&anywhere).fails(65, &["the dashboard needs a login", "$AWA_PAGE_TOKEN", "--user-header"]);
    let header = ["--user-header", "X-User"];
    run(&[&anywhere[..], &header].concat()).fails(65, &["could send the header X-User"]);
    for header in [&[][..], &header] {
        let mut command = common::awa(&[&anywhere, header].concat());
        let ended = command.env("AWA_PAGE_TOKEN", "short").output().unwrap();
        Ended::from(ended).fails(65, &["too short"]);
    }
}
