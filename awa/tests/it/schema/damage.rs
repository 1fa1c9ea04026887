//! Damaged installations: no enqueued job is lost silently, and `migrate` repairs them or says what
//! to do.

use awa::engine::Ring;
use awa::engine::ops::{PruneOutcome, RotateOutcome};
use awa::{Client, Damage, Error, Mismatch};

use crate::common;
use crate::common::{Bench, job};

/// Tables of the installation, the list of migrations aside, as TRUNCATE takes them.
async fn all_tables(bench: &Bench) -> String {
    let tables = "select string_agg(c.oid::regclass::text, ', ') from pg_class c
                   where c.relnamespace = (select n.oid from pg_namespace n where n.nspname = $1)
                     and c.relkind in ('r', 'p') and not c.relispartition and c.relname <> 'schema_migrations'";
    bench.sql.query_one(tables, &[&bench.schema]).await.unwrap().get(0)
}

async fn truncate_all(bench: &Bench) {
    let tables = all_tables(bench).await;
    bench.execute(&format!("truncate {tables} restart identity cascade")).await;
}

#[track_caller]
fn damaged<T: std::fmt::Debug>(result: Result<T, Error>, bench: &Bench, damage: Damage) {
    let error = result.unwrap_err();
    let expected = Mismatch::Damaged { schema: bench.schema.clone(), damage };
    assert_eq!(error.as_mismatch(), Some(&expected), "{error:#}");
    assert!(error.to_string().contains("migrate`"), "{error}");
}

/// The whole life of jobs: enqueued by the library and by SQL, run, rolled up with their slot.
async fn works(bench: &Bench) {
    let client = Client::connect(&bench.url, &bench.schema).await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    let before = client.counts("q").await.unwrap().completed;
    client.enqueue_many(vec![job(1), job(2)]).await.unwrap();
    client.copy(vec![job(3)]).await.unwrap();
    bench.number("select S.enqueue('q', 'k')").await;
    let turned = client.rotate(Ring::Queue).await.unwrap();
    assert!(matches!(turned, RotateOutcome::Rotated { .. }), "{turned:?}");
    bench.number("select S.enqueue('q', 'k')").await;
    bench.complete(5).await;
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.completed), (0, before + 5));
    let pruned = client.prune_oldest(std::time::Duration::ZERO).await.unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { .. }), "{pruned:?}");
}

/// H73: all tables were truncated, and a queue declared again. No way in says that it stored a job; each error names
/// `awa migrate`, which puts the rows back that a ring must have.
#[tokio::test]
#[ignore = "slow tier"]
async fn after_truncate_no_job_is_taken_that_nobody_runs() {
    let bench = Bench::new().await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    let generation = bench.number("select generation from S.queue_ring_state").await;
    truncate_all(&bench).await;
    bench.client.declare_queue("q", 1).await.unwrap();

    let damage = Damage::NoOpenSlot;
    damaged(bench.client.enqueue(job(1)).await, &bench, damage);
    damaged(bench.client.enqueue_many(vec![job(1), job(2)]).await, &bench, damage);
    damaged(bench.client.copy(vec![job(1), job(2)]).await, &bench, damage);
    damaged(bench.client.rotate(Ring::Queue).await, &bench, damage);
    damaged(Client::connect(&bench.url, &bench.schema).await, &bench, damage);
    let mut own = awa::connect(&bench.url).await.unwrap();
    for jobs in [vec![job(1)], vec![job(1), job(2)]] {
        let transaction = own.transaction().await.unwrap();
        damaged(bench.client.enqueue_many(jobs).tx(&transaction).await, &bench, damage);
    }
    let by_function = bench.spelled("select S.enqueue('q', 'k')");
    let refused = bench.sql.query_one(&by_function, &[]).await.unwrap_err();
    let expected = Mismatch::Damaged { schema: bench.schema.clone(), damage }.to_string();
    assert_eq!(refused.as_db_error().unwrap().message(), expected);
    assert_eq!(bench.rows("ready_entries").await, 0);

    let done = awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!(
        (done.from, done.applied.len(), done.renewed.len()),
        (Some(common::LATEST), 0, 11),
        "{done:?}"
    );
    // Rows that a transaction from before still writes bear a generation of their own.
    assert!(bench.number("select generation from S.queue_ring_state").await > generation);
    assert_eq!(awa::migrate(&bench.url, &bench.schema).await.unwrap().renewed, [""; 0]);
    works(&bench).await;
}

/// H73: tests truncate all tables and declare queues again while a service is connected, whose memory is of lanes that
/// are gone. Each job that it enqueues runs all the same.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_client_that_knows_lanes_which_are_gone_finds_the_new_ones() {
    let bench = Bench::new().await;
    let other = bench.another_client().await;
    other.enqueue(job(0)).await.unwrap();
    truncate_all(&bench).await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    bench.client.declare_queue("first", 1).await.unwrap();
    bench.client.declare_queue("q", 1).await.unwrap();
    // Two at a time: one of them looks the lanes up for both.
    let (one, two) = tokio::join!(other.enqueue(job(1)), other.enqueue(job(2)));
    one.and(two).unwrap();
    assert_eq!(bench.claim(10).await.len(), 2);

    truncate_all(&bench).await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    bench.client.declare_queue("q", 1).await.unwrap();
    let later = job(1).run_in(std::time::Duration::from_secs(3600));
    other.enqueue_many(vec![job(1), later, job(2)]).await.unwrap();
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.scheduled), (2, 1));

    truncate_all(&bench).await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    bench.client.declare_queue("q", 1).await.unwrap();
    assert_eq!(other.copy(vec![job(1)]).await.unwrap(), 1);
    assert_eq!(bench.claim(10).await.len(), 1);

    truncate_all(&bench).await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
    let gone = other.enqueue(job(1)).await.unwrap_err();
    assert_eq!(
        gone.as_user_error().map(ToString::to_string),
        Some("queue \"q\" is not declared in this schema: run `awa declare-queue 'q'`, or call Client::declare_queue".to_owned())
    );
}

/// H73: jobs that wait or failed are not lost by what would move them while no slot is open.
#[tokio::test]
#[ignore = "slow tier"]
async fn without_an_open_slot_no_job_is_moved_to_nowhere() {
    let bench = Bench::new().await;
    let failed = bench.fail(1).await[0];
    let later = job(1).run_in(std::time::Duration::from_secs(3600));
    let later = bench.client.enqueue(later).await.unwrap();
    let due = bench.client.enqueue(job(1).run_in(std::time::Duration::from_secs(3600)));
    let due = due.await.unwrap();
    bench
        .execute(&format!("update S.deferred_jobs set run_at = now() where job_id = {}", due.0))
        .await;
    bench.execute("delete from S.queue_ring_state").await;

    let damage = Damage::NoOpenSlot;
    damaged(bench.client.retry(failed).await, &bench, damage);
    damaged(bench.client.cancel_waiting(later).await, &bench, damage);
    damaged(bench.client.promote_due(10).await, &bench, damage);

    let done = awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!(done.renewed, ["the rows of queue_ring_state"]);
    bench.client.retry(failed).await.unwrap();
    bench.client.cancel_waiting(later).await.unwrap();
    assert_eq!(bench.client.promote_due(10).await.unwrap(), 1);
    let claimed: Vec<_> = bench.claim(10).await.iter().map(|j| j.receipt.job).collect();
    assert_eq!(claimed, [failed, due]);
}

/// H73: where jobs are there and nothing says in which slots, `migrate` changes nothing and names the way out.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_ring_with_jobs_and_no_slots_is_left_to_an_operator() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    bench.execute("delete from S.queue_ring_slots; delete from S.queue_ring_state").await;
    let refused = awa::migrate(&bench.url, &bench.schema).await.unwrap_err();
    let said = format!("{refused:#}");
    let expected = ["queue_ring_slots is empty and", "ready_entries_0 is not", "from a backup"];
    assert!(expected.iter().all(|words| said.contains(words)), "{said}");
    assert_eq!(bench.rows("queue_ring_state").await, 0);
}

/// H73: a schema that was renamed. Functions hold its name, and are made anew.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_renamed_schema_is_repaired() {
    let mut bench = Bench::new().await;
    bench.enqueue(1).await;
    bench.complete(1).await;
    let old = std::mem::replace(&mut bench.schema, common::fresh_schema());
    bench.execute(&format!("alter schema {old} rename to {}", bench.schema)).await;
    damaged(Client::connect(&bench.url, &bench.schema).await, &bench, Damage::Functions);

    let done = awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!((done.applied, done.renewed), (vec![], vec!["functions and views".to_owned()]));
    bench.client = bench.another_client().await;
    works(&bench).await;
    let foreign = "select count(*) from pg_proc p join pg_namespace n on n.oid = p.pronamespace
                    where n.nspname = $1 and strpos(p.prosrc, $2) > 0";
    let foreign = bench.sql.query_one(foreign, &[&bench.schema, &old]).await.unwrap();
    assert_eq!(foreign.get::<_, i64>(0), 0, "functions that name the old schema");
}

/// H73: a schema restored without data has all tables and an empty list of migrations.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_schema_restored_without_data_is_repaired() {
    let bench = Bench::new().await;
    let tables = all_tables(&bench).await;
    let restored = format!(
        "truncate {tables}, S.schema_migrations restart identity;
         alter sequence S.position_seq restart; alter sequence S.lease_claim_receipt_id_seq restart;
         alter sequence S.open_segment_seq restart; alter sequence S.strays_seq restart"
    );
    bench.execute(&restored).await;
    damaged(Client::connect(&bench.url, &bench.schema).await, &bench, Damage::NoMigrations);
    let done = awa::migrate(&bench.url, &bench.schema).await.unwrap();
    assert_eq!(
        (done.from, done.applied.len(), done.renewed.len()),
        (Some(common::LATEST), 0, 12),
        "{done:?}"
    );
    assert_eq!(bench.rows("schema_migrations").await, common::migrations_after(0).len() as i64);
    let client = bench.another_client().await;
    client.declare_queue("q", 1).await.unwrap();
    works(&bench).await;
}
