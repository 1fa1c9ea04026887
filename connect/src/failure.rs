//! Errors of connecting: each server that was tried, and the reason why it was not used.

use std::fmt;
use std::io;
use std::time::Duration;

use tokio_postgres::error::SqlState;

use crate::client_error::ClientError;
use crate::error::write_causes;

pub(crate) type Problem = Box<dyn std::error::Error + Send + Sync>;

/// Why a server could not be used.
#[derive(Debug)]
pub(crate) enum Reason {
    /// tokio-postgres's error: the server's own, or the network's.
    Postgres(ClientError),
    /// The socket could not be opened: nothing listens there, or the route is closed.
    Socket(io::Error),
    /// A TLS session for the server's name can't be set up.
    Tls(Problem),
    /// The server's name has no address.
    Name(io::Error),
    /// No answer came within this limit.
    Silent(Duration),
    /// The login succeeded, but the first query got no response within this limit, as when a pooler has no free session.
    Queued(Duration),
    /// The server answers, but is not of the kind that was asked for.
    Unsuitable(String),
    /// The server was the primary before a failover.
    Superseded,
    /// The callback gave no password.
    Password(Problem),
}

impl Reason {
    /// Whether another server, or a later attempt, may succeed.
    fn is_passing(&self) -> bool {
        self.client_error().is_none_or(|error| error.is_gone() && !error.is_rejected_login())
    }

    /// Whether this client's settings are wrong: its user, password or database. As in libpq, no
    /// other server is tried then.
    pub(crate) fn is_final(&self) -> bool {
        let code = self.client_error().and_then(ClientError::code);
        code.is_some_and(|s| s.code().starts_with("28") || s.code() == "3D000")
    }

    /// tokio-postgres's error, if it is the reason.
    pub(crate) fn client_error(&self) -> Option<&ClientError> {
        if let Self::Postgres(error) = self { Some(error) } else { None }
    }

    /// The reason with its causes.
    pub(crate) fn in_full(&self) -> String {
        let mut text = self.to_string();
        // Writing to a String can't fail.
        let _ = write_causes(self, &mut text);
        text
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Postgres(said) => {
                said.fmt(f)?;
                let is_refused =
                    said.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION);
                if is_refused && cfg!(not(feature = "tls")) {
                    f.write_str(
                        "; if the server wants TLS, build this program with Awa's Cargo feature `tls`",
                    )?;
                }
                #[cfg(feature = "tls")]
                if let Some(remedy) = crate::tls::remedy(self) {
                    write!(f, " ({remedy})")?;
                }
                if said.is_connection_limit() {
                    f.write_str(
                        "; raise the limit, or lower the pool size (`--connections`) of the programs that share it",
                    )?;
                }
                Ok(())
            }
            Self::Socket(_) => f.write_str("error connecting to server"),
            Self::Tls(_) => f.write_str("TLS can't be set up for its host name"),
            Self::Name(_) => f.write_str("its host name can't be resolved"),
            Self::Silent(limit) => write!(f, "it did not answer within {limit:?}"),
            Self::Queued(limit) => {
                write!(f, "after the login, it did not answer within {limit:?}")
            }
            Self::Unsuitable(why) => f.write_str(why),
            Self::Superseded => f.write_str(
                "it was the primary before a failover, and what is written to it would be lost",
            ),
            Self::Password(_) => f.write_str("the password callback failed"),
        }
    }
}

impl std::error::Error for Reason {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Postgres(said) => said.source(),
            Self::Socket(error) | Self::Name(error) => Some(error),
            Self::Tls(error) | Self::Password(error) => Some(&**error),
            Self::Silent(_) | Self::Queued(_) | Self::Unsuitable(_) | Self::Superseded => None,
        }
    }
}

/// The servers that were tried, in order, each with its reason.
#[derive(Debug, Default)]
pub struct Tried(pub(crate) Vec<(String, Reason)>);

impl Tried {
    pub(crate) fn is_passing(&self) -> bool {
        let is_final = self.0.last().is_some_and(|(_, reason)| reason.is_final());
        !is_final && self.0.iter().any(|(_, reason)| reason.is_passing())
    }

    /// Whether a server turned the connection down, so that existing connections may still work.
    #[doc(hidden)]
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        self.0.iter().any(|(_, reason)| match reason {
            Reason::Postgres(_) | Reason::Queued(_) | Reason::Password(_) => true,
            Reason::Socket(error) => error.kind() == io::ErrorKind::ConnectionRefused,
            Reason::Tls(_)
            | Reason::Name(_)
            | Reason::Silent(_)
            | Reason::Unsuitable(_)
            | Reason::Superseded => false,
        })
    }

    /// Whether closing another connection might let this one in.
    #[doc(hidden)]
    #[must_use]
    pub fn may_be_connection_limit(&self) -> bool {
        self.0.iter().any(|(_, reason)| {
            matches!(reason, Reason::Queued(_))
                || reason.client_error().is_some_and(ClientError::may_be_connection_limit)
        })
    }

    /// tokio-postgres's last error.
    pub(crate) fn client_error(&self) -> Option<&ClientError> {
        self.0.iter().rev().find_map(|(_, reason)| reason.client_error())
    }

    /// The failed action: "connect to" and the servers' names.
    pub(crate) fn doing(&self) -> String {
        let places: Vec<_> = self.0.iter().map(|(place, _)| place.as_str()).collect();
        format!("connect to {}", places.join(", "))
    }

    /// The reason if one server was tried; else the list of all.
    pub(crate) fn cause(&self) -> &(dyn std::error::Error + 'static) {
        match self.0.as_slice() {
            [(_, reason)] => reason,
            [] | [_, _, ..] => self,
        }
    }
}

impl fmt::Display for Tried {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (place, reason)) in self.0.iter().enumerate() {
            let separator = if at == 0 { "" } else { "; " };
            write!(f, "{separator}{place}: {}", reason.in_full())?;
        }
        Ok(())
    }
}

impl std::error::Error for Tried {}
