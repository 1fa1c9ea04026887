//! Lanes share each round of promotion, and an old snapshot doesn't slow the rounds.

use std::time::{Duration, Instant};

use awa::engine::limits::MOVE_ROWS_MAX;
use awa::{Attempt, Maintenance, MaintenanceService, Worker};
use tokio::sync::mpsc;

use crate::common::faults::soon;
use crate::common::{Bench, connect_to, job};

const HOUR: Duration = Duration::from_secs(3600);
const READ: &str = "select (sum(idx_tup_read) + pg_stat_get_tuples_returned(relid))::bigint
    from pg_stat_user_indexes where relname = 'deferred_jobs' group by relid";

/// Adds jobs to `q` that became due an hour ago. Those with larger ids were due earlier.
async fn add_backlog(bench: &Bench, jobs: i64) {
    let lane = bench.lane().await.0;
    let insert = format!(
        "insert into S.deferred_jobs (lane_id, run_at, kind, args, max_attempts)
         select {lane}, now() - interval '1 h' - n * interval '1 ms', 'k', '0', 1
           from generate_series(1, {jobs}) as n"
    );
    bench.execute(&insert).await;
}

#[tokio::test]
async fn a_backlog_delays_no_other_queue() {
    let bench = Bench::new().await;
    bench.client.declare_queue("urgent", 1).await.unwrap();
    add_backlog(&bench, 2 * MOVE_ROWS_MAX).await;
    let urgent = job(1).queue("urgent").run_in(HOUR);
    let urgent = bench.client.enqueue(urgent).await.unwrap();
    bench.execute("update S.deferred_jobs set run_at = now() where run_at > now()").await;

    let (started, mut starts) = mpsc::unbounded_channel();
    let handler = move |_: Attempt| {
        started.send(()).unwrap();
        async { Ok(()) }
    };
    let worker = Worker::new(bench.client.clone()).queue("urgent", 1).fallback(handler);
    let worker = worker.start().await.unwrap();
    soon("the urgent job", starts.recv()).await.unwrap();
    bench.until("select count(*) from S.deferred_jobs", |left| left == 0).await;
    worker.shutdown(HOUR).await.unwrap();

    let ahead = format!(
        "select count(*) from S.ready_entries
          where lane_seq < (select lane_seq from S.ready_entries where job_id = {})",
        urgent.0
    );
    assert!(bench.number(&ahead).await < MOVE_ROWS_MAX, "it was not in the first round");
    let out_of_order = "select count(*)
          from (select run_at < lag(run_at) over (partition by lane_id order by lane_seq) as is_early
                  from S.ready_entries) as jobs
         where is_early";
    assert_eq!(bench.number(out_of_order).await, 0);
}

/// The statistics are missing, describe an empty table, or are right.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_round_reads_neither_the_backlog_nor_jobs_that_are_not_due() {
    const ROUND: i64 = 100;
    let analyze = "analyze S.deferred_jobs";
    for (before, after) in [("", ""), (analyze, ""), ("", analyze)] {
        let mut bench = Bench::new().await;
        bench.client.declare_queue("other", 1).await.unwrap();
        bench.execute("alter table S.deferred_jobs set (autovacuum_enabled = off)").await;
        bench.execute(before).await;
        add_backlog(&bench, 10_000).await;
        let other = job(1).queue("other").run_in(HOUR);
        bench.client.enqueue_many(vec![other; 2_000]).await.unwrap();
        let due = "update S.deferred_jobs set run_at = now()
                    where job_id = (select max(job_id) from S.deferred_jobs)";
        bench.execute(due).await;
        bench.execute(after).await;

        bench.settle(0).await;
        let start = bench.number(READ).await;
        assert_eq!(bench.client.promote_due(ROUND).await.unwrap() as i64, ROUND);
        bench.settle(0).await;
        let rows = bench.number(READ).await - start;
        assert!((ROUND..10 * ROUND).contains(&rows), "{before}, {after}: {rows} rows");
        assert_eq!(bench.client.counts("other").await.unwrap().available, 1);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_audits_read_what_an_old_snapshot_keeps() {
    const DEAD: i64 = 5_000;
    let mut bench = Bench::new().await;
    // After a vacuum, this test's own counts would read an index too.
    bench.execute("alter table S.deferred_jobs set (autovacuum_enabled = off)").await;
    let pin = connect_to(&bench).await;
    pin.batch_execute("begin isolation level repeatable read; select 1").await.unwrap();
    add_backlog(&bench, DEAD).await;
    bench.client.promote_due(DEAD).await.unwrap();
    bench.settle(1).await;
    let start = bench.number(READ).await;

    let began = Instant::now();
    let deferred = "select count(*) from S.deferred_jobs";
    let later = (1..=10).map(|n| job(1).run_in(Duration::from_millis(150 * n)));
    bench.client.enqueue_many(Vec::from_iter(later)).await.unwrap();
    let leader = MaintenanceService::start(bench.client.clone(), Maintenance::default());
    bench.until(deferred, |left| left == 0).await;
    // This job is behind the cursor.
    add_backlog(&bench, 1).await;
    bench.until(deferred, |left| left == 0).await;
    leader.shutdown().await;
    let audits = 1 + began.elapsed().as_millis() as i64 / 1_900;

    bench.settle(1).await;
    let read = bench.number(READ).await - start;
    // The leader's other tasks also count the deferred jobs.
    assert!(read < (audits + 3) * DEAD, "{read} entries in {audits} audits");
}
