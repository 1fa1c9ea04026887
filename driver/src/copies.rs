//! Copies of an installation, for programs that use a [`Session`] directly (H72).

use awa_core::Instant;
use awa_core::ask::{AcceptCopy, ExpectCopies, ReadHome};
use awa_sqlgen::Sql;
use tokio_postgres::Client;

use crate::checkout::Checkout;
use crate::error::Error;
use crate::session::{Session, borrow};

/// [`awa_core::Home`], as a type of this crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "documented in `awa-core`")]
pub enum Home {
    Own,
    Free,
    Expected,
    Renamed,
    Copy,
}

#[allow(clippy::missing_errors_doc, reason = "it fails on a database error")]
impl Home {
    /// Runs [`ReadHome`] on a connection that is not in a transaction.
    pub async fn ask(client: &Client, sql: &Sql) -> Result<Self, Error> {
        Self::read(borrow(client, sql)).await
    }

    async fn read(mut connection: Checkout<'_>) -> Result<Self, Error> {
        Ok(match connection.run_once(ReadHome).await? {
            awa_core::Home::Own => Self::Own,
            awa_core::Home::Free => Self::Free,
            awa_core::Home::Expected => Self::Expected,
            awa_core::Home::Renamed => Self::Renamed,
            awa_core::Home::Copy => Self::Copy,
        })
    }
}

#[allow(clippy::missing_errors_doc, reason = "each fails on a database error")]
impl Session {
    /// Runs [`ReadHome`].
    pub async fn home(&self) -> Result<Home, Error> {
        Home::read(self.shared()).await
    }

    /// Runs [`AcceptCopy`].
    pub async fn accept_copy(&self) -> Result<(), Error> {
        self.shared().run_once(AcceptCopy).await
    }

    /// Runs [`ExpectCopies`].
    pub async fn expect_copies(&self) -> Result<Option<Instant>, Error> {
        self.shared().run_once(ExpectCopies).await
    }
}
