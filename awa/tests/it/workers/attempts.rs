//! Handlers that store their own rows together with the end of their attempt.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::tokio_postgres::Transaction;
use awa::{
    Attempt, CommitError, EnqueueOutcome, Failure, Job, JobState, Prepared, RunningWorker, Until,
    Worker,
};
use awa_core::ops::Rescue;
use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::Flow::{Cut, Swallow};
use awa_devpg::proxy::Message;
use tokio::sync::Notify;

use crate::common;
use crate::common::asserts::Asserts;
use crate::common::faults::{Faulty, soon};
use crate::common::{Bench, job};

const GRACE: Duration = Duration::from_secs(30);

/// An installation with a table for handlers' own rows.
async fn bench() -> Bench {
    let bench = Bench::new().await;
    prepare(&bench).await;
    bench
}

async fn prepare(bench: &Bench) {
    bench.execute("create table S.own (job bigint); grant all on S.own to public").await;
}

fn worker(bench: &Bench) -> Worker {
    Worker::new(bench.client.clone()).queue("q", 16).maintenance(None)
}

async fn ended(working: &RunningWorker, attempts: u64) {
    let over = |s: &awa::WorkerStats| {
        s.completed + s.failed + s.snoozed + s.handed_back + s.stale >= attempts
    };
    soon("attempts end", working.watch().wait_for(over)).await.unwrap();
}

/// Stores the job's number as the handler's own row, in the schema `schema`.
async fn put(transaction: &Transaction<'_>, attempt: &Attempt, schema: &str) {
    let insert = format!("insert into {schema}.own values ($1)");
    transaction.execute(&insert, &[&attempt.job().0]).await.unwrap();
}

/// The handler's rows, a follow-up job and the success are stored together, and the attempt ends once, whatever its
/// handler does after that.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_handler_commits_its_rows_with_its_success() {
    let (bench, asserts) = (bench().await, Asserts::default());
    let (url, schema) = (bench.granted_url.clone(), bench.schema.clone());
    let commits = asserts.handler(move |attempt, then: String| {
        let (url, schema) = (url.clone(), schema.clone());
        async move {
            let mut own = awa::connect(url.as_str()).await.unwrap();
            let mut transaction = attempt.begin(&mut own).await.unwrap();
            put(&transaction, &attempt, &schema).await;
            transaction.enqueue(job(1)).await.unwrap();
            transaction.commit().await.unwrap();
            match then.as_str() {
                "fails" => Err(Failure::permanent("too late")),
                "again" => {
                    let transaction = attempt.begin(&mut own).await.unwrap();
                    put(&transaction, &attempt, &schema).await;
                    assert!(matches!(transaction.commit().await, Err(CommitError::Ended)));
                    Ok(())
                }
                _ => Ok(()),
            }
        }
    });
    let working = worker(&bench)
        .handler_of("commits", commits)
        .handler_of("k", |_, _: i64| async { Ok(()) })
        .start()
        .await
        .unwrap();
    let thens = (0..30).map(|n| ["returns", "fails", "again"][n % 3]);
    let jobs: Vec<Job> = thens.map(|then| Job::new("commits", then).queue("q")).collect();
    let tagged = Job::new("commits", "returns").queue("q").tag("t");
    let ids = bench.client.enqueue_many([jobs, vec![tagged]].concat()).await.unwrap();
    ended(&working, 62).await;
    let stats = working.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.claimed, stats.completed, stats.stale), (62, 62, 0), "{stats:?}");
    assert_eq!(bench.number("select count(distinct job) from S.own").await, 31);
    assert_eq!(bench.number("select count(*) from S.own").await, 31);
    for id in ids {
        assert_eq!(bench.client.load(id).await.unwrap().unwrap().state, JobState::Completed);
    }
    assert_eq!(bench.client.counts("q").await.unwrap().completed, 62);
}

/// A handler that forgets to commit has not succeeded, because its rows are gone. One that rolls back may.
#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_transaction_is_no_success() {
    let bench = bench().await;
    let (url, schema) = (bench.granted_url.clone(), bench.schema.clone());
    let ends = move |attempt: Attempt, rolls_back: bool| {
        let (url, schema) = (url.clone(), schema.clone());
        async move {
            let mut own = awa::connect(url.as_str()).await?;
            let transaction = attempt.begin(&mut own).await?;
            put(&transaction, &attempt, &schema).await;
            if rolls_back {
                // The last one counts.
                drop(transaction);
                let transaction = attempt.begin(&mut own).await?;
                transaction.rollback().await?;
            }
            Ok(())
        }
    };
    let working = worker(&bench).handler_of("ends", ends).start().await.unwrap();
    let mut ids = Vec::new();
    for rolls_back in [false, true] {
        let job = Job::new("ends", &rolls_back).queue("q");
        ids.push(bench.client.enqueue(job.max_attempts(1)).await.unwrap());
    }
    ended(&working, 2).await;
    working.shutdown(GRACE).await.unwrap();
    let [dropped, rolled_back] = ids[..] else { panic!("{ids:?}") };
    let row = bench.client.load(dropped).await.unwrap().unwrap();
    assert_eq!(row.state, JobState::Failed);
    assert!(row.payload.unwrap().contains("without a commit or rollback"));
    let row = bench.client.load(rolled_back).await.unwrap().unwrap();
    assert_eq!(row.state, JobState::Completed);
    assert_eq!(bench.number("select count(*) from S.own").await, 0);
}

/// Handlers that share a connection prepare the statements of follow-up jobs and of the end once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn statements_of_a_commit_are_prepared_once() {
    let bench = bench().await;
    let own = awa::connect(bench.granted_url.as_str()).await.unwrap();
    let own = Arc::new(tokio::sync::Mutex::new((own, Prepared::default())));
    let (shared, schema) = (Arc::clone(&own), bench.schema.clone());
    let commits = move |attempt: Attempt, follows: i64| {
        let (own, schema) = (Arc::clone(&shared), schema.clone());
        async move {
            let (postgres, prepared) = &mut *own.lock().await;
            let mut transaction = attempt.begin((postgres, prepared)).await?;
            put(&transaction, &attempt, &schema).await;
            if follows > 0 {
                transaction.enqueue(job(follows - 1)).await?;
            }
            Ok(transaction.commit().await?)
        }
    };
    let working = worker(&bench).handler_of("k", commits).start().await.unwrap();
    for _ in 0..5 {
        bench.client.enqueue(job(3)).await.unwrap();
    }
    ended(&working, 20).await;
    assert_eq!(working.shutdown(GRACE).await.unwrap().completed, 20);
    assert_eq!(bench.number("select count(distinct job) from S.own").await, 20);
    let (postgres, _) = &*own.lock().await;
    let kept: i64 = postgres
        .query_one(
            "select count(*) from pg_prepared_statements where statement not like '%.own %'",
            &[],
        )
        .await
        .unwrap()
        .get(0);
    assert_eq!(kept, 3, "one to enqueue, one to lock the attempt, one to end it");
}

/// H11, H15: an attempt is rescued while its handler has a transaction open. The commit is refused, with the handler's rows,
/// and the job runs again.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_after_a_rescue_is_refused() {
    let bench = bench().await;
    let (begun, rescued) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (url, schema) = (bench.granted_url.clone(), bench.schema.clone());
    let refusals = Arc::new(Mutex::new(Vec::new()));
    let (begins, goes_on, refused) = (begun.clone(), rescued.clone(), refusals.clone());
    let commits = move |attempt: Attempt, _: i64| {
        let (url, schema) = (url.clone(), schema.clone());
        let (begins, goes_on, refused) = (begins.clone(), goes_on.clone(), refused.clone());
        async move {
            let mut own = awa::connect(url.as_str()).await?;
            let transaction = attempt.begin(&mut own).await?;
            put(&transaction, &attempt, &schema).await;
            begins.notify_one();
            goes_on.notified().await;
            let committed = transaction.commit().await;
            refused.lock().unwrap().push(matches!(committed, Err(CommitError::Ended)));
            Ok(committed?)
        }
    };
    let working = worker(&bench).handler_of("k", commits).start().await.unwrap();
    let id = bench.client.enqueue(job(1)).await.unwrap();
    soon("the handler begins", begun.notified()).await;
    bench.execute("update S.lease_claim_batches set deadline_at = now() - interval '1 s'").await;
    let did = bench.client.run(Rescue::new(10).unwrap()).await.unwrap().unwrap();
    assert_eq!(did.closed.len(), 1);
    rescued.notify_one();
    ended(&working, 1).await;
    let stats = working.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.stale, stats.completed, stats.failed), (1, 0, 0), "{stats:?}");
    assert_eq!(*refusals.lock().unwrap(), [true]);
    assert_eq!(bench.number("select count(*) from S.own").await, 0);
    assert_eq!(bench.client.load(id).await.unwrap().unwrap().state, JobState::Retryable);
}

/// A violated deferred constraint, or another isolation level, undoes everything: the attempt fails with that reason.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_commit_that_fails_stores_nothing() {
    let bench = bench().await;
    bench
        .execute(
            "create table S.line (n int unique deferrable initially deferred);
             grant all on S.line to public",
        )
        .await;
    let (url, schema) = (bench.granted_url.clone(), bench.schema.clone());
    let commits = move |attempt: Attempt, sql: String| {
        let (url, schema) = (url.clone(), schema.clone());
        async move {
            let mut own = awa::connect(url.as_str()).await?;
            let transaction = attempt.begin(&mut own).await?;
            transaction.batch_execute(&sql.replace("S.", &format!("{schema}."))).await?;
            put(&transaction, &attempt, &schema).await;
            let failed = transaction.commit().await.unwrap_err();
            assert!(matches!(failed, CommitError::Failed(_)), "{failed:?}");
            Err::<(), _>(failed.into())
        }
    };
    let working = worker(&bench).handler_of("k", commits).start().await.unwrap();
    let cases = [
        (
            "insert into S.line values (1), (1)",
            "checking the transaction's deferred constraints failed: duplicate key value violates",
        ),
        (
            "set transaction isolation level repeatable read; select",
            "checking the transaction's deferred constraints failed: SET TRANSACTION ISOLATION LEVEL",
        ),
    ];
    let jobs = cases.map(|(sql, _)| Job::new("k", sql).queue("q"));
    let ids = bench.client.enqueue_many(jobs.to_vec()).await.unwrap();
    ended(&working, 2).await;
    let stats = working.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.failed, stats.completed, stats.stale), (2, 0, 0), "{stats:?}");
    for (id, (_, error)) in ids.into_iter().zip(cases) {
        let row = bench.client.load(id).await.unwrap().unwrap();
        assert_eq!(row.state, JobState::Retryable);
        let payload = row.payload.unwrap();
        let nothing = "nothing was stored, neither the handler's rows nor the success of its job";
        assert!(payload.contains(&format!("{nothing}: {error}")), "{payload}");
    }
    assert_eq!(bench.number("select count(*) from S.own").await, 0);
}

/// H22: the handler's connection breaks at COMMIT, before it reaches the server or before its answer comes. The handler learns
/// that nobody knows, and reports success all the same. The job has succeeded if and only if the rows are there.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_unanswered_commit_has_one_outcome() {
    for is_stored in [false, true] {
        let faulty = Faulty::new().await;
        let bench = &faulty.bench;
        prepare(bench).await;
        let own = |m: &Message<'_>| m.transaction_ran("own values");
        if is_stored {
            faulty.proxy.on(ToClient, move |m| own(m) && m.ends_transaction(), Cut);
            faulty.proxy.on(ToClient, move |m| own(m) && m.completes("COMMIT"), Swallow);
        } else {
            let commits = |m: &Message<'_>| m.sql().eq_ignore_ascii_case("commit");
            faulty.proxy.on(ToServer, move |m| own(m) && commits(m), Cut);
        }
        let url = faulty.url.clone();
        let commits = move |attempt: Attempt, _: i64| {
            let url = url.clone();
            async move {
                let mut own = awa::connect(url.as_str()).await?;
                let transaction = attempt.begin(&mut own).await?;
                put(&transaction, &attempt, common::SCHEMA).await;
                let committed = transaction.commit().await;
                assert!(matches!(committed, Err(CommitError::Unknown(_))), "{committed:?}");
                Ok(())
            }
        };
        let working = worker(bench).handler_of("k", commits).start().await.unwrap();
        let id = bench.client.enqueue(job(1)).await.unwrap();
        ended(&working, 1).await;
        let stats = working.shutdown(GRACE).await.unwrap();
        let expected = if is_stored { (1, 0) } else { (0, 1) };
        assert_eq!((stats.stale, stats.failed), expected, "{stats:?}");
        let state = if is_stored { JobState::Completed } else { JobState::Retryable };
        assert_eq!(bench.client.load(id).await.unwrap().unwrap().state, state);
        assert_eq!(bench.number("select count(*) from S.own").await, i64::from(is_stored));
    }
}

/// A handler ends its transaction by text, and an attempt can't end without one. Savepoints are its own.
#[tokio::test(flavor = "multi_thread")]
async fn a_commit_outside_a_transaction_ends_nothing() {
    let bench = bench().await;
    // Not by a superuser's session that took another role: such a role may not end it.
    let (url, schema) = (bench.url.clone(), bench.schema.clone());
    let commits = move |attempt: Attempt, sql: String| {
        let (url, schema) = (url.clone(), schema.clone());
        async move {
            let mut own = awa::connect(url.as_str()).await?;
            let mut transaction = attempt.begin(&mut own).await?;
            let savepoint = transaction.transaction().await?;
            savepoint.batch_execute(&format!("insert into {schema}.own values (0)")).await?;
            savepoint.rollback().await?;
            put(&transaction, &attempt, &schema).await;
            transaction.batch_execute(&sql).await?;
            Ok(transaction.commit().await?)
        }
    };
    let working = worker(&bench).handler_of("k", commits).start().await.unwrap();
    let jobs = ["commit", "rollback", "select"].map(|sql| Job::new("k", sql));
    let jobs = jobs.map(|job| job.queue("q"));
    bench.client.enqueue_many(jobs.to_vec()).await.unwrap();
    ended(&working, 3).await;
    let stats = working.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.failed, stats.completed), (2, 1), "{stats:?}");
    assert_eq!(bench.number("select count(*) from S.own where job > 0").await, 2);
    assert_eq!(bench.number("select count(*) from S.own where job = 0").await, 0);
    assert_eq!(bench.client.counts("q").await.unwrap().retryable, 2);
    let told = "select count(*) from S.deferred_jobs
                 where payload -> 'errors' -> 0 ->> 'error' like '%if the handler sent COMMIT or ROLLBACK as text, call commit()%'";
    assert_eq!(bench.number(told).await, 2);
}

/// The connection leads to another database, without an installation, or with one of the same name whose first claim has the same
/// numbers.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_commit_in_another_database_ends_nothing_there() {
    let own = Faulty::new().await.bench;
    let other = Faulty::new().await.bench;
    prepare(&other).await;
    other.execute("create database bare").await;
    let (url, bare) = (other.url.clone(), common::of_database(&other.url, "bare"));
    let commits = move |attempt: Attempt, _: i64| {
        let (url, bare) = (url.clone(), bare.clone());
        async move {
            let mut without = awa::connect(bare.as_str()).await?;
            let committed = attempt.begin(&mut without).await?.commit().await;
            assert!(matches!(committed, Err(CommitError::Ended)), "{committed:?}");
            let mut own = awa::connect(url.as_str()).await?;
            let transaction = attempt.begin(&mut own).await?;
            put(&transaction, &attempt, common::SCHEMA).await;
            let committed = transaction.commit().await;
            assert!(matches!(committed, Err(CommitError::Ended)), "{committed:?}");
            Ok(())
        }
    };
    let ids = (own.enqueue(1).await, other.enqueue(1).await);
    assert_eq!((ids.0, other.claim(1).await.len()), (ids.1, 1));
    let working = worker(&own).handler_of("k", commits).start().await.unwrap();
    ended(&working, 1).await;
    let stats = working.shutdown(GRACE).await.unwrap();
    assert_eq!((stats.completed, stats.failed), (0, 1), "{stats:?}");
    assert_eq!(other.client.counts("q").await.unwrap().running, 1);
    assert_eq!(other.number("select count(*) from S.own").await, 0);
}

/// A job that follows its own can have its unique key only if that is held until a job has started.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_successor_with_the_same_key_is_enqueued_or_refused() {
    let (bench, asserts) = (bench().await, Asserts::default());
    let keyed = |turn: i32, until| {
        let job = Job::new("poll", &(turn, until == Until::Done)).queue("q");
        job.key("poll").unique(until)
    };
    let url = bench.granted_url.clone();
    let polls = asserts.handler(move |attempt, (turn, is_held): (i32, bool)| {
        let url = url.clone();
        async move {
            if turn == 2 {
                return Ok(());
            }
            let mut own = awa::connect(url.as_str()).await.unwrap();
            let mut transaction = attempt.begin(&mut own).await.unwrap();
            let until = if is_held { Until::Done } else { Until::Started };
            if is_held {
                let plain = transaction.enqueue(keyed(2, until)).await.unwrap_err();
                let told = transaction.enqueue_keyed(vec![keyed(2, until)]).await.unwrap_err();
                for refused in [plain.to_string(), told.to_string()] {
                    assert!(refused.contains("has the unique key itself"), "{refused}");
                    assert!(!refused.contains("Started"), "that mode can drop a page: {refused}");
                }
                transaction.rollback().await.unwrap();
            } else {
                let next = transaction.enqueue_keyed(vec![keyed(2, until)]).await.unwrap();
                assert!(matches!(next[..], [EnqueueOutcome::New(_)]), "{next:?}");
                transaction.commit().await.unwrap();
            }
            Ok(())
        }
    });
    let working = worker(&bench).handler_of("poll", polls).start().await.unwrap();
    for (until, ended_by_then) in [(Until::Done, 1), (Until::Started, 3)] {
        bench.client.enqueue(keyed(1, until)).await.unwrap();
        ended(&working, ended_by_then).await;
    }
    working.shutdown(GRACE).await.unwrap();
}
