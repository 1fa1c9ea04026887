//! Locks that stop a ring: a truncation gives up at once, and the log and the doctor name the holder.

use awa::{Access, Client, Finding, Maintenance, MaintenanceService, Problem};
use awa_core::ops::{PruneOutcome, Rebuild, Rollup, RollupOutcome};
use awa_core::{Refusal, Ring, Slot};
use tracing::level_filters::LevelFilter;

use crate::common::faults::{private, soon};
use crate::common::log::Log;
use crate::common::{self, Bench, connect_to, standby};

const BLOCKED: PruneOutcome = PruneOutcome::Blocked { slot: Slot(0) };

/// The doctor's finding about a blocked slot that has these words.
pub(super) async fn diagnosed(client: &Client, words: &str) -> Finding {
    soon(words, async {
        loop {
            let mut found = client.diagnose().await.unwrap().into_iter();
            match found
                .find(|it| it.problem == Problem::SlotBlocked && it.to_string().contains(words))
            {
                Some(found) => return found,
                None => common::pause().await,
            }
        }
    })
    .await
}

async fn prune(bench: &Bench) -> PruneOutcome {
    soon("a prune", bench.client.prune_expired(Ring::Queue, None)).await.unwrap()
}

/// Fills the ring, and makes its open slot due. Only slot 0 has no running job.
async fn fill(bench: &Bench) {
    for _ in 1..16 {
        bench.client.rotate(Ring::Queue).await.unwrap();
        bench.enqueue(1).await;
        bench.claim(1).await;
    }
    bench.execute("update S.queue_ring_slots set opened_at = opened_at - interval '2 days', sealed_at = sealed_at - interval '2 days'").await;
}

/// Checks that the leader's warning and the doctor name the holder, beside the running jobs.
async fn is_named(client: Client, in_log: &str, by_doctor: &str) {
    let (log, _guard) = Log::start(LevelFilter::WARN);
    let leader = MaintenanceService::start(client.clone(), Maintenance::default());
    diagnosed(&client, by_doctor).await;
    log.until(in_log).await;
    log.until("`awa list --state running`").await;
    leader.shutdown().await;
}

/// R032-14: a vacuum of a TOAST table holds no lock on the slot's own tables.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_prune_yields_to_a_vacuum_of_a_toast_table() {
    let bench = Bench::new().await;
    let large = "select S.enqueue('q', 'k', to_jsonb(body)) from generate_series(1, 40),
                   (select string_agg(md5(i::text), '') as body from generate_series(1, 6000) i) as b";
    bench.execute(large).await;
    for _ in 0..4 {
        bench.complete(10).await;
    }
    bench.fail(1).await;
    fill(&bench).await;
    let toast = "select reltoastrelid::regclass::text from pg_class where oid = 'S.ready_entries_0'::regclass";
    let toast = bench.texts(toast).await.remove(0);
    let vacuum = connect_to(&bench).await;
    let pid: i32 = vacuum.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    vacuum.batch_execute("set vacuum_cost_delay = 100; set vacuum_cost_limit = 1").await.unwrap();
    let vacuuming =
        tokio::spawn(async move { vacuum.batch_execute(&format!("vacuum {toast}")).await });
    bench
        .until(&format!("select count(*) from pg_stat_progress_vacuum where pid = {pid}"), |n| {
            n == 1
        })
        .await;

    assert_eq!(prune(&bench).await, BLOCKED);
    assert_eq!(bench.number("select pg_relation_size('S.done_entries_15')").await, 0, "no copy");
    // This prune carries nothing, so only TRUNCATE meets the vacuum.
    let uncarried = bench.client.prune_oldest(std::time::Duration::ZERO);
    assert_eq!(soon("a prune", uncarried).await.unwrap(), BLOCKED);

    let role = "awa tests vacuum maintainer";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, &bench.schema, role, Access::Maintainer).await;
    let client = Client::connect(common::as_role(&bench.url, role), &bench.schema).await.unwrap();
    let name = format!("a vacuum (process {pid})");
    is_named(client, &name, &name).await;
    bench.kill(pid).await;
    vacuuming.await.unwrap().unwrap_err();
    assert!(matches!(prune(&bench).await, PruneOutcome::Pruned { carried_failed_rows: 1, .. }));
}

#[tokio::test]
#[ignore = "large"]
async fn a_session_and_a_prepared_transaction_that_lock_an_index_are_named() {
    let server = private(&[("max_prepared_transactions", "1")]);
    let bench = Bench::on(&server).await;
    bench.fail(1).await;
    fill(&bench).await;
    let index = "select indexrelid::regclass::text from pg_index where indrelid = 'S.ready_entries_0'::regclass";
    let index = bench.texts(index).await.remove(0);
    let pid = bench.number("select pg_backend_pid()").await;
    bench.execute(&format!("begin; comment on index {index} is 'locked'")).await;
    assert_eq!(prune(&bench).await, BLOCKED);
    assert_eq!(bench.number("select pg_relation_size('S.done_entries_15')").await, 0, "no copy");
    let remedy = format!("pg_terminate_backend({pid})");
    is_named(bench.another_client().await, &remedy, &format!("session {pid} ")).await;

    bench.execute("prepare transaction 'order 7'").await;
    let name = "prepared transaction \"order 7\"";
    is_named(bench.another_client().await, name, name).await;
}

/// R032-14
#[tokio::test]
#[ignore = "slow tier"]
async fn no_truncation_waits_long_under_its_exclusive_lock() {
    let bench = Bench::new().await;
    bench.fail(1).await;
    bench.client.rebuild_counts().await.unwrap();
    bench.fail(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();

    // The rollup would defer to a transaction that was open before its check of the horizon.
    let mut rollup = common::stepwise::Stepwise::begin(&bench, Rollup::new(Slot(0))).await;
    rollup.until("ExcludeDeltas").await;
    bench.execute("begin; lock table S.queue_terminal_live_counts in share mode").await;
    let blocked = RollupOutcome::Blocked { slot: Slot(0) };
    assert_eq!(soon("a rollup", rollup.finish()).await.unwrap(), Ok(blocked));

    bench.execute("rollback; begin; select from S.terminal_count_trust for update").await;
    assert_eq!(
        soon("a rebuild", bench.client.run(Rebuild)).await.unwrap(),
        Err(Refusal::LockTimeout)
    );
    for table in ["queue_terminal_live_counts", "truncations"] {
        bench.execute(&format!("rollback; begin; select from S.{table} for update")).await;
        assert_eq!(prune(&bench).await, BLOCKED, "{table}");
    }
}

/// R032-14
#[tokio::test]
#[ignore = "slow tier"]
async fn a_truncation_releases_its_locks_before_it_waits_for_the_standby() {
    let server = standby::server();
    let bench = Bench::on(&server).await;
    bench.fail(1).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    let waits = format!("select count(*) {}", standby::AWAITS_STANDBY);
    let locks = "select count(*) from pg_locks join pg_stat_activity using (pid)
                  where wait_event = 'SyncRep' and mode = 'AccessExclusiveLock'";
    let client = Client::connect(standby::synchronous(&bench.url), &bench.schema).await.unwrap();
    for call in ["rollup", "prune", "rebuild"] {
        // A call may find the horizon pinned or a lock taken, and then truncates nothing.
        let mut truncation = Box::pin(async {
            loop {
                match call {
                    "rollup" => _ = client.rollup().await?,
                    "prune" => _ = client.prune_expired(Ring::Queue, None).await?,
                    _ => return client.rebuild_counts().await,
                }
                common::pause().await;
            }
        });
        tokio::select! {
            result = &mut truncation => panic!("the {call} did not wait: {result:?}"),
            _ = bench.until(&waits, |n| n == 1) => {}
        }
        assert_eq!(bench.number(locks).await, 0, "{call}");
        assert_eq!(bench.client.counts("q").await.unwrap().failed, 1);
        let error = standby::with_watchdog(&bench.sql, truncation).await.unwrap_err();
        assert!(error.is_outcome_unknown(), "{call}: {error}");
    }
}
