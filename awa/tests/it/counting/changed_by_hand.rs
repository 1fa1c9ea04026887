//! Rows and counters that somebody changed by hand: corrections say by how much they were wrong,
//! and reads show the rest.

use std::time::Duration;

use awa::engine::ops::PruneOutcome;
use awa::engine::{BelowZero, Fault, Miscount, Ring, Slot, Unreadable};
use awa::{JobState, Selection, UnreadableJob};

use crate::common::Bench;

const HOUR: Duration = Duration::from_secs(3600);

fn miscount(state: &str, counter: i64, rows: i64) -> Miscount {
    Miscount { queue: "q".to_owned(), state: state.to_owned(), counter, rows }
}

/// H75: 5 failures are counted as 12, and one cancellation of two as none. `rebuild_counts` and the prune of the slot
/// each say by how much they were wrong, whether the counters were folded or not; a second look finds nothing.
#[tokio::test]
#[ignore = "slow tier"]
async fn whatever_corrects_a_counter_says_by_how_much() {
    let bench = Bench::new().await;
    bench.fail(5).await;
    for job in bench.enqueue(2).await {
        bench.client.cancel_waiting(job).await.unwrap();
    }
    let too_high = "update S.queue_terminal_count_deltas set delta = delta + 7
                     where ctid = (select min(ctid) from S.queue_terminal_count_deltas where state = 'failed')";
    let too_low = "delete from S.queue_terminal_count_deltas where state = 'cancelled'";
    let wrong = [miscount("cancelled", 0, 2), miscount("failed", 12, 5)];
    bench.execute(&format!("{too_high}; {too_low}")).await;
    assert_eq!(bench.client.counts("q").await.unwrap().failed, 12);

    let done = bench.client.rebuild_counts().await.unwrap();
    assert_eq!((done.rows, done.miscounts.as_slice()), (7, wrong.as_slice()));
    assert_eq!(bench.client.rebuild_counts().await.unwrap().miscounts, []);

    // Folded by now, and wrong again.
    bench
        .execute("update S.queue_terminal_live_counts set count = 0 where state = 'cancelled'")
        .await;
    let add = "insert into S.queue_terminal_count_deltas
               select ready_slot, counter_bucket, 1, lane_id, 7, state from S.queue_terminal_live_counts
                where state = 'failed' limit 1";
    bench.execute(add).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    let told = bench.client.explain_prune(Ring::Queue, None, HOUR).await.unwrap();
    let words = r#"counters of queue "q" said 12 failed where history has 5: 7 too many"#;
    assert!(told.contains(words), "{told}");
    let pruned = bench.client.prune(Ring::Queue, Some(Slot(0)), HOUR).await.unwrap();
    let PruneOutcome::Pruned { miscounts, carried_failed_rows: 5, folded_other: 2, .. } = pruned
    else {
        panic!("{pruned}")
    };
    assert_eq!(miscounts, wrong);
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.failed, counts.cancelled, counts.total()), (5, 0, 7));
    assert_eq!(bench.client.rebuild_counts().await.unwrap().miscounts, []);
}

/// H76: of four failures one has no body and one lacks a number that each job has. A list shows the other two, and
/// says of these what is wrong and what to do.
#[tokio::test]
#[ignore = "slow tier"]
async fn one_row_that_cannot_be_read_spoils_no_list() {
    let bench = Bench::new().await;
    let failed = bench.fail(4).await;
    let spoil = format!(
        "delete from S.ready_entries where job_id = {};
         alter table S.done_entries alter attempt drop not null;
         update S.done_entries set attempt = null where job_id = {}",
        failed[1].0, failed[2].0
    );
    bench.execute(&spoil).await;
    let listing = bench.client.jobs(Selection::all().state(JobState::Failed)).list(10);
    let listed = listing.without_args().await.unwrap();
    let [Ok(last), Err(undecodable), Err(orphan), Ok(first)] = listed.as_slice() else {
        panic!("{listed:?}")
    };
    assert_eq!((last.row.job, first.row.job), (failed[3], failed[0]));
    assert_eq!(*orphan, UnreadableJob { job: failed[1], why: Unreadable::BodyMissing });
    let remedy = format!("`awa discard {}`", failed[2].0);
    assert!(undecodable.job == failed[2] && undecodable.to_string().contains(&remedy));
    let alone = bench.client.load(failed[2]).await.unwrap_err();
    assert!(format!("{alone:#}").contains(&remedy), "{alone:#}");

    for job in [failed[1], failed[2]] {
        let which = Selection::ids([job]);
        assert_eq!(bench.client.jobs(which).discard().await.unwrap().changed(), 1);
    }
    assert_eq!(bench.client.retry_failed_by_queue("q").await.unwrap().retried.len(), 2);
}

/// H76: a counter below zero is told as that, with what to do, and the others beside it; a permanent count below zero
/// stops no retry.
#[tokio::test]
#[ignore = "slow tier"]
async fn one_counter_below_zero_hides_no_other() {
    let bench = Bench::new().await;
    bench.fail(5).await;
    bench.enqueue(3).await;
    bench
        .execute(
            "update S.queue_terminal_count_deltas set delta = delta - 7 where state = 'failed'",
        )
        .await;
    let error = bench.client.counts("q").await.unwrap_err();
    assert!(format!("{error:#}").contains("run `awa rebuild-counts`"), "{error:#}");
    let Some(Fault::CountsBelowZero(wrong)) = error.as_fault() else { panic!("{error:#}") };
    for (name, count) in wrong.named() {
        match name {
            "available" => assert_eq!(count, Ok(3)),
            "failed" => assert!(matches!(count, Err(BelowZero(..0))), "{count:?}"),
            other => assert_eq!(count, Ok(0), "{other}"),
        }
    }
    bench.client.rebuild_counts().await.unwrap();
    assert_eq!(bench.client.counts("q").await.unwrap().failed, 5);

    let below = "insert into S.queue_terminal_rollups (lane_id, pruned_failed_count)
                 select lane_id, -1 from S.queue_lanes where queue = 'q' limit 1";
    bench.execute(below).await;
    let done = bench.client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((done.retried.len(), done.pruned_failed_count), (5, None));
    assert_eq!(done.pruned_failed_wrong, Some(BelowZero(-1)));
}
