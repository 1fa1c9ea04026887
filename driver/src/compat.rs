//! Deprecated names of release v033. `docs/operations/upgrades.md` lists their replacements.

use std::borrow::Cow;
use std::sync::Arc;

use tokio_postgres::NoTls;

use crate::{Connector, Error, Taken};

#[doc(hidden)]
#[deprecated(note = "use `Taken`")]
pub type Held<'a> = Taken<'a>;

#[doc(hidden)]
impl Error {
    #[deprecated(note = "use `is_outcome_unknown`")]
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        self.is_outcome_unknown()
    }

    #[deprecated(note = "use `is_invalid_data`")]
    #[must_use]
    pub fn is_content(&self) -> bool {
        self.is_invalid_data()
    }
}

#[doc(hidden)]
impl Connector {
    /// Reads only `url`, as tokio-postgres does, and never uses TLS.
    #[deprecated(note = "use `from_text`")]
    pub fn without_tls(url: &str) -> Result<Self, Error> {
        match url.parse() {
            Ok(config) => Ok(Self::new(config, NoTls)),
            Err(error) => {
                // It explains malformed text, and its error isn't mistaken for a lost connection.
                Self::from_text(url)?;
                Err(Error::postgres("read the connection string", error))
            }
        }
    }
}

/// Functions that connect used to take `&str`, to which these types coerce.
macro_rules! try_from_borrowed_text {
    ($($text:ty),+) => {$(
        #[doc(hidden)]
        impl TryFrom<&$text> for Connector {
            type Error = Error;

            fn try_from(text: &$text) -> Result<Self, Error> {
                Self::from_text(text)
            }
        }
    )+};
}
try_from_borrowed_text! { &str, &String, Box<str>, Arc<str>, Arc<String>, Cow<'_, str> }
