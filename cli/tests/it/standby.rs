//! A repeated command reports nothing that a failover to the synchronous standby could undo.

use crate::common::wait::until;
use crate::common::{Bench, Ended, standby};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_repeated_command_waits_for_the_synchronous_standby() {
    let server = standby::server();
    let bench = Bench::on(&server);
    let owner = awa::connect(&*bench.url).await.unwrap();
    assert_eq!(bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(9)), Vec::from_iter(1..=9));
    bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    let later = r#"{"kind":"k","run_at":"2999-01-01T00:00:00Z"}"#;
    let later = bench.enqueue(later)[0];
    bench.enqueue(r#"{"kind":"k","key":"a"} {"kind":"k","key":"b","until":"forever"}"#);

    let mut hasty = Vec::new();
    for line in [
        "migrate",
        "declare-queue other",
        "retry 1",
        "retry 2 3",
        "retry 4 --downstream",
        "retry 5 --fresh",
        "retry 6 --args 1",
        "dead-letter 7",
        "discard 7",
        "discard-failed 8",
        "dead-letter --queue q",
        "retry --queue q",
        &format!("reschedule {later}"),
        "move 1 --to other",
        "move 2 3 --to other",
        "cancel 1",
        "cancel 2 --tree",
        "cancel --kind k --key a",
        "cancel --kind k --key b --free-key",
        "cancel --queue other",
        "remove-queue other",
        "pause q --reason test",
        "resume q",
        "keep-dead-letters q",
        "keep-dead-letters q --off",
        "retention --failed-retention-s 7d",
        "retention --reset",
        "limit set q --running 1",
        "limit remove q",
        "accept-copy",
    ] {
        let args = Vec::from_iter(line.split(' '));
        bench.run(&args).done();
        let mut repeated = tokio::process::Command::from(bench.command(&args));
        repeated.env("DATABASE_URL", standby::synchronous(&bench.url)).kill_on_drop(true);
        if !standby::is_awaited_by(&owner, repeated.output()).await {
            hasty.push(line.to_owned());
        }
    }
    assert!(hasty.is_empty(), "{hasty:#?}");
}

/// `track` and large imports commit on a connection outside the client's pool.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_cancelled_wait_for_the_standby_leaves_the_outcome_unknown() {
    let server = standby::server();
    let bench = Bench::on(&server);
    let owner = awa::connect(&*bench.url).await.unwrap();
    let cancel = format!("select pg_cancel_backend(pid) {}", standby::AWAITS_STANDBY);
    for (line, advice) in [
        ("enqueue --kind k --args {}", ""),
        ("migrate", ""),
        ("track --kind k --args {}", ""),
        ("move --kind k --to q --limit 1", "check before you run the command again"),
    ] {
        let mut command = bench.command(&Vec::from_iter(line.split(' ')));
        command.env("PGOPTIONS", "-c synchronous_commit=on -c client_min_messages=error");
        let mut child = command.spawn().unwrap();
        until("the command exits", async || {
            owner.batch_execute(&cancel).await.unwrap();
            child.try_wait().unwrap().is_some()
        })
        .await;
        Ended::from(child.wait_with_output().unwrap())
            .fails(1, &["the standby has not confirmed it", "may or may not be stored", advice]);
    }
}
