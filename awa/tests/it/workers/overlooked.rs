//! Jobs, ends and deadlines that a worker could overlook, because of late commits, full buffers and
//! slow claims.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use awa::{Client, ClientOptions, Worker};
use awa_core::ops::Claim;
use awa_core::{Window, limits};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::common;
use crate::common::faults::{soon, until};
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, job};

const HOUR: Duration = Duration::from_secs(3600);

/// H02: a job whose transaction commits after later ones were claimed, and of which nobody is told, is found by a poll,
/// and the claim that follows takes it. The worker has one connection, so that what it knows of the lane holds.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_that_commits_late_is_found_by_a_poll() {
    let bench = Bench::new().await;
    let options = ClientOptions { connections: 1, ..ClientOptions::default() };
    let client = Client::connect_with(&bench.granted_url, &bench.schema, options).await.unwrap();
    let worker = Worker::new(client).queue("q", 4).maintenance(None);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    let mut stats = working.watch();
    let mut producer = common::connect_to(&bench).await;
    for n in [0, 3, 6] {
        bench.enqueue(1).await;
        soon("the first", stats.wait_for(|s| s.completed == n + 1)).await.unwrap();
        let late = producer.transaction().await.unwrap();
        bench.client.enqueue_many(vec![job(2)]).tx(&late).await.unwrap();
        bench.enqueue(1).await;
        soon("the later one", stats.wait_for(|s| s.completed == n + 2)).await.unwrap();
        late.commit().await.unwrap();
        soon("the late one", stats.wait_for(|s| s.completed == n + 3)).await.unwrap();
    }
    working.shutdown(HOUR).await.unwrap();
}

/// More attempts end than can be held while the server stores none. None of the ends is lost, also when the worker is
/// told to stop meanwhile.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn ends_that_have_to_wait_are_stored() {
    // 1,024 ends are held by the batcher, 512 wait for it, 1,024 for those, and 500 for a place among these.
    const JOBS: usize = 4_000;
    const ENDED: usize = 2_400;
    let bench = Bench::new().await;
    bench.client.copy(vec![job(1); JOBS]).await.unwrap();
    bench.execute("begin; lock table S.receipt_completion_batches in share mode").await;
    let ended = Arc::new(AtomicUsize::new(0));
    let counting = Arc::clone(&ended);
    let worker = Worker::new(bench.client.clone()).queue("q", 500).maintenance(None);
    let worker = worker.fallback(move |_| {
        counting.fetch_add(1, Ordering::Relaxed);
        async { Ok(()) }
    });
    let working = worker.start().await.unwrap();
    until("many end", async || ended.load(Ordering::Relaxed) >= ENDED).await;
    let stopping = tokio::spawn(working.shutdown(HOUR));
    bench.execute("commit").await;
    let stats = soon("the end", stopping).await.unwrap().unwrap();
    assert_eq!(stats.claimed, stats.completed + stats.handed_back, "{stats:?}");
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.running, counts.completed as u64), (0, stats.completed));
    assert_eq!(counts.total(), JOBS as i64);
}

/// H60: a claim that lands after the worker was told to stop is handed back whole.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn all_jobs_of_a_claim_that_lands_too_late_are_handed_back() {
    let bench = Bench::new().await;
    let holder = hold_lane(&bench).await;
    bench.enqueue(3).await;
    let worker = Worker::new(bench.client.clone()).queue("q", 8).maintenance(None);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    bench.blocked_by(holder.pid()).await;
    let mut stopping = Box::pin(working.shutdown(HOUR));
    tokio::select! {
        biased;
        ended = &mut stopping => panic!("over at once: {ended:?}"),
        () = std::future::ready(()) => {}
    }
    drop(holder);
    let stats = soon("the end", stopping).await.unwrap();
    assert_eq!((stats.claimed, stats.handed_back), (3, 3));
    assert_eq!(bench.client.counts("q").await.unwrap().available, 3);
}

/// A transaction that holds the lock of a lane: a claim waits for it.
async fn hold_lane(bench: &Bench) -> Stepwise<Claim> {
    let lane = bench.lane().await;
    let claim = Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, None).unwrap();
    let mut holder = Stepwise::begin(bench, claim).await;
    holder.until("ClaimReady").await;
    holder
}

/// A handler's time counts from before its claim was sent, however long that took: the server gives the job to another
/// worker by its own clock, and this one must have stopped by then.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn time_that_a_claim_took_is_no_time_for_the_handler() {
    let bench = Bench::new().await;
    let holder = hold_lane(&bench).await;
    bench.enqueue(1).await;
    let (told, mut deadlines) = mpsc::unbounded_channel();
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.deadline(Some(HOUR)).fallback(move |attempt| {
        told.send(attempt.deadline()).unwrap();
        async { Ok(()) }
    });
    let working = worker.start().await.unwrap();
    bench.blocked_by(holder.pid()).await;
    let sent_before = Instant::now();
    drop(holder);
    let deadline = soon("the job", deadlines.recv()).await.unwrap().unwrap();
    assert!(deadline <= sent_before + HOUR);
    working.shutdown(HOUR).await.unwrap();
}
