//! Decodes the output of `record_send`: the number of columns, and then each column's type, length and bytes.

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use postgres_types::Type;

use crate::{Misshapen, Row};

/// The length that stands for NULL.
const NULL: u32 = u32::MAX;

/// A row of one statement of a chain.
#[derive(Debug)]
pub struct Record {
    names: Arc<[&'static str]>,
    bytes: Bytes,
    /// Each column's type, and its place in `bytes` unless it is NULL.
    columns: Vec<(u32, Option<Range<usize>>)>,
}

impl Record {
    /// Splits consecutive records that have these columns.
    pub(super) fn all(bytes: &Bytes, names: &Arc<[&'static str]>) -> Result<Vec<Self>, Misshapen> {
        let mut records = Vec::new();
        let mut at = 0;
        while at < bytes.len() {
            if number(bytes, &mut at)? as usize != names.len() {
                return Err(Misshapen::new(format!("a record without the columns {names:?}")));
            }
            let mut columns = Vec::with_capacity(names.len());
            for _ in names.iter() {
                let ty = number(bytes, &mut at)?;
                let length = number(bytes, &mut at)?;
                let value = (length != NULL).then(|| at..at + length as usize);
                at = value.as_ref().map_or(at, |value| value.end);
                columns.push((ty, value));
            }
            records.push(Self { names: Arc::clone(names), bytes: bytes.clone(), columns });
        }
        if at == bytes.len() { Ok(records) } else { Err(truncated()) }
    }
}

fn number(bytes: &[u8], at: &mut usize) -> Result<u32, Misshapen> {
    let number = bytes.get(*at..).and_then(<[u8]>::first_chunk).ok_or_else(truncated)?;
    *at += size_of::<u32>();
    Ok(u32::from_be_bytes(*number))
}

fn truncated() -> Misshapen {
    Misshapen::new("a truncated record")
}

pub(super) fn from_hex(text: &str) -> Result<Vec<u8>, Misshapen> {
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    let byte = |pair: &[u8]| u8::try_from(digit(pair.first()?)? * 16 + digit(pair.get(1)?)?).ok();
    let bytes: Option<_> = text.as_bytes().chunks(2).map(byte).collect();
    bytes.ok_or_else(|| Misshapen::new("a record that is not hexadecimal"))
}

impl Row for Record {
    fn place(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|known| *known == name)
    }

    fn raw(&self, place: usize) -> Result<(Type, Option<&[u8]>), Box<dyn Error + Sync + Send>> {
        let (ty, value) = self.columns.get(place).ok_or("a column beyond the record")?;
        let ty = Type::from_oid(*ty).ok_or("a column whose type is not built into PostgreSQL")?;
        Ok((ty, value.clone().map(|value| &self.bytes[value])))
    }
}
