//! Counts lock a slot's tables in the same order as a prune, also from a cached plan.

use crate::common::{Bench, connect_to};

/// Calls after which PostgreSQL has cached a plan.
const WARM_UP: usize = 8;

/// Law 14: a count that held the closures while it waited for the claims would deadlock with a prune.
async fn assert_claims_are_locked_first(bench: &Bench, count: impl AsyncFn()) {
    for _ in 0..WARM_UP {
        count().await;
    }
    let prune = connect_to(bench).await;
    prune.batch_execute(&bench.spelled("begin; lock S.lease_claim_batches_0")).await.unwrap();
    let goes_on = async {
        bench.blocked(1).await;
        let closures = "lock S.lease_claim_closure_batches_0, S.lease_claim_closures_0 nowait";
        let locked = prune.batch_execute(&bench.spelled(closures)).await;
        prune.batch_execute("rollback").await.unwrap();
        locked
    };
    tokio::join!(count(), goes_on).1.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn cached_counts_lock_claims_before_closures() {
    let bench = Bench::new().await;
    bench.enqueue(1).await;
    bench.complete(1).await;
    let by_library = async || assert_eq!(bench.client.counts("q").await.unwrap().completed, 1);
    assert_claims_are_locked_first(&bench, by_library).await;
    let grouped = async || drop(bench.client.counts_many(["q"]).await.unwrap());
    assert_claims_are_locked_first(&bench, grouped).await;

    let (reader, query) = (connect_to(&bench).await, bench.spelled("select * from S.counts('q')"));
    let by_sql = async || reader.batch_execute(&query).await.unwrap();
    assert_claims_are_locked_first(&bench, by_sql).await;
}
