//! Limits under running workers, judged from what their handlers observe.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::*;

const COMPLETED: &str = "select completed from S.counts('q')";

/// What handlers have observed: who runs now, the most at once, and each key's successes in order.
#[derive(Default)]
struct Log {
    running: BTreeMap<String, u32>,
    most: BTreeMap<String, u32>,
    succeeded: BTreeMap<String, Vec<u64>>,
}

/// Every seventh job fails its first attempt.
async fn observed(log: Arc<Mutex<Log>>, attempt: Attempt) -> Result<(), Failure> {
    let args: Value = serde_json::from_str(attempt.args())?;
    let scopes =
        ["queue".to_owned(), format!("tenant {}", args["tenant"]), format!("key {}", args["key"])];
    for scope in &scopes {
        let log = &mut *log.lock().unwrap();
        let running = log.running.entry(scope.clone()).or_default();
        *running += 1;
        let most = log.most.entry(scope[..3].to_owned()).or_default();
        *most = (*running).max(*most);
    }
    tokio::time::sleep(Duration::from_millis(5)).await;
    let (log, n) = (&mut *log.lock().unwrap(), args["n"].as_u64().unwrap());
    scopes.iter().for_each(|scope| *log.running.get_mut(scope).unwrap() -= 1);
    if n % 7 == 0 && attempt.number() == 1 {
        return Err(Failure::retry_after("once", Duration::ZERO));
    }
    log.succeeded.entry(scopes[2].clone()).or_default().push(n);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn three_workers_keep_every_limit_and_every_order() {
    let (bench, log) = (Bench::new().await, Arc::new(Mutex::new(Log::default())));
    let mut workers = Vec::new();
    for _ in 0..3 {
        let log = Arc::clone(&log);
        workers.push(
            worker(&bench.client, move |attempt| observed(Arc::clone(&log), attempt))
                .start()
                .await
                .unwrap(),
        );
    }
    let limits = grouped().running(5).each_group(Limit::running(2)).order_by_arg("key");
    bench.client.set_limits("q", limits).await.unwrap();
    let hook = |n: i64| {
        Job::new("hook", &json!({"n": n, "tenant": n % 4, "key": n % 40}))
            .queue("q")
            .priority(1 + n % 3)
    };
    bench.client.enqueue_many((0..120).map(hook)).await.unwrap();
    bench.until(COMPLETED, |n| n == 120).await;
    bench.until("select count(*) from S.flow_attempts", |n| n == 0).await;
    {
        let log = log.lock().unwrap();
        assert!(
            log.most["que"] <= 5 && log.most["ten"] <= 2 && log.most["key"] == 1,
            "{:?}",
            log.most
        );
        assert!(
            log.succeeded.values().all(|ns| ns.len() == 3 && ns.is_sorted()),
            "{:?}",
            log.succeeded
        );
    }
    // The same workers return to plain claims.
    bench.client.remove_limits("q").await.unwrap();
    bench.client.enqueue(hook(1)).await.unwrap();
    bench.until(COMPLETED, |n| n == 121).await;
    assert_eq!(bench.number("select count(*) from S.queue_limits").await, 0);
    for worker in workers {
        worker.shutdown(HOUR).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_worker_finds_parked_jobs_and_keeps_their_rate() {
    let bench = Bench::new().await;
    bench.client.set_limits("q", Limits::new().rate(Rate::per_second(40).burst(2))).await.unwrap();
    bench.client.enqueue_many((0..20).map(|_| job("a"))).await.unwrap();
    claim(&bench.client, 0).await;
    let worker = worker(&bench.client, |_| async { Ok(()) }).start().await.unwrap();
    bench.until(COMPLETED, |n| n == 20).await;
    let excess = "select count(*) from S.terminal_jobs a, S.terminal_jobs b
                   where (select count(*) from S.terminal_jobs c where c.attempted_at between a.attempted_at and b.attempted_at)
                         > 2 + 40 * abs(extract(epoch from b.attempted_at - a.attempted_at))";
    assert_eq!(bench.number(excess).await, 0);
    assert_eq!(bench.number("select max(run_lease) from S.terminal_jobs").await, 1);
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_busy_worker_keeps_parking_and_a_released_head_runs_first_elsewhere() {
    let bench = Bench::new().await;
    bench.client.set_limits("q", ordered()).await.unwrap();
    let stuck = Worker::new(bench.client.clone())
        .queue("q", 1)
        .fallback(|_| std::future::pending::<Result<(), Failure>>());
    let stuck = stuck.start().await.unwrap();
    enqueue(&bench.client, "a1").await;
    bench.until("select running from S.counts('q')", |n| n == 1).await;
    enqueue(&bench.client, "a2 a3").await;
    bench.until("select count(flow_queue) from S.deferred_jobs", |n| n == 2).await;
    stuck.shutdown(Duration::ZERO).await.ok();
    bench.until("select running from S.counts('q')", |n| n == 0).await;
    assert_eq!(drain(&bench.client).await, "a1 a2 a3");
}

/// The late job's position lies below those that the worker has parked meanwhile.
#[tokio::test(flavor = "multi_thread")]
async fn a_late_producer_on_another_shard_is_not_passed_over() {
    let bench = Bench::new().await;
    let (client, mut postgres) = (&bench.client, crate::common::connect_to(&bench).await);
    client.declare_queue("q", 2).await.unwrap();
    client.set_limits("q", ordered()).await.unwrap();
    let worker = worker(client, |_| async { Ok(()) }).start().await.unwrap();
    let transaction = postgres.transaction().await.unwrap();
    client.enqueue(job("a0").shard(1)).tx(&transaction).await.unwrap();
    for done in 1..=4 {
        enqueue(client, "a1").await;
        bench.until(COMPLETED, |n| n == done).await;
    }
    transaction.commit().await.unwrap();
    bench.until(COMPLETED, |n| n == 5).await;
    worker.shutdown(HOUR).await.unwrap();
}
