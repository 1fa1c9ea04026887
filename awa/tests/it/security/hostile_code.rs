//! Functions of other roles that fit a call of Awa's better than PostgreSQL's own: none ever runs with the rights of a
//! worker, an operator, a migration or a producer.

use std::time::Duration;

use awa::engine::Ring;
use awa::{Access, Client, ClientOptions, Failure, Job, JobState, SchemaName, Selection, Worker};
use awa_driver::{Session, Sql, Statements};
use tokio::sync::OnceCell;

use crate::common;
use crate::common::actions::rows_of;
use crate::common::faults::soon;
use crate::common::{Bench, connect, fresh_schema, job, of_database, url};

/// A database in which a role without any grants but CREATE on `public`, as all roles have up to PostgreSQL 14, has
/// left its functions.
async fn trapped() -> String {
    static TEMPLATE: OnceCell<String> = OnceCell::const_new();
    let template = TEMPLATE.get_or_init(plant).await;
    let name = fresh_schema();
    let copy = format!("create database {name} template {template}");
    connect().await.batch_execute(&copy).await.unwrap();
    of_database(url(), &name)
}

async fn plant() -> String {
    let name = fresh_schema();
    connect().await.batch_execute(&format!("create database {name}")).await.unwrap();
    let sql = awa::connect(of_database(url(), &name).as_str()).await.unwrap();
    common::make_role(&sql, "awa tests mallory").await;
    let plant = include_str!("../common/foreign_code.sql");
    let script = format!(
        "grant create on schema public to \"awa tests mallory\"; set role \"awa tests mallory\"; {plant}"
    );
    sql.batch_execute(&script).await.unwrap();
    // The trap works: this call is one of those that Awa makes.
    let caught = sql.query_one("select width_bucket(1::bigint, '{1}'::bigint[])", &[]).await;
    assert!(format!("{:?}", caught.unwrap_err()).contains("foreign code ran"));
    let again = "set search_path = pg_catalog; alter sequence public.foreign_calls restart";
    sql.batch_execute(&format!("set role none; {again}")).await.unwrap();
    // A template must have no sessions.
    let pid: i32 = sql.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    drop(sql);
    let gone = connect().await;
    let there = "select exists (select from pg_stat_activity where pid = $1)";
    while gone.query_one(there, &[&pid]).await.unwrap().get(0) {
        common::pause().await;
    }
    name
}

async fn assert_no_foreign_code_ran(bench: &Bench) {
    let ran = "select is_called from public.foreign_calls";
    let ran: bool = bench.sql.query_one(ran, &[]).await.unwrap().get(0);
    assert!(!ran, "a function in public was called");
}

/// Runs jobs of each ending on a worker that does the maintenance, until nothing is left to do.
async fn work(client: &Client) {
    let handled = Worker::new(client.clone())
        .queue("q", 8)
        .handler_of("k", |_, _: i64| async { Ok(()) })
        .handler_of("fails", |_, _: i64| async { Err(Failure::permanent("no")) })
        .handler_of("retries", |attempt, _: i64| async move {
            if attempt.number() > 1 {
                Ok(())
            } else {
                Err(Failure::retry_after("later", Duration::from_millis(1)))
            }
        });
    let working = handled.start().await.unwrap();
    let kept = working.maintenance().unwrap();
    let (mut stats, mut kept) = (working.watch(), kept.watch());
    soon("jobs end", stats.wait_for(|s| s.completed >= 2 && s.failed >= 2)).await.unwrap();
    soon("a worker leads", kept.wait_for(|s| s.leading)).await.unwrap();
    drop((stats, kept));
    working.shutdown(Duration::from_secs(60)).await.unwrap();
}

/// H85: a whole life of an installation, from migration to repair, as an owner, by a role with grants, and through what
/// looks like a pooler.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn no_function_of_another_role_runs() {
    let place = trapped().await;
    let bench = Bench::at(&place, "awa").await;
    bench.sql.batch_execute("set search_path = pg_catalog").await.unwrap();
    for access in [Access::Reader, Access::Producer, Access::Worker, Access::Maintainer] {
        let owner = awa::connect(place.as_str()).await.unwrap();
        common::grant(&owner, "awa", "awa tests mallory", access).await;
    }
    let pooled = ClientOptions { behind_pooler: true, ..ClientOptions::default() };
    let pooled = Client::connect_with(bench.granted_url.as_str(), "awa", pooled).await.unwrap();
    for client in [&bench.client, &pooled] {
        let kind = |kind, n| Job::new(kind, &n).queue("q");
        client.enqueue(kind("k", 1)).await.unwrap();
        client.enqueue_many(vec![kind("fails", 1), kind("retries", 2)]).await.unwrap();
        client.copy(vec![kind("fails", 3)]).await.unwrap();
        let later = client.enqueue(job(4).run_in(Duration::from_secs(3600))).await.unwrap();
        work(client).await;

        let failed = client.jobs(Selection::all().state(JobState::Failed));
        assert_eq!(rows_of(failed.list(10)).await.len(), 2);
        client.load(later).await.unwrap().unwrap();
        client.cancel_waiting(later).await.unwrap();
        let retried = client.retry_failed_by_queue("q").await.unwrap().retried;
        assert_eq!(retried.len(), 2);
        for job in retried {
            client.cancel_waiting(job).await.unwrap();
        }
        client.promote_due(10).await.unwrap();
        client.rescue_overdue(10).await.unwrap();
        client.rebuild_counts().await.unwrap();
        client.rollup().await.unwrap();
        for ring in Ring::ALL {
            client.rotate(ring).await.unwrap();
            client.prune(ring, None, Duration::ZERO).await.unwrap();
        }
        assert_eq!(client.counts("q").await.unwrap().available, 0);
    }
    assert_no_foreign_code_ran(&bench).await;
}

/// H85: a producer's own transaction keeps its search path, and the queue's function doesn't use it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_producers_transaction_runs_no_foreign_code() {
    let bench = Bench::at(&trapped().await, "awa").await;
    let mut own = awa::connect(&bench.url).await.unwrap();
    let transaction = own.transaction().await.unwrap();
    let path =
        async || -> String { transaction.query_one("show search_path", &[]).await.unwrap().get(0) };
    let before = path().await;
    let jobs = vec![job(1), job(2).run_in(Duration::from_secs(60))];
    bench.client.enqueue_many(jobs).tx(&transaction).await.unwrap();
    bench.client.pause(Some("q"), "ops", "test", None).tx(&transaction).await.unwrap();
    bench.client.resume(Some("q")).tx(&transaction).await.unwrap();
    for expression in ["@daily", "@yearly"] {
        let schedule = awa::NewSchedule::new(expression, "UTC", job(3));
        bench.client.set_schedule("s", schedule).tx(&transaction).await.unwrap();
    }
    transaction.query_one("select awa.enqueue('q', 'k', '1')", &[]).await.unwrap();
    assert_eq!(path().await, before);
    transaction.commit().await.unwrap();
    bench.sql.batch_execute("set search_path = pg_catalog").await.unwrap();
    assert_eq!(bench.rows("ready_entries").await, 2);
    assert_no_foreign_code_ran(&bench).await;
}

/// H85: a rotation runs a function with the rights of the schema's owner. A role that may rotate can't bring functions of
/// its own into it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_rotation_by_hand_runs_no_foreign_code() {
    let bench = Bench::at(&trapped().await, "awa").await;
    let maintainer = awa::connect(bench.granted_url.as_str()).await.unwrap();
    let rotate =
        "set search_path = public, pg_catalog; update awa.queue_ring_state set current_slot = 0";
    maintainer.batch_execute(rotate).await.unwrap();
    bench.sql.batch_execute("set search_path = pg_catalog").await.unwrap();
    assert_no_foreign_code_ran(&bench).await;
}

/// H85: repairs of a damaged installation.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_repair_runs_no_foreign_code() {
    let bench = Bench::at(&trapped().await, "awa").await;
    bench.sql.batch_execute("set search_path = pg_catalog").await.unwrap();
    bench.enqueue(3).await;
    bench.complete(3).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench
        .execute(
            "select setval('S.position_seq', 1, false), setval('S.open_segment_seq', 1, false)",
        )
        .await;
    bench.enqueue(3).await;
    let link = awa::Connector::from_text(&bench.granted_url).unwrap().connect().await.unwrap();
    let sql = Sql::new(SchemaName::new("awa").unwrap());
    let repaired = Session::new(link, sql, Statements::Named).repair_sequences(None).await.unwrap();
    assert_eq!(repaired.requeued.len(), 3);
    bench
        .execute(
            "truncate S.ready_entries, S.queue_ring_state, S.queue_ring_slots, S.schema_migrations, S.terminal_count_trust,
                      S.receipt_completion_batches, S.done_entries, S.ready_claim_attempt_batches, S.ready_tombstones,
                      S.queue_terminal_count_deltas, S.receipt_completion_tombstones",
        )
        .await;
    let migrated = awa::migrate(bench.url.as_str(), "awa").await.unwrap();
    assert!(migrated.renewed.len() > 1, "{migrated:?}");
    assert_no_foreign_code_ran(&bench).await;
}

/// A caller's temporary schema must not supply type names to functions that run with their owner's privileges.
#[tokio::test]
#[ignore = "slow tier"]
async fn functions_search_the_temporary_schema_last() {
    let bench = Bench::new().await;
    let unsafe_paths = format!(
        "select count(*) from pg_proc p
          where p.pronamespace = '\"{}\"'::regnamespace and (p.prosecdef or p.proconfig is not null)
            and not 'search_path=pg_catalog, pg_temp' = any (coalesce(p.proconfig, '{{}}'))",
        bench.schema
    );
    assert_eq!(bench.number(&unsafe_paths).await, 0);
    bench
        .execute(
            "create temp table text (); create temp table bytea (); create temp table jsonb ()",
        )
        .await;
    let job =
        bench.number("select job_id from S.enqueue_job('q', 'k', key => 'a', token => 't')").await;
    let state = format!(
        "select count(*) where S.job_state({job}) = 'available' and S.request_outcome(1) = 'unknown'"
    );
    assert_eq!(bench.number(&state).await, 1);
}

/// Statements that follow a cancelled BEGIN run with the session's search path, as a single enqueue does.
#[tokio::test]
async fn only_the_clients_own_direct_sessions_have_an_empty_search_path() {
    let bench = Bench::new().await;
    let record = "alter table S.ready_entries add path text default current_setting('search_path')";
    bench.execute(record).await;
    Client::connect(&bench.url, &bench.schema).await.unwrap().enqueue(job(0)).await.unwrap();
    assert_eq!(bench.texts("select path from S.ready_entries").await, ["\"\""]);

    // A pooler would pass the setting on to other clients. Only a single job is enqueued through a function there.
    let pooled = common::drivers::client_on("own-unprepared", &bench.url, &bench.schema).await;
    pooled.enqueue_many([job(1), job(1)]).await.unwrap();
    let users = awa::connect(&bench.url).await.unwrap();
    bench.client.enqueue_many([job(1), job(1)]).tx(&users).await.unwrap();
    assert_eq!(bench.rows("ready_entries where path like '%public'").await, 4);
}
