//! `awa send`.

use awa::{Attempt, Client, Failure, Worker};
use serde_json::{Value, json};

use super::{handles, id};
use crate::common::{Bench, WAIT_MAX};

/// Returns the first three messages for the address that its kind names.
async fn collect(attempt: Attempt) -> Result<(), Failure> {
    let mut mailbox = attempt.mailbox_at("votes", attempt.kind()).await?;
    let mut votes = Vec::new();
    for n in 1..=3 {
        votes.extend(mailbox.next::<Value>(&format!("vote {n}"), WAIT_MAX).await?);
    }
    Ok(attempt.set_result(&votes)?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn messages_are_sent_to_an_address_or_a_token() {
    let bench = Bench::new();
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    let work = || awa::testing::drain(Worker::new(client.clone()).queue("q", 1).fallback(collect));
    let assert_sent = |args: &[&str], code, outcome| {
        let sent = bench.run(&[&["send", "--json"], args].concat());
        assert_eq!((sent.code, sent.json()), (Some(code), json!({ "outcome": outcome })));
    };
    let jobs = handles(&bench, &["track"], &["vote/1", "vote/2"]);
    assert_sent(&["--address", "vote/1", "--id", "ada", "-250"], 0, "queued");
    assert_sent(&["--address", "vote/1", "--id", "ada", "1"], 0, "duplicate");
    work().await.unwrap();

    let shown = bench.run(&["show", id(&jobs[0])]).done().out;
    let token = shown.split_whitespace().find(|word| word.starts_with("signal_")).unwrap();
    bench.feed(&["send", "--token", token, "-"], "[1]\n").done();
    assert_sent(&["--address", "vote/1"], 0, "queued");
    bench.run(&["cancel", id(&jobs[1])]).done();
    work().await.unwrap();
    let result: Value = serde_json::from_str(&bench.run(&["result", &jobs[0]]).done().out).unwrap();
    assert_eq!(result, json!([-250, [1], null]));

    assert_sent(&["--address", "vote/1"], 6, "job_completed");
    assert_sent(&["--address", "vote/2"], 6, "job_cancelled");
    assert_sent(&["--token", "vote/1"], 4, "unknown_token");
    bench.run(&["send", "--address", "a", "yes"]).fails(65, &["JSON"]);
    bench.run(&["send", "--address", "a", "--id", ""]).fails(65, &["id"]);
    bench.run(&["send", "--address", "a", "--token", token]).fails(2, &[]);
    bench.run(&["send", "1"]).fails(2, &[]);
}
