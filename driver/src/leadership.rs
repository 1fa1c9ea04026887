//! The lease of leadership, for programs that use a [`Connector`] directly.

use std::time::Duration;

use awa_core::Span;
use awa_core::ops::AskLease;
use awa_core::runtime::leader::Lease;
use awa_sqlgen::Sql;

use crate::connect::{Connector, Link};
use crate::error::Error;
use crate::session::borrow;

/// The number that identifies a leader in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader(pub(crate) i64);

impl Leader {
    /// `number` must differ from every other process's: draw it at random.
    #[must_use]
    pub const fn new(number: u64) -> Self {
        Self(number.cast_signed())
    }

    /// The number as it is stored.
    #[must_use]
    pub const fn holder(self) -> i64 {
        self.0
    }
}

/// A process that wants to lead, with a connection of its own.
pub struct Candidate {
    connector: Connector,
    sql: Sql,
    holder: Leader,
    link: Option<Link>,
    connected: u64,
}

impl Candidate {
    /// Creates a candidate. See [`Leader::new`] for `number`.
    #[must_use]
    pub fn new(connector: &Connector, sql: &Sql, number: u64) -> Self {
        let (connector, sql) = (connector.clone(), sql.clone());
        Self { connector, sql, holder: Leader::new(number), link: None, connected: 0 }
    }

    /// The id for [`Session::run_leading`](crate::Session::run_leading).
    #[must_use]
    pub fn leader(&self) -> Leader {
        self.holder
    }

    /// How often it has connected. While this is unchanged and it is [direct](Self::is_direct), the server is the same.
    #[must_use]
    pub fn connected(&self) -> u64 {
        self.connected
    }

    /// Whether no pooler is in between.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        !self.connector.behind_pooler()
            && self.link.as_ref().is_some_and(|link| link.backend().is_direct)
    }

    /// Runs [`AskLease`].
    ///
    /// # Errors
    /// Fails on a database error, or if a connected server does not respond within `limit`.
    pub async fn ask(&mut self, lease: Span, limit: Duration) -> Result<Lease, Error> {
        let link = match self.link.take().filter(Link::is_usable) {
            Some(link) => link,
            None => {
                self.connected += 1;
                self.connector.connect().await?
            }
        };
        let ask =
            async { borrow(&link, &self.sql).run_once(AskLease::new(self.holder.0, lease)).await };
        let lease = link.answered_within(limit, ask).await?;
        self.link = Some(link);
        Ok(lease)
    }
}
