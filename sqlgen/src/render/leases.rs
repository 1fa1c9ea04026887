//! Renders the steps for materialized leases.

use awa_core::{LeaseState, Receipt, Span};

use super::attempts::{named_claims, runs};
use super::{Texts, sql};
use crate::Statement;

pub(super) fn materialize(
    sql: &Texts,
    receipt: &Receipt,
    span: Span,
    state: Option<LeaseState>,
) -> Statement {
    let values = named_claims(&[*receipt]).one(span.us()).one(state.map(LeaseState::as_str));
    sql.bind(sql!(attempt, "MaterializeLease").in_slot(receipt.claim_slot), values)
}

/// Planned each time, as `LeaveProgress` is.
pub(super) fn confirm_overdue(sql: &Texts, receipts: &[Receipt]) -> Statement {
    let values = runs(receipts)
        .many(receipts.iter().map(|_| None::<&str>))
        .many(receipts.iter().map(|receipt| receipt.id().0));
    sql.plan_and_bind(sql!(attempt, "ConfirmOverdue"), values)
}
