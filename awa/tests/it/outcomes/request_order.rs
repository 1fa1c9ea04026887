//! Requests that are still pending when someone cancels or retries the same job directly.

use std::collections::BTreeSet;
use std::time::Duration;

use awa::admin::Selection;
use awa::{JobId, JobState, testing};
use awa_core::action::CancelAfterRequests;
use awa_core::ask::AppendRequests;
use awa_core::ops::RunRequests;
use awa_core::{Asked, RequestId, RequestOutcome};

use crate::common::{Bench, job};

const HOUR: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug)]
enum Order {
    RequestCancel,
    RequestRetry,
    Cancel,
    Retry,
}

/// Every sequence of this many orders.
fn sequences(length: u32) -> impl Iterator<Item = Vec<Order>> {
    let all = [Order::RequestCancel, Order::RequestRetry, Order::Cancel, Order::Retry];
    (0..1usize << (2 * length))
        .map(move |bits| (0..length).map(|at| all[(bits >> (2 * at)) & 3]).collect())
}

async fn request(bench: &Bench, job: JobId, asked: Asked) -> RequestId {
    bench.client.run(AppendRequests { asked: vec![(job, asked)] }).await.unwrap().unwrap()[0]
}

async fn cancel(bench: &Bench, job: JobId, path: usize) {
    let client = &bench.client;
    match path {
        0 => _ = client.cancel(&[job], HOUR).await.unwrap(),
        1 => _ = client.cancel_waiting(job).await.unwrap(),
        _ => _ = client.jobs(Selection::ids([job])).cancel(HOUR).await.unwrap(),
    }
}

async fn retry(bench: &Bench, job: JobId, path: usize) {
    let client = &bench.client;
    match path {
        0 => _ = client.retry(job).await.unwrap(),
        1 => _ = client.retry_fresh(job).await.unwrap(),
        _ => _ = client.jobs(Selection::ids([job])).retry().await.unwrap(),
    }
}

async fn run_requests(bench: &Bench) {
    let run = RunRequests::new(RequestId(0), 500).unwrap();
    while !bench.client.run(run.clone()).await.unwrap().unwrap().done.is_empty() {}
}

async fn will_run(bench: &Bench, job: JobId) -> bool {
    !bench.client.load(job).await.unwrap().unwrap().state.is_terminal()
}

/// Returns whether the job should run. The last order decides, except for a direct retry that was reported as skipped.
async fn give(bench: &Bench, job: JobId, orders: &[Order], path: usize) -> bool {
    let mut should_run = will_run(bench, job).await;
    for order in orders {
        let before = will_run(bench, job).await;
        match order {
            Order::RequestCancel => {
                request(bench, job, Asked::Cancel { grace: HOUR.into() }).await;
                should_run = false;
            }
            Order::RequestRetry => {
                request(bench, job, Asked::Retry).await;
                should_run = true;
            }
            Order::Cancel => {
                cancel(bench, job, path).await;
                should_run = false;
            }
            Order::Retry => retry(bench, job, path).await,
        }
        if will_run(bench, job).await != before {
            should_run = !before;
        }
    }
    should_run
}

#[tokio::test]
#[ignore = "large"]
async fn the_last_order_decides_whether_a_job_runs() {
    let bench = Bench::new().await;
    let cases = Vec::from_iter(
        sequences(3).flat_map(|orders| (0..3).map(move |path| (orders.clone(), path))),
    );
    let mut jobs = bench.fail(cases.len()).await;
    for (at, _) in cases.iter().enumerate() {
        let new = if at % 2 == 0 { job(1).key(&format!("{at}")) } else { job(1).run_in(HOUR) };
        jobs.push(bench.client.enqueue_keyed(vec![new]).await.unwrap()[0].id());
    }
    let mut expected = Vec::new();
    for (job, (orders, path)) in jobs.iter().zip(cases.iter().cycle()) {
        expected.push((*job, orders, path, give(&bench, *job, orders, *path).await));
    }
    run_requests(&bench).await;
    let mut wrong = Vec::new();
    for (job, orders, path, should_run) in expected {
        if will_run(&bench, job).await != should_run {
            wrong.push(format!("job {job}, path {path}: {orders:?}"));
        }
    }
    assert_eq!(wrong, [""; 0]);
    assert_eq!(bench.rows("requests").await, 0);
}

#[tokio::test]
async fn a_withdrawn_request_reports_the_state_of_its_job() {
    let bench = Bench::new().await;
    let job = bench.fail(1).await[0];
    let to_cancel = request(&bench, job, Asked::Cancel { grace: HOUR.into() }).await;
    retry(&bench, job, 0).await;
    let to_retry = request(&bench, job, Asked::Retry).await;
    cancel(&bench, job, 0).await;
    run_requests(&bench).await;
    assert_eq!(bench.client.load(job).await.unwrap().unwrap().state, JobState::Cancelled);
    for request in [to_cancel, to_retry] {
        let sql = bench.spelled("select S.request_outcome($1)");
        let outcome: String = bench.sql.query_one(&sql, &[&request.0]).await.unwrap().get(0);
        assert_eq!(outcome, "available");
    }
}

/// A parent that is retried before its child fails again. The order must hold across jobs, and across the leader's pages.
#[tokio::test]
#[ignore = "large"]
async fn requested_retries_take_effect_in_their_order() {
    let client = testing::client(&["q"]).await.unwrap();
    for (bits, limit) in (0..1usize << 10).flat_map(|bits| [(bits, 2), (bits, 500)]) {
        let jobs = client.enqueue_many([0, 1].map(|n| job(n).run_in(HOUR))).await.unwrap();
        client.cancel_waiting(jobs[1]).await.unwrap();
        let verbs = [Asked::Cancel { grace: HOUR.into() }, Asked::Retry];
        let order = |at: usize| (jobs[(bits >> (2 * at)) & 1], verbs[(bits >> (2 * at + 1)) & 1]);
        let asked = Vec::from_iter((0..5).map(order));
        client.run(AppendRequests { asked: asked.clone() }).await.unwrap().unwrap();

        let mut after = RequestId(0);
        let mut retries = Vec::new();
        let mut left = asked.len();
        while left > 0 {
            let run = client.run(RunRequests::new(after, limit).unwrap()).await.unwrap().unwrap();
            assert!(!run.done.is_empty() || after != RequestId(0), "{asked:?} are stuck");
            left -= run.done.len();
            after = run.last.unwrap_or(RequestId(0));
            let retried = run.done.iter().filter(|(_, it)| *it == RequestOutcome::Retried);
            retries.extend(BTreeSet::from_iter(retried.map(|(request, _)| request.id)));
        }
        assert!(retries.is_sorted(), "{asked:?} in pages of {limit}: {retries:?}");
        client.cancel(&jobs, HOUR).await.unwrap();
    }
}

/// Cancellations of running jobs come first, and a parent's cancellation must still find the retry of its child pending.
#[tokio::test]
async fn a_retry_that_waits_its_turn_keeps_its_place_among_other_requests() {
    let bench = Bench::new().await;
    let failed = bench.fail(1).await[0];
    let running = bench.enqueue(1).await[0];
    assert_eq!(bench.claim(1).await.len(), 1);
    let waiting = bench.enqueue(2).await;
    let to_cancel = Asked::Cancel { grace: HOUR.into() };
    let asked = vec![
        (running, to_cancel),
        (waiting[0], to_cancel),
        (failed, Asked::Retry),
        (waiting[0], Asked::Retry),
        (waiting[1], to_cancel),
    ];
    let ids = bench.client.run(AppendRequests { asked }).await.unwrap().unwrap();
    let mut runs = Vec::new();
    let mut next = Some(RequestId(0));
    while let Some(after) = next {
        let run = bench.client.run(RunRequests::new(after, 500).unwrap()).await.unwrap().unwrap();
        runs.push(BTreeSet::from_iter(run.done.iter().map(|(request, _)| request.id)));
        next = run.last;
    }
    let expected = [0..1, 1..2, 2..5, 5..5].map(|at| BTreeSet::from_iter(ids[at].iter().copied()));
    assert_eq!(runs, expected);
}

/// The earlier retry may revive the job, which the cancellation must then find.
#[tokio::test]
async fn the_cancellation_of_a_failed_job_waits_for_earlier_retries() {
    let bench = Bench::new().await;
    let failed = bench.fail(4).await;
    let to_cancel = Asked::Cancel { grace: HOUR.into() };
    let done_after = async |after: RequestId| {
        let run = bench.client.run(RunRequests::new(after, 500).unwrap()).await.unwrap().unwrap();
        Vec::from_iter(run.done.iter().map(|(request, _)| request.id))
    };

    // This retry is behind another request for its job.
    let first = request(&bench, failed[0], to_cancel).await;
    let retry = request(&bench, failed[0], Asked::Retry).await;
    let last = request(&bench, failed[1], to_cancel).await;
    assert_eq!(done_after(RequestId(0)).await, [first]);
    assert_eq!(done_after(RequestId(0)).await, [retry, last]);

    // The leader has moved past this one, as it does if a lock delays it.
    let retry = request(&bench, failed[2], Asked::Retry).await;
    let last = request(&bench, failed[3], to_cancel).await;
    assert!(done_after(retry).await.is_empty());
    assert_eq!(done_after(RequestId(0)).await, [retry, last]);
}

/// The cancellation has found both jobs failed, and the last pending request has revived one since.
#[tokio::test]
async fn a_cancellation_follows_a_failed_job_that_has_just_been_revived() {
    let bench = Bench::new().await;
    let jobs = bench.fail(2).await;
    request(&bench, jobs[0], Asked::Retry).await;
    run_requests(&bench).await;

    let cancel = CancelAfterRequests { jobs: jobs.clone(), grace: HOUR.into() };
    bench.client.run(cancel).await.unwrap().unwrap();
    assert_eq!(bench.rows("requests").await, 1);
    run_requests(&bench).await;
    assert!(!will_run(&bench, jobs[0]).await);
}
