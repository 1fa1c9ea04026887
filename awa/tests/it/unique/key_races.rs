//! Unique keys while their jobs end, are retried and become due.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use awa::{EnqueueOutcome, Job, JobId, JobState, KeyConflict, Selection, Until};
use awa_core::ops::Finished;
use awa_core::{Refusal, Span};
use tokio::task::JoinSet;

use crate::common::{Bench, connect_to, job};

/// Jobs of the key that end before producers stop.
const ENDED_MIN: usize = 20;

fn keyed(key: &str) -> Job {
    job(1).key(key)
}

async fn new(bench: &Bench, job: Job) -> JobId {
    match bench.client.enqueue_keyed(vec![job]).await.unwrap()[0] {
        EnqueueOutcome::New(job) => job,
        other => panic!("{other:?}"),
    }
}

/// Enqueues jobs with the key, in transactions of its own, until told to stop. Returns all answers.
async fn produce(
    client: awa::Client,
    mut connection: awa::tokio_postgres::Client,
    is_over: Arc<AtomicBool>,
) -> Vec<EnqueueOutcome> {
    let mut told = Vec::new();
    while !is_over.load(Ordering::Acquire) {
        let transaction = connection.transaction().await.unwrap();
        match client.enqueue_keyed(vec![keyed("order-17")]).tx(&transaction).await {
            Ok(jobs) => {
                transaction.commit().await.unwrap();
                told.extend(jobs);
            }
            // On a busy machine the others may take longer than the limit.
            Err(error) => assert_eq!(error.as_refusal(), Some(Refusal::LockTimeout)),
        }
    }
    told
}

/// H48, H78: of 32 producers of one key the first rolls back while others wait for it. Then the key's jobs are completed one
/// after the other, while the producers go on. There is never a second live job, and nobody is told of a job that never was.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_key_has_one_live_job_while_its_jobs_end() {
    let bench = Bench::new().await;
    let mut first = connect_to(&bench).await;
    let transaction = first.transaction().await.unwrap();
    let undone = bench.client.enqueue_keyed(vec![keyed("order-17")]).tx(&transaction).await;
    let undone = undone.unwrap()[0].id();
    let (mut producers, is_over) = (JoinSet::new(), Arc::new(AtomicBool::new(false)));
    for _ in 1..32 {
        let connection = connect_to(&bench).await;
        producers.spawn(produce(bench.client.clone(), connection, Arc::clone(&is_over)));
    }
    bench.blocked(2).await;
    transaction.rollback().await.unwrap();

    let mut ended = BTreeSet::new();
    while ended.len() < ENDED_MIN {
        let jobs = bench.claim(10).await;
        assert!(jobs.len() <= 1, "{jobs:?}");
        let Some(running) = jobs.first() else { continue };
        let counts = bench.client.counts("q").await.unwrap();
        assert_eq!((counts.running, counts.available), (1, 0), "the key is held");
        assert_eq!(bench.finish(vec![Finished::completed(running)]).await.closed.len(), 1);
        ended.insert(running.receipt.job);
    }
    is_over.store(true, Ordering::Release);
    let told: Vec<_> = producers.join_all().await.into_iter().flatten().collect();
    let is_new = |job: &&EnqueueOutcome| matches!(job, EnqueueOutcome::New(_));
    let new: BTreeSet<JobId> = told.iter().filter(is_new).map(|job| job.id()).collect();
    assert!(new.is_superset(&ended) && !new.contains(&undone));
    assert!(told.iter().all(|job| new.contains(&job.id())), "{told:?}");
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.total(), counts.completed), (new.len() as i64, ended.len() as i64));
    assert!(counts.available <= 1, "{counts:?}");
}

/// H49: of three failed jobs with keys one has a successor that waits. An operator's retry takes the others, and reports that one.
/// Once the successor has ended, it is retried, too, and holds its key again.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_bulk_retry_goes_on_past_a_key_that_is_taken() {
    let bench = Bench::new().await;
    let mut jobs = Vec::new();
    for key in ["a", "b", "c"] {
        jobs.push(new(&bench, keyed(key)).await);
    }
    let failed = bench.claim(3).await;
    bench
        .finish(failed.iter().map(|job| Finished::failed_for_good(job, b"broken")).collect())
        .await;
    let successor = new(&bench, keyed("b")).await;

    let retried = bench.client.retry_failed_by_queue("q").await.unwrap();
    let conflict = KeyConflict { job: jobs[1], holder: Some(successor) };
    assert_eq!((retried.matched, retried.retried), (3, vec![jobs[0], jobs[2]]));
    assert_eq!(retried.conflicts, [conflict]);
    for (key, holder) in [("a", jobs[0]), ("b", successor), ("c", jobs[2])] {
        let told = bench.client.enqueue_keyed(vec![keyed(key)]).await.unwrap();
        assert_eq!(told, [EnqueueOutcome::Exists(holder)], "{key}");
    }
    bench.complete(3).await;
    let retried = bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((retried.retried, retried.conflicts), (vec![jobs[1]], vec![]));
    let told = bench.client.enqueue_keyed(vec![keyed("b")]).await.unwrap();
    assert_eq!(told, [EnqueueOutcome::Exists(jobs[1])]);
    bench.complete(1).await;
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.total()), (4, 4));
    new(&bench, keyed("b")).await;
}

/// Three failed jobs of one key, of which one was enqueued from SQL and one for later: the first is retried. While another producer has not
/// decided whether its job exists, a retry leaves those of its key, and doesn't wait for it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_bulk_retry_takes_one_job_a_key() {
    let bench = Bench::new().await;
    let mut jobs = vec![new(&bench, keyed("a")).await];
    let from_sql = "select job_id from S.enqueue_keyed(queue => 'q', kind => 'k', key => 'a')";
    for later in [false, true] {
        let failed = bench.claim(1).await;
        bench.finish(vec![Finished::failed_for_good(&failed[0], b"broken")]).await;
        if later {
            let at = SystemTime::now() + Duration::from_secs(24 * 3600);
            jobs.push(new(&bench, keyed("a").run_at(at)).await);
            bench.client.jobs(Selection::ids([jobs[2]])).reschedule(None).await.unwrap();
        } else {
            jobs.push(JobId(bench.number(from_sql).await));
        }
    }
    let failed = bench.claim(1).await;
    bench.finish(vec![Finished::failed_for_good(&failed[0], b"broken")]).await;

    let mut other = connect_to(&bench).await;
    let undecided = other.transaction().await.unwrap();
    let enqueue = bench.spelled(from_sql);
    undecided.query_one(&enqueue, &[]).await.unwrap();
    let retried = bench.client.retry_failed_by_queue("q").await.unwrap();
    let left = |job, holder| KeyConflict { job, holder };
    assert_eq!((retried.matched, retried.retried), (3, vec![]));
    assert_eq!(retried.conflicts, jobs.iter().map(|job| left(*job, None)).collect::<Vec<_>>());
    undecided.rollback().await.unwrap();

    let retried = bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((retried.matched, retried.retried), (3, vec![jobs[0]]));
    let holder = Some(jobs[0]);
    assert_eq!(retried.conflicts, [left(jobs[1], holder), left(jobs[2], holder)]);
}

/// A failed job's key has gone to one that each newer job replaces. A retry of the old one would replace it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_replaces_no_newer_job() {
    let bench = Bench::new().await;
    let old = new(&bench, keyed("a")).await;
    let failed = bench.claim(1).await;
    bench.finish(vec![Finished::failed_for_good(&failed[0], b"broken")]).await;
    let newer = new(&bench, keyed("a").unique(Until::Replaced)).await;
    let conflict = KeyConflict { job: old, holder: Some(newer) };
    let mut claimed = Vec::new();
    for running in [false, true] {
        if running {
            claimed = bench.claim(1).await;
        }
        let retried = bench.client.retry(old).await.unwrap();
        assert_eq!((retried.retried, retried.conflicts), (vec![], vec![conflict]), "{running}");
    }
    // It can be retried, and must run then.
    bench.finish(vec![Finished::failed_for_good(&claimed[0], b"broken")]).await;
    let retried = bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((retried.retried, retried.conflicts), (vec![newer], vec![conflict]));
}

/// H50: a job becomes due whose key another one has got while it ran. It is promoted with the others, and both run.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_promotion_goes_on_past_a_key_that_is_taken() {
    let bench = Bench::new().await;
    let started = |key| keyed(key).unique(Until::Started);
    let jobs = [new(&bench, started("a")).await, new(&bench, started("b")).await];
    let running = bench.claim(2).await;
    let successor = new(&bench, started("a")).await;
    let retries = running.iter().map(|job| Finished::failed(job, b"busy", Some(Span::ZERO)));
    bench.finish(retries.collect()).await;
    assert_eq!(bench.client.promote_due(10).await.unwrap(), 2);
    for job in jobs {
        let row = bench.client.load(job).await.unwrap().unwrap();
        assert_eq!(row.state, JobState::Available);
    }
    let told = bench.client.enqueue_keyed(vec![started("a")]).await.unwrap();
    assert_eq!(told, [EnqueueOutcome::Exists(successor)]);
    bench.complete(3).await;
    assert_eq!(bench.client.counts("q").await.unwrap().completed, 3);
}
