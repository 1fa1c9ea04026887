//! The review of a refund.

use awa::workflow::SendOutcome::{self, Duplicate, JobCompleted, Queued};
use awa::{Tracked, testing};
use shop::{ReviewRefund, Shop, Vote, worker};

async fn vote(shop: &Shop, reviewer: &str, approves: bool) -> SendOutcome {
    shop.vote(7, &Vote { reviewer: reviewer.to_owned(), approves }).await.unwrap()
}

/// Runs the review as far as it gets, and returns its decision if it has one.
async fn decision(shop: &Shop, review: &Tracked) -> Option<bool> {
    testing::drain(worker(shop)).await.unwrap();
    let status = review.status().await.unwrap();
    status.outcome().map(|_| status.value().unwrap())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_refund_needs_two_different_reviewers() {
    let (_database, shop) = super::open().await;
    let review = shop.jobs.track(ReviewRefund { order: 7 }).await.unwrap();
    assert_eq!(vote(&shop, "ada", true).await, Queued);
    assert_eq!(vote(&shop, "ada", true).await, Duplicate);
    assert_eq!(decision(&shop, &review).await, None);

    assert_eq!(vote(&shop, "bob", true).await, Queued);
    assert_eq!(decision(&shop, &review).await, Some(true));
    assert_eq!(vote(&shop, "eve", false).await, JobCompleted);
    let reviewers = sqlx::query_scalar("select reviewer from refund_votes order by 1");
    let reviewers: Vec<String> = reviewers.fetch_all(&shop.pool).await.unwrap();
    assert_eq!(reviewers, ["ada", "bob"]);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_objection_that_was_queued_counts_even_behind_two_approvals() {
    let (_database, shop) = super::open().await;
    let review = shop.jobs.track(ReviewRefund { order: 7 }).await.unwrap();
    for (reviewer, approves) in [("ada", true), ("bob", true), ("eve", false)] {
        assert_eq!(vote(&shop, reviewer, approves).await, Queued);
    }
    assert_eq!(decision(&shop, &review).await, Some(false));
}
