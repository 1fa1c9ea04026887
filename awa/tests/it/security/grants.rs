//! A role may do what its grants say, and what they don't say it may not (H56). All other tests of the library
//! run by a role with [`Access::Maintainer`], which is in `common`.

use std::time::Duration;

use awa::engine::Ring;
use awa::tokio_postgres::error::SqlState;
use awa::{Access, Client, Error, JobState, RetryFailedOutcome, Selection, Worker};

use crate::common;
use crate::common::{Bench, WAIT_MAX, as_role, fresh_schema, job};

const HOUR: Duration = Duration::from_secs(3600);

/// A client by a role of its own with `access`. The role's name needs quoting wherever it stands.
async fn client(bench: &Bench, access: Access) -> (Client, String) {
    let role = format!("awa {{quote}} $awa0$ '\"\\ {}", fresh_schema());
    common::make_role(&bench.sql, &role).await;
    common::grant(&bench.sql, &bench.schema, &role, access).await;
    // It may be run again.
    common::grant(&bench.sql, &bench.schema, &role, access).await;
    let url = as_role(&bench.url, &role);
    (Client::connect(&url, &bench.schema).await.unwrap(), role)
}

/// Leaves the server as it was.
async fn drop_role(bench: &Bench, role: &str) {
    let role = role.replace('"', "\"\"");
    bench.execute(&format!("drop owned by \"{role}\"; drop role \"{role}\"")).await;
}

#[track_caller]
fn denied<T: std::fmt::Debug>(result: Result<T, Error>) {
    let error = result.unwrap_err();
    assert_eq!(error.sqlstate(), Some(&SqlState::INSUFFICIENT_PRIVILEGE), "{error:#}");
    assert!(error.to_string().contains("lacks a privilege: `awa grants` prints"), "{error:#}");
}

fn failed() -> Selection {
    Selection::all().state(JobState::Failed)
}

/// H56: a reader sees all jobs and counts; whatever would change something is refused.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_reader_looks_and_changes_nothing() {
    let bench = Bench::new().await;
    bench.fail(2).await;
    let waiting = bench.enqueue(1).await[0];
    let (reader, role) = client(&bench, Access::Reader).await;

    let counts = reader.counts("q").await.unwrap();
    assert_eq!((counts.failed, counts.available), (2, 1));
    assert_eq!(reader.jobs(failed()).list(10).await.unwrap().len(), 2);
    assert!(reader.load(waiting).await.unwrap().is_some());
    let own = awa::connect(&as_role(&bench.url, &role)).await.unwrap();
    let ask = bench.spelled("select S.job_state($1)");
    let state: String = own.query_one(&ask, &[&waiting.0]).await.unwrap().get(0);
    assert_eq!(state, "available");

    let before = bench.picture().await;
    denied(reader.enqueue(job(1)).await);
    denied(reader.declare_queue("new", 1).await);
    denied(reader.cancel_waiting(waiting).await);
    denied(reader.retry_failed_by_queue("q").await);
    denied(reader.jobs(failed().queue("q")).discard().await);
    denied(reader.rotate(Ring::Queue).await);
    assert_eq!(bench.picture().await, before);
    drop((reader, own));
    drop_role(&bench, &role).await;
}

/// H56: a producer enqueues in every way there is, and no job can be read by it.
#[tokio::test(flavor = "multi_thread")]
async fn a_producer_enqueues_and_reads_no_job() {
    let bench = Bench::new().await;
    let (producer, role) = client(&bench, Access::Producer).await;

    let id = producer.enqueue(job(1)).await.unwrap();
    producer.enqueue_many((0..3).map(job)).await.unwrap();
    producer.enqueue(job(1).run_in(HOUR)).await.unwrap();
    producer.copy((0..5).map(job).collect()).await.unwrap();
    let own = awa::connect(&as_role(&bench.url, &role)).await.unwrap();
    let by_function = bench.spelled("select S.enqueue('q', 'k', '1')");
    own.query_one(&by_function, &[]).await.unwrap();
    producer.flush_notifications().await;
    let counts = bench.client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.scheduled), (10, 1));

    for table in ["ready_entries", "deferred_jobs", "done_entries", "terminal_jobs", "live_jobs"] {
        let read = bench.spelled(&format!("select args from S.{table}"));
        let refused = own.query(&read, &[]).await.unwrap_err();
        assert_eq!(refused.code(), Some(&SqlState::INSUFFICIENT_PRIVILEGE), "{table}");
    }
    let count = bench.spelled("select available from S.counts('q')");
    let refused = own.query(&count, &[]).await.unwrap_err();
    let refused = refused.as_db_error().unwrap();
    assert_eq!(*refused.code(), SqlState::INSUFFICIENT_PRIVILEGE);
    assert!(refused.message().contains("may not count jobs: "), "{refused}");
    assert!(refused.message().contains("run `awa grants reader --to "), "{refused}");
    assert!(refused.where_().is_none_or(|context| context.lines().count() == 1), "{refused:?}");
    denied(producer.load(id).await);
    denied(producer.counts("q").await);
    denied(producer.jobs(failed()).list(10).await);
    denied(producer.cancel_waiting(id).await);
    denied(producer.declare_queue("new", 1).await);
    // Requests need a grant of their own, and no other right.
    denied(producer.retry(id).tx(&own).await);
    let ask = bench.spelled("select S.job_state($1)");
    let refused = own.query(&ask, &[&id.0]).await.unwrap_err();
    assert_eq!(refused.code(), Some(&SqlState::INSUFFICIENT_PRIVILEGE));
    let more = "grant execute on function S.cancel, S.retry, S.request_outcome, S.job_state to";
    bench.execute(&format!("{more} \"{}\"", role.replace('"', "\"\""))).await;
    let request = producer.retry(id).tx(&own).await.unwrap()[0].0;
    let asked = bench.spelled("select S.request_outcome($1)");
    let told: Option<String> = own.query_one(&asked, &[&request]).await.unwrap().get(0);
    assert_eq!(told, None);
    let state: String = own.query_one(&ask, &[&id.0]).await.unwrap().get(0);
    assert_eq!(state, "available");
    drop((producer, own));
    drop_role(&bench, &role).await;
}

/// H56: a worker without maintenance needs no right to maintain, and has none.
#[tokio::test(flavor = "multi_thread")]
async fn a_worker_works_and_does_no_maintenance() {
    let bench = Bench::new().await;
    let (by_worker, role) = client(&bench, Access::Worker).await;
    by_worker.declare_queue("w", 2).await.unwrap();
    let to_fail = awa::Job::new("fails", &1).queue("w");
    by_worker.enqueue(to_fail).await.unwrap();
    by_worker.enqueue(awa::Job::new("k", &1).queue("w")).await.unwrap();

    let worker = Worker::new(by_worker.clone()).queue("w", 8).maintenance(None);
    let worker = worker
        .handler_of("k", |_, _: i64| async { Ok(()) })
        .handler_of("fails", |_, _: i64| async { Err(awa::Failure::permanent("no")) });
    let working = worker.start().await.unwrap();
    let mut stats = working.watch();
    let ended = stats.wait_for(|s| s.completed + s.failed == 2);
    tokio::time::timeout(WAIT_MAX, ended).await.unwrap().unwrap();
    drop(stats);
    working.shutdown(Duration::from_secs(30)).await.unwrap();

    let RetryFailedOutcome { retried, .. } = by_worker.retry_failed_by_queue("w").await.unwrap();
    by_worker.cancel_waiting(retried[0]).await.unwrap();
    let counts = by_worker.counts("w").await.unwrap();
    assert_eq!((counts.completed, counts.cancelled, counts.failed), (1, 1, 0));

    denied(by_worker.rotate(Ring::Queue).await);
    denied(by_worker.prune_oldest(HOUR).await);
    denied(by_worker.rebuild_counts().await);
    drop(by_worker);
    drop_role(&bench, &role).await;
}
