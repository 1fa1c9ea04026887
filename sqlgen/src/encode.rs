//! Encodes parameters in PostgreSQL's binary format, so that a client only has to send them.

use std::ops::Range;

use awa_core::{Instant, JobKey, JobsDigest};
use bytes::{BufMut, BytesMut};
use postgres_types::Type;

use crate::template::hash;

/// Microseconds from 1970 to 2000, PostgreSQL's epoch.
pub(crate) const EPOCH_US: i64 = 946_684_800_000_000;
/// The only version of `jsonb`'s binary form.
pub(crate) const JSONB_VERSION: u8 = 1;
/// The length that stands for NULL.
const NULL: i32 = -1;

/// The parameters `$1`, `$2`, … of one statement, each with its type. All types are built into
/// PostgreSQL, so their OIDs are the same on every server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Values {
    /// Types, and where in `bytes` the values are; `None` is NULL.
    fields: Vec<(Type, Option<Range<usize>>)>,
    bytes: BytesMut,
}

impl Values {
    /// How many parameters there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.fields.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// The parameters in order; one without bytes is NULL.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Type, Option<&[u8]>)> {
        self.fields.iter().map(|(ty, at)| (ty, at.clone().map(|at| &self.bytes[at])))
    }

    /// Adds the next entry of a declaration.
    pub(crate) fn bind<const DECLARED: u32>(self, value: impl Bind<DECLARED>) -> Self {
        value.append_to(self)
    }

    /// Adds a parameter.
    pub(crate) fn one<T: Encode>(mut self, value: T) -> Self {
        let begin = self.bytes.len();
        let is_given = value.encode(&mut self.bytes);
        self.fields.push((T::TYPE, is_given.then(|| begin..self.bytes.len())));
        self
    }

    /// Adds all parameters of `other`.
    pub(crate) fn followed_by(mut self, other: &Self) -> Self {
        let offset = self.bytes.len();
        let shifted = |at: &Range<usize>| at.start + offset..at.end + offset;
        self.fields
            .extend(other.fields.iter().map(|(ty, at)| (ty.clone(), at.as_ref().map(shifted))));
        self.bytes.extend_from_slice(&other.bytes);
        self
    }

    /// Adds an array as a parameter.
    fn many<T: Encode>(mut self, values: impl IntoIterator<Item = T>) -> Self {
        let array = self.begin_array(&T::TYPE);
        let mut count = 0_i32;
        for value in values {
            put_field(&mut self.bytes, value);
            count += 1;
        }
        self.end_array(array, T::ARRAY, count);
        self
    }

    fn begin_array(&mut self, element: &Type) -> OpenArray {
        let out = &mut self.bytes;
        let begin = out.len();
        out.put_i32(1);
        // Says that elements may be NULL.
        out.put_i32(1);
        out.put_u32(element.oid());
        let count_at = out.len();
        out.put_i32(0);
        // The index of the first element.
        out.put_i32(1);
        OpenArray { begin, count_at }
    }

    fn end_array(&mut self, OpenArray { begin, count_at }: OpenArray, array: Type, count: i32) {
        self.bytes[count_at..count_at + 4].copy_from_slice(&count.to_be_bytes());
        self.fields.push((array, Some(begin..self.bytes.len())));
    }
}

/// Offsets into an array whose elements are being appended.
struct OpenArray {
    begin: usize,
    count_at: usize,
}

/// Appends a value after its length, as elements of arrays and fields of COPY have it. Lengths fit:
/// core bounds args and names far below 2 GiB.
pub(crate) fn put_field<T: Encode>(out: &mut BytesMut, value: T) {
    let begin = out.len();
    out.put_i32(NULL);
    if value.encode(out) {
        let length = (out.len() - begin - size_of::<i32>()) as i32;
        out[begin..begin + 4].copy_from_slice(&length.to_be_bytes());
    }
}

/// A value that stands for one type of PostgreSQL.
pub(crate) trait Encode {
    const TYPE: Type;
    /// The type of arrays of it.
    const ARRAY: Type;

    /// Appends the value. Returns `false` for NULL, which has no bytes.
    fn encode(self, out: &mut BytesMut) -> bool;
}

/// JSON text as `jsonb`.
pub(crate) struct Json<'a>(pub(crate) &'a str);

macro_rules! encode {
    ($($rust:ty => $type:ident, $array:ident, |$value:ident, $out:ident| $put:expr;)+) => {$(
        impl Encode for $rust {
            const TYPE: Type = Type::$type;
            const ARRAY: Type = Type::$array;

            fn encode(self, $out: &mut BytesMut) -> bool {
                let $value = self;
                $put;
                true
            }
        }
    )+};
}

encode! {
    bool => BOOL, BOOL_ARRAY, |value, out| out.put_u8(value.into());
    i16 => INT2, INT2_ARRAY, |value, out| out.put_i16(value);
    i32 => INT4, INT4_ARRAY, |value, out| out.put_i32(value);
    i64 => INT8, INT8_ARRAY, |value, out| out.put_i64(value);
    JobKey => BYTEA, BYTEA_ARRAY, |value, out| out.put_slice(&value.0);
    JobsDigest => BYTEA, BYTEA_ARRAY, |value, out| out.put_slice(&value.0);
    &str => TEXT, TEXT_ARRAY, |value, out| out.put_slice(value.as_bytes());
    String => TEXT, TEXT_ARRAY, |value, out| out.put_slice(value.as_bytes());
    Json<'_> => JSONB, JSONB_ARRAY, |value, out| {
        out.put_u8(JSONB_VERSION);
        out.put_slice(value.0.as_bytes());
    };
    // Exact to the microsecond.
    Instant => TIMESTAMPTZ, TIMESTAMPTZ_ARRAY, |value, out| out.put_i64(value.unix_us() - EPOCH_US);
}

impl<T: Encode> Encode for Option<T> {
    const TYPE: Type = T::TYPE;
    const ARRAY: Type = T::ARRAY;

    fn encode(self, out: &mut BytesMut) -> bool {
        self.is_some_and(|value| value.encode(out))
    }
}

/// A value for a parameter. `DECLARED` is the hash of the type in its declaration: a constant parameter cannot be a string.
#[diagnostic::on_unimplemented(message = "`{Self}` is not of the type that the SQL file declares")]
pub(crate) trait Bind<const DECLARED: u32> {
    fn append_to(self, values: Values) -> Values;
}

macro_rules! bind {
    ($($declared:literal => $($rust:ty),+;)+) => {$(
        $(impl Bind<{ hash($declared) }> for $rust {
            fn append_to(self, values: Values) -> Values {
                values.one(self)
            }
        })+

        impl<T: Encode + Bind<{ hash($declared) }>> Bind<{ hash($declared) }> for Option<T> {
            fn append_to(self, values: Values) -> Values {
                values.one(self)
            }
        }

        impl<I> Bind<{ hash(concat!($declared, "[]")) }> for I
        where
            I: IntoIterator<Item: Encode + Bind<{ hash($declared) }>>,
        {
            fn append_to(self, values: Values) -> Values {
                values.many(self)
            }
        }
    )+};
}

bind! {
    "boolean" => bool;
    "smallint" => i16;
    "int" => i32;
    "bigint" => i64;
    "bytea" => JobKey, JobsDigest;
    "text" => &str, String;
    "jsonb" => Json<'_>;
    "timestamptz" => Instant;
}
