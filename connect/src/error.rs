//! The error of this crate.

use std::fmt;

use crate::client_error::ClientError;
use crate::failure::Tried;
use crate::text::Unusable;

/// A failure to configure, open or check a connection. `{:#}` also prints the causes.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The connection string, or a file that it names, is invalid.
    Settings(Unusable),
    /// No suitable server could be reached.
    Unreachable(Tried),
    /// A query on an open connection failed.
    Postgres {
        /// The purpose of the query.
        doing: &'static str,
        /// The server's or the client's error.
        source: ClientError,
    },
}

impl Error {
    pub(crate) fn postgres(doing: &'static str, source: tokio_postgres::Error) -> Self {
        Self::Postgres { doing, source: source.into() }
    }

    /// Whether the connection failed or was lost, so that a later attempt may succeed.
    #[must_use]
    pub fn is_connection(&self) -> bool {
        match self {
            Self::Settings(_) => false,
            Self::Unreachable(tried) => tried.is_passing(),
            Self::Postgres { source, .. } => source.is_gone(),
        }
    }

    /// Returns the PostgreSQL client's most recent error, if any.
    #[must_use]
    pub fn client_error(&self) -> Option<&ClientError> {
        match self {
            Self::Settings(_) => None,
            Self::Unreachable(tried) => tried.client_error(),
            Self::Postgres { source, .. } => Some(source),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Settings(_) => f.write_str("the connection settings can't be used")?,
            Self::Unreachable(tried) => write!(f, "{} failed", tried.doing())?,
            Self::Postgres { doing, .. } => write!(f, "{doing} failed")?,
        }
        if f.alternate() { write_causes(self, f) } else { Ok(()) }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(match self {
            Self::Settings(unusable) => unusable,
            Self::Unreachable(tried) => tried.cause(),
            Self::Postgres { source, .. } => source,
        })
    }
}

/// Whether `error` has a type that an [`Error`] can have as its source.
#[doc(hidden)]
#[must_use]
pub fn is_own_cause(error: &(dyn std::error::Error + 'static)) -> bool {
    error.is::<ClientError>()
        || error.is::<crate::failure::Reason>()
        || error.is::<Tried>()
        || error.is::<Unusable>()
}

/// Writes the causes of `error`, each after a colon.
///
/// # Errors
/// Fails if `out` does.
pub fn write_causes(error: &dyn std::error::Error, out: &mut impl fmt::Write) -> fmt::Result {
    let mut cause = error.source();
    let mut previous = String::new();
    while let Some(inner) = cause {
        // sqlx includes the cause in its own text.
        let text = inner.to_string();
        if !previous.ends_with(&format!(": {text}")) {
            write!(out, ": {text}")?;
        }
        previous = text;
        cause = inner.source();
    }
    Ok(())
}
