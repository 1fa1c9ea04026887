//! Repairs sequences that are behind their rows, for the leader and for a copy that is accepted (H73).

use std::ops::ControlFlow;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{CheckWitness, DrawWitness};
use awa_driver::core::ops::{CompareSequences, RepairSequences};
use awa_driver::core::sequences::{Repaired, Witness};
use tokio::time::{Instant, sleep};

use super::Client;

/// How long open transactions may delay the start of a repair, and the interval of warnings afterwards.
const TRANSACTIONS_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_EVERY: Duration = Duration::from_millis(50);
/// Operators filter these logs by target, whichever process repairs.
const LOG: &str = "awa::maintenance::sequences";

impl Client {
    /// Runs one repair, logs it, and notifies workers of the requeued jobs.
    pub(crate) async fn repair_sequences(
        &self,
        witness: Option<Witness>,
    ) -> Result<Repaired, Error> {
        let mut repair = RepairSequences::new(witness);
        let repaired = loop {
            match self.run_settled(repair).await? {
                ControlFlow::Continue(next) => repair = next,
                ControlFlow::Break(repaired) => break repaired,
            }
        };
        log(&repaired);
        let mut lanes: Vec<_> = repaired.requeued.iter().map(|job| job.lane).collect();
        lanes.dedup();
        self.wake(lanes);
        Ok(repaired)
    }

    /// Repairs any sequences that are behind, without a leader.
    ///
    /// An open transaction can still commit a job at an old position, and the leader doesn't search for such jobs once the
    /// sequences are ahead. A repair that has begun must therefore outlast those transactions. If one is long, and so
    /// may be the caller's own, the sequences stay behind.
    pub(super) async fn catch_up_sequences(&self) -> Result<(), Error> {
        if self.run_settled(CompareSequences).await?.is_empty() {
            // An interrupted call may have advanced the sequences without requeuing the jobs.
            return self.repair_sequences(None).await.map(drop);
        }
        if !self.settles(self.run_settled(DrawWitness).await?).await? {
            return Ok(());
        }
        while let Some(witness) = self.repair_sequences(None).await?.witness {
            while !self.settles(witness).await? {
                tracing::warn!(target: LOG, "waiting for transactions that began before the sequences were advanced");
            }
            if self.repair_sequences(Some(witness)).await?.advanced.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Whether the transactions that are older than the witness end within the timeout.
    async fn settles(&self, witness: Witness) -> Result<bool, Error> {
        let began = Instant::now();
        while !self.run_settled(CheckWitness { witness }).await? {
            if began.elapsed() >= TRANSACTIONS_TIMEOUT {
                return Ok(false);
            }
            sleep(POLL_EVERY).await;
        }
        Ok(true)
    }
}

fn log(repaired: &Repaired) {
    for behind in &repaired.advanced {
        tracing::error!(target: LOG, %behind, "a sequence was behind its rows and has been advanced; check your application's sequences too");
    }
    for job in &repaired.requeued {
        tracing::error!(
            target: LOG, was = job.was.0, now = job.now.0, lane = %job.lane,
            "requeued a job that was enqueued while a sequence was behind. Use its new id (`now`), because its old id (`was`) may belong to another job"
        );
    }
    for lost in &repaired.undecided {
        tracing::error!(
            target: LOG, slot = %lost.slot, lane = %lost.lane, jobs = lost.jobs,
            "claims skipped jobs that cannot be distinguished from discarded jobs, so the slot is not \
             pruned; enqueue the missing jobs again and delete their old rows from ready_entries"
        );
    }
}
