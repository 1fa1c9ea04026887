//! Validated names of queues, kinds, rates, schemas and roles.

use alloc::borrow::ToOwned;
use alloc::string::String;
use core::fmt;

use crate::fault::{Field, UserError};
use crate::limits::{IDENTIFIER_BYTES_MAX, NAME_BYTES_MAX};

macro_rules! names {
    ($($(#[$doc:meta])* $name:ident, $field:expr, $max:expr;)+) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize))]
        #[cfg_attr(feature = "serde", serde(transparent))]
        pub struct $name(String);

        impl $name {
            /// Validates `text`: non-empty, within the length limit, and without control
            /// characters.
            ///
            /// # Errors
            /// The error names the field and the problem.
            pub fn new(text: &str) -> Result<Self, UserError> {
                check_name(text, $field, $max).map(|()| Self(text.to_owned()))
            }

            /// Returns the name as a string.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    )+};
}

names! {
    /// A queue's name: 1 to 200 bytes of UTF-8 without control characters.
    QueueName, Field::Queue, NAME_BYTES_MAX;
    /// The kind of a job, by which its handler is found. 1 to 200 bytes of UTF-8 without
    /// control characters.
    Kind, Field::Kind, NAME_BYTES_MAX;
    /// The name of a rate that calls share: 1 to 200 bytes of UTF-8 without control characters.
    RateName, Field::RateName, NAME_BYTES_MAX;
    /// The schema that holds one installation: any PostgreSQL identifier up to 63 bytes that has no
    /// control characters and is none of PostgreSQL's own schemas.
    SchemaName, Field::Schema, IDENTIFIER_BYTES_MAX;
    /// A role of the server: any PostgreSQL identifier up to 63 bytes that has no control characters.
    RoleName, Field::Role, IDENTIFIER_BYTES_MAX;
}

macro_rules! existing {
    ($name:ident, $field:expr) => {
        impl $name {
            /// Checks a name that may be in use already: control characters are allowed. Names
            /// could have them before they were refused, and their jobs must still be found, run
            /// and counted.
            ///
            /// # Errors
            /// As for `new` otherwise.
            pub fn existing(text: &str) -> Result<Self, UserError> {
                check_storable(text, $field, NAME_BYTES_MAX).map(|()| Self(text.to_owned()))
            }
        }
    };
}

existing! { QueueName, Field::Queue }
existing! { Kind, Field::Kind }
existing! { RateName, Field::RateName }

/// Whether `c` could drive a terminal or end a line: Unicode's control characters, and its separators of lines and
/// paragraphs. No new name may hold one.
#[must_use]
pub fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}' | '\u{2029}')
}

/// Checks a name that is given for the first time.
///
/// # Errors
/// It is empty, longer than `max` bytes, or holds a control character; as a schema, it is one of PostgreSQL's own.
pub fn check_name(text: &str, field: Field, max: usize) -> Result<(), UserError> {
    check_storable(text, field, max)?;
    if text.contains(is_control) {
        return Err(UserError::Control { field });
    }
    if field == Field::Schema && (text == "information_schema" || text.starts_with("pg_")) {
        return Err(UserError::SystemSchema { schema: text.to_owned() });
    }
    Ok(())
}

pub(crate) fn check_storable(text: &str, field: Field, max: usize) -> Result<(), UserError> {
    if text.is_empty() {
        Err(UserError::Empty { field })
    } else if text.contains('\0') {
        Err(UserError::Nul { field })
    } else if text.len() > max {
        Err(UserError::TooLong { field, bytes: text.len(), max })
    } else {
        Ok(())
    }
}
