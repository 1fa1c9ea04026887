//! The verdict on a child that a command runs.

use awa::Job;
use awa::workflow::Tried;

use super::*;

/// A job's arguments are shell code, which may use these functions.
const PRELUDE: &str = r#"
    next() { read -r line || return; id=${line#*:}; id=${id%%,*}; code=${line##*:}; code=${code%?}; }
    run() { eval "eval $code"; }
    send() { printf '%s\n' "$1" > /dev/fd/$AWA_RESPONSE_FD; }
    respond() { send "{\"id\":$id,\"job\":$id,\"exit\":$1}"; }
    retry_later() { respond '1,"retry_after_s":1'; }
    back_off() { respond '1,"backoff_s":1'; }
    snooze() { respond '1,"snooze_s":0'; }
    unstorable() { respond '198,"error":"k has run, but its return value is a set"'; }
"#;
const HANDSHAKE: [&str; 2] = ["--reuse", "--handshake"];

async fn parent(attempt: Attempt) -> Result<(), Failure> {
    let code = attempt.kind();
    let deadline = if code.ends_with("# late") { Duration::from_secs(1) } else { WAIT_MAX };
    let attempts = if code.ends_with("# twice") { 2 } else { 1 };
    let child = Job::new("k", code).queue("q").max_attempts(attempts).deadline(deadline);
    let verdict = match attempt.spawn_job::<()>("ship", child).await?.try_result().await? {
        Tried::Done(()) => "done",
        Tried::Failed(_) => "failed",
        _ => "unknown",
    };
    Ok(attempt.set_result(verdict)?)
}

/// Runs each case's code as a child, and compares its parent's verdict.
async fn check(script: &str, flags: &[&str], cases: &[(&str, &str)]) {
    let bench = Bench::new();
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    client.declare_queue("parents", 1).await.unwrap();
    let parents = Worker::new(client).queue("parents", 8).fallback(parent).start().await.unwrap();
    let input = Vec::from_iter(cases.iter().map(|(code, _)| line(code))).join("\n");
    let handles = bench.feed(&["track", "--queue", "parents"], &input).done().out;
    let exec = format!("{PRELUDE}{script}");
    let worker = bench.start(&[&["work", "q", "--exec", &exec], flags].concat());
    let verdict = |handle| bench.run(&["result", handle, "--wait", "3m"]).out;
    let verdicts = Vec::from_iter(handles.lines().map(verdict));
    crate::common::signal(&worker, "TERM");
    ended(worker).done();
    parents.shutdown(WAIT_MAX).await.unwrap();
    let found =
        cases.iter().zip(&verdicts).map(|((code, _), it)| (*code, it.trim_matches(['"', '\n'])));
    assert_eq!(Vec::from_iter(found), cases, "{flags:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_command_is_in_doubt_unless_it_gives_up() {
    let cases = [
        ("exit 0", "done"),
        ("exit 1", "unknown"),
        ("exit 124", "unknown"),
        ("exit 198", "failed"),
        ("exit 255", "unknown"),
        ("kill -USR1 $$", "unknown"),
        ("exit 154", "unknown"),
        ("sleep 600 # late", "unknown"),
        ("echo oops > $AWA_RESULT_FILE", "unknown"),
    ];
    check("code=$(cat); run", &[], &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_reused_process_leaves_doubt_unless_it_chooses_an_outcome() {
    let cases = [
        ("respond 0", "done"),
        ("respond 1", "unknown"),
        ("respond 137", "unknown"),
        ("retry_later", "failed"),
        ("back_off", "unknown"),
        ("respond 198", "failed"),
        ("exit 198", "failed"),
        ("exit 0", "unknown"),
        ("exit 1", "unknown"),
        ("kill -USR1 $$", "unknown"),
        ("send nonsense", "unknown"),
        ("next; respond 198 # late", "unknown"),
        ("unstorable", "unknown"),
    ];
    check("send ''; while next; do run; done", &["--reuse"], &cases).await;
    check(r#"send '{"ready":true}'; while next; do run; done"#, &HANDSHAKE, &cases).await;
    check("exit 1", &["--reuse"], &[("never read", "failed")]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_a_success_clears_the_doubt_of_jobs_whose_shared_process_died() {
    let marks = Marks::new();
    let script = r#"send '{"ready":true,"concurrency":8}'
        [ -e MARKS ] || { next; next; next; next; touch MARKS; exit 1; }
        snooze_once() { if [ -s MARKS ]; then retry_later; else echo snoozed > MARKS; snooze; fi; }
        while next; do run; done"#;
    let cases = [
        ("respond 0 # twice", "done"),
        ("respond 198 # twice", "unknown"),
        ("snooze_once # twice", "unknown"),
        // With one attempt, it does not run again.
        ("respond 0", "unknown"),
    ];
    let flags = [&HANDSHAKE[..], &["--concurrency", "4"]].concat();
    check(&script.replace("MARKS", &marks.quoted()), &flags, &cases).await;
}
