//! Unique keys: one job that has not ended for each, whoever enqueues it and whatever becomes of it.

use std::time::Duration;

use awa::tokio_postgres::IsolationLevel;
use awa::{Access, CancelOutcome, Client, EnqueueOutcome, Job, JobId, JobState, Until};
use awa_core::ask::ForgetKeys;
use awa_core::ops::{Finished, Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{ClaimedJob, Refusal, Ring, Span};

use crate::common;
use crate::common::{Bench, as_role, connect_to, job};

fn keyed(key: &str) -> Job {
    job(1).key(key)
}

async fn enqueue(bench: &Bench, job: Job) -> EnqueueOutcome {
    bench.client.enqueue_keyed(vec![job]).await.unwrap()[0]
}

async fn new(bench: &Bench, job: Job) -> JobId {
    match enqueue(bench, job).await {
        EnqueueOutcome::New(job) => job,
        other => panic!("{other:?}"),
    }
}

/// H50: a job is found wherever it has gone: for later, promoted, claimed, put back in each way, or moved with a prune.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_holder_is_found_wherever_it_is() {
    let bench = Bench::new().await;
    bench.client.declare_queue("default", 1).await.unwrap();
    let later = keyed("a").run_in(Duration::from_millis(1));
    let holder = new(&bench, later).await;
    let is_held = async |place: &str| {
        // Another queue and priority make no difference.
        let other = keyed("a").queue("default").priority(1);
        assert_eq!(enqueue(&bench, other).await, EnqueueOutcome::Exists(holder), "{place}");
    };
    let claimed = async || -> ClaimedJob {
        let mut jobs = bench.claim(1).await;
        assert_eq!(jobs.len(), 1);
        jobs.remove(0)
    };
    let promoted = async || {
        while bench.client.promote_due(10).await.unwrap() == 0 {
            common::pause().await
        }
    };
    is_held("for later").await;
    promoted().await;
    is_held("promoted").await;
    for (place, end) in [
        (
            "handed back",
            (|job| Finished::handed_back(job, "stopped")) as fn(&ClaimedJob) -> Finished,
        ),
        ("put off", |job| Finished::snoozed(job, Span::ZERO)),
        ("to be tried again", |job| Finished::failed(job, b"broken", Some(Span::ZERO))),
    ] {
        let job = claimed().await;
        is_held("running").await;
        bench.finish(vec![end(&job)]).await;
        is_held(place).await;
        if place != "handed back" {
            promoted().await;
            is_held(place).await;
        }
    }
    bench.client.rotate(Ring::Queue).await.unwrap();
    let prune = Prune::oldest(Ring::Queue, Floor::new(Span::ZERO)).with_waiting();
    let pruned = bench.client.run(prune).await.unwrap().unwrap();
    assert!(matches!(pruned, PruneOutcome::Pruned { .. }), "{pruned:?}");
    is_held("moved with a prune").await;

    let job = claimed().await;
    bench.finish(vec![Finished::failed_for_good(&job, b"broken")]).await;
    // Maintenance keeps the keys of jobs that can be retried.
    assert_eq!(
        bench.client.run(ForgetKeys { after: None, limit: 10 }).await.unwrap().unwrap(),
        (0, None)
    );
    assert_eq!(bench.client.retry(holder).await.unwrap().retried, [holder]);
    is_held("retried by an operator").await;
    bench.complete(1).await;
    let next = new(&bench, keyed("a")).await;
    assert_eq!(bench.client.cancel_waiting(next).await.unwrap(), CancelOutcome::Cancelled);
    new(&bench, keyed("a")).await;
}

/// Enqueues `job`, and runs `meanwhile` after the producer has read the key and the holder's first position.
async fn enqueue_around(bench: &Bench, job: Job, meanwhile: impl Future) -> EnqueueOutcome {
    let mut connection = connect_to(bench).await;
    let obstacle = connection.transaction().await.unwrap();
    let lock = bench.spelled("lock table only S.ready_claim_attempt_batches");
    obstacle.batch_execute(&lock).await.unwrap();
    let interrupt = async {
        bench.blocked(1).await;
        meanwhile.await;
        obstacle.rollback().await.unwrap();
    };
    tokio::join!(enqueue(bench, job), interrupt).0
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_lookup_follows_a_holder_that_changes_meanwhile() {
    let bench = Bench::new().await;
    let in_turn = || keyed("a").unique(Until::InTurn);
    let holder = new(&bench, in_turn()).await;
    let claimed = bench.claim(1).await;
    let release = bench.finish(vec![Finished::handed_back(&claimed[0], "stopped")]);
    assert_eq!(enqueue_around(&bench, in_turn(), release).await, EnqueueOutcome::Exists(holder));

    bench.claim(1).await;
    let take_turn = bench.execute(
        "select S.take_turn(k.key, k.job_id, b.claim_slot, b.batch_id, false, 1000) from S.job_keys k, S.lease_claim_batches b",
    );
    let next = enqueue_around(&bench, in_turn(), take_turn).await;
    assert!(matches!(next, EnqueueOutcome::New(_)), "{next:?}");
}

/// Each way to hold a key ends when it says.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_key_is_held_as_long_as_it_says() {
    let bench = Bench::new().await;
    let century = Until::For(awa_core::limits::DELAY_MAX);
    let kinds = [Until::Started, Until::Done, century, Until::Forever];
    let all = || (0..4).map(|n| keyed(&n.to_string()).unique(kinds[n])).collect::<Vec<_>>();
    let free = async || -> Vec<bool> {
        let transaction = &bench.sql;
        transaction.batch_execute("begin").await.unwrap();
        let told = bench.client.enqueue_keyed(all()).tx(transaction).await.unwrap();
        transaction.batch_execute("rollback").await.unwrap();
        told.iter().map(|job| matches!(job, EnqueueOutcome::New(_))).collect()
    };
    bench.client.enqueue_many(all()).await.unwrap();
    assert_eq!(free().await, [false; 4], "while they wait");
    let jobs = bench.claim(10).await;
    assert_eq!(free().await, [true, false, false, false], "while they run");
    bench.finish(jobs.iter().map(Finished::completed).collect()).await;
    assert_eq!(free().await, [true, true, false, false], "when they have ended");
    // As if the century were over.
    bench.execute("update S.job_keys set free_at = now() where free_at < 'infinity'").await;
    assert_eq!(free().await, [true, true, true, false]);

    let forget = ForgetKeys { after: None, limit: 3 };
    let (forgotten, last) = bench.client.run(forget).await.unwrap().unwrap();
    let rest = bench.client.run(ForgetKeys { after: last, limit: 3 }).await.unwrap().unwrap();
    assert_eq!((forgotten + rest.0, rest.1), (4, None), "the period has two rows");
    assert_eq!(bench.rows("job_keys").await, 1);
    assert_eq!(free().await, [true, true, true, false]);
}

/// A job is cancelled by its key, also while it runs and has given the key free. One that is held for ever can be freed.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_job_is_cancelled_by_its_key() {
    let bench = Bench::new().await;
    let cancel = async || bench.client.cancel_by_key("k", "a", Duration::ZERO).await.unwrap();
    let free = async || bench.client.free_key("k", "a").await.unwrap();
    assert_eq!((cancel().await, free().await), (None, None));
    let job = new(&bench, keyed("a").unique(Until::Forever)).await;
    assert_eq!(cancel().await, Some((job, CancelOutcome::Cancelled)));
    let ended = CancelOutcome::AlreadyEnded(JobState::Cancelled);
    assert_eq!(cancel().await, Some((job, ended)));
    assert_eq!((free().await, free().await), (Some(job), None));

    let job = new(&bench, keyed("a").unique(Until::Forever)).await;
    assert_eq!(free().await, Some(job));
    assert_eq!(enqueue(&bench, keyed("a")).await, EnqueueOutcome::Exists(job), "it waits still");
    bench.complete(1).await;
    let job = new(&bench, keyed("a").unique(Until::Started)).await;
    assert_eq!(bench.claim(1).await.len(), 1);
    assert_eq!(bench.client.find_by_key("k", "a").await.unwrap(), Some(job));
}

/// Of several jobs with one key in one call the first is enqueued, and jobs without a key always are. A kind has keys of
/// its own.
#[tokio::test]
async fn a_call_may_repeat_a_key() {
    let bench = Bench::new().await;
    let other_kind = Job::new("other", &1).queue("q").key("a");
    let later = keyed("b").run_in(Duration::from_secs(3600));
    let jobs = vec![later, keyed("a"), job(1), keyed("a"), other_kind, keyed("b")];
    let told = bench.client.enqueue_keyed(jobs.clone()).await.unwrap();
    let new = |n: usize| EnqueueOutcome::New(told[n].id());
    let exists = |n: usize| EnqueueOutcome::Exists(told[n].id());
    assert_eq!(told, [new(0), new(1), new(2), exists(1), new(4), exists(0)]);
    let again = bench.client.enqueue_many(jobs).await.unwrap();
    let is_same: Vec<_> = again.iter().zip(&told).map(|(id, was)| *id == was.id()).collect();
    assert_eq!(is_same, [true, true, false, true, true, true]);
    assert_eq!(
        bench.client.copy(vec![keyed("c")]).await.unwrap_err().to_string(),
        "1 of the jobs have a unique key, which COPY can't check: enqueue them by enqueue_many"
    );
    let keyless = job(1).unique(Until::Forever);
    assert_eq!(
        bench.client.enqueue(keyless).await.unwrap_err().to_string(),
        "the job sets how long to hold a unique key, but has no key: set one with Job::key or #[job(key = ..)]"
    );
}

/// Producers of different keys don't wait for one another; one of the same key does, and is refused after a while. Above
/// READ COMMITTED nothing is done, and the transaction can go on, as after an unknown queue.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn waits_are_for_the_same_key_and_have_an_end() {
    let bench = Bench::new().await;
    let (mut one, mut two) = (connect_to(&bench).await, connect_to(&bench).await);
    let first = one.transaction().await.unwrap();
    bench.client.enqueue_keyed(vec![keyed("a")]).tx(&first).await.unwrap();
    new(&bench, keyed("b")).await;
    let second = two.transaction().await.unwrap();
    let refused = bench.client.enqueue_keyed(vec![keyed("a")]).tx(&second).await.unwrap_err();
    assert_eq!(refused.as_refusal(), Some(Refusal::LockTimeout), "{refused:#}");
    let said = refused.to_string();
    for part in ["the unique key \"a\" of kind \"k\"", "roll your transaction back, and try again"]
    {
        assert!(said.contains(part), "{said}");
    }
    second.rollback().await.unwrap();
    first.rollback().await.unwrap();

    let repeatable = two.build_transaction().isolation_level(IsolationLevel::RepeatableRead);
    let repeatable = repeatable.start().await.unwrap();
    let refused = bench.client.enqueue_keyed(vec![keyed("a")]).tx(&repeatable).await.unwrap_err();
    assert_eq!(refused.as_isolation(), Some("repeatable read"), "{refused:#}");
    let elsewhere = job(1).queue("nowhere");
    let unknown = bench.client.enqueue(elsewhere).tx(&repeatable).await.unwrap_err();
    assert!(unknown.as_user_error().is_some(), "{unknown:#}");
    bench.client.enqueue(job(1)).tx(&repeatable).await.unwrap();
    repeatable.commit().await.unwrap();
    new(&bench, keyed("a")).await;
}

/// A caller that learns which job has its key holds up nobody, however long its transaction stays open. A call that is dropped
/// half-way leaves the key free, and no job without it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn losers_hold_up_nobody() {
    let bench = Bench::new().await;
    let (mut one, mut two) = (connect_to(&bench).await, connect_to(&bench).await);
    let first = one.transaction().await.unwrap();
    let told = bench.client.enqueue_keyed(vec![keyed("a")]).tx(&first).await.unwrap();
    let second = two.transaction().await.unwrap();
    let client = bench.client.clone();
    let waiting = async { client.enqueue_keyed(vec![keyed("a"), keyed("b")]).tx(&second).await };
    let commits = async {
        bench.blocked(1).await;
        first.commit().await.unwrap();
    };
    let (late, ()) = tokio::join!(waiting, commits);
    let late = late.unwrap();
    assert_eq!(late[0], EnqueueOutcome::Exists(told[0].id()));
    assert!(matches!(late[1], EnqueueOutcome::New(_)));
    bench.complete(1).await;
    // The key is free, and the transaction that has waited for it is still open.
    let next = new(&bench, keyed("a")).await;

    let take = bench.spelled("select * from S.take_keys(array['\\x01'::bytea], 100)");
    assert!(second.query(&take, &[]).await.unwrap().is_empty());
    second.commit().await.unwrap();
    assert_eq!(bench.number("select count(*) from S.job_keys where job_id is null").await, 1);
    assert!(bench.sql.query(&take, &[]).await.unwrap().is_empty());
    assert_eq!(bench.client.find_by_key("k", "a").await.unwrap(), Some(next));
}

/// A role that may only enqueue learns who has a key. Its open transaction keeps no table locked that it only looked into.
#[tokio::test(flavor = "multi_thread")]
async fn a_producer_locks_no_slot_and_reads_no_job() {
    let bench = Bench::new().await;
    let holder = new(&bench, keyed("a")).await;
    let role = "awa tests keyed producer";
    common::make_role(&bench.sql, role).await;
    common::grant(&bench.sql, &bench.schema, role, Access::Producer).await;
    let url = as_role(&bench.url, role);
    let producer = Client::connect(&url, &bench.schema).await.unwrap();
    let mut connection = awa::connect(&*url).await.unwrap();
    let open = connection.transaction().await.unwrap();
    let told = producer.enqueue_keyed(vec![keyed("a")]).tx(&open).await.unwrap();
    assert_eq!(told, [EnqueueOutcome::Exists(holder)]);
    assert_eq!(producer.enqueue_keyed(vec![keyed("b")]).await.unwrap().len(), 1);
    let locked = "select count(*) from pg_locks l join pg_class c on c.oid = l.relation
                   where c.relnamespace = 'S.'::regnamespace and c.relname like '%entries%'";
    let locked = locked.replace("'S.'", &format!("'\"{}\"'", bench.schema));
    assert_eq!(bench.number(&locked).await, 0);
    let read = open.query(&bench.spelled("select key from S.job_keys"), &[]).await;
    assert!(read.is_err());
    open.rollback().await.unwrap();
}

/// Enqueues by SQL and by the library have the same keys.
#[tokio::test]
async fn sql_and_library_agree() {
    let bench = Bench::new().await;
    let told = async |call: &str| -> Result<(JobId, bool), String> {
        let call = bench.spelled(&format!("select job_id, is_new from S.enqueue_keyed({call})"));
        let row = bench.sql.query_one(&call, &[]).await;
        row.map(|row| (JobId(row.get(0)), row.get(1)))
            .map_err(|error| error.as_db_error().unwrap().message().to_owned())
    };
    let (job, is_new) = told("'q', 'k', 'ä'").await.unwrap();
    assert!(is_new);
    assert_eq!(enqueue(&bench, keyed("ä")).await, EnqueueOutcome::Exists(job));
    assert_eq!(bench.client.find_by_key("k", "ä").await.unwrap(), Some(job));
    assert_eq!(told("'q', 'k', 'ä', until => 'forever'").await, Ok((job, false)));
    bench.complete(1).await;
    assert_eq!(bench.client.find_by_key("k", "ä").await.unwrap(), None);
    let (holder, _) =
        told("'q', 'k', 'ä', until => 'period', period => '36500 days'").await.unwrap();
    let period_s = 36_500 * 86_400;
    let periods = bench.now().await.unix_us() / 1_000_000 / period_s;
    let end = "select distinct extract(epoch from free_at) from S.job_keys where until = 'time'";
    assert_eq!(bench.number(end).await, (periods + 1) * period_s);
    bench.complete(1).await;
    assert_eq!(enqueue(&bench, keyed("ä")).await, EnqueueOutcome::Exists(holder));
    for (call, wrong) in [
        ("'q', 'k', null", "key must not be null"),
        ("'q', 'k', ''", "key must not be empty"),
        ("'q', 'k', E'a\\nb'", "key holds a control character"),
        (
            "'q', 'k', 'a', until => 'noon'",
            "until must be started, in_turn, replaced, done, period or forever",
        ),
        (
            "'q', 'k', 'a', period => '1 day'",
            "period must be given where until is period, and only there",
        ),
        (
            "'nowhere', 'k', 'a'",
            "queue \"nowhere\" is not declared in this schema: run `awa declare-queue 'nowhere'`, or call Client::declare_queue",
        ),
    ] {
        assert_eq!(told(call).await.unwrap_err(), wrong);
    }
    bench.execute("begin isolation level repeatable read").await;
    let refused = told("'q', 'k', 'a'").await.unwrap_err();
    assert!(
        refused.ends_with("needs a read committed transaction, and this one is repeatable read")
    );
    bench.execute("rollback").await;
}

/// Many keys in one call, and again.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn thousands_of_keys_in_one_call() {
    enqueue_twice(5_000).await;
}

async fn enqueue_twice(keys: u32) {
    let bench = Bench::new().await;
    let jobs: Vec<_> = (0..keys).map(|n| keyed(&n.to_string())).collect();
    let told = bench.client.enqueue_keyed(jobs.clone()).await.unwrap();
    assert!(told.iter().all(|job| matches!(job, EnqueueOutcome::New(_))));
    let again = bench.client.enqueue_keyed(jobs).await.unwrap();
    assert!(again.iter().zip(&told).all(|(job, first)| *job == EnqueueOutcome::Exists(first.id())));
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_hundred_thousand_keys_in_one_call() {
        enqueue_twice(100_000).await;
    }
}
