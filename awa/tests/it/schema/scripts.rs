//! Scripts for a service's own migration tool.

use std::collections::BTreeSet;

use awa::tokio_postgres::Client;
use awa::{MigrationScript, SchemaName};

use crate::common::faults::soon;
use crate::common::{self, Bench, LATEST, connect_to, exclusive, of_database};

fn script(schema: &str, from: Option<u32>) -> MigrationScript {
    let schema = SchemaName::new(schema).unwrap();
    match from {
        Some(from) => MigrationScript::upgrade(&schema, from).unwrap(),
        None => MigrationScript::install(&schema),
    }
}

/// A new database with the tables of `version`, a role that can read them, and a connection.
async fn database(version: Option<u32>) -> (String, Client) {
    let all = awa::migration_script(&SchemaName::new("awa").unwrap());
    let setup = version.map_or("select".to_owned(), |version| {
        let (old, _) = all.split_once(&format!("-- v{:03}:", version + 1)).unwrap();
        format!("{old} grant select on all tables in schema awa to pg_monitor; commit")
    });
    let url = of_database(exclusive().url(), &exclusive().create_database(&setup).unwrap());
    let client = awa::connect(&url).await.unwrap();
    (url, client)
}

async fn lines(client: &Client, query: &str) -> BTreeSet<String> {
    client.query(query, &[]).await.unwrap().iter().map(|row| row.get(0)).collect()
}

/// Runs a script that must fail, and returns its SQLSTATE and message.
async fn failure(client: &Client, script: &str) -> String {
    let error = client.batch_execute(script).await.unwrap_err();
    client.batch_execute("rollback").await.unwrap();
    let error = error.as_db_error().unwrap();
    format!("{}: {}", error.code().code(), error.message())
}

/// Runs the script in a tool's transaction, rolls that back, and compares with `awa::migrate`.
async fn assert_same_as_migrate(from: Option<u32>) {
    let (url, tool) = database(from).await;
    let catalog = include_str!("catalog.sql");
    let settings = "select name || '=' || setting from pg_settings";
    let begin = "set statement_timeout = '3min'; set lock_timeout = '2min';
                 begin; set local search_path = app, public; set local idle_in_transaction_session_timeout = '4min';
                 do $$ begin end $$";
    tool.batch_execute(begin).await.unwrap();
    let before = lines(&tool, settings).await;
    tool.batch_execute(&script("awa", from).without_transaction().to_string()).await.unwrap();
    assert_eq!(lines(&tool, settings).await, before);
    let scripted = lines(&tool, catalog).await;
    tool.batch_execute("rollback; set search_path = app, public").await.unwrap();

    assert_eq!(awa::migrate(&url, "awa").await.unwrap().from, from, "the script committed");
    let migrated = lines(&tool, catalog).await;
    assert!(migrated.len() > 1000);
    let differences: Vec<_> = scripted.symmetric_difference(&migrated).collect();
    assert!(differences.is_empty(), "{differences:#?}");
}

#[tokio::test]
async fn the_upgrade_from_v044_gives_the_same_schema_as_migrate() {
    assert_same_as_migrate(Some(44)).await;
}

/// H54: a running worker never checks the schema again.
#[tokio::test]
async fn an_upgrade_is_rejected_while_a_worker_older_than_v063_runs() {
    let (url, client) = database(Some(58)).await;
    let workers = "
        insert into awa.workers (worker_id, beat_at, process_id, host, version, queues, kinds, protocol, schema_version, lease_us)
        select w.id, now() - w.age::interval, w.id, 'web', '0.1.0', '{q}', '{k}', 1, w.schema_version, w.lease_us
          from (values (1, '-50 s', 58, null::bigint), (2, '-50 s', null, null), (3, '5 min', 58, 3600000000),
                       (4, '31 s', 58, null), (5, '-1 h', 58, null), (6, '-50 s', 63, null)) as w (id, age, schema_version, lease_us)";
    client.batch_execute(workers).await.unwrap();
    let expected = "workers older than v063 are running: process 1 on web, process 2 on web, process 3 on web. Stop all";
    let error = awa::migrate(&url, "awa").await.unwrap_err();
    assert!(format!("{error:#}").contains(expected), "{error:#}");
    let error = failure(&client, &script("awa", Some(58)).to_string()).await;
    assert!(error.starts_with(&format!("55000: {expected}")), "{error}");

    client.batch_execute("delete from awa.workers where worker_id <= 3").await.unwrap();
    assert_eq!(awa::migrate(&url, "awa").await.unwrap().from, Some(58));
    let oldest = "select oldest::text from awa.schema_migrations where version = 64";
    assert_eq!(lines(&client, oldest).await, BTreeSet::from(["63".to_owned()]));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_index_built_before_the_upgrade_is_kept_if_it_is_valid() {
    let build = "create index concurrently deferred_jobs_by_lane
                     on awa.deferred_jobs (lane_id, run_at, job_id) where lane_id > 0";
    let valid = "select indexrelid::text from pg_index
                  where indexrelid = 'awa.deferred_jobs_by_lane'::regclass and indisvalid";
    let (url, client) = database(Some(44)).await;
    client.batch_execute(build).await.unwrap();
    let built = lines(&client, valid).await;
    awa::migrate(&url, "awa").await.unwrap();
    assert_eq!(lines(&client, valid).await, built);

    // A concurrent build that times out leaves an invalid index.
    let (url, client) = database(Some(44)).await;
    let (writer, connection) =
        awa::tokio_postgres::connect(&url, awa::tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(connection);
    writer.batch_execute("begin; delete from awa.deferred_jobs").await.unwrap();
    client.batch_execute("set lock_timeout = '10ms'").await.unwrap();
    client.batch_execute(build).await.unwrap_err();
    writer.batch_execute("rollback").await.unwrap();
    client.batch_execute("reset lock_timeout").await.unwrap();
    assert!(lines(&client, valid).await.is_empty());
    awa::migrate(&url, "awa").await.unwrap();
    assert_eq!(lines(&client, valid).await.len(), 1);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_upgrade_rejects_a_snapshot_that_may_be_stale() {
    let bench = Bench::new().await;
    let upgrade = script(&bench.schema, Some(LATEST)).without_transaction();
    bench.sql.batch_execute("begin isolation level repeatable read").await.unwrap();
    assert_eq!(
        failure(&bench.sql, &upgrade.to_string()).await,
        "25001: upgrading Awa needs the isolation level read committed, not repeatable read"
    );
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_script_for_another_version_changes_nothing() {
    let bench = Bench::new().await;
    let (schema, latest) = (bench.schema.as_str(), format!("is at v{LATEST:03}"));
    for (schema, from, does, is) in [
        (schema, Some(44), "upgrades Awa from v044", latest.as_str()),
        (schema, None, "installs Awa", &latest),
        ("absent", Some(33), "upgrades Awa from v033", "has no installation"),
    ] {
        let expected = format!("55000: this script {does}, but schema \"{schema}\" {is}");
        assert_eq!(failure(&bench.sql, &script(schema, from).to_string()).await, expected);
    }
    let current = script(schema, Some(LATEST)).to_string();
    bench.execute("update S.schema_migrations set checksum = 'other' where version = 33").await;
    let error = failure(&bench.sql, &current).await;
    assert!(error.starts_with("55000: migration v033 of schema "), "{error}");
    bench.execute("truncate S.schema_migrations").await;
    let error = failure(&bench.sql, &current).await;
    assert!(error.ends_with("has lost its list of migrations"), "{error}");

    for unknown in [0, 27, LATEST + 1] {
        assert!(MigrationScript::upgrade(&SchemaName::new("awa").unwrap(), unknown).is_err());
    }
}

/// A release may change only functions. The script runs outside a transaction here.
#[tokio::test]
#[ignore = "slow tier"]
async fn older_functions_are_updated_and_newer_ones_kept() {
    let bench = Bench::new().await;
    let current = bench.number("select S.functions_version()").await;
    let script = script(&bench.schema, Some(LATEST)).without_transaction().to_string();
    let (_, migration) = script.split_once("-- One statement").unwrap();
    for (installed, expected) in [(8, current), (999, 999)] {
        let replace = "create or replace function S.functions_version() returns int language sql";
        bench.execute(&format!("{replace} as 'select {installed}'")).await;
        bench.sql.batch_execute(&format!("--{migration}")).await.unwrap();
        assert_eq!(bench.number("select S.functions_version()").await, expected);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_script_names_the_role_that_owns_the_functions() {
    let bench = Bench::new().await;
    bench.execute("grant all on S.schema_migrations to public").await;
    let other = awa::connect(&bench.granted_url).await.unwrap();
    let error = failure(&other, &script(&bench.schema, Some(LATEST)).to_string()).await;
    assert!(error.starts_with("42501: the functions of schema "), "{error}");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_script_that_gives_up_names_the_blocking_session() {
    let bench = Bench::new().await;
    let other = connect_to(&bench).await;
    let pid: i32 = other.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    other.batch_execute(&bench.spelled("begin; select from S.live_jobs")).await.unwrap();
    let impatient = script(&bench.schema, Some(LATEST)).to_string().replace("'1 min'", "'0 s'");
    let error = failure(&bench.sql, &impatient).await;
    assert!(error.starts_with("55P03: ") && error.contains(&format!("process {pid} ")), "{error}");
}

/// A migration that waits for longer than `deadlock_timeout` makes its opponent the victim.
#[tokio::test]
#[ignore = "slow tier"]
async fn lock_waits_end_before_deadlocks_are_checked() {
    let client = common::connect().await;
    let install = awa::migration_script(&SchemaName::new(&common::fresh_schema()).unwrap());
    let (preamble, _) = install.split_once("create schema").unwrap();
    for (deadlock, lock) in [("1min", "300ms"), ("1s", "300ms"), ("100ms", "33ms")] {
        client.batch_execute(&format!("set deadlock_timeout = '{deadlock}'")).await.unwrap();
        client.batch_execute(preamble).await.unwrap();
        assert_eq!(lines(&client, "show lock_timeout").await, [lock.to_owned()].into());
        client.batch_execute("rollback").await.unwrap();
    }
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn the_upgrade_from_v033_gives_the_same_schema_as_migrate() {
        assert_same_as_migrate(Some(33)).await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn the_installation_gives_the_same_schema_as_migrate() {
        assert_same_as_migrate(None).await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn an_existing_schema_of_any_name_can_be_installed() {
        let (url, tool) = database(None).await;
        let name = "$awa_step0$ $awa_script0$ $awa0$ {lock}'\\%";
        tool.batch_execute(&format!("create schema \"{name}\"")).await.unwrap();
        tool.batch_execute(&script(name, None).to_string()).await.unwrap();
        awa::Client::connect(&url, name).await.unwrap();
    }

    /// Between attempts the script holds no lock, and it outlasts the tool's statement timeout.
    #[tokio::test]
    #[ignore = "slow tier"]
    async fn an_upgrade_waits_for_a_producer_without_blocking_others() {
        let (url, tool) = database(Some(44)).await;
        let (open, other) = (awa::connect(&url).await.unwrap(), awa::connect(&url).await.unwrap());
        let produce = "begin; lock table awa.ready_entries in row exclusive mode";
        open.batch_execute(produce).await.unwrap();
        tool.batch_execute("set statement_timeout = '2s'").await.unwrap();
        let script = script("awa", Some(44)).without_transaction().to_string();
        let pauses = "select query from pg_stat_activity where wait_event = 'PgSleep'";
        let (upgraded, ()) = tokio::join!(tool.batch_execute(&script), async {
            let pause = async {
                while lines(&other, pauses).await.is_empty() {
                    common::pause().await;
                }
            };
            soon("the script pauses", pause).await;
            other.batch_execute(&format!("{produce}; commit")).await.unwrap();
            open.batch_execute("commit").await.unwrap();
        });
        upgraded.unwrap();
        awa::Client::connect(&url, "awa").await.unwrap();
    }
}
