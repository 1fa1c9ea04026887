//! Settings of a role or a database for its own queries don't affect the engine's.

use std::time::Duration;

use awa::{Client, Failure, Maintenance, MaintenanceService, Selection, Worker};
use awa_core::ops::{Cancel, Claim, Prune, Rollup};
use awa_core::rules::Floor;
use awa_core::{Ring, Slot, Span, Window, limits};
use sqlx_postgres_0_8::PgPool;

use crate::common;
use crate::common::faults::soon;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, WAIT_MAX, drivers, fresh_schema, job, url, with_settings};

/// The installation of a database of its own, reached with these settings.
async fn with(settings: &[&str]) -> Bench {
    let bench = Bench::new().await;
    Bench::at(&with_settings(&bench.url, settings), &bench.schema).await
}

/// Settings that change what a statement means or what it prints.
const SETTINGS: &[&[&str]] = &[
    &["default_transaction_isolation=serializable", "default_transaction_deferrable=on"],
    &["default_transaction_isolation=repeatable read", "search_path=", "row_security=off"],
    &[
        "timezone=Asia/Kathmandu",
        "datestyle=German, DMY",
        "intervalstyle=sql_standard",
        "bytea_output=escape",
        "extra_float_digits=-15",
        "standard_conforming_strings=off",
        "array_nulls=off",
        "transform_null_equals=on",
        "lc_messages=C",
        "xmlbinary=hex",
        "backslash_quote=off",
        "quote_all_identifiers=on",
    ],
    &[
        "session_replication_role=replica",
        "check_function_bodies=off",
        "plpgsql.variable_conflict=use_column",
        "plpgsql.extra_errors=all",
        "synchronous_commit=off",
    ],
];

/// Settings that change how a statement is planned.
const PLANNER_SETTINGS: &[&[&str]] = &[
    &["plan_cache_mode=force_generic_plan", "jit=on", "jit_above_cost=0", "work_mem=64kB"],
    &["plan_cache_mode=force_custom_plan", "from_collapse_limit=1", "join_collapse_limit=1"],
    &[
        "enable_indexscan=off",
        "enable_indexonlyscan=off",
        "enable_bitmapscan=off",
        "enable_nestloop=off",
        "enable_sort=off",
        "enable_partition_pruning=off",
    ],
    &[
        "enable_seqscan=off",
        "enable_hashagg=off",
        "enable_hashjoin=off",
        "enable_material=off",
        "enable_tidscan=off",
        "enable_incremental_sort=off",
        "enable_memoize=off",
        "geqo_threshold=2",
    ],
    &[
        "max_parallel_workers_per_gather=4",
        "parallel_setup_cost=0",
        "parallel_tuple_cost=0",
        "min_parallel_table_scan_size=0",
        "min_parallel_index_scan_size=0",
        "enable_partitionwise_join=on",
        "enable_partitionwise_aggregate=on",
    ],
];

/// With any settings, all operations have the same results and counts as without.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_life_is_the_same_whatever_is_set() {
    same_life_with(SETTINGS).await;
}

/// Without a statement cache, sqlx sends the arguments of frequent steps as literals. A poll's arrays contain nulls.
#[tokio::test]
#[ignore = "slow tier"]
async fn literals_mean_the_same_whatever_is_set() {
    for settings in SETTINGS {
        let bench = Bench::new().await;
        let url = drivers::sqlx_url(&with_settings(&bench.url, settings));
        let pool = PgPool::connect_lazy(&(url + "&statement-cache-capacity=0")).unwrap();
        let driver = awa_sqlx::driver(pool).without_listen();
        let client = Client::with_driver(driver, &bench.schema).await.unwrap();
        let worker = Worker::new(client).queue("q", 1).maintenance(None);
        let worker = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
        for count in 1..=2 {
            bench.enqueue(1).await;
            let mut stats = worker.watch();
            let completed = stats.wait_for(|stats| stats.completed == count);
            soon(&format!("a poll finds the job with {settings:?}"), completed).await.unwrap();
        }
        worker.shutdown(WAIT_MAX).await.unwrap();
    }
}

async fn same_life_with(all: &[&[&str]]) {
    let without = life(&Bench::new().await).await;
    for settings in all {
        assert_eq!(life(&with(settings).await).await, without, "{settings:?}");
    }
}

/// Jobs enqueued in every way, worked, operated on and pruned. Gives the counts after each chapter.
pub(super) async fn life(bench: &Bench) -> Vec<awa::QueueCounts> {
    let client = &bench.client;
    let mut counts = Vec::new();
    let mut jobs: Vec<_> = (0..20).map(job).collect();
    jobs.push(job(20).run_in(Duration::from_micros(1)));
    jobs.push(job(21).metadata("m", 1.into()).tag("t"));
    client.enqueue_many(jobs).await.unwrap();
    client.enqueue(job(22)).await.unwrap();
    assert_eq!(client.copy((23..43).map(job).collect()).await.unwrap(), 20);
    let mut own = common::connect_to(bench).await;
    let transaction = own.transaction().await.unwrap();
    client.enqueue_many(vec![job(43), job(44)]).tx(&transaction).await.unwrap();
    transaction.commit().await.unwrap();
    bench
        .execute(
            "select S.enqueue('q', 'k', '45'), S.enqueue('q', 'k', '46', run_at => now() + '1 h')",
        )
        .await;
    let later = client.enqueue(job(47).run_in(Duration::from_secs(3600))).await.unwrap();
    assert_eq!(client.cancel_waiting(later).await.unwrap(), awa::CancelOutcome::Cancelled);
    counts.push(client.counts("q").await.unwrap());

    let worker = Worker::new(client.clone()).queue("q", 8);
    let worker = worker.handler_of("k", |attempt, n: i64| async move {
        match n % 5 {
            0 => Err(Failure::permanent("never")),
            1 if attempt.number() == 1 => Err(Failure::retry_after("again", Duration::ZERO)),
            _ => Ok(()),
        }
    });
    let worker = worker.start().await.unwrap();
    let done = worker.watch().wait_for(|s| s.completed == 36).await.map(|s| *s);
    assert!(done.is_ok());
    let stats = worker.shutdown(Duration::from_secs(30)).await.unwrap();
    assert_eq!((stats.completed, stats.stale, stats.rejected, stats.handed_back), (36, 0, 0, 0));
    counts.push(client.counts("q").await.unwrap());
    client.diagnose().await.unwrap();

    client.rotate(Ring::Queue).await.unwrap();
    client.rotate(Ring::Claim).await.unwrap();
    assert_eq!(client.rollup().await.unwrap().len(), 1);
    let kept = Duration::from_secs(3600);
    let pruned = client.prune_oldest(kept).await.unwrap().to_string();
    assert!(
        pruned.contains("10 failures carried, 0 failures and 37 other jobs folded"),
        "{pruned}"
    );
    let pruned = client.prune(Ring::Claim, None, kept).await.unwrap().to_string();
    assert!(pruned.contains("is pruned"), "{pruned}");
    counts.push(client.counts("q").await.unwrap());

    let retried = client.retry_failed_by_queue("q").await.unwrap();
    assert_eq!((retried.retried.len(), retried.matched), (10, 10));
    assert_eq!(bench.fail(1).await.len(), 1);
    client.jobs(Selection::all().queue("q")).discard().await.unwrap();
    client.rebuild_counts().await.unwrap();
    counts.push(client.counts("q").await.unwrap());
    assert_eq!(counts.last().unwrap().total(), 48);
    counts
}

/// H53: limits for a role's queries don't limit a migration, which waits for the one before it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_migration_waits_for_as_long_as_the_one_before_it_takes() {
    let schema = fresh_schema();
    let holder = common::connect().await;
    let pid: i32 = holder.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    let script = awa::migration_script(&awa::SchemaName::new(&schema).unwrap());
    let take = script.split(';').find(|s| s.contains("advisory")).unwrap();
    holder.batch_execute(&format!("begin; {take}")).await.unwrap();
    let limits =
        ["lock_timeout=1s", "statement_timeout=1s", "idle_in_transaction_session_timeout=1s"];
    let waiting = tokio::spawn({
        let (url, schema) = (with_settings(url(), &limits), schema.clone());
        async move { awa::migrate(&url, &schema).await }
    });
    // Not the holder's: within a transaction it would see for ever what it saw first.
    let watcher = common::connect().await;
    let waited = "select count(*) from pg_stat_activity where $1 = any (pg_blocking_pids(pid))
                     and query_start < clock_timestamp() - interval '1.5 s'";
    let has_waited =
        async || watcher.query_one(waited, &[&pid]).await.unwrap().get::<_, i64>(0) > 0;
    while !waiting.is_finished() && !has_waited().await {
        common::pause().await;
    }
    holder.batch_execute("rollback").await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap().applied, common::migrations_after(0));
}

/// H53: after the wait, a migration sees what the one before it applied.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn who_waited_for_a_migration_sees_it_at_every_isolation_level() {
    for level in ["repeatable read", "serializable"] {
        let url = with_settings(url(), &[&format!("default_transaction_isolation={level}")]);
        let schema = fresh_schema();
        let migrating = (0..4).map(|_| {
            let (url, schema) = (url.clone(), schema.clone());
            tokio::spawn(async move { awa::migrate(&url, &schema).await })
        });
        let mut applied = 0;
        for one in migrating.collect::<Vec<_>>() {
            applied += one.await.unwrap().unwrap().applied.len();
        }
        assert_eq!(applied, common::migrations_after(0).len(), "{level}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn keyed_enqueues_work_at_a_stricter_default_isolation() {
    let bench = with(&["default_transaction_isolation=serializable"]).await;
    for key in ["a", "a", "b"] {
        bench.client.enqueue_keyed([job(1).key(key)]).await.unwrap();
    }
    assert_eq!(bench.client.counts("q").await.unwrap().available, 2);
}

/// COPY is a part of the machine's own transaction, and not one that comes after it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_copy_runs_in_the_transaction_that_is_begun_for_it() {
    let bench = with(&["default_transaction_isolation=serializable"]).await;
    bench
        .execute(
            "create function S.looked_at() returns trigger language plpgsql as $$
             begin
               if current_setting('transaction_isolation') <> 'read committed' then
                 raise exception 'in a transaction that is %', current_setting('transaction_isolation');
               end if;
               return new;
             end $$;
             create trigger looked_at before insert on S.ready_entries_0
               for each row execute function S.looked_at()",
        )
        .await;
    assert_eq!(bench.client.copy(vec![job(1), job(2)]).await.unwrap(), 2);
}

async fn setting<O: awa_core::Operation>(under_way: &Stepwise<O>, name: &str) -> String {
    under_way.sql.query_one(&format!("show {name}"), &[]).await.unwrap().get(0)
}

/// docs/internals/claim-protocol.md, section 4: a claim is on the disk before its jobs are begun, also where a role's commits don't wait for
/// that; where they wait for more, so does a claim.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_claim_commits_synchronously() {
    for (set, held) in
        [("off", "local"), ("local", "local"), ("on", "on"), ("remote_apply", "remote_apply")]
    {
        let bench = with(&[&format!("synchronous_commit={set}")]).await;
        bench.enqueue(1).await;
        let lane = bench.lane().await;
        let claim = Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, None).unwrap();
        let mut claim = Stepwise::begin(&bench, claim).await;
        claim.until("ReadOwnXid").await;
        assert_eq!(setting(&claim, "synchronous_commit").await, held);
        claim.finish().await.unwrap().unwrap();
        let mut cancel = Stepwise::begin(&bench, Cancel::new(awa::JobId(1))).await;
        cancel.finish().await.unwrap().unwrap();
        assert_eq!(
            setting(&cancel, "synchronous_commit").await,
            set,
            "it ends with the transaction"
        );
    }
}

/// Limits for a role's queries don't cut maintenance short: an operation that takes long because a
/// slot is full would fail each time.
#[tokio::test]
#[ignore = "slow tier"]
async fn maintenance_takes_the_time_that_it_needs() {
    let bench = with(&["statement_timeout=1h"]).await;
    bench.fail(3).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    let mut rollup = Stepwise::begin(&bench, Rollup::new(Slot(0))).await;
    rollup.until("FoldDeltas").await;
    assert_eq!(setting(&rollup, "statement_timeout").await, "0");
    rollup.finish().await.unwrap().unwrap();
    assert_eq!(setting(&rollup, "statement_timeout").await, "1h", "it ends with the transaction");
    let floor = Floor::new(Span::from_secs(3600));
    let mut prune = Stepwise::begin(&bench, Prune::slot(Ring::Queue, Slot(0), floor)).await;
    for step in ["SurveyTerminal", "CarryFailures", "Truncate"] {
        prune.until(step).await;
        assert_eq!(setting(&prune, "statement_timeout").await, "0", "{step}");
    }
    prune.finish().await.unwrap().unwrap();
}

/// A limit that a role has for idle sessions ends neither listening nor leadership. The rollup would never come about:
/// its interval begins anew with each leadership.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_limit_for_idle_sessions_ends_no_leadership() {
    let bench = with(&["idle_session_timeout=1s"]).await;
    bench.execute("set idle_session_timeout = 0").await;
    let worker = Worker::new(bench.client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    let leader = MaintenanceService::start(bench.another_client().await, Maintenance::default());
    let mut watch = leader.watch();
    watch.wait_for(|stats| stats.leading).await.unwrap();
    let holder = bench.number("select holder from S.leadership").await;
    // The server's clock says when they would have been ended, had they a limit.
    let listens = "select count(*) from pg_stat_activity
                    where datname = current_database() and query ~ 'listen' and pid <> pg_backend_pid()
                      and backend_start < clock_timestamp() - interval '8 s'";
    bench.until(listens, |n| n == 1).await;
    assert_eq!(bench.number("select holder from S.leadership").await, holder);
    assert!(leader.stats().leading);
    leader.shutdown().await;
    worker.shutdown(Duration::from_secs(5)).await.unwrap();
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_life_is_the_same_however_it_is_planned() {
        same_life_with(PLANNER_SETTINGS).await;
    }
}
