//! Schedules that are defined at run time, and schedules that skip overlapping runs.

mod large;
mod options;
mod periods;
mod transactions;
mod undeclared;

use std::time::Duration;

use awa::{
    Access, NewSchedule, Problem, RunningWorker, ScheduleState, ScheduleStatus, Severity,
    UserError, Worker, testing,
};
use awa_core::limits;

use crate::common::calendar::distant_cron;
use crate::common::{self, Bench, job};

const JOB: &str = r#"'{"queue": "q", "kind": "k", "args": 1}'"#;
/// Makes the schedule `s` due, with two missed occurrences besides.
const MAKE_DUE: &str = "update S.schedules set next_at = now() - interval '2 years', revision = revision + 1 where name = 's'";

/// A worker that declares no schedule, and doesn't serve the queue of their jobs.
async fn idle(bench: &Bench) -> Worker {
    bench.client.declare_queue("idle", 1).await.unwrap();
    let worker = Worker::new(bench.another_client().await).queue("idle", 1);
    worker.fallback(|_| async { Ok(()) }).maintenance(None)
}

async fn start(bench: &Bench) -> RunningWorker {
    idle(bench).await.start().await.unwrap()
}

async fn stop(worker: RunningWorker) {
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

async fn status(bench: &Bench, name: &str) -> ScheduleStatus {
    let all = bench.client.schedule_statuses().await.unwrap();
    all.into_iter().find(|status| status.schedule.name == name).unwrap()
}

async fn set(bench: &Bench, arguments: &str) -> Result<String, String> {
    let query = bench.spelled(&format!("select S.set_schedule({arguments})"));
    let row = bench.sql.query_one(&query, &[]).await;
    row.map(|row| row.get(0)).map_err(|error| error.as_db_error().unwrap().message().to_owned())
}

async fn findings(bench: &Bench) -> Vec<(Problem, Severity, String)> {
    let found = bench.client.diagnose().await.unwrap().into_iter();
    let found = found.filter(|found| found.problem.as_str().starts_with("schedule"));
    found.map(|found| (found.problem, found.severity, found.subject)).collect()
}

fn skipping() -> NewSchedule {
    NewSchedule::new(distant_cron(), "UTC", job(1)).catch_up(5).skip_overlap()
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_validate_schedules_from_sql_and_fire_each_once() {
    let bench = Bench::new().await;
    let yearly = distant_cron();
    let invalid = [
        ("minute", "61 * * * *", "UTC"),
        ("never", "0 0 30 2 *", "UTC"),
        ("zone", "@daily", "Mars"),
    ];
    for (name, expression, zone) in invalid {
        let state = set(&bench, &format!("'{name}', '{expression}', {JOB}, '{zone}'")).await;
        assert_eq!(state.unwrap(), "pending");
    }
    for number in 0..20 {
        set(&bench, &format!("'s{number}', '{yearly}', {JOB}")).await.unwrap();
    }
    // What a worker of release v044 reads: nothing is due.
    let unaware = bench.client.schedules().await.unwrap();
    assert!(unaware.iter().all(|schedule| schedule.next_at == limits::RUN_AT_MAX));
    // An occurrence passes before any worker starts.
    bench.execute("update S.schedules set declared_at = now() - interval '1 year'").await;

    let workers = [idle(&bench).await, idle(&bench).await, idle(&bench).await];
    let workers = futures_util::future::join_all(workers.map(Worker::start)).await;
    let settled =
        "select count(*) from S.list_schedules() where last_job is not null or state = 'invalid'";
    bench.until(settled, |n| n == 23).await;
    bench.until("select count(*) from S.workers where fires_schedules", |n| n == 3).await;
    assert_eq!(bench.client.counts("q").await.unwrap().available, 20);
    for (name, says) in [("minute", "61"), ("never", "never due"), ("zone", "Mars")] {
        let status = status(&bench, name).await;
        assert_eq!((status.state(), status.schedule.last_job), (ScheduleState::Invalid, None));
        assert!(status.error().unwrap().contains(says), "{status:?}");
    }
    let invalid = findings(&bench).await.into_iter().map(|found| found.0);
    assert_eq!(invalid.collect::<Vec<_>>(), [Problem::ScheduleInvalid; 3]);

    // The same expression and zone keep their state, and a change of either is validated again.
    assert_eq!(set(&bench, &format!("'s0', '{yearly}', {JOB}")).await.unwrap(), "active");
    assert_eq!(
        set(&bench, &format!("'s1', '{yearly}', {JOB}, 'Asia/Tokyo'")).await.unwrap(),
        "pending"
    );
    assert_eq!(set(&bench, &format!("'zone', '@daily', {JOB}, 'Mars'")).await.unwrap(), "invalid");
    assert_eq!(set(&bench, &format!("'zone', '{yearly}', {JOB}")).await.unwrap(), "pending");
    bench
        .until("select count(*) from S.list_schedules() where state = 'active'", |n| n == 21)
        .await;
    assert_eq!(status(&bench, "zone").await.error(), None);
    for worker in workers {
        stop(worker.unwrap()).await;
    }
    assert_eq!(bench.client.counts("q").await.unwrap().available, 20);
    assert_eq!(bench.number("select S.remove_schedule('s0')::int").await, 1);
    assert_eq!(bench.number("select S.remove_schedule('s0')::int").await, 0);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_worker_that_knows_the_zone_accepts_a_rejected_schedule() {
    let bench = Bench::new().await;
    let yearly = distant_cron();
    set(&bench, &format!("'s', '{yearly}', {JOB}, 'Europe/London'")).await.unwrap();
    bench.execute("update S.schedules set error = 'no time zone database'").await;
    testing::drain(idle(&bench).await).await.unwrap();
    assert_eq!(status(&bench, "s").await.state(), ScheduleState::Active);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn invalid_definitions_change_nothing() {
    let bench = Bench::new().await;
    for (arguments, says) in [
        (format!("null, '@daily', {JOB}"), "schedule must not be null"),
        (format!("'s', '', {JOB}"), "expression must not be empty"),
        (format!("'s', repeat('1', 1001), {JOB}"), "at most 1000"),
        (format!("'s', '@daily', {JOB}, E'U\\nTC'"), "zone holds a control character"),
        (format!("'s', '@daily', {JOB}, catch_up => 1001"), "catch_up is 1001"),
        (format!("'s', '@daily', {JOB}, skip_overlap => null"), "skip_overlap"),
        ("'s', '@daily', null".to_owned(), "must be a JSON object"),
        (r#"'s', '@daily', '{"queue": "none", "kind": "k"}'"#.to_owned(), "not declared"),
        (r#"'s', '@daily', '{"queue": "q", "kind": "k", "key": "a"}'"#.to_owned(), "\"key\""),
        (
            r#"'s', '@daily', '{"queue": "q", "kind": "k", "on_failure": {"key": "a"}}'"#
                .to_owned(),
            "a hook cannot have",
        ),
    ] {
        let error = set(&bench, &arguments).await.unwrap_err();
        assert!(error.contains(says), "{error}");
    }
    for (schedule, says) in [
        (NewSchedule::new("61 * * * *", "UTC", job(1)), "expression"),
        (NewSchedule::new("@daily", "UTC", job(1).shard(3)), "shard 3"),
        (NewSchedule::new("@daily", "UTC", job(1)).catch_up(-1), "catch_up"),
    ] {
        let error = bench.client.set_schedule("s", schedule).await.unwrap_err();
        assert!(error.as_user_error().unwrap().to_string().contains(says), "{error}");
    }
    assert_eq!((bench.rows("schedules").await, bench.rows("deferred_jobs").await), (0, 0));

    // The worker would silently restore its own definition.
    let worker = idle(&bench).await.cron("s", distant_cron(), "UTC", job(1)).start().await.unwrap();
    let error = bench.client.set_schedule("s", skipping()).await.unwrap_err().to_string();
    assert!(error.contains("a running worker declares it"), "{error}");
    assert_eq!(set(&bench, &format!("'s', '@daily', {JOB}")).await, Err(error));
    stop(worker).await;
    set(&bench, &format!("'s', '@daily', {JOB}")).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_workers_may_change_schedules_from_sql() {
    let bench = Bench::new().await;
    let calls = [
        "count(*) from S.list_schedules()".to_owned(),
        format!("S.set_schedule('s', '@daily', {JOB}, skip_overlap => true)"),
        "S.remove_schedule('s')".to_owned(),
        "S.remove_queue('q')".to_owned(),
    ];
    for (access, allowed) in [(Access::Producer, 0), (Access::Reader, 1), (Access::Worker, 4)] {
        let role = format!("awa tests schedules {allowed}");
        common::make_role(&bench.sql, &role).await;
        common::grant(&bench.sql, &bench.schema, &role, access).await;
        let session = awa::connect(common::as_role(&bench.url, &role)).await.unwrap();
        for (place, call) in calls.iter().enumerate() {
            let done = session.batch_execute(&bench.spelled(&format!("select {call}"))).await;
            assert_eq!(done.is_ok(), place < allowed, "{role}: {call}: {done:?}");
        }
    }
}

#[tokio::test]
async fn a_run_is_skipped_while_the_previous_job_is_live() {
    let bench = Bench::new().await;
    let yearly = distant_cron();
    let client = &bench.client;
    client.set_schedule("s", skipping()).await.unwrap();
    let fire = async || {
        bench.execute(MAKE_DUE).await;
        testing::drain(idle(&bench).await).await.unwrap();
        let status = status(&bench, "s").await;
        assert!(status.next_at().unwrap() > bench.now().await);
        (status.schedule.last_job.unwrap(), status.skipped)
    };
    let (first, skipped) = fire().await;
    assert_eq!((skipped, client.counts("q").await.unwrap().available), (2, 1), "only the latest");
    assert_eq!(fire().await, (first, 5), "available");
    let claimed = bench.claim(1).await;
    assert_eq!(fire().await, (first, 8), "running");
    let busy = client.run_schedule("s").await.unwrap_err();
    assert!(
        matches!(busy.as_user_error(), Some(UserError::ScheduleBusy { job, .. }) if *job == first)
    );
    bench.finish(claimed.iter().map(awa_core::ops::Finished::completed).collect()).await;
    let (second, skipped) = fire().await;
    assert_eq!((second > first, skipped), (true, 10), "completed");

    // Pauses and new definitions keep the previous job.
    client.pause_schedule("s", "ada").await.unwrap();
    client.resume_schedule("s").await.unwrap();
    set(&bench, &format!("'s', '{yearly}', {JOB}, skip_overlap => true")).await.unwrap();
    client.set_schedule("s", skipping()).await.unwrap();
    client.run_schedule("s").await.unwrap_err();
    client.cancel(&[second], Duration::ZERO).await.unwrap();
    let third = client.run_schedule("s").await.unwrap();
    assert_eq!(status(&bench, "s").await.schedule.last_job, Some(third));
    client.set_schedule("s", NewSchedule::new(yearly, "UTC", job(1))).await.unwrap();
    client.run_schedule("s").await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_locked_schedule_does_not_stall_the_others() {
    let bench = Bench::new().await;
    for name in ["a", "s"] {
        bench
            .client
            .set_schedule(name, NewSchedule::new(distant_cron(), "UTC", job(1)))
            .await
            .unwrap();
    }
    bench.execute("update S.schedules set next_at = now()").await;
    let open = common::connect_to(&bench).await;
    let change = format!("begin; select S.set_schedule('a', '@daily', {JOB})");
    open.batch_execute(&bench.spelled(&change)).await.unwrap();
    let worker = start(&bench).await;
    bench.until("select count(last_job_id) from S.schedules", |n| n == 1).await;
    stop(worker).await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_doctor_reports_schedules_that_no_worker_can_fire() {
    let bench = Bench::new().await;
    let unfired = |severity, name: &str| (Problem::ScheduleNotFired, severity, name.to_owned());
    bench.client.set_schedule("s", NewSchedule::new(distant_cron(), "UTC", job(1))).await.unwrap();
    // A worker without the `cron` feature.
    bench
        .execute(
            "insert into S.workers (worker_id, beat_at, host, process_id, version, queues, kinds)
             values (1, now() + interval '1 h', 'web', 1, '0.1.0', '{q}', '{k}')",
        )
        .await;
    assert_eq!(findings(&bench).await, [unfired(Severity::Warning, "s")]);
    bench.execute(MAKE_DUE).await;
    assert_eq!(findings(&bench).await, [unfired(Severity::Urgent, "s")]);
    let worker = start(&bench).await;
    bench.until("select count(*) from S.workers where fires_schedules", |n| n == 1).await;
    assert_eq!(findings(&bench).await, []);
    stop(worker).await;

    bench.client.pause_schedule("s", "ada").await.unwrap();
    set(&bench, &format!("'pending', '@daily', {JOB}")).await.unwrap();
    assert_eq!(findings(&bench).await, [unfired(Severity::Warning, "pending")]);
    bench.client.pause_schedule("pending", "ada").await.unwrap();
    assert_eq!(findings(&bench).await, []);
}
