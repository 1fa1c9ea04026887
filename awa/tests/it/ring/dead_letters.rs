//! Queues that keep dead letters.

use std::time::Duration;

use awa::{Job, JobId, Maintenance, MaintenanceService, Selection};
use awa_core::ask::{FailUnclaimable, MoveCompleted};
use awa_core::ops::{Close, DeleteOutcome, Finished, KeepCompleted, PruneOutcome, RollupOutcome};
use awa_core::{Exit, JobState, Ring, Slot, Span};

use crate::common;
use crate::common::actions::rows_of;
use crate::common::{Bench, Staged, WAIT_MAX};

const HOUR: Duration = Duration::from_secs(3600);
const APART: &str =
    "select count(*) from S.done_entries where ready_slot >= 100 and args is not null";

async fn bench() -> Bench {
    let bench = Bench::new().await;
    bench.client.keep_dead_letters("q", true).await.unwrap();
    bench
}

async fn failed(bench: &Bench) -> (i64, i64) {
    let counts = bench.client.counts("q").await.unwrap();
    (counts.failed, counts.pruned_failed)
}

/// H52, H83: the slot of a dead letter's job is emptied without it, whatever the retention of other failures is. Retried,
/// the job has the settings that it had; it fails again, and is a dead letter again, counted once.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_dead_letter_keeps_its_settings() {
    let bench = bench().await;
    let job = Job::new("k", &1).queue("q").max_attempts(7);
    let job = job.tag("vip").deadline(HOUR);
    let id = bench.client.enqueue(job).await.unwrap();
    let whole = bench.client.load(id).await.unwrap().unwrap();
    for times in 1..3 {
        let claimed = bench.claim(1).await;
        bench.finish(vec![Finished::failed_for_good(&claimed[0], b"broken")]).await;
        bench.client.rotate(Ring::Queue).await.unwrap();
        let pruned = bench.client.prune_oldest(Duration::ZERO).await.unwrap();
        assert!(matches!(pruned, PruneOutcome::Pruned { folded_failed: 0, .. }), "{pruned}");
        assert_eq!((failed(&bench).await, bench.number(APART).await), ((1, 0), 1));

        let done = bench.client.retry_failed_by_queue("q").await.unwrap();
        assert_eq!(done.retried, [id]);
        let again = bench.client.load(id).await.unwrap().unwrap();
        assert_eq!((again.attempt.0, again.run_lease.0), (0, times));
        assert_eq!((again.max_attempts, again.priority), (whole.max_attempts, whole.priority));
        let payload = again.payload.unwrap();
        assert!(payload.contains("\"vip\"") && payload.contains("\"deadline_us\""), "{payload}");
        assert_eq!((failed(&bench).await, bench.number(APART).await), ((0, 0), 0));
    }
}

/// H52: two retries of a dead letter at the same time have one winner, as have a retry and a discard.
#[tokio::test]
async fn a_dead_letter_is_retried_once() {
    let bench = bench().await;
    let id = bench.fail(1).await[0];
    let retries = [(); 4].map(|()| {
        let client = bench.client.clone();
        tokio::spawn(async move {
            client.jobs(Selection::ids([id])).retry().args("other").await.unwrap().changed()
        })
    });
    let mut won = 0;
    for retry in retries {
        won += retry.await.unwrap();
    }
    assert_eq!(won, 1);
    let row = bench.client.load(id).await.unwrap().unwrap();
    assert_eq!(row.args.as_deref(), Some("\"other\""));
    let discarded = bench.client.jobs(Selection::ids([id])).discard().await.unwrap();
    assert_eq!((discarded.changed(), bench.rows("ready_entries").await), (0, 2));
}

/// Each way in which a job fails for good ends among the dead letters.
#[tokio::test]
#[ignore = "slow tier"]
async fn every_failure_for_good_is_a_dead_letter() {
    let bench = bench().await;
    bench.fail(1).await;
    let once = || common::job(1).max_attempts(1);
    bench.client.enqueue_many(vec![once(), once(), once()]).await.unwrap();
    let jobs = bench.claim(3).await;
    let ends = vec![
        Finished::failed(&jobs[0], b"the last attempt", None),
        Finished::unsupported(&jobs[1], "no handler", 99, Span::from_secs(60)),
    ];
    assert_eq!(bench.finish(ends).await.closed.len(), 2);
    bench.execute("update S.lease_claim_batches set deadline_at = now() - interval '1 s'").await;
    assert_eq!(bench.client.rescue_overdue(10).await.unwrap().failed.len(), 1);
    assert_eq!((failed(&bench).await, bench.number(APART).await), ((4, 0), 4));

    bench.enqueue(1).await;
    bench.execute("update S.ready_entries set attempt = 32767 where job_id = (select max(job_id) from S.ready_entries)").await;
    let lane = bench.lane().await;
    let ended = bench.client.run(FailUnclaimable { lane, limit: 10 }).await.unwrap().unwrap();
    assert_eq!((ended.len(), failed(&bench).await, bench.number(APART).await), (1, (5, 0), 5));
    bench.client.rebuild_counts().await.unwrap();
    assert_eq!(failed(&bench).await, (5, 0));
}

/// A failure that is stored in a slot of dead letters after that was sealed keeps the slot: its age is read once nobody can
/// write there any more.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_late_failure_keeps_its_slot() {
    let bench = bench().await;
    bench.fail(1).await;
    bench.execute("update S.done_entries set finalized_at = now() - interval '2 h'").await;
    bench.enqueue(1).await;
    let job = bench.claim(1).await.remove(0);
    let ending = Finished::failed_for_good(&job, b"late").ending;
    let close = Close::general(vec![Exit { receipt: job.receipt, ending }]);
    let (staged, mut gate) = Staged::stopped(close);
    let client = bench.client.clone();
    let late = tokio::spawn(async move { client.run(staged).await.unwrap().unwrap() });
    gate.reached().await;
    bench.client.rotate(Ring::DeadLetter).await.unwrap();
    let prune = async || bench.client.prune(Ring::DeadLetter, None, HOUR).await.unwrap();
    assert_eq!(prune().await, PruneOutcome::Blocked { slot: Slot(100) });
    gate.open();
    assert_eq!(late.await.unwrap().closed.len(), 1);
    assert_eq!(prune().await, PruneOutcome::Retained { slot: Slot(100), jobs: 1 });
    assert_eq!(failed(&bench).await, (2, 0));

    bench.execute("update S.done_entries set finalized_at = now() - interval '2 h'").await;
    let pruned = prune().await;
    assert!(matches!(pruned, PruneOutcome::Pruned { folded_failed: 2, .. }), "{pruned}");
    assert_eq!((failed(&bench).await, bench.number(APART).await), ((0, 2), 0));
}

/// R032-16: jobs that failed before their queue kept dead letters follow when their slot is pruned.
#[tokio::test]
async fn earlier_failures_follow() {
    let bench = Bench::new().await;
    bench.fail(2).await;
    bench.client.keep_dead_letters("q", true).await.unwrap();
    bench.client.rotate(Ring::Queue).await.unwrap();
    assert_eq!(bench.number(APART).await, 0);
    let pruned = bench.client.prune_oldest(HOUR).await.unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { carried_failed_rows: 2, .. }), "{pruned}");
    assert_eq!((failed(&bench).await, bench.number(APART).await), ((2, 0), 2));
    assert!(bench.client.keep_dead_letters("misspelt", true).await.is_err());
}

/// The open slot of dead letters is rolled up, too, since it stays open for days: but only for many deltas.
#[tokio::test]
#[ignore = "slow tier"]
async fn many_deltas_are_folded() {
    let bench = Bench::new().await;
    bench.client.keep_dead_letters("q", true).await.unwrap();
    bench.fail(1).await;
    assert_eq!(bench.rollup_tick().await, []);
    let deltas = "insert into S.queue_terminal_count_deltas
                  select d.* from S.queue_terminal_count_deltas d cross join generate_series(1, 500);
                  insert into S.queue_terminal_count_deltas
                  select d.ready_slot, d.counter_bucket, d.ready_generation, d.lane_id, -d.delta, d.state
                    from S.queue_terminal_count_deltas d limit 500";
    bench.execute(deltas).await;
    assert_eq!(failed(&bench).await, (1, 0));
    let folded = bench.rollup_tick().await;
    assert_eq!(folded, [RollupOutcome::Folded { slot: Slot(100), rows: 1001, sum: 1 }]);
    assert_eq!(
        (failed(&bench).await, bench.rows("queue_terminal_count_deltas").await),
        ((1, 0), 0)
    );
}

/// Maintenance turns the ring of dead letters by age, and empties a slot when all of it is past the retention.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn dead_letters_go_after_their_retention() {
    let bench = bench().await;
    bench.fail(1).await;
    let later = "update S.done_entries set finalized_at = finalized_at - interval '15 days';
                 update S.dead_letter_ring_slots set opened_at = opened_at - interval '15 days',
                                                     sealed_at = sealed_at - interval '15 days'";
    bench.execute(later).await;
    let maintenance = Maintenance::default();
    let service = MaintenanceService::start(bench.another_client().await, maintenance);
    // The service's statistics also count the other rings.
    let sealed = "select count(*) from S.dead_letter_ring_slots where state = 'sealed'";
    bench.until(sealed, |slots| slots == 1).await;
    assert_eq!(failed(&bench).await, (1, 0));
    bench.execute(later).await;
    bench.until(sealed, |slots| slots == 0).await;
    assert_eq!(failed(&bench).await, (0, 1));
    tokio::time::timeout(WAIT_MAX, service.shutdown()).await.unwrap();
}

async fn completed(bench: &Bench) -> (i64, i64) {
    let counts = bench.client.counts("q").await.unwrap();
    (counts.completed, counts.pruned_other)
}

async fn listed(bench: &Bench) -> Vec<JobId> {
    let jobs = bench.client.jobs(Selection::all().queue("q").state(JobState::Completed));
    rows_of(jobs.list(50)).await.into_iter().map(|row| row.job).collect()
}

/// H36: completed jobs of a queue that keeps them outlive their slot, with their args, whichever way they were stored. They are
/// counted, listed, shown and deleted as before, until they are past the retention of dead letters.
#[tokio::test]
#[ignore = "slow tier"]
async fn completed_jobs_are_kept() {
    let bench = Bench::new().await;
    bench.client.keep_completed("q", true).await.unwrap();
    let mut ids = bench.enqueue(3).await;
    ids.push(bench.client.enqueue(common::job(7).tag("general")).await.unwrap());
    bench.complete(4).await;
    let before = bench.client.load(ids[3]).await.unwrap();
    assert_eq!(bench.client.delete_completed(ids[0]).await.unwrap(), DeleteOutcome::Deleted);
    bench.client.rotate(Ring::Queue).await.unwrap();
    let pruned = bench.client.prune_oldest(HOUR).await.unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { folded_other: 0, .. }), "{pruned}");
    assert_eq!((completed(&bench).await, bench.number(APART).await), ((3, 0), 3));
    assert_eq!(listed(&bench).await, [ids[3], ids[2], ids[1]]);
    let moved = before.map(|job| awa::JobRow { is_kept_apart: true, ..job });
    assert_eq!(bench.client.load(ids[3]).await.unwrap(), moved);
    assert!(bench.client.retry(ids[1]).await.unwrap().retried.is_empty());

    for did in [DeleteOutcome::Deleted, DeleteOutcome::NotFound] {
        assert_eq!(bench.client.delete_completed(ids[1]).await.unwrap(), did);
        assert_eq!(completed(&bench).await, (2, 0));
    }
    bench.client.rebuild_counts().await.unwrap();
    assert_eq!(completed(&bench).await, (2, 0));
    bench.client.rotate(Ring::DeadLetter).await.unwrap();
    let prune = async || bench.client.prune(Ring::DeadLetter, None, HOUR).await.unwrap();
    assert_eq!(prune().await, PruneOutcome::Retained { slot: Slot(100), jobs: 2 });
    bench.execute("update S.done_entries set finalized_at = now() - interval '2 h'").await;
    let pruned = prune().await;
    assert!(matches!(pruned, PruneOutcome::Pruned { folded_other: 2, .. }), "{pruned}");
    assert_eq!((completed(&bench).await, listed(&bench).await), ((0, 2), vec![]));
}

/// Kept jobs are moved in pieces, each once, although a reader keeps their slot from being emptied. A queue that keeps them no
/// longer lets the rest go.
#[tokio::test]
#[ignore = "slow tier"]
async fn completed_jobs_are_moved_once() {
    let bench = Bench::new().await;
    bench.client.keep_completed("q", true).await.unwrap();
    for _ in 0..3 {
        bench.enqueue(2).await;
        bench.complete(2).await;
    }
    bench.client.rotate(Ring::Queue).await.unwrap();
    let piece = MoveCompleted { from: Slot(0), limit: 2 };
    assert_eq!(bench.client.run(piece).await.unwrap().unwrap(), (2, 2));
    assert_eq!((completed(&bench).await, bench.number(APART).await), ((6, 0), 2));

    bench.execute("begin; select from S.ready_entries limit 1").await;
    for _ in 0..2 {
        let blocked = bench.client.prune_oldest(HOUR).await.unwrap();
        assert_eq!(blocked, PruneOutcome::Blocked { slot: Slot(0) });
        assert_eq!((completed(&bench).await, bench.number(APART).await), ((6, 0), 6));
    }
    bench.execute("commit").await;
    let pruned = bench.client.prune_oldest(HOUR).await.unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { folded_other: 0, .. }), "{pruned}");

    bench.enqueue(1).await;
    bench.complete(1).await;
    bench.client.keep_completed("q", false).await.unwrap();
    bench.client.rotate(Ring::Queue).await.unwrap();
    let pruned = bench.client.prune_oldest(HOUR).await.unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { folded_other: 1, .. }), "{pruned}");
    assert_eq!(completed(&bench).await, (6, 1));
    bench.fail(1).await;
    assert_eq!(bench.number(APART).await, 7);
}

/// A job that is deleted while it is moved to the dead letters is found there.
#[tokio::test]
async fn a_job_that_is_moved_can_be_deleted() {
    let bench = Bench::new().await;
    bench.client.keep_completed("q", true).await.unwrap();
    let id = bench.enqueue(1).await[0];
    bench.complete(1).await;
    let (staged, mut gate) = Staged::stopped(KeepCompleted { slot: Slot(0) });
    let (client, other) = (bench.client.clone(), bench.client.clone());
    let moved = tokio::spawn(async move { client.run(staged).await.unwrap().unwrap() });
    gate.reached().await;
    let deleted = tokio::spawn(async move { other.delete_completed(id).await.unwrap() });
    bench.blocked(1).await;
    gate.open();
    assert_eq!((moved.await.unwrap(), deleted.await.unwrap()), (1, DeleteOutcome::Deleted));
    assert_eq!((completed(&bench).await, bench.number(APART).await), ((0, 0), 0));
}
