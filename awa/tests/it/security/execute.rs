//! The grants are complete in a database where PUBLIC may not execute new functions.

use std::collections::BTreeSet;

use awa::{Access, Client, Failure, Job, SchemaName, Worker};

use crate::common::faults::soon;
use crate::common::{self, Bench, SCHEMA, WAIT_MAX, as_role, exclusive, job, of_database};

pub(super) const ROLES: [(&str, Access); 4] = [
    ("execute_reader", Access::Reader),
    ("execute_producer", Access::Producer),
    ("execute_worker", Access::Worker),
    ("execute_maintainer", Access::Maintainer),
];

/// The functions of release v044.
const RELEASED: &str = "can_be_read cancel claim_error concat counts digest_text end_of_period enqueue
    enqueue_job enqueue_keyed enqueue_once functions_version hold_keys insert_job is_open job_state keep_token
    key_holders notify_workers read_token request_outcome retake_keys retry take_keys take_turn tell_rotation";

/// The functions and tables that PUBLIC may use.
pub(super) const OPEN_TO_PUBLIC: &str = "
    select proname::text from pg_proc
     where pronamespace = 'tested_schema'::regnamespace and has_function_privilege('public', oid, 'execute')
     union all
    select relname::text from pg_class
     where relnamespace = 'tested_schema'::regnamespace and relkind = 'r' and has_table_privilege('public', oid, 'select')
     order by 1";

/// An installation under such default privileges, with a role for each access level.
pub(super) async fn hardened() -> Bench {
    let install = awa::migration_script(&SchemaName::new(SCHEMA).unwrap());
    let script =
        format!("alter default privileges revoke execute on functions from public; {install}");
    let database = exclusive().create_database(&script).unwrap();
    let bench = Bench::at(&of_database(exclusive().url(), &database), SCHEMA).await;
    for (role, access) in ROLES {
        common::make_role(&bench.sql, role).await;
        common::grant(&bench.sql, &bench.schema, role, access).await;
    }
    bench
}

/// The functions that a role may not execute. Triggers need no privilege when they fire.
pub(super) async fn denied(bench: &Bench, role: &str) -> BTreeSet<String> {
    let query = "select proname::text from pg_proc
                  where pronamespace = $1::text::regnamespace and prorettype <> 'trigger'::regtype
                    and not has_function_privilege($2, oid, 'execute')";
    let rows = bench.sql.query(query, &[&bench.schema, &role]).await.unwrap();
    rows.iter().map(|row| row.get(0)).collect()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn public_gets_nothing() {
    let bench = hardened().await;
    assert_eq!(bench.texts(OPEN_TO_PUBLIC).await, [""; 0]);
}

/// Uses the catalog, so that a new function fails this test until it is granted.
#[tokio::test]
#[ignore = "slow tier"]
async fn every_function_is_granted_with_those_that_it_calls() {
    let bench = hardened().await;
    let ungranted = denied(&bench, "execute_maintainer").await;
    assert!(ungranted.is_empty(), "add {ungranted:?} to migrations/sql/grants");

    // Function bodies, check constraints, column defaults and views run with the caller's privileges.
    let unusable = "
        with callers (name, text) as (
          select proname, prosrc from pg_proc
           where pronamespace = $1::text::regnamespace and not prosecdef and has_function_privilege($2, oid, 'execute')
           union all
          select conname, pg_get_constraintdef(oid) from pg_constraint
           where contype = 'c' and has_any_column_privilege($2, conrelid, 'insert, update')
           union all
          select adrelid::regclass::name, pg_get_expr(adbin, adrelid) from pg_attrdef
           where has_any_column_privilege($2, adrelid, 'insert')
           union all
          select relname, pg_get_viewdef(oid) from pg_class
           where relnamespace = $1::text::regnamespace and relkind = 'v' and has_table_privilege($2, oid, 'select')
        )
        select array(select format('%s calls %s', c.name, p.proname)
                       from pg_proc p join callers c on strpos(c.text, '.' || p.proname || '(') > 0
                      where p.pronamespace = $1::text::regnamespace and not has_function_privilege($2, p.oid, 'execute'))";
    for (role, _) in ROLES {
        let row = bench.sql.query_one(unusable, &[&bench.schema, &role]).await.unwrap();
        assert_eq!(row.get::<_, Vec<String>>(0), [""; 0], "{role}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn every_role_works_also_after_an_upgrade_without_new_grants() {
    let bench = hardened().await;
    let mut granted = Vec::new();
    for (role, _) in ROLES {
        granted.push(denied(&bench, role).await);
    }
    let released: Vec<_> = RELEASED.split_whitespace().collect();
    let newer = "select oid::regprocedure::text from pg_proc
                  where pronamespace = $1::text::regnamespace and proname::text <> all ($2)";
    for row in bench.sql.query(newer, &[&bench.schema, &released]).await.unwrap() {
        bench.execute(&format!("drop routine {} cascade", row.get::<_, &str>(0))).await;
    }
    bench.execute("create or replace function S.functions_version() returns int language sql as 'select 8'").await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    for ((role, _), granted) in ROLES.into_iter().zip(granted) {
        let lost: Vec<_> = denied(&bench, role).await.difference(&granted).cloned().collect();
        assert!(lost.is_empty(), "{role} needs {lost:?}: see own_functions.sql");
    }

    let mut failed = 0;
    for role in ["execute_worker", "execute_maintainer"] {
        produce(&bench, "execute_producer").await;
        produce(&bench, role).await;
        let client = Client::connect(as_role(&bench.url, role), &bench.schema).await.unwrap();
        let worker = Worker::new(client)
            .queue("q", 8)
            .handler_of("k", |_, _: i64| async { Ok(()) })
            .handler_of("fails", |_, _: String| async { Err(Failure::permanent("no")) });
        let worker = worker.start().await.unwrap();
        let mut stats = worker.watch();
        soon("the jobs end", stats.wait_for(|s| (s.completed, s.failed) == (8, 2))).await.unwrap();
        worker.shutdown(WAIT_MAX).await.unwrap();
        failed += 2;
    }
    let reader = awa::connect(as_role(&bench.url, "execute_reader")).await.unwrap();
    let count = bench.spelled("select failed, S.job_state(1) from S.counts('q')");
    assert_eq!(reader.query_one(&count, &[]).await.unwrap().get::<_, i64>(0), failed);
}

/// Enqueues four jobs that succeed and one that fails, through the library and SQL.
async fn produce(bench: &Bench, role: &str) {
    let url = as_role(&bench.url, role);
    let client = Client::connect(&url, &bench.schema).await.unwrap();
    client.enqueue(job(1)).await.unwrap();
    // Long args go through `can_be_read`.
    client.enqueue(Job::new("fails", &"x".repeat(500)).queue("q")).await.unwrap();
    let calls = "select S.enqueue('q', 'k', '1'), S.enqueue_keyed('q', 'k', random()::text, '1'),
                        S.enqueue_once(random()::text, 'q', 'k', '1'), S.notify_workers('q')";
    awa::connect(&url).await.unwrap().batch_execute(&bench.spelled(calls)).await.unwrap();
}
