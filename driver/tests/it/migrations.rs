//! Migrates installations of older versions, as their programs left them, damaged or not.

use std::cell::Cell;
use std::time::Duration;

use awa_core::ops::{Rotate, RotateOutcome};
use awa_core::{JobId, QueueName, Refusal, Ring, SchemaName, Step};
use awa_devpg::{Options, Server};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::tokio_postgres::{Client, Row};
use awa_driver::{Connector, Session, Sql, Statements, check, migrate, migrate_within};
use awa_migrations::{
    LATEST, MIGRATIONS, MigrationScript, Mismatch, bootstrap, create_schema, functions,
    lock_relations, missing_relations, short_waits,
};
use awa_sqlgen::TABLES;

use crate::wait;

async fn connect() -> Client {
    let connector = Connector::from_text(Server::shared().unwrap().url()).unwrap();
    connector.connect().await.unwrap().into_client()
}

/// Counts the sessions that a suggested command would terminate.
async fn matches(client: &Client, terminate: &str) -> usize {
    client.query(&terminate.replace("pg_terminate_backend", ""), &[]).await.unwrap().len()
}

/// Creates the tables of `version`, with the queue `q`.
async fn install(client: &Client, schema: &str, version: u32) {
    client.batch_execute(&create_schema(schema)).await.unwrap();
    client.batch_execute(&bootstrap(schema)).await.unwrap();
    for migration in MIGRATIONS.iter().filter(|m| m.version <= version) {
        client.batch_execute(&migration.sql(schema)).await.unwrap();
        client.batch_execute(&migration.record(schema)).await.unwrap();
    }
    let queue = format!(
        "insert into {schema}.queues (queue, shards) values ('q', 1);
         insert into {schema}.queue_lanes (queue, priority, enqueue_shard) values ('q', 2, 0)"
    );
    client.batch_execute(&queue).await.unwrap();
}

/// Hides all tables and sequences, and then all partitions, after each migration.
#[tokio::test]
#[ignore = "slow tier"]
async fn every_relation_is_missed_from_the_version_that_creates_it() {
    let mut client = connect().await;
    let schema = "missed";
    client.batch_execute(&create_schema(schema)).await.unwrap();
    client.batch_execute(&bootstrap(schema)).await.unwrap();
    // A sequence that belongs to a column can only be dropped with that column's default.
    let relations = "select c.relname::text from pg_class c
                      where c.relnamespace = 'missed'::regnamespace and c.relkind in ('r', 'p', 'S')
                        and c.relispartition = $1 and c.relname <> 'schema_migrations'
                        and not exists (select from pg_depend d where d.objid = c.oid and d.deptype = 'i' and c.relkind = 'S')
                      order by c.relname";
    let names = |rows: Vec<Row>| Vec::from_iter(rows.iter().map(|row| row.get::<_, String>(0)));
    for migration in MIGRATIONS {
        client.batch_execute(&migration.sql(schema)).await.unwrap();
        client.batch_execute(&migration.record(schema)).await.unwrap();
        for are_partitions in [false, true] {
            let tx = client.transaction().await.unwrap();
            let hidden = names(tx.query(relations, &[&are_partitions]).await.unwrap());
            let hide = |name| format!("alter table missed.{name} rename to hidden_{name};");
            tx.batch_execute(&String::from_iter(hidden.iter().map(hide))).await.unwrap();
            let missed = names(tx.query(&missing_relations(schema), &[]).await.unwrap());
            assert_eq!(missed, hidden, "v{}", migration.version);
            tx.rollback().await.unwrap();
        }
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_migration_reports_a_dropped_table_and_fails_only_if_it_needs_it() {
    let mut client = connect().await;
    let cases = [
        (LATEST, "promises", "", false),
        (LATEST, "done_entries_3", "", false),
        (LATEST, "activity_samples", "truncate S.schema_migrations", false),
        (LATEST, "queue_ring_state", "", true),
        (LATEST, "schema_migrations", "", true),
        (44, "deferred_jobs", "", true),
    ];
    for (version, table, damage, is_needed) in cases {
        let schema = format!("without_{table}");
        let name = SchemaName::new(&schema).unwrap();
        install(&client, &schema, version).await;
        if version == LATEST {
            assert!(migrate(&mut client, &name).await.unwrap().missing.is_empty());
        }
        let damage = format!("drop table S.{table} cascade; {damage}");
        client.batch_execute(&damage.replace("S.", &format!("{schema}."))).await.unwrap();
        let names = vec![table.to_owned()];
        let migrated = migrate(&mut client, &name).await;
        if is_needed {
            let error = migrated.unwrap_err();
            let expected = Mismatch::MissingRelations { schema, names };
            assert_eq!(error.as_mismatch(), Some(&expected), "{error:#}");
        } else {
            assert_eq!(migrated.unwrap().missing, names);
        }
    }
}

/// H73: a migration repairs damage in an installation that no program of this version has seen. One
/// list of damages, each as a script with `S` for the schema.
#[tokio::test]
#[ignore = "large"]
async fn an_older_installation_is_repaired_while_it_is_migrated() {
    let mut client = connect().await;
    let rings = "truncate S.queue_ring_state, S.queue_ring_slots, S.lease_ring_state, S.lease_ring_slots, \
                 S.claim_ring_state, S.claim_ring_slots, S.terminal_count_trust";
    let damages = [
        String::new(),
        "alter schema S rename to S_was; alter schema S_was rename to S_is".to_owned(),
        rings.to_owned(),
        format!("{rings}; truncate S.schema_migrations"),
    ];
    for (at, damage) in damages.iter().enumerate() {
        let schema = format!("older_{at}");
        install(&client, &schema, 34).await;
        client.batch_execute(&damage.replace('S', &schema)).await.unwrap();
        let schema = if damage.contains("S_is") { format!("{schema}_is") } else { schema };
        let name = SchemaName::new(&schema).unwrap();
        assert!(check(&client, &name).await.is_err(), "{damage:?}");

        let done = migrate(&mut client, &name).await.unwrap();
        assert_eq!((done.from, done.applied), (Some(34), (35..=LATEST).collect()), "{damage:?}");
        check(&client, &name).await.unwrap();
        let enqueue = format!("select {schema}.enqueue('q', 'k')");
        assert!(client.query_one(&enqueue, &[]).await.unwrap().get::<_, i64>(0) > 0);
        let own = connect().await;
        let mut session = Session::new(own, Sql::new(name), Statements::Named);
        let turned = session.run(Rotate::ring(Ring::Queue)).await.unwrap();
        assert!(matches!(turned, Ok(RotateOutcome::Rotated { .. })), "{damage:?}: {turned:?}");
    }
}

/// A migration that can't get its locks gives up and names the session that has them, and says how to end it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_migration_without_patience_names_who_is_in_its_way() {
    let (mut client, mut other) = (connect().await, connect().await);
    install(&client, "in_the_way", 34).await;
    let open = other.transaction().await.unwrap();
    open.execute("select from in_the_way.schema_migrations", &[]).await.unwrap();
    let pid: i32 = open.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    let name = SchemaName::new("in_the_way").unwrap();

    let refused = migrate_within(&mut client, &name, Duration::ZERO).await.unwrap_err();
    assert_eq!(refused.as_refusal(), Some(Refusal::LockTimeout));
    let said = refused.to_string();
    for words in [format!("process {pid} "), format!("select pg_terminate_backend({pid})")] {
        assert!(said.contains(&words), "{said}");
    }
    let terminate = said.split('`').nth(1).unwrap();
    assert_eq!(matches(&client, terminate).await, 1);
    open.rollback().await.unwrap();
    assert_eq!(matches(&client, terminate).await, 0);
    let done = migrate_within(&mut client, &name, Duration::ZERO).await.unwrap();
    assert_eq!(done.applied, (35..=LATEST).collect::<Vec<_>>());
}

/// A prepared transaction keeps its locks, but has no session.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_blocked_migration_names_a_prepared_transaction() {
    let settings = vec![("max_prepared_transactions".to_owned(), "3".to_owned())];
    let options = Options { ignore_database_url: true, settings, ..Options::default() };
    let server = Server::acquire(&options).unwrap();
    let connector = Connector::from_text(server.url()).unwrap();
    let mut client = connector.connect().await.unwrap().into_client();
    install(&client, "prepared", 34).await;
    client.batch_execute("begin; prepare transaction 'unrelated'").await.unwrap();
    client
        .batch_execute("begin; select from prepared.queues; prepare transaction 'older'")
        .await
        .unwrap();
    let name = SchemaName::new("prepared").unwrap();
    for work in
        ["select from prepared.schema_migrations", "lock prepared.schema_migrations in share mode"]
    {
        client.batch_execute(&format!("begin; {work}; prepare transaction 'it''s'")).await.unwrap();
        let refused = migrate_within(&mut client, &name, Duration::ZERO).await.unwrap_err();
        assert!(refused.to_string().contains("prepared transaction 'it''s'"), "{refused}");
        assert!(!refused.to_string().contains("unrelated"), "{refused}");
        client.batch_execute("commit prepared 'it''s'").await.unwrap();
    }
    client.batch_execute("commit prepared 'older'").await.unwrap();
    assert_eq!(migrate_within(&mut client, &name, Duration::ZERO).await.unwrap().to, LATEST);
}

/// Such a role cannot see when other roles' transactions began.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_ordinary_owner_is_told_of_the_forgotten_transaction_and_not_of_a_passing_one() {
    let (owner, forgotten, passing) = (connect().await, connect().await, connect().await);
    install(&owner, "forgotten", 34).await;
    let pid = async |of: &Client| {
        of.query_one("select pg_backend_pid()", &[]).await.unwrap().get::<_, i32>(0)
    };
    let (owner_pid, forgotten_pid) = (pid(&owner).await, pid(&forgotten).await);
    forgotten.batch_execute("begin; select from forgotten.queues").await.unwrap();
    passing.batch_execute("begin; select from forgotten.ready_entries").await.unwrap();
    owner.batch_execute("set role pg_signal_backend").await.unwrap();
    let holder = awa_migrations::holder("forgotten");
    let (named, ()) = tokio::join!(owner.query_one(&holder, &[]), async {
        let waits = format!(
            "select wait_event is not distinct from 'PgSleep', pg_stat_clear_snapshot()::text from pg_stat_activity where pid = {owner_pid}"
        );
        until_true(&passing, &waits).await;
        passing.batch_execute("commit; begin; select from forgotten.ready_entries").await.unwrap();
    });
    let named: String = named.unwrap().get(0);
    assert!(named.starts_with(&format!("process {forgotten_pid} ")), "{named}");
}

/// The SQL functions `counts` and `job_state` run the library's statements, word for word.
#[test]
fn sql_users_ask_by_the_same_statements() {
    let plain = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let sql = Sql::new(SchemaName::new("awa").unwrap());
    let queue = QueueName::new("q").unwrap();
    for (step, name, function) in [
        (Step::ReadCounts { queue }, "ReadCounts", "counts"),
        (Step::LocateJob { job: JobId(7) }, "LocateJob", "job_state"),
    ] {
        let is_same = plain(&functions("awa")).contains(&plain(&sql.render(&step).sql));
        assert!(is_same, "the function `{function}` does not execute {name}");
    }
}

#[tokio::test]
async fn the_registry_lists_every_table_of_the_schema() {
    let mut client = connect().await;
    migrate(&mut client, &SchemaName::new("registered").unwrap()).await.unwrap();
    let tables = "select relname::text, relkind = 'p' from pg_class
                   where relnamespace = 'registered'::regnamespace
                     and relkind in ('r', 'p') and not relispartition
                   order by relname";
    let rows = client.query(tables, &[]).await.unwrap();
    let found: Vec<(&str, bool)> = rows.iter().map(|row| (row.get(0), row.get(1))).collect();
    let mut listed: Vec<_> =
        TABLES.iter().map(|table| (table.name, table.ring.is_some())).collect();
    listed.sort_unstable();
    assert_eq!(listed, found, "sqlgen/src/registry.rs differs from the catalog");
}

/// H88: before the first installation, every role of the database can hold the lock of migrations.
/// A migration waits for a stated time, and names the session that has it.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_first_migration_names_the_session_that_holds_its_lock() {
    let (mut client, stranger) = (connect().await, connect().await);
    let key = "hashtextextended('awa migrate not_there_yet', 0)";
    stranger.batch_execute(&format!("select pg_advisory_lock({key})")).await.unwrap();
    let pid: i32 = stranger.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    let name = SchemaName::new("not_there_yet").unwrap();
    let refused = migrate_within(&mut client, &name, Duration::ZERO).await.unwrap_err();
    assert_eq!(refused.as_refusal(), Some(Refusal::LockTimeout));
    let said = refused.to_string();
    for words in [format!("process {pid} "), format!("select pg_terminate_backend({pid})")] {
        assert!(said.contains(&words), "{said}");
    }
    let terminate = said.split('`').nth(1).unwrap();
    assert_eq!(matches(&client, terminate).await, 1);
    stranger.batch_execute(&format!("select pg_advisory_unlock({key})")).await.unwrap();
    assert_eq!(matches(&client, terminate).await, 0);
    assert_eq!(migrate_within(&mut client, &name, Duration::ZERO).await.unwrap().from, None);
}

/// The relations of schema `$1`, apart from indexes, on which this session holds a lock that queries and writes never take.
const LOCKED: &str = "select c.oid, c.relname::text from pg_locks l join pg_class c on c.oid = l.relation
                       where l.pid = pg_backend_pid() and c.relnamespace = $1::text::regnamespace and c.relkind not in ('i', 'I')
                         and l.mode not in ('AccessShareLock', 'RowShareLock', 'RowExclusiveLock')";

/// Commits `work` after `locks`, and checks that it locks no further relation that already existed.
async fn assert_locked_in_advance(client: &mut Client, schema: &str, locks: &str, work: &str) {
    let upgrade = client.transaction().await.unwrap();
    upgrade.batch_execute(&format!("{}; {locks}", short_waits())).await.unwrap();
    let unlocked =
        format!("select array(select oid from pg_class except select oid from ({LOCKED}) as l)");
    let unlocked: Vec<u32> = upgrade.query_one(&unlocked, &[&schema]).await.unwrap().get(0);
    upgrade.batch_execute(work).await.unwrap();
    let late =
        format!("select array(select distinct relname from ({LOCKED}) as l where oid = any ($2))");
    let late: Vec<String> = upgrade.query_one(&late, &[&schema, &unlocked]).await.unwrap().get(0);
    assert!(late.is_empty(), "lock_relations.sql omits {late:?} for {:?}", work.lines().next());
    upgrade.commit().await.unwrap();
}

/// H53
#[tokio::test]
#[ignore = "large"]
async fn an_upgrade_takes_all_its_locks_before_it_works() {
    let (mut client, schema) = (connect().await, "locked_first");
    install(&client, schema, MIGRATIONS[0].version).await;
    for (installed, next) in MIGRATIONS.iter().zip(&MIGRATIONS[1..]) {
        let locks = lock_relations(schema, installed.version, false);
        assert_locked_in_advance(&mut client, schema, &locks, &next.sql(schema)).await;
    }
    // The first run creates the triggers, and the second must then leave their tables alone.
    let locks = lock_relations(schema, LATEST, true);
    for _ in 0..2 {
        assert_locked_in_advance(&mut client, schema, &locks, &functions(schema)).await;
    }
    client.batch_execute(&format!("begin; {locks}")).await.unwrap();
    let locked = format!("select array(select relname from ({LOCKED}) as l order by 1)");
    let locked: Vec<String> = client.query_one(&locked, &[&schema]).await.unwrap().get(0);
    assert_eq!(locked, ["live_jobs", "terminal_jobs"]);
}

async fn until_true(client: &Client, query: &str) {
    wait::until(query, async || client.query_one(query, &[]).await.unwrap().get(0)).await;
}

/// Upgrades from v053, with the migrator or with its script.
async fn upgrade(mut client: Client, schema: &str, by_script: bool) {
    let name = SchemaName::new(schema).unwrap();
    if by_script {
        client
            .batch_execute(&MigrationScript::upgrade(&name, 53).unwrap().to_string())
            .await
            .unwrap();
    } else {
        wait::soon("the upgrade", migrate(&mut client, &name)).await.unwrap();
    }
    check(&client, &name).await.unwrap();
}

/// H53: some transaction always holds the first table and is about to need the second.
#[tokio::test]
#[ignore = "large"]
async fn an_upgrade_finishes_beside_overlapping_transactions_in_either_lock_order() {
    for (first, second, by_script, ms) in [
        ("ready_entries", "promises", false, 10),
        ("promises", "ready_entries", false, 10),
        ("promises", "ready_entries", true, 10),
        // Longer than a round's budget.
        ("ready_entries", "promises", true, 600),
    ] {
        let schema = format!("busy_{first}_{by_script}");
        install(&connect().await, &schema, 53).await;
        let transaction = format!(
            "begin; select from {schema}.{first}; select pg_sleep({ms} * (1 + random()) / 1000); select from {schema}.{second}; commit"
        );
        let (committed, is_upgraded) = (Cell::new(0), Cell::new(false));
        let application = async || {
            let client = connect().await;
            while !is_upgraded.get() {
                client.batch_execute(&transaction).await.unwrap();
                committed.set(committed.get() + 1);
            }
        };
        tokio::join!(application(), application(), application(), async {
            wait::until("the application runs", async || committed.get() > 3).await;
            upgrade(connect().await, &schema, by_script).await;
            is_upgraded.set(true);
        });
    }
}

/// H53: a transaction holds `promises` and is about to check for a deadlock. The one that it waits for then needs
/// `ready_entries`, so a migration that held that table and waited for `promises` would close a cycle.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_upgrade_closes_no_cycle_while_a_waiting_transaction_checks_for_one() {
    let (migrator, holder, waiter) = (connect().await, connect().await, connect().await);
    install(&migrator, "cycle", 53).await;
    for session in [&migrator, &waiter] {
        session.batch_execute("set deadlock_timeout = '3s'").await.unwrap();
    }
    let update = "update cycle.queues set shards = shards";
    holder.batch_execute(&format!("set deadlock_timeout = '1h'; begin; {update}")).await.unwrap();
    let waits = format!("begin; select from cycle.promises; {update}; commit");
    let holds = "select pg_sleep(2); select from cycle.ready_entries; select pg_sleep(1); commit";
    // With this budget, the migration's wait for `promises` would span the check.
    let locks = format!(
        "select pg_sleep(1); set local lock_timeout = '2.8s'; {}",
        lock_relations("cycle", 53, false)
    );
    let (waited, held, locked) = tokio::join!(
        waiter.batch_execute(&waits),
        holder.batch_execute(holds),
        migrator.batch_execute(&locks)
    );
    waited.unwrap();
    held.unwrap();
    assert!(
        locked.as_ref().err().is_none_or(|e| e.code() == Some(&SqlState::LOCK_NOT_AVAILABLE)),
        "{locked:?}"
    );
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_script_fails_at_once_if_its_own_transaction_blocks_a_producer() {
    let (tool, producer) = (connect().await, connect().await);
    install(&tool, "shared_tx", 53).await;
    tool.batch_execute("create table public.shared_tx_orders ()").await.unwrap();
    tool.batch_execute("begin; lock table public.shared_tx_orders").await.unwrap();
    let produces =
        "begin; select from shared_tx.ready_entries; select from public.shared_tx_orders; commit";
    let (produced, ()) = tokio::join!(producer.batch_execute(produces), async {
        let blocks = "select exists (select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid)))";
        until_true(&tool, blocks).await;
        let script = MigrationScript::upgrade(&SchemaName::new("shared_tx").unwrap(), 53).unwrap();
        let error =
            tool.batch_execute(&script.without_transaction().to_string()).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::OBJECT_IN_USE), "{error:?}");
        tool.batch_execute("rollback; drop table public.shared_tx_orders").await.unwrap();
    });
    produced.unwrap();
}

/// H53: the autovacuum is slowed down so that it outlasts the test.
#[tokio::test]
#[ignore = "large"]
async fn an_upgrade_cancels_an_autovacuum() {
    let settings = [("autovacuum", "on"), ("autovacuum_naptime", "1")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let server =
        Server::acquire(&Options { ignore_database_url: true, settings, ..Options::default() })
            .unwrap();
    for by_script in [false, true] {
        let client =
            Connector::from_text(server.url()).unwrap().connect().await.unwrap().into_client();
        let schema = format!("vacuumed_{by_script}");
        install(&client, &schema, 53).await;
        let fill = format!(
            "alter table {schema}.promises
               set (fillfactor = 10, autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
             insert into {schema}.promises (job_id, name, kind) select n, '', 'job' from generate_series(1, 40000) as n"
        );
        client.batch_execute(&fill).await.unwrap();
        let is_vacuumed = format!(
            "select exists (select from pg_stat_progress_vacuum where relid = '{schema}.promises'::regclass)"
        );
        until_true(&client, &is_vacuumed).await;
        upgrade(client, &schema, by_script).await;
    }
}
