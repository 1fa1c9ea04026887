//! Runs the client's operations on a pooled connection. Only the entry points are generic: see [`AnyOperation`].

use awa_driver::core::{Operation, Refusal};
use awa_driver::{AnyOperation, BoxFuture, Checkout, Error, OperationCell, RunAs};

use super::{Client, TRIES};

impl Client {
    /// Runs an operation, and tries again if PostgreSQL rolls it back to resolve a conflict.
    pub(crate) async fn run_settled<O: Operation + Clone>(
        &self,
        operation: O,
    ) -> Result<O::Outcome, Error> {
        let mut cell = OperationCell::repeatable(operation);
        let ran = self.settle_any(cell.any()).await;
        cell.settled(ran)
    }

    fn settle_any<'a>(
        &'a self,
        mut operation: AnyOperation<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let mut session = self.checkout().await?;
            let mut tried = 1;
            loop {
                match self.run_on(&mut session, operation.lend()).await? {
                    Ok(()) => return Ok(()),
                    Err(refusal) if tried == TRIES => {
                        let doing = format!("gave up after {TRIES} tries");
                        return Err(Error::refused(doing, refusal));
                    }
                    Err(refusal) => {
                        tracing::debug!(%refusal, tried, "retrying");
                        tried += 1;
                    }
                }
            }
        })
    }

    pub(super) fn run_any<'a>(
        &'a self,
        operation: AnyOperation<'a>,
    ) -> BoxFuture<'a, Result<Result<(), Refusal>, Error>> {
        Box::pin(async move {
            let mut session = self.checkout().await?;
            self.run_on(&mut session, operation).await
        })
    }

    async fn run_on(
        &self,
        session: &mut Checkout<'_>,
        mut operation: AnyOperation<'_>,
    ) -> Result<Result<(), Refusal>, Error> {
        let _counted = self.count_call();
        let run_as = match self.leader {
            Some(leader) => RunAs::Leading(leader),
            None if self.only_reads => RunAs::ReadOnly,
            None => RunAs::Plain,
        };
        let done = session.run_any(operation.lend(), run_as).await;
        done.inspect(|_| self.log_recovered())
    }
}
