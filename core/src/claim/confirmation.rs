//! Lets a claim behind a pooler commit in its own flush (docs/internals/claim-protocol.md, section 9).

use crate::step::ask::ConfirmClaim;
use crate::time::Instant;
use crate::visibility::HistoryId;

/// The conditions that the server checks before it commits a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Confirmation {
    /// The history in which the claim's window was learned.
    pub history: HistoryId,
    /// The latest time for the claim, on the server's clock.
    pub expires: Instant,
}

impl Confirmation {
    /// The last step of the claim.
    #[must_use]
    pub const fn step(self) -> ConfirmClaim {
        ConfirmClaim { history: Some(self.history), expires: Some(self.expires) }
    }
}
