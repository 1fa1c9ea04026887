//! Ends sessions whose client has stalled in the middle of a statement while they hold locks.
//!
//! The server cannot do that by itself on every transport, so whoever is kept waiting does: a worker,
//! the leader or a command (`session/StalledClients.sql`).

use std::time::Duration;

use awa_sqlgen::Sql;
use tokio_postgres::{SimpleQueryMessage, SimpleQueryRow};

use crate::connect::Link;
use crate::error::Error;
use crate::lock_holder::LockHolder;
use crate::session::Session;

/// A connection on which to look for stalled clients.
#[derive(Clone, Copy)]
pub(crate) enum Asker<'a> {
    Session(&'a Session),
    /// With the time limit of each query.
    Link(&'a Link, Duration),
}

/// What the asker was refused. Sessions that block another one are always ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    Nothing,
    /// A lane, a fence or a ring.
    Lock,
    /// Those, or a table.
    Table,
}

impl Asker<'_> {
    async fn rows(self, query: &str) -> Result<Vec<SimpleQueryRow>, Error> {
        let answer = match self {
            Self::Session(session) => session.ask(query).await,
            Self::Link(link, limit) => link.answered_within(limit, link.simple_query(query)).await,
        };
        let answer = answer.map_err(|error| Error::postgres("end stalled clients", error))?;
        let row =
            |message| if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None };
        Ok(answer.into_iter().filter_map(row).collect())
    }

    /// Ends the sessions that have been stalled for `after`, and logs each.
    pub(crate) async fn end_stalled(self, sql: &Sql, after: Duration, refused: Refused) {
        let (locks, tables) = (refused != Refused::Nothing, refused == Refused::Table);
        let query = sql.stalled_clients(after.as_secs().max(1), locks, tables);
        let stalled = match self.find(&query, after).await {
            Ok(stalled) => stalled,
            Err(error) => {
                return tracing::debug!(error = %format_args!("{error:#}"), "cannot look for stalled clients");
            }
        };
        for row in stalled {
            let (holder, Some(started)) = (LockHolder::read(&row, 0), row.get(4)) else { continue };
            match self.rows(&Sql::end_stalled(holder.pid(), started)).await {
                Ok(ended) if ended.is_empty() => {}
                Ok(_) => tracing::warn!(holder = %holder.ended(), "a stalled client held locks"),
                Err(error) => {
                    tracing::warn!(%holder, error = %format_args!("{error:#}"), "a stalled client holds locks");
                }
            }
        }
    }

    /// Looks twice, because a healthy session also waits for its client now and then.
    async fn find(self, query: &str, after: Duration) -> Result<Vec<SimpleQueryRow>, Error> {
        let first = self.rows(query).await?;
        if first.is_empty() {
            return Ok(Vec::new());
        }
        tokio::time::sleep(after / 30).await;
        let is_same =
            |a: &SimpleQueryRow, b: &SimpleQueryRow| [0, 4].iter().all(|&n| a.get(n) == b.get(n));
        let mut still = self.rows(query).await?;
        still.retain(|row| first.iter().any(|before| is_same(row, before)));
        Ok(still)
    }
}

impl Session {
    /// Ends other sessions that hold a lane, a fence or a ring while their client is frozen or gone,
    /// which rolls back their transactions. Logs each, also if this role may not end it.
    pub async fn end_stalled_clients(&self) {
        self.end_stalled_after(Refused::Lock).await;
    }

    pub(crate) async fn end_stalled_after(&self, refused: Refused) {
        Asker::Session(self).end_stalled(self.sql(), self.frozen_after(), refused).await;
    }
}
