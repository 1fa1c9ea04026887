//! Ends attempts in transactions that have their handlers' own rows.

use awa_core::ops::Lost;
use awa_core::{Operation, Refusal, Reply, Step, Transaction, UserError};
use tokio_postgres::error::SqlState;

use crate::checkout::outcome;
use crate::embedded::Embedded;
use crate::error::Error;
use crate::executor::Executor;
use crate::flush::{Broken, Flush, Within, flush};

impl Embedded {
    /// Runs the last operation of a caller's transaction, after its deferred constraints are checked. Then the caller
    /// must send COMMIT or ROLLBACK, as the outcome says, and nothing else: others wait for locks that are held now. The
    /// server rolls back if neither comes within 2 s.
    ///
    /// # Errors
    /// PostgreSQL's: the transaction can only be rolled back, as after a refusal. [`UserError::UnknownSchema`]: the connection leads to a
    /// database without this installation.
    pub async fn end<O: Operation>(
        &self,
        mut transaction: impl Executor,
        operation: O,
    ) -> Result<Result<O::Outcome, Refusal>, Error> {
        self.standby.run_if_due(&mut transaction).await?;
        let at = String::from("end an attempt");
        let mut ending =
            EndingTransaction { embedded: self, transaction, first: true, at, error: None };
        let ended = operation.run(&mut ending).await;
        match ending.error {
            Some(error) => Err(error),
            None => outcome(ended, &ending.at),
        }
    }
}

/// An operation at the end of a caller's transaction.
struct EndingTransaction<'a, E> {
    embedded: &'a Embedded,
    transaction: E,
    first: bool,
    /// The last step that was sent.
    at: String,
    /// Why there were no replies.
    error: Option<Error>,
}

impl<E: Executor> Transaction for EndingTransaction<'_, E> {
    async fn flush(&mut self, steps: Vec<Step>, _commits: bool) -> Result<Vec<Reply>, Lost> {
        if let Some(step) = steps.last() {
            self.at = step.to_string();
        }
        let within = Within::Ending { first: std::mem::replace(&mut self.first, false) };
        let sql = &self.embedded.sql;
        if let Some(model) = self.transaction.as_model() {
            let flushed = model.flush(Flush::inside(sql, &steps)).await;
            return flushed.map(|flushed| flushed.replies).map_err(|error| {
                self.error = Some(error);
                Lost
            });
        }
        let flushed = flush(&mut self.transaction, sql, &steps, within).await;
        flushed.map(|flushed| flushed.replies).map_err(|broken| {
            self.error = Some(match broken {
                // The first statement is the one that checks them.
                Broken::Client { at, source } if at == "begin" => {
                    Error::postgres("checking the transaction's deferred constraints", source)
                }
                Broken::Client { source, .. }
                    if source.code() == Some(&SqlState::UNDEFINED_TABLE) =>
                {
                    let schema = sql.schema().as_str().to_owned();
                    UserError::UnknownSchema { schema }.into()
                }
                other => other.into_error(sql),
            });
            Lost
        })
    }
}
