//! Carrying open receipts out of a claim slot.

use std::collections::BTreeSet;

use awa_core::limits::RECEIPTS_CARRIED_MAX;
use awa_core::{ReceiptId, Reply, Ring, Slot};

use crate::lock::{Key, Mode, Rel, SessionId};
use crate::rows::{Claim, Taken};
use crate::table::View;
use crate::{Done, Mutation, World};

impl World {
    /// The batch or row-local claim that holds a receipt which `slot` issued, and its attempt.
    pub(crate) fn claim_of<'a>(
        &'a self,
        view: &'a View,
        slot: Slot,
        receipt: ReceiptId,
    ) -> Option<(&'a Claim, &'a Taken)> {
        self.tables.claims.seen(view).find_map(|c| Some((c, c.attempt(slot, receipt)?)))
    }

    pub(crate) fn open_in(&self, view: &View, slot: Slot) -> Vec<ReceiptId> {
        self.open_claims(view, |c| c.slot == slot).into_keys().collect()
    }

    /// The slot that stores each open receipt that was carried.
    #[must_use]
    pub fn carried_slots(&self) -> Vec<Slot> {
        let view = self.committed();
        self.open_claims(&view, |c| c.carried.is_some()).values().map(|(c, _)| c.slot).collect()
    }

    pub(crate) fn has_batch(&self, view: &View, slot: Slot) -> bool {
        self.tables.claims.seen(view).any(|c| c.slot == slot && c.carried.is_none())
    }

    /// The listed receipts of a slot, each as a row-local claim.
    fn row_local(&self, view: &View, slot: Slot, receipts: &[ReceiptId]) -> Vec<Claim> {
        let mut rows = Vec::new();
        for claim in self.tables.claims.seen(view).filter(|c| c.slot == slot) {
            for (place, taken) in claim.jobs.iter().enumerate() {
                let receipt = claim.receipt(place);
                if receipts.contains(&receipt.id()) {
                    let (jobs, carried) = (vec![taken.clone()], Some(receipt));
                    rows.push(Claim { jobs, carried, ..*claim });
                }
            }
        }
        rows
    }

    /// The open receipts of a slot, or those that were open `earlier`. None unless a prune may carry them all.
    fn carriable(
        &mut self,
        s: SessionId,
        slot: Slot,
        earlier: Option<Vec<ReceiptId>>,
    ) -> Done<Vec<ReceiptId>> {
        self.hold(s, Rel::of_ring(Ring::Claim), slot, Mode::AccessShare)?;
        let view = self.view(s);
        let open = earlier.unwrap_or_else(|| self.open_in(&view, slot));
        let carries = open.len() as i64 <= RECEIPTS_CARRIED_MAX;
        Ok(if carries { open } else { Vec::new() })
    }

    pub(crate) fn find_open_receipts(&mut self, s: SessionId, slot: Slot) -> Done<Reply> {
        self.carriable(s, slot, None).map(Reply::ReceiptsFound)
    }

    /// The SQL takes its snapshot before its fences, but a step is atomic here. To leave the same
    /// gap, it lists the receipts that were open at the preceding `CountClaims`.
    pub(crate) fn fence_open_receipts(&mut self, s: SessionId, slot: Slot) -> Done<Reply> {
        let earlier = self.txn(s).earlier_open.clone();
        let open = self.carriable(s, slot, earlier)?;
        self.txn(s).earlier_open = None;
        let mut is_fenced = true;
        if self.mutation != Mutation::CarryUnfenced {
            let rows = self.row_local(&self.view(s), slot, &open);
            for batch in rows.iter().map(|row| row.batch).collect::<BTreeSet<_>>() {
                is_fenced &= self.lock(s, Key::Fence(batch)).is_ok();
            }
        }
        Ok(Reply::ReceiptsFound(if is_fenced { open } else { Vec::new() }))
    }

    pub(crate) fn carry_receipts(
        &mut self,
        s: SessionId,
        (from, to): (Slot, Slot),
        receipts: &[ReceiptId],
    ) -> Done<Reply> {
        self.hold(s, Rel::of_ring(Ring::Claim), from, Mode::AccessShare)?;
        self.write(s, &[Rel::Claims], to)?;
        let view = self.view(s);
        let closed = self.closed(&view);
        let mut carried = Vec::new();
        for row in self.row_local(&view, from, receipts) {
            let receipt = row.receipt(0);
            let is_forgotten =
                self.mutation == Mutation::SecondCarryForgets && receipt.claim_slot != from;
            let is_closed =
                closed.contains(&receipt.id()) && self.mutation != Mutation::ClosedReceiptCarried;
            if !is_closed && !is_forgotten {
                let by = self.xid(s);
                self.tables.claims.insert(by, Claim { slot: to, ..row });
            }
            // A forgotten receipt is reported too, or the prune would notice.
            carried.extend((!is_closed).then(|| receipt.id()));
        }
        carried.sort_unstable();
        Ok(Reply::ReceiptsFound(carried))
    }
}
