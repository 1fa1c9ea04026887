//! Runs one operation inside the transaction of another.

use alloc::vec::Vec;

use super::{End, Ended, Lost, Operation, Stop, Transaction};
use crate::reply::Reply;
use crate::step::Step;

/// Runs an operation as a part of another one's transaction, which commits later. One that ends early has changed nothing.
pub(crate) async fn within_another<T: Transaction, O: Operation>(
    tx: &mut T,
    operation: O,
) -> Result<O::Outcome, Stop> {
    match operation.run(&mut Part(tx)).await {
        Ok(outcome) | Err(End::With(outcome)) => Ok(outcome),
        Err(End::Stop(stop)) => Err(stop),
    }
}

/// A transaction that goes on after the operation that runs in it.
struct Part<'a, T>(&'a mut T);

impl<T: Transaction> Transaction for Part<'_, T> {
    async fn flush(&mut self, steps: Vec<Step>, _commits: bool) -> Result<Vec<Reply>, Lost> {
        self.0.flush(steps, false).await
    }
}

/// Runs an operation with the lock timeout of `WaitBriefly`, from a second flush on. A driver prepares a flush's statements before it
/// sends any of them, so in the same flush their preparation would wait for a locked table without that timeout.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Briefly<O>(pub O);

impl<O: Operation> Operation for Briefly<O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        tx.ask(crate::step::ask::WaitBriefly).await?;
        self.0.run(tx).await
    }
}
