//! Commits and rolls back a session's transaction, and tells known outcomes from unknown ones.

use super::{Progress, Session};
use crate::error::Error;
use crate::flush::Broken;

impl Session {
    /// `may_write`: the transaction has sent a step that is not a read.
    pub(super) async fn commit(&self, state: Progress, may_write: bool) -> Result<(), Error> {
        let may_store = may_write && !self.client.is_closed();
        self.end(state, "commit").await.map_err(|error| {
            if may_store { Error::of_commit(error) } else { Error::postgres("commit", error) }
        })
    }

    pub(super) async fn rollback(&self, state: Progress) -> Result<(), Error> {
        self.end(state, "rollback").await.map_err(|e| Error::postgres("rollback", e))
    }

    /// Sends `command`, which ends the transaction, if one is open.
    async fn end(&self, state: Progress, command: &str) -> Result<(), tokio_postgres::Error> {
        match state {
            Progress::Fresh | Progress::Ended => Ok(()),
            Progress::Open | Progress::Aborted => {
                self.answered(false, self.client.batch_execute(command)).await
            }
        }
    }

    /// Rolls back after a broken flush, and returns its error.
    pub(super) async fn give_up(&self, broken: Broken, may_write: bool) -> Error {
        self.undo().await;
        match broken {
            Broken::Unknown { at, source } if !may_write => Error::postgres(at, source),
            broken => broken.into_error(&self.sql),
        }
    }

    /// Rolls back an open transaction. Outside a transaction that only causes a warning; on a dead
    /// connection it fails, and the server has rolled back by itself.
    pub(crate) async fn undo(&self) {
        if let Err(error) = self.rollback(Progress::Open).await {
            tracing::debug!(%error, "no rollback after an error");
        }
    }
}
