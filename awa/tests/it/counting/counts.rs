//! Exact counts: in every reading while prunes go on, from whatever isolation the
//! database defaults to, and by the equation that they are said to be.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use awa::Selection;
use awa_core::action::RetryPage;
use awa_core::ops::{Finished, PruneOutcome};
use awa_core::{Ring, Slot, Span, Window};

use crate::common;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, connect_to, job};

const HOUR: Duration = Duration::from_secs(3600);
/// The counts for users of SQL, in the order of [`QueueCounts::named`].
const IN_SQL: &str = "select array[available, scheduled, retryable, running, waiting_external, completed,
                                   failed, cancelled, pruned_other, pruned_failed] from S.counts('q')";

/// H36: no two counts are equal here, so neither the library nor the SQL function can swap any.
#[tokio::test]
async fn the_library_and_sql_report_each_count_under_its_name() {
    let bench = Bench::new().await;
    bench.fail(1).await;
    bench.enqueue(2).await;
    bench.complete(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.client.prune_oldest(Duration::ZERO).await.unwrap();
    bench.client.cancel(&bench.enqueue(3).await, HOUR).await.unwrap();
    bench.fail(4).await;
    bench.enqueue(5).await;
    bench.complete(5).await;
    bench.enqueue(6 + 7 + 9).await;
    let retried = |job| Finished::failed(job, b"again", Some(Span::from_secs(3600)));
    bench.finish(bench.claim(6 + 7).await[..7].iter().map(retried).collect()).await;
    bench.client.enqueue_many((0..8).map(|n| job(n).run_in(HOUR))).await.unwrap();

    let expected = [9, 8, 7, 6, 0, 5, 4, 3, 2, 1];
    assert_eq!(bench.client.counts("q").await.unwrap().named().map(|(_, n)| n), expected);
    let in_sql = bench.sql.query_one(&bench.spelled(IN_SQL), &[]).await.unwrap();
    assert_eq!(in_sql.get::<_, Vec<i64>>(0), expected);
}

/// H37, R026-23, R032-12: counts polled without a pause while slots with failures are pruned, rotated, rolled
/// up and rebuilt: in every reading each failure is there once, nothing is lost in between, and the total
/// lies between what had been enqueued before the reading and after it.
#[tokio::test(flavor = "multi_thread")]
async fn every_reading_during_prunes_is_exact() {
    read_during_prunes(8).await;
}

async fn read_during_prunes(rounds: i64) {
    const FAILED: i64 = 7;
    let bench = Bench::new().await;
    bench.fail(FAILED as usize).await;
    let (begun, done) = (Arc::new(AtomicI64::new(FAILED)), Arc::new(AtomicI64::new(FAILED)));
    let stop = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let mut pollers = Vec::new();
    let read: [_; 2] = std::array::from_fn(|_| Arc::new(AtomicI64::new(0)));
    for readings in &read {
        let readings = Arc::clone(readings);
        let client = bench.another_client().await;
        let (sql, read) = (connect_to(&bench).await, bench.spelled(IN_SQL));
        let (begun, done, stop) = (Arc::clone(&begun), Arc::clone(&done), Arc::clone(&stop));
        pollers.push(tokio::spawn(async move {
            while !stop.load(Ordering::SeqCst) {
                let low = done.load(Ordering::SeqCst);
                let counts = client.counts("q").await.unwrap().named().map(|(_, n)| n).to_vec();
                let in_sql: Vec<i64> = sql.query_one(&read, &[]).await.unwrap().get(0);
                let high = begun.load(Ordering::SeqCst);
                for counts in [counts, in_sql] {
                    assert_eq!((counts[6], counts[9]), (FAILED, 0), "{counts:?}");
                    let total = counts.iter().sum();
                    assert!((low..=high).contains(&total), "{low} {high} {counts:?}");
                }
                readings.fetch_add(1, Ordering::SeqCst);
            }
        }));
    }
    let mut carried = 0;
    for n in 0..rounds {
        // Somebody reads in each round.
        while read.iter().any(|readings| readings.load(Ordering::SeqCst) < n) {
            assert!(pollers.iter().all(|poller| !poller.is_finished()), "a reading was wrong");
            common::pause().await;
        }
        begun.fetch_add(2, Ordering::SeqCst);
        bench.enqueue(2).await;
        done.fetch_add(2, Ordering::SeqCst);
        bench.complete(2).await;
        let open = bench.client.ring(Ring::Queue).await.unwrap().current.slot;
        bench.client.rotate(Ring::Queue).await.unwrap();
        match n % 4 {
            1 => drop(bench.client.rollup().await.unwrap()),
            3 => {
                while bench.client.rebuild_counts().await.is_err() {
                    common::pause().await
                }
            }
            _ => {}
        }
        loop {
            match bench.client.prune(Ring::Queue, Some(open), HOUR).await.unwrap() {
                PruneOutcome::Blocked { .. } => {}
                PruneOutcome::Pruned { carried_failed_rows, folded_other: 2, .. } => {
                    carried += carried_failed_rows;
                    break;
                }
                other => panic!("{other}"),
            }
        }
    }
    stop.store(true, Ordering::SeqCst);
    assert_eq!(carried, rounds * FAILED);
    for poller in pollers {
        poller.await.unwrap();
    }
    assert_eq!(bench.client.counts("q").await.unwrap().total(), FAILED + 2 * rounds);
}

/// H37: a reading in an older snapshot cannot be asked for: [`awa::Client::counts`] takes no transaction of
/// the caller's, and its own is READ COMMITTED whatever the database defaults to. A reading that had to wait
/// for a prune sees what the prune left, not the emptied children alone: the first of a session, and one
/// whose statement was planned long before.
#[tokio::test]
#[ignore = "slow tier"]
async fn counts_never_use_an_older_snapshot() {
    for default in ["repeatable read", "serializable"] {
        let bench = Bench::new().await;
        let set = format!(
            "alter database \"{}\" set default_transaction_isolation = '{default}'",
            bench.database()
        );
        bench.execute(&set).await;
        let (fresh, used) = (bench.another_client().await, bench.another_client().await);
        bench.fail(3).await;
        bench.enqueue(2).await;
        bench.complete(2).await;
        bench.client.rotate(Ring::Queue).await.unwrap();
        for _ in 0..8 {
            used.counts("q").await.unwrap();
        }
        let floor = awa_core::rules::Floor::DEFAULT;
        let prune = awa_core::ops::Prune::oldest(Ring::Queue, floor);
        let mut pruning = Stepwise::begin(&bench, prune).await;
        pruning.until("Truncate").await;
        let (first, later, outcome) = tokio::join!(fresh.counts("q"), used.counts("q"), async {
            bench.blocked(2).await;
            pruning.finish().await.unwrap().unwrap()
        });
        assert!(matches!(outcome, PruneOutcome::Pruned { .. }), "{outcome}");
        for counts in [first.unwrap(), later.unwrap()] {
            assert_eq!(
                (counts.failed, counts.pruned_other, counts.total()),
                (3, 2, 5),
                "{default}"
            );
        }
    }
}

/// The parts of the equation, summed over the installation: folded, pending, compact, hidden, rolled up.
async fn parts(bench: &Bench) -> [i64; 5] {
    let parts = [
        "coalesce((select sum(count) from S.queue_terminal_live_counts), 0)",
        "coalesce((select sum(delta) from S.queue_terminal_count_deltas), 0)",
        "coalesce((select sum(completed_count) from S.receipt_completion_batches), 0)",
        "(select count(*) from S.receipt_completion_tombstones)",
        "coalesce((select sum(pruned_completed_count + pruned_failed_count) from S.queue_terminal_rollups), 0)",
    ];
    let mut values = [0; 5];
    for (value, part) in values.iter_mut().zip(parts) {
        *value = bench.number(part).await;
    }
    values
}

/// R026-21, R026-23: folded counters + pending deltas + compact rows − hidden ones + rollups, each of them
/// where it should be at each station of a job's life, and the count that is read is their sum.
#[tokio::test]
async fn a_count_is_the_sum_of_its_stores() {
    let bench = Bench::new().await;
    let read = async |expected: [i64; 5], counted: i64| {
        assert_eq!(parts(&bench).await, expected);
        let [folded, pending, compact, hidden, rolled] = expected;
        let counts = bench.client.counts("q").await.unwrap();
        let terminal = counts.terminal_retained() + counts.pruned_other + counts.pruned_failed;
        assert_eq!(terminal, folded + pending + compact - hidden + rolled);
        assert_eq!(terminal, counted);
    };
    let failed = bench.fail(4).await;
    read([0, 4, 0, 0, 0], 4).await;
    let succeeded = bench.enqueue(3).await;
    bench.complete(3).await;
    read([0, 4, 3, 0, 0], 7).await;
    bench.client.delete_completed(succeeded[1]).await.unwrap();
    read([0, 4, 3, 1, 0], 6).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.client.rollup().await.unwrap();
    read([4, 0, 3, 1, 0], 6).await;
    // The negative delta lies beside the folded counter until it is folded too.
    bench.client.jobs(Selection::ids([failed[0]])).discard().await.unwrap();
    read([4, -1, 3, 1, 0], 5).await;
    bench.client.rollup().await.unwrap();
    read([3, 0, 3, 1, 0], 5).await;
    bench.client.prune_oldest(HOUR).await.unwrap();
    read([0, 3, 0, 0, 2], 5).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.client.prune_oldest(Duration::ZERO).await.unwrap();
    read([0, 0, 0, 0, 5], 5).await;
    let key = "select string_agg(a.attname, ' ' order by array_position(i.indkey, a.attnum))
         from pg_index i join pg_attribute a on a.attrelid = i.indrelid and a.attnum = any (i.indkey)
        where i.indisprimary and i.indrelid = 'S.queue_terminal_live_counts'::regclass";
    assert_eq!(bench.texts(key).await, ["ready_slot lane_id counter_bucket state"]);
}

/// The rows appended to the ledger since it held `rows` rows: slot, generation, bucket, state,
/// delta.
async fn appended(bench: &Bench) -> Vec<String> {
    let rows = "select format('%s g%s b%s %s %s', ready_slot, ready_generation, counter_bucket, state, delta)
         from S.queue_terminal_count_deltas order by 1";
    let appended = bench.texts(rows).await;
    bench.execute("delete from S.queue_terminal_count_deltas").await;
    appended
}

/// R026-22: each way in and out of retryable history appends its delta in the same transaction: +1 where the
/// row is inserted, −1 where it lay, under its generation and the bucket of its job. A transaction that
/// is undone appends nothing.
#[tokio::test]
async fn the_ledger_follows_the_rows() {
    let bench = Bench::new().await;
    let ids = bench.fail(3).await;
    let bucket = |n: usize| ids[n].0 % 8;
    let plus = |n: usize| format!("0 g1 b{} failed 1", bucket(n));
    let minus = |n: usize| format!("0 g1 b{} failed -1", bucket(n));
    assert_eq!(appended(&bench).await, [plus(0), plus(1), plus(2)]);
    bench.client.rotate(Ring::Queue).await.unwrap();

    let mut undone = Stepwise::begin(&bench, RetryPage::of(vec![ids[0]])).await;
    while undone.next().is_some() {
        undone.step().await.unwrap();
    }
    let inside =
        bench.spelled("select count(*) from S.queue_terminal_count_deltas where delta = -1");
    assert_eq!(undone.sql.query_one(&inside, &[]).await.unwrap().get::<_, i64>(0), 1);
    undone.sql.batch_execute("rollback").await.unwrap();
    assert_eq!(appended(&bench).await, [""; 0]);
    assert_eq!(bench.rows("done_entries").await, 3);

    bench.client.retry(ids[0]).await.unwrap();
    assert_eq!(appended(&bench).await, [minus(0)]);
    bench.client.jobs(Selection::ids([ids[1]])).discard().await.unwrap();
    assert_eq!(appended(&bench).await, [minus(1)]);

    // In the open segment: a retried job fails anew, in the bucket of its id; a general success, deleted.
    let (again, _) = bench.claim_from(Window::default(), 1).await;
    bench.finish(vec![Finished::failed_for_good(&again[0], b"again")]).await;
    assert_eq!(appended(&bench).await, [format!("1 g2 b{} failed 1", bucket(0))]);
    let general = bench.client.enqueue(job(1).tag("general")).await.unwrap();
    bench.complete(1).await;
    assert_eq!(appended(&bench).await, [format!("1 g2 b{} completed 1", general.0 % 8)]);
    bench.client.delete_completed(general).await.unwrap();
    assert_eq!(appended(&bench).await, [format!("1 g2 b{} completed -1", general.0 % 8)]);
    let cancelled = bench.enqueue(1).await[0];
    bench.client.cancel_waiting(cancelled).await.unwrap();
    assert_eq!(appended(&bench).await, [format!("1 g2 b{} cancelled 1", cancelled.0 % 8)]);

    // A carry appends under the open segment, and the compact path appends nothing.
    bench.enqueue(1).await;
    bench.complete(1).await;
    bench.client.prune(Ring::Queue, Some(Slot(0)), HOUR).await.unwrap();
    assert_eq!(appended(&bench).await, [format!("1 g2 b{} failed 1", bucket(2))]);
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn every_reading_is_exact_while_the_ring_wraps() {
        read_during_prunes(40).await;
    }
}
