//! Requests to cancel and retry jobs, made in callers' own transactions.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use awa::tokio_postgres::error::SqlState;
use awa::{Failure, JobId, JobState, Maintenance, MaintenanceService, Worker};
use awa_core::ops::{Cancel, Finished, RequestsRun, RunRequests};
use awa_core::{Refusal, RequestId, RequestOutcome};
use tokio::sync::watch;

use crate::common::faults::soon;
use crate::common::{Bench, Staged, connect_to, job};

const HOUR: Duration = Duration::from_secs(3600);

/// Requests by a SQL function, in a transaction of its own. Returns the request's number.
async fn ask(bench: &Bench, call: &str) -> i64 {
    bench.number(&format!("S.{call}")).await
}

/// The outcome of a request; `None` while it waits.
async fn outcome(bench: &Bench, request: i64) -> Option<String> {
    let asked = bench.spelled("select S.request_outcome($1)");
    bench.sql.query_one(&asked, &[&request]).await.unwrap().get(0)
}

/// Runs requests once, as the leader does.
async fn run(bench: &Bench) -> RequestsRun {
    bench.client.run(RunRequests::new(RequestId(0), 500).unwrap()).await.unwrap().unwrap()
}

async fn state(bench: &Bench, job: JobId) -> JobState {
    bench.client.load(job).await.unwrap().unwrap().state
}

/// Each state that a job can be in, and what a cancel and a retry tell of it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_request_does_what_the_client_would_and_tells_the_outcome() {
    let bench = Bench::new().await;
    let failed = bench.fail(2).await;
    let done = bench.enqueue(1).await[0];
    bench.complete(1).await;
    let runs = bench.enqueue(1).await[0];
    assert_eq!(bench.claim(1).await.len(), 1);
    let later = bench.client.enqueue(job(2).run_in(HOUR)).await.unwrap();
    let waits = bench.enqueue(1).await[0];
    let calls = [
        (format!("retry({})", failed[0]), "retried"),
        (format!("cancel({})", failed[1]), "failed"),
        (format!("cancel({done})"), "completed"),
        (format!("retry({runs})"), "running"),
        (format!("cancel({later}, '0 s')"), "cancelled"),
        (format!("cancel(job => {waits}, grace => '1 min')"), "cancelled"),
        ("cancel(99999)".to_owned(), "not_found"),
        ("retry(99999)".to_owned(), "not_found"),
    ];
    let mut requests = Vec::new();
    for (call, _) in &calls {
        requests.push(ask(&bench, call).await);
    }
    for request in &requests {
        assert_eq!(outcome(&bench, *request).await, None, "it waits");
    }
    while !run(&bench).await.done.is_empty() {}
    for ((call, expected), request) in calls.iter().zip(requests) {
        assert_eq!(outcome(&bench, request).await.as_deref(), Some(*expected), "{call}");
    }
    assert_eq!(outcome(&bench, 99_999).await.as_deref(), Some("unknown"));
    let stop = ask(&bench, &format!("cancel({runs})")).await;
    assert_eq!(run(&bench).await.done.len(), 1);
    assert_eq!(outcome(&bench, stop).await.as_deref(), Some("stopping"));
    assert_eq!(bench.rows("cancel_requests").await, 1, "its worker is asked");
    bench.execute("begin isolation level repeatable read").await;
    assert_eq!(outcome(&bench, stop).await.as_deref(), Some("stopping"));
    bench.execute("commit").await;
    assert_eq!(state(&bench, failed[0]).await, JobState::Available);
    assert_eq!(state(&bench, waits).await, JobState::Cancelled);
}

/// Nothing happens unless the caller commits. Requests for one job are run in their order.
#[tokio::test]
async fn requests_belong_to_the_callers_transaction() {
    let bench = Bench::new().await;
    let jobs = bench.enqueue(2).await;
    let mut caller = connect_to(&bench).await;
    let undone = caller.transaction().await.unwrap();
    let asked = bench.client.cancel(&jobs, HOUR).tx(&undone).await.unwrap();
    assert_eq!(asked.len(), 2);
    undone.rollback().await.unwrap();
    assert_eq!(run(&bench).await, RequestsRun::default());

    // At any isolation level.
    let level = awa::tokio_postgres::IsolationLevel::Serializable;
    let kept = caller.build_transaction().isolation_level(level).start().await.unwrap();
    let first = bench.client.cancel(&jobs[..1], HOUR).tx(&kept).await.unwrap();
    let second = bench.client.retry(jobs[0]).tx(&kept).await.unwrap();
    assert_eq!(run(&bench).await, RequestsRun::default(), "it is open");
    kept.commit().await.unwrap();
    assert_eq!((run(&bench).await.done.len(), run(&bench).await.done.len()), (1, 1));
    let outcomes = (outcome(&bench, first[0].0).await, outcome(&bench, second[0].0).await);
    assert_eq!(outcomes, (Some("cancelled".to_owned()), Some("retried".to_owned())));
    assert_eq!(state(&bench, jobs[0]).await, JobState::Available);
}

/// H49: a failed job isn't retried while another one has its unique key. A request before that one's cancel is told so, and one after it is
/// run once the other job is cancelled, whether that waits or runs.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_request_to_retry_waits_for_a_cancel_before_it() {
    let bench = Bench::new().await;
    let mut jobs = Vec::new();
    for _ in 0..2 {
        let new = bench.client.enqueue_keyed(vec![job(1).key("a")]).await.unwrap();
        jobs.push(new[0].id());
        if let [failed] = &jobs[..] {
            let claimed = bench.claim(1).await;
            assert_eq!(claimed[0].receipt.job, *failed);
            bench.finish(vec![Finished::failed_for_good(&claimed[0], b"broken")]).await;
        }
    }
    let taken = ask(&bench, &format!("retry({})", jobs[0])).await;
    assert_eq!(run(&bench).await.done.len(), 1);
    assert_eq!(outcome(&bench, taken).await.as_deref(), Some("key_taken"));

    let cancel = ask(&bench, &format!("cancel({})", jobs[1])).await;
    let retry = ask(&bench, &format!("retry({})", jobs[0])).await;
    assert_eq!(run(&bench).await.done.len(), 1);
    assert_eq!(outcome(&bench, retry).await, None);
    assert_eq!(run(&bench).await.done.len(), 1);
    let outcomes = (outcome(&bench, cancel).await, outcome(&bench, retry).await);
    assert_eq!(outcomes, (Some("cancelled".to_owned()), Some("retried".to_owned())));

    // Now the second one's turn: the first runs.
    let running = bench.claim(1).await;
    ask(&bench, &format!("cancel({}, '1 min')", jobs[0])).await;
    let retry = ask(&bench, &format!("retry({})", jobs[1])).await;
    assert_eq!(run(&bench).await.done.len(), 1);
    assert_eq!(run(&bench).await.done.len(), 0, "the handler may go on");
    let stopped = Finished::cancelled(&running[0], b"asked to");
    assert_eq!(bench.finish(vec![stopped]).await.closed.len(), 1);
    assert_eq!(run(&bench).await.done.len(), 1);
    assert_eq!(outcome(&bench, retry).await.as_deref(), Some("retried"));
}

/// Two processes run the same retry, and the second waits for the first. Meanwhile the job fails again: it is not
/// retried twice.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_request_takes_effect_once() {
    let bench = Bench::new().await;
    let failed = bench.fail(1).await[0];
    let request = ask(&bench, &format!("retry({failed})")).await;
    let (client, other) = (bench.client.clone(), bench.client.clone());
    let (staged, mut gate) = Staged::stopped(RunRequests::new(RequestId(0), 500).unwrap());
    let first = tokio::spawn(async move { client.run(staged).await });
    gate.reached().await;
    let second =
        tokio::spawn(async move { other.run(RunRequests::new(RequestId(0), 500).unwrap()).await });
    bench.blocked(1).await;
    gate.open();
    assert_eq!(first.await.unwrap().unwrap().unwrap().done.len(), 1);
    let second = second.await.unwrap().unwrap().unwrap().done;
    assert!(second.iter().all(|(_, outcome)| *outcome != RequestOutcome::Retried), "{second:?}");
    assert_eq!(outcome(&bench, request).await.as_deref(), Some("retried"));
    assert_eq!(bench.client.counts("q").await.unwrap().total(), 1);
    // One that dies before its COMMIT leaves the request.
    let waits = ask(&bench, &format!("cancel({failed})")).await;
    bench
        .client
        .run(Staged::undone(RunRequests::new(RequestId(0), 500).unwrap()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(outcome(&bench, waits).await, None);
    assert_eq!(state(&bench, failed).await, JobState::Available);
}

/// A job that waits when its cancel is committed never begins, though nobody has run the request.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_claim_honours_a_cancel_that_has_committed() {
    let bench = Bench::new().await;
    let jobs = bench.enqueue(5).await;
    let requests = [
        ask(&bench, &format!("retry({})", jobs[1])).await,
        ask(&bench, &format!("cancel({})", jobs[1])).await,
        ask(&bench, &format!("cancel({})", jobs[3])).await,
    ];
    let begun = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&begun);
    let worker = Worker::new(bench.client.clone()).queue("q", 16).maintenance(None);
    let worker = worker.handler_of("k", move |_, number: i64| {
        counted.fetch_add(1 << (4 * number), Ordering::Relaxed);
        async { Ok::<_, Failure>(()) }
    });
    let worker = worker.start().await.unwrap();
    bench.until("select count(*) from S.terminal_jobs", |n| n == 5).await;
    worker.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!(begun.load(Ordering::Relaxed), 0x10101);
    let told = [
        outcome(&bench, requests[0]).await,
        outcome(&bench, requests[1]).await,
        outcome(&bench, requests[2]).await,
    ];
    assert_eq!(told.map(Option::unwrap), ["running", "cancelled", "cancelled"]);
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.cancelled), (3, 2));
}

/// The process that does the maintenance finds requests by itself, and stops a job that runs.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_running_job_hears_of_a_request() {
    let bench = Bench::new().await;
    let (begun, mut begins) = watch::channel(false);
    let worker = Worker::new(bench.client.clone()).queue("q", 1);
    let worker = worker.fallback(move |attempt| {
        begun.send_replace(true);
        async move {
            attempt.cancelled().await;
            Err(Failure::cancelled())
        }
    });
    let worker = worker.start().await.unwrap();
    let job = bench.enqueue(1).await[0];
    soon("it runs", begins.wait_for(|begun| *begun)).await.unwrap();
    let request = ask(&bench, &format!("cancel({job})")).await;
    bench.until("select count(*) from S.terminal_jobs where state = 'cancelled'", |n| n == 1).await;
    worker.shutdown(Duration::from_secs(30)).await.unwrap();
    // The state of the job, and not only that its worker was asked; after a retry, its state now.
    assert_eq!(outcome(&bench, request).await.as_deref(), Some("cancelled"));
    bench.client.retry(job).await.unwrap();
    assert_eq!(outcome(&bench, request).await.as_deref(), Some("available"));
    assert_eq!(bench.claim(1).await.len(), 1);
    assert_eq!(outcome(&bench, request).await.as_deref(), Some("running"));
}

/// Others hold a lane for long: requests for jobs in other lanes are run meanwhile, and the rest after that.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_busy_lane_holds_up_no_other_requests() {
    let bench = Bench::new().await;
    let failed = bench.fail(1).await[0];
    let other = bench.client.enqueue(job(2).priority(3)).await.unwrap();
    let [waits, last] = bench.enqueue(2).await[..] else { panic!("two jobs") };
    let client = bench.client.clone();
    let (staged, mut gate) = Staged::stopped(Cancel::new(last));
    let holder = tokio::spawn(async move { client.run(staged).await });
    gate.reached().await;
    let busy = ask(&bench, &format!("cancel({waits})")).await;
    let rest = [
        ask(&bench, &format!("cancel({other})")).await,
        ask(&bench, &format!("retry({failed})")).await,
    ];
    run(&bench).await;
    assert_eq!(outcome(&bench, rest[0]).await.as_deref(), Some("cancelled"));
    assert_eq!(outcome(&bench, rest[1]).await.as_deref(), Some("retried"));
    assert_eq!(outcome(&bench, busy).await, None);
    gate.open();
    holder.await.unwrap().unwrap().unwrap();
    run(&bench).await;
    assert_eq!(outcome(&bench, busy).await.as_deref(), Some("cancelled"));
}

/// PostgreSQL refuses one of three retries, whenever it is run: the others are run, and that one is told as refused.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_request_that_is_always_refused_holds_up_no_others() {
    let bench = Bench::new().await;
    let failed = bench.fail(3).await;
    let refuse = "alter table S.ready_entries add constraint not_this_one check (moved_job_id is distinct from";
    bench.execute(&format!("{refuse} {})", failed[1])).await;
    let mut requests = Vec::new();
    for job in failed {
        requests.push(ask(&bench, &format!("retry({job})")).await);
    }
    let client = bench.another_client().await;
    let leader = MaintenanceService::start(client, Maintenance::default());
    bench.until("select count(*) from S.requests", |n| n == 0).await;
    leader.shutdown().await;
    for (request, expected) in requests.into_iter().zip(["retried", "refused", "retried"]) {
        assert_eq!(outcome(&bench, request).await.as_deref(), Some(expected));
    }
}

/// Outcomes are kept for a day.
#[tokio::test]
async fn outcomes_are_forgotten_after_a_day() {
    let bench = Bench::new().await;
    let requests = [ask(&bench, "cancel(1)").await, ask(&bench, "cancel(2)").await];
    run(&bench).await;
    bench
        .execute("update S.request_outcomes set settled_at = now() - interval '25 h' where request_id = 1")
        .await;
    let forget =
        awa_core::ask::ForgetRequests { after: awa_core::limits::REQUEST_KEPT_FOR, limit: 100 };
    bench.client.run(forget).await.unwrap().unwrap();
    assert_eq!(outcome(&bench, requests[0]).await.as_deref(), Some("unknown"));
    assert_eq!(outcome(&bench, requests[1]).await.as_deref(), Some("not_found"));
}

/// Arguments that can't be meant are refused at once.
#[tokio::test]
async fn wrong_requests_are_refused() {
    let bench = Bench::new().await;
    for (call, why) in [
        ("cancel(null)", "job must not be null"),
        ("retry(null)", "job must not be null"),
        ("cancel(1, null)", "grace must not be null"),
        ("cancel(1, '-1 s')", "grace is -00:00:01; it must lie between 0 s and a century"),
    ] {
        let refused = bench.sql.query(&bench.spelled(&format!("select S.{call}")), &[]).await;
        let refused = refused.unwrap_err();
        let error = refused.as_db_error().unwrap();
        assert_eq!((error.code(), error.message()), (&SqlState::INVALID_PARAMETER_VALUE, why));
    }
}

/// A queue is paused and resumed with the caller's transaction. Claims and polls don't wait for it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_pause_belongs_to_the_callers_transaction() {
    let bench = Bench::new().await;
    let mut caller = connect_to(&bench).await;
    let pausing = caller.transaction().await.unwrap();
    bench.client.pause(Some("q"), "ada", "repairs", None).tx(&pausing).await.unwrap();
    bench.enqueue(1).await;
    assert_eq!(bench.claim(1).await.len(), 1, "it is open");
    assert!(bench.client.pauses().await.unwrap().is_empty());
    pausing.commit().await.unwrap();
    assert_eq!(bench.client.pauses().await.unwrap()[0].by, "ada");
    let resuming = caller.transaction().await.unwrap();
    bench.client.resume(Some("q")).tx(&resuming).await.unwrap();
    let refused = bench.client.resume(Some("q")).await.unwrap_err();
    assert_eq!(refused.as_refusal(), Some(Refusal::LockTimeout), "it doesn't wait for ever");
    resuming.commit().await.unwrap();
    assert!(bench.client.pauses().await.unwrap().is_empty());
}

mod slow {
    use super::*;

    /// 4,000 requests of one transaction, for jobs that wait in several lanes, for a time, and that failed.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn many_requests_are_run_together() {
        let bench = Bench::new().await;
        for _ in 0..2 {
            bench.fail(500).await;
        }
        let priorities = (0..2_000).map(|n| job(n).priority(1 + n % 4));
        bench.client.enqueue_many(priorities).await.unwrap();
        bench.client.enqueue_many((0..1_000).map(|n| job(n).run_in(HOUR))).await.unwrap();
        let begun = std::time::Instant::now();
        bench
            .execute(
                "select S.retry(job_id) from S.done_entries;
             select S.cancel(job_id) from S.ready_entries r
              where not exists (select from S.done_entries d where d.job_id = r.job_id);
             select S.cancel(job_id) from S.deferred_jobs",
            )
            .await;
        assert_eq!(bench.rows("requests").await, 4_000);
        let client = bench.another_client().await;
        let leader = MaintenanceService::start(client, Maintenance::default());
        bench.until("select count(*) from S.requests", |n| n == 0).await;
        println!("4,000 requests: {:?}", begun.elapsed());
        leader.shutdown().await;
        let counts = bench.client.counts("q").await.unwrap();
        assert_eq!((counts.available, counts.cancelled, counts.failed), (1_000, 3_000, 0));
    }
}
