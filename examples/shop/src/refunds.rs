//! A refund needs the approval of two reviewers. One job collects their votes in its mailbox.

use std::time::Duration;

use awa::workflow::SendOutcome;
use awa::{Attempt, Failure, JobArgs};
use awa_sqlx::Sqlx;
use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use crate::{Problem, Shop};

const APPROVALS_NEEDED: usize = 2;
const VOTE_TIMEOUT: Duration = Duration::from_secs(3 * 86_400);

/// Decides whether an order is refunded.
#[derive(Debug, Serialize, Deserialize, JobArgs)]
#[job(kind = "review_refund", queue = "orders", output = bool)]
pub struct ReviewRefund {
    pub order: i64,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Vote {
    pub reviewer: String,
    pub approves: bool,
}

fn address(order: i64) -> String {
    format!("refund/{order}")
}

/// Any objection rejects the refund, and so do three days without a vote.
pub(crate) async fn review(attempt: Attempt, refund: ReviewRefund) -> Result<bool, Failure> {
    let mut votes = attempt.mailbox_at("votes", &address(refund.order)).await?;
    for n in 1..=APPROVALS_NEEDED {
        let vote = votes.next::<Vote>(&format!("vote {n}"), VOTE_TIMEOUT).await?;
        if !vote.is_some_and(|vote| vote.approves) {
            return Ok(false);
        }
    }
    // A reviewer who was told that their objection counts must not be ignored.
    let unread = votes.close::<Vote>().await?;
    Ok(unread.iter().all(|vote| vote.approves))
}

impl Shop {
    /// Records a vote and sends it, both or neither. The reviewer is the message's id, so only their first vote counts.
    pub async fn vote(&self, order: i64, vote: &Vote) -> anyhow::Result<SendOutcome> {
        let mut transaction = self.pool.begin().await?;
        let send = self.jobs.send(&address(order), vote).id(&vote.reviewer);
        let outcome = send.tx(Sqlx(&mut *transaction)).await?;
        if outcome == SendOutcome::Queued {
            let insert = sqlx::query("insert into refund_votes values ($1, $2, $3)").bind(order);
            insert.bind(&vote.reviewer).bind(vote.approves).execute(&mut *transaction).await?;
        }
        transaction.commit().await?;
        Ok(outcome)
    }
}

/// Starts a review, and responds with the job's handle.
pub(crate) async fn start(
    State(shop): State<Shop>,
    Path(order): Path<i64>,
) -> Result<String, Problem> {
    Ok(shop.jobs.track(ReviewRefund { order }).await?.handle().to_string())
}

/// A real service would take the reviewer from its login, because addresses can be guessed.
pub(crate) async fn vote(
    State(shop): State<Shop>,
    Path(order): Path<i64>,
    Json(vote): Json<Vote>,
) -> Result<StatusCode, Problem> {
    Ok(match shop.vote(order, &vote).await? {
        SendOutcome::Queued | SendOutcome::Duplicate => StatusCode::NO_CONTENT,
        SendOutcome::Full => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::GONE,
    })
}
