//! A migration replaces functions while clients are executing them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa::tokio_postgres::{Client, Error};
use awa::{Access, SchemaName};

use crate::common::wait::until;
use crate::common::{as_role, connect, fresh_schema, grant, make_role, of_database, url};

const PRODUCER: &str = "awa tests early producer";
const OWNER: &str = "awa tests functions owner";

/// The producer grants of release v033.
const PRODUCER_GRANTS_V033: &str = r#"
    grant usage on schema awa to "awa tests early producer";
    grant select on awa.schema_migrations, awa.queues, awa.queue_lanes, awa.queue_ring_state,
                    awa.queue_ring_slots to "awa tests early producer";
    grant insert, select (job_id) on awa.ready_entries, awa.deferred_jobs to "awa tests early producer";
    grant usage, select on sequence awa.position_seq to "awa tests early producer";
    grant usage on sequence awa.open_segment_seq, awa.strays_seq to "awa tests early producer""#;

/// Restores `enqueue`, and the version of the functions, as release v044 has them.
const BACK_TO_FUNCTIONS_8: &str = "
    create or replace function awa.enqueue(
      queue text, kind text, args jsonb default '{}', priority int default 2,
      run_at timestamptz default null, max_attempts int default 25, shard int default 0,
      metadata jsonb default null, tags text[] default null
    ) returns bigint language sql volatile
    as 'select awa.insert_job(queue, kind, args, priority, run_at, max_attempts, shard, metadata, tags)';
    create or replace function awa.functions_version() returns int language sql immutable
    as $$select 8 from (select 'awa') as made_for$$";

/// Enqueues four jobs. Before the second one it waits for advisory lock 2. The third one takes a new
/// table lock, at which the session notices changes to the catalog.
const PRODUCE: &str = "
    select count(awa.enqueue('q', 'k', run_at => case n when 3 then now() + interval '1 h' end))
      from generate_series(1, 4) as n
     where case n when 2 then pg_advisory_xact_lock_shared(2) is not null else true end";

/// An empty database, and a superuser's connection to it.
struct Database {
    url: String,
    admin: Client,
}

impl Database {
    async fn new() -> Self {
        let (name, server) = (fresh_schema(), connect().await);
        make_role(&server, PRODUCER).await;
        make_role(&server, OWNER).await;
        server.batch_execute(&format!("create database {name} owner \"{OWNER}\"")).await.unwrap();
        let url = of_database(url(), &name);
        Self { admin: awa::connect(&url).await.unwrap(), url }
    }

    async fn connect_as(&self, role: &str) -> Client {
        awa::connect(as_role(&self.url, role)).await.unwrap()
    }

    async fn execute(&self, script: &str) {
        self.admin.batch_execute(script).await.unwrap();
    }

    async fn number(&self, query: &str) -> i64 {
        self.admin.query_one(query, &[]).await.unwrap().get(0)
    }

    /// Installs the schema of release v033 as [`OWNER`], with the queue `q`.
    async fn install_v033(&self) {
        let script = awa::migration_script(&SchemaName::new("awa").unwrap());
        let (v033, _) = script.split_once("-- v034:").unwrap();
        let queue = "insert into awa.queues (queue, shards) values ('q', 1);
                     insert into awa.queue_lanes (queue, priority, enqueue_shard)
                     select 'q', p, 0 from generate_series(1, 4) as p";
        let owner = self.connect_as(OWNER).await;
        owner.batch_execute(&format!("{v033} {queue}; commit")).await.unwrap();
    }

    async fn until_waiting(&self, sessions: i64) {
        let waiting = "select count(*) from pg_locks l join pg_database d on d.oid = l.database
                        where not l.granted and d.datname = current_database()";
        until("sessions wait for a lock", async || self.number(waiting).await >= sessions).await;
    }

    /// For each function its signature, and the properties that a statement binds once.
    async fn functions(&self) -> BTreeMap<String, Properties> {
        let query = "
            select format('%s(%s)', p.proname, pg_get_function_identity_arguments(p.oid)),
                   concat_ws(' ', 'returns', pg_get_function_result(p.oid), 'language', l.lanname,
                             case when p.prosecdef then 'security definer' end,
                             case when p.proisstrict then 'strict' end),
                   array(select split_part(s, '=', 1) from unnest(p.proconfig) as s)
              from pg_proc p join pg_language l on l.oid = p.prolang
             where p.pronamespace = 'awa'::regnamespace";
        let rows = self.admin.query(query, &[]).await.unwrap();
        let properties = rows.iter().map(|row| {
            let settings = row.get::<_, Vec<String>>(2).into_iter().collect();
            (row.get(0), Properties { call: row.get(1), settings })
        });
        properties.collect()
    }
}

struct Properties {
    call: String,
    settings: BTreeSet<String>,
}

async fn produce(producer: &Client) -> Result<i64, Error> {
    Ok(producer.query_one(PRODUCE, &[]).await?.get(0))
}

/// The statement's first call waits for the migration's table locks, so its later calls find the new
/// functions. Its role has only the old grants, and PUBLIC may execute no new function.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_producer_runs_across_the_migration_from_v033() {
    let db = Database::new().await;
    db.install_v033().await;
    db.execute(PRODUCER_GRANTS_V033).await;
    db.execute(
        "create function pause() returns event_trigger language plpgsql set lock_timeout = 0 as $$ begin
           perform pg_advisory_xact_lock(1) from pg_event_trigger_ddl_commands()
             where object_identity like 'awa.enqueue(%';
         end $$;
         create event trigger pause on ddl_command_end execute function pause();
         alter default privileges revoke execute on functions from public",
    )
    .await;
    let producer = db.connect_as(PRODUCER).await;
    let prepared = producer.prepare("select awa.enqueue('q', 'k')").await.unwrap();
    producer.execute(&prepared, &[]).await.unwrap();

    db.execute("select pg_advisory_lock(1)").await;
    let (migrated, produced, ()) = tokio::join!(
        awa::migrate(&db.url, "awa"),
        async {
            db.until_waiting(1).await;
            produce(&producer).await
        },
        async {
            db.until_waiting(2).await;
            db.execute("select pg_advisory_unlock(1)").await;
        },
    );
    assert_eq!((migrated.unwrap().from, produced.unwrap()), (Some(33), 4));
    producer.execute(&prepared, &[]).await.unwrap();
    assert_eq!(db.number("select count(*) from awa.live_jobs").await, 6);
}

/// The whole migration runs between two calls of one statement: it needs no lock that a producer holds.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_producer_runs_across_the_migration_from_functions_8() {
    let db = Database::new().await;
    db.install_v033().await;
    awa::migrate(&db.url, "awa").await.unwrap();
    grant(&db.admin, "awa", PRODUCER, Access::Producer).await;
    db.execute(BACK_TO_FUNCTIONS_8).await;
    let producer = db.connect_as(PRODUCER).await;
    let prepared = producer.prepare("select awa.enqueue('q', 'k')").await.unwrap();
    producer.execute(&prepared, &[]).await.unwrap();

    db.execute("select pg_advisory_lock(2)").await;
    let (produced, migrated) = tokio::join!(produce(&producer), async {
        db.until_waiting(1).await;
        // A superuser migrated before, and left the functions to the installation's owner.
        let migrated = awa::migrate(as_role(&db.url, OWNER), "awa").await;
        db.execute("select pg_advisory_unlock(2)").await;
        migrated
    });
    assert_eq!(migrated.unwrap().renewed, ["functions and views"]);
    assert_eq!(produced.unwrap(), 4);
    producer.execute(&prepared, &[]).await.unwrap();
    assert_eq!(db.number("select count(*) from awa.live_jobs").await, 6);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn new_function_bodies_keep_the_privileges_that_the_owner_set() {
    let db = Database::new().await;
    let owner = as_role(&db.url, OWNER);
    awa::migrate(&owner, "awa").await.unwrap();
    grant(&db.admin, "awa", PRODUCER, Access::Producer).await;
    db.execute(BACK_TO_FUNCTIONS_8).await;
    db.execute(&format!("revoke execute on function awa.key_holders from \"{PRODUCER}\"")).await;
    db.execute("grant execute on function awa.job_state to public").await;

    assert_eq!(awa::migrate(&owner, "awa").await.unwrap().renewed, ["functions and views"]);
    for (function, is_granted) in [("key_holders", 0), ("job_state", 1)] {
        let granted = format!(
            "select count(*) from pg_proc
              where proname = '{function}' and has_function_privilege('{PRODUCER}', oid, 'execute')"
        );
        assert_eq!(db.number(&granted).await, is_granted, "{function}");
    }
}

/// Release v044 left new functions to a superuser that migrated. The owner's service still starts.
#[tokio::test]
#[ignore = "slow tier"]
async fn functions_of_another_role_are_left_to_it() {
    let db = Database::new().await;
    let owner = as_role(&db.url, OWNER);
    awa::migrate(&owner, "awa").await.unwrap();
    db.execute(BACK_TO_FUNCTIONS_8).await;
    db.execute("alter function awa.functions_version owner to current_user").await;
    assert_eq!(awa::migrate(&owner, "awa").await.unwrap().renewed, [""; 0]);

    assert_eq!(awa::migrate(&db.url, "awa").await.unwrap().renewed, ["functions and views"]);
    let owners =
        "select count(distinct proowner) from pg_proc where pronamespace = 'awa'::regnamespace";
    assert_eq!(db.number(owners).await, 1);
}

/// The same installation before v045: new programs need the new functions, so the owner is told whom to ask.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_upgrade_names_the_role_that_owns_the_functions() {
    let db = Database::new().await;
    let owner = as_role(&db.url, OWNER);
    awa::migrate(&owner, "awa").await.unwrap();
    db.execute(BACK_TO_FUNCTIONS_8).await;
    db.execute(&format!(
        "alter function awa.functions_version owner to \"{PRODUCER}\";
         drop table awa.retentions, awa.history_marker, awa.prune_yields, awa.truncations, awa.activations,
                    awa.promises, awa.messages, awa.needs, awa.watches, awa.wake_ups, awa.failure_hooks, awa.activity_samples,
                        awa.queue_limits, awa.group_limits, awa.group_pauses, awa.halted_keys, awa.flow_queues, awa.flow_groups, awa.flow_orders, awa.flow_attempts cascade; drop sequence awa.truncations_seq, awa.notify_seq;
         delete from awa.schema_migrations where version > 44"
    ))
    .await;
    let error = awa::migrate(&owner, "awa").await.unwrap_err();
    let (schema, role) = ("awa".to_owned(), PRODUCER.to_owned());
    assert_eq!(error.as_mismatch(), Some(&awa::Mismatch::FunctionsOwner { schema, role }));
    assert!(error.to_string().contains(&format!("once as {PRODUCER:?}")), "{error}");
    assert_eq!(db.number("select max(version)::bigint from awa.schema_migrations").await, 44);

    assert_eq!(awa::migrate(&db.url, "awa").await.unwrap().from, Some(44));
    let client = awa::Client::connect(&owner, "awa").await.unwrap();
    client.set_failed_retention(Some(Duration::ZERO)).await.unwrap();
}

/// See the head of `functions.sql`: a running statement applies the old properties to a new body.
#[tokio::test]
#[ignore = "slow tier"]
async fn functions_keep_the_properties_that_statements_bind() {
    let db = Database::new().await;
    db.install_v033().await;
    let before = db.functions().await;
    awa::migrate(&db.url, "awa").await.unwrap();
    let now = db.functions().await;
    for (signature, old) in &before {
        assert_eq!(now[signature].call, old.call, "{signature}");
        assert!(now[signature].settings.is_subset(&old.settings), "{signature} has a new setting");
    }

    let lines = now.iter().map(|(signature, Properties { call, settings })| {
        let settings: String = settings.iter().map(|name| format!(" set {name}")).collect();
        format!("{signature} {call}{settings}")
    });
    let lines: BTreeSet<String> = lines.collect();
    let frozen = include_str!("../../../../migrations/sql/functions.frozen").lines();
    let frozen: BTreeSet<_> =
        frozen.filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    let changed: Vec<_> = frozen.difference(&lines).collect();
    assert!(
        changed.is_empty(),
        "running statements would fail; add a new function instead of changing {changed:#?}"
    );
    let new: Vec<_> = lines.difference(&frozen).collect();
    assert!(new.is_empty(), "add these lines to functions.frozen: {new:#?}");

    // The owner can replace them all later, although a superuser created most of them.
    let others = format!(
        "select count(*) from pg_proc where pronamespace = 'awa'::regnamespace and proowner <> '\"{OWNER}\"'::regrole"
    );
    assert_eq!(
        db.number(&others).await,
        0,
        "add new functions to sqlgen/sql/leaf/own_functions.sql"
    );
}

/// The application's overload neither fails a migration nor gets another owner or other privileges.
#[tokio::test]
#[ignore = "slow tier"]
async fn an_overload_is_left_alone() {
    let db = Database::new().await;
    db.install_v033().await;
    db.execute(&format!(
        "create function awa.retry(note text) returns int language sql security definer as 'select 1';
         alter function awa.retry(text) owner to \"{PRODUCER}\""
    ))
    .await;
    awa::migrate(&db.url, "awa").await.unwrap();
    let kept = format!(
        "select count(*) from pg_proc where proowner = '\"{PRODUCER}\"'::regrole and proacl is null"
    );
    assert_eq!(db.number(&kept).await, 1);
}
