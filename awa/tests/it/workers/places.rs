//! Jobs that a worker claims before it has a place for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use awa::{Attempt, Worker};
use tokio::sync::mpsc;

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
#[ignore = "slow tier"]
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
