//! The budget for the dead rows that aborted moves of waiting jobs leave in the open slot.

use core::fmt;

use crate::numbers::human_bytes;

/// The part of the budget that doesn't depend on the slot's size.
const BUDGET_BYTES_MIN: i64 = 64 << 20;

/// The dead rows of the open slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Waste {
    /// Their estimated size.
    pub dead_bytes: i64,
    /// The size above which no waiting jobs are moved: 64 MiB, and a quarter of the slot.
    pub budget_bytes: i64,
}

impl Waste {
    pub(crate) const fn of(slot_bytes: i64, dead_bytes: i64) -> Self {
        Self { dead_bytes, budget_bytes: BUDGET_BYTES_MIN + slot_bytes / 4 }
    }

    pub(crate) const fn is_over_budget(self) -> bool {
        self.dead_bytes > self.budget_bytes
    }
}

/// The waste of an open slot, if it stops moves of waiting jobs.
#[must_use]
pub fn over_budget(slot_bytes: i64, dead_bytes: i64) -> Option<Waste> {
    Some(Waste::of(slot_bytes, dead_bytes)).filter(|waste| waste.is_over_budget())
}

impl fmt::Display for Waste {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (dead, budget) = (human_bytes(self.dead_bytes), human_bytes(self.budget_bytes));
        write!(f, "the open slot has {dead} of dead rows, and its budget is {budget}")
    }
}
