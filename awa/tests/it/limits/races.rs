//! Changes between the read and the write of a limited claim.

use super::*;
use crate::common::stepwise::Stepwise;

fn next(rows: i64) -> ClaimLimited {
    ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), rows, None).unwrap()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_lane_that_appears_after_the_lock_is_not_claimed() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", Limits::new().running(1)).await.unwrap();
    claim(client, 0).await;
    let mut early = Stepwise::begin(&bench, next(1)).await;
    early.until("FindWaiting").await;
    client.declare_queue("q", 2).await.unwrap();
    client.enqueue(job("a").shard(1)).await.unwrap();
    assert_eq!(early.finish().await.unwrap(), Ok(LimitedOutcome::Again));
    assert_eq!(names(&claim(client, 1).await), "a");
}

/// A bulk cancellation of one tenant's jobs would otherwise fail every claim, and stop the other tenants.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_chosen_job_that_is_cancelled_costs_the_claim_no_other_job() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let once = Limit::running(1).and_rate(Rate::per_hour(1).burst(2));
    client.set_limits("q", grouped().order_by_arg("key").each_group(once)).await.unwrap();
    let ids = enqueue(client, "a1 b1 a2").await;
    claim(client, 0).await;
    let mut racing = Stepwise::begin(&bench, next(2)).await;
    racing.until("ServeJobs").await;
    client.cancel(&[ids[0]], HOUR).await.unwrap();
    let Ok(LimitedOutcome::Claimed(raced)) = racing.finish().await.unwrap() else {
        panic!("the claim commits")
    };
    assert_eq!((names(&raced.jobs).as_str(), raced.vanished.len()), ("b1", 1));

    let later = client.run(next(2).releasing(raced.vanished)).await.unwrap();
    assert!(matches!(later, Ok(LimitedOutcome::Claimed(claim)) if names(&claim.jobs) == "a2"));
    assert_eq!(names(&claim(client, 2).await), "");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_successor_that_is_cancelled_does_not_become_the_head() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", ordered()).await.unwrap();
    let ids = enqueue(client, "a1 a2 a3").await;
    complete(client, &claim(client, 1).await).await;
    let mut racing = Stepwise::begin(&bench, next(1).checking_all()).await;
    racing.until("ReparkJobs").await;
    client.cancel(&[ids[1]], HOUR).await.unwrap();
    assert_eq!(racing.finish().await.unwrap(), Err(Refusal::Conflict));
    assert_eq!(names(&claim(client, 1).await), "a3");
}
