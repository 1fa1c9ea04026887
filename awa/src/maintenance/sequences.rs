//! Repairs sequences that went back: the leader looks for them, and queues the jobs again that
//! claims would pass over (H73).

use std::sync::{MutexGuard, PoisonError};

use awa_driver::Error;
use awa_driver::core::ask::{FindBehind, PrepareRepair, RealignSequences};
use awa_driver::core::ops::{PassedOver, PruneOutcome};
use awa_driver::core::runtime::sequence_repair::{
    SequenceAction, SequenceRepair, SequencesRepaired,
};
use awa_driver::core::sequences::Witness;

use super::Shared;

impl Shared {
    pub(super) fn sequences(&self) -> MutexGuard<'_, SequenceRepair<Witness>> {
        self.sequences.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Compares sequences with their rows if it is time to, and repairs those that are behind or misaligned.
    pub(super) async fn tend_sequences(&self) -> Result<(), Error> {
        loop {
            let action = self.sequences().poll(self.clock.now());
            match action {
                None => return Ok(()),
                Some(SequenceAction::Compare) => {
                    let look = (PrepareRepair, RealignSequences, FindBehind);
                    let (_, _, behind) = self.client.run_settled(look).await?;
                    self.sequences().handle_compared(!behind.is_empty());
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
