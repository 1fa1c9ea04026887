//! Findings about the installation, its roles and its server.

use std::sync::OnceLock;
use std::time::Duration;

use awa::Failure;
use awa_devpg::{Options, Server};

use super::clinic::{Checked, Clinic};
use crate::common::wait::until;
use crate::common::{Bench, standby};

const MOVED: &str = "update S.schema_home set database = 'original', xid = '1', table_oid = 1";

fn options(settings: &[(&str, &str)]) -> Options {
    let settings = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Options { ignore_database_url: true, settings: settings.collect(), ..Options::default() }
}

/// An installation on a server whose slots and prepared transactions disturb no other test.
fn apart() -> Bench {
    static SERVER: OnceLock<Server> = OnceLock::new();
    let settings = [("max_prepared_transactions", "2")];
    Bench::on(SERVER.get_or_init(|| Server::acquire(&options(&settings)).unwrap()))
}

pub async fn no_installation(c: Clinic) -> Checked {
    c.execute(&format!("drop schema {} cascade", c.bench.schema)).await;
    c.fixes("urgent", "has no Awa installation").await
}

pub async fn an_older_or_damaged_schema(c: Clinic) -> Checked {
    let schema = &c.bench.schema;
    let script = |name| awa::migration_script(&awa::SchemaName::new(name).unwrap());
    let (own, other) = (script(schema.as_str()), script("other"));
    let (older, _) = own.split_once("-- v045:").unwrap();
    let dropped = format!("begin; drop schema {schema} cascade; commit;");
    for (damage, words) in [
        (format!("{dropped} {older} commit"), "is at v044"),
        (format!("{dropped} {other} alter schema other rename to {schema}"), "has no functions"),
        ("delete from S.schema_migrations".to_owned(), "has an empty list of migrations"),
        ("truncate S.queue_ring_state, S.queue_ring_slots cascade".to_owned(), "has no open slot"),
    ] {
        c.execute(&damage).await;
        c.fixes("urgent", words).await;
        assert!(c.look("").is_none(), "{words}");
    }
    c.execute("update S.schema_migrations set version = 900, oldest = 900 where version = 43")
        .await;
    c.has_no_command("urgent", "update this program").await
}

pub async fn a_dropped_table(c: Clinic) -> Checked {
    c.execute("drop table S.promises cascade").await;
    c.has_no_command("urgent", "(promises): restore it from a backup").await;
    let migrated = c.bench.run(&["migrate", "--json"]);
    assert_eq!(migrated.json()["missing"], serde_json::json!(["promises"]));
    assert!(migrated.code == Some(1) && migrated.err.contains("from a backup"), "{migrated:?}");
    // Without this table, the schema's other checks fail.
    c.execute("drop table S.queue_ring_state cascade").await;
    c.has_no_command("urgent", "(promises, queue_ring_state)").await;
    c.execute("drop table S.schema_migrations").await;
    assert_eq!(c.bench.run(&["doctor"]).out.matches("(schema_migrations)").count(), 1);
    c.bench.run(&["queues"]).fails(1, &["(schema_migrations): restore it from a backup"]);
    c.has_no_command("urgent", "(schema_migrations)").await
}

pub async fn a_copy(c: Clinic) -> Checked {
    c.execute(MOVED).await;
    c.fixes("urgent", "its jobs are on hold").await
}

pub async fn an_incomplete_copy(c: Clinic) -> Checked {
    let truncated = awa_driver::core::TRUNCATION_STEP;
    c.execute(&format!("{MOVED}; select setval('S.truncations_seq', {truncated})")).await;
    let all = c.bench.run(&["doctor", "--json"]).json();
    let copy = all.as_array().unwrap().iter().find(|found| found["problem"] == "copy").unwrap();
    assert!(copy["mend"].is_null(), "{copy}");
    c.has_no_command("urgent", "is an incomplete copy").await
}

pub async fn a_sequence_that_is_behind(c: Clinic) -> Checked {
    c.bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(10));
    c.execute("select setval('S.position_seq', 2)").await;
    let checked =
        c.fixes("urgent", "\"position_seq\" is at 2, but rows have values up to 10").await;
    super::jobs::fail_attempts(&c, 10, || Failure::permanent("broken")).await;
    c.execute("select S.retry(1)").await;
    for name in ["lease_claim_receipt_id_seq", "queue_lanes_lane_id_seq", "requests_request_id_seq"]
    {
        c.execute(&format!("alter sequence S.{name} restart")).await;
        c.fixes("urgent", &format!("{name:?} is at 0")).await;
    }
    checked
}

pub async fn an_open_transaction(c: Clinic) -> Checked {
    let session = c.session("set application_name = 'report'; begin; select 1").await;
    let checked = c.fixes("warning", "application \"report\"").await;
    assert!(session.simple_query("select").await.is_err());
    checked
}

pub async fn a_prepared_transaction(c: Clinic) -> Checked {
    let c = Clinic::new(c.problem, apart()).await;
    c.execute("begin; select pg_current_xact_id(); prepare transaction E'it''s\\n1'").await;
    let checked = c.shows("warning", r#"transaction "it's\n1""#, &["it's 1"]).await;
    c.execute("commit prepared E'it''s\\n1'").await;
    assert!(c.look("").is_none());
    checked
}

pub async fn a_missing_standby(c: Clinic) -> Checked {
    let server = standby::server();
    let c = Clinic::new(c.problem, Bench::on(&server)).await;
    assert!(c.look("").is_none());
    c.execute("alter role all set synchronous_commit = on").await;
    assert!(c.bench.run(&["doctor"]).out.contains("connected"));
    assert!(c.look("").is_some());
    c.execute("alter role all reset synchronous_commit").await;
    let checked = tokio::select! {
        _ = c.session("set synchronous_commit = on; select S.enqueue('q', 'k')") => panic!("no wait"),
        checked = c.shows("urgent", "synchronous standby \"down\"", &["down"]) => checked,
    };
    assert!(!c.bench.run(&["doctor", "--open-s=0"]).out.contains("pg_terminate_backend"));
    checked
}

pub async fn an_inactive_slot(c: Clinic) -> Checked {
    let c = Clinic::new(c.problem, apart()).await;
    c.execute("select pg_create_physical_replication_slot('left_over', true)").await;
    let checked = c.shows("warning", "\"left_over\" has been inactive", &["left_over"]).await;
    c.execute("select pg_drop_replication_slot('left_over')").await;
    assert!(c.look("left_over").is_none());
    checked
}

pub async fn a_harmful_setting(mut c: Clinic) -> Checked {
    let (role, _) = c.role(Some("producer")).await;
    let database: String = c.sql.query_one("select current_database()", &[]).await.unwrap().get(0);
    for owner in [role.clone(), format!("{role} in database {database}")] {
        c.execute(&format!("alter role {owner} set lock_timeout = '10ms'")).await;
        c.fixes("warning", "lock_timeout is 10ms").await;
    }
    c.execute(&format!("alter database {database} set default_transaction_read_only = on")).await;
    // The operator connects afterwards, so the setting applies to that session too.
    c.sql = awa::connect(&*c.bench.url).await.unwrap();
    c.fixes("urgent", "default_transaction_read_only is on for database").await
}

pub async fn harmful_settings_of_the_server(c: Clinic) -> Checked {
    let server = Server::acquire(&options(&[("autovacuum", "off")])).unwrap();
    let c = Clinic::new(c.problem, Bench::on(&server)).await;
    for (name, value, severity) in
        [("track_counts", "off", "warning"), ("default_transaction_read_only", "on", "urgent")]
    {
        c.execute(&format!("alter system set {name} = {value}")).await;
        c.execute("select pg_reload_conf()").await;
        c.fixes(severity, &format!("{name} is {value}")).await;
    }
    // The command line overrides ALTER SYSTEM.
    let checked = c.shows("warning", "autovacuum is off", &["autovacuum off command line"]).await;
    for (name, value) in [("lock_timeout", "900ms"), ("statement_timeout", "4900ms")] {
        c.execute(&format!("alter system set {name} = '{value}'")).await;
        c.execute("select pg_reload_conf()").await;
        c.shows("warning", &format!("{name} is {value}"), &[name, "configuration file"]).await;
    }
    checked
}

pub async fn a_pooler(mut c: Clinic) -> Checked {
    c.flags.push("--behind-pooler".to_owned());
    c.has_no_command("note", "goes through a pooler").await
}

pub async fn a_publication(c: Clinic) -> Checked {
    c.execute("create publication cdc for all tables with (publish_via_partition_root)").await;
    c.shows("warning", "Publication \"cdc\"", &["done_entries"]).await
}

pub async fn a_hold(c: Clinic) -> Checked {
    let _hold = c.client.hold_pruning(Duration::from_secs(3_600)).await.unwrap();
    c.shows("note", "suspended by a hold", &["awa hold-pruning"]).await
}

pub async fn a_dump(c: Clinic) -> Checked {
    let _dump = c.session("set application_name = 'pg_dump'").await;
    c.bench.run(&["rotate"]).done();
    assert_eq!(c.bench.run(&["prune", "--json"]).json()["yielded_to"], "dump");
    c.shows("note", ") by pg_dump", &["pg_dump"]).await;
    c.execute("update S.prune_yields set dump_since = now() - interval '5 h'").await;
    c.shows("warning", ") by pg_dump", &["pg_dump"]).await
}

pub async fn a_missing_grant(c: Clinic) -> Checked {
    for (access, privilege) in [
        ("reader", "select on S.pauses"),
        ("producer", "usage on S.strays_seq"),
        ("maintainer", "insert on S.lease_claims"),
    ] {
        let (role, _) = c.role(Some(access)).await;
        c.execute(&format!("revoke {privilege} from {role}")).await;
        c.fixes("warning", &format!("{role:?} is used as a {access}")).await;
    }
    for access in ["producer", "worker", "maintainer"] {
        let (role, _) = c.role(Some(access)).await;
        let schema = &c.bench.schema;
        c.execute(&format!("revoke all on all functions in schema {schema} from {role}")).await;
        c.fixes("warning", &format!("Role {role:?}")).await;
    }
    let (role, _) = c.role(Some("worker")).await;
    c.execute(&format!("revoke insert on S.time_reports from {role}")).await;
    c.fixes("warning", "lacks the privilege to insert on time_reports").await
}

pub async fn connection_limits(c: Clinic) -> Checked {
    let (role, url) = c.role(Some("worker")).await;
    let (stranger, _) = c.role(None).await;
    let limit =
        async |of: &str, n: i32| c.execute(&format!("alter {of} connection limit {n}")).await;
    let worker = format!("role {role}");
    limit(&format!("role {stranger}"), 0).await;
    limit(&worker, 4).await;
    assert!(c.look("").is_none());
    limit(&worker, 0).await;
    c.finds("note", "limit of 0, with 0 in use").await;
    limit(&worker, 1).await;
    c.finds("note", "limit of 1, with 0 in use").await;
    let mut sessions = vec![awa::connect(&*url).await.unwrap()];
    let checked = c.shows("warning", "limit of 1, with 1 in use", &[&role]).await;
    limit(&worker, 4).await;
    while sessions.len() < 4 {
        sessions.push(awa::connect(&*url).await.unwrap());
    }
    c.finds("note", "limit of 4, with 4 in use").await;
    let database: String = c.sql.query_one("select current_database()", &[]).await.unwrap().get(0);
    limit(&format!("database {database}"), 3).await;
    c.finds("warning", &format!("Database {database:?} has a connection limit of 3")).await;
    limit(&format!("database {database}"), -1).await;
    checked
}

pub async fn excess_grants(c: Clinic) -> Checked {
    let (role, _) = c.role(Some("reader")).await;
    c.execute(&format!("grant delete on S.pauses to {role}")).await;
    c.has_no_command("note", "delete on pauses. Revoke").await;
    let schema = &c.bench.schema;
    c.execute(&format!(
        "update pg_proc set proacl = null where pronamespace = '{schema}'::regnamespace"
    ))
    .await;
    c.fixes("warning", "--no-acl").await
}

pub async fn checks_that_cannot_run(mut c: Clinic) -> Checked {
    let locker = c.session("begin; lock table S.done_entries_0").await;
    c.shows("warning", "lock timeout", &["lock table"]).await;
    locker.batch_execute("rollback").await.unwrap();
    let locker = c.session("begin; lock table S.schema_migrations").await;
    c.shows("urgent", "Could not check the schema", &[".schema_migrations"]).await;
    locker.batch_execute("rollback").await.unwrap();

    c.flags.push(format!("--database-url={}", c.role(None).await.1));
    c.fixes("urgent", "Could not check the schema").await;
    c.flags.pop();
    c.flags.push(format!("--database-url={}", c.role(Some("producer")).await.1));
    c.fixes("warning", "lacks the privileges to check").await;
    c.fixes("note", "cannot see the age").await;

    // Awa's grants don't cover the server's own views.
    c.execute("revoke select on pg_replication_slots from public").await;
    assert!(c.look("lacks the privileges").is_none());
    c.has_no_command("warning", "pg_replication_slots").await
}

/// With `hot_standby_feedback`, a long query on a standby holds the primary back.
pub async fn a_query_on_a_standby(c: Clinic) -> Checked {
    let primary = Server::acquire(&options(&[])).unwrap();
    let mut c = Clinic::new(c.problem, Bench::on(&primary)).await;
    let feedback = [("hot_standby_feedback", "on"), ("wal_receiver_status_interval", "1s")];
    let standby = primary.standby(&options(&feedback)).unwrap();
    let reader = awa::connect(standby.url()).await.unwrap();
    reader.batch_execute("begin isolation level repeatable read; select 'report'").await.unwrap();
    let is_held = "select exists (select from pg_stat_replication where backend_xmin is not null)";
    until("the primary knows", async || c.sql.query_one(is_held, &[]).await.unwrap().get(0)).await;
    // Each savepoint that writes has a transaction id.
    let burn = "create unlogged table burnt (n int);
        do $$ begin for n in 1..1000100 loop begin insert into burnt values (1); exception when others then null; end; end loop; end $$";
    c.execute(burn).await;
    c.sql = awa::connect(standby.url()).await.unwrap();
    c.shows("warning", "Find the query there", &["select 'report'"]).await
}

pub async fn a_bloated_catalog(c: Clinic) -> Checked {
    let server = Server::acquire(&options(&[("autovacuum", "off")])).unwrap();
    let c = Clinic::new(c.problem, Bench::on(&server)).await;
    let churn = "do $$
        declare columns text := (select string_agg(format('c%s int', n), ', ') from generate_series(1, 1500) n);
        begin
          for n in 1..100 loop
            execute format('create table public.churned (%s)', columns);
            drop table public.churned;
          end loop;
        end $$";
    // A session reports its statistics when it ends.
    drop(c.session(churn).await);
    c.fixes("warning", "System catalog \"pg_attribute\" has 1").await
}

/// Only root can make a small disk, so a stand-in for the probe's function raises the server's error.
pub async fn a_full_disk(c: Clinic) -> Checked {
    assert!(c.look("").is_none());
    let probe = awa::engine::Sql::new(awa::SchemaName::new(&c.bench.schema).unwrap())
        .inspect(awa_driver::Inspection::Disk);
    c.execute("set temp_file_limit = '64kB'").await;
    let spilled = c.sql.batch_execute(&probe).await.unwrap_err();
    assert!(format!("{spilled:?}").contains("temp_file_limit"), "{spilled:?}");
    c.execute(
        "rollback;
         alter function pg_catalog.generate_series(integer, integer) rename to old_series;
         create function pg_catalog.generate_series(integer, integer) returns setof integer language plpgsql
           as 'begin raise disk_full; end'",
    )
    .await;
    c.has_no_command("urgent", "disk is full").await
}

pub async fn wrong_counts(c: Clinic) -> Checked {
    c.execute(
        "insert into S.queue_terminal_live_counts (ready_slot, counter_bucket, lane_id, state, count)
         select 0, 0, min(lane_id), 'failed', -5 from S.queue_lanes where queue = 'q'",
    )
    .await;
    c.fixes("warning", "counts of queue \"q\" are wrong").await
}
