//! Secrets that `awa` must not pass on, and texts of others that must not drive the terminal.

use crate::common::{Bench, Ended};

/// A handler is a program of somebody else's: it gets its job, but not the worker's credentials.
#[test]
fn commands_do_not_get_the_workers_password() {
    let bench = Bench::new();
    let ids = bench.enqueue("{\"kind\":\"k\"}");
    let exec = "env >&2; exit 198";
    let mut command = bench.command(&["work", "q", "--drain", "--exec", exec]);
    command.env("PGPASSWORD", "hunter2").env("OWN_NAME", "kept");
    command.env("AWA_DIRECT_URL", &bench.url);
    // Files with passwords in them.
    command.env("PGPASSFILE", "/no/such").env("PGSERVICEFILE", "/no/such");
    Ended::from(command.output().unwrap()).done();
    let shown = bench.run(&["show", &ids[0].to_string(), "--json"]).done().json();
    let environment = shown["payload"].to_string();
    assert!(environment.contains("AWA_KIND=k") && environment.contains("OWN_NAME=kept"), "{shown}");
    for secret in
        ["DATABASE_URL", "DIRECT_URL", "PGPASSWORD", "hunter2", "PGPASSFILE", "PGSERVICEFILE"]
    {
        assert!(!environment.contains(secret), "{shown}");
    }
}

/// Args may be anything, and logs go to many places.
#[test]
#[ignore = "slow tier"]
fn no_level_of_the_log_has_args() {
    let bench = Bench::new();
    let file = format!("{}/{}.ndjson", env!("CARGO_TARGET_TMPDIR"), crate::common::unique_name());
    std::fs::write(&file, "{\"kind\":\"k\",\"args\":\"hunter2\"}").unwrap();
    for args in
        [&["enqueue", &file, "--queue", "q"][..], &["work", "q", "--drain", "--exec", "true"]]
    {
        let ended =
            Ended::from(bench.command(args).env("AWA_LOG", "trace").output().unwrap()).done();
        assert!(ended.err.contains("TRACE"), "{ended:?}");
        assert!(!ended.err.contains("hunter2"), "{ended:?}");
    }
}

/// A command's last output, a kind and an error are texts of others: none of them drives the
/// terminal, nor turns the direction of the text after it.
#[test]
#[ignore = "slow tier"]
fn a_terminal_is_told_nothing_by_others() {
    let bench = Bench::new();
    bench.enqueue("{\"kind\":\"a\u{202e}b\"}\n{\"kind\":\"k\"}");
    let listed = bench.run(&["list", "--state", "available"]).done();
    assert!(listed.out.contains("a\\u{202e}b"), "{listed:?}");
    let exec = "printf '\\033]0;gotcha\\007\\342\\200\\256gpj.exe' >&2; exit 127";
    let mut command = bench.command(&["work", "q", "--drain", "--exec", exec]);
    command.env("AWA_LOG", "debug");
    let ended = Ended::from(command.output().unwrap()).done();
    assert!(ended.err.contains("gotcha") && ended.err.contains("\\u{202e}gpj.exe"), "{ended:?}");
    for text in [listed.out, ended.err, ended.out] {
        assert!(!text.contains(['\u{1b}', '\u{7}', '\u{202e}']), "{text:?}");
    }
}
