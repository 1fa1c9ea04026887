//! Runs steps and operations inside a caller's transaction.

use awa_core::ask::ObserveRing;
use awa_core::ops::Lost;
use awa_core::{Operation, Reply, Ring, Step, Transaction, UserError};
use awa_sqlgen::{Answer, Misshapen, Row, Sql, Statement, Timestamptz};

use crate::checkout::{outcome, unexpected};
use crate::error::Error;
use crate::executor::Executor;
use crate::flush::{Flush, Within, flush};
use crate::standby::Recheck;

/// Runs steps inside transactions that the caller owns: an enqueue is part of the caller's business
/// transaction and commits or rolls back with it. The transaction may be of any client that is an
/// [`Executor`].
#[derive(Debug)]
pub struct Embedded {
    pub(crate) sql: Sql,
    clears_path: bool,
    is_postgres: bool,
    pub(crate) standby: Recheck,
}

impl Embedded {
    /// Creates one for the installation of `sql`.
    #[must_use]
    pub fn new(sql: Sql) -> Self {
        Self { sql, clears_path: true, is_postgres: true, standby: Recheck::new() }
    }

    /// Creates one that accepts only transactions of the same kind of database as `driver`.
    #[must_use]
    pub fn of(driver: &dyn crate::Driver, sql: Sql) -> Self {
        Self { is_postgres: driver.is_postgres(), ..Self::new(sql) }
    }

    /// Rejects a PostgreSQL transaction for an installation in memory, and the reverse.
    ///
    /// # Errors
    /// [`UserError::InMemory`].
    pub fn admit(&self, transaction: &mut impl Executor) -> Result<(), UserError> {
        let fits = transaction.as_model().is_none() == self.is_postgres;
        if fits { Ok(()) } else { Err(UserError::InMemory) }
    }

    /// Returns a copy that runs every step under the caller's search path, so that a dropped call
    /// cannot leave the path changed. Functions in that path may shadow PostgreSQL's own (H85).
    #[must_use]
    pub fn keeping_search_path(&self) -> Self {
        Self { sql: self.sql.clone(), clears_path: false, standby: Recheck::new(), ..*self }
    }

    /// Reads the server's clock on the caller's transaction.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn clock(&self, mut transaction: impl Executor) -> Result<awa_core::Instant, Error> {
        self.admit(&mut transaction)?;
        if !self.is_postgres {
            return Ok(self.drive(transaction, ObserveRing { ring: Ring::Queue }).await?.now);
        }
        let doing = "read the server's clock";
        let row = ask(transaction, Sql::clock(), doing).await?;
        row.at::<Timestamptz>(0).map(|now| now.0).map_err(|e| misshapen(doing, e))
    }

    /// Runs an operation on the caller's transaction, without BEGIN or COMMIT: one that needs a single flush, or that
    /// only enqueues.
    ///
    /// # Errors
    /// As for [`Embedded::run`]; [`Error::as_fault`] if it would keep locks that others need.
    pub async fn drive<O: Operation>(
        &self,
        transaction: impl Executor,
        operation: O,
    ) -> Result<O::Outcome, Error> {
        let mut running = Embedding { embedded: self, transaction, error: None };
        let ended = operation.run(&mut running).await;
        if let Some(error) = running.error {
            return Err(error);
        }
        outcome(ended, "embed")?.map_err(|refusal| Error::refused("embed", refusal))
    }

    /// Runs `steps` in one flush on the caller's transaction, without BEGIN or COMMIT.
    ///
    /// Enqueuing is correct at every isolation level. Any other step needs READ COMMITTED, where each
    /// statement has its own snapshot; the level is checked before such a step is sent (law 16).
    ///
    /// Steps that `Client` doesn't offer in a caller's transaction run with an empty search path and
    /// the engine's planner settings, which are restored afterwards. Roll back if you drop such a call.
    ///
    /// # Errors
    /// [`Error::as_isolation`] for a step that needs a newer snapshot than the transaction may have.
    /// PostgreSQL's error, or a refusal: the caller's transaction can then only be rolled back.
    pub async fn run(
        &self,
        mut transaction: impl Executor,
        steps: &[Step],
    ) -> Result<Vec<Reply>, Error> {
        self.admit(&mut transaction)?;
        let replies = match transaction.as_model() {
            Some(model) => model.flush(Flush::inside(&self.sql, steps)).await?.replies,
            None => self.send(transaction, steps).await?,
        };
        if let Some(Reply::Refused(refusal)) = replies.last() {
            let at = steps.get(replies.len() - 1).map_or_else(String::new, Step::to_string);
            return Err(Error::refused(at, *refusal));
        }
        for (step, reply) in steps.iter().zip(&replies) {
            if let Reply::UniqueEnqueued(awa_core::UniqueEnqueue::WrongIsolation(level)) = reply {
                return Err(Error::isolation(step.to_string(), level.clone()));
            }
        }
        Ok(replies)
    }

    async fn send(&self, mut on: impl Executor, steps: &[Step]) -> Result<Vec<Reply>, Error> {
        // A self-contained read rejects a strict isolation level too, but does not name it.
        let names_level = |step: &Step| step.is_self_contained() && !step.is_read();
        let needs_check = |step: &&Step| !step.fits_any_snapshot() && !names_level(step);
        if let Some(step) = steps.iter().find(needs_check) {
            fresh_snapshots(&mut on, step).await?;
        }
        self.standby.run_if_due(&mut on).await?;
        let clears_path = self.clears_path && !steps.iter().all(Sql::ignores_search_path);
        let is_plain_enqueue = matches!(steps, [Step::EnqueueReady { .. }]);
        let calls = (is_plain_enqueue && !on.prepares()).then(|| self.sql.through_functions());
        let (sql, within) = (calls.as_ref().unwrap_or(&self.sql), Within::Callers { clears_path });
        let flushed = flush(&mut on, sql, steps, within).await;
        Ok(flushed.map_err(|broken| broken.into_error(&self.sql))?.replies)
    }
}

/// An operation inside a caller's transaction.
struct Embedding<'a, E> {
    embedded: &'a Embedded,
    transaction: E,
    /// Why there were no replies.
    error: Option<Error>,
}

impl<E: Executor> Transaction for Embedding<'_, E> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        // Others would wait for a lane or a slot that is locked for as long as the caller's transaction is open.
        let keeps_locks = |step: &&Step| {
            !step.fits_any_snapshot()
                && !matches!(step, Step::TakeKeys { .. } | Step::ReadToken { .. })
        };
        let replies = match steps.iter().find(keeps_locks).filter(|_| !commits) {
            None => self.embedded.run(&mut self.transaction, &steps).await,
            Some(step) => {
                Err(unexpected(&step.to_string(), "a caller's transaction takes one flush"))
            }
        };
        replies.map_err(|error| {
            self.error = Some(error);
            Lost
        })
    }
}

/// Asks a question without parameters that has one row.
async fn ask<E: Executor>(mut executor: E, text: &str, doing: &str) -> Result<E::Row, Error> {
    let mut answers = executor.execute(vec![Statement::question(text)]).await;
    if let Some((_, error)) = answers.failed {
        return Err(Error::postgres(doing, error));
    }
    let row = match answers.given.pop() {
        Some(Answer::Rows(mut rows)) => rows.pop(),
        Some(Answer::Done | Answer::Copied(_)) | None => None,
    };
    row.ok_or_else(|| misshapen(doing, Misshapen { what: "no row was returned".to_owned() }))
}

fn misshapen(doing: &str, Misshapen { what }: Misshapen) -> Error {
    unexpected(doing, what)
}

/// Refuses `step` unless each statement of the transaction has a fresh snapshot (READ COMMITTED).
async fn fresh_snapshots(executor: impl Executor, step: &Step) -> Result<(), Error> {
    let doing = "read the isolation level";
    let row = ask(executor, Sql::isolation(), doing).await?;
    // PostgreSQL treats READ UNCOMMITTED as READ COMMITTED.
    match row.at::<&str>(0).map_err(|e| misshapen(doing, e))? {
        "read committed" | "read uncommitted" => Ok(()),
        level => Err(Error::isolation(step.to_string(), level.to_owned())),
    }
}
