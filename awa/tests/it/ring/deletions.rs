//! The SQL function `delete_finished`.

use std::time::Duration;

use awa::tokio_postgres::error::SqlState;
use awa::tokio_postgres::{Client, Error};
use awa::{Access, JobId, Selection};
use awa_core::ops::{Finished, KeepCompleted, PruneOutcome};
use awa_core::{Ring, Slot};

use crate::common::stepwise::Stepwise;
use crate::common::{self, Bench, SCHEMA, job};

async fn delete(sql: &Client, job: JobId) -> Result<bool, Error> {
    Ok(sql.query_one(&format!("select {SCHEMA}.delete_finished($1)"), &[&job.0]).await?.get(0))
}

async fn connect_as(bench: &Bench, role: &str, access: Access) -> Client {
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, SCHEMA, role, access).await;
    awa::connect(common::as_role(&bench.url, role)).await.unwrap()
}

/// R026-17, R026-22, R026-30: each kind of finished job is deleted once and stays closed, and the counts stay exact.
#[tokio::test]
#[ignore = "slow tier"]
async fn finished_jobs_are_deleted_from_sql() {
    let bench = Bench::new().await;
    let (client, sql) =
        (&bench.client, connect_as(&bench, "deleting_worker", Access::Worker).await);
    let failed = bench.fail(2).await;
    client.jobs(Selection::ids([failed[1]])).dead_letter().await.unwrap();
    let jobs = [job(1), job(2).tag("general"), job(3), job(4), job(5)];
    let ids = client.enqueue_many(jobs).await.unwrap();
    bench.complete(3).await;
    let running = bench.claim(1).await;
    for unfinished in [ids[3], ids[4], JobId(99)] {
        assert!(!delete(&sql, unfinished).await.unwrap());
    }
    client.cancel_waiting(ids[4]).await.unwrap();

    let before = client.counts("q").await.unwrap();
    let finished = [failed[0], failed[1], ids[0], ids[1], ids[4]];
    for (end, is_kept) in [("rollback", true), ("commit", false)] {
        sql.batch_execute("begin").await.unwrap();
        for job in finished {
            assert!(delete(&sql, job).await.unwrap() && !delete(&sql, job).await.unwrap());
        }
        sql.batch_execute(end).await.unwrap();
        assert_eq!(client.counts("q").await.unwrap() == before, is_kept);
    }
    let n = client.counts("q").await.unwrap();
    assert_eq!([n.available, n.running, n.completed, n.failed, n.cancelled], [0, 1, 1, 0, 0]);
    assert_eq!(bench.number("select sum(job_id) from S.terminal_jobs").await, ids[2].0);

    bench.finish(vec![Finished::completed(&running[0])]).await;
    client.rotate(Ring::Queue).await.unwrap();
    let pruned = client.prune_oldest(Duration::ZERO).await.unwrap();
    let PruneOutcome::Pruned { folded_other: 2, miscounts, .. } = pruned else {
        panic!("{pruned}")
    };
    assert_eq!(miscounts, []);
}

#[tokio::test]
async fn a_deletion_needs_privileges_a_job_and_a_current_snapshot() {
    let bench = Bench::new().await;
    let id = bench.fail(1).await[0];
    let code = |error: Error| error.code().cloned().unwrap();
    let reader = connect_as(&bench, "deleting_reader", Access::Reader).await;
    assert_eq!(code(delete(&reader, id).await.unwrap_err()), SqlState::INSUFFICIENT_PRIVILEGE);
    let null = bench.sql.batch_execute(&bench.spelled("select S.delete_finished(null)")).await;
    assert_eq!(code(null.unwrap_err()), SqlState::INVALID_PARAMETER_VALUE);
    bench.execute("begin isolation level repeatable read").await;
    assert_eq!(code(delete(&bench.sql, id).await.unwrap_err()), SqlState::ACTIVE_SQL_TRANSACTION);
    assert_eq!(bench.client.counts("q").await.unwrap().failed, 1);
}

/// H36: a deletion that waits while its job is moved to the dead letters deletes it there.
#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_follows_a_job_that_is_being_moved() {
    let bench = Bench::new().await;
    bench.client.keep_completed("q", true).await.unwrap();
    let id = bench.enqueue(2).await[0];
    bench.complete(2).await;
    bench.client.rotate(Ring::Queue).await.unwrap();
    let mut moving = Stepwise::begin(&bench, KeepCompleted { slot: Slot(0) }).await;
    moving.until("MoveCompleted").await;
    let sql = common::connect_to(&bench).await;
    let deleting = tokio::spawn(async move { delete(&sql, id).await });
    bench.blocked_by(moving.pid()).await;
    moving.finish().await.unwrap().unwrap();
    assert!(deleting.await.unwrap().unwrap());
    assert_eq!(bench.client.load(id).await.unwrap(), None);
    assert_eq!(bench.client.counts("q").await.unwrap().completed, 1);
}
