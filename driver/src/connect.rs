//! Wraps the connector of `awa-connect`, so that it returns this crate's error.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

pub(crate) use awa_connect::first_row;
pub use awa_connect::{ANSWER_WITHIN, Link, Stream};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config};

use crate::error::{ClientError, Error};

/// Opens connections to one database.
///
/// [`Connector::from_text`] connects the way `psql` does. Use [`Connector::new`] for TLS or
/// settings that a connection string cannot express.
#[derive(Clone)]
pub struct Connector(pub(crate) awa_connect::Connector);

impl Connector {
    /// Connects with `config` over `tls`.
    ///
    /// Timeouts left at tokio-postgres's defaults are shortened: 5 s per address, and about 10 s to
    /// detect a dead peer. With several hosts, the first writable host is used unless
    /// `target_session_attrs` is `ReadOnly`.
    pub fn new<T>(config: Config, tls: T) -> Self
    where
        T: MakeTlsConnect<Stream> + Clone + Send + Sync + 'static,
        T::Stream: Send + 'static,
        T::TlsConnect: Send,
        <T::TlsConnect as TlsConnect<Stream>>::Future: Send,
    {
        Self(awa_connect::Connector::new(config, tls))
    }

    /// Connects like `psql`, given a URL (`postgresql://..`), `key=value` pairs, or a database
    /// name.
    ///
    /// Missing settings come from a service file, `PGHOST`, `PGPASSWORD` and similar variables,
    /// `~/.pgpass`, `~/.postgresql` and defaults, so an empty string is valid. These sources are
    /// re-read for each connection, which picks up rotated passwords and certificates.
    ///
    /// Differences from `psql`:
    ///
    /// - Each attempt times out after 5 s unless `connect_timeout` is set.
    /// - With several hosts, a writable host is chosen unless `target_session_attrs` says
    ///   otherwise.
    /// - Parameters meant for other clients are ignored with a warning.
    /// - `pgbouncer=true` declares a transaction pooler.
    /// - `prepared_statements=true` is [`Connector::with_prepared_statements`].
    /// - TLS requires the `tls` Cargo feature, which `awa` has by default.
    ///
    /// # Errors
    /// Fails if the string, or a file that it names, is invalid. The error never contains a
    /// password.
    pub fn from_text(text: &str) -> Result<Self, Error> {
        awa_connect::Connector::from_text(text).map(Self).map_err(Error::of_connect)
    }

    /// Uses prepared statements behind PgBouncer too, which is somewhat faster. It must be version
    /// 1.22.1 or later, with `max_prepared_statements` above 0, and so must every other pooler
    /// between it and the server.
    #[must_use]
    pub fn with_prepared_statements(self) -> Self {
        Self(self.0.with_prepared_statements())
    }

    /// Declares that the connections run only Awa's statements. They then confirm no commit whose wait for a standby was
    /// cancelled, and a pool empties the search path of its direct sessions.
    #[doc(hidden)]
    #[must_use]
    pub fn for_engine(self) -> Self {
        Self(self.0.for_engine())
    }

    pub(crate) fn prepared_statements(&self) -> bool {
        self.0.prepared_statements()
    }

    /// Calls `password` for each new connection, to support expiring credentials such as cloud IAM
    /// tokens. The callback has the connection timeout: 5 s, or `connect_timeout`.
    #[must_use]
    pub fn with_password<F, P, E>(self, password: F) -> Self
    where
        F: Fn() -> P + Send + Sync + 'static,
        P: Future<Output = Result<String, E>> + Send + 'static,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        Self(self.0.with_password(password))
    }

    /// Whether the connection string declares a transaction pooler with `pgbouncer=true`.
    #[must_use]
    pub fn behind_pooler(&self) -> bool {
        self.0.behind_pooler()
    }

    /// Connects to the first suitable server. Each address has its own timeout, so an unresponsive
    /// address does not block the rest.
    ///
    /// # Errors
    /// Fails if no server is reachable ([`Error::is_connection`]), or if a server rejects the user
    /// or database. The error lists each server tried and why it failed.
    pub async fn connect(&self) -> Result<Link, Error> {
        self.0.connect().await.map_err(Error::of_connect)
    }

    /// Whether the last connection attempt reached no server. An outage is logged once, not for
    /// every failure.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        self.0.is_unreachable()
    }

    /// Resolves when the server next refuses a required connection because of a connection limit.
    /// The owner of an optional connection should then close it.
    pub async fn room_requested(&self) {
        self.0.room_requested().await;
    }

    pub(crate) fn request_room(&self) {
        self.0.request_room();
    }

    /// Runs `work` on a dedicated connection. It fails if the connection is lost, but waits for a
    /// server that is only busy.
    ///
    /// # Errors
    /// Same as [`Connector::connect`], plus any error from `work`.
    pub async fn with<T>(
        &self,
        work: impl AsyncFnOnce(&mut Client) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (done, closer) = self.0.with_closer(work).await.map_err(Error::of_connect)?;
        match done {
            Err(error) if error.is_outcome_unknown() && closer.saw_cancelled_wait() => {
                Err(Error::of_commit(ClientError::of_cancelled_wait()))
            }
            done => done,
        }
    }
}

impl From<Connector> for awa_connect::Connector {
    fn from(connector: Connector) -> Self {
        connector.0
    }
}

macro_rules! try_from_text {
    ($($text:ty),+) => {$(
        impl TryFrom<$text> for Connector {
            type Error = Error;

            fn try_from(text: $text) -> Result<Self, Error> {
                Self::from_text(text.as_ref())
            }
        }
    )+};
}
try_from_text! { &str, &String, String }

/// A generic parameter does not coerce references to these types to `&str`.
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

impl From<&Connector> for Connector {
    fn from(connector: &Connector) -> Self {
        connector.clone()
    }
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
