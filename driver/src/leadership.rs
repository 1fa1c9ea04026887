//! Takes the lease of leadership: one process does the scheduled maintenance.
//! `awa_core::runtime::leader` decides when to ask for it.

use std::time::Duration;

use awa_core::Span;
use awa_core::runtime::leader::Lease;
use awa_sqlgen::Sql;
use tokio::time::timeout;
use tokio_postgres::SimpleQueryRow;

use crate::connect::{Connector, Link, first_row};
use crate::error::Error;
use crate::pool::Sessions;

const ASKING: &str = "ask for the lease of leadership";

/// A process that wants to lead. Its own connection renews the lease even while all others are
/// busy.
pub struct Candidate {
    connector: Connector,
    sql: Sql,
    holder: Leader,
    link: Option<Link>,
    connected: u64,
}

/// The number that identifies a leader in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader(pub(crate) i64);

impl Candidate {
    /// Creates a candidate. `number` must differ from every other candidate's: draw it at random.
    #[must_use]
    pub fn new(connector: &Connector, sql: &Sql, number: u64) -> Self {
        let (connector, sql) = (connector.clone(), sql.clone());
        Self { connector, sql, holder: Leader(number.cast_signed()), link: None, connected: 0 }
    }

    /// The id for transactions that may only run while this process leads:
    /// [`Session::run_leading`](crate::Session::run_leading).
    #[must_use]
    pub fn leader(&self) -> Leader {
        self.holder
    }

    /// How often this candidate has connected. As long as that stays the same and the connection is [direct](Self::is_direct), it is the
    /// same server, with all that it has recorded.
    #[must_use]
    pub fn connected(&self) -> u64 {
        self.connected
    }

    /// Whether no pooler is in between, which could lead to another server without a new connection.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        !self.connector.behind_pooler()
            && self.link.as_ref().is_some_and(|link| link.backend().is_direct)
    }

    /// Takes the lease or renews it for `lease`; zero gives it back. A connected server must answer
    /// within `limit`, or this is an error.
    ///
    /// # Errors
    /// The server can't be reached, refuses or does not answer.
    pub async fn ask(&mut self, lease: Span, limit: Duration) -> Result<Lease, Error> {
        let link = self.take_link().await?;
        let request = self.request(lease);
        let answer = link.answered_within(limit, link.simple_query(&request)).await;
        let answer = answer.map_err(|e| Error::postgres(ASKING, e))?;
        self.link = Some(link);
        Ok(read(first_row(&answer)))
    }

    /// Like [`Candidate::ask`], but borrows a connection from `pool` if the server has none to spare.
    ///
    /// # Errors
    /// As for [`Candidate::ask`].
    pub async fn ask_or_borrow(
        &mut self,
        pool: &Sessions,
        lease: Span,
        limit: Duration,
    ) -> Result<Lease, Error> {
        if self.reserve(pool).await? {
            return self.ask(lease, limit).await;
        }
        let request = self.request(lease);
        let asked = async { pool.take(Duration::ZERO).await?.rows_of(ASKING, &request, 2).await };
        let rows = timeout(limit, asked).await.map_err(|_| Error::overdue(ASKING, limit))??;
        Ok(read(rows.first()))
    }

    /// Opens the candidate's own connection, if necessary at the cost of a spare one in `pool`. Returns
    /// `false` if the server is at a connection limit. Closes the connection if `pool` is starved.
    ///
    /// # Errors
    /// The server can't be reached, or refuses for another reason.
    pub async fn reserve(&mut self, pool: &Sessions) -> Result<bool, Error> {
        if pool.starvation().is_starved() {
            self.link = None;
            self.connected += 1;
            return Ok(false);
        }
        let mut link = self.take_link().await;
        if link.as_ref().is_err_and(Error::is_connection_limit) && pool.close_spare().await {
            link = self.take_link().await;
        }
        match link {
            Ok(link) => self.link = Some(link),
            Err(error) if error.is_connection_limit() => self.connector.request_room(),
            Err(error) => return Err(error),
        }
        Ok(self.link.is_some())
    }

    async fn take_link(&mut self) -> Result<Link, Error> {
        if let Some(link) = self.link.take().filter(Link::is_usable) {
            return Ok(link);
        }
        self.connected += 1;
        // No time limit applies here: each address has its own, since the first may be dead and the next alive.
        self.connector.connect().await
    }

    fn request(&self, lease: Span) -> String {
        self.sql.lead(self.holder.0, lease.us().unsigned_abs() / 1000)
    }
}

fn read(row: Option<&SimpleQueryRow>) -> Lease {
    let column = |n| row.and_then(|row| row.get(n));
    if column(0) == Some("t") {
        return Lease::Granted;
    }
    // NULL if another process took the lease just now: 0 makes this one ask again at once.
    let left_ms = column(1).and_then(|ms| ms.parse().ok()).unwrap_or(0);
    Lease::HeldByOther { expires_in: Span::from_ms(left_ms) }
}
