//! Deploys: an old worker beside jobs of a newer release, and a worker that must be gone before it is killed.

use std::time::Duration;

use awa::{Failure, Job, JobId, JobState, RunningWorker, Worker, WorkerStats};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::common::asserts::Asserts;
use crate::common::faults::{private, soon};
use crate::common::{Bench, job};

async fn attempted(working: &RunningWorker, is_so: impl Fn(&WorkerStats) -> bool) {
    soon("the attempts", working.watch().wait_for(|s| is_so(s))).await.unwrap();
}

/// H69: in a rolling deploy an old worker gets a kind that it doesn't know, and args of a newer
/// shape. Neither fails for good, and no second attempt is used up within a minute; the new worker
/// does both.
#[tokio::test(flavor = "multi_thread")]
async fn another_worker_runs_what_an_old_one_can_t() {
    let bench = Bench::new().await;
    let of_kind = |kind| Job::new(kind, &"text").queue("q").max_attempts(2);
    let jobs = ["reshaped", "new"].map(of_kind);
    let ids = bench.client.enqueue_many(jobs.to_vec()).await.unwrap();
    let worker = || Worker::new(bench.client.clone()).queue("q", 8).maintenance(None);

    let old = worker().handler_of("reshaped", |_, _: i64| async { Ok(()) }).start().await.unwrap();
    attempted(&old, |s| s.snoozed == 2).await;
    old.shutdown(Duration::from_secs(30)).await.unwrap();
    let state = async |id: JobId| {
        let row = bench.client.load(id).await.unwrap().unwrap();
        (row.state, row.attempt.0)
    };
    for id in &ids {
        assert_eq!(state(*id).await, (JobState::Scheduled, 0));
    }
    let pause = "select min(extract(epoch from run_at - now())) from S.deferred_jobs";
    assert!(bench.number(pause).await > 0);

    bench.execute("update S.deferred_jobs set run_at = now()").await;
    bench.client.promote_due(10).await.unwrap();
    let new = worker().fallback(|_| async { Ok(()) }).start().await.unwrap();
    attempted(&new, |s| s.completed == 2).await;
    new.shutdown(Duration::from_secs(30)).await.unwrap();
    for id in ids {
        assert_eq!(state(id).await, (JobState::Completed, 1));
    }
}

/// H70: the server answers nothing while a handler hangs, a job's end is to be stored and maintenance is under way. A
/// worker that has 8 s ends all the same, and says what it could not store. `ShutdownLimits` divides the time, and its
/// test compares the parts.
#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_is_over_within_its_grace() {
    let server = private(&[]);
    let bench = Bench::at(server.url(), "awa").await;
    bench.enqueue(2).await;
    let (begun, mut running) = mpsc::unbounded_channel();
    let handler = move |_, n: i64| {
        begun.send(()).unwrap();
        async move { if n == 0 { std::future::pending().await } else { Err(Failure::retry("no")) } }
    };
    let worker = Worker::new(bench.client.clone()).queue("q", 8).handler_of("k", handler);
    let working = worker.start().await.unwrap();
    let mut maintained = working.maintenance().unwrap().watch();
    soon("a leader", maintained.wait_for(|s| s.leading)).await.unwrap();
    attempted(&working, |s| s.failed == 1).await;
    bench.client.enqueue(job(1)).await.unwrap();
    for _ in 0..3 {
        running.recv().await.unwrap();
    }
    server.freeze().unwrap();
    // Generous, for slow machines: without its limit the shutdown took more than 100 s.
    let ended = timeout(Duration::from_secs(90), working.shutdown(Duration::from_secs(8))).await;
    let lost = ended.expect("the shutdown waits for the server").unwrap_err();
    assert!(lost.unstored().is_some_and(|lost| lost >= 1), "{lost}");
    server.thaw().unwrap();
}

/// A handler's assertion that fails would only be one more attempt: the test fails for it all the same.
#[tokio::test(flavor = "multi_thread")]
#[should_panic(expected = "an assertion in a handler failed")]
async fn an_assertion_in_a_handler_fails_the_test() {
    let (bench, asserts) = (Bench::new().await, Asserts::default());
    bench.enqueue(1).await;
    let handler = asserts.handler(|_, n: i64| async move {
        tokio::task::yield_now().await;
        assert_eq!(n, 1, "it is 0");
        Ok(())
    });
    let worker = Worker::new(bench.client.clone()).queue("q", 1).handler_of("k", handler);
    let working = worker.start().await.unwrap();
    attempted(&working, |s| s.failed == 1).await;
    working.shutdown(Duration::from_secs(30)).await.unwrap();
}
