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

/// Asks a question with the lock timeout of `WaitBriefly`, in a second flush. A driver prepares a flush's statements before it
/// sends any of them, so in the same flush their preparation would wait for a locked table without that timeout.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Briefly<Q>(pub Q);

impl<Q: super::Ask> Operation for Briefly<Q> {
    type Outcome = Q::Answer;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Q::Answer> {
        tx.ask(crate::step::ask::WaitBriefly).await?;
        Ok(tx.last(self.0).await?)
    }
}
