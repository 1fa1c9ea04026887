//! Counts use the summaries of sealed slots only while those hold, and lookups find a success wherever it is stored.

use std::time::Duration;

use awa::{JobState, Maintenance, MaintenanceService};
use awa_core::ask::{FindUnsummarized, SetTrust};
use awa_core::ops::{Finished, PruneOutcome, Summarize};
use awa_core::{Ring, Slot};

use crate::common::{Bench, connect_to};

/// Added to each summary, so that a count shows whether it used one.
const MARK: i64 = 1_000_000;

async fn summarize(bench: &Bench) {
    bench.client.run(Summarize::new(Slot(0))).await.unwrap().unwrap();
    let mark = format!("update S.completion_summaries set completed = completed + {MARK}");
    bench.execute(&mark).await;
}

/// The completed jobs of `q`, on which all ways to count must agree.
async fn completed(bench: &Bench) -> i64 {
    let counts = bench.client.counts("q").await.unwrap();
    let queues = bench.client.queues().await.unwrap();
    let listed = queues.iter().find(|listed| listed.queue.as_str() == "q").unwrap();
    assert_eq!(listed.counts.as_ref().unwrap().completed, counts.completed);
    assert_eq!(bench.number("select completed from S.counts('q')").await, counts.completed);
    counts.completed
}

/// Seals slot 0 with two completed jobs, and with `waiting` others.
async fn sealed(waiting: usize) -> Bench {
    let bench = Bench::new().await;
    bench.enqueue(2 + waiting).await;
    bench.complete(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench
}

/// Fills blocks of slot 0 with successes of no queue, one each second from `from_s` after 2020.
async fn pad(bench: &Bench, from_s: i64, rows: i64) {
    let insert = format!(
        "insert into S.receipt_completion_batches
                (ready_slot, ready_generation, claim_slot, lane_id, completed_count, finalized_at, first_seq, last_seq,
                 lane_seqs, run_leases, attempts, attempted_at)
         select 0, 1, 0, 999, 1, timestamptz '2020-01-01' + n * interval '1 s', 0, 0, '{{0}}', '{{1}}', '{{1}}', array[now()]
           from generate_series({from_s}, {from_s} + {rows} - 1) as n"
    );
    bench.execute(&insert).await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_summary_holds_until_the_next_claim_from_its_slot() {
    let bench = sealed(2).await;
    summarize(&bench).await;
    assert_eq!(completed(&bench).await, MARK + 2);
    let (_, loads) = bench.client.measure_ring(Ring::Queue, Duration::ZERO).await.unwrap();
    assert_eq!(loads[0].droppable_hint, MARK + 2);
    assert!(loads[0].newest_fact_at.is_some());

    let running = bench.claim(1).await;
    assert_eq!(completed(&bench).await, 2);
    summarize(&bench).await;
    bench.finish(running.iter().map(Finished::completed).collect()).await;
    assert_eq!(completed(&bench).await, 3, "a lane with a running job gets no summary");

    bench.complete(1).await;
    summarize(&bench).await;
    bench.enqueue(1).await;
    bench.complete(1).await;
    assert_eq!(completed(&bench).await, MARK + 5, "claims from other slots don't matter");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_job_that_commits_late_below_the_summarised_positions_is_counted() {
    let bench = Bench::new().await;
    let mut connection = connect_to(&bench).await;
    let producer = connection.transaction().await.unwrap();
    bench.append_late(&producer, bench.client.ring(Ring::Queue).await.unwrap().current).await;
    for _ in 0..3 {
        bench.enqueue(1).await;
        bench.complete(1).await;
    }
    bench.client.rotate(Ring::Queue).await.unwrap();
    summarize(&bench).await;
    producer.commit().await.unwrap();
    assert_eq!(completed(&bench).await, MARK + 3);
    bench.complete(1).await;
    assert_eq!(completed(&bench).await, 4);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn summaries_end_with_a_move_a_recount_or_a_prune() {
    let bench = sealed(0).await;
    summarize(&bench).await;
    bench.client.run(SetTrust { trusted: false }).await.unwrap().unwrap();
    assert_eq!(completed(&bench).await, 2);
    bench.client.rebuild_counts().await.unwrap();
    assert_eq!(completed(&bench).await, 2);

    summarize(&bench).await;
    bench.client.keep_completed("q", true).await.unwrap();
    let keep = awa_core::ops::KeepCompleted { slot: Slot(0) };
    assert_eq!(bench.client.run(keep).await.unwrap().unwrap(), 2);
    assert_eq!(completed(&bench).await, 2);

    summarize(&bench).await;
    let pruned = bench.client.prune(Ring::Queue, Some(Slot(0)), Duration::ZERO).await.unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { .. }), "{pruned}");
    assert_eq!(completed(&bench).await, 2);

    // Only its generation shows that this summary is outdated once the slot is sealed again.
    bench.execute("update S.completion_summaries set evidence = 0, spent_to = 1000").await;
    bench.fill_ring().await;
    bench.enqueue(1).await;
    bench.client.prune(Ring::Queue, Some(Slot(1)), Duration::ZERO).await.unwrap();
    bench.complete(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    assert_eq!(
        bench
            .number("select generation from S.queue_ring_slots where slot = 0 and state = 'sealed'")
            .await,
        17
    );
    assert_eq!(completed(&bench).await, 3);
}

#[tokio::test]
async fn only_large_slots_without_current_summaries_are_due() {
    let bench = sealed(1).await;
    let due = async || bench.client.run(FindUnsummarized).await.unwrap().unwrap();
    assert_eq!(due().await, []);
    pad(&bench, 0, 1_200).await;
    assert_eq!(due().await, [Slot(0)]);
    summarize(&bench).await;
    assert_eq!(due().await, []);
    bench.complete(1).await;
    assert_eq!(due().await, [Slot(0)]);
}

/// The search starts at the time of the claim, which may be anywhere if the job ran for long or the clock was set.
#[tokio::test]
async fn a_success_is_found_however_far_it_is_from_its_claim() {
    let bench = Bench::new().await;
    let mut jobs = Vec::new();
    let mut second = 0;
    for rows in [0, 700, 700, 5_000, 15_000] {
        pad(&bench, second, rows).await;
        second += rows;
        jobs.extend(bench.enqueue(1).await);
        bench.complete(1).await;
    }
    for claimed_s in [0, 1_400, 6_400, 21_400] {
        let claimed_at = format!("timestamptz '2020-01-01' + {claimed_s} * interval '1 s'");
        bench
            .execute(&format!("update S.ready_claim_attempt_batches set spent_at = {claimed_at}"))
            .await;
        for job in &jobs {
            let state = bench.client.load(*job).await.unwrap().map(|row| row.state);
            assert_eq!(state, Some(JobState::Completed), "{job}, claimed at {claimed_s}");
        }
    }
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "waits"]
    async fn the_leader_summarises_a_sealed_slot() {
        let bench = sealed(0).await;
        pad(&bench, 0, 1_200).await;
        let service =
            MaintenanceService::start(bench.another_client().await, Maintenance::default());
        let summarized =
            "select coalesce(sum(completed), 0) from S.completion_summaries where lane_id <> 999";
        bench.until_maintained(summarized, |completed| completed == 2).await;
        service.shutdown().await;
    }
}
