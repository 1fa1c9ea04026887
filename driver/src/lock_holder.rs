//! Finds sessions that hold a lock for which Awa waits. Every role of the database can take advisory locks.

use std::collections::BTreeMap;
use std::time::Duration;

pub use awa_connect::LockHolder;
use awa_connect::TextRow;
use awa_connect::stalled::{Asker, Refused, end_stalled};
use awa_core::{BatchId, LaneId, Ring, Slot, map_of};
use awa_sqlgen::Sql;

use crate::checkout::Checkout;
use crate::error::Error;

#[allow(clippy::missing_errors_doc, reason = "each fails on a database error")]
impl Checkout<'_> {
    /// Finds the session that holds `lane`, after a claim had to wait for the lane for too long.
    /// Ends a session whose client has taken no data for a while: a frozen client would keep the
    /// lane for ever. That undoes its claim, so that the jobs are available again.
    pub async fn end_frozen_holder(&mut self, lane: LaneId) -> Result<Option<LockHolder>, Error> {
        let question = self.sql().lane_holder(lane, self.frozen_after().as_secs());
        let rows = self.find(&format!("find the holder of {lane}"), &question).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let holder = read_holder(row, 0);
        if !row.is_true(4) {
            return Ok(Some(holder));
        }
        let pid = holder.pid();
        self.query(&format!("end the frozen session {pid}"), &Sql::end_backend(pid)).await?;
        Ok(Some(holder.ended()))
    }

    /// Finds the session that has locked tables of a slot for longest, or with `None` any table
    /// against writers.
    pub async fn table_holder(&mut self, slot: Option<Slot>) -> Result<Option<LockHolder>, Error> {
        self.find_table_holder(&self.sql().table_holder(slot)).await
    }

    /// Finds the transaction that most likely keeps a slot of `ring` from being truncated.
    pub async fn slot_holder(
        &mut self,
        ring: Ring,
        slot: Slot,
    ) -> Result<Option<LockHolder>, Error> {
        self.find_table_holder(&self.sql().slot_holder(ring, slot)).await
    }

    /// Finds `holder` again if the same transaction still holds tables of the slot.
    pub async fn still_holding(
        &mut self,
        slot: Slot,
        holder: &LockHolder,
    ) -> Result<Option<LockHolder>, Error> {
        let Some(transaction) = holder.transaction() else { return Ok(None) };
        let question = self.sql().table_holder_preferring(Some(slot), transaction);
        let found = self.find_table_holder(&question).await?;
        Ok(found.filter(|h| (h.pid(), h.transaction()) == (holder.pid(), Some(transaction))))
    }

    /// Finds the other sessions that have held the fences of these claims for a while.
    pub async fn fence_holders(
        &mut self,
        claims: &[BatchId],
    ) -> Result<BTreeMap<BatchId, LockHolder>, Error> {
        let question = self.sql().fence_holders(claims);
        let rows = self.find("find the holders of claims' fences", &question).await?;
        let keyed = |row: &TextRow| Some((row.get(0)?.parse::<u32>().ok()?, read_holder(row, 1)));
        let by_key = map_of(rows.iter().filter_map(keyed));
        let holder = |claim: &BatchId| by_key.get(&Sql::fence_number(*claim)).cloned();
        Ok(map_of(claims.iter().filter_map(|claim| Some((*claim, holder(claim)?)))))
    }

    /// Ends other sessions that hold a lane, a fence or a ring while their client is frozen or gone,
    /// which rolls back their transactions. Logs each, also if this role may not end it.
    pub async fn end_stalled_clients(&mut self) {
        self.end_stalled(Refused::Lock).await;
    }

    pub(crate) async fn end_stalled(&mut self, refused: Refused) {
        let (sql, after) = (self.sql().clone(), self.frozen_after());
        end_stalled(self, &sql, after, refused).await;
    }

    async fn find_table_holder(&mut self, question: &str) -> Result<Option<LockHolder>, Error> {
        let rows = self.find("find the holder of table locks", question).await?;
        Ok(rows.first().map(|row| {
            read_holder(row, 0)
                .with_transaction(row.get(4))
                .vacuuming(row.is_true(6))
                .prepared_as(row.get(7))
        }))
    }

    /// A model has no sessions to name.
    async fn find(&mut self, doing: &str, question: &str) -> Result<Vec<TextRow>, Error> {
        if self.is_postgres() { self.query(doing, question).await } else { Ok(Vec::new()) }
    }

    /// Time without taking data after which another client counts as frozen.
    fn frozen_after(&self) -> Duration {
        self.answer_within * awa_connect::FROZEN_AFTER
    }
}

/// Reads a holder whose process id is in column `first`. Each query's sixth column is whether it waits for a standby.
fn read_holder(row: &TextRow, first: usize) -> LockHolder {
    LockHolder::read(row, first).awaiting_standby(row.is_true(5))
}

impl Asker for Checkout<'_> {
    type Error = Error;

    async fn rows(&mut self, query: &str) -> Result<Vec<TextRow>, Error> {
        self.find("end stalled clients", query).await
    }
}
