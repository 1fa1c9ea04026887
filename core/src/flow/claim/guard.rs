//! Commits a limited claim only in the server's history that its window belongs to.

use super::LimitedOutcome;
use crate::operation::{Ask, End, Ended, Transaction};
use crate::step::ask::{ConfirmClaim, ReadHistory};
use crate::visibility::HistoryId;

/// What a claim behind a pooler checks before it commits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Guard {
    pub(super) history: Option<HistoryId>,
    pub(super) confirmation: Option<ConfirmClaim>,
}

impl Guard {
    /// Sends a claim's last steps, with COMMIT unless the client must compare the history first.
    pub(super) async fn commit<T: Transaction, A: Ask>(
        self,
        tx: &mut T,
        steps: A,
    ) -> Ended<A::Answer, LimitedOutcome> {
        if self.confirmation.is_some() || self.history.is_none() {
            return Ok(tx.last((steps, self.confirmation)).await?.0);
        }
        let (answer, found) = tx.ask((steps, ReadHistory { creates: false })).await?;
        if found == self.history {
            Ok(answer)
        } else {
            Err(End::With(LimitedOutcome::OtherHistory))
        }
    }
}
