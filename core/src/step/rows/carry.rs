//! Steps that carry open receipts out of a claim slot.

macro_rules! rows { ($($rest:tt)*) => { table! { $($rest)*
    /// Find the open receipts of the claim slot and take their fences, without waiting. Returns none unless all can be carried:
    /// the installation is activated, they are few, no older worker claimed any of them, and every fence is free.
    FenceOpenReceipts { slot: Slot } -> ReceiptsFound [waits]: "fence the open receipts of {slot}";
    /// Copy the receipts that are still open to row-local claims in the open slot, and return them. Under their fences.
    CarryReceipts { from: Slot, to: Slot, receipts: Vec<crate::ReceiptId> } -> ReceiptsFound:
        "carry {} receipts of {from} to {to}", receipts.len();
} } }
pub(in crate::step) use rows;
