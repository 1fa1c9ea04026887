//! Cancels of running jobs: by their worker, by force, and beside other ends of the attempt.

use std::sync::Arc;
use std::time::Duration;

use awa::{CancelOutcome, Client, Failure, JobId, JobState, Maintenance, RunningWorker, Worker};
use awa_core::ops::{Finish, Finished, ForceCancel, RequestCancels};
use awa_core::{CancelRequest, ClaimedJob, Span};
use awa_devpg::proxy::{Direction::ToServer, Flow::Pass};
use tokio::sync::{Notify, watch};

use crate::common::faults::{Faulty, soon};
use crate::common::{Bench, Staged, job};

const HOUR: Duration = Duration::from_secs(3600);

async fn cancel(client: &Client, job: JobId, grace: Duration) -> CancelOutcome {
    soon("a cancel", client.cancel(&[job], grace)).await.unwrap()[&job]
}

/// The worker's part: everything ends, and nothing was refused.
async fn ended(worker: RunningWorker) -> awa::WorkerStats {
    let stats = worker.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!((stats.stale, stats.rejected), (0, 0), "{stats:?}");
    stats
}

/// The error or reason that is stored with the last attempt of a job.
async fn last_error(bench: &Bench, job: JobId) -> String {
    let error = format!(
        "select payload #>> '{{errors,-1,error}}' from S.terminal_jobs where job_id = {job}"
    );
    bench.sql.query_one(&bench.spelled(&error), &[]).await.unwrap().get(0)
}

/// Jobs that end in each way once they hear of their cancel. `3` doesn't listen.
async fn listening_worker(bench: &Bench) -> (RunningWorker, watch::Receiver<u32>) {
    let (begun, begins) = watch::channel(0);
    let worker = Worker::new(bench.client.clone()).queue("q", 16).deadline(Some(HOUR));
    let worker = worker.handler_of("k", move |attempt, number: i64| {
        begun.send_modify(|n| *n += 1);
        async move {
            if number == 3 {
                std::future::pending::<()>().await;
            }
            attempt.cancelled().await;
            match number {
                0 => Ok(()),
                1 => Err(Failure::permanent("no")),
                2 => Err(Failure::retry("stopped half-way")),
                _ => Err(Failure::snooze(HOUR)),
            }
        }
    });
    (worker.start().await.unwrap(), begins)
}

/// A handler that listens can only fail its job instead, and isn't tried again. One that doesn't is stopped after the grace.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_cancels_what_it_runs() {
    let bench = Bench::new().await;
    let (worker, mut begun) = listening_worker(&bench).await;
    let jobs = bench.enqueue(5).await;
    soon("all run", begun.wait_for(|n| *n == 5)).await.unwrap();
    let listening = [jobs[0], jobs[1], jobs[2], jobs[4]];
    let outcomes = soon("a cancel", bench.client.cancel(&listening, HOUR)).await.unwrap();
    let ended_as = CancelOutcome::AlreadyEnded;
    let expected = [
        CancelOutcome::Stopped,
        ended_as(JobState::Failed),
        CancelOutcome::Stopped,
        CancelOutcome::Stopped,
    ];
    assert_eq!(listening.map(|job| outcomes[&job]), expected);
    assert_eq!(last_error(&bench, jobs[2]).await, "stopped half-way");

    let stopped = cancel(&bench.client, jobs[3], Duration::from_millis(1)).await;
    assert_eq!(stopped, CancelOutcome::Stopped);
    assert!(last_error(&bench, jobs[3]).await.contains("did not finish within the grace"));
    let again = cancel(&bench.client, jobs[3], HOUR).await;
    assert_eq!(again, ended_as(JobState::Cancelled));
    let stats = ended(worker).await;
    assert_eq!((stats.completed, stats.failed, stats.cancelled), (0, 1, 4), "{stats:?}");
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.cancelled, counts.total()), (4, 5));
}

/// A worker behind a pooler gets no notifications, and hears in the answer to its heartbeat.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_hears_of_a_cancel_without_notifications() {
    let bench = Bench::new().await;
    let options = awa::ClientOptions { behind_pooler: true, ..awa::ClientOptions::default() };
    let client =
        Client::connect_with(&bench.granted_url[..], &bench.schema, options).await.unwrap();
    let client = client.with_heartbeats_every(Duration::from_millis(250));
    let worker = Worker::new(client).queue("q", 1).maintenance(None);
    let worker = worker.fallback(|attempt| async move {
        attempt.cancelled().await;
        Err(Failure::retry("stopped"))
    });
    let worker = worker.start().await.unwrap();
    let jobs = bench.enqueue(1).await;
    bench.until("select count(*) from S.lease_claim_batches", |n| n == 1).await;
    assert_eq!(cancel(&bench.client, jobs[0], HOUR).await, CancelOutcome::Stopped);
    ended(worker).await;
}

/// Jobs that wait, that have ended, and that never were.
#[tokio::test]
async fn jobs_that_don_t_run_are_cancelled_at_once_or_left_alone() {
    let bench = Bench::new().await;
    let waiting = bench.enqueue(1).await[0];
    let later = job(2).run_in(HOUR);
    let later = bench.client.enqueue_many(vec![later]).await.unwrap()[0];
    let failed = bench.enqueue(1).await[0];
    bench.client.cancel_waiting(failed).await.unwrap();
    let jobs = [waiting, later, failed, JobId(999)];
    let outcomes = bench.client.cancel(&jobs, HOUR).await.unwrap();
    let expected = [
        CancelOutcome::Cancelled,
        CancelOutcome::Cancelled,
        CancelOutcome::AlreadyEnded(JobState::Cancelled),
        CancelOutcome::NotFound,
    ];
    assert_eq!(jobs.map(|job| outcomes[&job]), expected);
    assert_eq!(bench.rows("cancel_requests").await, 0, "no attempt was asked for");
}

/// Time is over for all requests: as if 10 s had passed since the grace.
async fn all_are_due(bench: &Bench) {
    bench.execute("update S.cancel_requests set force_at = now() - interval '1 s'").await;
}

/// H15: a worker is frozen, as far as the server sees: it claimed, and says nothing more. Its jobs are cancelled by force,
/// one by the caller and one by the leader; its late results are refused.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_jobs_of_a_frozen_worker_are_cancelled_by_force() {
    let bench = Bench::new().await;
    let jobs = bench.enqueue(2).await;
    let claimed = bench.claim(2).await;
    let client = bench.client.clone();
    let job = jobs[0];
    let cancelling = tokio::spawn(async move { cancel(&client, job, Duration::ZERO).await });
    bench.until("select count(*) from S.cancel_requests", |n| n == 1).await;
    all_are_due(&bench).await;
    assert_eq!(cancelling.await.unwrap(), CancelOutcome::Forced);

    // Nobody waits for the second: its caller is gone.
    let requests = request(&bench, &jobs[1..]).await;
    assert!(!requests[0].force_in.is_zero());
    all_are_due(&bench).await;
    let client = bench.another_client().await;
    let leader = awa::MaintenanceService::start(client, Maintenance::default());
    bench.until("select count(*) from S.cancel_requests", |n| n == 0).await;
    leader.shutdown().await;
    let late = bench.finish(claimed.iter().map(Finished::completed).collect()).await;
    assert_eq!(late.stale.len(), 2);
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.cancelled, counts.total()), (2, 2));
}

/// Requests that running jobs are cancelled, as a caller does that doesn't wait.
async fn request(bench: &Bench, jobs: &[JobId]) -> Vec<CancelRequest> {
    let request = RequestCancels { jobs: jobs.to_vec(), grace: Duration::ZERO.into() };
    bench.client.run(request).await.unwrap().unwrap()
}

/// H12, H13: an attempt ends before its worker hears of the cancel. The job isn't tried again, however the attempt ends: by its
/// worker, because it is past its deadline, or because its worker is silent.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_to_be_cancelled_is_not_tried_again() {
    let bench = Bench::new().await;
    let jobs = bench.enqueue(6).await;
    let claimed = bench.claim(6).await;
    assert_eq!(request(&bench, &jobs).await.len(), 6);
    let retried = |job: &ClaimedJob| Finished::failed(job, b"no", Some(Span::from_secs(3600)));
    let ends = vec![
        retried(&claimed[0]),
        Finished::snoozed(&claimed[1], Span::from_secs(3600)),
        Finished::handed_back(&claimed[2], "its worker stopped"),
        Finished::failed_for_good(&claimed[3], b"no"),
    ];
    let ended = bench.finish(ends).await;
    assert_eq!((ended.closed.len(), ended.stale.len()), (4, 0), "{ended:?}");
    let past = "update S.lease_claim_batches set deadline_at = now()";
    bench.execute(past).await;
    assert_eq!(bench.client.rescue_overdue(10).await.unwrap().closed.len(), 2);
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.cancelled, counts.failed, counts.total()), (5, 1, 6));
    assert_eq!(last_error(&bench, jobs[2]).await, "its worker stopped");
    assert_eq!(bench.rows("cancel_requests").await, 0);
    let again = cancel(&bench.client, jobs[0], HOUR).await;
    assert_eq!(again, CancelOutcome::AlreadyEnded(JobState::Cancelled));
}

/// H12: an attempt is handed back while its cancel is requested. The request waits for that, and isn't made: the job waits in its
/// lane, where it can be cancelled.
#[tokio::test(flavor = "multi_thread")]
async fn a_request_comes_before_an_end_or_after_it() {
    let bench = Bench::new().await;
    let job = bench.enqueue(1).await[0];
    let claimed = bench.claim(1).await;
    let close = Finish::new(vec![Finished::handed_back(&claimed[0], "stopped")]).next().unwrap();
    let (close, mut gate) = Staged::stopped(close);
    let client = bench.client.clone();
    let first = tokio::spawn(async move { client.run(close).await.unwrap().unwrap() });
    gate.reached().await;
    let client = bench.client.clone();
    let cancelling = tokio::spawn(async move { cancel(&client, job, HOUR).await });
    bench.blocked(1).await;
    gate.open();
    assert_eq!(first.await.unwrap().closed.len(), 1);
    assert_eq!(cancelling.await.unwrap(), CancelOutcome::Cancelled);
    assert_eq!(bench.rows("cancel_requests").await, 0);
}

/// H15, H52: a request is found to be due, and its job fails, is retried and runs again before force is used: it runs on.
#[tokio::test]
async fn an_old_request_ends_no_other_attempt() {
    let bench = Bench::new().await;
    let job = bench.enqueue(1).await[0];
    let claimed = bench.claim(1).await;
    let old = request(&bench, &[job]).await;
    bench.finish(vec![Finished::failed_for_good(&claimed[0], b"no")]).await;
    assert_eq!(bench.client.retry(job).await.unwrap().retried, [job]);
    let again = bench.claim(1).await;
    let forced = bench.client.run(ForceCancel { requests: old }).await.unwrap().unwrap();
    assert!(forced.is_empty(), "{forced:?}");
    assert_eq!(bench.finish(vec![Finished::completed(&again[0])]).await.closed.len(), 1);
}

/// Jobs that wait are cancelled a hundred at a time, before workers get to them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn many_jobs_are_cancelled_together() {
    const JOBS: usize = 1_000;
    let faulty = Faulty::new().await;
    let commits = faulty.proxy.on_each(ToServer, |m| m.sql().trim() == "commit", Pass);
    let (bench, client) = (&faulty.bench, faulty.client().await);
    let jobs = bench.enqueue(JOBS).await;
    let before = commits.times();
    let cancelled = client.cancel(&jobs, Duration::ZERO).await.unwrap();
    assert_eq!(cancelled.len(), JOBS);
    assert!(cancelled.values().all(|outcome| *outcome == CancelOutcome::Cancelled));
    let commits = commits.times() - before;
    assert!(commits <= 2 * JOBS as u64 / 100, "{commits} transactions");

    // The same beside a worker: each job is cancelled or done, and counted once.
    let jobs = bench.enqueue(JOBS).await;
    let worker = Worker::new(bench.client.clone()).queue("q", 4).maintenance(None);
    let begun = Arc::new(Notify::new());
    let begins = Arc::clone(&begun);
    let handler = move |_| {
        begins.notify_one();
        async { Ok(()) }
    };
    let working = worker.claim_ahead(false).fallback(handler).start().await.unwrap();
    soon("a job begins", begun.notified()).await;
    let outcomes = soon("the end", client.cancel(&jobs, Duration::from_secs(60))).await.unwrap();
    let of = |wanted| outcomes.values().filter(|outcome| **outcome == wanted).count() as i64;
    let cancelled = of(CancelOutcome::Cancelled) + of(CancelOutcome::Stopped);
    let done = of(CancelOutcome::AlreadyEnded(JobState::Completed));
    assert_eq!(cancelled + done, JOBS as i64, "{outcomes:?}");
    ended(working).await;
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.cancelled, counts.completed), (cancelled + JOBS as i64, done));
}
