//! Sends a limited claim, and sizes it once it has the queue's lock.

use awa_driver::core::flow::{PAGE, Room};
use awa_driver::core::ops::{ClaimLimited, Ended, FailUnclaimable, LimitedOutcome};
use awa_driver::core::{Instant, Operation, Refusal, Transaction};
use awa_driver::{Checkout, Error};
use tokio::sync::watch;

use crate::worker::claims::eras::{Era, KnownHistory};

/// A claim that takes the room which the worker has when the reads return.
struct SizedLate {
    claim: ClaimLimited,
    room: watch::Receiver<Room>,
}

impl Operation for SizedLate {
    type Outcome = LimitedOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<LimitedOutcome> {
        let locked = self.claim.lock(tx).await?;
        let room = *self.room.borrow();
        locked.serve(tx, room).await
    }
}

/// Runs a claim, and fails any unreadable jobs that are in its way (H87).
pub(super) async fn send(
    session: &mut Checkout<'_>,
    history: &KnownHistory,
    era: Option<Era>,
    claim: ClaimLimited,
    room: watch::Receiver<Room>,
) -> Result<Result<LimitedOutcome, Refusal>, Error> {
    let sending = history.begin_claim(era);
    let claim = claim.verifying(era.and_then(Era::history)).confirming(sending.confirmation());
    let result = session.run(SizedLate { claim, room }).await;
    // Its confirmation cannot expire, so a conflict is no reason to stop confirming. A job has vanished, or the history has changed.
    if let Ok(Err(Refusal::Conflict)) = result {
        history.forget();
        return result;
    }
    let outcome = sending.end(result, attempted_at)?;
    if let Ok(LimitedOutcome::Unreadable(lane)) = outcome {
        let failed = session.run(FailUnclaimable::new(lane, PAGE)?).await?;
        for job in failed.map_err(|why| Error::refused("end unreadable jobs", why))? {
            tracing::warn!(%job, "a job failed permanently: its row is unreadable, so it cannot be claimed");
        }
    }
    Ok(outcome)
}

const fn attempted_at(outcome: &LimitedOutcome) -> Option<Instant> {
    if let LimitedOutcome::Claimed(claim) = outcome { Some(claim.attempted_at) } else { None }
}
