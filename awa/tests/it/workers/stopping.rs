//! Work that outlives its handler's future learns that it must stop, and why.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobState, StopReason, Worker};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::common::faults::soon;
use crate::common::{Bench, WAIT_MAX, job};

const GRACE: Duration = Duration::from_secs(30);

/// Blocks until the attempt is stopping.
fn block(attempt: &Attempt) -> Option<StopReason> {
    let start = std::time::Instant::now();
    while !attempt.is_stopping() && start.elapsed() < WAIT_MAX {
        std::thread::sleep(Duration::from_millis(2));
    }
    attempt.stop_reason()
}

/// The reasons that an attempt's blocking thread and its spawned task were given.
type Heard = tokio::task::JoinHandle<[Option<StopReason>; 2]>;

/// A worker whose handler spawns work. With args 0 it then hangs, and with 1 it returns.
fn spawning(client: &Client) -> (Worker, UnboundedReceiver<Heard>) {
    let (start, started) = unbounded_channel();
    let worker = Worker::new(client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.handler_of("k", move |attempt, returns: i64| {
        let stopping = tokio::spawn(attempt.stopping());
        let blocking = tokio::task::spawn_blocking(move || block(&attempt));
        let heard = async { [blocking.await.unwrap(), stopping.await.ok()] };
        start.send(tokio::spawn(heard)).unwrap();
        async move { if returns == 1 { Ok(()) } else { std::future::pending().await } }
    });
    (worker, started)
}

async fn next<T>(started: &mut UnboundedReceiver<T>) -> T {
    soon("a handler starts", started.recv()).await.unwrap()
}

async fn assert_heard(heard: Heard, reason: StopReason) {
    assert_eq!(soon("the work stops", heard).await.unwrap(), [Some(reason); 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn spawned_work_learns_why_it_must_stop() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let (worker, mut started) = spawning(client);
    let working = worker.start().await.unwrap();

    client.enqueue(job(1)).await.unwrap();
    assert_heard(next(&mut started).await, StopReason::Ended).await;

    client.enqueue(job(0).deadline(Duration::from_millis(50)).max_attempts(1)).await.unwrap();
    assert_heard(next(&mut started).await, StopReason::Deadline).await;

    // The work hears of a cancellation at once, not when the grace period ends.
    let id = client.enqueue(job(0)).await.unwrap();
    let (heard, canceller) = (next(&mut started).await, client.clone());
    let patient = tokio::spawn(async move { canceller.cancel(&[id], WAIT_MAX * 2).await });
    assert_heard(heard, StopReason::Cancelled).await;
    patient.abort();
    client.cancel(&[id], Duration::ZERO).await.unwrap();

    client.enqueue(job(0)).await.unwrap();
    let heard = next(&mut started).await;
    assert_eq!(working.shutdown(Duration::ZERO).await.unwrap().handed_back, 1);
    assert_heard(heard, StopReason::Shutdown).await;

    let (worker, mut started) = spawning(client);
    let working = worker.start().await.unwrap();
    let heard = next(&mut started).await;
    drop(working);
    assert_heard(heard, StopReason::Shutdown).await;
}

/// The handler returns by itself here, so the outcome comes from `Failure::stopped`.
#[tokio::test(flavor = "multi_thread")]
async fn a_handler_that_stops_when_asked_ends_as_if_aborted() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let (start, mut started) = unbounded_channel();
    let worker = Worker::new(client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.handler_of("k", move |attempt, waits: i64| {
        start.send(()).unwrap();
        async move {
            if waits == 1 {
                // The attempt's own task is blocked, and still sees each reason.
                tokio::task::block_in_place(|| block(&attempt));
            }
            Err(Failure::from(Failure::stopped().into_error()))
        }
    });
    let working = worker.start().await.unwrap();
    let unasked = job(0).max_attempts(1);
    let overdue = job(1).deadline(Duration::from_millis(50)).max_attempts(1);
    let ids = client.enqueue_many([unasked, overdue, job(1), job(1)]).await.unwrap();
    for _ in 0..3 {
        next(&mut started).await;
    }
    client.cancel(&ids[2..3], GRACE).await.unwrap();
    next(&mut started).await;
    working.shutdown(Duration::ZERO).await.unwrap();
    let expected = [
        (JobState::Failed, 1, "stopped before finishing"),
        (JobState::Failed, 1, "did not finish by its deadline"),
        (JobState::Cancelled, 1, "stopped before finishing"),
        (JobState::Available, 0, ""),
    ];
    for (id, (state, attempts, error)) in ids.into_iter().zip(expected) {
        let row = client.load(id).await.unwrap().unwrap();
        assert_eq!((row.state, row.attempt.0), (state, attempts), "{row:?}");
        assert!(row.payload.as_deref().unwrap_or_default().contains(error), "{row:?}");
    }
}
