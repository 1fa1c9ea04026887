//! Costs that must not grow with the amount of data: of claims, counts, lists, promotions and the
//! locks of a prune, in rows and blocks that the server says it read; and the dead rows that
//! turning the rings leaves.

use std::collections::BTreeSet;
use std::time::Duration;

use awa::{Job, JobFilter, JobId, JobState, ListFilter, QueueName};
use awa_core::ask::{ListJobs, SearchJobs};
use awa_core::ops::{Claim, ClaimOutcome, CountQueue, Finished, Promote, Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{Operation, Refusal, Ring, Window, limits};

use crate::common::stepwise::Stepwise;
use crate::common::{Bench, connect_to, job};

const HOUR: Duration = Duration::from_secs(3600);
/// Lanes, slots, batches: what a statement may read that has nothing to do with the number of jobs.
const FIXED_ROWS: i64 = 400;

/// The rows and pages that the server has read of the installation so far.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    /// Rows by scans of whole tables, and entries of indexes, dead ones too.
    rows: i64,
    /// Pages of tables and indexes.
    pub(super) blocks: i64,
    /// Pages of large values of ready rows, such as args.
    toasted: i64,
}

async fn read_by<O: Operation + Clone>(bench: &Bench, under_way: &Stepwise<O>) -> Read {
    let read = "
        with own as (
          select oid, relname, reltoastrelid from pg_class where relnamespace = to_regnamespace($1)),
        toast as (
          select reltoastrelid as oid from own where relname ~ '^ready_entries_' and reltoastrelid <> 0)
        select (select sum(pg_stat_get_xact_tuples_returned(oid)) from own)::bigint,
               (select sum(pg_stat_get_xact_blocks_fetched(oid)) from own)::bigint,
               (select sum(pg_stat_get_xact_blocks_fetched(oid)) from toast)::bigint";
    let row = under_way.sql.query_one(read, &[&bench.schema]).await.unwrap();
    Read { rows: row.get(0), blocks: row.get(1), toasted: row.get(2) }
}

/// Runs an operation and returns the rows and pages that it read.
pub(super) async fn measured<O: Operation + Clone>(
    bench: &Bench,
    operation: O,
) -> (Result<O::Outcome, Refusal>, Read) {
    let mut under_way = Stepwise::begin(bench, operation).await;
    while under_way.next().is_some() {
        under_way.step().await.unwrap();
    }
    let read = read_by(bench, &under_way).await;
    (under_way.finish().await.unwrap(), read)
}

/// Claims up to `limit` jobs, and returns the rows and pages that the claim read.
async fn claim(bench: &Bench, window: Window, limit: i64) -> (usize, Window, Read) {
    let lane = bench.lane().await;
    let claim = Claim::new(lane, window, limit, limits::CLAIM_BYTES_MAX, None).unwrap();
    match measured(bench, claim).await {
        (Ok(ClaimOutcome::Claimed { jobs, window, .. }), read) => (jobs.len(), window, read),
        (other, _) => panic!("{other:?}"),
    }
}

/// Puts `n` jobs of the lane into the ring, one into each slot in turn.
async fn spread(bench: &Bench, n: usize) {
    let jobs = format!(
        "insert into S.ready_entries (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
         select s.slot, s.generation, {}, 'k', to_jsonb(g), 25
           from generate_series(1, {n}) g join S.queue_ring_slots s on s.slot = g % 16 order by g",
        bench.lane().await.0
    );
    bench.execute(&jobs).await;
}

/// H08: a lane's jobs lie in every slot of the ring. A claim of 100 reads little more than 100 rows, of a
/// thousand that wait as of a hundred thousand, the first by a new claimer and each that follows.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_reads_what_it_takes_however_much_waits() {
    let mut blocks = Vec::new();
    for waiting in [1_000, 100_000] {
        let bench = Bench::new().await;
        bench.fill_ring().await;
        spread(&bench, waiting).await;
        let (mut window, mut most) = (Window::default(), 0);
        for turn in 0..5 {
            let (taken, next, read) = claim(&bench, window, 100).await;
            window = next;
            assert_eq!(taken, 100);
            assert!(read.rows < 100 + FIXED_ROWS, "claim {turn} of {waiting}: {read:?}");
            most = most.max(read.blocks);
        }
        blocks.push(most);
    }
    // A deeper tree costs one more page for each of the 32 indexes.
    assert!(blocks[1] <= blocks[0] + 100, "{blocks:?}");
}

/// Takes `n` jobs to their ends, a thousand in a batch.
async fn end(bench: &Bench, n: usize, how: impl Fn(&awa_core::ClaimedJob) -> Finished) {
    let (mut left, mut window) = (n, Window::default());
    while left > 0 {
        let (jobs, next) = bench.claim_from(window, 1_000).await;
        window = next;
        assert!(!jobs.is_empty());
        left -= jobs.len();
        let done = bench.finish(jobs.iter().map(&how).collect()).await;
        assert_eq!(done.closed.len(), jobs.len());
    }
}

/// H40: exact counts of a queue read a row a batch of successes and none for a failure that was rolled up
/// and whose claim's slot went round, so they can be had each second, however many ended jobs are retained.
#[tokio::test]
#[ignore = "slow tier"]
async fn counts_do_not_read_what_is_retained() {
    let bench = Bench::new().await;
    spread(&bench, 8_000).await;
    end(&bench, 8_000, Finished::completed).await;
    bench.client.copy((0..4_000).map(job).collect()).await.unwrap();
    end(&bench, 4_000, |job| Finished::failed_for_good(job, b"broken")).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.rollup_tick().await;
    bench.client.rotate(Ring::Claim).await.unwrap();
    let pruned = bench.client.prune(Ring::Claim, None, HOUR).await.unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { .. }), "{pruned}");
    let count = CountQueue { queue: QueueName::new("q").unwrap() };
    let (counts, read) = measured(&bench, count).await;
    let counts = counts.unwrap().unwrap();
    assert_eq!((counts.completed, counts.failed, counts.total()), (8_000, 4_000, 12_000));
    assert!(read.rows < FIXED_ROWS && read.toasted == 0, "{read:?}");
}

/// H51: due jobs of a queue that nobody works enter their lane like all others, so that later ticks find
/// nothing of them to read again.
#[tokio::test]
#[ignore = "slow tier"]
async fn due_jobs_that_nobody_takes_are_read_once() {
    let bench = Bench::new().await;
    let due = format!(
        "insert into S.deferred_jobs (job_id, lane_id, run_at, state, kind, args, max_attempts)
         select nextval('S.position_seq'), {}, now() - interval '1 minute', 'scheduled', 'k', '{{}}', 25
           from generate_series(1, 20000)",
        bench.lane().await.0
    );
    bench.execute(&due).await;
    let mut promoted = 0;
    while promoted < 20_000 {
        let piece = bench.client.promote_due(5_000).await.unwrap();
        assert!(piece > 0);
        promoted += piece;
    }
    // The first tick that comes after steps over what the promotions deleted, and marks it.
    for may_read in [20_000 + FIXED_ROWS, FIXED_ROWS] {
        let (outcome, read) = measured(&bench, Promote::new(5_000).unwrap()).await;
        assert_eq!(outcome.unwrap().jobs, []);
        assert!(read.rows <= may_read, "{read:?}");
    }
    assert_eq!(bench.client.counts("q").await.unwrap().available, 20_000);
}

/// H34: failures inside the floor are surveyed, carried and folded before the exclusive lock, while
/// claims go on. The reads under that lock, while claims wait, are the same for two hundred as for
/// twenty thousand.
#[tokio::test]
#[ignore = "slow tier"]
async fn what_a_prune_does_under_its_lock_does_not_grow_with_failures() {
    for failures in [200, 20_000] {
        let bench = Bench::new().await;
        bench.client.copy((0..failures).map(job).collect()).await.unwrap();
        end(&bench, failures as usize, |job| Finished::failed_for_good(job, b"broken")).await;
        bench.client.rotate(Ring::Queue).await.unwrap();
        bench.enqueue(3).await;

        let mut pruning =
            Stepwise::begin(&bench, Prune::oldest(Ring::Queue, Floor::new(HOUR.into()))).await;
        pruning.until("Exclude").await;
        let before = read_by(&bench, &pruning).await;
        assert!(before.rows > failures, "all is carried by now: {before:?}");
        assert_eq!(bench.claim(3).await.len(), 3, "nobody waits for that");
        while pruning.next().is_some() {
            pruning.step().await.unwrap();
        }
        let after = read_by(&bench, &pruning).await;
        let under_lock = after.rows - before.rows;
        assert!(under_lock < FIXED_ROWS, "{under_lock} rows under the lock, {failures} failures");
        let outcome = pruning.finish().await.unwrap().unwrap();
        let PruneOutcome::Pruned { carried_failed_rows, .. } = outcome else { panic!("{outcome}") };
        assert_eq!(carried_failed_rows, failures);
    }
}

/// `n` jobs live their lives, and the queue ring and the claim ring go one slot on and give back one.
async fn turn(bench: &Bench, n: usize) {
    bench.client.copy((0..n as i64).map(job).collect()).await.unwrap();
    end(bench, n, Finished::completed).await;
    for ring in [Ring::Queue, Ring::Claim] {
        let rotated = bench.client.rotate(ring).await.unwrap();
        assert!(matches!(rotated, awa_core::ops::RotateOutcome::Rotated { .. }), "{rotated:?}");
        let pruned = bench.client.prune(ring, None, HOUR).await.unwrap();
        assert!(matches!(pruned, PruneOutcome::Pruned { .. }), "{pruned}");
    }
}

/// Rows that were left dead so far: in the installation's tables, and in the catalog.
async fn left_dead(bench: &mut Bench) -> (i64, i64) {
    // The pinned session is the one that remains.
    bench.settle(1).await;
    // Autovacuum rewrites pg_statistic on its own schedule, whatever the rings do.
    let catalog = "select sum(n_tup_upd + n_tup_del) from pg_stat_sys_tables
                    where schemaname = 'pg_catalog' and relname <> 'pg_statistic'";
    (bench.statistic("n_tup_upd + n_tup_del", "").await, bench.number(catalog).await)
}

/// The pages that a claim of ten jobs reads.
async fn cost_of_a_claim(bench: &Bench) -> i64 {
    bench.enqueue(10).await;
    let lane = bench.lane().await;
    let claim = Claim::new(lane, Window::default(), 10, limits::CLAIM_BYTES_MAX, None).unwrap();
    let (claimed, read) = measured(bench, claim).await;
    let Ok(ClaimOutcome::Claimed { jobs, .. }) = claimed else { panic!("{claimed:?}") };
    let done = bench.finish(jobs.iter().map(Finished::completed).collect()).await;
    assert_eq!(done.closed.len(), 10);
    read.blocks
}

/// H41: a snapshot is pinned while the rings go round three times. A claim reads no more pages at the end
/// than at the beginning, and what is left dead, in tables and in the catalog, is for the turns of the rings
/// and not for the jobs: a thousand a turn leave what ten do.
#[tokio::test]
#[ignore = "large"]
async fn a_pinned_snapshot_costs_turns_and_not_jobs() {
    let mut bench = Bench::new().await;
    let pinned = connect_to(&bench).await;
    let pin = "begin isolation level repeatable read; select count(*) from pg_class";
    pinned.batch_execute(pin).await.unwrap();
    let mut dead = Vec::new();
    let mut blocks = vec![cost_of_a_claim(&bench).await];
    for jobs in [10, 1_000] {
        turn(&bench, jobs).await;
        let before = left_dead(&mut bench).await;
        for _ in 0..24 {
            turn(&bench, jobs).await;
        }
        let after = left_dead(&mut bench).await;
        dead.push((after.0 - before.0, after.1 - before.1));
        blocks.push(cost_of_a_claim(&bench).await);
    }
    assert_eq!(dead[0], dead[1], "in tables and in the catalog");
    // Nine updates of the rings' state per turn, and one of the truncation counter for each of its two prunes.
    // Each prune also replaces the dump guard in the catalog.
    assert!(dead[0].0 <= 24 * (9 + 2) && dead[0].1 <= 24 * 45, "{dead:?}");
    assert!(blocks.iter().all(|read| (read - blocks[0]).abs() <= 5), "{blocks:?}");
}

/// The files of the rings' children, by table.
async fn files(bench: &Bench) -> BTreeSet<String> {
    let files = format!(
        "select c.relname || ' ' || pg_relation_filenode(c.oid) from pg_class c
          where c.relnamespace = to_regnamespace('\"{}\"') and c.relkind = 'r' and c.relispartition",
        bench.schema
    );
    bench.texts(&files).await.into_iter().collect()
}

/// H42: a prune gives new files to those children that held something, and writes nothing to the catalog
/// where nothing did. No table or index is made or dropped.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_prune_leaves_empty_children_alone() {
    prune_in_turns(4).await;
}

async fn prune_in_turns(turns: i64) {
    let bench = Bench::new().await;
    let relations = "select count(*) from pg_class";
    let before = (bench.number(relations).await, files(&bench).await);
    for turn in 0..turns {
        let slot = turn % 16;
        let jobs = i64::from(turn % 3 == 0) * (turn + 1);
        bench.client.copy((0..jobs).map(job).collect()).await.unwrap();
        end(&bench, jobs as usize, Finished::completed).await;
        bench.client.rotate(Ring::Queue).await.unwrap();
        let old = files(&bench).await;
        let mut pruning = Stepwise::begin(&bench, Prune::oldest(Ring::Queue, Floor::DEFAULT)).await;
        while pruning.next().is_some() {
            pruning.step().await.unwrap();
        }
        let written = "select pg_stat_get_xact_tuples_updated('pg_class'::regclass)
                            + pg_stat_get_xact_tuples_inserted('pg_class'::regclass)";
        let written: i64 = pruning.sql.query_one(written, &[]).await.unwrap().get(0);
        pruning.finish().await.unwrap().unwrap();
        let new = files(&bench).await;
        let changed: Vec<_> = new.difference(&old).filter_map(|f| f.split(' ').next()).collect();
        if jobs == 0 {
            assert_eq!((written, changed.len()), (0, 0));
            continue;
        }
        let filled = ["ready_claim_attempt_batches", "ready_entries", "receipt_completion_batches"];
        assert_eq!(changed, filled.map(|table| format!("{table}_{slot}")));
        // Three tables and what hangs on them: indexes, large values and their index.
        assert!((3..=16).contains(&written), "{written} rows of pg_class for {jobs} jobs");
    }
    assert_eq!(bench.number(relations).await, before.0);
    assert_eq!(files(&bench).await.len(), before.1.len());
}

/// An outage fills the table of deferred jobs faster than it is analysed.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_page_of_retryable_jobs_reads_few_rows_whatever_the_statistics() {
    let bench = Bench::new().await;
    let fill = format!(
        "insert into S.deferred_jobs (job_id, lane_id, run_at, created_at, run_lease, attempt, max_attempts, state, kind, args)
         select g, {}, now() + '1 day', now(), 1, 1, 25, 'retryable', 'k', '{{}}' from generate_series(1, 10000) g",
        bench.lane().await.0
    );
    for script in [&fill, "analyze S.deferred_jobs"] {
        bench.execute(script).await;
        let jobs = JobFilter::of_queue(QueueName::new("q").unwrap());
        let filter = ListFilter { jobs, ..ListFilter::newest(JobState::Retryable, 100) };
        let content = awa::ContentFilter::default();
        let (page, listed) = measured(&bench, ListJobs { filter: filter.clone() }).await;
        let (found, searched) =
            measured(&bench, SearchJobs { filter, also: Vec::new(), content }).await;
        assert_eq!([page.unwrap().len(), found.unwrap().len()], [100; 2]);
        assert!(listed.rows.max(searched.rows) < 2 * FIXED_ROWS, "{listed:?} {searched:?}");
    }
}

mod slow {
    use super::*;

    /// H40: a page of a list is found by its key: the hundredth costs what the first does, and none reads args.
    /// Successes that lie in batches, and failures among many that are wide.
    #[tokio::test]
    #[ignore = "slow tier"]
    async fn a_page_is_found_by_its_key_and_without_args() {
        for state in [JobState::Completed, JobState::Failed] {
            let bench = Bench::new().await;
            let large: String =
                (0..2_000).map(|n| format!("{:08x}", n * 2_654_435_761_u64)).collect();
            let jobs = (0..1_000).map(|_| Job::new("k", &large).queue("q"));
            bench.client.copy(jobs.collect()).await.unwrap();
            if state == JobState::Completed {
                end(&bench, 1_000, Finished::completed).await;
            } else {
                end(&bench, 1_000, |job| Finished::failed_for_good(job, b"broken")).await;
                let older = format!(
                "insert into S.done_entries (ready_slot, ready_generation, attempt, max_attempts, lane_id, lane_seq,
                        job_id, run_lease, finalized_at, run_at, created_at, state, kind, args)
                 select g % 16, 1, 1, 1, {}, -g, -g, 1, now(), now(), now(), 'failed', 'k', '{{}}'
                   from generate_series(1, 40000) g",
                bench.lane().await.0
            );
                bench.execute(&older).await;
            }
            let mut costs = Vec::new();
            for newest in [1_000, 10] {
                let (queue, before) = (QueueName::new("q").unwrap(), Some(JobId(newest + 1)));
                let filter = ListFilter {
                    jobs: JobFilter { queue: Some(queue), ..JobFilter::default() },
                    after: before,
                    ..ListFilter::newest(state, 10)
                };
                let (page, read) = measured(&bench, ListJobs { filter }).await;
                let page = page.unwrap();
                let page: Vec<_> = page.into_iter().map(Result::unwrap).collect();
                let ids: Vec<_> = page.iter().map(|row| row.job.0).collect();
                assert_eq!(ids, (newest - 9..=newest).rev().collect::<Vec<_>>(), "{state:?}");
                assert!(page.iter().all(|row| row.args.is_none()));
                assert!(
                    read.rows < FIXED_ROWS && read.toasted == 0,
                    "{state:?} {newest}: {read:?}"
                );
                costs.push(read.blocks);
            }
            assert!(costs[1] <= costs[0] + 50, "{state:?}: {costs:?}");
        }
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn three_wraps_leave_empty_children_alone() {
        prune_in_turns(48).await;
    }
}
