//! Renders a whole claim or completion of a single job as one function call.

use awa_core::{BatchId, ClaimId, Receipt, Span, Step};

use super::attempts::{fence_key, segment_number, xid};
use super::{Texts, sql};
use crate::Statement;
use crate::template::fence_class;

/// Longer deadlines may overflow a timestamp, which only the general claim guards against.
const DEADLINE_MAX: Span = Span::from_secs(365 * 86_400);

/// `None` unless `steps` are one of those two transactions.
pub(crate) fn single(sql: &Texts, steps: &[Step]) -> Option<Statement> {
    match steps {
        [
            Step::TryLane { lane } | Step::LockLane { lane },
            Step::ReadPosition { lane: read },
            search @ Step::ClaimReady { lane: searched, .. },
            Step::ReadOwnXid,
        ] if lane == read && lane == searched => claim(sql, search),
        [Step::Fence { batches }, Step::CompleteCompact { receipts }] => {
            complete(sql, batches, &[], receipts)
        }
        [Step::FenceClaims { batches, claims }, Step::CompleteCompact { receipts }] => {
            complete(sql, batches, claims, receipts)
        }
        _ => None,
    }
}

fn claim(sql: &Texts, search: &Step) -> Option<Statement> {
    let Step::ClaimReady { lane, window, limit: limit @ 1.., deadline, worker, .. } = search else {
        return None;
    };
    let open = window.only().filter(|_| window.is_near())?;
    let has_backlog = window.frontier.is_some() && *limit > 1;
    if has_backlog || *deadline > Some(DEADLINE_MAX) {
        return None;
    }
    let (low, is_exact) = window.low_without_snapshot()?;
    Some(
        sql.bind(
            sql!(
                "session/ClaimSingle",
                class = fence_class(&sql.schema),
                lane = lane.0,
                low = low.0,
                is_exact = is_exact,
                sample_positions = window.samples.iter().map(|sample| sample.position.0),
                sample_xids = window.samples.iter().map(xid),
                is_last = *limit == 1,
                deadline_us = deadline.map(Span::us),
                segment = segment_number(open.segment),
                strays = open.strays,
                worker = worker.map(|worker| worker.0)
            )
            .in_slot(open.segment.slot),
        ),
    )
}

fn complete(
    sql: &Texts,
    batches: &[BatchId],
    claims: &[ClaimId],
    receipts: &[Receipt],
) -> Option<Statement> {
    let [receipt] = receipts else { return None };
    let claim = claims.iter().rfind(|claim| claim.batch == receipt.batch);
    (batches == [receipt.batch]).then(|| {
        sql.bind(
            sql!(
                "session/CompleteSingle",
                class = fence_class(&sql.schema),
                fence = fence_key(&receipt.batch),
                batch = receipt.batch.0,
                place = i32::from(receipt.index.get()),
                job = receipt.job.0,
                run_lease = receipt.run_lease.0,
                claimed_at = claim.map(|claim| claim.claimed_at)
            )
            .in_slot(receipt.claim_slot),
        )
    })
}
