//! What the help and the manual say about discarded jobs.

use std::time::Duration;

use awa::Selection;
use awa::engine::Ring;

use crate::common::Bench;

#[tokio::test]
async fn a_discarded_job_leaves_the_counts_at_once_and_its_args_with_its_slot() {
    let bench = Bench::new().await;
    let failed = bench.fail(1).await;
    let total = async || bench.client.counts("q").await.unwrap().total();
    let args = "select count(args) from S.ready_entries";
    assert_eq!(total().await, 1);
    bench.client.jobs(Selection::ids(failed)).discard().await.unwrap();
    assert_eq!((total().await, bench.number(args).await), (0, 1));
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.client.prune_oldest(Duration::from_secs(3600)).await.unwrap();
    assert_eq!((total().await, bench.number(args).await), (0, 0));
}
