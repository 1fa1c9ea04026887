//! Summarises the compact successes of a sealed slot (docs/internals/storage.md#summaries).

use crate::operation::{Ended, Operation, Transaction};
use crate::ring::{Ring, Slot};
use crate::step::ask::{LockRing, SummarizeSlot};

/// Summarises a slot of the queue ring, which makes counts faster. It does nothing unless the slot is sealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Summarize {
    slot: Slot,
}

impl Summarize {
    /// Summarises `slot`. [`FindUnsummarized`](crate::ask::FindUnsummarized) finds the slots where that pays off.
    #[must_use]
    pub const fn new(slot: Slot) -> Self {
        Self { slot }
    }
}

impl Operation for Summarize {
    type Outcome = ();

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<()> {
        // The lock excludes `KeepCompleted`, which removes successes from the slot.
        tx.last((LockRing { ring: Ring::Queue }, SummarizeSlot { slot: self.slot })).await?;
        Ok(())
    }
}
