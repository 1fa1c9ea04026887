//! Renders a whole claim, completion or retry of a single job as one function call.

use awa_core::limits::ERRORS_KEPT_MAX;
use awa_core::{Ending, Exit, Receipt, Span, Step};

use super::attempts::{fence_key, segment_number, store_result, xid};
use super::{Query, Texts, sql};
use crate::Statement;
use crate::template::fence_class;

/// Longer deadlines may overflow a timestamp, which only the general claim guards against.
const DEADLINE_MAX: Span = Span::from_secs(365 * 86_400);

/// `None` unless `steps` are one of those transactions.
pub(crate) fn single(sql: &Texts, steps: &[Step]) -> Option<Statement> {
    match steps {
        [
            Step::TryLane { lane } | Step::LockLane { lane },
            Step::ReadPosition { lane: read },
            search @ Step::ClaimReady { lane: searched, .. },
            Step::ReadOwnXid,
        ] if lane == read && lane == searched => claim(sql, search),
        [fence, outcome] => close(sql, fence, outcome),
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

fn close(sql: &Texts, fence: &Step, outcome: &Step) -> Option<Statement> {
    let (query, receipt) = match outcome {
        Step::CompleteCompact { receipts } => {
            let [receipt] = &receipts[..] else { return None };
            let attempt = fenced_attempt(sql, fence, receipt)?;
            (sql!("session/CompleteSingle", open_single = attempt), receipt)
        }
        Step::CompleteWithResult { receipt, value } => {
            return Some(sql.bind(sql!(
                "session/ResultSingle",
                open_single = fenced_attempt(sql, fence, receipt)?,
                store_result = store_result(receipt, value.as_deref())
            )));
        }
        Step::CloseAttempts { exits } => {
            let [Exit { receipt, ending: Ending::Retry { error, delay } }] = &exits[..] else {
                return None;
            };
            let query = sql!(
                "session/RetrySingle",
                open_single = fenced_attempt(sql, fence, receipt)?,
                error = error.as_str(),
                delay_us = delay.us(),
                errors_kept = ERRORS_KEPT_MAX as i64
            );
            (query, receipt)
        }
        _ => return None,
    };
    Some(sql.bind(query.in_slot(receipt.claim_slot)))
}

/// `None` unless `fence` takes exactly the fence of this attempt.
fn fenced_attempt(sql: &Texts, fence: &Step, receipt: &Receipt) -> Option<Query> {
    let (batches, claims) = match fence {
        Step::Fence { batches } => (batches, &[][..]),
        Step::FenceClaims { batches, claims } => (batches, &claims[..]),
        _ => return None,
    };
    let claim = claims.iter().rfind(|claim| claim.batch == receipt.batch);
    (*batches == [receipt.batch]).then(|| {
        sql!(
            "leaf/open_single",
            class = fence_class(&sql.schema),
            fence = fence_key(&receipt.batch),
            batch = receipt.batch.0,
            place = i32::from(receipt.index.get()),
            job = receipt.job.0,
            run_lease = receipt.run_lease.0,
            claimed_at = claim.map(|claim| claim.claimed_at)
        )
    })
}
