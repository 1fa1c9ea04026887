//! A prune does what its preview says, and copies nothing that it cannot commit.

use std::time::Duration;

use awa::{Maintenance, MaintenanceService};
use awa_core::ops::{Cargo, Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{Ring, Slot};

use crate::common::faults::soon;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, connect_to, wait};

const BLOCKED: PruneOutcome = PruneOutcome::Blocked { slot: Slot(0) };

fn prune() -> Prune {
    Prune::oldest(Ring::Queue, Floor::DEFAULT).with_backlog()
}

async fn sealed_failure() -> Bench {
    let bench = Bench::new().await;
    bench.fail(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench
}

#[tokio::test]
async fn a_preview_covers_kept_jobs_and_the_failures_that_go_with_their_slot() {
    let bench = Bench::new().await;
    bench.fail(5).await;
    bench.enqueue(2).await;
    bench.complete(2).await;
    bench.client.keep_completed("q", true).await.unwrap();
    bench.client.rotate(Ring::Queue).await.unwrap();
    let none = Some(Duration::ZERO);
    let plan = bench.client.preview_prune(Ring::Queue, None, none).await.unwrap().plan.unwrap();
    let [kept] = plan.transfers() else { panic!("{plan}") };
    assert_eq!((kept.cargo, kept.to_ring, kept.rows), (Cargo::Completed, Ring::DeadLetter, 2));
    assert_eq!((plan.rollup().completed, plan.rollup().failed), (0, 5));

    let report = bench.client.prune_with_report(Ring::Queue, None, none).await.unwrap();
    assert_eq!(report.transfers, plan.transfers());
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.failed, counts.pruned_failed), (2, 0, 5));
}

#[tokio::test]
async fn a_prune_beside_an_open_reader_copies_nothing() {
    let bench = Bench::new().await;
    bench.fail(1).await;
    bench.enqueue(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.execute("begin isolation level serializable; select from S.ready_entries_0").await;
    assert_eq!(bench.client.run(prune()).await.unwrap(), Ok(BLOCKED));
    let written =
        "select pg_relation_size('S.ready_entries_1') + pg_relation_size('S.done_entries_1')";
    assert_eq!(bench.number(written).await, 0);

    // This keeps the reader's predicate locks in `pg_locks` after its commit.
    let overlapping = connect_to(&bench).await;
    overlapping.batch_execute("begin isolation level serializable; select").await.unwrap();
    bench.execute("select S.enqueue('q', 'k'); commit").await;
    let outcome = bench.client.run(prune()).await.unwrap().unwrap();
    assert!(matches!(outcome, PruneOutcome::Pruned { carried_waiting: 1, .. }), "{outcome}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_check_for_readers_neither_blocks_later_ones_nor_waits_for_them() {
    let bench = sealed_failure().await;
    let (early, late) = (connect_to(&bench).await, connect_to(&bench).await);
    let read = bench.spelled("begin; select from S.ready_entries_0");
    early.batch_execute(&read).await.unwrap();
    let mut pruning = Stepwise::begin(&bench, prune().waiting(60_000.try_into().unwrap())).await;
    let sleeps = "select count(*) from pg_stat_activity where wait_event = 'PgSleep' and pid =";
    let sleeps = format!("{sleeps} {}", pruning.pid());
    tokio::join!(pruning.until("Exclude"), async {
        bench.until(&sleeps, |n| n == 1).await;
        late.batch_execute(&read).await.unwrap();
        early.batch_execute("commit").await.unwrap();
    });
    late.batch_execute("commit").await.unwrap();
    assert!(matches!(pruning.finish().await.unwrap(), Ok(PruneOutcome::Pruned { .. })));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn failures_go_where_the_plan_says_or_stay() {
    let bench = sealed_failure().await;
    let place = async || bench.number("select ready_slot from S.done_entries").await;
    bench.client.keep_dead_letters("q", true).await.unwrap();
    let mut pruning = Stepwise::begin(&bench, prune()).await;
    pruning.until("CarryFailures").await;
    bench.client.rotate(Ring::DeadLetter).await.unwrap();
    bench.client.prune_expired(Ring::DeadLetter, None).await.unwrap();
    assert_eq!((pruning.finish().await.unwrap(), place().await), (Ok(BLOCKED), 0));

    let mut pruning = Stepwise::begin(&bench, prune()).await;
    pruning.until("CarryFailures").await;
    bench.client.keep_dead_letters("q", false).await.unwrap();
    pruning.finish().await.unwrap().unwrap();
    assert_eq!(place().await, 101);
}

/// The aborted move copies a few large jobs to a slot with many small ones, so most of its rows stay live.
#[tokio::test]
#[ignore = "large"]
async fn aborted_moves_stop_all_but_a_manual_prune_that_names_its_slot() {
    let bench = Bench::new().await;
    let large = "select S.enqueue('q', 'k', to_jsonb(body)) from generate_series(1, 100),
                   (select string_agg(md5(i::text), '') as body from generate_series(1, 16000) i) as b";
    bench.execute(large).await;
    for _ in 0..15 {
        bench.client.rotate(Ring::Queue).await.unwrap();
        bench.enqueue(1).await;
    }
    bench.enqueue(2_000).await;
    for _ in 0..2 {
        let mut pruning = Stepwise::begin(&bench, prune()).await;
        pruning.until("Exclude").await;
        bench.complete(1).await;
        assert!(matches!(pruning.finish().await.unwrap(), Ok(PruneOutcome::SkippedActive { .. })));
    }
    let preview = async || bench.client.preview_prune(Ring::Queue, None, None).await.unwrap();
    wait::until("the copies are counted", async || preview().await.over_budget.is_some()).await;

    let prune = async |slot| bench.client.prune_with_report(Ring::Queue, slot, None).await.unwrap();
    assert!(prune(None).await.over_budget.unwrap().dead_bytes > 100_000_000);

    let a_day_ago = "update S.queue_ring_slots set opened_at = opened_at - interval '1 day',
                                                   sealed_at = sealed_at - interval '1 day'";
    bench.execute(a_day_ago).await;
    let (mut lines, _scope) = super::full_ring::warnings();
    let leader = MaintenanceService::start(bench.another_client().await, Maintenance::default());
    let is_stopped =
        |lines: &Vec<String>| lines.iter().any(|line| line.contains("ignores the budget"));
    soon("the leader finds them too", lines.wait_for(is_stopped)).await.unwrap();
    leader.shutdown().await;
    let found = super::obstacles::diagnosed(
        &bench.client,
        "`awa prune --slot 0`, which ignores the budget",
    )
    .await;

    let outcome = prune(Some(Slot(0))).await.outcome;
    assert!(matches!(outcome, PruneOutcome::Pruned { carried_waiting: 98, .. }), "{outcome}");
    bench.execute(&found.mend.unwrap()).await;
    let is_budget = |found: &awa::Finding| found.to_string().contains("budget");
    assert!(!bench.client.diagnose().await.unwrap().iter().any(is_budget));
}
