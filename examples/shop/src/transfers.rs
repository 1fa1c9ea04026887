//! Payment by bank transfer: one job sends a payment link and waits up to three days for the bank.

use std::time::Duration;

use awa::workflow::{StepPolicy, Tried};
use awa::{Attempt, Failure, JobArgs, SignalOutcome};
use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use crate::{Problem, Shop};

const TEAMS: [&str; 2] = ["accounts@example.org", "sales@example.org"];

/// Collects the money for an invoice. Its result is the number of cents that are still owed.
#[derive(Debug, Serialize, Deserialize, JobArgs)]
#[job(kind = "collect_transfer", queue = "orders")]
pub struct CollectTransfer {
    pub email: String,
    pub cents: i64,
}

/// The handler restarts from the top when the payment arrives, so each effect is a step.
pub(crate) async fn collect(attempt: Attempt, invoice: CollectTransfer) -> Result<(), Failure> {
    let paid = attempt.signal("paid").await?;
    let link = format!("please pay {} cents at /payments/{}", invoice.cents, paid.token());
    attempt.step("send link", || mail(&invoice.email, &link)).await?;
    let Some(cents) = paid.wait::<u32>(Duration::from_secs(3 * 86_400)).await? else {
        return Err(Failure::permanent("not paid within three days"));
    };
    // The payment counts even if this mail cannot be sent.
    let thank = || mail(&invoice.email, "thank you for your payment");
    let policy = StepPolicy::new().attempts(3).timeout(Duration::from_secs(30));
    if let Tried::Failed(error) | Tried::Unknown(error) =
        attempt.try_step("thank", policy, thank).await?
    {
        eprintln!("{error}");
    }
    let notice = format!("{} has paid {cents} cents", invoice.email);
    let notify = async |team: String| mail(&team, &notice).await;
    attempt.map("notify", TEAMS.map(String::from), 2, notify).await?;
    Ok(attempt.set_result(&invoice.cents.saturating_sub(cents.into()))?)
}

async fn mail(to: &str, text: &str) -> std::io::Result<()> {
    println!("to {to}: {text}");
    Ok(())
}

/// Starts collecting, and responds with the job's handle.
pub(crate) async fn start(
    State(shop): State<Shop>,
    Json(invoice): Json<CollectTransfer>,
) -> Result<String, Problem> {
    Ok(shop.jobs.track(invoice).await?.handle().to_string())
}

/// The bank's webhook. The bank may deliver it more than once.
pub(crate) async fn paid(
    State(shop): State<Shop>,
    Path(token): Path<String>,
    Json(cents): Json<u32>,
) -> Result<StatusCode, Problem> {
    Ok(match shop.jobs.signal(&token, &cents).await? {
        SignalOutcome::Accepted | SignalOutcome::Duplicate => StatusCode::NO_CONTENT,
        SignalOutcome::TimedOut | SignalOutcome::JobCancelled => StatusCode::GONE,
        _ => StatusCode::NOT_FOUND,
    })
}

/// Waits up to 20 s for the result: the cents that are still owed, or null if nothing was paid yet.
pub(crate) async fn owed(
    State(shop): State<Shop>,
    Path(handle): Path<awa::Handle>,
) -> Result<Json<Option<i64>>, Problem> {
    let status = shop.jobs.tracked(handle).wait(Duration::from_secs(20)).await?;
    Ok(Json(status.outcome().map(|_| status.value()).transpose()?))
}
