//! Chooses how a session behind a transaction pooler avoids planning each statement again.

use std::sync::Once;

use awa_sqlgen::Sql;
use tokio_postgres::error::SqlState;

use super::{Session, Statements};
use crate::error::Error;
use crate::flush::UNAVAILABLE;

/// Errors that show that the pooler no longer tracks prepared statements.
const UNTRACKED: [SqlState; 2] =
    [SqlState::INVALID_SQL_STATEMENT_NAME, SqlState::DUPLICATE_PSTATEMENT];

impl Session {
    /// Prefers named statements, if `may_name` and the pooler tracks them, then functions.
    ///
    /// Names need the user's consent, because the probe sees only the nearest pooler. Behind a second one that does
    /// not track them, a name could refer to another client's statement.
    pub(super) async fn adapt_to_pooler(
        self,
        may_name: bool,
    ) -> Result<Self, tokio_postgres::Error> {
        if may_name {
            if self.answered(false, self.tracks_statements()).await? {
                return Ok(Self { statements: Statements::Named, ..self });
            }
            static WARNED: Once = Once::new();
            WARNED.call_once(|| {
                tracing::warn!("ignoring prepared_statements=true: it needs PgBouncer 1.22.1 or later, with max_prepared_statements above 0");
            });
        }
        let rows = self.ask(&self.sql.has_cached_functions()).await?;
        if rows.first().is_some_and(|row| row.is_true(0)) {
            return Ok(self.through_functions());
        }
        tracing::debug!(
            "the role cannot execute the cached_* functions; statements are planned each time"
        );
        Ok(self)
    }

    /// The transaction keeps one server connection, so the probe leaves nothing behind on any pooler.
    async fn tracks_statements(&self) -> Result<bool, tokio_postgres::Error> {
        self.client.batch_execute(&Sql::begin_read_only()).await?;
        // Prepares the statement by name. Dropping the row closes it, which must precede the rollback.
        let probed = self.client.query_one(Sql::tracks_statements(), &[]).await;
        let probed = probed.and_then(|row| row.try_get(0));
        self.client.batch_execute("rollback").await?;
        match probed {
            Ok(tracks) => Ok(tracks),
            // For example, another client left a statement of that name on the server connection.
            Err(error) if error.as_db_error().is_some() => {
                tracing::debug!(%error, "the pooler does not support prepared statements");
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Falls back to plain, unnamed statements if `error` shows that the probe's result no longer holds.
    pub(super) fn stop_caching_after(&mut self, error: &Error) {
        let Some(state) = error.sqlstate() else { return };
        if !self.is_direct() && UNTRACKED.contains(state) {
            self.statements = Statements::Unnamed;
        }
        if UNAVAILABLE.contains(state) {
            self.calls_functions = false;
        }
    }
}
