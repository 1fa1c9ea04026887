//! Jobs of low priority under a steady stream of urgent ones: they wait no longer than stated, and
//! their bodies are unchanged however their attempts end.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Attempt, CancelOutcome, Client, Failure, Instant, Job, JobId, JobState, Worker};
use awa_core::ops::{Claim, ClaimOutcome, Finished};
use awa_core::{ClaimedJob, LaneId, Window, limits};
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::common;
use crate::common::{Bench, WAIT_MAX, job};

/// Number of urgent jobs that wait all the time.
const URGENT: i64 = 600;
/// The bound that [`awa_core::runtime::scheduler::Scheduler::longest_wait`] states for a queue of
/// four lanes.
const LONGEST_WAIT: u64 = 8 * 4;

fn low(kind: &str) -> Job {
    let job = Job::new(kind, &json!({"of": kind, "large": "x".repeat(5_000)}));
    let job = job.queue("q").priority(4).max_attempts(9);
    job.tag("red").metadata("trace", json!(kind))
}

/// All fields that must stay as they were enqueued.
#[derive(Clone, Debug, PartialEq)]
struct Body {
    args: Value,
    tags: Value,
    metadata: Value,
    priority: i16,
    max_attempts: i16,
    created_at: Instant,
}

async fn whole(bench: &Bench, id: JobId) -> (JobState, Body) {
    let row = bench.client.load(id).await.unwrap().unwrap();
    let payload: Value = serde_json::from_str(&row.payload.unwrap()).unwrap();
    let body = Body {
        args: serde_json::from_str(&row.args.unwrap()).unwrap(),
        tags: payload["tags"].clone(),
        metadata: payload["metadata"].clone(),
        priority: row.priority.0,
        max_attempts: row.max_attempts,
        created_at: row.created_at,
    };
    (row.state, body)
}

async fn claim_low(bench: &Bench) -> Vec<ClaimedJob> {
    let lane = "select lane_id from S.queue_lanes where queue = 'q' and priority = 4";
    let lane = LaneId(bench.number(lane).await);
    let claim = Claim::new(lane, Window::default(), 9, limits::CLAIM_BYTES_MAX, None).unwrap();
    match bench.client.run(claim).await.unwrap().unwrap() {
        ClaimOutcome::Claimed { jobs, .. } => jobs,
        other => panic!("{other:?}"),
    }
}

/// Ends an attempt as the job's kind says; `again` if the job had an attempt before.
async fn end(
    attempt: Attempt,
    again: bool,
    client: Client,
    stuck: Arc<Notify>,
) -> Result<(), Failure> {
    match attempt.kind() {
        "fail" => Err(Failure::permanent("no")),
        "retry" => Err(Failure::retry_after("later", Duration::ZERO)),
        "hand_back" if !again => {
            client.hand_back(&attempt, "not now").await.map_err(Failure::retry)?;
            // The job is now behind all others that wait, and one that never ends is behind it.
            client.enqueue(low("stuck")).await.map(drop).map_err(Failure::retry)
        }
        "stuck" => {
            stuck.notify_one();
            std::future::pending().await
        }
        _ => Ok(()),
    }
}

/// H10, H16: six hundred urgent jobs wait, and one runs at a time. Those of the lowest priority are taken
/// between them, none after more claims than are stated. However the attempt of one so taken ends (completed,
/// failed, to be retried, handed back, rescued, cancelled after that), its body is as it was enqueued; also
/// when it is claimed again, and retried after that.
#[allow(clippy::too_many_lines, reason = "one way out of an attempt after the other")]
#[tokio::test(flavor = "multi_thread")]
async fn low_priority_has_its_turns_and_its_jobs_stay_whole() {
    let bench = Bench::new().await;
    let urgent = (0..URGENT).map(|n| job(n).priority(1)).collect();
    bench.client.copy(urgent).await.unwrap();
    let kinds = ["complete", "fail", "retry", "hand_back"];
    let mut ids = bench.client.enqueue_many(kinds.map(low).to_vec()).await.unwrap();
    let mut before = Vec::new();
    for id in &ids {
        before.push(whole(&bench, *id).await.1);
    }
    // Counts the urgent jobs that had run when each of the others began.
    let (ran, began) = (Arc::new(AtomicU64::new(0)), Arc::new(Mutex::new(Vec::new())));
    let stuck = Arc::new(Notify::new());
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let working = worker
        .handler_of("k", {
            let ran = Arc::clone(&ran);
            move |_, _: i64| {
                ran.fetch_add(1, Ordering::SeqCst);
                async { Ok(()) }
            }
        })
        .fallback({
            let (began, stuck, client) =
                (Arc::clone(&began), Arc::clone(&stuck), bench.client.clone());
            move |attempt| {
                let mut began = began.lock().unwrap();
                let again = began.iter().any(|(job, _)| *job == attempt.job());
                began.push((attempt.job(), ran.load(Ordering::SeqCst)));
                end(attempt, again, client.clone(), Arc::clone(&stuck))
            }
        })
        .start()
        .await
        .unwrap();
    tokio::time::timeout(WAIT_MAX, stuck.notified()).await.unwrap();
    // Wait until earlier ends are stored; then the worker dies.
    while bench.client.counts("q").await.unwrap().running > 1 {
        common::pause().await;
    }
    drop(working);
    let began = began.lock().unwrap().clone();
    assert_eq!(began.len(), 6, "one of them twice");
    ids.push(began[5].0);
    before.push(whole(&bench, ids[4]).await.1);
    let mut last = 0;
    for (_, ran) in began {
        assert!(
            ran - last < LONGEST_WAIT,
            "{ran} urgent jobs ran, {last} before the one before it"
        );
        last = ran;
    }
    let waiting = bench.client.counts("q").await.unwrap().available;
    assert!(waiting > URGENT / 2, "{waiting} urgent jobs wait all the while");

    bench.execute("update S.lease_claim_batches set deadline_at = now() - interval '1 s'").await;
    assert_eq!(bench.client.rescue_overdue(10).await.unwrap().closed.len(), 1);
    let [completed, failed, retryable, handed_back, rescued] = ids[..] else { panic!("{ids:?}") };
    let ended = [
        (completed, JobState::Completed),
        (failed, JobState::Failed),
        (retryable, JobState::Retryable),
        (handed_back, JobState::Completed),
        (rescued, JobState::Retryable),
    ];
    for ((id, state), body) in ended.into_iter().zip(before.clone()) {
        assert_eq!(whole(&bench, id).await, (state, body));
    }
    assert_eq!(bench.client.cancel_waiting(rescued).await.unwrap(), CancelOutcome::Cancelled);
    assert_eq!(whole(&bench, rescued).await, (JobState::Cancelled, before[4].clone()));

    assert_eq!(bench.client.promote_due(10).await.unwrap(), 1);
    assert_eq!(whole(&bench, retryable).await, (JobState::Available, before[2].clone()));
    let again = claim_low(&bench).await;
    assert_eq!(again.iter().map(|job| job.receipt.job).collect::<Vec<_>>(), [retryable]);
    bench.finish(vec![Finished::failed_for_good(&again[0], b"no more")]).await;
    for (id, place) in [(failed, 1), (retryable, 2)] {
        assert_eq!(whole(&bench, id).await, (JobState::Failed, before[place].clone()));
        assert_eq!(bench.client.retry(id).await.unwrap().retried, [id]);
        assert_eq!(whole(&bench, id).await, (JobState::Available, before[place].clone()));
    }
    assert_eq!(claim_low(&bench).await.len(), 2);
}

/// H10: workers don't know of one another's claims. Between two jobs of the lowest priority no more urgent ones begin than
/// the bound says, for each worker.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn low_priority_has_its_turns_beside_several_workers() {
    const WORKERS: u64 = 3;
    let bench = Bench::new().await;
    let urgent = (0..URGENT).map(|n| job(n).priority(1)).collect();
    bench.client.copy(urgent).await.unwrap();
    bench.client.enqueue_many((0..4).map(|_| low("low"))).await.unwrap();
    // Jobs in the order in which they began: whether they were urgent.
    let began = Arc::new(Mutex::new(Vec::new()));
    let mut working = Vec::new();
    for _ in 0..WORKERS {
        let begins = Arc::clone(&began);
        let begin = move |attempt: Attempt| {
            begins.lock().unwrap().push(attempt.kind() == "k");
            async { Ok(()) }
        };
        let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
        working.push(worker.fallback(begin).start().await.unwrap());
    }
    while bench.client.counts("q").await.unwrap().completed < URGENT + 4 {
        common::pause().await;
    }
    for working in working {
        working.shutdown(Duration::from_secs(10)).await.unwrap();
    }
    let began = began.lock().unwrap().clone();
    let mut between = began.split(|is_urgent| !is_urgent).map(|urgent| urgent.len() as u64);
    assert!(between.by_ref().take(4).all(|ran| ran < WORKERS * LONGEST_WAIT), "{began:?}");
    assert!(between.next().unwrap() > 0, "urgent jobs waited all the while");
}
