//! Durable steps that commit together with the handler's own writes.

use std::fmt;
use std::ops::{ControlFlow, Deref, DerefMut};

use awa_driver::core::ops::Recorded;
use awa_driver::core::promise::{Entry, PromiseKind};
use awa_driver::{Begin, Begun, Error};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::StepError;
use super::admit::Rules;
use super::calls::Phase;
use super::error::named;
use super::pulse::monitored;
use super::reserve::Reserved;
use crate::attempt::Attempt;
use crate::failure::Failure;

impl Attempt {
    /// Begins a [step](Attempt::step) whose writes take effect exactly once, because they commit
    /// together with its value. `connection` is as for [`Attempt::begin`].
    ///
    /// Returns `Break` with the stored value if an earlier attempt has committed the step.
    ///
    /// ```no_run
    /// # use std::ops::ControlFlow::{Break, Continue};
    /// # async fn book(attempt: awa::Attempt, postgres: &mut awa::tokio_postgres::Client) -> Result<(), awa::Failure> {
    /// let entry: i64 = match attempt.begin_step("debit", postgres).await? {
    ///     Break(entry) => entry,
    ///     Continue(step) => {
    ///         let row = step.query_one("insert into ledger (cents) values (-10) returning id", &[]).await?;
    ///         step.commit(row.get(0)).await?
    ///     }
    /// };
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`Attempt::step`] and [`Attempt::begin`].
    pub async fn begin_step<'a, T: DeserializeOwned, C: Begin>(
        &'a self,
        name: &'a str,
        connection: C,
    ) -> Result<ControlFlow<T, StepTransaction<'a, C::Transaction>>, StepError> {
        monitored(async move {
            let mut reserved = self.reserve(name, PromiseKind::Step, Rules::Usual).await?;
            if let Some(stored) = reserved.stored.take() {
                return reserved.finish(&stored).map(ControlFlow::Break);
            }
            let mut transaction = connection.begin().await?;
            self.client().embedded().admit(&mut transaction.executor())?;
            reserved.call.enter(Phase::InTransaction { since: Instant::now() });
            Ok(ControlFlow::Continue(StepTransaction {
                attempt: self,
                name,
                reserved,
                transaction,
            }))
        })
        .await
    }
}

/// The transaction of a step. See [`Attempt::begin_step`].
///
/// Use it like an [`AttemptTransaction`](crate::AttemptTransaction). Dropping it rolls it back, and
/// the step then counts as not run.
#[must_use = "it is rolled back unless it is committed"]
pub struct StepTransaction<'a, Tx> {
    attempt: &'a Attempt,
    name: &'a str,
    reserved: Reserved<'a>,
    transaction: Tx,
}

impl<Tx: Begun> StepTransaction<'_, Tx> {
    /// Commits the step's writes and its value, and returns the stored value. The attempt continues.
    ///
    /// If the handler has [seen a stop](Attempt::stopping), this rolls back and returns [`Failure::stopped`] instead.
    ///
    /// # Errors
    /// See [`StepError`]. After an error, either everything was stored or nothing.
    pub async fn commit<T: Serialize + DeserializeOwned>(
        mut self,
        value: T,
    ) -> Result<T, StepError> {
        let finished = self.attempt.check_finished().map_err(Failure::into_step);
        let entry = finished.and_then(|()| self.reserved.entry(&value));
        drop(value);
        let recorded = match entry {
            Ok(entry) => self.record(entry).await.map_err(named(PromiseKind::Step, self.name)),
            Err(error) => Err(error),
        };
        // An earlier commit of this run, whose response was lost, may have stored the step.
        if recorded.as_ref().is_ok_and(|recorded| recorded.is_new) {
            self.transaction.commit().await?;
        } else if let Err(error) = self.transaction.rollback().await {
            tracing::debug!(%error, "a step's transaction could not be rolled back");
        }
        // The synchronous standby may not have that earlier commit yet.
        if recorded.as_ref().is_ok_and(|recorded| !recorded.is_new) {
            self.attempt.client().await_standby().await?;
        }
        match recorded {
            Ok(recorded) => self.reserved.finish(&recorded.promise),
            Err(error) => Err(self.reserved.fail(error)),
        }
    }

    async fn record(&mut self, entry: Entry) -> Result<Recorded, StepError> {
        let record = self.attempt.record_of(entry).ending(self.attempt.worker().id());
        let recorded =
            self.attempt.client().embedded().end(self.transaction.executor(), record).await?;
        Ok(recorded.map_err(|refusal| Error::refused("store a step", refusal))??)
    }
}

impl<Tx: Begun> Deref for StepTransaction<'_, Tx> {
    type Target = Tx::Client;

    fn deref(&self) -> &Tx::Client {
        self.transaction.client()
    }
}

impl<Tx: Begun> DerefMut for StepTransaction<'_, Tx> {
    fn deref_mut(&mut self) -> &mut Tx::Client {
        self.transaction.client_mut()
    }
}

impl<Tx> fmt::Debug for StepTransaction<'_, Tx> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StepTransaction").field("name", &self.name).finish_non_exhaustive()
    }
}
