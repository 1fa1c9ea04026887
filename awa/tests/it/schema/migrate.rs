//! Migrations: many at once, newer schemas, any legal name.

use std::time::Duration;

use awa::{Client, Job, Mismatch, SchemaName, UserError, Worker};
use awa_core::Ring;
use awa_core::ops::{Rotate, RotateOutcome};

use crate::common;
use crate::common::faults::soon;
use crate::common::stepwise::Stepwise;
use crate::common::{Bench, LATEST, connect, fresh_schema, migrations_after, url};

/// H53: many migrate at once with one connection each; one migrates, none deadlocks, and the others
/// find nothing to do.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn eight_processes_migrate_at_once() {
    let schema = fresh_schema();
    let tasks = (0..8).map(|_| {
        let schema = schema.clone();
        tokio::spawn(async move { awa::migrate(url(), &schema).await.unwrap() })
    });
    let mut applied = Vec::new();
    for task in tasks.collect::<Vec<_>>() {
        applied.push(task.await.unwrap().applied);
    }
    assert_eq!(applied.iter().filter(|a| !a.is_empty()).count(), 1, "{applied:?}");
    assert!(applied.contains(&migrations_after(0)), "{applied:?}");
    assert!(Client::connect(url(), &schema).await.is_ok());
}

/// H53: a migration that is cancelled half-way strands no lock and leaves nothing behind.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_cancelled_migration_strands_nothing() {
    let schema = fresh_schema();
    let mut holder = connect().await;
    let holding = holder.transaction().await.unwrap();
    let lock = awa::SchemaName::new(&schema).unwrap();
    let first = awa::migration_script(&lock);
    let take = first.split(';').find(|s| s.contains("advisory")).unwrap().to_owned();
    holding.batch_execute(&take).await.unwrap();
    let waiting = tokio::spawn({
        let schema = schema.clone();
        async move { awa::migrate(url(), &schema).await }
    });
    let held_by: i32 = holding.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    let watcher = connect().await;
    let waits = "select count(*) from pg_stat_activity where $1 = any (pg_blocking_pids(pid))";
    while watcher.query_one(waits, &[&held_by]).await.unwrap().get::<_, i64>(0) == 0 {
        common::pause().await;
    }
    waiting.abort();
    assert!(waiting.await.unwrap_err().is_cancelled());
    holding.rollback().await.unwrap();
    let done = awa::migrate(url(), &schema).await.unwrap();
    assert_eq!((done.from, done.applied), (None, migrations_after(0)));
}

/// H54: an older binary on a newer schema refuses before it writes.
#[tokio::test]
async fn a_newer_schema_is_refused_before_anything_is_written() {
    let bench = Bench::new().await;
    bench
        .execute(
            "insert into S.schema_migrations (version, name, checksum) values (99, 'future', 'x')",
        )
        .await;
    let connected = Client::connect(&bench.url, &bench.schema).await.unwrap_err();
    let newer = Mismatch::SchemaNewer { schema: bench.schema.clone(), found: 99, known: LATEST };
    assert_eq!(connected.as_mismatch(), Some(&newer), "{connected}");
    let migrated = awa::migrate(&bench.url, &bench.schema).await.unwrap_err();
    assert_eq!(migrated.as_mismatch(), Some(&newer));
    assert_eq!(
        bench.number("select count(*) from S.schema_migrations").await,
        migrations_after(0).len() as i64 + 1
    );
}

async fn back_to_v032(bench: &Bench) {
    bench.execute(common::BACK_TO_V032).await;
}

/// H56: what was enqueued before a migration is claimed after it, from whatever slot, and roles that were granted
/// what they need before it need nothing more. The client here is such a role's.
#[tokio::test]
#[ignore = "slow tier"]
async fn jobs_and_grants_from_before_are_as_good_as_new() {
    let bench = Bench::new().await;
    back_to_v032(&bench).await;
    let append = "insert into S.ready_entries
                         (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
                  select s.current_slot, s.generation, l.lane_id, 'k', '1', 25
                    from S.queue_ring_state s, S.queue_lanes l where l.queue = 'q' and l.priority = 2";
    bench.execute(append).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.execute(append).await;
    assert_eq!(
        awa::migrate(&bench.url, &bench.schema).await.unwrap().applied,
        migrations_after(32)
    );

    let new = bench.enqueue(1).await[0];
    let (sql, connection) =
        awa::tokio_postgres::connect(&bench.granted_url, awa::tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(connection);
    sql.execute(&bench.spelled("select S.enqueue('q', 'k')"), &[]).await.unwrap();
    let jobs = bench.claim(10).await;
    assert_eq!((jobs.len(), jobs[2].receipt.job), (4, new));
    let open = "select count(*) from S.ready_entries_1 where ready_generation = 2";
    assert_eq!(bench.number(open).await, 3, "the slot that was open before is open");
}

/// H56: a superuser migrates an installation that another role owns. All tables stay the owner's, so its workers start.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_superusers_migration_leaves_all_tables_to_their_owner() {
    let (name, role, superuser) = (fresh_schema(), "awa tests owner", connect().await);
    common::make_role(&superuser, role).await;
    let create = format!("create database {name} owner \"{role}\"");
    superuser.batch_execute(&create).await.unwrap();
    let url = common::of_database(url(), &name);
    let bench = Bench::at(&common::as_role(&url, role), &name).await;
    back_to_v032(&bench).await;
    awa::migrate(&url, &name).await.unwrap();

    let owners = "select count(distinct relowner) from pg_class where relkind in ('r', 'p', 'S', 'v')
                     and relnamespace = (select relnamespace from pg_class where oid = 'S.queues'::regclass)";
    assert_eq!(bench.number(owners).await, 1);
    let worker = Worker::new(bench.client.clone()).queue("q", 1);
    let working = worker.fallback(|_| async { Ok(()) }).start().await.unwrap();
    bench.enqueue(1).await;
    soon("a job", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
    working.shutdown(Duration::from_secs(30)).await.unwrap();
}

/// H53: a migration meets a rotation that has locked the ring and not yet written it. It waits.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_migration_waits_for_a_rotation() {
    let bench = Bench::new().await;
    back_to_v032(&bench).await;
    let mut rotation = Stepwise::begin(&bench, Rotate::ring(Ring::Queue)).await;
    rotation.until("Rotate").await;
    let migration = tokio::spawn({
        let (url, schema) = (bench.url.clone(), bench.schema.clone());
        async move { awa::migrate(&url, &schema).await }
    });
    bench.blocked_by(rotation.pid()).await;
    let turned = rotation.finish().await.unwrap();
    assert!(matches!(turned, Ok(RotateOutcome::Rotated { .. })), "{turned:?}");
    assert_eq!(migration.await.unwrap().unwrap().applied, migrations_after(32));
    bench.enqueue(1).await;
    assert_eq!(bench.number("select count(*) from S.ready_entries_1").await, 1);
}

/// R032-07: a schema at v026 is behind, is said to be, and is brought up by what came later, which is additive.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_schema_behind_is_said_to_be_and_migrates_additively() {
    let bench = Bench::new().await;
    let ids = bench.fail(2).await;
    back_to_v032(&bench).await;
    bench
        .execute(
            "delete from S.schema_migrations where version = 32;
             alter table S.queue_terminal_rollups drop column pruned_failed_count",
        )
        .await;
    let behind = Client::connect(&bench.url, &bench.schema).await.unwrap_err();
    assert!(
        matches!(behind.as_mismatch(), Some(Mismatch::SchemaOlder { found: 26, .. })),
        "{behind}"
    );
    let done = awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!((done.from, done.applied), (Some(26), migrations_after(26)));
    assert_eq!(bench.client.counts("q").await.unwrap().failed, 2);
    assert!(bench.client.load(ids[0]).await.unwrap().is_some());
}

/// An applied migration that is not the one of this build is refused.
#[tokio::test]
async fn an_altered_migration_is_refused() {
    let bench = Bench::new().await;
    bench.execute("update S.schema_migrations set checksum = 'other' where version = 26").await;
    let refused = awa::migrate(&bench.url, &bench.schema).await.unwrap_err();
    assert!(
        matches!(refused.as_mismatch(), Some(Mismatch::Checksum { version: 26, .. })),
        "{refused}"
    );
}

/// H55: two installations in one database; names that need quoting or are 63 bytes long. Each works
/// from end to end and knows nothing of the other.
#[tokio::test]
#[ignore = "slow tier"]
async fn any_legal_schema_name_works_and_installations_do_not_meet() {
    work_in_schemas(&["we\"ird'; drop schema \"x\" --", "{schema}$awa0$\\"]).await;
}

async fn work_in_schemas(names: &[&str]) {
    for (i, name) in names.iter().enumerate() {
        let bench = Bench::at(url(), name).await;
        bench.enqueue(3).await;
        bench.complete(2).await;
        let from_sql = bench.number("select S.enqueue('q', 'k', '{}')").await;
        bench.client.cancel_waiting(awa::JobId(from_sql)).await.unwrap();
        bench.fill_ring().await;
        bench.client.prune_oldest(std::time::Duration::ZERO).await.unwrap();
        let counts = bench.client.counts("q").await.unwrap();
        assert_eq!((counts.total(), counts.available, counts.cancelled), (4, 1, 0), "{i}: {name}");
    }
}

/// H55: names that PostgreSQL would cut or can't hold are refused, and the error says so.
#[tokio::test]
async fn illegal_schema_names_are_refused() {
    for (name, said) in [
        ("", "schema must not be empty"),
        ("a\0b", "schema holds a NUL character"),
        ("a\nb", "schema holds a control character"),
        (
            "information_schema",
            "schema \"information_schema\" is PostgreSQL's own: choose another name",
        ),
        ("pg_catalog", "schema \"pg_catalog\" is PostgreSQL's own: choose another name"),
    ] {
        let refused = awa::migrate(url(), name).await.unwrap_err();
        assert_eq!(refused.to_string(), said);
    }
    let refused = awa::migrate(url(), &"x".repeat(64)).await.unwrap_err();
    assert_eq!(refused.to_string(), "schema is 64 bytes long; at most 63 are allowed");
}

/// Errors name a missing schema or queue, and nothing is written.
#[tokio::test]
#[ignore = "slow tier"]
async fn unknown_schemas_and_queues_are_named() {
    let missing = Client::connect(url(), "no_such_schema").await.unwrap_err();
    assert_eq!(
        missing.to_string(),
        "schema \"no_such_schema\" has no Awa installation: run `awa migrate` for it, or call awa::migrate"
    );
    let bench = Bench::new().await;
    let job = Job::new("k", &1).queue("nowhere");
    let refused = bench.client.enqueue(job).await.unwrap_err();
    assert_eq!(
        refused.to_string(),
        "queue \"nowhere\" is not declared in this schema: run `awa declare-queue 'nowhere'`, or call Client::declare_queue"
    );
    let job = common::job(1).shard(3);
    let refused = bench.client.enqueue(job).await.unwrap_err();
    assert_eq!(
        refused.to_string(),
        "shard 3 of queue \"q\" is not declared: run `awa declare-queue 'q' --shards 4`, or call Client::declare_queue"
    );
    assert_eq!(bench.number("select count(*) from S.ready_entries").await, 0);
}

/// Only an installation is dropped: a schema with anything else in it stays.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_schema_without_an_installation_is_not_dropped() {
    let client = connect().await;
    let name = fresh_schema();
    let schema = SchemaName::new(&name).unwrap();
    let foreign = format!("create schema {name}; create table {name}.invoices (id bigint)");
    client.batch_execute(&foreign).await.unwrap();
    let refused = awa::drop_installation(url(), &schema).await.unwrap_err();
    let unknown = UserError::UnknownSchema { schema: name.clone() };
    assert_eq!(refused.as_user_error(), Some(&unknown), "{refused}");
    client.batch_execute(&format!("select id from {name}.invoices")).await.unwrap();

    awa::migrate(url(), &name).await.unwrap();
    awa::drop_installation(url(), &schema).await.unwrap();
    let again = awa::drop_installation(url(), &schema).await.unwrap_err();
    assert_eq!(again.as_user_error(), Some(&unknown), "{again}");
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn long_reserved_and_non_ascii_schema_names_work() {
        let long = format!("{}é", "x".repeat(61));
        work_in_schemas(&["Ünïcode Schema", &long, "select"]).await;
    }
}
