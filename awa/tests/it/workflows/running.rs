//! Promises with running workers and callers' transactions.

use awa::SignalOutcome::Accepted;
use awa_core::ask::{AppendWakeUp, CheckWork, PromoteJob};

use super::*;
use crate::common::connect_to;
use crate::common::faults::soon;

const SUSPENDED: &str = "select waiting_external from S.counts('q')";

async fn wait_for_payment(attempt: Attempt) -> Result<(), Failure> {
    let seconds = serde_json::from_str(attempt.args())?;
    let paid = attempt.signal("paid").await?.wait::<u32>(Duration::from_secs(seconds)).await?;
    Ok(attempt.set_result(&paid)?)
}

fn order(seconds: u64) -> Job {
    Job::new("order", &seconds).queue("q")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_signal_counts_only_if_its_transaction_commits() {
    let bench = Bench::new().await;
    let (client, mut postgres) = (&bench.client, connect_to(&bench).await);
    let worker = worker(client, wait_for_payment).start().await.unwrap();
    let transaction = postgres.transaction().await.unwrap();
    transaction.batch_execute("set transaction isolation level serializable").await.unwrap();
    let order = client.track(order(3_600)).tx(&transaction).await.unwrap();
    transaction.commit().await.unwrap();
    bench.until(SUSPENDED, |n| n == 1).await;
    let token = token(client, order.id()).await;
    for value in [1, 2] {
        let transaction = postgres.transaction().await.unwrap();
        assert_eq!(client.signal(&token, &value).tx(&transaction).await.unwrap(), Accepted);
        if value == 1 { transaction.rollback().await } else { transaction.commit().await }.unwrap();
    }
    assert_eq!(soon("the result", order.result::<u32>(HOUR)).await.unwrap(), 2);
    worker.shutdown(HOUR).await.unwrap();
}

/// There is no leader, so a wake-up stays unless the worker takes it.
#[tokio::test]
async fn a_worker_leaves_a_few_wake_ups_of_results_to_the_leader() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let wake_ups = "select count(*) from S.wake_ups, unnest(job_ids)";
    let completed = "select completed from S.counts('q')";
    let worker = worker(client, by_kind).maintenance(None).start().await.unwrap();
    // A worker that has just begun to listen serves all wake-ups.
    let unawaited = async {
        while bench.number(wake_ups).await < 5 {
            let done = bench.number(completed).await;
            client.track(job("alone")).await.unwrap();
            bench.until(completed, |n| n > done).await;
        }
    };
    soon("five wake-ups", unawaited).await;
    bench
        .execute(r#"select S.track('{"queue": "q", "kind": "k"}') from generate_series(1, 100)"#)
        .await;
    bench.until("select count(*) from S.promises where outcome is null", |n| n == 0).await;
    bench.until(wake_ups, |n| n <= 64).await;

    let parent = client.track(job("parent").run_in(HOUR)).await.unwrap();
    let child = client.track(job("child").after([&parent])).await.unwrap();
    client.run(awa_core::ops::ServeWakeUps::default()).await.unwrap().unwrap();
    client.run(PromoteJob { job: parent.id() }).await.unwrap().unwrap();
    soon("the dependant", child.result::<String>(HOUR)).await.unwrap();
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test]
async fn the_leader_sees_only_watched_wake_ups_between_audits() {
    on_both(async |client| {
        let check = CheckWork { from: awa::Instant::FIRST, within: HOUR.into(), promises: false };
        let order = client.track(order(3_600)).await.unwrap();
        drain(client, wait_for_payment).await;
        for (job, is_watched) in [(JobId(0), false), (order.id(), true)] {
            client.run(AppendWakeUp { jobs: vec![job] }).await.unwrap().unwrap();
            assert_eq!(client.run(check.clone()).await.unwrap().unwrap().wake_ups, is_watched);
        }
    })
    .await;
}

#[tokio::test]
async fn jobs_are_promoted_and_resumed_without_the_newer_functions() {
    for functions in ["S.check_work, S.check_watches", "S.promote_from"] {
        let bench = Bench::new().await;
        let role = crate::common::MAINTAINER.replace('"', r#""""#);
        bench
            .execute(&format!(r#"revoke execute on function {functions} from public, "{role}""#))
            .await;
        let client = &bench.client;
        let parent = client.track(job("parent").run_in(Duration::from_millis(200))).await.unwrap();
        let child = client.track(job("child").after([&parent])).await.unwrap();
        let worker = worker(client, by_kind).start().await.unwrap();
        soon("the dependant", child.result::<String>(HOUR)).await.unwrap();
        worker.shutdown(HOUR).await.unwrap();
    }
}

/// H81
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_timeout_yields_to_an_uncommitted_signal() {
    let bench = Bench::new().await;
    let (client, mut postgres) = (&bench.client, connect_to(&bench).await);
    let order = client.track(order(3_600)).await.unwrap();
    drain(client, wait_for_payment).await;
    let token = token(client, order.id()).await;
    testing::advance(client, HOUR).await.unwrap();
    let transaction = postgres.transaction().await.unwrap();
    assert_eq!(client.signal(&token, &7).tx(&transaction).await.unwrap(), Accepted);
    let worker = worker(client, wait_for_payment).start().await.unwrap();
    bench.until("select coalesce(max(run_lease), 0) from S.deferred_jobs", |lease| lease > 1).await;
    transaction.commit().await.unwrap();
    assert_eq!(soon("the result", order.result::<u32>(HOUR)).await.unwrap(), 7);
    worker.shutdown(HOUR).await.unwrap();
}

/// H79: more dependants than one page of watches, and members that finish together on two workers.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn two_workers_run_a_wide_graph_in_order() {
    let bench = Bench::new().await;
    let (client, seen) = (&bench.client, Seen::default());
    let batch = client.batch(vec![job("member"); 500]).await.unwrap();
    let script = format!(
        r#"select S.track('{{"queue": "q", "kind": "child"}}', '{{{}}}') from generate_series(1, 1100)"#,
        batch.handle()
    );
    bench.execute(&script).await;
    let mut workers = Vec::new();
    for client in [client.clone(), bench.another_client().await] {
        let log = seen.clone();
        let handler = move |attempt: Attempt| {
            log.push(attempt.kind());
            async { Ok(()) }
        };
        workers.push(worker(&client, handler).start().await.unwrap());
    }
    bench.until("select completed from S.counts('q')", |n| n == 1_600).await;
    assert_eq!(seen.all(), [vec!["member"; 500], vec!["child"; 1_100]].concat());
    bench
        .until("select (select count(*) from S.watches) + count(*) from S.wake_ups", |n| n == 0)
        .await;
    for worker in workers {
        worker.shutdown(HOUR).await.unwrap();
    }
}

#[tokio::test]
async fn the_sweep_settles_a_job_that_vanished() {
    let bench = Bench::new().await;
    let parent = bench.client.track(job("parent").run_in(9 * DAY)).await.unwrap();
    bench.client.track(job("child").after([&parent])).await.unwrap();
    bench.execute("delete from S.deferred_jobs where kind = 'parent'").await;
    testing::advance(&bench.client, HOUR).await.unwrap();
    assert_eq!(states(&drain(&bench.client, by_kind).await), [("child", JobState::Cancelled)]);
    assert_eq!(parent.status().await.unwrap().error().unwrap(), "the job no longer exists");
}

/// R026-02, R026-08: the handler keeps running past its deadline, and its history row is narrow.
#[tokio::test(flavor = "multi_thread")]
async fn a_wait_in_place_keeps_its_handler_and_extends_the_deadline() {
    let bench = Bench::new().await;
    let (client, seen) = (&bench.client, Seen::default());
    let log = seen.clone();
    let handler = move |attempt: Attempt| {
        let log = log.clone();
        async move {
            let never = attempt.signal("never").await?;
            assert_eq!(never.wait_in_place::<u32>(Duration::from_millis(50)).await?, None);
            let (paid, deadline) = (attempt.signal("paid").await?, attempt.deadline().unwrap());
            log.push(paid.token());
            let value = paid.wait_in_place::<u32>(DAY).await?;
            assert!(attempt.deadline().unwrap() > deadline + 23 * HOUR);
            Ok(attempt.set_result(&value)?)
        }
    };
    let worker = worker(client, handler).start().await.unwrap();
    let order = client.track(job("order").deadline(HOUR / 2)).await.unwrap();
    bench.until("select count(*) from S.leases where state = 'waiting_external' and deadline_at > now() + '23 h'", |n| n == 1).await;
    assert_eq!(bench.number(SUSPENDED).await, 1);
    assert_eq!(
        bench.number("select count(*) from S.live_jobs where state = 'waiting_external'").await,
        1
    );
    assert_eq!(client.signal(&seen.all()[0], &7).await.unwrap(), Accepted);
    assert_eq!(soon("the result", order.result::<u32>(HOUR)).await.unwrap(), 7);
    assert_eq!(
        bench
            .number("select count(*) from S.done_entries where args is null and run_lease = 1")
            .await,
        1
    );
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_locked_watch_is_served_later_and_the_sweep_repairs_a_deleted_wake_up() {
    let bench = Bench::new().await;
    let (client, holder) = (&bench.client, connect_to(&bench).await);
    let batch = client.batch([job("member")]).on_success(job("report")).await.unwrap();
    holder.batch_execute(&bench.spelled("begin; select from S.watches for update")).await.unwrap();
    assert_eq!(drain(client, by_kind).await.len(), 1);
    holder.batch_execute("commit").await.unwrap();
    assert_eq!(states(&drain(client, by_kind).await), [("report", JobState::Completed)]);

    client.track(job("next").after([&batch])).await.unwrap();
    bench.execute("delete from S.wake_ups").await;
    assert!(drain(client, by_kind).await.is_empty());
    testing::advance(client, HOUR).await.unwrap();
    assert_eq!(states(&drain(client, by_kind).await), [("next", JobState::Completed)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_is_running_again_once_its_wait_in_place_is_dropped() {
    let bench = Bench::new().await;
    let (give_up, gives_up) = tokio::sync::watch::channel(false);
    let handler = move |attempt: Attempt| {
        let mut gives_up = gives_up.clone();
        async move {
            let never = attempt.signal("never").await?;
            tokio::select! {
                ended = never.wait_in_place::<u32>(DAY) => panic!("{ended:?}"),
                _ = gives_up.changed() => {}
            }
            std::future::pending().await
        }
    };
    let _worker = worker(&bench.client, handler).start().await.unwrap();
    bench.client.enqueue(job("order")).await.unwrap();
    bench.until(SUSPENDED, |n| n == 1).await;
    give_up.send(true).unwrap();
    bench.until("select running from S.counts('q')", |n| n == 1).await;
}
