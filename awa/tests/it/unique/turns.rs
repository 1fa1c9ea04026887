//! Jobs with one unique key that run one at a time, or of which only the newest runs.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{EnqueueOutcome, Job, JobId, JobState, RunningWorker, Until, Worker, WorkerStats};
use awa_core::ask::{ForgetKeys, TakeTurn};
use awa_core::ops::Finished;
use awa_core::{ClaimedJob, JobKey, Refusal};
use tokio::sync::Semaphore;

use crate::common::faults::{soon, until};
use crate::common::{Bench, connect_to, job};

const GRACE: Duration = Duration::from_secs(30);

fn keyed(number: i64, until: Until) -> Job {
    job(number).key("a").unique(until)
}

async fn add(bench: &Bench, until: Until) -> JobId {
    match bench.client.enqueue_keyed(vec![keyed(1, until)]).await.unwrap()[0] {
        EnqueueOutcome::New(job) => job,
        other => panic!("{other:?}"),
    }
}

/// The only key of the installation.
async fn key(bench: &Bench) -> JobKey {
    let row = bench.sql.query_one(&bench.spelled("select key from S.job_keys"), &[]).await.unwrap();
    JobKey(row.get::<_, &[u8]>(0).try_into().unwrap())
}

async fn ask(
    bench: &Bench,
    job: &ClaimedJob,
    replaced: bool,
) -> Result<(bool, Option<JobId>), Refusal> {
    let (key, of) = (key(bench).await, job.receipt);
    bench.client.run(TakeTurn { key, of, replaced, wait_ms: 50 }).await.unwrap()
}

/// H80: while one job runs, one more is enqueued, and waits until the first has ended, though the worker has places for both.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_successor_waits_for_the_job_that_runs() {
    let bench = Bench::new().await;
    let (begun, may_end) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Semaphore::new(0)));
    let (begins, ends) = (Arc::clone(&begun), Arc::clone(&may_end));
    let handler = move |_, number: i64| {
        let (begins, ends) = (Arc::clone(&begins), Arc::clone(&ends));
        async move {
            begins.lock().unwrap().push(number);
            ends.acquire().await.unwrap().forget();
            begins.lock().unwrap().push(-number);
            Ok(())
        }
    };
    let worker = Worker::new(bench.client.clone()).queue("q", 8);
    let working = worker.handler_of("k", handler).start().await.unwrap();
    let enqueue = async |number| {
        bench.client.enqueue_keyed(vec![keyed(number, Until::InTurn)]).await.unwrap()[0]
    };
    let first = enqueue(1).await;
    bench.until("select count(*) from S.job_keys where turn_receipt is not null", |n| n == 1).await;
    let second = enqueue(2).await;
    assert!(matches!((first, second), (EnqueueOutcome::New(_), EnqueueOutcome::New(_))));
    bench.until("select count(*) from S.deferred_jobs", |n| n == 1).await;
    assert_eq!(enqueue(3).await, EnqueueOutcome::Exists(second.id()));
    // A job without the key doesn't wait.
    bench.client.enqueue(job(4)).await.unwrap();
    until("another job", async || begun.lock().unwrap().contains(&4)).await;
    may_end.add_permits(3);
    let completed = |s: &WorkerStats| s.completed == 3;
    soon("all end", working.watch().wait_for(completed)).await.unwrap();
    working.shutdown(GRACE).await.unwrap();
    let order: Vec<_> = begun.lock().unwrap().iter().copied().filter(|n| n.abs() < 4).collect();
    assert_eq!(order, [1, -1, 2, -2]);
    let row = bench.client.load(second.id()).await.unwrap().unwrap();
    assert_eq!((row.state, row.attempt.0), (JobState::Completed, 1), "no attempt is counted");
}

/// Starts a worker whose handler notes the args of each job.
async fn start(bench: &Bench, ran: &Arc<Mutex<Vec<i64>>>) -> RunningWorker {
    let runs = Arc::clone(ran);
    let handler = move |_, number: i64| {
        runs.lock().unwrap().push(number);
        async { Ok(()) }
    };
    let worker = Worker::new(bench.client.clone()).queue("q", 8);
    worker.handler_of("k", handler).start().await.unwrap()
}

/// Of several jobs only the newest runs. The others say which job replaced them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_the_newest_job_runs() {
    let bench = Bench::new().await;
    let all =
        |numbers: &[i64]| numbers.iter().map(|n| keyed(*n, Until::Replaced)).collect::<Vec<_>>();
    let old = bench.client.enqueue(keyed(1, Until::Replaced)).await.unwrap();
    let told = bench.client.enqueue_keyed(all(&[2, 3])).await.unwrap();
    assert_eq!(told, [EnqueueOutcome::Exists(told[1].id()), EnqueueOutcome::New(told[1].id())]);
    let ran = Arc::new(Mutex::new(Vec::new()));
    let working = start(&bench, &ran).await;
    let both = |s: &WorkerStats| s.completed == 1 && s.claimed == 2;
    soon("both end", working.watch().wait_for(both)).await.unwrap();
    working.shutdown(GRACE).await.unwrap();
    assert_eq!(*ran.lock().unwrap(), [3]);
    let row = bench.client.load(old).await.unwrap().unwrap();
    assert_eq!(row.state, JobState::Cancelled);
    let why = format!("replaced by a newer job with the same key: job {}", told[1].id());
    assert!(row.payload.unwrap().contains(&why));

    // An operator can have it run all the same.
    bench.client.retry(old).await.unwrap();
    let working = start(&bench, &ran).await;
    soon("it ends", working.watch().wait_for(|s| s.completed == 1)).await.unwrap();
    working.shutdown(GRACE).await.unwrap();
    assert_eq!(*ran.lock().unwrap(), [3, 1]);
}

/// A worker that asks while a producer has the key open gets no answer, and the right one after that: the old job runs if the producer
/// rolled back, and not if it committed.
#[tokio::test(flavor = "multi_thread")]
async fn an_open_producer_decides_by_its_end() {
    let bench = Bench::new().await;
    let mut producer = connect_to(&bench).await;
    let old = add(&bench, Until::Replaced).await;
    let claimed = bench.claim(1).await.remove(0);
    for commits in [false, true] {
        let open = producer.transaction().await.unwrap();
        let new = vec![keyed(2, Until::Replaced)];
        let new = bench.client.enqueue_keyed(new).tx(&open).await.unwrap()[0].id();
        let busy = ask(&bench, &claimed, true).await;
        assert_eq!(busy, Err(Refusal::LockTimeout));
        if commits {
            open.commit().await.unwrap();
            assert_eq!(ask(&bench, &claimed, true).await, Ok((false, Some(new))));
        } else {
            open.rollback().await.unwrap();
            assert_eq!(ask(&bench, &claimed, true).await, Ok((true, Some(old))));
        }
    }
}

/// H80: the turn belongs to one attempt until that has ended, in each way; also if the job that got the key since is gone, and
/// maintenance looks for keys without a job.
#[tokio::test]
async fn a_turn_lasts_as_long_as_its_attempt() {
    let bench = Bench::new().await;
    add(&bench, Until::InTurn).await;
    let first = bench.claim(1).await.remove(0);
    assert!(ask(&bench, &first, false).await.unwrap().0);
    assert!(ask(&bench, &first, false).await.unwrap().0, "asked again after a lost answer");
    let next = add(&bench, Until::InTurn).await;
    let second = bench.claim(1).await.remove(0);
    assert_eq!(ask(&bench, &second, false).await, Ok((false, Some(next))));
    let more = bench.client.enqueue_keyed(vec![keyed(1, Until::InTurn)]).await.unwrap();
    assert_eq!(more, [EnqueueOutcome::Exists(next)], "it is claimed, and waits for its turn");
    bench.finish(vec![Finished::completed(&second)]).await;
    let forget = ForgetKeys { after: None, limit: 10 };
    assert_eq!(bench.client.run(forget.clone()).await.unwrap(), Ok((0, None)));
    add(&bench, Until::InTurn).await;
    let third = bench.claim(1).await.remove(0);
    assert!(!ask(&bench, &third, false).await.unwrap().0);

    bench.finish(vec![Finished::handed_back(&first, "stopped")]).await;
    assert!(ask(&bench, &third, false).await.unwrap().0);
    let again = bench.claim(1).await.remove(0);
    assert_eq!(again.receipt.job, first.receipt.job);
    assert!(!ask(&bench, &again, false).await.unwrap().0);
    bench.finish(vec![Finished::completed(&third)]).await;
    assert!(ask(&bench, &again, false).await.unwrap().0);
    bench.finish(vec![Finished::completed(&again)]).await;
    assert!(!ask(&bench, &again, false).await.unwrap().0, "an attempt that has ended");
    assert_eq!(bench.client.run(forget).await.unwrap(), Ok((1, None)));
}
