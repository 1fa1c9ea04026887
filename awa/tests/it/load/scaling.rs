//! Ten times the input must cost about ten times as many blocks, statements or transactions.

use std::time::Duration;

use awa::tokio_postgres::Transaction;
use awa::{JobId, Selection, Until};
use awa_core::LaneSeq;
use awa_core::ask::{LocateReady, LockLane, MovePositions};
use awa_devpg::proxy::{Direction::ToServer, Flow::Pass};

use super::costs::measured;
use crate::common::faults::Faulty;
use crate::common::{Bench, connect_to, job};

const GROWTH_MAX: i64 = 15;

/// How a transaction enqueues the jobs of three `Replaced` keys in turn.
#[derive(Clone, Copy, Debug)]
enum Producer {
    Sql,
    OneByOne,
    ThreeAtOnce,
}

impl Producer {
    async fn enqueue(self, bench: &Bench, transaction: &Transaction<'_>) {
        let jobs = [0, 1, 2].map(|key| job(key).key(&key.to_string()).unique(Until::Replaced));
        match self {
            Self::Sql => {
                let enqueue = "select S.enqueue_job('q', 'k', key => n::text, until => 'replaced') from generate_series(0, 2) n";
                transaction.batch_execute(&bench.spelled(enqueue)).await.unwrap();
            }
            Self::OneByOne => {
                for job in jobs {
                    bench.client.enqueue(job).tx(transaction).await.unwrap();
                }
            }
            Self::ThreeAtOnce => {
                bench.client.enqueue_keyed(jobs).tx(transaction).await.unwrap();
            }
        }
    }
}

#[tokio::test]
#[ignore = "large"]
async fn a_transaction_does_not_reread_its_versions_of_a_replaced_key() {
    for producer in [Producer::Sql, Producer::OneByOne, Producer::ThreeAtOnce] {
        let bench = Bench::new().await;
        let mut connection = connect_to(&bench).await;
        let transaction = connection.transaction().await.unwrap();
        let read = bench.spelled("select pg_stat_get_xact_blocks_fetched('S.job_keys'::regclass)");
        let mut blocks: Vec<i64> = Vec::new();
        for round in 1..=600 {
            producer.enqueue(&bench, &transaction).await;
            if round == 60 || round == 600 {
                blocks.push(transaction.query_one(&read, &[]).await.unwrap().get(0));
            }
        }
        transaction.commit().await.unwrap();
        assert!(blocks[1] <= GROWTH_MAX * blocks[0], "{producer:?}: {blocks:?}");
        let newest = "select count(*) from S.job_keys
                       where job_id in (select job_id from S.ready_entries order by job_id desc limit 3)";
        assert_eq!(bench.number(newest).await, 3, "{producer:?}");
    }
}

/// The note of a key's row may be rolled back, outdated by another mode, forgotten, or name another key's row.
#[tokio::test]
async fn a_replaced_key_goes_to_its_newest_job_whatever_is_noted() {
    let bench = Bench::new().await;
    let connection = connect_to(&bench).await;
    let replace = "select job_id from S.enqueue_job('q', 'k', key => 'a', until => 'replaced')";
    let holder = "select job_id from S.job_keys where key = sha256(E'k\\na')";
    let disturbances = [
        format!("savepoint s; {replace}; rollback to s"),
        "select S.enqueue_job('q', 'k', key => 'a', until => 'forever');
         update S.job_keys set until = 'done', free_at = null; delete from S.ready_entries".to_owned(),
        "select S.enqueue_job('q', 'k', key => n::text, until => 'replaced') from generate_series(1, 300) n".to_owned(),
        "select set_config('awa.key_rows', (S.noted_key_row(sha256(E'k\\na'))).name || ctid, true)
           from S.job_keys where key = sha256(E'k\\n1')".to_owned(),
    ];
    let number = async |query: &str| -> i64 {
        connection.query_one(&bench.spelled(query), &[]).await.unwrap().get(0)
    };
    connection.batch_execute("begin").await.unwrap();
    number(replace).await;
    for disturbance in disturbances {
        connection.batch_execute(&bench.spelled(&disturbance)).await.unwrap();
        assert_eq!(number(replace).await, number(holder).await, "{disturbance}");
    }
    assert_eq!(number("select count(distinct job_id) from S.job_keys").await, 301);

    // A job of another mode keeps the key, although its earlier row is noted.
    let held = number("select job_id from S.enqueue_job('q', 'k', key => 'a')").await;
    assert_eq!(number(replace).await, held);
}

/// Declares queues, and enqueues jobs in them in turn.
async fn interleave(bench: &Bench, queues: i64, jobs_each: i64) -> Vec<JobId> {
    bench
        .execute(&format!(
            "select S.declare_queue('q' || n) from generate_series(0, {queues} - 1) n"
        ))
        .await;
    let enqueue = format!(
        "select S.enqueue('q' || n % {queues}, 'k') from generate_series(1, {queues} * {jobs_each}) n"
    );
    let rows = bench.sql.query(&bench.spelled(&enqueue), &[]).await.unwrap();
    rows.iter().map(|row| JobId(row.get(0))).collect()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn jobs_are_not_sought_in_every_queue() {
    let mut blocks = Vec::new();
    for queues in [20, 200] {
        let bench = Bench::new().await;
        let jobs = interleave(&bench, queues, 5).await;
        let (found, read) = measured(&bench, LocateReady { jobs: jobs.clone() }).await;
        assert_eq!(found.unwrap().len(), jobs.len());
        blocks.push(read.blocks);
    }
    assert!(blocks[1] <= GROWTH_MAX * blocks[0], "{blocks:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_cancellation_takes_one_transaction_for_each_queue() {
    const QUEUES: i64 = 100;
    let faulty = Faulty::new().await;
    let commits = faulty.proxy.on_each(ToServer, |message| message.sql().trim() == "commit", Pass);
    let client = faulty.client().await;
    interleave(&faulty.bench, QUEUES, 50).await;
    let before = commits.times();
    client.jobs(Selection::all()).cancel(Duration::ZERO).await.unwrap();
    let commits = commits.times() - before;
    assert_eq!(faulty.bench.number("select count(*) from S.live_jobs").await, 0);
    assert!(commits <= 2 * QUEUES as u64, "{commits} transactions");
}

/// Each row of evidence is read by later moves, claims and counts.
#[tokio::test]
async fn scattered_jobs_move_with_one_row_of_evidence() {
    let bench = Bench::new().await;
    let odd = Vec::from_iter(bench.enqueue(200).await.into_iter().step_by(2));
    bench.client.jobs(Selection::ids(odd)).move_to(None, Some(1)).await.unwrap();
    assert_eq!(bench.number("select count(*) from S.live_jobs where priority = 1").await, 100);
    assert_eq!(bench.number("select count(*) from S.ready_claim_attempt_batches").await, 1);
}

#[tokio::test]
async fn a_move_leaves_out_spent_positions_in_every_slot() {
    let bench = Bench::new().await;
    let mut jobs = bench.enqueue(3).await;
    bench.client.rotate(awa_core::Ring::Queue).await.unwrap();
    jobs.extend(bench.enqueue(3).await);
    assert_eq!(bench.claim(1).await[0].receipt.job, jobs[0]);
    bench.client.cancel(&jobs[3..4], Duration::ZERO).await.unwrap();

    let from = bench.lane().await;
    let to = awa_core::LaneId(
        bench.number("select lane_id from S.queue_lanes where queue = 'q' and priority = 1").await,
    );
    let positions = [0, 2, 3, 5].map(|place| LaneSeq(jobs[place].0)).to_vec();
    let (moved, _) =
        measured(&bench, (LockLane { lane: from }, MovePositions { from, to, positions })).await;
    assert_eq!(moved.unwrap().1, [(jobs[2], to), (jobs[5], to)]);
    assert_eq!(bench.client.counts("q").await.unwrap().available, 4);
}
