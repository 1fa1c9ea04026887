//! Begins transactions so that a dropped future leaves none open.
//!
//! `sqlx` sends BEGIN together with any rollback that it has queued, and a pooler may drop the response to that second
//! transaction. So a borrowed connection is flushed first, which costs nothing if the queue is empty.

/// Given as text, it is refused inside another transaction, where `sqlx` would make a savepoint otherwise.
const BEGIN: &str = "begin isolation level read committed";

/// `sqlx` 0.8 counts a transaction only after the response to BEGIN, so it doesn't roll back if its
/// future is dropped earlier. Later statements on the connection would never be committed.
#[cfg(feature = "sqlx-0-8")]
pub(crate) mod v0_8 {
    use std::task::{Context, Waker};

    use sqlx_core_0_8::connection::Connection as _;
    use sqlx_core_0_8::transaction::{Transaction, TransactionManager as _};
    use sqlx_core_0_8::{Error, rt};
    use sqlx_postgres_0_8::{PgConnection, PgPool, PgTransactionManager as Manager, Postgres};

    use super::BEGIN;

    /// BEGIN runs in its own task. If the caller has gone, the task drops the transaction.
    pub(crate) async fn on_pool(pool: &PgPool) -> Result<Transaction<'static, Postgres>, Error> {
        let connection = pool.acquire().await?;
        rt::spawn(Transaction::begin(connection, Some(BEGIN.into()))).await
    }

    /// A borrowed connection can't move to a task, and no guard can hold it while `sqlx` creates a
    /// `Transaction`. Creating a savepoint is cancellation safe, however. So this takes the
    /// `Transaction` of a savepoint and begins again underneath it, in three more round trips.
    pub(crate) async fn on_connection(
        connection: &mut PgConnection,
    ) -> Result<Transaction<'_, Postgres>, Error> {
        begin_guarded(connection).await?;
        let mut transaction = connection.begin().await?;
        Manager::start_rollback(&mut transaction);
        Manager::start_rollback(&mut transaction);
        begin_guarded(&mut transaction).await?;
        Ok(transaction)
    }

    async fn begin_guarded(connection: &mut PgConnection) -> Result<(), Error> {
        connection.flush().await?;
        let mut guard = RollbackOnDrop { connection, is_armed: true };
        let begun = Manager::begin(guard.connection, Some(BEGIN.into())).await;
        guard.is_armed = false;
        begun
    }

    struct RollbackOnDrop<'a> {
        connection: &'a mut PgConnection,
        is_armed: bool,
    }

    impl Drop for RollbackOnDrop<'_> {
        fn drop(&mut self) {
            if self.is_armed {
                // `start_rollback` does nothing yet, but `begin` queues any statement on its first
                // poll. The connection's next user reads the response.
                let mut rollback = Manager::begin(self.connection, Some("rollback".into()));
                let _ = rollback.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            }
        }
    }
}

/// `sqlx` 0.9.1 rolls back by itself.
#[cfg(feature = "sqlx-0-9")]
pub(crate) mod v0_9 {
    use sqlx_core_0_9::connection::Connection as _;
    use sqlx_core_0_9::{Error, transaction::Transaction};
    use sqlx_postgres_0_9::{PgConnection, PgPool, Postgres};

    use super::BEGIN;

    pub(crate) async fn on_pool(pool: &PgPool) -> Result<Transaction<'static, Postgres>, Error> {
        pool.begin_with(BEGIN).await
    }

    pub(crate) async fn on_connection(
        connection: &mut PgConnection,
    ) -> Result<Transaction<'_, Postgres>, Error> {
        connection.flush().await?;
        connection.begin_with(BEGIN).await
    }
}
