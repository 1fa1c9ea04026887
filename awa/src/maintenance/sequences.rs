//! Repairs sequences that went back: the leader looks for them, and queues the jobs again that
//! claims would pass over (H73).

use std::sync::{MutexGuard, PoisonError};

use awa_driver::Error;
use awa_driver::core::ask::{FindBehind, PrepareRepair, ReadLastId, RealignSequences};
use awa_driver::core::ops::{PassedOver, PruneOutcome};
use awa_driver::core::runtime::sequence_repair::{
    SequenceAction, SequenceRepair, SequencesRepaired,
};
use awa_driver::core::sequences::Witness;

use super::Shared;
use super::activity::Audit;

impl Shared {
    pub(super) fn sequences(&self) -> MutexGuard<'_, SequenceRepair<Witness>> {
        self.sequences.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn compared(&self) -> MutexGuard<'_, Option<Audit>> {
        self.compared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Compares sequences with their rows if it is time to, and repairs those that are behind or misaligned.
    pub(super) async fn tend_sequences(&self) -> Result<(), Error> {
        loop {
            let action = self.sequences().poll(self.clock.now());
            match action {
                None => return Ok(()),
                Some(SequenceAction::Compare) => {
                    let is_behind = self.compare_sequences().await?;
                    self.sequences().handle_compared(is_behind);
                }
                Some(SequenceAction::Repair(witness)) => {
                    let repaired = self.client.repair_sequences(witness).await?;
                    let report = SequencesRepaired {
                        advanced: !repaired.advanced.is_empty(),
                        undecided: !repaired.undecided.is_empty(),
                        witness: repaired.witness,
                    };
                    self.sequences().handle_repaired(report, self.clock.now());
                }
            }
        }
    }

    /// Returns whether a sequence is behind its rows.
    async fn compare_sequences(&self) -> Result<bool, Error> {
        let compared = *self.compared();
        if compared.is_some_and(|audit| self.is_idle_since(audit)) {
            return Ok(false);
        }
        let look = (PrepareRepair, ReadLastId, RealignSequences, FindBehind);
        let (_, last, _, behind) = self.client.run_settled(look).await?;
        *self.compared() = behind.is_empty().then(|| Audit::new(last));
        Ok(!behind.is_empty())
    }

    /// Queues jobs again if a slot could not be pruned because no claim would find them.
    pub(super) async fn requeue_passed_over(&self, outcome: &PruneOutcome) -> Result<(), Error> {
        let has_passed_over = match PassedOver::of(outcome) {
            PassedOver::Yes => true,
            PassedOver::No => false,
            PassedOver::Ask(ask) => self.client.run_settled(ask).await?,
        };
        if !has_passed_over {
            return Ok(());
        }
        self.sequences().handle_passed_over(self.clock.now());
        self.tend_sequences().await
    }
}
