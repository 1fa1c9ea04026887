//! Programs and schemas of different versions, and migrations while others work.

use awa::{Client, Mismatch};

use crate::common;
use crate::common::{Bench, WAIT_MAX, connect_to, job};

/// Changes the list of migrations as a newer program leaves it. `oldest`: the oldest program that
/// it admits.
async fn migrated_by_a_newer_program(bench: &Bench, oldest: u32) {
    let row = format!(
        "insert into S.schema_migrations (version, name, checksum, oldest) values (99, 'future', 'x', {oldest})"
    );
    bench.execute(&row).await;
}

/// H71: after an additive migration, programs of the release before start and work, and their
/// `migrate` changes nothing.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_older_program_works_on_a_schema_that_admits_it() {
    let bench = Bench::new().await;
    migrated_by_a_newer_program(&bench, common::LATEST).await;
    let client = bench.another_client().await;
    client.enqueue(job(1)).await.unwrap();
    bench.complete(1).await;

    let done = awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!((done.from, done.to, done.known), (Some(99), 99, common::LATEST));
    assert_eq!((done.applied, done.renewed), (vec![], vec![]));
    assert_eq!(bench.number("select count(*) from S.queue_lanes where queue = 'default'").await, 0);
}

/// H54: a program older than the oldest that the schema admits is refused before it writes.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_program_that_the_schema_does_not_admit_is_refused() {
    let bench = Bench::new().await;
    migrated_by_a_newer_program(&bench, common::LATEST + 1).await;
    let newer =
        Mismatch::SchemaNewer { schema: bench.schema.clone(), found: 99, known: common::LATEST };
    let connected = Client::connect(&bench.url, &bench.schema).await.unwrap_err();
    assert_eq!(connected.as_mismatch(), Some(&newer), "{connected}");
    let migrated = awa::migrate(&bench.url, &bench.schema).await.unwrap_err();
    assert_eq!(migrated.as_mismatch(), Some(&newer), "{migrated}");
    assert_eq!(bench.rows("schema_migrations").await, common::migrations_after(0).len() as i64 + 1);
}

/// Newer functions stay when an older program migrates; older ones are replaced, and what users granted on them and
/// built on them survives.
#[tokio::test]
#[ignore = "slow tier"]
async fn functions_are_replaced_by_newer_ones_only() {
    let bench = Bench::new().await;
    let version = async |n: i64| {
        let set = "do $$ begin execute (
                     select replace(pg_get_functiondef(p.oid), p.prosrc, regexp_replace(p.prosrc, '\\d+', '{n}'))
                       from pg_proc p where p.oid = 'S.functions_version'::regproc); end $$;
                   comment on function S.enqueue is 'of another version'";
        bench.execute(&set.replace("{n}", &n.to_string())).await;
    };
    let comments = "select count(*) from pg_description where description = 'of another version'
                       and objoid = 'S.enqueue'::regproc";
    bench
        .execute(
            "create view S.ended as select job_id, body_missing from S.terminal_jobs;
             revoke execute on function S.enqueue from public;
             grant select on S.terminal_jobs to pg_monitor",
        )
        .await;
    let grants = "select count(*) from pg_class c, aclexplode(c.relacl) a where c.oid = 'S.terminal_jobs'::regclass
                     and a.grantee = 'pg_monitor'::regrole";
    version(99).await;
    assert_eq!(awa::migrate(&bench.url, &bench.schema).await.unwrap().renewed, [""; 0]);
    assert_eq!(bench.number(comments).await, 1);

    version(0).await;
    let done = awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!(done.renewed, ["functions and views"]);
    assert_eq!(bench.number(comments).await, 0);
    assert_eq!(bench.number("select S.functions_version()").await, 29);
    assert_eq!(bench.number(grants).await, 1);
    let public =
        "select count(*) from pg_proc p, aclexplode(p.proacl) a where p.oid = 'S.enqueue'::regproc
                     and a.grantee = 0";
    assert_eq!(bench.number(public).await, 0);
    bench.fail(1).await;
    assert_eq!(bench.rows("ended").await, 1);
}

/// Roles that could read waiting jobs before an upgrade may read the view of them. A role that may only read history may not.
#[tokio::test]
#[ignore = "slow tier"]
async fn readers_get_the_view_of_live_jobs() {
    let bench = Bench::new().await;
    let before = "drop view S.live_jobs; drop function S.functions_version;
                  grant select on S.terminal_jobs to pg_monitor;
                  grant select on S.ready_entries, S.deferred_jobs to pg_signal_backend";
    bench.execute(before).await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    for (role, may) in [("pg_signal_backend", 1), ("pg_monitor", 0)] {
        let ask =
            format!("select has_table_privilege('{role}', 'S.live_jobs', 'select')::int::bigint");
        assert_eq!(bench.number(&ask).await, may, "{role}");
    }
}

/// A service that migrates when it starts may do so by a role that owns nothing, as long as there is nothing to do.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_role_without_rights_finds_that_nothing_is_to_do() {
    let bench = Bench::new().await;
    let done = awa::migrate(&bench.granted_url, &bench.schema).await.unwrap();
    assert_eq!((done.from, done.applied, done.renewed), (Some(common::LATEST), vec![], vec![]));
}

/// `default` is there after a migration, also of an installation that lacks it; shards that were declared stay.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_queue_default_is_there() {
    let bench = Bench::new().await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    let by_default = awa::Job::new("k", &1);
    bench.client.enqueue(by_default).await.unwrap();
    assert_eq!(bench.client.counts("default").await.unwrap().available, 1);
    bench.client.declare_queue("default", 3).await.unwrap();
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    let lanes = "select count(*) from S.queue_lanes where queue = 'default'";
    assert_eq!(bench.number(lanes).await, 12);
    assert_eq!(bench.number("select shards from S.queues where queue = 'default'").await, 3);
    bench.execute("truncate S.queues cascade").await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!(bench.number(lanes).await, 4);
}

/// A migration that needs a table which a producer's open transaction uses lets other producers
/// pass meanwhile: they would wait behind it for as long as that transaction is open. H53: others
/// that migrate wait, too, and find nothing to do.
#[tokio::test]
#[ignore = "slow tier"]
async fn producers_pass_while_a_migration_waits_for_one_of_them() {
    let bench = Bench::new().await;
    bench.execute(common::BACK_TO_V032).await;
    let mut slow = connect_to(&bench).await;
    let open = slow.transaction().await.unwrap();
    open.execute(&bench.spelled("select S.enqueue('q', 'k')"), &[]).await.unwrap();
    let pid: i32 = open.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);

    let migrations: Vec<_> = (0..3)
        .map(|_| {
            let (url, schema) = (bench.url.clone(), bench.schema.clone());
            tokio::spawn(async move { awa::migrate(&url, &schema).await })
        })
        .collect();
    let other = connect_to(&bench).await;
    let enqueue = bench.spelled("select S.enqueue('q', 'k')");
    let passing = async {
        for _ in 0..3 {
            // While the migration waits for its lock; then this waits for the migration, until that gives up.
            bench.blocked_by(pid).await;
            other.execute(&enqueue, &[]).await.unwrap();
        }
    };
    tokio::time::timeout(WAIT_MAX, passing).await.expect("producers pass");
    assert!(migrations.iter().all(|migration| !migration.is_finished()));

    open.commit().await.unwrap();
    let mut applied = Vec::new();
    for migration in migrations {
        applied.push(migration.await.unwrap().unwrap().applied);
    }
    applied.sort();
    assert_eq!(applied, [vec![], vec![], common::migrations_after(32)]);
    assert_eq!(bench.rows("ready_entries").await, 4);
}
