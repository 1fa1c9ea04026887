//! The bulk retry of `docs/guide/select.md`.

use std::time::Duration;

use awa::{Client, Failure, Job, Selection, Worker, testing};

async fn retry_timeouts(client: &Client) -> anyhow::Result<u64> {
    let jobs = client.jobs(Selection::all().error("timed out"));
    let plan = jobs.retry_downstream().plan().await?;
    println!("{plan}");
    let report = client.jobs(plan.selection().clone()).retry_downstream().await?;
    Ok(report.changed())
}

#[tokio::test]
async fn only_matching_failures_are_retried() -> anyhow::Result<()> {
    let jobs = testing::client(&["default"]).await?;
    jobs.enqueue_many(["timed out", "declined"].map(|error| Job::new("fail", error))).await?;
    let fail = |_, error: String| async move { Err(Failure::permanent(error)) };
    testing::drain(Worker::new(jobs.clone()).queue("default", 1).handler_of("fail", fail)).await?;
    testing::advance(&jobs, Duration::from_secs(1)).await?;

    assert_eq!(retry_timeouts(&jobs).await?, 1);
    let counts = jobs.counts("default").await?;
    assert_eq!((counts.available, counts.failed), (1, 1));
    Ok(())
}
