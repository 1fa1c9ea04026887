//! The steps that repair sequences (H73), as messages of the simple protocol.

use awa_core::{LaneId, Ring, Slot};

use crate::session::{question, transaction};
use crate::template::{Template, Words, template};
use crate::{Sql, params};

impl Sql {
    /// Renders steps about `slot` as one transaction with the settings of a repair. `numbers` replace their parameters.
    fn repair(&self, steps: &[Template], slot: Slot, numbers: &Words<'_>) -> String {
        // Evidence of every slot counts, whatever slot the rows are in.
        let words: &Words<'_> = &[("ring", &Ring::Queue), ("slot", &slot.0), ("in_slot", &"")];
        let steps =
            [template!("installation/PrepareRepair")].into_iter().chain(steps.iter().copied());
        let texts: Vec<String> =
            steps.map(|step| step.spell_inline(self.schema(), words, numbers)).collect();
        transaction(&texts.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Asks whether sequences look as if they had been set back, at the cost of one row: one row, one boolean or NULL.
    #[must_use]
    pub fn sequences_look_reset(&self) -> String {
        question(&template!("sequences/LookReset").spell_with(self.schema(), &[]))
    }

    /// Asks which sequences are behind their rows. A row for each: its name, its last value, the largest that a row
    /// has.
    #[must_use]
    pub fn sequences_behind(&self) -> String {
        self.repair(&[template!("installation/FindBehind")], Slot(0), &[])
    }

    /// Moves sequences that are behind forwards. A row of four columns for each: as
    /// [`Sql::sequences_behind`], and its last value now.
    #[must_use]
    pub fn advance_sequences(&self) -> String {
        let steps = [
            template!("ring/LockRing"),
            template!("installation/RestoreOpenSegment"),
            template!("installation/AdvanceSequences"),
        ];
        self.repair(&steps, Slot(0), &[])
    }

    /// Draws a transaction id: one row, one number.
    #[must_use]
    pub fn witness() -> String {
        question(&template!("installation/DrawWitness").spell_alone(&[]))
    }

    /// Asks whether all transactions before `witness` have ended: one row, one boolean.
    #[must_use]
    pub fn is_settled(witness: u64) -> String {
        let text = template!("installation/CheckWitness").spell_alone(&[]);
        question(&params::replaced(&text, |name| (name == "witness").then(|| witness.to_string())))
    }

    /// Asks which lanes have jobs in the slot that no claim would find. A row for each: the lane, and how many jobs.
    #[must_use]
    pub fn passed_over(&self, slot: Slot) -> String {
        self.repair(&[template!("installation/FindPassedOver")], slot, &[])
    }

    /// Asks whether no claim would find the unclaimed row of the slot at `position`: one row, one boolean.
    #[must_use]
    pub fn is_passed_over(&self, slot: Slot, position: i64) -> String {
        self.repair(&[template!("installation/CheckPassedOver")], slot, &[("position", &position)])
    }

    /// Appends jobs that no claim would find to their lane again. A row of two columns for each:
    /// its id before and its id now. No rows if these jobs can't be identified.
    #[must_use]
    pub fn requeue_passed_over(&self, slot: Slot, lane: LaneId) -> String {
        let steps = [
            template!("ring/LockRing"),
            template!("claim/LockLane"),
            template!("installation/PrepareRepair"),
            template!("installation/RequeuePassedOver"),
        ];
        self.repair(&steps, slot, &[("lane", &lane.0)])
    }
}
