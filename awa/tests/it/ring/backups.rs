//! Truncations yield to dumps and holds. The tests of the `awa` command run real dumps.

use std::time::Duration;

use awa::{
    Access, Client, Finding, HoldLost, Maintenance, MaintenanceService, Problem, Severity,
    tokio_postgres,
};
use awa_core::limits::YIELD_BYTES_MAX;
use awa_core::ops::{Prune, PruneOutcome, Rebuild, RollupOutcome, Yielding};
use awa_core::rules::Floor;
use awa_core::{Clearance, Refusal, Ring, Slot, Yield};
use tracing::level_filters::LevelFilter;

use crate::common::faults::soon;
use crate::common::log::Log;
use crate::common::stepwise::Stepwise;
use crate::common::{self, Bench, connect_to};

const HOUR: Duration = Duration::from_secs(3600);
const HOLDS: &str = "from pg_stat_activity where application_name = 'awa hold-pruning'";

/// A failed job, and a sealed slot in every ring.
async fn sealed() -> Bench {
    let bench = Bench::new().await;
    bench.fail(1).await;
    for ring in Ring::ALL {
        bench.client.rotate(ring).await.unwrap();
    }
    bench
}

/// A session that looks like `pg_dump` before it has taken its snapshot.
async fn dump(bench: &Bench) -> (tokio_postgres::Client, i64) {
    let session = connect_to(bench).await;
    session.batch_execute("set application_name = 'pg_dump'").await.unwrap();
    let pid = session.query_one("select pg_backend_pid()::bigint", &[]).await.unwrap().get(0);
    (session, pid)
}

/// A client whose role has this access, and lacks `pg_read_all_stats`.
async fn client_with(bench: &Bench, access: Access) -> Client {
    let role = format!("awa tests backups {access:?}");
    common::make_role(&bench.sql, &role).await;
    common::grant(&bench.sql, &bench.schema, &role, access).await;
    Client::connect(&common::as_role(&bench.url, &role), &bench.schema).await.unwrap()
}

/// Prunes, and returns the reason if that yields.
async fn prune(client: &Client, ring: Ring) -> Option<Yield> {
    let report = client.prune_with_report(ring, None, None).await.unwrap();
    let is_expected = match report.yielded_to {
        Some(_) => matches!(report.outcome, PruneOutcome::Blocked { .. }),
        None => matches!(report.outcome, PruneOutcome::Pruned { .. }),
    };
    assert!(is_expected, "{report:?}");
    report.yielded_to
}

async fn finding(bench: &Bench) -> Option<Finding> {
    let found = bench.client.diagnose().await.unwrap();
    found.into_iter().find(|finding| finding.problem == Problem::PruningYields)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn every_truncation_yields_to_a_dump_even_without_statistics_privileges() {
    let bench = sealed().await;
    let client = client_with(&bench, Access::Maintainer).await;
    let (_dump, pid) = dump(&bench).await;
    for ring in Ring::ALL {
        assert_eq!(prune(&client, ring).await, Some(Yield::Dump { pid }));
    }
    soon("no transaction defers the rollup", async {
        while client.rollup().await.unwrap() != [RollupOutcome::Blocked { slot: Slot(0) }] {
            assert_eq!(bench.rows("queue_terminal_count_deltas").await, 1);
        }
    })
    .await;
    let error = client.rebuild_counts().await.unwrap_err();
    assert!(error.to_string().contains(&format!("pg_dump (process {pid})")), "{error}");
    assert_eq!(bench.rows("queue_terminal_count_deltas").await, 1);
    let found = finding(&bench).await.unwrap();
    assert_eq!((found.severity, found.subject), (Severity::Note, pid.to_string()));

    bench.kill(pid as i32).await;
    assert_eq!(finding(&bench).await, None);
    for ring in Ring::ALL {
        assert_eq!(prune(&client, ring).await, None);
    }
    assert_eq!(bench.rows("prune_yields").await, 0);
    assert_eq!(
        bench.number("select count from S.truncations").await,
        4 * awa_driver::core::TRUNCATION_STEP
    );
}

#[tokio::test]
async fn a_pinned_snapshot_and_dumps_of_other_databases_delay_no_prune() {
    let bench = sealed().await;
    let pinned = connect_to(&bench).await;
    let pin = "begin isolation level repeatable read; select pg_current_xact_id()";
    pinned.batch_execute(pin).await.unwrap();
    // A name alone makes no hold.
    pinned.batch_execute("set application_name = 'awa hold-pruning'").await.unwrap();
    let elsewhere = awa::connect(common::exclusive().url()).await.unwrap();
    elsewhere.batch_execute("set application_name = 'pg_dump'").await.unwrap();
    for ring in Ring::ALL {
        assert_eq!(prune(&bench.client, ring).await, None);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_dump_that_connects_after_the_truncate_rolls_it_back() {
    let bench = sealed().await;
    let before = bench.picture().await;
    let prune = Yielding::new(Prune::oldest(Ring::Queue, Floor::DEFAULT), Clearance::default());
    let mut pruning = Stepwise::begin(&bench, prune).await;
    pruning.until("MarkPruned").await;
    let _dump = dump(&bench).await;
    let blocked = PruneOutcome::Blocked { slot: Slot(0) };
    assert_eq!(pruning.finish().await.unwrap(), Ok(Ok(blocked)));
    assert_eq!(bench.picture().await, before);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn yielding_is_bounded_by_stored_age_and_growth() {
    let bench = sealed().await;
    let (log, _scope) = Log::start(LevelFilter::WARN);
    let (dump, pid) = dump(&bench).await;
    assert_eq!(prune(&bench.client, Ring::Queue).await, Some(Yield::Dump { pid }));

    bench.execute("update S.prune_yields set dump_since = now() - interval '5 h'").await;
    assert_eq!(prune(&bench.client, Ring::Queue).await, Some(Yield::Dump { pid }));
    assert_eq!(finding(&bench).await.unwrap().severity, Severity::Warning);
    assert_eq!(log.count("no longer yields"), 0);

    bench.execute("update S.prune_yields set dump_since = now() - interval '6 h'").await;
    dump.batch_execute(&bench.spelled("begin; lock S.ready_entries in access share mode"))
        .await
        .unwrap();
    assert_eq!(prune(&bench.client, Ring::Queue).await, Some(Yield::Dump { pid }));
    dump.batch_execute("commit").await.unwrap();
    assert_eq!(prune(&bench.another_client().await, Ring::Lease).await, None);

    let grown = format!("dump_since = now(), dump_bytes = dump_bytes - {YIELD_BYTES_MAX}");
    bench.execute(&format!("update S.prune_yields set {grown}")).await;
    assert_eq!(prune(&bench.client, Ring::Queue).await, None);
    assert_eq!(log.count(&format!("no longer yields to pg_dump (process {pid})")), 2);
}

/// Bare operations stand for release v044, which runs the same statements without yielding.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_readers_hold_stops_all_truncation_and_nothing_else() {
    let bench = sealed().await;
    let hold = client_with(&bench, Access::Reader).await.hold_pruning(HOUR).await.unwrap();
    let unpinned = format!("select pid {HOLDS} and backend_xid is null and backend_xmin is null");
    let pid = bench.number(&unpinned).await;
    for ring in Ring::ALL {
        assert_eq!(prune(&bench.client, ring).await, Some(Yield::Hold { pid }));
        let bare = bench.client.run(Prune::oldest(ring, Floor::DEFAULT)).await.unwrap();
        assert_eq!(bare, Ok(PruneOutcome::Blocked { slot: ring.first_slot() }));
    }
    assert_eq!(bench.client.run(Rebuild).await.unwrap(), Err(Refusal::LockTimeout));
    assert_eq!(finding(&bench).await.unwrap().subject, pid.to_string());
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.enqueue(2).await;
    bench.complete(2).await;

    hold.release().await.unwrap();
    assert_eq!(prune(&bench.client, Ring::Queue).await, None);
}

/// On PostgreSQL 14, reading `pg_views` takes this lock too.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_reader_of_the_dump_guard_postpones_a_prune_before_it_locks_out_claims() {
    let bench = sealed().await;
    let reader = connect_to(&bench).await;
    reader.batch_execute(&bench.spelled("begin; select from S.dump_guard")).await.unwrap();
    let report = bench.client.prune_with_report(Ring::Queue, None, None).await.unwrap();
    assert_eq!(report.outcome, PruneOutcome::Blocked { slot: Slot(0) });
    assert!(!report.left_copies);
    reader.batch_execute("commit").await.unwrap();
    assert_eq!(prune(&bench.client, Ring::Queue).await, None);
}

#[tokio::test]
async fn a_hold_waits_for_a_truncation_that_is_under_way() {
    let bench = sealed().await;
    let mut pruning = Stepwise::begin(&bench, Prune::oldest(Ring::Claim, Floor::DEFAULT)).await;
    pruning.until("MarkPruned").await;
    let finish = async {
        bench.blocked_by(pruning.pid()).await;
        pruning.finish().await.unwrap()
    };
    let (hold, pruned) = tokio::join!(bench.client.hold_pruning(HOUR), finish);
    assert!(matches!(pruned, Ok(PruneOutcome::Pruned { .. })), "{pruned:?}");
    hold.unwrap().release().await.unwrap();
}

#[tokio::test]
async fn a_hold_ends_when_it_expires_is_dropped_or_loses_its_session() {
    let bench = sealed().await;
    let hold = bench.client.hold_pruning(Duration::from_millis(20)).await.unwrap();
    assert!(matches!(soon("expiry", hold.lost()).await, HoldLost::Expired(_)));
    assert_eq!(prune(&bench.client, Ring::Queue).await, None);
    assert!(matches!(hold.release().await, Err(HoldLost::Expired(_))));

    drop(bench.client.hold_pruning(Duration::MAX).await.unwrap());
    bench.until(&format!("select count(*) {HOLDS}"), |holds| holds == 0).await;

    let hold = bench.client.hold_pruning(HOUR).await.unwrap();
    bench.kill(bench.number(&format!("select pid {HOLDS}")).await as i32).await;
    assert!(matches!(hold.release().await, Err(HoldLost::Interrupted(_))));
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn the_leader_yields_to_a_dump_and_resumes_after_it() {
        let bench = sealed().await;
        let (log, _scope) = Log::start(LevelFilter::INFO);
        let (_dump, pid) = dump(&bench).await;
        let maintenance = MaintenanceService::start(bench.client.clone(), Maintenance::default());
        log.until(&format!("pruning yields to pg_dump (process {pid})")).await;
        assert_eq!(maintenance.stats().pruned, 0);
        bench.kill(pid as i32).await;
        soon("a prune", maintenance.watch().wait_for(|stats| stats.pruned > 0)).await.unwrap();
        maintenance.shutdown().await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn a_hold_gives_way_to_an_exclusive_lock() {
        let bench = Bench::new().await;
        let hold = bench.client.hold_pruning(HOUR).await.unwrap();
        soon("the lock", bench.execute("vacuum full S.job_keys")).await;
        let own = bench.number("select pg_backend_pid()").await;
        assert!(matches!(hold.release().await, Err(HoldLost::Displaced { pid }) if pid == own));
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn a_hold_is_renewed_and_a_renewal_detects_its_loss() {
        let bench = Bench::new().await;
        let hold = bench.client.hold_pruning(HOUR).await.unwrap();
        let renewed =
            format!("select count(*) {HOLDS} and query_start > xact_start + interval '1 s'");
        bench.until(&renewed, |holds| holds == 1).await;
        bench.kill(bench.number(&format!("select pid {HOLDS}")).await as i32).await;
        assert!(matches!(soon("the loss", hold.lost()).await, HoldLost::Interrupted(_)));
    }
}
