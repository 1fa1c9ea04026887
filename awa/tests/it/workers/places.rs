//! Jobs that a worker claims before it has a place for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use awa::{Attempt, Worker};
use tokio::sync::{Semaphore, mpsc};

use crate::common::asserts::Asserts;
use crate::common::{Bench, job};

const GRACE: Duration = Duration::from_secs(30);
const PLACES: usize = 4;

fn worker(bench: &Bench) -> Worker {
    Worker::new(bench.client.clone()).queue("q", PLACES as u32).maintenance(None)
}

/// Jobs begin in the order of their claims, and no more at a time than allowed. On one thread, so
/// that the order is certain.
#[tokio::test]
async fn jobs_begin_in_order_as_places_come_free() {
    const JOBS: usize = 300;
    let (bench, asserts) = (Bench::new().await, Asserts::default());
    let ids = bench.client.enqueue_many(vec![job(1); JOBS]).await.unwrap();
    let (begun, mut order) = mpsc::unbounded_channel();
    let running = Arc::new(AtomicUsize::new(0));
    let handler = move |attempt: Attempt| {
        let (begun, running) = (begun.clone(), running.clone());
        async move {
            begun.send(attempt.job()).unwrap();
            assert!(running.fetch_add(1, Ordering::SeqCst) < PLACES);
            tokio::task::yield_now().await;
            running.fetch_sub(1, Ordering::SeqCst);
            Ok(())
        }
    };
    let working = worker(&bench).fallback(asserts.fallback(handler)).start().await.unwrap();
    for id in ids {
        assert_eq!(order.recv().await, Some(id));
    }
    let stats = working.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.completed, stats.failed, stats.handed_back), (JOBS as u64, 0, 0));
}

/// Handlers hang all at once, though the last ones took no time: what waits behind them is handed back, and
/// another worker does it. It is not counted as a try.
#[tokio::test(flavor = "multi_thread")]
async fn what_waits_in_vain_goes_to_another_worker() {
    const JOBS: usize = 400;
    let bench = Bench::new().await;
    bench.client.enqueue_many(vec![job(1).max_attempts(1); JOBS]).await.unwrap();
    // So many handlers go through, and the next ones wait for more.
    let open = Arc::new(Semaphore::new(JOBS / 2));
    let gate = open.clone();
    let hanging = worker(&bench).fallback(move |_| {
        let gate = gate.clone();
        async move {
            gate.acquire().await?.forget();
            Ok(())
        }
    });
    let hanging = hanging.start().await.unwrap();
    hanging.watch().wait_for(|stats| stats.handed_back > 0).await.unwrap();

    let other = worker(&bench).fallback(|_| async { Ok(()) }).start().await.unwrap();
    let rest = (JOBS / 2 - PLACES) as u64;
    other.watch().wait_for(|stats| stats.completed == rest).await.unwrap();
    open.add_permits(PLACES);
    let (hung, did) =
        (hanging.shutdown(GRACE).await.unwrap(), other.shutdown(GRACE).await.unwrap());
    assert_eq!((hung.completed, hung.failed), ((JOBS / 2 + PLACES) as u64, 0));
    assert_eq!(hung.claimed, hung.completed + hung.handed_back, "{hung:?}");
    assert_eq!((did.completed, did.failed, did.handed_back), (rest, 0, 0));
}
