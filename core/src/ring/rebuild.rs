//! Rebuilds the terminal counters from retryable history (`R026-26`, H38).

use alloc::vec::Vec;

use crate::damage::Miscount;
use crate::limits::{DEAD_LETTER_SLOTS, LOCK_TIMEOUT_MS};
use crate::operation::books::{balance, counted};
use crate::operation::{Ended, Operation, Transaction};
use crate::ring::{Ring, Slot};
use crate::step::ask::{
    ExcludeCounters, FindDeltas, LockRing, RebuildCounters, SetTrust, TruncateDeltas,
};

/// Recomputes the folded counters, truncates the pending deltas and trusts both again. Takes the rings that have history
/// first, so that no prune and no rollup is under way in them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Rebuild;

/// The result of a rebuild.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RebuildOutcome {
    /// Rows of retryable history that the new counters count.
    pub rows: i64,
    /// Counters that were wrong before, while they were trusted.
    pub miscounts: Vec<Miscount>,
}

impl Operation for Rebuild {
    type Outcome = RebuildOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<RebuildOutcome> {
        let exclude = ExcludeCounters { timeout_ms: LOCK_TIMEOUT_MS };
        let rings = [Ring::Queue, Ring::DeadLetter].map(|ring| LockRing { ring });
        tx.ask((rings.to_vec(), exclude)).await?;
        let ((rows, sum, miscounts), pending) = tx.ask((RebuildCounters, FindDeltas)).await?;
        counted("rows of retryable history", rows)?;
        balance("sum of the rebuilt counters", rows, sum)?;
        // Deltas that the new counters include must not be added again; the locks of
        // ExcludeCounters are those that TRUNCATE wants.
        let first = Ring::DeadLetter.first_slot().0;
        let dead = (first..first + DEAD_LETTER_SLOTS).map(Slot);
        let own = pending.into_iter().filter(|slot| Ring::of_history(*slot) == Ring::Queue);
        let clear: Vec<_> = own.chain(dead).map(|slot| TruncateDeltas { slot }).collect();
        tx.last((clear, SetTrust { trusted: true })).await?;
        Ok(RebuildOutcome { rows, miscounts })
    }
}
