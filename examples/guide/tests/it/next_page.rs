//! The paged import of `docs/guide/enqueue.md`.

use std::time::Duration;

use awa::{Attempt, Failure, JobArgs, JobState, Worker, testing};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "import", key = "shop-{shop}")]
struct Import {
    shop: i64,
}

async fn import(attempt: Attempt, job: Import) -> Result<(), Failure> {
    let page = attempt.checkpoint()?.unwrap_or(1);
    let Some(next) = import_page(job.shop, page).await? else { return Ok(()) };
    attempt.set_checkpoint(&next)?;
    Err(Failure::snooze(Duration::from_secs(1))) // does not use up an attempt
}

async fn import_page(_shop: i64, page: u32) -> std::io::Result<Option<u32>> {
    Ok((page < 30).then_some(page + 1))
}

#[tokio::test]
async fn one_job_imports_more_pages_than_it_has_attempts() -> anyhow::Result<()> {
    let jobs = testing::client(&[]).await?;
    let job = jobs.enqueue(Import { shop: 17 }).await?;
    for page in 1..=30 {
        let worker = Worker::new(jobs.clone()).queue("default", 1).handler(import);
        assert_eq!(jobs.enqueue(Import { shop: 17 }).await?, job);
        assert_eq!(testing::drain(worker).await?[0].state == JobState::Completed, page == 30);
        testing::advance(&jobs, Duration::from_secs(2)).await?;
    }
    Ok(())
}
