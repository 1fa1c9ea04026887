//! Ends sessions whose client has stalled in the middle of a statement while they hold locks.
//!
//! The server cannot do that by itself on every transport, so whoever is kept waiting does: a worker,
//! the leader or a command (`session/StalledClients.sql`).

use std::fmt;
use std::time::Duration;

use awa_sqlgen::Sql;

use crate::lock_holder::LockHolder;
use crate::rows::TextRow;

/// A connection on which to look for stalled clients.
pub trait Asker {
    /// The error of a query, which is logged with `{:#}`.
    type Error: fmt::Display;

    /// Runs `query` outside any transaction and returns its rows.
    fn rows(
        &mut self,
        query: &str,
    ) -> impl Future<Output = Result<Vec<TextRow>, Self::Error>> + Send;
}

/// The locks that the caller failed to get. Sessions that block another session are always ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refused {
    /// No lock.
    Nothing,
    /// A lane, a fence or a ring.
    Lock,
    /// A lane, a fence, a ring or a table.
    Table,
}

/// Ends the sessions that have been stalled for `after`, and logs each.
pub async fn end_stalled(asker: &mut impl Asker, sql: &Sql, after: Duration, refused: Refused) {
    let (locks, tables) = (refused != Refused::Nothing, refused == Refused::Table);
    let query = sql.stalled_clients(after.as_secs().max(1), locks, tables);
    let stalled = match find(asker, &query, after).await {
        Ok(stalled) => stalled,
        Err(error) => {
            return tracing::debug!(error = %format_args!("{error:#}"), "cannot look for stalled clients");
        }
    };
    for row in stalled {
        let (holder, Some(started)) = (LockHolder::read(&row, 0), row.get(4)) else { continue };
        match asker.rows(&Sql::end_stalled(holder.pid(), started)).await {
            Ok(ended) if ended.is_empty() => {}
            Ok(_) => {
                tracing::warn!(holder = %holder.ended(), "terminated the session of a stalled client that held locks")
            }
            Err(error) => {
                tracing::warn!(%holder, error = %format_args!("{error:#}"), "a stalled client holds locks, and Awa could not terminate its session; terminate it manually");
            }
        }
    }
}

/// Looks twice, because a healthy session also waits for its client now and then.
async fn find<A: Asker>(
    asker: &mut A,
    query: &str,
    after: Duration,
) -> Result<Vec<TextRow>, A::Error> {
    let first = asker.rows(query).await?;
    if first.is_empty() {
        return Ok(Vec::new());
    }
    tokio::time::sleep(after / 30).await;
    let is_same = |a: &TextRow, b: &TextRow| [0, 4].iter().all(|&n| a.get(n) == b.get(n));
    let mut still = asker.rows(query).await?;
    still.retain(|row| first.iter().any(|before| is_same(row, before)));
    Ok(still)
}
