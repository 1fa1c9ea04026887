//! Measures the dead rows that failed prunes have left, for callers that don't remember the failures.

use awa_core::Slot;
use tokio_postgres::error::SqlState;

use crate::error::Error;
use crate::sequences::number;
use crate::session::Session;

/// The limit on those rows, as a multiple of the slot's size. One prune can leave about the slot's size.
const LEFT_MAX: i64 = 2;
/// Dead rows up to this multiple of the live history in newer slots are put down to earlier slots: their
/// prunes failed up to the limit, and then carried the same rows successfully.
const EXPLAINED: i64 = LEFT_MAX + 2;

impl Session {
    /// Returns the oldest sealed slot of the job ring if prunes have repeatedly been rolled back, with
    /// the bytes of dead rows that they have left.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn failed_prunes(&self) -> Result<Option<(Slot, i64)>, Error> {
        let rows =
            match self.rows_of("look for failed prunes", &self.sql().failed_prunes(), 4).await {
                // The prune itself will report that it is blocked.
                Err(error) if error.sqlstate() == Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                    return Ok(None);
                }
                rows => rows?,
            };
        let Some(row) = rows.first() else { return Ok(None) };
        let (slot, bytes, left, live) =
            (number(row, 0)?, number(row, 1)?, number(row, 2)?, number(row, 3)?);
        Ok((left >= LEFT_MAX * bytes + EXPLAINED * live).then_some((Slot(slot as i32), left)))
    }
}
