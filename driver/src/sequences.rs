//! Sequences that are behind their rows (H73), for programs that use a [`Session`] directly.

use std::ops::ControlFlow;

use awa_core::ops::{CompareSequences, IsPassedOver, RepairSequences};
pub use awa_core::sequences::{Behind, Repaired, Requeued, Undecided, Witness};
use awa_core::{LaneSeq, Slot};
use awa_sqlgen::Sql;
use tokio_postgres::Client;

use crate::checkout::Checkout;
use crate::error::Error;
use crate::session::{Session, borrow};

/// Runs [`Checkout::report_sequences_behind`] on a connection that is not in a transaction.
pub async fn report_behind(client: &Client, sql: &Sql) {
    borrow(client, sql).report_sequences_behind().await;
}

impl Checkout<'_> {
    /// Logs an error for each sequence that is behind its rows, if sequences look as if they had been
    /// set back. The leader repairs them. A role that may not read the tables reports nothing.
    pub async fn report_sequences_behind(&mut self) {
        let compare = async {
            let look = self.query("look at sequences", &self.sql().sequences_look_reset()).await?;
            let look_reset = look.first().is_some_and(|row| row.is_true(0));
            if look_reset { self.run_once(CompareSequences).await } else { Ok(Vec::new()) }
        };
        match compare.await {
            Ok(all) => all.iter().for_each(log_behind),
            Err(error) => tracing::debug!(%error, "sequences can't be compared with their rows"),
        }
    }
}

fn log_behind(behind: &Behind) {
    tracing::error!(
        sequence = behind.name(),
        last = behind.last(),
        needed = behind.needed(),
        "a sequence is behind its rows, which can happen after a logical replication switchover. Don't enqueue \
         until it has been advanced. `awa accept-copy` advances it on a copy; otherwise the maintenance leader does \
         so within a minute"
    );
}

#[allow(clippy::missing_errors_doc, reason = "each fails on a database error")]
impl Session {
    /// Runs [`CompareSequences`].
    pub async fn sequences_behind(&self) -> Result<Vec<Behind>, Error> {
        self.shared().run_once(CompareSequences).await
    }

    /// Runs [`IsPassedOver`].
    pub async fn is_passed_over(&self, slot: Slot, position: i64) -> Result<bool, Error> {
        self.shared().run_once(IsPassedOver::new(slot, LaneSeq(position))).await
    }

    /// Runs [`RepairSequences`] to its end. After an error, repeat the call.
    pub async fn repair_sequences(&self, witness: Option<Witness>) -> Result<Repaired, Error> {
        let mut repair = RepairSequences::new(witness);
        loop {
            match self.shared().run_once(repair).await? {
                ControlFlow::Continue(next) => repair = next,
                ControlFlow::Break(repaired) => return Ok(repaired),
            }
        }
    }
}
