//! Steps for materialized leases.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    /// Give an open attempt a lease in the open lease slot, replacing its previous lease (`R026-08`). The deadline becomes at
    /// least `span` from now, unless the claim has none. Without a `state`, the attempt keeps its own. Under the claim's fence.
    MaterializeLease { receipt: Receipt, span: Span, state: Option<crate::LeaseState> } -> LeaseMaterialized [waits]:
        "lease {} for {span}{}", receipt.id(), If(", as ", state.as_ref());
    /// Leave the stored progress of overdue attempts, as `LeaveProgress` does, and make later steps of the transaction skip
    /// claims in which one of them has been extended since the snapshot of `FindOverdue`. Under the claims' fences.
    ConfirmOverdue { receipts: Vec<Receipt> } -> Marked:
        "confirm that {} attempts are overdue, and leave their progress", receipts.len();
} } }
pub(in crate::step) use rows;
