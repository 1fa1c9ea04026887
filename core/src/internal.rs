//! Engine types that Awa's own crates share. They are exempt from the compatibility guarantee.

pub use crate::ring::prune::run::{PruneResult, PruneRun};
pub use crate::ring::prune::survey::{DeadLetters, SlotFacts};
pub use crate::workflow::tries::{RetractTry, TryPart};
