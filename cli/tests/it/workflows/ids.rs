//! Ids in place of handles and tokens.

use awa::testing;

use super::*;

#[test]
#[ignore = "large"]
fn an_id_stands_for_a_handle() {
    let bench = Bench::new();
    let parent = track(&bench, "echo 1 > \"$AWA_RESULT_FILE\"", &[]);
    let child = track(&bench, "false", &["--after", id(&parent)]);
    let [kept, dropped] =
        [(); 2].map(|()| handles(&bench, &["batch", "create"], &["true"]).remove(0));
    let kinds = ["true", "echo 2 > \"$AWA_RESULT_FILE\"", "echo why >&2; false"];
    let plain: Vec<_> =
        bench.enqueue(&kinds.map(line).concat()).iter().map(i64::to_string).collect();
    let after = |job: &str| bench.feed(&["track", "--queue=q", "--after", job], &line("true"));
    after(&plain[0]).fails(65, &["is not tracked"]);
    after("999").fails(4, &["was not found"]);
    bench.run(&["result", &plain[1], "--wait=0s"]).fails(5, &["has not finished"]);
    let waiting = bench.start(&["result", &plain[1], "--wait=3m"]);
    for verb in ["cancel", "discard", "reschedule", "dead-letter"] {
        let ended = bench.run(&[verb, id(&dropped)]);
        assert!(ended.code == Some(4) && ended.out.contains("is a batch, not a job"), "{ended:?}");
    }
    bench.run(&["batch", "cancel", id(&dropped)]).done();
    drain(&bench, EVAL, &[]);

    for (handle, code) in [(&parent, 0), (&child, 6), (&kept, 0), (&dropped, 7)] {
        assert_eq!(result(&bench, id(handle)), (Some(code), result(&bench, handle).1));
    }
    assert_eq!(ended(waiting).done().out, "2\n");
    assert_eq!(bench.run(&["result", &plain[0]]).done().out, "null\n");
    bench.run(&["result", &plain[2]]).fails(6, &["why"]);
    bench.run(&["result", "999"]).fails(4, &["was not found"]);
    let show = |batch: &str| bench.run(&["batch", "show", batch, "--members=1", "--json"]);
    let shown = show(id(&kept)).done().json();
    assert_eq!(shown, show(&kept).json());
    show(&shown["members"][0]["job"].to_string()).fails(65, &[&format!("for batch {}", id(&kept))]);
    show(&plain[0]).fails(65, &["is a job, not a batch"]);
    show("999").fails(4, &["batch 999 was not found"]);
    bench.run(&["cancel", &parent]).fails(2, &[&format!("give the id in it, {}", id(&parent))]);
}

async fn order(attempt: Attempt) -> Result<(), Failure> {
    let cents = attempt.signal("paid").await?.wait::<i64>(WAIT_MAX).await?;
    let carrier = attempt.signal("shipped").await?.wait::<String>(WAIT_MAX).await?;
    Ok(attempt.set_result(&(cents, carrier))?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_signal_is_sent_by_id_only_on_request_and_only_by_roles_that_read_jobs() {
    let bench = Bench::on(awa_devpg::Server::exclusive().unwrap());
    let handle = track(&bench, "order", &[]);
    let (job, client) = (id(&handle), Client::connect(&*bench.url, &bench.schema).await.unwrap());
    let work =
        async || testing::drain(Worker::new(client.clone()).queue("q", 1).fallback(order)).await;
    let not_sent = |args: &[&str], code, why: &str| {
        let ended = bench.run(&[&["signal"], args].concat());
        assert!(ended.code == Some(code) && ended.out.contains(why), "{ended:?}");
    };
    not_sent(&["--job", job], 4, "is available, and has created no signal");
    not_sent(&["--job=999"], 4, "was not found");
    work().await.unwrap();
    not_sent(&[job, "1"], 4, &format!("signal --job {job}"));
    not_sent(&[&handle, "1"], 4, "the handle of a job");
    not_sent(&["order/123", "1"], 4, "--address");
    not_sent(&["--job", job, "--name=payed"], 4, "only \"paid\" (pending)");
    let token = client.workflow(awa::JobId(job.parse().unwrap())).await.unwrap().steps[0].handle;
    bench.run(&["result", &token.unwrap().to_string()]).fails(4, &["the token of a signal"]);

    let role = crate::common::unique_name();
    let grants = bench.run(&["grants", "producer", "--to", &role]).done().out;
    let owner = awa::connect(&*bench.url).await.unwrap();
    owner.batch_execute(&format!("create role {role} login; {grants}")).await.unwrap();
    let url = format!("--database-url={} user={role}", bench.url);
    for args in [
        &["signal", "--job", job][..],
        &["result", job],
        &["batch", "show", job],
        &["track", "--after", job],
    ] {
        bench.run(&[args, &[&url]].concat()).fails(1, &["may not read jobs"]);
    }
    bench.run(&["result", &handle, &url]).fails(5, &["has not finished"]);

    bench.run(&["signal", "--job", job, "-250"]).done();
    not_sent(&["--job", job, "1"], 3, "an earlier signal");
    work().await.unwrap();
    bench.run(&["signal", "--job", job, "-250"]).fails(65, &["\"shipped\" (pending)", "--name"]);
    bench.run(&["signal", "--job", job, "--name=shipped", "\"post\""]).done();
    work().await.unwrap();
    assert_eq!(result(&bench, job).1["value"], json!([-250, "post"]));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_producer_lists_the_failed_members_of_its_batch() {
    let bench = Bench::new();
    let batch = super::handles(&bench, &["batch", "create"], &["exit 17"]);
    super::drain(&bench, super::EVAL, &[]);
    let role = crate::common::unique_name();
    let grants = bench.run(&["grants", "producer", "--to", &role]).done().out;
    let owner = awa::connect(&*bench.url).await.unwrap();
    owner.batch_execute(&format!("create role {role} login; {grants}")).await.unwrap();
    let url = format!("--database-url={} user={role}", bench.url);
    let listed = bench.run(&["batch", "show", &batch[0], "--members=9", &url]).done().out;
    assert!(listed.lines().any(|line| line.contains("failed") && line.contains("17")), "{listed}");
}
