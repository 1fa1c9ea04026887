//! Queries about the server and its catalog. They are not steps, so only PostgreSQL answers them.

use awa_core::{JobId, QueueName, Slot, Xid};
use awa_sqlgen::{Inspection, Sql, Survey};
use tokio_postgres::error::SqlState;

use crate::checkout::{Checkout, number, unexpected};
use crate::error::Error;
use crate::migrate::{Found, find_missing};

/// The limit on dead rows that failed prunes leave, as a multiple of the slot's size. One prune can leave about the slot's size.
const LEFT_MAX: i64 = 2;
/// Dead rows up to this multiple of the live history in newer slots are put down to earlier slots: their
/// prunes failed up to the limit, and then carried the same rows successfully.
const EXPLAINED: i64 = LEFT_MAX + 2;

#[allow(clippy::missing_errors_doc, reason = "each fails on a database error")]
impl Checkout<'_> {
    /// Checks that this build can work on the installation, as [`crate::check`] does.
    pub async fn check(&mut self) -> Result<(), Error> {
        let schema = self.sql().schema().clone();
        Found::observe(self).await?.check(&schema)
    }

    /// Like [`Checkout::check`], but fails within seconds if a table is locked.
    pub async fn check_briefly(&mut self) -> Result<(), Error> {
        self.query("inspect the schema", &Sql::begin_look()).await?;
        let checked = self.check().await;
        checked.and(self.query("rollback", "rollback").await.map(drop))
    }

    /// Returns the tables and sequences that have been dropped. Fails within seconds if a table is locked.
    #[doc(hidden)]
    pub async fn missing_relations(&mut self) -> Result<Vec<String>, Error> {
        self.query("inspect the schema", &Sql::begin_look()).await?;
        let missing = find_missing(self).await;
        let ended = self.query("rollback", "rollback").await;
        missing.and_then(|names| ended.map(|_| names))
    }

    /// Runs one of the doctor's queries, which only read and time out after 3 s. Each row is a JSON object.
    pub async fn inspect(&mut self, look: Inspection) -> Result<Vec<String>, Error> {
        let rows = self.query(&format!("look at {look}"), &self.sql().inspect(look)).await?;
        Ok(rows.iter().filter_map(|row| row.get(0).map(str::to_owned)).collect())
    }

    /// Like [`Checkout::inspect`], for a survey of `queue`, or of all queues.
    pub async fn survey(
        &mut self,
        survey: Survey,
        queue: Option<&QueueName>,
    ) -> Result<Vec<String>, Error> {
        let rows = self.query(&format!("read {survey}"), &self.sql().survey(survey, queue)).await?;
        Ok(rows.iter().filter_map(|row| row.get(0).map(str::to_owned)).collect())
    }

    /// Like [`Checkout::inspect`], for the args, last errors and completed steps of these jobs.
    #[doc(hidden)]
    pub async fn excerpts(&mut self, jobs: &[JobId]) -> Result<Vec<String>, Error> {
        let rows = self.query("read excerpts of jobs", &self.sql().excerpts(jobs)).await?;
        Ok(rows.iter().filter_map(|row| row.get(0).map(str::to_owned)).collect())
    }

    /// Returns the oldest sealed slot of the job ring if prunes have repeatedly been rolled back, with
    /// the bytes of dead rows that they have left.
    pub async fn failed_prunes(&mut self) -> Result<Option<(Slot, i64)>, Error> {
        let rows = match self.query("look for failed prunes", &self.sql().failed_prunes()).await {
            // The prune itself will report that it is blocked.
            Err(error) if error.sqlstate() == Some(&SqlState::LOCK_NOT_AVAILABLE) => Vec::new(),
            rows => rows?,
        };
        let Some(row) = rows.iter().find(|row| row.width() == 4) else { return Ok(None) };
        let [bytes, left, live]: [i64; 3] = [number(row, 1)?, number(row, 2)?, number(row, 3)?];
        Ok((left >= LEFT_MAX * bytes + EXPLAINED * live).then_some((Slot(number(row, 0)?), left)))
    }

    /// Commits an empty transaction and returns its id, for [`crate::hold::has_replayed`].
    pub async fn replay_barrier(&mut self) -> Result<Xid, Error> {
        let doing = "commit a barrier for standbys";
        let rows = self.query(doing, &Sql::replay_barrier()).await?;
        Ok(Xid(number(rows.first().ok_or_else(|| unexpected(doing, "nothing"))?, 0)?))
    }
}
