//! `awa serve`: the page answers, ends when it is told to, and isn't open to others without a login.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::common;
use crate::common::{Bench, Ended, run, signal};

#[test]
fn the_page_answers_until_it_is_told_to_end() {
    let bench = Bench::new();
    let mut serving = bench.start(&["serve", "--listen", "127.0.0.1:0", "--json"]);
    let mut line = String::new();
    BufReader::new(serving.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let told: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(told["write"], json!(false));
    let address = told["url"].as_str().unwrap().trim_start_matches("http://").trim_end_matches('/');
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET /queues HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("queue-q"), "{answer}");
    // A page that is open doesn't keep it from ending.
    let mut open = TcpStream::connect(address).unwrap();
    let head = format!("GET / HTTP/1.1\r\nhost: {address}\r\naccept: text/event-stream\r\n\r\n");
    open.write_all(head.as_bytes()).unwrap();
    assert_eq!(open.read(&mut [0]).unwrap(), 1);
    signal(&serving, "TERM");
    assert_eq!(serving.wait().unwrap().code(), Some(0));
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
