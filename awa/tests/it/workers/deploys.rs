//! Deploys: a worker that must be gone before it is killed.

use std::time::Duration;

use awa::{Failure, RunningWorker, Worker, WorkerStats};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::common::asserts::Asserts;
use crate::common::faults::{private, soon};
use crate::common::{Bench, job};

async fn attempted(working: &RunningWorker, is_so: impl Fn(&WorkerStats) -> bool) {
    soon("the attempts", working.watch().wait_for(|s| is_so(s))).await.unwrap();
}

/// H70: the server answers nothing while a handler hangs, a job's end is to be stored and maintenance is under way. A
/// worker that has 8 s ends all the same, and says what it could not store. `ShutdownLimits` divides the time, and its
/// test compares the parts.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits"]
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
#[ignore = "slow tier"]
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
