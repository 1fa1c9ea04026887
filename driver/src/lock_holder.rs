//! Finds sessions that hold a lock for which Awa waits. Every role of the database can take advisory locks.

use std::collections::BTreeMap;

pub use awa_connect::LockHolder;
use awa_core::{BatchId, LaneId, Slot};
use awa_sqlgen::Sql;
use tokio_postgres::SimpleQueryMessage;

use crate::connect::first_row;
use crate::error::Error;
use crate::session::Session;

impl Session {
    /// Finds the session that holds `lane`, after a claim had to wait for the lane for too long.
    /// Ends a session whose client has taken no data for a while: a frozen client would keep the
    /// lane for ever. That undoes its claim, so that the jobs are available again.
    ///
    /// # Errors
    /// PostgreSQL's, for example if this role may not end the other session.
    pub async fn end_frozen_holder(&self, lane: LaneId) -> Result<Option<LockHolder>, Error> {
        let failed = |e| Error::postgres(format!("ask who holds {lane}"), e);
        let question = self.sql().lane_holder(lane, self.frozen_after().as_secs());
        let answer = self.ask(&question).await.map_err(failed)?;
        let Some(row) = first_row(&answer) else { return Ok(None) };
        let mut holder = LockHolder::read(row, 0);
        if row.get(4) == Some("t") {
            let done = self.ask(&Sql::end_backend(holder.pid())).await;
            let failed = |e| Error::postgres(format!("end the frozen session {}", holder.pid()), e);
            done.map_err(failed)?;
            holder = holder.ended();
        }
        Ok(Some(holder))
    }

    /// Finds the session that has locked tables of a slot for longest, or with `None` any table
    /// against writers.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn table_holder(&self, slot: Option<Slot>) -> Result<Option<LockHolder>, Error> {
        self.ask_for_table_holder(&self.sql().table_holder(slot)).await
    }

    /// Finds `holder` again if the same transaction still holds tables of the slot.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn still_holding(
        &self,
        slot: Slot,
        holder: &LockHolder,
    ) -> Result<Option<LockHolder>, Error> {
        let Some(transaction) = holder.transaction() else { return Ok(None) };
        let question = self.sql().table_holder_preferring(Some(slot), transaction);
        let found = self.ask_for_table_holder(&question).await?;
        Ok(found.filter(|found| {
            (found.pid(), found.transaction()) == (holder.pid(), Some(transaction))
        }))
    }

    async fn ask_for_table_holder(&self, question: &str) -> Result<Option<LockHolder>, Error> {
        let answer = self.ask(question).await;
        let answer = answer.map_err(|e| Error::postgres("ask who holds tables", e))?;
        Ok(first_row(&answer).map(|row| LockHolder::read(row, 0).with_transaction(row.get(4))))
    }

    /// Finds the other sessions that have held the fences of these claims for a while.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn fence_holders(
        &self,
        claims: &[BatchId],
    ) -> Result<BTreeMap<BatchId, LockHolder>, Error> {
        let answer = self.ask(&self.sql().fence_holders(claims)).await;
        let answer = answer.map_err(|e| Error::postgres("ask who holds claims' fences", e))?;
        let mut by_key = BTreeMap::new();
        for message in &answer {
            if let SimpleQueryMessage::Row(row) = message
                && let Some(key) = row.get(0).and_then(|key| key.parse::<u32>().ok())
            {
                by_key.insert(key, LockHolder::read(row, 1));
            }
        }
        let holder = |claim: &BatchId| by_key.get(&Sql::fence_number(*claim)).cloned();
        Ok(claims.iter().filter_map(|claim| Some((*claim, holder(claim)?))).collect())
    }
}
