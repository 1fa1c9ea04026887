//! Migrates installations of older versions, as their programs left them, damaged or not.

use std::time::Duration;

use awa_core::ops::{Rotate, RotateOutcome};
use awa_core::{JobId, QueueName, Refusal, Ring, SchemaName, Step};
use awa_devpg::Server;
use awa_driver::tokio_postgres::Client;
use awa_driver::{Connector, Session, Sql, Statements, check, migrate, migrate_within};
use awa_migrations::{LATEST, MIGRATIONS, bootstrap, create_schema, functions};
use awa_sqlgen::TABLES;

async fn connect() -> Client {
    let connector = Connector::from_text(Server::shared().unwrap().url()).unwrap();
    connector.connect().await.unwrap().into_client()
}

/// Counts the sessions that a suggested command would terminate.
async fn matches(client: &Client, terminate: &str) -> usize {
    client.query(&terminate.replace("pg_terminate_backend", ""), &[]).await.unwrap().len()
}

/// An installation of v034 with the queue `q`.
async fn of_v034(client: &Client, schema: &str) {
    client.batch_execute(&create_schema(schema)).await.unwrap();
    client.batch_execute(&bootstrap(schema)).await.unwrap();
    for migration in MIGRATIONS.iter().filter(|m| m.version <= 34) {
        client.batch_execute(&migration.sql(schema)).await.unwrap();
        client.batch_execute(&migration.record(schema)).await.unwrap();
    }
    let queue = format!(
        "insert into {schema}.queues (queue, shards) values ('q', 1);
         insert into {schema}.queue_lanes (queue, priority, enqueue_shard) values ('q', 2, 0)"
    );
    client.batch_execute(&queue).await.unwrap();
}

/// H73: a migration repairs damage in an installation that no program of this version has seen. One
/// list of damages, each as a script with `S` for the schema.
#[tokio::test]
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
        of_v034(&client, &schema).await;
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
async fn a_migration_without_patience_names_who_is_in_its_way() {
    let (mut client, mut other) = (connect().await, connect().await);
    of_v034(&client, "in_the_way").await;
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
