//! Handles what can block a claim: a frozen holder of the lane, or unreadable jobs.

use awa_driver::core::admission::{ClaimRecovery, recover_claim};
use awa_driver::core::ops::{Claim, ClaimOutcome, FailUnclaimable, LaneLock};
use awa_driver::core::{Instant, LaneId, Refusal, Span, Window, WorkerId, limits};
use awa_driver::{Checkout, Error};

use super::eras::{Era, KnownHistory};
use crate::client::Client;

/// Logs which session kept a claim waiting, and ends that session if its client is frozen.
pub(super) async fn tell_holder(client: &Client, session: &mut Checkout<'_>, lane: LaneId) {
    let is_due = |cause: String| client.is_warning_due(&format!("claiming from {lane}"), &cause);
    match session.end_frozen_holder(lane).await {
        Ok(Some(holder)) if holder.was_ended() || is_due(holder.pid().to_string()) => {
            tracing::warn!(%lane, %holder, "a claim was blocked by another session's lock; retrying")
        }
        Err(error) if is_due(error.to_string()) => {
            tracing::warn!(%lane, error = %format_args!("{error:#}"), "a claim was blocked by another session's lock; retrying");
        }
        Ok(Some(_)) | Err(_) => tracing::debug!(%lane, "a claim is still blocked"),
        Ok(None) => tracing::debug!(%lane, "a claim waited for a session that is done by now"),
    }
}

/// Claims jobs. If the server refuses to read some jobs' rows, those jobs are failed before the
/// claim is tried again, so that none of them blocks its lane (H87). Also returns the window that
/// the last claim used.
pub(super) async fn claim_readable(
    session: &mut Checkout<'_>,
    history: &KnownHistory,
    lane: LaneId,
    (mut from, era): (Window, Option<Era>),
    (rows, lock): (u16, LaneLock),
    deadline: Option<Span>,
    worker: WorkerId,
) -> Result<(Window, Result<ClaimOutcome, Refusal>), Error> {
    loop {
        let bytes_max = limits::CLAIM_BYTES_MAX;
        let claim = Claim::new(lane, from.clone(), rows.into(), bytes_max, deadline)?.by(worker);
        let claim = claim.locking(lock).verifying(era.and_then(Era::history));
        let sending = history.begin_claim(era);
        let result = session.run(claim.confirming(sending.confirmation())).await;
        let error = match sending.end(result, attempted_at) {
            Ok(outcome) => return Ok((from, outcome)),
            Err(error) => error,
        };
        let mut failed = None;
        loop {
            match recover_claim(error.is_invalid_data(), failed.as_deref()) {
                ClaimRecovery::FailUnreadable => {
                    let ended = session.run(FailUnclaimable::new(lane, rows.into())?).await?;
                    failed = Some(ended.map_err(|why| Error::refused("end unreadable jobs", why))?);
                }
                ClaimRecovery::ClaimAgain => break,
                ClaimRecovery::GiveUp => return Err(error),
            }
        }
        let error = format!("{error:#}");
        for job in failed.into_iter().flatten() {
            tracing::warn!(%job, %error, "a job failed permanently: its row is unreadable, so it cannot be claimed");
        }
        from = Window::default();
    }
}

const fn attempted_at(outcome: &ClaimOutcome) -> Option<Instant> {
    match outcome {
        ClaimOutcome::Claimed { attempted_at, .. } => Some(*attempted_at),
        ClaimOutcome::Rotated { .. } => None,
    }
}
