//! Holds pruning with table locks, on a connection of its own.

use std::time::Duration;

use awa_core::Xid;
use awa_sqlgen::Sql;

use crate::checkout::{Checkout, number};
use crate::connect::{Link, first_row};
use crate::error::Error;
use crate::interface::Driver;

/// The time without a renewal after which the server ends a hold. It also limits each of its statements.
const LEASE: Duration = Duration::from_secs(60);

/// An open transaction that keeps the tables from being truncated. Dropping it ends the hold.
pub struct Hold(Checkout<'static>);

impl Hold {
    /// Takes the locks, waiting for truncations that are under way.
    ///
    /// # Errors
    /// The server can't be reached or is a standby, or the role may not read the tables.
    pub async fn begin(driver: &dyn Driver, sql: &Sql) -> Result<Self, Error> {
        let answer_within = LEASE / 5;
        let mut own = Checkout::new(driver.connect(answer_within).await?, sql, answer_within);
        own.query("hold pruning", &sql.begin_hold(LEASE.as_secs())).await?;
        Ok(Self(own))
    }

    /// Restarts the lease, and returns the process id of a session that the hold has blocked for seconds.
    ///
    /// # Errors
    /// The hold is lost.
    pub async fn renew(&mut self) -> Result<Option<i64>, Error> {
        let rows = self.0.query("renew the hold", &Sql::renew_hold()).await?;
        rows.first().map(|row| number(row, 0)).transpose()
    }

    /// Ends the hold. Success proves that it has lasted until now.
    ///
    /// # Errors
    /// The hold was lost.
    pub async fn release(mut self) -> Result<(), Error> {
        self.0.query("release the hold", "commit").await.map(drop)
    }
}

/// Whether a standby has replayed everything that preceded `barrier`.
///
/// # Errors
/// PostgreSQL's.
pub async fn has_replayed(standby: &Link, barrier: Xid) -> Result<bool, Error> {
    let answer = standby.simple_query(&Sql::has_replayed(barrier)).await;
    let answer = answer.map_err(|e| Error::postgres("read the standby's replay position", e))?;
    Ok(first_row(&answer).and_then(|row| row.get(0)) == Some("t"))
}
