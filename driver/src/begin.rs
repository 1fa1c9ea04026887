//! Transactions that Awa begins and ends on a caller's connection.

use std::fmt;
use std::future::Future;

use tokio_postgres::{Client, IsolationLevel, Transaction};

use crate::error::Error;
use crate::executor::{Executor, Pipeline, Prepared};

/// A connection on which Awa may begin a transaction. `sqlx`'s are in the package `awa-sqlx`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a connection on which Awa can begin a transaction",
    note = "pass `&mut connection` of tokio-postgres, `&mut **connection` of deadpool-postgres, or `awa_sqlx::Sqlx(&pool)` of sqlx"
)]
pub trait Begin: Send {
    /// The transaction.
    type Transaction: Begun;

    /// Begins a READ COMMITTED transaction, never a savepoint.
    ///
    /// # Errors
    /// PostgreSQL's; the connection is in a transaction already.
    fn begin(self) -> impl Future<Output = Result<Self::Transaction, Error>> + Send;
}

/// A transaction that Awa began on a caller's connection. It is rolled back when it is dropped.
pub trait Begun: Send + Sized {
    /// The client library's type, on which the caller's own statements run.
    type Client: ?Sized;

    /// Lends it to the caller.
    fn client(&self) -> &Self::Client;

    /// Lends it to the caller, for clients that change with each statement.
    fn client_mut(&mut self) -> &mut Self::Client;

    /// Lends it to Awa.
    fn executor(&mut self) -> impl Executor;

    /// Sends COMMIT.
    ///
    /// # Errors
    /// [`Error::is_outcome_unknown`] if it was cancelled, or the connection was lost meanwhile. After any other error nothing is stored.
    fn commit(self) -> impl Future<Output = Result<(), Error>> + Send;

    /// Sends ROLLBACK.
    ///
    /// # Errors
    /// The connection is lost, and the transaction undone.
    fn rollback(self) -> impl Future<Output = Result<(), Error>> + Send;
}

/// A transaction of tokio-postgres, and Awa's statements that are prepared on its connection. `None`: they are planned each time.
pub struct PostgresTransaction<'c, 'p> {
    transaction: Transaction<'c>,
    prepared: Option<&'p mut Prepared>,
}

impl fmt::Debug for PostgresTransaction<'_, '_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresTransaction")
            .field("prepared", &self.prepared)
            .finish_non_exhaustive()
    }
}

impl<'c> Begin for &'c mut Client {
    type Transaction = PostgresTransaction<'c, 'static>;

    async fn begin(self) -> Result<Self::Transaction, Error> {
        begin(self, None).await
    }
}

/// A connection, and Awa's statements that are prepared on it.
impl<'c, 'p> Begin for (&'c mut Client, &'p mut Prepared) {
    type Transaction = PostgresTransaction<'c, 'p>;

    async fn begin(self) -> Result<Self::Transaction, Error> {
        begin(self.0, Some(self.1)).await
    }
}

async fn begin<'c, 'p>(
    connection: &'c mut Client,
    prepared: Option<&'p mut Prepared>,
) -> Result<PostgresTransaction<'c, 'p>, Error> {
    let begin = connection.build_transaction().isolation_level(IsolationLevel::ReadCommitted);
    let transaction = begin.start().await.map_err(|e| Error::postgres("begin", e))?;
    Ok(PostgresTransaction { transaction, prepared })
}

impl<'c> Begun for PostgresTransaction<'c, '_> {
    type Client = Transaction<'c>;

    fn client(&self) -> &Transaction<'c> {
        &self.transaction
    }

    fn client_mut(&mut self) -> &mut Transaction<'c> {
        &mut self.transaction
    }

    fn executor(&mut self) -> impl Executor {
        Pipeline { client: &self.transaction, named: self.prepared.as_deref_mut() }
    }

    async fn commit(self) -> Result<(), Error> {
        let was_closed = self.transaction.client().is_closed();
        self.transaction.commit().await.map_err(|error| {
            if was_closed { Error::postgres("commit", error) } else { Error::of_commit(error) }
        })
    }

    async fn rollback(self) -> Result<(), Error> {
        self.transaction.rollback().await.map_err(|e| Error::postgres("rollback", e))
    }
}
