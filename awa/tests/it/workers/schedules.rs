//! Schedules: one job for each due time, whichever processes run, missed times, and operators.

use std::time::Duration;

use awa::{Attempt, Job, JobArgs, JobId, RunningWorker, ScheduleStatus, UserError, Worker};
use awa_core::ask::StoreSchedule;
use awa_core::ops::{FireSchedule, Fired, FiringOptions};
use awa_core::{Instant, Schedule, Span};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::common::calendar::distant_cron;
use crate::common::faults::{soon, until};
use crate::common::{Bench, job};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "report", queue = "q", max_attempts = 3, tag = "t")]
struct Report {
    of: String,
}

/// A worker that has nothing to run but the schedules that `set` gives it.
async fn start(bench: &Bench, set: impl FnOnce(Worker) -> Worker) -> RunningWorker {
    let client = bench.client.clone().with_heartbeats_every(Duration::from_secs(1));
    let worker = Worker::new(client).queue("q", 4).fallback(|_| async { Ok(()) });
    set(worker.maintenance(None)).start().await.unwrap()
}

async fn stop(worker: RunningWorker) {
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

async fn only(bench: &Bench) -> Schedule {
    let mut schedules = bench.client.schedules().await.unwrap();
    assert_eq!(schedules.len(), 1);
    schedules.remove(0)
}

async fn only_status(bench: &Bench) -> ScheduleStatus {
    let mut statuses = bench.client.schedule_statuses().await.unwrap();
    assert_eq!(statuses.len(), 1);
    statuses.remove(0)
}

fn yearly(worker: Worker) -> Worker {
    worker.cron("yearly", distant_cron(), "Europe/London", Report { of: "all".into() })
}

/// H82: a schedule is stored when a worker starts, and due at its next time. Another start, as of a deploy, leaves that time as it is;
/// another expression does not. The handler is given the due time.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_due_schedule_enqueues_its_job() {
    let bench = Bench::new().await;
    stop(start(&bench, yearly).await).await;
    let stored = only(&bench).await;
    assert!(stored.next_at > bench.now().await);
    assert_eq!((stored.last_job, stored.catch_up, stored.job.max_attempts), (None, 1, 3));

    // Two hours ago: nobody ran.
    bench
        .execute("update S.schedules set next_at = date_trunc('second', now() - interval '2 h')")
        .await;
    let due = only(&bench).await.next_at;
    let (send, mut ran) = mpsc::unbounded_channel();
    let worker = start(&bench, |worker| {
        yearly(worker).handler(move |attempt: Attempt, report: Report| {
            send.send((attempt.job(), attempt.due_at(), report.of)).unwrap();
            async { Ok::<_, std::convert::Infallible>(()) }
        })
    });
    let worker = worker.await;
    let (ran_job, at, of) = soon("the job runs", ran.recv()).await.unwrap();
    assert_eq!((at, of.as_str()), (Some(due), "all"));
    let fired = only(&bench).await;
    assert_eq!((fired.last_job, fired.last_at), (Some(ran_job), Some(due)));
    assert_eq!(fired.next_at, stored.next_at);
    stop(worker).await;

    let daily = |worker: Worker| worker.cron("yearly", "@daily", "Europe/London", job(1));
    stop(start(&bench, daily).await).await;
    assert!(only(&bench).await.next_at < bench.now().await.after(Span::from_secs(26 * 3600)));
    assert!(ran.try_recv().is_err(), "once");
}

fn fire(seen: &ScheduleStatus, now: Instant) -> FireSchedule {
    FireSchedule {
        seen: seen.clone(),
        due: vec![now],
        previous: None,
        next_at: now.after(Span::from_secs(60)),
        is_manual: false,
        options: FiringOptions::default(),
    }
}

/// H82: of many processes that have read the same schedule, one enqueues its job. None does by a schedule that was declared anew, paused, or
/// removed and made again since.
#[tokio::test(flavor = "multi_thread")]
async fn one_process_enqueues_the_job_of_a_due_time() {
    let bench = Bench::new().await;
    let client = &bench.client;
    stop(start(&bench, yearly).await).await;
    let now = bench.now().await;
    let mut seen = only_status(&bench).await;
    let tries = (0..8).map(|_| {
        let (client, fire) = (client.clone(), fire(&seen, now));
        tokio::spawn(async move { client.run(fire).await.unwrap().unwrap().unwrap() })
    });
    let mut jobs = Vec::new();
    for tried in tries.collect::<Vec<_>>() {
        match tried.await.unwrap() {
            Fired::Enqueued(enqueued) => jobs.push(enqueued.jobs),
            other => assert_eq!(other, Fired::Stale),
        }
    }
    assert_eq!((jobs.len(), client.counts("q").await.unwrap().available), (1, 1));

    let stale = async |seen: &ScheduleStatus| {
        client.run(fire(seen, now)).await.unwrap().unwrap().unwrap() == Fired::Stale
    };
    seen = only_status(&bench).await;
    stop(start(&bench, yearly).await).await;
    assert!(stale(&seen).await, "declared anew");
    seen = only_status(&bench).await;
    client.pause_schedule("yearly", "ada").await.unwrap();
    assert!(stale(&seen).await, "paused");
    seen = only_status(&bench).await;
    client.remove_schedule("yearly").await.unwrap();
    assert!(stale(&seen).await, "removed");
    let mut again = StoreSchedule { status: seen.clone() };
    again.status.schedule.revision = 0;
    assert!(client.run(again.clone()).await.unwrap().unwrap());
    assert!(stale(&seen).await, "made again");
    assert!(!client.run(again).await.unwrap().unwrap(), "there is one");
    let counts = client.counts("q").await.unwrap();
    assert_eq!(counts.available + counts.completed, 1);
}

/// H82: after two weeks without a worker the newest due times get a job each, as many as the schedule says, and then it goes on.
#[tokio::test]
#[ignore = "slow tier"]
async fn missed_times_get_jobs_by_policy() {
    let bench = Bench::new().await;
    // Half an hour from now, so that no time passes during the test.
    let minute = (bench.now().await.unix_us() / 60_000_000 + 30) % 60;
    let hourly = format!("{minute} * * * *");
    for (catch_up, expected) in [(0, 0), (1, 1), (3, 3)] {
        let hourly = |worker: Worker| {
            worker
                .cron("hourly", &hourly, "UTC", Job::new("k", &1).queue("q"))
                .catch_up("hourly", catch_up)
        };
        stop(start(&bench, hourly).await).await;
        bench.execute("update S.schedules set next_at = now() - interval '14 days'").await;
        let before = bench.client.counts("q").await.unwrap().completed;
        let worker = start(&bench, hourly).await;
        let done = || async {
            let completed = bench.client.counts("q").await.unwrap().completed - before;
            only(&bench).await.next_at > bench.now().await && completed >= expected
        };
        until("the schedule", done).await;
        stop(worker).await;
        let counts = bench.client.counts("q").await.unwrap();
        assert_eq!((counts.completed - before, counts.available), (expected, 0));
    }
}

/// Paused times get no job, whether a worker runs meanwhile or not; a schedule can run in between.
#[tokio::test]
async fn operators_pause_run_and_remove_schedules() {
    let bench = Bench::new().await;
    let client = &bench.client;
    stop(start(&bench, yearly).await).await;
    client.pause_schedule("yearly", "ada").await.unwrap();
    assert_eq!(only(&bench).await.paused_by.as_deref(), Some("ada"));
    bench.execute("update S.schedules set next_at = now() - interval '1 min'").await;
    client.resume_schedule("yearly").await.unwrap();
    let worker = start(&bench, yearly).await;
    until("the schedule", || async { only(&bench).await.next_at > bench.now().await }).await;
    stop(worker).await;
    assert_eq!(only(&bench).await.last_job, None);

    let next_at = only(&bench).await.next_at;
    let job: JobId = client.run_schedule("yearly").await.unwrap();
    let row = client.load(job).await.unwrap().unwrap();
    assert_eq!((row.kind.as_str(), row.args.as_deref()), ("report", Some(r#"{"of": "all"}"#)));
    assert!(row.payload.unwrap().contains("\"tags\""));
    let stored = only(&bench).await;
    assert_eq!((stored.last_job, stored.next_at), (Some(job), next_at));

    client.remove_schedule("yearly").await.unwrap();
    assert_eq!(client.schedules().await.unwrap(), []);
    let unknown = client.run_schedule("yearly").await.unwrap_err();
    assert!(
        matches!(unknown.as_user_error(), Some(UserError::UnknownSchedule { .. })),
        "{unknown}"
    );
}

/// While a deploy replaces workers, one of the earlier release may start last. Once it has ended, a worker of the later release declares its
/// schedule again.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_schedule_of_a_worker_that_ended_gives_way() {
    let bench = Bench::new().await;
    let later = start(&bench, yearly).await;
    let earlier = |worker: Worker| worker.cron("yearly", "@monthly", "UTC", job(1));
    let earlier = start(&bench, earlier).await;
    assert_eq!(only(&bench).await.expression, "@monthly");
    stop(earlier).await;
    until("the schedule", || async { only(&bench).await.expression == distant_cron() }).await;
    stop(later).await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn wrong_schedules_are_refused() {
    let bench = Bench::new().await;
    let refused = async |set: &dyn Fn(Worker) -> Worker| {
        let worker = Worker::new(bench.client.clone()).queue("q", 1).fallback(|_| async { Ok(()) });
        let error = set(worker).start().await.map(drop).unwrap_err();
        error.as_user_error().unwrap().to_string()
    };
    let cron = |worker: Worker, expression, zone, job| worker.cron("s", expression, zone, job);
    for (says, set) in [
        ("never due", &(|w| cron(w, "0 0 30 2 *", "UTC", job(1))) as &dyn Fn(Worker) -> Worker),
        ("expression", &|w| cron(w, "61 * * * *", "UTC", job(1))),
        ("weekday), found 6", &|w| cron(w, "0 0 2 * * *", "UTC", job(1))),
        ("weekday), found 1", &|w| w.cron("0 2 * * *", "nightly", "UTC", job(1))),
        ("Europe/London", &|w| cron(w, "@daily", "London", job(1))),
        ("no schedule", &|w| cron(w, "@daily", "UTC", job(1)).skip_overlap("b")),
        ("Atlantis", &|w| cron(w, "@daily", "Atlantis", job(1))),
        ("run time", &|w| cron(w, "@daily", "UTC", job(1).run_in(Duration::from_secs(1)))),
        ("not declared", &|w| cron(w, "@daily", "UTC", Job::new("k", &1).queue("none"))),
        ("twice", &|w| cron(cron(w, "@daily", "UTC", job(1)), "@daily", "UTC", job(1))),
        ("no schedule", &|w| w.catch_up("s", 2)),
        ("catch_up", &|w| cron(w, "@daily", "UTC", job(1)).catch_up("s", 1001)),
    ] {
        let error = refused(set).await;
        assert!(error.contains(says), "{error}");
    }
}
