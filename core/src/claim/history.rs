//! Guards an operation that relies on earlier observations of the server.

use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{ReadHistory, WaitBriefly};
use crate::visibility::HistoryId;

/// Runs an operation only if no crash, failover or restore has happened since `history` was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct InHistory<O> {
    history: Option<HistoryId>,
    operation: O,
}

impl<O> InHistory<O> {
    /// Guards `operation` with the response to a [`ReadHistory`] that `creates`.
    #[must_use]
    pub const fn new(history: Option<HistoryId>, operation: O) -> Self {
        Self { history, operation }
    }
}

impl<O: Operation> Operation for InHistory<O> {
    /// `None`: the server has another history, and nothing was done.
    type Outcome = Option<O::Outcome>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let ((), history) = tx.ask((WaitBriefly, ReadHistory { creates: true })).await?;
        if history != self.history {
            return Err(End::With(None));
        }
        match self.operation.run(tx).await {
            Ok(outcome) => Ok(Some(outcome)),
            Err(End::With(outcome)) => Err(End::With(Some(outcome))),
            Err(End::Stop(stop)) => Err(End::Stop(stop)),
        }
    }
}
