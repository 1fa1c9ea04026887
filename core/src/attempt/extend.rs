//! Extends an attempt's deadline by materializing a lease (`R026-08`, `R026-28`).

use alloc::vec;
use core::time::Duration;

use crate::attempt::identity::AttemptId;
use crate::fault::{Field, UserError};
use crate::job::span_in_range;
use crate::limits::DELAY_MAX;
use crate::operation::{Ended, Operation, Transaction};
use crate::runtime::overdue::ENDS_FIRST;
use crate::state::LeaseState;
use crate::step::ask::{FenceClaims, MaterializeLease};
use crate::time::Span;

/// Extends an attempt. The outcome is `false` if the attempt has ended, or a failover lost its claim.
///
/// The operation is idempotent, so it can be repeated after an unknown COMMIT. A worker may rely on
/// the new deadline only once the COMMIT is confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ExtendAttempt {
    attempt: AttemptId,
    span: Span,
    state: Option<LeaseState>,
}

impl ExtendAttempt {
    /// Gives the attempt at least `span` from now.
    ///
    /// # Errors
    /// `span` exceeds [`DELAY_MAX`].
    pub fn new(attempt: AttemptId, span: Duration) -> Result<Self, UserError> {
        let span = span_in_range(Field::Deadline, span, Duration::ZERO, DELAY_MAX)?;
        // A rescue times its wait for late outcomes by claim, and that wait may already be over for
        // this claim's other attempts. The lease therefore includes the wait.
        let span = (span + Duration::from(ENDS_FIRST)).into();
        Ok(Self { attempt, span, state: None })
    }

    /// Also changes the attempt's state.
    #[must_use]
    pub const fn with_state(self, state: LeaseState) -> Self {
        Self { state: Some(state), ..self }
    }
}

impl Operation for ExtendAttempt {
    type Outcome = bool;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<bool> {
        let Self { attempt, span, state } = self;
        let receipt = attempt.receipt;
        let fence = FenceClaims { batches: vec![receipt.batch], claims: vec![attempt.claim()] };
        Ok(tx.last((fence, MaterializeLease { receipt, span, state })).await?.1)
    }
}
