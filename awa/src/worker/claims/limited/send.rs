//! Sends a limited claim: in one flush if the server can decide it, and otherwise stepwise.

use awa_driver::core::flow::PAGE;
use awa_driver::core::ops::{ClaimLimited, FailUnclaimable, LimitedOutcome};
use awa_driver::core::{Instant, Refusal};
use awa_driver::{Checkout, Error};

use crate::worker::claims::eras::{Era, KnownHistory, UNAVAILABLE};

pub(super) struct Sent {
    pub(super) outcome: Result<LimitedOutcome, Refusal>,
    /// Whether a claim in one flush failed because a function is missing, or the role cannot execute it.
    pub(super) lacks_function: bool,
}

/// Runs a claim, and fails any unreadable jobs that are in its way (H87).
pub(super) async fn send(
    session: &mut Checkout<'_>,
    history: &KnownHistory,
    era: Option<Era>,
    claim: ClaimLimited,
    is_routine: bool,
) -> Result<Sent, Error> {
    let claim = claim.verifying(era.and_then(Era::history));
    let mut lacks_function = false;
    if is_routine {
        let sending = history.begin_claim(era);
        match session.run(claim.clone().confirming(sending.confirmation()).in_one_flush()).await {
            Ok(Ok(LimitedOutcome::Again)) => {}
            Err(error) if error.sqlstate().is_some_and(|code| UNAVAILABLE.contains(code)) => {
                tracing::warn!(error = %format_args!("{error:#}"), "cannot call the function that applies limits, so each claim takes more round trips (the limits still apply); run `awa migrate` if it is missing, or apply `awa grants worker`");
                lacks_function = true;
            }
            result => {
                return Ok(Sent { outcome: sending.end(result, attempted_at)?, lacks_function });
            }
        }
    }
    let sending = history.begin_claim(era);
    let result = session.run(claim.confirming(sending.confirmation())).await;
    let outcome = sending.end(result, attempted_at)?;
    // An unavailable confirmation ends this claim as a conflict, and may have been all that the first one lacked.
    lacks_function &= outcome != Err(Refusal::Conflict);
    if let Ok(LimitedOutcome::Unreadable(lane)) = outcome {
        let failed = session.run(FailUnclaimable::new(lane, PAGE)?).await?;
        for job in failed.map_err(|why| Error::refused("end unreadable jobs", why))? {
            tracing::warn!(%job, "a job failed permanently: its row is unreadable, so it cannot be claimed");
        }
    }
    Ok(Sent { outcome, lacks_function })
}

const fn attempted_at(outcome: &LimitedOutcome) -> Option<Instant> {
    if let LimitedOutcome::Claimed(claim) = outcome { Some(claim.attempted_at) } else { None }
}
