//! Sends the doctor's questions, which read only and wait for no lock.

use awa_sqlgen::{Inspection, Look, Sql};
use tokio_postgres::SimpleQueryMessage;

use crate::error::Error;
use crate::migrate::check;
use crate::session::Session;

impl Session {
    /// Asks one question of the doctor. Gives its rows, each an object in JSON.
    ///
    /// # Errors
    /// PostgreSQL's, for example if this role may not read a table, or after 3 s.
    pub async fn look(&self, look: Look) -> Result<Vec<String>, Error> {
        self.inspect(look.into()).await
    }

    /// Like [`Session::look`], for any check.
    ///
    /// # Errors
    /// As for [`Session::look`].
    pub async fn inspect(&self, look: Inspection) -> Result<Vec<String>, Error> {
        match self.ask(&self.sql().inspect(look)).await {
            Ok(answer) => Ok(answer.into_iter().filter_map(only_column).collect()),
            Err(error) => {
                self.undo().await;
                Err(Error::postgres(format!("look at {look}"), error))
            }
        }
    }

    /// Checks that this build can work on the installation, as [`check`] does, within seconds.
    ///
    /// # Errors
    /// As for [`check`].
    pub async fn check(&self) -> Result<(), Error> {
        let begun = self.ask(&Sql::begin_look()).await;
        begun.map_err(|e| Error::postgres("look at the schema", e))?;
        let checked = self.answered(false, check(self.client(), self.sql().schema())).await;
        self.undo().await;
        checked
    }

    /// Whether the connection leads to the server itself, and not to a transaction pooler.
    #[must_use]
    pub fn is_to_the_server(&self) -> bool {
        self.is_direct()
    }
}

fn only_column(message: SimpleQueryMessage) -> Option<String> {
    match message {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    }
}
