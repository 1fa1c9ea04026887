//! Renders the steps that identify a claim by its time as well as its id.

use awa_core::{AttemptId, BatchId, ClaimId, WorkerId};

use super::attempts::{attempt_keys, fence_keys};
use super::{Texts, sql, values};
use crate::Statement;

pub(super) fn fence_claims(sql: &Texts, batches: &[BatchId], claims: &[ClaimId]) -> Statement {
    let member = |claim: &ClaimId| format!("\"{}\":{}", claim.batch.0, claim.claimed_at.unix_us());
    let times = format!("{{{}}}", claims.iter().map(member).collect::<Vec<_>>().join(","));
    sql.bind(sql!(attempt, "FenceClaims"), fence_keys(batches).one(times.as_str()))
}

pub(super) fn fence_attempt(
    sql: &Texts,
    attempt: &AttemptId,
    worker: Option<WorkerId>,
) -> Statement {
    let values = attempt_keys(&attempt.receipt, worker).one(attempt.claimed_at);
    sql.bind(sql!(attempt, "FenceClaimedAttempt").in_slot(attempt.receipt.claim_slot), values)
}

/// Planned each time: the table is now empty, now full.
pub(super) fn save_progress(
    sql: &Texts,
    worker: WorkerId,
    of: &[(AttemptId, Option<String>)],
) -> Statement {
    let attempts = || of.iter().map(|(attempt, _)| attempt);
    let values = values![worker.0]
        .many(attempts().map(|attempt| attempt.receipt.job.0))
        .many(attempts().map(|attempt| attempt.receipt.run_lease.0))
        .many(of.iter().map(|(_, value)| value.as_deref()))
        .many(attempts().map(|attempt| attempt.receipt.batch.0))
        .many(attempts().map(|attempt| attempt.claimed_at));
    sql.plan_and_bind(sql!(attempt, "SaveClaimedProgress"), values)
}

pub(super) fn find_lost_claims(sql: &Texts, claims: &[ClaimId]) -> Statement {
    let values = values![]
        .many(claims.iter().map(|claim| claim.batch.0))
        .many(claims.iter().map(|claim| claim.claimed_at));
    sql.plan_and_bind(sql!(attempt, "FindLostClaims"), values)
}
