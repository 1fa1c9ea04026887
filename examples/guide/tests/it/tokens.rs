//! The repeatable enqueue of `docs/guide/once.md`.

use std::time::Duration;

use awa::{Client, Job, testing};

async fn bill_and_pack(jobs: &Client, order: i64) -> Result<(), awa::Error> {
    let list = [Job::new("bill", &order), Job::new("pack", &order)];
    while let Err(error) = jobs.enqueue_once(&format!("order-{order}"), list.clone()).await {
        if !error.is_connection() && error.as_refusal().is_none() {
            return Err(error);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

#[tokio::test]
async fn a_repeated_call_enqueues_nothing() -> anyhow::Result<()> {
    let jobs = testing::client(&["default"]).await?;
    bill_and_pack(&jobs, 17).await?;
    bill_and_pack(&jobs, 17).await?;
    assert_eq!(jobs.counts("default").await?.available, 2);
    Ok(())
}
