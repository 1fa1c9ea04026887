//! A role without any grants takes the locks that Awa waits for, and notifies workers of anything.
//! Workers go on, say who it is, and run no job again that had succeeded.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use awa::{Failure, RunningWorker, SchemaName, Worker, tokio_postgres};
use awa_core::runtime::batcher::BatcherConfig;
use awa_driver::Sql;
use tokio::sync::{Semaphore, watch};
use tracing::level_filters::LevelFilter;

use crate::common;
use crate::common::faults::soon;
use crate::common::log::Log;
use crate::common::{Bench, as_role, job, make_role};

/// A session of a role that may do nothing in the installation.
async fn stranger(bench: &Bench) -> tokio_postgres::Client {
    make_role(&bench.sql, "awa tests stranger").await;
    awa::connect(as_role(&bench.url, "awa tests stranger").as_str()).await.unwrap()
}

async fn pid(session: &tokio_postgres::Client) -> i32 {
    session.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0)
}

/// The first key of the installation's locks: every role can read it in `pg_locks` while they are held.
fn lock_class(schema: &str) -> i32 {
    let text = Sql::new(SchemaName::new(schema).unwrap()).hold_schema();
    let (_, keys) = text.split_once("lock(").unwrap();
    keys.split_once(',').unwrap().0.parse().unwrap()
}

/// Handlers that wait until their job's number may end; jobs up to 0 fail at their first attempt.
struct Held {
    working: RunningWorker,
    begun: Arc<Semaphore>,
    ends: watch::Sender<i64>,
    /// The number of each attempt's job.
    runs: Arc<Mutex<Vec<i64>>>,
}

impl Held {
    async fn start(bench: &Bench) -> Self {
        let (begun, runs) = (Arc::new(Semaphore::new(0)), Arc::new(Mutex::new(Vec::new())));
        let (ends, may_end) = watch::channel(-1);
        let shared = (Arc::clone(&begun), Arc::clone(&runs));
        let handler = move |attempt: awa::Attempt, number: i64| {
            let ((begun, runs), mut may_end) = (shared.clone(), may_end.clone());
            async move {
                runs.lock().unwrap().push(number);
                begun.add_permits(1);
                may_end.wait_for(|up_to| number <= *up_to).await.unwrap();
                if number <= 0 && attempt.number() == 1 {
                    return Err(Failure::retry("at first"));
                }
                Ok(())
            }
        };
        let worker = Worker::new(bench.another_client().await).queue("q", 64);
        let working = worker.handler_of("k", handler).start().await.unwrap();
        Self { working, begun, ends, runs }
    }

    async fn begun(&self, jobs: u32) {
        soon("the jobs begin", self.begun.acquire_many(jobs)).await.unwrap().forget();
    }

    async fn completed(&self, jobs: u64) {
        let mut stats = self.working.watch();
        soon("ends are stored", stats.wait_for(|s| s.completed == jobs)).await.unwrap();
    }
}

/// All attempts are past their deadline from now on, though their handlers have time.
const OVERDUE: &str = "update S.lease_claim_batches set deadline_at = now() - interval '1 min'";

/// H88: a stranger holds the fence of one claim. Ends of other claims are stored meanwhile, the log
/// names the stranger and what ends it, and when the fence is free the ends come before the rescue,
/// however long their deadline has passed.
#[tokio::test]
#[ignore = "slow tier"]
async fn nothing_that_succeeded_runs_again_after_a_stranger_held_its_fence() {
    let bench = Bench::new().await;
    let (log, _scope) = Log::start(LevelFilter::WARN);
    let stranger = stranger(&bench).await;
    let held = Held::start(&bench).await;
    bench.client.enqueue(job(1)).await.unwrap();
    held.begun(1).await;
    let claim = bench.number("select max(batch_id) / 4096 from S.lease_claim_batches").await;
    let class = lock_class(&bench.schema);
    let lock = format!("select pg_advisory_lock({class}, {claim})");
    stranger.batch_execute(&lock).await.unwrap();
    for number in 2..=9 {
        bench.client.enqueue(job(number)).await.unwrap();
        held.begun(1).await;
    }
    held.ends.send_replace(9);
    held.completed(8).await;
    bench.execute(OVERDUE).await;

    log.until("storing attempt outcomes is blocked").await;
    log.until("blocks the rescue of overdue attempts").await;
    let pid = pid(&stranger).await;
    assert!(log.count(&format!("process {pid} (role")) >= 2);
    assert!(log.count(&format!("select pg_terminate_backend({pid})")) >= 2);
    let rescued = bench.client.rescue_overdue(100).await.unwrap();
    assert_eq!((rescued.found, rescued.held.len()), (0, 1));

    drop(stranger);
    held.completed(9).await;
    assert_eq!(*held.runs.lock().unwrap(), (1..=9).collect::<Vec<_>>());
    let stats = held.working.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!((stats.completed, stats.stale), (9, 0));
}

/// H91: a table that only retries need is locked. Successes are stored meanwhile, those of the same
/// claim, too; and when it is free, the worker's ends come before the rescue.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn successes_are_stored_while_a_retry_waits_for_its_table() {
    let bench = Bench::new().await;
    let held = Held::start(&bench).await;
    bench.enqueue(27).await;
    held.begun(27).await;
    let owner = common::connect_to(&bench).await;
    let lock = bench.spelled("begin; lock table S.deferred_jobs in access exclusive mode");
    owner.batch_execute(&lock).await.unwrap();
    bench.execute(OVERDUE).await;
    // The retry goes first, and waits.
    held.ends.send_replace(0);
    let waits = "select count(*) from pg_stat_activity
                  where wait_event_type = 'Lock' and query ~ 'named_batches|cached_close|retry_single'";
    bench.until(waits, |n| n > 0).await;
    // More of them come than a worker of this size keeps of other ends.
    let more = BatcherConfig::for_workers(64, 0).kept_max.get() + 100;
    bench.client.enqueue_many((0..more).map(|_| job(-1))).await.unwrap();
    held.begun(more as u32).await;
    held.ends.send_replace(26);
    held.completed(26).await;
    assert_eq!(held.working.stats().failed, 0);
    owner.batch_execute("rollback").await.unwrap();
    // The retries run again, and no other.
    held.begun(1 + more as u32).await;
    held.completed(27 + more as u64).await;
    let mut runs = held.runs.lock().unwrap().clone();
    runs.sort_unstable();
    assert_eq!(runs[2 * more..], [0].into_iter().chain(0..=26).collect::<Vec<_>>());
    let stats = held.working.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!(
        (stats.completed, stats.failed, stats.stale),
        (27 + more as u64, 1 + more as u64, 0)
    );
}

/// H89: notifications of lanes that don't exist, and of one that has no job, cost a bounded number of questions. A lane
/// that is declared meanwhile is found.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_flood_of_notifications_costs_few_questions() {
    let bench = Bench::new().await;
    let (log, _scope) = Log::start(LevelFilter::TRACE);
    let stranger = stranger(&bench).await;
    let listen = Sql::new(SchemaName::new(&bench.schema).unwrap()).listen();
    let channel = listen.split('"').nth(1).unwrap();
    let worker = Worker::new(bench.another_client().await).queue("q", 8);
    let worker = worker.maintenance(None).handler_of("k", |_, _: i64| async { Ok(()) });
    let working = worker.start().await.unwrap();
    bench.enqueue(1).await;
    let mut stats = working.watch();
    soon("the worker works", stats.wait_for(|s| s.completed == 1)).await.unwrap();

    // Each claim is one flush, of which the last step is named.
    let count_claims = || log.count("read this transaction's id") + log.count("claim up to");
    let (looks, claims) = (log.count("find the lanes of"), count_claims());
    let (lane, begun) = (bench.lane().await, Instant::now());
    for number in 0..2_000 {
        let flood = format!("select pg_notify('{channel}', '{} {}')", 1_000_000 + number, lane.0);
        stranger.batch_execute(&flood).await.unwrap();
    }
    let ms = begun.elapsed().as_millis() as usize;
    let looks = log.count("find the lanes of") - looks;
    assert!(looks <= 2 + ms / 1_000, "{looks} looks in {ms} ms");
    // A worker that is flooded stops listening, and claims each 8 ms at most (`ASSUMED_LONGEST`), after some quicker claims.
    let claims = count_claims() - claims;
    assert!(claims <= 30 + ms / 8, "{claims} claims in {ms} ms");

    bench.client.declare_queue("q", 2).await.unwrap();
    bench.client.enqueue(job(2).shard(1)).await.unwrap();
    soon("the new lane is found", stats.wait_for(|s| s.completed == 2)).await.unwrap();
    drop(stats);
    working.shutdown(Duration::from_secs(30)).await.unwrap();
}

/// H88: a stranger holds the lock of migrations. An installation is migrated all the same.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_stranger_keeps_no_installation_from_being_migrated() {
    let bench = Bench::new().await;
    let stranger = stranger(&bench).await;
    let key = format!("hashtextextended('awa migrate {}', 0)", bench.schema);
    stranger.batch_execute(&format!("select pg_advisory_lock({key})")).await.unwrap();
    bench.execute(common::BACK_TO_V032).await;
    let migrated = soon("the migration", awa::migrate(&bench.url, &bench.schema)).await.unwrap();
    assert_eq!(migrated.from, Some(32));
    assert!(!migrated.applied.is_empty());
}
