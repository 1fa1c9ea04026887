//! An operator moves failed jobs to the dead letters.

use std::time::Duration;

use awa::{Effect, JobId, JobState, Selection};
use awa_core::Ring;
use awa_core::limits::MOVE_ROWS_MAX;
use awa_core::ops::{DeadLetterFailed, Finished, PruneOutcome};

use crate::common::actions::changed_by;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, job};

/// R026-17, R026-19, R026-22, R026-30: a moved job keeps its body and its place in the counts, outlives its slot,
/// and is retried without reviving its old ready row.
#[tokio::test]
async fn a_moved_failure_outlives_its_slot() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let failed = bench.fail(3).await;
    let others = bench.enqueue(2).await;
    bench.complete(1).await;
    client.cancel_waiting(others[1]).await.unwrap();
    let (counts, mut row) =
        (client.counts("q").await.unwrap(), client.load(failed[0]).await.unwrap());

    let named =
        client.jobs(Selection::ids([failed[0], failed[0], others[0], others[1], JobId(99)]));
    assert_eq!(changed_by(named.dead_letter()).await, [failed[0]]);
    let again = named.dead_letter().await.unwrap();
    assert_eq!(
        [Effect::Changed, Effect::WrongState, Effect::NotFound].map(|it| again.count(it)),
        [0, 3, 1]
    );
    assert_eq!(client.jobs(Selection::ids([])).dead_letter().await.unwrap().matched(), 0);
    row.as_mut().unwrap().is_kept_apart = true;
    assert_eq!(client.load(failed[0]).await.unwrap(), row);
    assert_eq!(client.counts("q").await.unwrap(), counts);
    assert_eq!((bench.rows("ready_entries").await, bench.claim(9).await.len()), (5, 0));

    let of_queue = |queue| client.jobs(Selection::all().queue(queue)).dead_letter();
    assert_eq!(of_queue("q").plan().await.unwrap().matched(), 2);
    assert_eq!(changed_by(of_queue("q").limit(1)).await, [failed[1]]);
    let unknown = of_queue("missing").await.unwrap_err();
    assert!(unknown.as_user_error().is_some(), "{unknown:#}");

    client.rotate(Ring::Queue).await.unwrap();
    let pruned = client.prune_oldest(Duration::ZERO).await.unwrap();
    let PruneOutcome::Pruned { folded_failed: 1, miscounts, .. } = pruned else {
        panic!("{pruned}")
    };
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.failed, counts.pruned_failed, miscounts), (2, 1, vec![]));
    assert_eq!(client.load(failed[0]).await.unwrap(), row);
    assert_eq!(client.retry_failed_by_queue("q").await.unwrap().retried, failed[..2]);
    assert_eq!(bench.claim(9).await.len(), 2);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_bulk_move_spans_transactions() {
    let bench = Bench::new().await;
    let jobs = MOVE_ROWS_MAX as usize + 1;
    for _ in 0..jobs / 2_000 {
        bench.fail(2_000).await;
    }
    bench.fail(jobs % 2_000).await;
    let mut progress = Vec::new();
    let all = bench.client.jobs(Selection::all()).dead_letter().on_progress(|jobs, total| {
        if total.is_some() {
            progress.push(jobs as usize);
        }
    });
    let done = all.await.unwrap();
    assert_eq!((done.changed() as usize, progress), (jobs, vec![jobs - 1, jobs]));
    assert_eq!(bench.client.counts("q").await.unwrap().failed, jobs as i64);
}

/// H52: a retry that waits for a move finds the job in its new place, with or without a unique key.
#[tokio::test(flavor = "multi_thread")]
async fn a_retry_follows_a_job_that_is_being_moved() {
    let bench = Bench::new().await;
    for job in [job(1), job(2).key("key")] {
        let id = bench.client.enqueue(job).await.unwrap();
        let claimed = bench.claim(9).await;
        let failed = claimed.iter().map(|job| Finished::failed_for_good(job, b"broken"));
        bench.finish(failed.collect()).await;
        let mut moving = Stepwise::begin(&bench, DeadLetterFailed::jobs(vec![id])).await;
        moving.until("MoveFailed").await;
        moving.step().await.unwrap();
        let client = bench.client.clone();
        let retrying = tokio::spawn(async move { client.retry(id).await });
        bench.blocked_by(moving.pid()).await;
        assert_eq!(moving.finish().await.unwrap().unwrap().0.moved, [id]);
        let done = retrying.await.unwrap().unwrap();
        assert_eq!((done.retried, done.lost), (vec![id], 0));
        assert_eq!(bench.client.load(id).await.unwrap().unwrap().state, JobState::Available);
    }
}
