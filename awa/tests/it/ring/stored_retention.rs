//! The retention that is stored in the installation.

use std::time::Duration;

use awa::engine::PruneRetention;
use awa::{Client, Finding, Maintenance, MaintenanceService, Problem, RunningWorker, Worker};
use awa_core::ops::{Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{Ring, Slot};
use tracing::level_filters::LevelFilter;

use crate::common::faults::soon;
use crate::common::log::Log;
use crate::common::stepwise::Stepwise;
use crate::common::{self, Bench, WAIT_MAX, as_role};

const fn days(days: u64) -> Duration {
    Duration::from_secs(days * 86_400)
}

fn keeping(failed_retention: Duration) -> Maintenance {
    Maintenance { failed_retention, ..Maintenance::default() }
}

fn completing(completed_retention: Duration) -> Maintenance {
    Maintenance { completed_retention, ..Maintenance::default() }
}

async fn worker(client: &Client, maintenance: Maintenance) -> RunningWorker {
    let worker = Worker::new(client.clone()).queue("q", 1).maintenance(Some(maintenance));
    worker.fallback(|_| async { Ok(()) }).start().await.unwrap()
}

async fn stored(bench: &Bench) -> (Option<Duration>, Option<Duration>) {
    let stored = bench.client.retention().await.unwrap();
    (stored.failed, stored.dead_letter)
}

/// Seals a slot of `ring` with three failures that are past the default retention of both rings.
async fn old_failures(bench: &Bench, ring: Ring) {
    bench.client.keep_dead_letters("q", ring == Ring::DeadLetter).await.unwrap();
    bench.fail(3).await;
    bench.client.rotate(ring).await.unwrap();
    bench.execute("update S.done_entries set finalized_at = now() - interval '20 days'").await;
}

async fn set(bench: &Bench, ring: Ring, retention: Option<Duration>) {
    if ring == Ring::DeadLetter {
        bench.client.set_dead_letter_retention(retention).await.unwrap();
    } else {
        bench.client.set_failed_retention(retention).await.unwrap();
    }
}

async fn failed(bench: &Bench) -> i64 {
    bench.client.counts("q").await.unwrap().failed
}

async fn findings(bench: &Bench, problem: Problem) -> Vec<Finding> {
    let found = bench.client.diagnose().await.unwrap();
    found.into_iter().filter(|finding| finding.problem == problem).collect()
}

/// R032-18: the role here cannot lead.
#[tokio::test(flavor = "multi_thread")]
async fn workers_only_raise_the_stored_retention_and_never_publish_defaults() {
    let bench = Bench::new().await;
    let role = "awa tests retention worker";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, &bench.schema, role, awa::Access::Worker).await;
    let client = Client::connect(as_role(&bench.url, role), &bench.schema).await.unwrap();
    let dead_letters = Maintenance { dead_letter_retention: days(40), ..keeping(days(2)) };
    for (maintenance, expected) in [
        (Maintenance::default(), (None, None)),
        (keeping(days(1)), (Some(days(1)), None)),
        (Maintenance::default(), (Some(days(1)), None)),
        (keeping(days(30)), (Some(days(30)), None)),
        (dead_letters, (Some(days(30)), Some(days(40)))),
    ] {
        let running = worker(&client, maintenance).await;
        assert_eq!(stored(&bench).await, expected, "{maintenance:?}");
        running.shutdown(WAIT_MAX).await.unwrap();
    }
    set(&bench, Ring::Queue, Some(days(5))).await;
    set(&bench, Ring::DeadLetter, None).await;
    assert_eq!(stored(&bench).await, (Some(days(5)), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_cannot_store_its_retention_starts_and_retries() {
    let bench = Bench::new().await;
    bench.execute("alter table S.retentions add constraint broken check (false)").await;
    let running = worker(&bench.client, keeping(days(30))).await;
    assert_eq!(stored(&bench).await, (None, None));
    bench.execute("alter table S.retentions drop constraint broken").await;
    bench.until("select count(*) from S.retentions", |rows| rows == 1).await;
    running.shutdown(WAIT_MAX).await.unwrap();
}

/// R032-18
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_leader_with_defaults_keeps_failures_for_the_stored_retention() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    bench.complete(1).await;
    old_failures(&bench, Ring::Queue).await;
    old_failures(&bench, Ring::DeadLetter).await;
    let long = Maintenance { dead_letter_retention: days(30), ..keeping(days(30)) };
    let other = MaintenanceService::start(bench.another_client().await, long);
    bench.until("select count(*) from S.retentions", |rows| rows == 2).await;
    other.shutdown().await;
    let earlier = "set sealed_at = sealed_at - interval '20 days'";
    bench
        .execute(&format!(
            "update S.receipt_completion_batches set finalized_at = now() - interval '20 days';
             update S.queue_ring_slots {earlier}; update S.dead_letter_ring_slots {earlier}"
        ))
        .await;

    let leader = MaintenanceService::start(bench.another_client().await, Maintenance::default());
    let mut watch = leader.watch();
    let tended = watch.wait_for(|s| s.pruned > 0 && s.rings.len() == Ring::ALL.len());
    soon("a prune", tended).await.unwrap();
    assert_eq!(failed(&bench).await, 6);
    let dead_letters = &leader.stats().rings[&Ring::DeadLetter];
    assert_eq!((dead_letters.sealed, dead_letters.blocked.len()), (1, 0), "not even tried");

    // The running leader notices a lower value.
    set(&bench, Ring::DeadLetter, Some(days(14))).await;
    bench.until("select count(*) from S.done_entries", |rows| rows == 3).await;
    leader.shutdown().await;
}

/// R032-01, R032-18
#[tokio::test]
async fn manual_prunes_respect_the_stored_retention_unless_given_one() {
    let bench = Bench::new().await;
    let client = &bench.client;
    old_failures(&bench, Ring::Queue).await;
    set(&bench, Ring::Queue, Some(Duration::MAX)).await;
    assert_eq!(findings(&bench, Problem::NotSeen).await, []);
    let plan = client.explain_prune_expired(Ring::Queue, None).await.unwrap();
    let outcome = client.prune_expired(Ring::Queue, None).await.unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { carried_failed_rows: 3, .. }), "{outcome}");
    assert!(plan.contains(&format!("commit: {outcome}")), "{plan}");
    client.rotate(Ring::Queue).await.unwrap();
    client.prune_oldest(days(3)).await.unwrap();
    assert_eq!(failed(&bench).await, 0);

    // A stored value below the default does not shorten it.
    set(&bench, Ring::Queue, Some(Duration::ZERO)).await;
    bench.fail(1).await;
    client.rotate(Ring::Queue).await.unwrap();
    let outcome = client.prune_expired(Ring::Queue, None).await.unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { carried_failed_rows: 1, .. }), "{outcome}");
}

/// Seals a slot with two completed jobs, which are to be kept for 30 days.
async fn seal_completed(bench: &Bench) {
    bench.client.set_completed_retention(Some(days(30))).await.unwrap();
    bench.enqueue(2).await;
    bench.complete(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
}

/// R032-18
#[tokio::test]
async fn manual_prunes_keep_completed_jobs_unless_their_retention_is_overridden() {
    let bench = Bench::new().await;
    let client = &bench.client;
    seal_completed(&bench).await;
    let retained = PruneOutcome::Retained { slot: Slot(0), jobs: 2 };
    assert_eq!(client.prune_expired(Ring::Queue, None).await.unwrap(), retained);
    assert_eq!(client.prune_oldest(Duration::ZERO).await.unwrap(), retained);
    assert_eq!(client.prune(Ring::Queue, Some(Slot(0)), days(3)).await.unwrap(), retained);
    let preview = client.preview_prune(Ring::Queue, None, None).await.unwrap();
    assert!(preview.plan.is_none() && preview.steps.contains(&retained.to_string()), "{preview:?}");

    let prune = async |completed| {
        let retention = PruneRetention { completed: Some(completed), ..Default::default() };
        client.prune_with_retention(Ring::Queue, None, retention).await.unwrap().outcome
    };
    assert_eq!(prune(days(1)).await, retained);
    assert!(matches!(prune(Duration::ZERO).await, PruneOutcome::Pruned { folded_other: 2, .. }));

    bench.fail(1).await;
    client.rotate(Ring::Queue).await.unwrap();
    let outcome = client.prune_expired(Ring::Queue, None).await.unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { carried_failed_rows: 1, .. }), "{outcome}");
}

#[tokio::test]
async fn a_prune_of_expired_jobs_applies_the_default_completed_retention() {
    let client = awa::testing::client(&["q"]).await.unwrap();
    let job = client.enqueue(common::job(1)).await.unwrap();
    client.cancel(&[job], days(1)).await.unwrap();
    client.rotate(Ring::Queue).await.unwrap();
    let report = client.prune_with_report(Ring::Queue, None, None).await.unwrap();
    assert_eq!(report.outcome, PruneOutcome::Retained { slot: Slot(0), jobs: 1 });
    assert_eq!(report.retained_for, Some(days(1)));

    awa::testing::advance(&client, days(2)).await.unwrap();
    let outcome = client.prune_expired(Ring::Queue, None).await.unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { folded_other: 1, .. }), "{outcome}");
}

/// R032-18
#[tokio::test]
async fn a_manual_prune_drops_completed_jobs_once_they_expire_or_the_ring_is_full() {
    let bench = Bench::new().await;
    let prune = async || bench.client.prune_expired(Ring::Queue, None).await.unwrap();
    let dropped = |outcome| matches!(outcome, PruneOutcome::Pruned { folded_other: 2, .. });
    seal_completed(&bench).await;
    bench.execute("update S.queue_ring_slots set sealed_at = sealed_at - interval '31 days'").await;
    assert!(!dropped(prune().await), "its jobs finished after it was sealed");
    bench
        .execute(
            "update S.receipt_completion_batches set finalized_at = now() - interval '31 days'",
        )
        .await;
    assert!(dropped(prune().await));

    seal_completed(&bench).await;
    while bench.client.ring(Ring::Queue).await.unwrap().pruned_count() > 0 {
        assert!(!dropped(prune().await));
        bench.client.rotate(Ring::Queue).await.unwrap();
    }
    assert!(dropped(prune().await));
}

/// R032-18: before each statement of a prune, a raise either takes effect or waits for the commit.
#[tokio::test]
#[ignore = "slow tier"]
async fn no_prune_drops_failures_after_a_raise_has_returned() {
    for (ring, raised) in [
        (Ring::Queue, Ring::Queue),
        (Ring::DeadLetter, Ring::DeadLetter),
        (Ring::DeadLetter, Ring::Queue),
    ] {
        let bench = Bench::new().await;
        old_failures(&bench, ring).await;
        let prune = Prune::oldest(ring, Floor::DEFAULT).with_stored_retention();
        let prune = prune.waiting(600_000.try_into().unwrap());
        // From 3 on, the prune has read the old value.
        for done in 3.. {
            let mut pruning = Stepwise::begin(&bench, prune.clone()).await;
            let mut is_locked = false;
            for _ in 0..done {
                is_locked |= pruning.next().unwrap().name() == "LockRetention";
                pruning.step().await.unwrap();
            }
            if is_locked {
                let (_, outcome) = tokio::join!(set(&bench, raised, Some(days(30))), async {
                    bench.blocked_by(pruning.pid()).await;
                    assert_eq!(stored(&bench).await, (None, None));
                    pruning.finish().await.unwrap().unwrap()
                });
                assert!(matches!(outcome, PruneOutcome::Pruned { folded_failed: 3, .. }));
                assert!(done > 4, "{ring}: the lock is taken late");
                break;
            }
            set(&bench, raised, Some(days(30))).await;
            let outcome = pruning.finish().await.unwrap().unwrap();
            let slot = Slot(ring.first_slot().0);
            assert_eq!(outcome, PruneOutcome::Retained { slot, jobs: 3 }, "{ring}, {done}");
            assert_eq!(failed(&bench).await, 3);
            set(&bench, raised, None).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn the_doctor_uses_the_stored_retention() {
    let bench = Bench::new().await;
    bench.fail(1).await;
    let leader = MaintenanceService::start(bench.another_client().await, Maintenance::default());
    soon("the lease", leader.watch().wait_for(|s| s.leading)).await.unwrap();
    assert_eq!(findings(&bench, Problem::FailuresExpire).await, []);
    set(&bench, Ring::Queue, Some(Duration::from_secs(1_800))).await;
    assert_eq!(findings(&bench, Problem::FailuresExpire).await.len(), 1);
    leader.shutdown().await;
}

/// The leader's own setting alone would prune the job after the shortest rotation, of ten minutes.
#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn a_leader_keeps_completed_jobs_for_the_stored_retention() {
    let client = awa::testing::client(&["q"]).await.unwrap();
    worker(&client, completing(days(2))).await.shutdown(WAIT_MAX).await.unwrap();
    let leader = worker(&client, completing(Duration::from_secs(1))).await;
    assert_eq!(client.retention().await.unwrap().completed, Some(days(2)));
    let pass_minutes = async || {
        for _ in 0..5 {
            tokio::time::sleep(Duration::from_secs(60)).await;
            awa::testing::advance(&client, Duration::from_secs(600)).await.unwrap();
        }
    };
    let job = client.enqueue(common::job(1)).await.unwrap();
    pass_minutes().await;
    assert_eq!(client.load(job).await.unwrap().unwrap().state, awa::JobState::Completed);

    assert_eq!(client.set_completed_retention(None).await.unwrap().completed, None);
    pass_minutes().await;
    assert_eq!(client.load(job).await.unwrap(), None);
    leader.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_worker_only_raises_the_completed_retention() {
    let bench = Bench::new().await;
    let client = &bench.client;
    for (own, expected) in [(7, 7), (2, 7), (10, 10)] {
        worker(client, completing(days(own))).await.shutdown(WAIT_MAX).await.unwrap();
        assert_eq!(client.retention().await.unwrap().completed, Some(days(expected)));
    }
    assert_eq!(findings(&bench, Problem::FailuresExpire).await, []);
    assert_eq!(findings(&bench, Problem::NotSeen).await, []);
    for retention in [Some(days(3)), None] {
        client.set_completed_retention(retention).await.unwrap();
        assert_eq!(client.retention().await.unwrap().completed, retention);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_migration_keeps_the_longer_of_the_two_completed_retentions() {
    let bench = Bench::new().await;
    let as_v057 = format!(
        "insert into S.retentions (jobs, retention_us) values ('completed', {});
         delete from S.schema_migrations where version >= 64",
        days(7).as_micros()
    );
    for (stored, expected) in [(None, 7), (Some(2), 7), (Some(9), 9)] {
        bench.client.set_completed_retention(stored.map(days)).await.unwrap();
        bench.execute(&as_v057).await;
        awa::migrate(&bench.url, &bench.schema).await.unwrap();
        assert_eq!(bench.client.retention().await.unwrap().completed, Some(days(expected)));
        assert_eq!(bench.rows("retentions").await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_with_the_default_logs_a_longer_completed_retention_once() {
    let client = awa::testing::client(&["q"]).await.unwrap();
    client.set_completed_retention(Some(days(7))).await.unwrap();
    let (log, _guard) = Log::start(LevelFilter::INFO);
    let leader = worker(&client, Maintenance::default()).await;
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(log.count("retention --completed-retention-s 86400`"), 1);
    leader.shutdown(WAIT_MAX).await.unwrap();
}

/// R032-18: the failed retention is first stored, and then only the leader's own.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_leader_keeps_dead_letters_as_long_as_failed_jobs_unless_told_otherwise() {
    let bench = Bench::new().await;
    let (log, _guard) = Log::start(LevelFilter::WARN);
    old_failures(&bench, Ring::DeadLetter).await;
    bench
        .execute("update S.dead_letter_ring_slots set sealed_at = sealed_at - interval '20 days'")
        .await;
    set(&bench, Ring::Queue, Some(days(30))).await;
    let unstorable =
        "delete from S.retentions; alter table S.retentions add check (jobs <> 'failed')";
    for maintenance in [Maintenance::default(), keeping(days(30))] {
        let leader = MaintenanceService::start(bench.another_client().await, maintenance);
        let stats = super::maintenance::until(&leader, |s| s.rings.len() == Ring::ALL.len()).await;
        leader.shutdown().await;
        assert_eq!((failed(&bench).await, stats.rings[&Ring::DeadLetter].blocked.len()), (3, 0));
        assert_eq!(stored(&bench).await.1, None, "a derived value is not stored");
        bench.execute(unstorable).await;
    }
    assert_eq!(log.count("is shorter than the failed"), 0);

    set(&bench, Ring::DeadLetter, Some(days(1))).await;
    let leader = MaintenanceService::start(bench.another_client().await, Maintenance::default());
    bench.until("select count(*) from S.done_entries", |rows| rows == 0).await;
    leader.shutdown().await;
    assert_eq!(log.count("is shorter than the failed"), 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_doctor_extends_the_default_for_dead_letters() {
    let bench = Bench::new().await;
    old_failures(&bench, Ring::DeadLetter).await;
    set(&bench, Ring::Queue, Some(days(20) + Duration::from_secs(1_800))).await;
    let leader = MaintenanceService::start(bench.another_client().await, Maintenance::default());
    soon("the lease", leader.watch().wait_for(|s| s.leading)).await.unwrap();
    assert_eq!(findings(&bench, Problem::FailuresExpire).await.len(), 1);
    leader.shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn a_leading_worker_warns_once_of_a_short_dead_letter_retention() {
    let client = awa::testing::client(&["q"]).await.unwrap();
    let (log, _guard) = Log::start(LevelFilter::WARN);
    let short = Maintenance { dead_letter_retention: days(1), ..Maintenance::default() };
    let leader = worker(&client, short).await;
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(log.count("is shorter than the failed"), 1);
    client.set_dead_letter_retention(Some(days(2))).await.unwrap();
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(log.count("is shorter than the failed"), 2, "a new value");
    leader.shutdown(WAIT_MAX).await.unwrap();
}
