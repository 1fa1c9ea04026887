//! Holds pruning with table locks, on a connection of its own.

use std::time::Duration;

use awa_core::Xid;
use awa_sqlgen::Sql;
use tokio_postgres::SimpleQueryMessage;

use crate::connect::{Connector, Link, first_row};
use crate::error::Error;
use crate::sequences::number;
use crate::session::Session;

/// The time without a renewal after which the server ends a hold. It also limits each of its statements.
const LEASE: Duration = Duration::from_secs(60);

/// An open transaction that keeps the tables from being truncated. Dropping it ends the hold.
#[derive(Debug)]
pub struct Hold {
    link: Link,
}

impl Hold {
    /// Takes the locks, waiting for truncations that are under way.
    ///
    /// # Errors
    /// The server can't be reached or is a standby, or the role may not read the tables.
    pub async fn begin(connector: &Connector, sql: &Sql) -> Result<Self, Error> {
        let hold = Self { link: connector.connect().await? };
        hold.send("hold pruning", &sql.begin_hold(LEASE.as_secs())).await?;
        Ok(hold)
    }

    /// Restarts the lease, and returns the process id of a session that the hold has blocked for seconds.
    ///
    /// # Errors
    /// The hold is lost.
    pub async fn renew(&self) -> Result<Option<i64>, Error> {
        let answer = self.send("renew the hold", &Sql::renew_hold()).await?;
        first_row(&answer).map(|row| number(row, 0)).transpose()
    }

    /// Ends the hold. Success proves that it has lasted until now.
    ///
    /// # Errors
    /// The hold was lost.
    pub async fn release(self) -> Result<(), Error> {
        self.send("release the hold", "commit").await.map(drop)
    }

    async fn send(&self, doing: &str, text: &str) -> Result<Vec<SimpleQueryMessage>, Error> {
        let sent = self.link.answered_within(LEASE, self.link.simple_query(text)).await;
        sent.map_err(|error| Error::postgres(doing, error))
    }
}

impl Session {
    /// Commits an empty transaction and returns its id, for [`has_replayed`].
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn replay_barrier(&self) -> Result<Xid, Error> {
        let doing = "commit a barrier for standbys";
        let rows = self.rows_of(doing, &Sql::replay_barrier(), 1).await?;
        let Some(row) = rows.first() else {
            let (step, reply) = (doing.to_owned(), "nothing".to_owned());
            return Err(Error::fault(doing, awa_core::Fault::UnexpectedReply { step, reply }));
        };
        Ok(Xid(number(row, 0)?.cast_unsigned()))
    }
}

/// Whether a standby has replayed everything that preceded `barrier`.
///
/// # Errors
/// PostgreSQL's.
pub async fn has_replayed(standby: &Link, barrier: Xid) -> Result<bool, Error> {
    let answer = standby.simple_query(&Sql::has_replayed(barrier)).await;
    let answer = answer.map_err(|e| Error::postgres("ask the standby what it has replayed", e))?;
    Ok(first_row(&answer).and_then(|row| row.get(0)) == Some("t"))
}
