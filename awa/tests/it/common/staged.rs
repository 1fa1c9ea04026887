//! Stops an operation just before its COMMIT, or rolls it back there.

use awa_core::ops::{End, Ended, Lost};
use awa_core::{Operation, Reply, Step, Transaction};
use tokio::sync::oneshot;

use super::WAIT_MAX;

/// An operation whose transaction stops after its last step and before its COMMIT, or is rolled
/// back there.
pub struct Staged<O> {
    operation: O,
    undo: bool,
    stop: Option<(oneshot::Sender<()>, oneshot::Receiver<()>)>,
}

/// Reports when an operation has stopped, and lets it continue.
pub struct Gate {
    reached: Option<oneshot::Receiver<()>>,
    go: oneshot::Sender<()>,
}

impl<O> Staged<O> {
    /// Rolls back where the operation would commit.
    pub fn undone(operation: O) -> Self {
        Self { operation, undo: true, stop: None }
    }

    /// Stops where the operation would commit, until the gate opens.
    pub fn stopped(operation: O) -> (Self, Gate) {
        let (reaching, reached) = oneshot::channel();
        let (go, going) = oneshot::channel();
        let staged = Self { operation, undo: false, stop: Some((reaching, going)) };
        (staged, Gate { reached: Some(reached), go })
    }
}

impl<O: Operation> Operation for Staged<O> {
    type Outcome = O::Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<O::Outcome> {
        let outcome = self.operation.run(&mut Uncommitted(tx)).await?;
        if let Some((reaching, going)) = self.stop {
            reaching.send(()).unwrap();
            going.await.unwrap();
        }
        if self.undo { Err(End::With(outcome)) } else { Ok(outcome) }
    }
}

/// A transaction whose COMMIT is not sent with its last steps.
struct Uncommitted<'a, T>(&'a mut T);

impl<T: Transaction> Transaction for Uncommitted<'_, T> {
    async fn flush(&mut self, steps: Vec<Step>, _commits: bool) -> Result<Vec<Reply>, Lost> {
        self.0.flush(steps, false).await
    }
}

impl Gate {
    /// Waits until the operation has stopped.
    pub async fn reached(&mut self) {
        let reached = tokio::time::timeout(WAIT_MAX, self.reached.take().unwrap()).await;
        reached.expect("the operation comes to its COMMIT").unwrap();
    }

    /// Lets the operation commit.
    pub fn open(self) {
        self.go.send(()).unwrap();
    }
}
