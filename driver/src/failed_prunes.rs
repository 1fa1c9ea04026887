//! Measures the dead rows that failed prunes have left, for callers that don't remember the failures.

use awa_core::Slot;

use crate::error::Error;
use crate::sequences::number;
use crate::session::Session;

/// The limit on those rows, as a multiple of the slot's size. One prune can leave about the slot's size.
const LEFT_MAX: i64 = 2;

impl Session {
    /// Returns the oldest sealed slot of the job ring if prunes have repeatedly been rolled back, with
    /// the bytes of dead rows that they have left.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn failed_prunes(&self) -> Result<Option<(Slot, i64)>, Error> {
        let rows = self.rows_of("look for failed prunes", &self.sql().failed_prunes(), 3).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let (slot, bytes, left) = (number(row, 0)?, number(row, 1)?, number(row, 2)?);
        Ok((left >= LEFT_MAX * bytes).then_some((Slot(slot as i32), left)))
    }
}
