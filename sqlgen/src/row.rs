//! Rows of an answer, as any PostgreSQL client can give them.

use std::error::Error;

use awa_core::{Instant, Xid};
use postgres_types::{FromSql, Type, accepts};

use crate::encode::{EPOCH_US, JSONB_VERSION};

type Cause = Box<dyn Error + Sync + Send>;

/// The server's answer to one statement.
#[derive(Debug)]
pub enum Answer<R> {
    /// The rows of a statement with parameters.
    Rows(Vec<R>),
    /// A script ended without an error.
    Done,
    /// The number of rows that a COPY inserted.
    Copied(u64),
}

/// A row in binary format.
pub trait Row {
    /// The number of the column called `name`, from 0.
    fn place(&self, name: &str) -> Option<usize>;

    /// The type and the bytes of the column at `place`; NULL has no bytes.
    ///
    /// # Errors
    /// There is no such column, or the client has no binary value for it.
    fn raw(&self, place: usize) -> Result<(Type, Option<&[u8]>), Cause>;

    /// The value of the column at `place`.
    ///
    /// # Errors
    /// It is missing, or of another type.
    fn at<'a, T: FromSql<'a>>(&'a self, place: usize) -> Result<T, Misshapen> {
        let (ty, raw) = self.raw(place)?;
        if !T::accepts(&ty) {
            return Err(Misshapen::new(format!("column {place} is of type {ty}")));
        }
        Ok(T::from_sql_nullable(&ty, raw)?)
    }

    /// The value of the column called `name`.
    ///
    /// # Errors
    /// It is missing, or of another type.
    fn get<'a, T: FromSql<'a>>(&'a self, name: &str) -> Result<T, Misshapen> {
        let place = self.place(name);
        self.at(place.ok_or_else(|| Misshapen::new(format!("there is no column {name}")))?)
    }
}

/// An answer that doesn't have the columns or rows that its statement promises.
#[derive(Debug)]
pub struct Misshapen {
    /// The difference, in words.
    pub what: String,
}

impl Misshapen {
    pub(crate) fn new(what: impl Into<String>) -> Self {
        Self { what: what.into() }
    }
}

impl From<Cause> for Misshapen {
    fn from(cause: Cause) -> Self {
        Self { what: cause.to_string() }
    }
}

/// A `timestamptz`, exact to the microsecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timestamptz(pub Instant);

impl<'a> FromSql<'a> for Timestamptz {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Cause> {
        let us = i64::from_be_bytes(raw.try_into()?);
        Ok(Self(Instant::from_unix_us(us.saturating_add(EPOCH_US))))
    }
    accepts!(TIMESTAMPTZ);
}

/// A transaction's id. Statements return it through `xid8send`, because sqlx 0.8 looks up the type
/// `xid8` with a named statement, which fails behind a transaction pooler.
pub(crate) struct Xid8(pub(crate) Xid);

impl<'a> FromSql<'a> for Xid8 {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Cause> {
        Ok(Self(Xid(u64::from_be_bytes(raw.try_into()?))))
    }
    accepts!(XID8, BYTEA);
}

/// The text of a `jsonb`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JsonText(pub(crate) String);

impl<'a> FromSql<'a> for JsonText {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Cause> {
        match raw.split_first() {
            Some((&JSONB_VERSION, text)) => Ok(Self(std::str::from_utf8(text)?.to_owned())),
            _ => Err("unknown version of jsonb".into()),
        }
    }
    accepts!(JSONB);
}
