//! The lease of leadership (law 17). `runtime::leader` decides when to ask for it.

use crate::operation::{End, Ended, Operation, Transaction};
use crate::runtime::leader::Lease;
use crate::step::ask::{CheckLease, PrepareLease, TakeLease};
use crate::time::Span;

/// Takes, renews or gives up the lease of leadership. COMMIT is part of the flush that writes, so on a
/// driver that pipelines, the lease never stays locked while the server waits for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct AskLease {
    /// The number that identifies the process.
    pub holder: i64,
    /// How long the lease lasts, at most a minute. Zero gives it up.
    pub lease: Span,
}

impl AskLease {
    /// Asks for the lease on behalf of `holder`.
    #[must_use]
    pub const fn new(holder: i64, lease: Span) -> Self {
        Self { holder, lease }
    }
}

impl Operation for AskLease {
    type Outcome = Lease;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Lease> {
        let Self { holder, lease } = self;
        // A flush of its own, so that the lock timeout also covers preparing the next statement.
        tx.ask(PrepareLease).await?;
        Ok(tx.last(TakeLease { holder, lease }).await?)
    }
}

/// Runs an operation only if `holder` has the lease of leadership when the transaction begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Leading<O> {
    /// The number that identifies the process.
    pub holder: i64,
    /// The operation to run.
    pub operation: O,
}

impl<O> Leading<O> {
    /// Guards `operation` with the lease of `holder`.
    #[must_use]
    pub const fn new(holder: i64, operation: O) -> Self {
        Self { holder, operation }
    }
}

impl<O: Operation> Operation for Leading<O> {
    /// `None`: the process doesn't lead, and nothing was done.
    type Outcome = Option<O::Outcome>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        if !tx.ask(CheckLease { holder: self.holder }).await? {
            return Err(End::With(None));
        }
        match self.operation.run(tx).await {
            Ok(outcome) => Ok(Some(outcome)),
            Err(End::With(outcome)) => Err(End::With(Some(outcome))),
            Err(End::Stop(stop)) => Err(End::Stop(stop)),
        }
    }
}
