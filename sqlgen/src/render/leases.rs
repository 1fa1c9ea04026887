//! Renders the steps for materialized leases.

use awa_core::{LeaseState, Receipt, Span};

use super::attempts::named_claims;
use super::workers::progress;
use super::{Texts, sql};
use crate::Statement;

pub(super) fn materialize(
    sql: &Texts,
    receipt: &Receipt,
    span: Span,
    state: Option<LeaseState>,
) -> Statement {
    sql.bind(
        sql!(
            "attempt/MaterializeLease",
            named_batches = named_claims(&[*receipt]),
            span_us = span.us(),
            state = state.map(LeaseState::as_str)
        )
        .in_slot(receipt.claim_slot),
    )
}

/// Planned each time, as `LeaveProgress` is.
pub(super) fn confirm_overdue(sql: &Texts, receipts: &[Receipt]) -> Statement {
    let stored = progress(receipts.iter().map(|receipt| (receipt, None)));
    sql.plan_and_bind(sql!(
        "attempt/ConfirmOverdue",
        given_progress = stored,
        receipts = receipts.iter().map(|receipt| receipt.id().0)
    ))
}
