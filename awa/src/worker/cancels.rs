//! Drops claimed jobs that were cancelled before their claim.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::admission::CancelCheck;
use awa_driver::core::ask::FindAttempt;
use awa_driver::core::ops::{CancelClaimed, ClaimOutcome};
use awa_driver::core::{ClaimedJob, Refusal};
use tokio::time::Instant;

use crate::client::Client;

/// Pause before it is asked again whether claimed jobs are cancelled.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// Leaves out claimed jobs whose cancel a caller's transaction has committed before the claim: their attempts are ended, and no
/// handler begins. Tries again as long as the worker may run the jobs, and no longer: after that they are handed back.
pub(crate) async fn honour_cancels(
    client: &Client,
    mut outcome: Result<ClaimOutcome, Refusal>,
    is_covered: impl Fn(Instant) -> bool,
) -> Result<ClaimOutcome, Refusal> {
    if let Ok(ClaimOutcome::Claimed { jobs, requests, attempted_at, .. }) = &mut outcome {
        drop_cancelled(client, jobs, (*requests, *attempted_at), is_covered).await;
    }
    outcome
}

/// Does that for the jobs of any claim, given whether it saw `requests`.
pub(crate) async fn drop_cancelled(
    client: &Client,
    jobs: &mut Vec<ClaimedJob>,
    (requests, attempted_at): (bool, awa_driver::core::Instant),
    is_covered: impl Fn(Instant) -> bool,
) {
    let mut check = CancelCheck::new(requests);
    while check.is_due(jobs, || is_covered(Instant::now())) {
        if let Err(error) = leave_cancelled(client, &mut check, jobs, attempted_at).await {
            client.log_failed("checking whether claimed jobs are cancelled", &error);
            check.handle_failed();
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }
}

/// Sends the requests of one check.
async fn leave_cancelled(
    client: &Client,
    check: &mut CancelCheck,
    jobs: &mut Vec<ClaimedJob>,
    claimed_at: awa_driver::core::Instant,
) -> Result<(), Error> {
    let receipts = jobs.iter().map(|job| job.receipt).collect();
    let cancelled = client.run_settled(CancelClaimed { receipts }.claimed_at(claimed_at)).await?;
    if check.handle_cancelled(jobs, &cancelled) {
        let find: Vec<_> = jobs.iter().map(|job| FindAttempt { job: job.receipt.job }).collect();
        let found = client.run_settled(find).await?.into_iter().flatten();
        check.handle_open(jobs, found.map(|(receipt, _)| receipt));
    }
    Ok(())
}
