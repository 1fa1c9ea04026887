//! Advances sequences that are behind their rows, and requeues jobs that claims would pass over
//! (H73).
//!
//! Sequences go back in a switchover by logical replication, which doesn't copy them, and in some restores. New
//! jobs then get positions that count as spent, where no claim looks. Prune counts each slot's jobs and keeps a
//! slot that has such jobs (`awa_core::Fault::PassedOver`); this module finds and requeues them before that.

use std::fmt;

use awa_core::{Fault, JobId, LaneId, Slot, limits};
use awa_sqlgen::Sql;
use tokio_postgres::Client;

use crate::checkout::{Checkout, number};
use crate::error::Error;
use crate::interface::TextRow;

/// A sequence whose last value is smaller than the largest in a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Behind {
    name: String,
    last: i64,
    needed: i64,
}

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is at {}, and rows have values up to {}", self.name, self.last, self.needed)
    }
}

/// A job that no claim would have found, appended to its lane again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requeued {
    /// The id that its producer got.
    pub was: JobId,
    /// Its id now. The old one may be an older job's, too.
    pub now: JobId,
    /// Its lane.
    pub lane: LaneId,
}

/// Jobs that were passed over but can't be told from other jobs without traces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Undecided {
    /// The slot, which is not pruned while it has such jobs.
    pub slot: Slot,
    /// Their lane.
    pub lane: LaneId,
    /// The number of jobs.
    pub jobs: i64,
}

/// The result of one repair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// Sequences that were moved forwards.
    pub advanced: Vec<Behind>,
    /// Jobs that were requeued.
    pub requeued: Vec<Requeued>,
    /// Jobs that could not be requeued.
    pub undecided: Vec<Undecided>,
    /// Pass this to the next repair: open transactions may still add such jobs. `None`: there are none.
    pub witness: Option<Witness>,
}

/// A transaction id drawn after the sequences were repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Witness(u64);

/// Logs a fault for each sequence that is behind its rows, if sequences look as if they had been
/// set back. Takes no lock and changes nothing: the worker that does the maintenance repairs them.
/// If the role may not read the tables, nothing is reported, which is no error.
pub async fn report_behind(client: &Client, sql: &Sql) {
    crate::session::borrow(client, sql).report_sequences_behind().await;
}

impl Behind {
    fn read(row: &TextRow) -> Result<Self, Error> {
        let name = row.get(0).unwrap_or_default().to_owned();
        Ok(Self { name, last: number(row, 1)?, needed: number(row, 2)? })
    }

    fn log(&self) {
        tracing::error!(
            sequence = self.name,
            last = self.last,
            needed = self.needed,
            "a sequence is behind its rows, as after a switchover by logical replication: new jobs would not run. The \
             worker that does the maintenance repairs it within a minute"
        );
    }
}

impl Checkout<'_> {
    /// Finds the sequences that are behind their rows. Takes no lock and changes nothing.
    ///
    /// # Errors
    /// PostgreSQL's, for example if this role may not read the tables.
    pub async fn sequences_behind(&mut self) -> Result<Vec<Behind>, Error> {
        let doing = "compare sequences with their rows";
        let rows = self.rows_of(doing, &self.sql().sequences_behind(), 3).await?;
        rows.iter().map(Behind::read).collect()
    }

    /// Whether no claim would find the unclaimed row of `slot` at `position`.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn is_passed_over(&mut self, slot: Slot, position: i64) -> Result<bool, Error> {
        let doing = "look for a job that was passed over";
        let rows = self.rows_of(doing, &self.sql().is_passed_over(slot, position), 1).await?;
        Ok(rows.first().is_some_and(|row| row.get(0) == Some("t")))
    }

    /// Advances sequences that are behind, and requeues the jobs of all slots that claims would
    /// pass over. `witness` is the last repair's. Safe to repeat, and to run beside other repairs.
    ///
    /// # Errors
    /// PostgreSQL's, for example if a lock was not free within 5 s. Finished parts are kept: repeat the call.
    pub async fn repair_sequences(&mut self, witness: Option<Witness>) -> Result<Repaired, Error> {
        let advanced =
            self.rows_of("move sequences forwards", &self.sql().advance_sequences(), 4).await?;
        let advanced = advanced.iter().map(Behind::read).collect::<Result<_, _>>()?;
        let witness = match witness {
            Some(witness) => witness,
            None => {
                let drawn = self.rows_of("draw a transaction id", &Sql::witness(), 1).await?;
                let row = drawn.first().ok_or_else(|| unexpected("no row".to_owned()))?;
                Witness(number(row, 0)?)
            }
        };
        // Asked before the search for jobs, so that the search sees all jobs of transactions that have ended.
        let settled =
            self.rows_of("ask for open transactions", &Sql::is_settled(witness.0), 1).await?;
        let is_settled = settled.first().is_some_and(|row| row.get(0) == Some("t"));
        let witness = (!is_settled).then_some(witness);
        let mut repaired = Repaired { advanced, witness, ..Repaired::default() };
        for slot in (0..limits::QUEUE_SLOTS).map(Slot) {
            self.requeue(slot, &mut repaired).await?;
        }
        Ok(repaired)
    }

    async fn requeue(&mut self, slot: Slot, repaired: &mut Repaired) -> Result<(), Error> {
        let doing = "look for jobs that were passed over";
        for found in self.rows_of(doing, &self.sql().passed_over(slot), 2).await? {
            let (lane, jobs) = (LaneId(number(&found, 0)?), number(&found, 1)?);
            let text = self.sql().requeue_passed_over(slot, lane);
            let moved = self.rows_of("queue jobs again that were passed over", &text, 2).await?;
            // No rows can also mean that another process requeued them first.
            if moved.is_empty() && self.has_passed_over(slot, lane).await? {
                repaired.undecided.push(Undecided { slot, lane, jobs });
            }
            for row in &moved {
                let (was, now) = (JobId(number(row, 0)?), JobId(number(row, 1)?));
                repaired.requeued.push(Requeued { was, now, lane });
            }
        }
        Ok(())
    }

    async fn has_passed_over(&mut self, slot: Slot, lane: LaneId) -> Result<bool, Error> {
        let doing = "look for jobs that were passed over";
        let found = self.rows_of(doing, &self.sql().passed_over(slot), 2).await?;
        let lanes: Result<Vec<i64>, _> = found.iter().map(|row| number(row, 0)).collect();
        Ok(lanes?.contains(&lane.0))
    }

    async fn rows_of(
        &mut self,
        doing: &str,
        text: &str,
        columns: usize,
    ) -> Result<Vec<TextRow>, Error> {
        let mut rows = self.query(doing, text).await?;
        rows.retain(|row| row.width() == columns);
        Ok(rows)
    }

    /// Logs sequences that are behind.
    pub async fn report_sequences_behind(&mut self) {
        let look = self.query("look", &self.sql().sequences_look_reset()).await;
        if look.is_ok_and(|rows| rows.first().is_some_and(|row| row.is_true(0))) {
            self.sequences_behind().await.iter().flatten().for_each(Behind::log);
        }
    }
}

fn unexpected(reply: String) -> Error {
    let step = "repair sequences".to_owned();
    Error::fault(step.clone(), Fault::UnexpectedReply { step, reply })
}

#[allow(clippy::missing_errors_doc, reason = "documented on `Checkout`")]
impl crate::Session {
    /// See [`Checkout::sequences_behind`].
    pub async fn sequences_behind(&self) -> Result<Vec<Behind>, Error> {
        self.shared().sequences_behind().await
    }

    /// See [`Checkout::is_passed_over`].
    pub async fn is_passed_over(&self, slot: Slot, position: i64) -> Result<bool, Error> {
        self.shared().is_passed_over(slot, position).await
    }

    /// See [`Checkout::repair_sequences`].
    pub async fn repair_sequences(&self, witness: Option<Witness>) -> Result<Repaired, Error> {
        self.shared().repair_sequences(witness).await
    }
}
