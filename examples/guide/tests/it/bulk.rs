//! The bulk retry of `docs/guide/repair.md`.

use std::time::Duration;

use awa::{Client, Failure, Job, JobFilter, TerminalFilter, Worker, testing};

async fn retry_timeouts(jobs: &Client) -> anyhow::Result<usize> {
    let filter = JobFilter { error: Some("timed out".into()), ..Default::default() };
    Ok(jobs.retry_failed(TerminalFilter::Failed(filter)).await?.retried.len())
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
