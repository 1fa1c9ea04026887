//! Schedules whose jobs have unique keys and failure hooks.

use std::time::Duration;

use awa::schedule::JobOptions;
use awa::{Attempt, Failure, Job, NewSchedule, Until, UserError, Worker, testing};
use awa_core::ops::{FireSchedule, FiringOptions};

use super::{JOB, MAKE_DUE, idle, set, start, status, stop};
use crate::common::calendar::distant_cron;
use crate::common::{self, Bench, job};

fn alert() -> Job {
    Job::new("alert", &1).queue("q")
}

fn yearly(job: Job) -> NewSchedule {
    NewSchedule::new(distant_cron(), "UTC", job).catch_up(5)
}

/// Its jobs fail, except for hooks.
fn failing(client: &awa::Client) -> Worker {
    Worker::new(client.clone()).queue("q", 1).fallback(async |attempt: Attempt| {
        attempt.failed_job().map(drop).ok_or_else(|| Failure::permanent("no"))
    })
}

#[tokio::test]
async fn a_keyed_job_with_a_hook_fires_in_memory() {
    let client = testing::client(&["q"]).await.unwrap();
    let job = job(1).key("a").unique(Until::InTurn).on_failure(alert());
    let worker = || failing(&client).cron("s", "@daily", "UTC", job.clone());
    testing::drain(worker()).await.unwrap();
    testing::advance(&client, Duration::from_secs(86_400)).await.unwrap();
    testing::drain(worker()).await.unwrap();
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.failed, counts.completed), (1, 1));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_run_is_skipped_while_its_key_is_held() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let keyed = job(1).key("a").unique(Until::InTurn);
    let fire = async || {
        bench.execute(MAKE_DUE).await;
        testing::drain(idle(&bench).await).await.unwrap();
        let status = status(&bench, "s").await;
        assert!(status.next_at().unwrap() > bench.now().await);
        (status.schedule.last_job, status.skipped)
    };
    for scheduled in [keyed.clone(), keyed.clone().on_failure(alert())] {
        client.set_schedule("s", yearly(scheduled)).await.unwrap();
        let holder = client.enqueue(keyed.clone()).await.unwrap();
        assert_eq!(fire().await, (None, 3));
        let held = UserError::ScheduleKeyHeld { name: "s".to_owned(), job: holder };
        assert_eq!(client.run_schedule("s").await.unwrap_err().as_user_error(), Some(&held));
        client.cancel(&[holder], Duration::ZERO).await.unwrap();

        let (own, skipped) = fire().await;
        assert_eq!(skipped, 5, "only the latest occurrence gets a job");
        assert_eq!(fire().await, (own, 8));
        assert_eq!(client.enqueue(keyed.clone()).await.ok(), own);
        client.cancel(&[own.unwrap()], Duration::ZERO).await.unwrap();
        client.remove_schedule("s").await.unwrap();
    }
    let turns = "select count(distinct coalesce(payload ->> 'turn', '')) from S.ready_entries";
    assert_eq!(bench.number(turns).await, 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn each_occurrence_gets_the_hook_from_sql() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let cron = distant_cron();
    let job = r#"'{"queue": "q", "kind": "k", "on_failure": {"queue": "q", "kind": "alert", "tags": ["a"], "on_cancel": true}}'"#;
    set(&bench, &format!("'s', '{cron}', {job}, catch_up => 5")).await.unwrap();
    client.cancel(&[client.run_schedule("s").await.unwrap()], Duration::ZERO).await.unwrap();
    set(&bench, &format!("'s', '{cron}', {job}, catch_up => 5")).await.unwrap();
    bench.execute(MAKE_DUE).await;
    testing::drain(failing(client)).await.unwrap();

    // A new definition replaces the hook too.
    set(&bench, &format!("'s', '{cron}', {JOB}")).await.unwrap();
    client.run_schedule("s").await.unwrap();
    testing::drain(failing(client)).await.unwrap();
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.cancelled, counts.failed, counts.completed), (1, 4, 4));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn no_job_is_enqueued_without_its_options() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_schedule("s", yearly(job(1).on_failure(alert().queue("none")))).await.unwrap_err();
    client.set_schedule("s", yearly(job(1).key("a"))).await.unwrap();
    let seen = status(&bench, "s").await;
    let now = bench.now().await;
    let options = FiringOptions::default();
    let fire = FireSchedule {
        seen,
        due: vec![now],
        previous: None,
        next_at: now,
        is_manual: true,
        options,
    };
    client.run(fire).await.unwrap().unwrap().unwrap_err();
    bench.execute(r#"update S.schedules set job_options = job_options || '{"later": 1}'"#).await;
    client.run_schedule("s").await.unwrap_err();
    assert_eq!(client.counts("q").await.unwrap().available, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_busy_key_delays_only_its_own_schedules() {
    let bench = Bench::new().await;
    let jobs = [("a", job(1).key("a")), ("b", job(1).key("b").on_failure(alert())), ("s", job(1))];
    for (name, job) in jobs {
        bench.client.set_schedule(name, yearly(job)).await.unwrap();
    }
    bench.execute("update S.schedules set next_at = now()").await;
    let open = common::connect_to(&bench).await;
    let take =
        "begin; select S.enqueue_job('q', 'k', key => 'a'), S.enqueue_job('q', 'k', key => 'b')";
    open.batch_execute(&bench.spelled(take)).await.unwrap();
    let fired = "select count(last_job_id) from S.schedules";
    let worker = start(&bench).await;
    bench.until(fired, |n| n == 1).await;
    stop(worker).await;
    assert_eq!(bench.number(fired).await, 1);
    open.batch_execute("rollback").await.unwrap();
    testing::drain(idle(&bench).await).await.unwrap();
    assert_eq!(bench.number(fired).await, 3);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_a_manual_run_stores_a_spare() {
    let bench = Bench::new().await;
    let keyed = job(1).key("a").unique(Until::InTurn);
    for (name, job) in [("a", keyed.clone()), ("b", keyed.on_failure(alert())), ("s", job(1))] {
        bench.client.set_schedule(name, yearly(job)).await.unwrap();
    }
    bench.execute("update S.schedules set next_at = now()").await;
    let open = common::connect_to(&bench).await;
    let take = "begin; select S.enqueue_job('q', 'k', key => 'a', until => 'in_turn')";
    open.batch_execute(&bench.spelled(take)).await.unwrap();
    let worker = start(&bench).await;
    bench.until("select count(last_job_id) from S.schedules where name = 's'", |n| n == 1).await;
    stop(worker).await;
    assert_eq!(bench.number("select count(*) from S.schedules where next_at < now()").await, 2);
    for name in ["a", "b"] {
        let spare = bench.client.run_schedule(name).await.unwrap();
        let again = bench.client.run_schedule(name).await.unwrap_err();
        assert!(matches!(again.as_user_error(), Some(UserError::ScheduleKeyHeld { .. })));
        bench.client.cancel_waiting(spare).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn sql_keeps_the_key_while_the_kind_is_unchanged() {
    let bench = Bench::new().await;
    let until = Until::For(Duration::from_secs(60));
    bench.client.set_schedule("s", yearly(job(1).key("a").unique(until))).await.unwrap();
    bench.client.run_schedule("s").await.unwrap();
    let hook = r#", "on_failure": {"queue": "q", "kind": "alert"}"#;
    let other_args =
        set(&bench, r#"'s', '@daily', '{"queue": "q", "kind": "k", "args": 2}'"#).await;
    assert!(format!("{:?}", other_args.unwrap_err()).contains("awa schedule set"));
    for (kind, hook) in [("k", hook), ("k", ""), ("other", "")] {
        let arguments =
            format!(r#"'s', '@daily', '{{"queue": "q", "kind": "{kind}", "args": 1{hook}}}'"#);
        set(&bench, &arguments).await.unwrap();
        let options = JobOptions::of(&status(&bench, "s").await).unwrap();
        assert_eq!(options.key, (kind == "k").then(|| ("a".to_owned(), until)));
        assert_eq!(options.hook.is_none(), hook.is_empty());
    }
}

#[tokio::test]
async fn the_queue_of_a_hook_is_in_use_in_memory() {
    let client = testing::client(&["q", "other"]).await.unwrap();
    client.set_schedule("s", yearly(job(1).queue("other").on_failure(alert()))).await.unwrap();
    let error = client.remove_queue("q").await.unwrap_err();
    assert!(matches!(error.as_user_error(), Some(UserError::QueueInUse { schedules: 1, .. })));
}
