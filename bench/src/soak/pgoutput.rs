//! Reads the messages of PostgreSQL's output plugin `pgoutput`, protocol version 1 with binary values.

use std::collections::HashMap;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use awa::tokio_postgres::types::{FromSql, Type};

use crate::soak::clock::At;

/// A message that the audit needs.
pub(crate) enum Message {
    /// The begin of a transaction that committed at this position of the WAL and at this time.
    Begin { lsn: u64, at: At, xid: u32 },
    /// The end of a transaction; the next one begins behind this position.
    Commit { end_lsn: u64 },
    /// A row was inserted.
    Inserted(Row),
    /// A row was updated; these are its new values.
    Updated(Row),
    /// A row was deleted; only its key has values.
    Deleted(Row),
    /// Tables were emptied by TRUNCATE.
    Truncated(Vec<Arc<Table>>),
    /// Messages that the audit ignores: descriptions of tables and types.
    Other,
}

/// A table as the server described it.
#[derive(Debug)]
pub(crate) struct Table {
    /// The table's name without its schema; for a partition, the partition's own.
    pub(crate) name: String,
    columns: Vec<(String, Type)>,
}

/// A row of a table. Generated columns are not among its values.
pub(crate) struct Row {
    /// Its table.
    pub(crate) table: Arc<Table>,
    values: Vec<Option<Vec<u8>>>,
}

impl Row {
    /// The value of a column.
    pub(crate) fn get<'a, T: FromSql<'a>>(&'a self, column: &str) -> Result<T> {
        let place = self.table.columns.iter().position(|(name, _)| name == column);
        let found = place.and_then(|place| {
            Some((&self.table.columns.get(place)?.1, self.values.get(place)?.as_deref()))
        });
        let (kind, raw) = found.with_context(|| format!("{} has no {column}", self.table.name))?;
        T::from_sql_nullable(kind, raw)
            .map_err(|error| anyhow::anyhow!("{}.{column}: {error}", self.table.name))
    }

    /// The runs of a column of type `int8multirange`, from the first number to before the second.
    pub(crate) fn runs(&self, column: &str) -> Result<Vec<(i64, i64)>> {
        let raw: Raw<'_> = self.get(column)?;
        let mut rest = Bytes(raw.0);
        let count = rest.u32()?;
        (0..count).map(|_| Bytes(rest.sized()?).run()).collect()
    }
}

/// A value as it was sent.
pub(crate) struct Raw<'a>(pub(crate) &'a [u8]);

impl<'a> FromSql<'a> for Raw<'a> {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(raw))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

/// Decodes messages, whose rows name tables by numbers that earlier messages explain.
#[derive(Default)]
pub(crate) struct Decoder {
    tables: HashMap<u32, Arc<Table>>,
}

impl Decoder {
    /// Reads one message.
    pub(crate) fn read(&mut self, message: &[u8]) -> Result<Message> {
        let mut bytes = Bytes(message);
        Ok(match bytes.u8()? {
            b'B' => Message::Begin {
                lsn: bytes.u64()?,
                at: At(bytes.u64()?.cast_signed()),
                xid: bytes.u32()?,
            },
            b'C' => {
                bytes.take(1 + 8)?;
                Message::Commit { end_lsn: bytes.u64()? }
            }
            b'R' => {
                let (number, table) = describe(&mut bytes)?;
                self.tables.insert(number, Arc::new(table));
                Message::Other
            }
            b'I' => Message::Inserted(self.row(&mut bytes)?),
            b'U' => {
                let mut row = self.row_with_mark(&mut bytes)?;
                // The old row, or its key, comes first if the key has changed.
                if row.1 != b'N' {
                    ensure!(bytes.u8()? == b'N', "an update without a new row");
                    row.0.values = values(&mut bytes)?;
                }
                Message::Updated(row.0)
            }
            b'D' => Message::Deleted(self.row(&mut bytes)?),
            b'T' => {
                let count = bytes.u32()?;
                bytes.u8()?;
                let tables = (0..count).map(|_| self.table(bytes.u32()?));
                Message::Truncated(tables.collect::<Result<_>>()?)
            }
            // Types, origins.
            b'Y' | b'O' => Message::Other,
            kind => bail!("pgoutput sent a message of kind {:?}", char::from(kind)),
        })
    }

    fn table(&self, number: u32) -> Result<Arc<Table>> {
        self.tables.get(&number).cloned().with_context(|| format!("table {number} is unknown"))
    }

    fn row(&self, bytes: &mut Bytes<'_>) -> Result<Row> {
        Ok(self.row_with_mark(bytes)?.0)
    }

    /// A row, and the letter before its values: `N` for new ones.
    fn row_with_mark(&self, bytes: &mut Bytes<'_>) -> Result<(Row, u8)> {
        let table = self.table(bytes.u32()?)?;
        let mark = bytes.u8()?;
        Ok((Row { table, values: values(bytes)? }, mark))
    }
}

fn describe(bytes: &mut Bytes<'_>) -> Result<(u32, Table)> {
    let number = bytes.u32()?;
    let _schema = bytes.text()?;
    let name = bytes.text()?;
    bytes.u8()?;
    let count = bytes.u16()?;
    let columns = (0..count).map(|_| {
        bytes.u8()?;
        let column = bytes.text()?;
        let kind = Type::from_oid(bytes.u32()?).unwrap_or(Type::UNKNOWN);
        bytes.u32()?;
        Ok((column, kind))
    });
    let columns = columns.collect::<Result<_>>()?;
    Ok((number, Table { name, columns }))
}

fn values(bytes: &mut Bytes<'_>) -> Result<Vec<Option<Vec<u8>>>> {
    let count = bytes.u16()?;
    (0..count)
        .map(|_| match bytes.u8()? {
            // NULL, or a TOASTed value that an update left unchanged.
            b'n' | b'u' => Ok(None),
            b'b' => Ok(Some(bytes.sized()?.to_vec())),
            kind => bail!("pgoutput sent a value of kind {:?}, not a binary one", char::from(kind)),
        })
        .collect()
}

/// The part of a message that is still to be read.
struct Bytes<'a>(&'a [u8]);

impl<'a> Bytes<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        let (taken, rest) =
            self.0.split_at_checked(count).context("pgoutput's message is short")?;
        self.0 = rest;
        Ok(taken)
    }

    fn u8(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    fn u16(&mut self) -> Result<u16> {
        Ok(u16::from_be_bytes(self.take(2)?.try_into()?))
    }

    fn u32(&mut self) -> Result<u32> {
        Ok(u32::from_be_bytes(self.take(4)?.try_into()?))
    }

    fn u64(&mut self) -> Result<u64> {
        Ok(u64::from_be_bytes(self.take(8)?.try_into()?))
    }

    /// Bytes that are preceded by their length.
    fn sized(&mut self) -> Result<&'a [u8]> {
        let length = self.u32()?;
        self.take(length as usize)
    }

    /// A text that ends with a NUL.
    fn text(&mut self) -> Result<String> {
        let length = self.0.iter().position(|&byte| byte == 0).context("a text without an end")?;
        let text = String::from_utf8(self.take(length)?.to_vec())?;
        self.take(1)?;
        Ok(text)
    }

    /// A range of bigints as PostgreSQL normalizes it: with its lower bound, without its upper one.
    fn run(&mut self) -> Result<(i64, i64)> {
        const LOWER_INCLUSIVE: u8 = 2;
        ensure!(self.u8()? == LOWER_INCLUSIVE, "a range of positions without two bounds");
        let mut bound = || Ok::<_, anyhow::Error>(i64::from_be_bytes(self.sized()?.try_into()?));
        Ok((bound()?, bound()?))
    }
}
