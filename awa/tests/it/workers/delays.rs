//! Retry delays, as they are stored.

use std::collections::BTreeSet;
use std::time::Duration;

use awa::{Failure, Worker};

use crate::common::Bench;
use crate::common::faults::soon;

/// Runs one attempt of each of `jobs` jobs. Without maintenance, no job comes back.
async fn fail_once(bench: &Bench, jobs: u64, failure: fn(i64) -> Failure) {
    let worker = Worker::new(bench.client.clone()).queue("q", 8).maintenance(None);
    let worker = worker.handler_of("k", move |_, number: i64| async move { Err(failure(number)) });
    let working = worker.start().await.unwrap();
    soon("the outcomes", working.watch().wait_for(|s| s.failed == jobs)).await.unwrap();
    working.shutdown(Duration::from_secs(30)).await.unwrap();
}

/// H19: jobs that fail together retry apart, unless their handler chose the delay.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_the_default_backoff_has_jitter() {
    let bench = Bench::new().await;
    bench.enqueue(60).await;
    fail_once(&bench, 60, |number| match number {
        ..50 => Failure::retry("default"),
        50.. => Failure::retry_after("exact", Duration::from_millis(1_500)),
    })
    .await;
    let delays = async |error: &str| -> BTreeSet<i64> {
        let query = format!(
            "select (extract(epoch from run_at - (payload #>> '{{errors,0,at}}')::timestamptz) * 1e6)::bigint::text
               from S.deferred_jobs where payload #>> '{{errors,0,error}}' = '{error}'"
        );
        bench.texts(&query).await.iter().map(|micros| micros.parse().unwrap()).collect()
    };
    assert_eq!(delays("exact").await, [1_500_000].into());
    let jittered = delays("default").await;
    let (&shortest, &longest) = (jittered.first().unwrap(), jittered.last().unwrap());
    assert!(1_000_000 <= shortest && longest <= 1_250_000, "{jittered:?}");
    assert!(longest - shortest > 150_000, "{jittered:?}");
}
