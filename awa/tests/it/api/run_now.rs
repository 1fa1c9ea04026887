//! Running many retryable or scheduled jobs now.

use std::time::Duration;

use awa::{JobState, Selection, testing};
use awa_core::ops::Finished;

use crate::common::{Bench, job};

const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test]
#[ignore = "slow tier"]
async fn retryable_jobs_run_now_in_bounded_batches() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let ids = bench.enqueue(1_210).await;
    for (error, jobs) in [("other", 10), ("outage", 600), ("outage", 600)] {
        let claimed = bench.claim(jobs).await;
        let fail = |job| Finished::failed(job, error.as_bytes(), Some(HOUR.into()));
        bench.finish(claimed.iter().map(fail).collect()).await;
    }
    client.enqueue(job(0).run_in(HOUR)).await.unwrap();
    let outage = client.jobs(Selection::all().state(JobState::Retryable).error("outage"));
    assert_eq!(outage.count().await.unwrap(), 1_200);
    assert_eq!(outage.reschedule(None).limit(150).await.unwrap().changed(), 150);
    let first = client.load(ids[10]).await.unwrap().unwrap();
    assert_eq!((first.state, first.attempt.0), (JobState::Available, 1));

    let mut reported = vec![0];
    let rest = outage.reschedule(None).on_progress(|jobs, total| {
        if total.is_some() {
            reported.push(jobs);
        }
    });
    let done = rest.await.unwrap();
    assert_eq!((done.matched(), done.changed()), (1_050, 1_050));
    assert!(reported.windows(2).all(|pair| pair[1] - pair[0] <= 100), "{reported:?}");
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.available, counts.retryable, counts.scheduled), (1_200, 10, 1));
    assert_eq!(bench.claim(1_000).await.len(), 1_000);
    assert!(outage.reschedule(None).limit(0).await.is_err());
}

#[tokio::test]
async fn dependent_jobs_are_not_run_with_scheduled_jobs() {
    for client in [testing::client(&["q"]).await.unwrap(), Bench::new().await.client] {
        let parent = client.track(job(1).run_in(HOUR)).await.unwrap();
        client.track(job(2).after([&parent])).await.unwrap();
        let scheduled = client.jobs(Selection::all().state(JobState::Scheduled));
        assert_eq!(scheduled.reschedule(None).await.unwrap().changed(), 1);
        let counts = client.counts("q").await.unwrap();
        assert_eq!((counts.available, counts.scheduled, counts.waiting_external), (1, 0, 1));
    }
}
