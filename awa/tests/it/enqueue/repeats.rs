//! Enqueues with a token: repeated, they store nothing a second time.

use std::time::Duration;

use awa::{Client, EnqueueOutcome, Error, Job, JobId, UserError};
use awa_core::Refusal;
use awa_core::ask::ForgetKeys;
use awa_devpg::proxy::{Direction::ToClient, Direction::ToServer, Flow::Cut, Flow::Swallow};
use awa_devpg::proxy::{Message, Proxy};

use crate::common::faults::{Faulty, lost, soon};
use crate::common::{Bench, connect_to, job};

fn jobs() -> Vec<Job> {
    vec![job(1), job(2).run_in(Duration::from_secs(3600)), job(3)]
}

fn ids(told: &[EnqueueOutcome]) -> Vec<JobId> {
    told.iter().map(|job| job.id()).collect()
}

fn are_new(told: &[EnqueueOutcome]) -> bool {
    told.iter().all(|job| matches!(job, EnqueueOutcome::New(_)))
}

fn are_repeated(told: &[EnqueueOutcome]) -> bool {
    told.iter().all(|job| matches!(job, EnqueueOutcome::Repeated(_)))
}

/// H22: the connection is lost with an enqueue's COMMIT on its way, before or after it took place. The same call again gives
/// the jobs, which exist once.
#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_outcome_is_settled_by_the_same_call() {
    let inserts = |m: &Message<'_>| m.transaction_ran("\"tested_schema\".enqueue_unique(");
    let cuts = |proxy: &Proxy, is_done: bool| {
        if !is_done {
            return proxy.on(ToServer, inserts, Cut);
        }
        proxy.on(ToClient, move |m| m.tag() == 'C' && inserts(m), Swallow);
        proxy.on(ToClient, |m| m.is_swallowed() && m.ends_transaction(), Cut)
    };
    for is_done in [false, true] {
        let faulty = Faulty::new().await;
        let client = faulty.client().await;
        client.enqueue_once("first", jobs()).await.unwrap();
        client.flush_notifications().await;
        let cut = cuts(&faulty.proxy, is_done);
        let error = lost(soon("an outcome", client.enqueue_once("second", jobs())).await);
        soon("the cut", cut.fired()).await;
        assert!(error.is_outcome_unknown(), "{is_done}: {error:#}");
        let told = soon("the jobs", client.enqueue_once("second", jobs())).await.unwrap();
        assert!(if is_done { are_repeated(&told) } else { are_new(&told) }, "{is_done}: {told:?}");
        assert_eq!(faulty.bench.client.counts("q").await.unwrap().total(), 6);
        let again = client.enqueue_once("second", jobs()).await.unwrap();
        assert_eq!((are_repeated(&again), ids(&again)), (true, ids(&told)));
    }
}

/// A token stands for one call with its jobs, until its time is over. It is no job's unique key.
#[tokio::test]
async fn a_token_stands_for_its_jobs() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let keyed = || job(1).key("a");
    let holder = client.enqueue(keyed()).await.unwrap();
    let mixed = || vec![keyed(), job(2), job(3).key("b"), job(3).key("b")];
    let told = client.enqueue_once("t", mixed()).await.unwrap();
    assert_eq!(told[0], EnqueueOutcome::Exists(holder));
    assert_eq!(told[3], EnqueueOutcome::Exists(told[2].id()));
    bench.complete(3).await;
    assert_eq!(ids(&client.enqueue_once("t", mixed()).await.unwrap()), ids(&told));

    // Also of a call that found all its jobs there.
    let kept = client.enqueue(keyed()).await.unwrap();
    let first = client.enqueue_once("all exist", vec![keyed()]).await.unwrap();
    assert_eq!(first, [EnqueueOutcome::Exists(kept)]);
    bench.complete(1).await;
    let again = client.enqueue_once("all exist", vec![keyed()]).await.unwrap();
    assert_eq!(again, [EnqueueOutcome::Repeated(kept)]);

    let is_reused = |done: Result<_, Error>| {
        let error: Error = done.map(|_: Vec<EnqueueOutcome>| ()).unwrap_err();
        assert_eq!(error.as_user_error(), Some(&UserError::TokenReused), "{error:#}");
    };
    is_reused(client.enqueue_once("t", vec![job(1)]).await);
    bench.sql.batch_execute("begin").await.unwrap();
    is_reused(client.enqueue_once("t", vec![job(1)]).tx(&bench.sql).await);
    let new = client.enqueue_once("u", vec![job(1)]).tx(&bench.sql).await.unwrap();
    assert!(are_new(&new));
    bench.sql.batch_execute("commit").await.unwrap();
    for (token, jobs, wrong) in
        [("", vec![job(1)], "token must not be empty"), ("t", vec![], "jobs must not be empty")]
    {
        assert_eq!(client.enqueue_once(token, jobs).await.unwrap_err().to_string(), wrong);
    }

    bench.execute("update S.job_keys set free_at = now() where jobs is not null").await;
    let forget = ForgetKeys { after: None, limit: 100 };
    let (forgotten, _) = client.run(forget).await.unwrap().unwrap();
    assert!(forgotten >= 3, "{forgotten}");
    assert!(are_new(&client.enqueue_once("t", vec![job(1)]).await.unwrap()));
}

/// Two calls with one token at the same time, in callers' transactions: the second waits for the first, and enqueues if that one
/// is rolled back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn calls_with_one_token_wait_for_one_another() {
    let bench = Bench::new().await;
    let (mut one, mut two) = (connect_to(&bench).await, connect_to(&bench).await);
    let once_in = async |client: &Client, transaction: &awa::tokio_postgres::Transaction<'_>| {
        client.enqueue_once("t", jobs()).tx(transaction).await
    };
    for commits in [false, true] {
        let first = one.transaction().await.unwrap();
        let told = once_in(&bench.client, &first).await.unwrap();
        assert!(are_new(&told));
        let second = two.transaction().await.unwrap();
        let ends = async {
            bench.blocked(1).await;
            if commits { first.commit().await } else { first.rollback().await }
        };
        let (late, ended) = tokio::join!(once_in(&bench.client, &second), ends);
        ended.unwrap();
        let late = late.unwrap();
        assert_eq!((are_repeated(&late), ids(&late) == ids(&told)), (commits, commits));
        second.rollback().await.unwrap();
    }
    assert_eq!(bench.client.counts("q").await.unwrap().total(), 3);

    let first = one.transaction().await.unwrap();
    bench.client.enqueue_once("u", jobs()).tx(&first).await.unwrap();
    let second = two.transaction().await.unwrap();
    let refused = bench.client.enqueue_once("u", jobs()).tx(&second).await.unwrap_err();
    assert_eq!(refused.as_refusal(), Some(Refusal::LockTimeout), "{refused:#}");
}
