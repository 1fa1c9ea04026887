//! Reads committed changes from the server's logical decoding, each transaction once, through crashes of the server.

use std::time::Duration;

use anyhow::{Context, Result};
use awa::tokio_postgres::Client;
use awa::tokio_postgres::types::PgLsn;
use tokio::time::Instant;

use crate::lab::connect;
use crate::soak::auditor::Commit;
use crate::soak::change;
use crate::soak::pgoutput::{Decoder, Message};

/// Longest time that the server may be away: it recovers from crashes.
const AWAY_MAX: Duration = Duration::from_secs(300);

/// A replication slot, and how far it was read.
pub(crate) struct Slot {
    url: String,
    sql: Option<Client>,
    decoder: Decoder,
    /// The position of the last commit that was read. After a crash the server sends some transactions again.
    read_to: u64,
}

impl Slot {
    /// Creates a slot, which gives all transactions that commit from now on.
    pub(crate) async fn create(url: &str) -> Result<Self> {
        let url = format!("{url} application_name='soak audit'");
        let sql = connect(&url).await?;
        let create = "select from pg_create_logical_replication_slot('soak', 'pgoutput')";
        sql.execute(create, &[]).await.context("making a slot for logical decoding")?;
        Ok(Self { url, sql: Some(sql), decoder: Decoder::default(), read_to: 0 })
    }

    /// The next transactions and their ids, in the order of their commits; none if all were read.
    pub(crate) async fn read(&mut self) -> Result<Vec<(u32, Commit)>> {
        let began = Instant::now();
        loop {
            match self.peek().await {
                Ok((messages, end)) => {
                    let commits = self.decode(&messages)?;
                    self.advance(end).await;
                    return Ok(commits);
                }
                Err(error) if began.elapsed() > AWAY_MAX => {
                    return Err(error).context("the changes can't be read from the server");
                }
                Err(_) => {
                    self.sql = None;
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    /// Reads messages without advancing the slot, and the end of their last transaction.
    async fn peek(&mut self) -> Result<(Vec<Vec<u8>>, Option<u64>)> {
        if self.sql.is_none() {
            self.sql = Some(connect(&self.url).await?);
        }
        let sql = self.sql.as_ref().context("not connected")?;
        let rows = sql.query(include_str!("../../sql/soak/peek.sql"), &[]).await?;
        let messages: Vec<Vec<u8>> = rows.iter().map(|row| row.get(0)).collect();
        let end = match messages.last() {
            Some(last) => match self.decoder.read(last)? {
                Message::Commit { end_lsn } => Some(end_lsn),
                _ => anyhow::bail!("the last transaction is not whole"),
            },
            None => None,
        };
        Ok((messages, end))
    }

    /// Advances the slot past what was read. If that fails, the server sends it again.
    async fn advance(&mut self, end: Option<u64>) {
        if let (Some(end), Some(sql)) = (end, &self.sql) {
            let advance = "select from pg_replication_slot_advance('soak', $1)";
            if sql.execute(advance, &[&PgLsn::from(end)]).await.is_err() {
                self.sql = None;
            }
        }
    }

    fn decode(&mut self, messages: &[Vec<u8>]) -> Result<Vec<(u32, Commit)>> {
        let mut commits = Vec::new();
        let mut under_way = None;
        for message in messages {
            let message = self.decoder.read(message)?;
            if let Message::Begin { lsn, at, xid } = message {
                under_way = Some((lsn, xid, Commit { at, changes: Vec::new() }));
                continue;
            }
            let Some((lsn, _, commit)) = &mut under_way else { continue };
            match message {
                Message::Commit { .. } => {
                    if *lsn > self.read_to {
                        self.read_to = *lsn;
                        commits.extend(under_way.take().map(|(_, xid, commit)| (xid, commit)));
                    }
                }
                Message::Inserted(row) => commit.changes.extend(change::written(&row)?),
                Message::Updated(row) => commit.changes.extend(change::updated(&row)?),
                Message::Deleted(row) => commit.changes.push(change::deleted(&row)?),
                Message::Truncated(tables) => {
                    for table in tables {
                        commit.changes.extend(change::emptied(&table)?);
                    }
                }
                Message::Begin { .. } | Message::Other => {}
            }
        }
        Ok(commits)
    }
}
