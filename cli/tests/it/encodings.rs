//! Every input is decoded in one way, and a value's limit does not depend on how it is written.

use awa::engine::limits::PROMISE_BYTES_MAX;
use serde_json::{Value, json};

use crate::common::commands::Marks;
use crate::common::{Bench, Ended};
use crate::handshake::PRELUDE;

fn file(bytes: &[u8]) -> Marks {
    let file = Marks::new();
    std::fs::write(&file.path, bytes).unwrap();
    file
}

fn feed(bench: &Bench, args: &[&str], bytes: &[u8]) -> Ended {
    let file = file(bytes);
    bench.command(args).stdin(std::fs::File::open(&file.path).unwrap()).output().unwrap().into()
}

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// A JSON string that is stored as `bytes` bytes, and written with escapes.
fn escaped(bytes: usize) -> String {
    format!(r#""{}{}""#, r"\u044f".repeat((bytes - 2) / 2), "x".repeat(bytes % 2))
}

/// Runs one tracked job, and returns what `awa result` reports.
fn result_of(bench: &Bench, flags: &[&str]) -> Value {
    let handle = bench.run(&["track", "--queue=q", "--kind=k", "--args={}"]).done().out;
    bench.run(&[&["work", "q", "--drain"], flags].concat()).done();
    bench.run(&["result", handle.trim(), "--json"]).json()
}

#[test]
fn jobs_and_signals_take_an_encoding_and_no_error_suggests_one() {
    let bench = Bench::new();
    let job = b"{\"kind\":\"k\",\"args\":\"\xa3\xf3d\x9f\"}";
    let enqueue = ["enqueue", "--queue=q", "--json"];
    let signal = ["signal", "--address=a", "-"];
    for (command, input) in [(enqueue, &job[..]), (signal, b"\"\xa3\"")] {
        let rejected = feed(&bench, &command, input);
        rejected.fails(65, &["not valid UTF-8", "--encoding"]);
        assert!(!rejected.err.contains("1252"), "{rejected:?}");
    }
    let named = |command: [&'static str; 3]| [&command[..], &["--encoding=windows-1250"]].concat();
    let id = feed(&bench, &named(enqueue), job).done().json()["jobs"][0].to_string();
    assert_eq!(bench.run(&["show", &id, "--json"]).json()["args"], "Łódź");
    feed(&bench, &named(signal), b"\"\xa3\"").done();
    feed(&bench, &["signal", "--address=b", "-"], &utf16("\"Ł\"\r\n")).done();
}

#[test]
fn another_format_gets_the_names_of_the_supported_formats() {
    let bench = Bench::new();
    for input in [&b"\x1f\x8b\x08\0"[..], b"<jobs/>", b"- kind: k\n"] {
        feed(&bench, &["enqueue", "--queue=q"], input).fails(65, &["JSON and CSV"]);
    }
    feed(&bench, &["enqueue", "--kind=k"], b"name\nAda").fails(65, &["--format csv"]);
}

#[test]
#[ignore = "slow tier"]
fn a_result_file_is_decoded() {
    let bench = Bench::new();
    let result = |bytes: &[u8]| {
        let file = file(bytes);
        result_of(&bench, &["--exec", &format!("cp {} $AWA_RESULT_FILE", file.quoted())])
    };
    assert_eq!(result(&utf16("{\"to\": \"Zoë\"}\r\n"))["value"], json!({ "to": "Zoë" }));
    let malformed = result(b"\"Zo\xeb\"");
    assert!(malformed["error"].as_str().unwrap().contains("not valid UTF-8"), "{malformed}");
}

#[test]
#[ignore = "slow tier"]
fn results_and_signals_are_measured_without_their_escapes() {
    let bench = Bench::new();
    for (bytes, state, code) in
        [(PROMISE_BYTES_MAX, "completed", 0), (PROMISE_BYTES_MAX + 1, "failed", 65)]
    {
        let value = file(escaped(bytes).as_bytes());
        let copy = format!("cp {} $AWA_RESULT_FILE", value.quoted());
        assert_eq!(result_of(&bench, &["--exec", &copy])["state"], state);
        let respond = format!(
            r#"{PRELUDE} send '{{"ready":true}}'; while next; do respond "\"exit\":0,\"result\":$(cat {})"; done"#,
            value.quoted()
        );
        let responded = result_of(&bench, &["--reuse", "--handshake", "--exec", &respond]);
        assert_eq!(responded["state"], state);
        let address = format!("--address={bytes}");
        let signal = feed(&bench, &["signal", &address, "-"], escaped(bytes).as_bytes());
        assert_eq!(signal.code, Some(code), "{signal:?}");
    }
}
