//! Explicit table locks, taken from core's list. Only these come from core: the World keeps its own
//! lists of what each statement reads, writes and truncates, so a lock that core omits shows as a race.

use awa_core::locks::{LockMode, Relation, TableLock};
use awa_core::{Reply, Ring, Slot, Step};

use super::lock::{Key, Mode, Rel, SessionId};
use super::{Done, Stop, World};

impl World {
    /// Takes the step's table locks within its timeout.
    pub(super) fn exclude(&mut self, s: SessionId, step: &Step) -> Done<Reply> {
        let got = self.lock_tables(s, step);
        let reply = self.bounded(s, got)?;
        // PostgreSQL logs exclusive locks for standbys, which assigns a transaction id.
        if step.table_locks().iter().any(|lock| lock.mode == LockMode::AccessExclusive) {
            self.xid(s);
        }
        Ok(reply)
    }

    /// Waits, within the step's timeout, until no other session holds a child of the slot.
    pub(super) fn await_holders(&mut self, s: SessionId, ring: Ring, slot: Slot) -> Done<Reply> {
        let holders = |rel: &Rel| self.locks.in_way(s, &Key::Child(*rel, slot), Mode::Exclusive);
        let holders = Rel::of_ring(ring).iter().map(holders).find(|on| !on.is_empty());
        self.bounded(s, holders.map_or(Ok(()), |on| Err(Stop::Waits(on))))
    }

    pub(super) fn lock_tables(&mut self, s: SessionId, step: &Step) -> Done<()> {
        for lock in step.table_locks() {
            let Some(key) = key(lock) else { continue };
            let mode = match lock.mode {
                LockMode::Share => Mode::Share,
                // Readers of the retention settings take no lock here.
                LockMode::ShareRowExclusive | LockMode::AccessExclusive => Mode::Exclusive,
            };
            self.locks.take(s, key, mode).map_err(Stop::Waits)?;
        }
        Ok(())
    }
}

/// `None` for the parent of partitions, which the World doesn't have.
fn key(lock: TableLock) -> Option<Key> {
    let rel = match lock.relation {
        Relation::Counters => return Some(Key::LiveCounts),
        Relation::RetentionSettings => return Some(Key::Retention),
        Relation::Ready => Rel::Ready,
        Relation::Tombstones => Rel::Tombstones,
        Relation::Evidence => Rel::Evidence,
        Relation::Completions => Rel::Compact,
        Relation::HiddenCompletions => Rel::Hidden,
        Relation::History => Rel::Done,
        Relation::Deltas => Rel::Deltas,
        Relation::ClaimBatches | Relation::Claims => Rel::Claims,
        Relation::ClosureBatches => Rel::ClosureBatches,
        Relation::Closures => Rel::Closures,
        Relation::Leases => Rel::Leases,
    };
    Some(Key::Child(rel, lock.slot?))
}
