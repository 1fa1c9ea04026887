//! Hides an operation's type from the code that runs it, and the transaction's type from the operation.
//!
//! Awa has hundreds of operations. Without this, every function between a caller and the connection would be compiled
//! once for each of them, in the build of every service.

use awa_core::ops::{End, Ended, Lost};
use awa_core::{Operation, Refusal, Reply, Step, Transaction};

use crate::error::Error;
use crate::interface::BoxFuture;

/// An operation of any type. Its outcome is left in the [`OperationCell`] that it borrows.
pub struct AnyOperation<'a>(&'a mut dyn Start);

impl AnyOperation<'_> {
    /// Lends the operation for one run. Only one from [`OperationCell::repeatable`] can run twice.
    pub fn lend(&mut self) -> AnyOperation<'_> {
        AnyOperation(self.0)
    }
}

impl Operation for AnyOperation<'_> {
    type Outcome = ();

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<()> {
        self.0.start(AnyTransaction(tx)).await
    }
}

/// Holds an operation, and after a run its outcome.
pub struct OperationCell<O: Operation> {
    operation: Option<O>,
    /// Makes the copy that each run consumes, if the operation can be repeated.
    copy: Option<fn(&O) -> O>,
    outcome: Option<O::Outcome>,
}

impl<O: Operation> OperationCell<O> {
    /// Holds an operation for one run.
    pub const fn once(operation: O) -> Self {
        Self { operation: Some(operation), copy: None, outcome: None }
    }

    /// Holds an operation for any number of runs.
    pub fn repeatable(operation: O) -> Self
    where
        O: Clone,
    {
        Self { operation: Some(operation), copy: Some(O::clone), outcome: None }
    }

    /// The operation, for a runner.
    pub fn any(&mut self) -> AnyOperation<'_> {
        AnyOperation(self)
    }

    /// Puts the outcome into the result of a run.
    ///
    /// # Errors
    /// The run's error.
    pub fn ran(
        &mut self,
        ran: Result<Result<(), Refusal>, Error>,
    ) -> Result<Result<O::Outcome, Refusal>, Error> {
        match ran {
            Ok(Ok(())) => Ok(Ok(self.outcome())),
            Ok(Err(refusal)) => Ok(Err(refusal)),
            Err(error) => Err(error),
        }
    }

    /// Like [`OperationCell::ran`], for a runner that reports a refusal as an error.
    ///
    /// # Errors
    /// The run's error.
    pub fn settled(&mut self, ran: Result<(), Error>) -> Result<O::Outcome, Error> {
        match ran {
            Ok(()) => Ok(self.outcome()),
            Err(error) => Err(error),
        }
    }

    fn outcome(&mut self) -> O::Outcome {
        let Some(outcome) = self.outcome.take() else {
            unreachable!("a run succeeds only after its operation has returned an outcome")
        };
        outcome
    }

    fn next_operation(&mut self) -> O {
        if let (Some(copy), Some(operation)) = (self.copy, &self.operation) {
            return copy(operation);
        }
        let Some(operation) = self.operation.take() else {
            unreachable!("an operation that was held for one run has been started twice")
        };
        operation
    }
}

trait Start: Send {
    fn start<'a>(&'a mut self, tx: AnyTransaction<'a>) -> BoxFuture<'a, Ended<()>>;
}

impl<O: Operation> Start for OperationCell<O> {
    fn start<'a>(&'a mut self, mut tx: AnyTransaction<'a>) -> BoxFuture<'a, Ended<()>> {
        Box::pin(async move {
            let (outcome, ended) = match self.next_operation().run(&mut tx).await {
                Ok(outcome) => (outcome, Ok(())),
                Err(End::With(outcome)) => (outcome, Err(End::With(()))),
                Err(End::Stop(stop)) => return Err(End::Stop(stop)),
            };
            self.outcome = Some(outcome);
            ended
        })
    }
}

struct AnyTransaction<'a>(&'a mut dyn BoxedFlush);

impl Transaction for AnyTransaction<'_> {
    fn flush(
        &mut self,
        steps: Vec<Step>,
        commits: bool,
    ) -> impl Future<Output = Result<Vec<Reply>, Lost>> + Send {
        self.0.boxed_flush(steps, commits)
    }
}

trait BoxedFlush: Send {
    fn boxed_flush(
        &mut self,
        steps: Vec<Step>,
        commits: bool,
    ) -> BoxFuture<'_, Result<Vec<Reply>, Lost>>;
}

impl<T: Transaction> BoxedFlush for T {
    fn boxed_flush(
        &mut self,
        steps: Vec<Step>,
        commits: bool,
    ) -> BoxFuture<'_, Result<Vec<Reply>, Lost>> {
        Box::pin(self.flush(steps, commits))
    }
}
