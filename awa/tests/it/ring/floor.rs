//! The failed-retention floor, from one prune to many wraps.

use std::time::Duration;

use awa::engine::Ring;
use awa::engine::ops::PruneOutcome;
use awa::{JobState, QueueCounts, Selection};

use crate::common::Bench;

const FOR_EVER: Duration = Duration::MAX;
const HOUR: Duration = Duration::from_secs(3600);

/// Seals and prunes all slots, oldest first: one wrap. Returns (carried, failed, other).
async fn wrap(bench: &Bench, floor: Duration) -> (i64, i64, i64) {
    bench.fill_ring().await;
    let mut sums = (0, 0, 0);
    loop {
        match bench.client.prune_oldest(floor).await.unwrap() {
            PruneOutcome::Pruned { carried_failed_rows, folded_failed, folded_other, .. } => {
                sums.0 += carried_failed_rows;
                sums.1 += folded_failed;
                sums.2 += folded_other;
            }
            PruneOutcome::Noop => return sums,
            other => panic!("{other}"),
        }
    }
}

/// R032-02, R032-03, R032-05, R032-15, R032-16: a failure inside the floor is carried wide, with its
/// delta under the current slot; completed and cancelled jobs are not; it hydrates and can be retried.
#[tokio::test]
async fn a_failure_inside_the_floor_survives_whole() {
    let bench = Bench::new().await;
    let failed = bench.fail(3).await;
    bench.enqueue(2).await;
    bench.complete(2).await;
    let cancelled = bench.enqueue(1).await;
    bench.client.cancel_waiting(cancelled[0]).await.unwrap();
    assert_eq!(bench.number("select count(*) from S.done_entries where args is null").await, 3);
    let before = bench.client.load(failed[1]).await.unwrap().unwrap();

    bench.client.rotate(Ring::Queue).await.unwrap();
    let pruned = bench.client.prune_oldest(HOUR).await.unwrap();
    let expected = PruneOutcome::Pruned {
        slot: awa::engine::Slot(0),
        generation: awa::engine::Generation(1),
        carried_failed_rows: 3,
        carried_waiting: 0,
        folded_failed: 0,
        folded_other: 3,
        miscounts: Vec::new(),
    };
    assert_eq!(pruned, expected);
    let wide = "select count(*) from S.done_entries where ready_slot = 1 and ready_generation = 2 \
                and args is not null and max_attempts is not null and run_at is not null \
                and created_at is not null";
    assert_eq!(bench.number(wide).await, 3);
    assert_eq!(bench.number("select count(*) from S.done_entries").await, 3);
    let delta = "select sum(delta) from S.queue_terminal_count_deltas \
                 where ready_slot = 1 and ready_generation = 2 and state = 'failed'";
    assert_eq!(bench.number(delta).await, 3);
    let buckets = "select count(*) from S.queue_terminal_count_deltas c where not exists (select from \
                   S.done_entries d where mod(d.job_id, 8) = c.counter_bucket and d.lane_id = c.lane_id)";
    assert_eq!(bench.number(buckets).await, 0, "a bucket follows the job id");
    assert_eq!(bench.client.load(failed[1]).await.unwrap().unwrap(), before);

    let retried = bench.client.retry(failed[1]).await.unwrap();
    assert_eq!(retried.retried, [failed[1]]);
    let row = bench.client.load(failed[1]).await.unwrap().unwrap();
    assert_eq!((row.state, row.attempt.0, row.run_lease.0), (JobState::Available, 0, 1));
    let counts = bench.client.counts("q").await.unwrap();
    let due = QueueCounts { available: 1, failed: 2, pruned_other: 3, ..QueueCounts::default() };
    assert_eq!(counts, due);
}

/// R032-08, R032-09: by queue the loss is said, by kind it is not guessed; counts are cumulative.
#[tokio::test]
#[ignore = "slow tier"]
async fn what_was_dropped_is_counted_and_said() {
    let bench = Bench::new().await;
    bench.fail(2).await;
    wrap(&bench, Duration::ZERO).await;
    let kept = bench.fail(3).await;
    wrap(&bench, FOR_EVER).await;
    let by_kind = bench.client.retry_failed_by_kind("k").await.unwrap();
    assert_eq!((by_kind.retried, by_kind.matched), (kept, 3));
    assert_eq!((by_kind.pruned_failed_count, by_kind.pruned_failed_wrong), (None, None));
    let by_queue = bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((by_queue.retried, by_queue.matched), (Vec::new(), 0));
    assert_eq!((by_queue.pruned_failed_count, by_queue.pruned_failed_wrong), (Some(2), None));
    assert_eq!(bench.client.counts("q").await.unwrap().pruned_failed, 2);
}

/// H28, H36, R032-16: through three wraps with retry, discard and delete in between, each failure
/// exists exactly once, whole, and every job stays accounted for after every operation.
#[tokio::test]
#[ignore = "slow tier"]
async fn failures_go_round_and_round() {
    let bench = Bench::new().await;
    let failed = bench.fail(6).await;
    bench.enqueue(4).await;
    bench.complete(4).await;
    let mut discarded = 0;
    for (turn, job) in failed.iter().take(3).enumerate() {
        assert_eq!(wrap(&bench, HOUR).await.0, 6 - turn as i64);
        match turn {
            0 => {
                let which = Selection::ids([*job]);
                let done = bench.client.jobs(which).discard().await.unwrap();
                assert_eq!(done.changed(), 1);
                discarded += 1;
            }
            1 => {
                bench.client.retry(*job).await.unwrap();
                bench.complete(1).await;
            }
            _ => {
                // Twice side by side: one winner (H14).
                let (a, b) = tokio::join!(bench.client.retry(*job), bench.client.retry(*job));
                let both = a.unwrap().retried.len() + b.unwrap().retried.len();
                assert_eq!(both, 1);
                bench.complete(1).await;
            }
        }
        let counts = bench.client.counts("q").await.unwrap();
        assert_eq!(counts.total() + discarded, 10, "{counts:?}");
    }
    let left = bench
        .number("select count(distinct job_id) from S.done_entries where args is not null")
        .await;
    let rows = bench.number("select count(*) from S.done_entries where state = 'failed'").await;
    assert_eq!((left, rows), (3, 3));
    bench.client.rebuild_counts().await.unwrap();
    assert_eq!(bench.client.counts("q").await.unwrap().failed, 3);
}

/// H30, R026-03: a narrow failure whose ready row is gone is reported and never given a body; other
/// slots go on, and discarding it is the way out.
#[tokio::test]
async fn a_lost_body_is_a_fault_and_not_an_invention() {
    let bench = Bench::new().await;
    let failed = bench.fail(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.fail(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.execute(&format!("delete from S.ready_entries where job_id = {}", failed[0].0)).await;
    let outcome = bench.client.prune_oldest(HOUR).await.unwrap();
    assert!(
        matches!(outcome, PruneOutcome::Faulty { slot: awa::engine::Slot(0), .. }),
        "{outcome}"
    );
    let next = bench.client.prune(Ring::Queue, Some(awa::engine::Slot(1)), HOUR).await.unwrap();
    assert!(matches!(next, PruneOutcome::Pruned { carried_failed_rows: 1, .. }), "{next}");
    assert!(bench.client.load(failed[0]).await.unwrap_err().as_fault().is_some());
    assert!(bench.client.retry(failed[0]).await.unwrap().retried.is_empty());
    assert_eq!(bench.client.counts("q").await.unwrap().failed, 3);

    let which = Selection::ids([failed[0]]);
    assert_eq!(bench.client.jobs(which).discard().await.unwrap().changed(), 1);
    let outcome = bench.client.prune_oldest(HOUR).await.unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { carried_failed_rows: 1, .. }), "{outcome}");
}

/// H31, R032-04: a key that collides at the destination is loud; nothing is lost, other slots go on,
/// and discarding one of the two is the way out.
#[tokio::test]
async fn a_collision_at_the_destination_is_loud() {
    let bench = Bench::new().await;
    let failed = bench.fail(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench
        .execute(
            "insert into S.done_entries (ready_slot, attempt, ready_generation, lane_id, lane_seq, job_id,
                                         run_lease, finalized_at, state, kind)
             select 1, attempt, 2, lane_id, lane_seq, 424242, run_lease, finalized_at, state, kind
               from S.done_entries",
        )
        .await;
    let error = bench.client.prune_oldest(HOUR).await.unwrap_err();
    assert_eq!(error.sqlstate().map(|s| s.code()), Some("23505"), "{error:#}");
    assert_eq!(bench.number("select count(*) from S.done_entries").await, 2);
    assert!(bench.client.load(failed[0]).await.unwrap().is_some());
    let which = Selection::ids([awa::JobId(424_242)]);
    assert_eq!(bench.client.jobs(which).discard().await.unwrap().changed(), 1);
    let outcome = bench.client.prune_oldest(HOUR).await.unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { carried_failed_rows: 1, .. }), "{outcome}");
}

/// H35, R032-07: failures that were pruned before v032 are stored in the first column. The total is
/// right, and only the split undercounts.
#[tokio::test]
async fn failures_pruned_before_v032_stay_in_the_total() {
    let bench = Bench::new().await;
    bench.fail(2).await;
    bench
        .execute(
            "begin;
             insert into S.queue_terminal_rollups (lane_id, pruned_completed_count)
             select lane_id, count(*) from S.done_entries group by lane_id;
             truncate S.done_entries_0, S.ready_entries_0, S.ready_claim_attempt_batches_0,
                      S.queue_terminal_count_deltas_0;
             commit",
        )
        .await;
    bench.fail(3).await;
    wrap(&bench, Duration::ZERO).await;
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.pruned_other, counts.pruned_failed, counts.total()), (2, 3, 5));
}
