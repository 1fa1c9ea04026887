//! Renders the steps that carry open receipts out of a claim slot.

use awa_core::limits::RECEIPTS_CARRIED_MAX;
use awa_core::{ReceiptId, Slot};

use super::{Texts, sql, values};
use crate::Statement;
use crate::encode::Values;

pub(super) fn fence_open(sql: &Texts, slot: Slot) -> Statement {
    sql.plan_and_bind(sql!(ring, "FenceOpenReceipts").in_slot(slot), values![RECEIPTS_CARRIED_MAX])
}

pub(super) fn find_open(sql: &Texts, slot: Slot) -> Statement {
    sql.plan_and_bind(sql!(ring, "FindOpenReceipts").in_slot(slot), values![RECEIPTS_CARRIED_MAX])
}

pub(super) fn receipts(sql: &Texts, from: Slot, to: Slot, receipts: &[ReceiptId]) -> Statement {
    let values = Values::default().many(receipts.iter().map(|receipt| receipt.0)).one(to.0);
    sql.plan_and_bind(sql!(ring, "CarryReceipts").in_slot(from), values)
}
