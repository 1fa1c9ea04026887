//! Renders the steps that identify a claim by its time as well as its id.

use awa_core::{AttemptId, BatchId, ClaimId, WorkerId};

use super::attempts::{self, fence_keys};
use super::{Texts, sql};
use crate::Statement;

pub(super) fn fence_claims(sql: &Texts, batches: &[BatchId], claims: &[ClaimId]) -> Statement {
    let member = |claim: &ClaimId| format!("\"{}\":{}", claim.batch.0, claim.claimed_at.unix_us());
    let times = format!("{{{}}}", claims.iter().map(member).collect::<Vec<_>>().join(","));
    sql.bind(sql!("attempt/FenceClaims", keys = fence_keys(batches), claim_times = times.as_str()))
}

pub(super) fn fence_attempt(
    sql: &Texts,
    attempt: &AttemptId,
    worker: Option<WorkerId>,
) -> Statement {
    sql.bind(
        sql!(
            "attempt/FenceClaimedAttempt",
            FenceAttempt = attempts::fence_attempt(&attempt.receipt, worker),
            claimed_at = attempt.claimed_at
        )
        .in_slot(attempt.receipt.claim_slot),
    )
}

/// Planned each time: the table is now empty, now full.
pub(super) fn save_progress(
    sql: &Texts,
    worker: WorkerId,
    of: &[(AttemptId, Option<String>)],
) -> Statement {
    let attempts = || of.iter().map(|(attempt, _)| attempt);
    sql.plan_and_bind(sql!(
        "attempt/SaveClaimedProgress",
        worker = worker.0,
        jobs = attempts().map(|attempt| attempt.receipt.job.0),
        run_leases = attempts().map(|attempt| attempt.receipt.run_lease.0),
        progress = of.iter().map(|(_, value)| value.as_deref()),
        batches = attempts().map(|attempt| attempt.receipt.batch.0),
        claimed_at = attempts().map(|attempt| attempt.claimed_at)
    ))
}

pub(super) fn find_lost_claims(sql: &Texts, claims: &[ClaimId]) -> Statement {
    sql.plan_and_bind(sql!(
        "attempt/FindLostClaims",
        batches = claims.iter().map(|claim| claim.batch.0),
        claimed_at = claims.iter().map(|claim| claim.claimed_at)
    ))
}
